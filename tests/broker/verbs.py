"""The verbs of `tidemill` as a person or a script calls them: what they show, and what they say when they cannot.

  python -m tests.broker.verbs [WORD...]

One broker with two partitions. WORDs choose checks by title.
"""

import json
import signal
import sys
import time

from tests.harness import ORDER, PROCESSES, ROOT, Broker, Cluster, Suite, contains, eventually, expect

DECISIONS = str(ROOT / "tests" / "records" / "scenarios" / "decision_by_tag_1.dmn")
suite = Suite("verbs")


def create(broker, process, **variables):
    made = broker.run("create", process, "--output=json", "--variables", json.dumps(variables))
    return str(json.loads(made.stdout)["data"]["processInstanceKey"])


@suite.check("incidents are listed, one in a line, also those of an instance")
def incidents(broker):
    instance = create(broker, "order")
    (found,) = eventually("an incident", lambda: broker.json("incidents")["items"])
    table = broker.run("incidents").stdout
    contains(table, found["incidentKey"], "EXTRACT_VALUE_ERROR", instance, "worth-checking", "total > 1000")
    expect(len(table.splitlines()) == 2, f"not a line each: {table}")
    contains(broker.run("instance", instance).stdout, "\nincidents\n", found["incidentKey"], "EXTRACT_VALUE_ERROR")
    return instance


@suite.check("an instance that has ended is told from one that never was")
def ended(broker):
    instance = create(broker, "order")
    broker.run("cancel", instance)
    contains(broker.run("instance", instance).stdout, instance, "TERMINATED")
    # Without a history, only the records show it.
    with Broker(partitions=1, flags=["--history", "off"]) as plain:
        plain.run("deploy", ORDER)
        instance = create(plain, "order")
        plain.run("cancel", instance)
        plain.fails([instance, "may have ended", "tidemill records --partition 1"], "instance", instance)
        contains(plain.run("records", "--partition", 1).stdout, instance)


@suite.check("cells of tables leave the terminal alone")
def cells(broker):
    instance = create(broker, "order", total=5, text="a\x1b[2J\nb")
    table = broker.run("instance", instance).stdout
    expect("\x1b" not in table, f"an escape sequence: {table!r}")


@suite.check("decisions are shown when they are deployed")
def decisions(broker):
    table = broker.run("deploy", DECISIONS, ORDER).stdout
    contains(table, "decision_by_tag_price", "decision requirements", "order.bpmn", "decision_by_tag_1.dmn")
    deployed = broker.json("deploy", DECISIONS, ORDER)
    counts = [len(deployed[name]) for name in ("processes", "decisions", "decisionRequirements")]
    expect(counts == [1, 2, 1], f"{counts} of each: {deployed}")


@suite.check("output that cannot be written is a failure, a reader that went away is none")
def output(broker):
    with open("/dev/full", "w") as full:
        broker.fails(["cannot write to stdout", "No space left"], "records", stdout=full)
    piped = broker.spawn("records")
    piped.stdout.close()
    complaint = piped.stderr.read()
    expect(piped.wait(60) == 0 and not complaint, f"exit code {piped.returncode}: {complaint}")


@suite.check("a worker refuses bad variables before it takes a job")
def worker(broker):
    create(broker, "order", total=2000)
    for variables in ("{x", "[1]"):
        broker.fails(["--variables"], "worker", "check-credit", "--jobs", "1", "--variables", variables)
    done = broker.run("worker", "check-credit", "--jobs", "1", "--variables", '{"approved": true}')
    contains(done.stdout, "completed  job")


@suite.check("the HTTP address in place of the gRPC one is suspected")
def wrong_port(broker):
    broker.fails(["gRPC address"], "status", "--address", broker.http)
    # `load` has only one address option, so it finds the gRPC endpoint itself.
    done = broker.run("load", "--address", broker.http, "--warmup", "0", "--duration", "0.2", "--output=json", check=False)
    expect('"ledger"' in done.stdout, f"there is no report: {done.stderr}")


def load(broker, *arguments):
    return ["load", "--address", broker.grpc, "--warmup", "0", "--concurrency", "4", "--quiet", *arguments]


@suite.check("a load without a completed instance fails and says why")
def load_without_end(broker):
    short = ["--duration", "1", "--request-timeout", "1"]
    done = broker.fails(["no instance completed", "'ship'", "--job-type"], *load(broker, "--bpmn", ORDER, "--output=json", *short))
    expect(json.loads(done.stdout)["data"]["ledger"]["exactly_once"] is False, done.stdout)
    broker.fails(["/not/there"], *load(broker, "--ledger", "/not/there"))


@suite.check("a load that is interrupted reports what it did")
def load_interrupted(broker):
    process = broker.spawn(*load(broker, "--duration", "600", "--output=json"))
    broker.wait_for_requests(50)
    time.sleep(0.5)
    process.send_signal(signal.SIGINT)
    out, complaint = process.communicate(timeout=60)
    expect(process.returncode == 0, f"exit code {process.returncode}: {complaint}")
    report = json.loads(out)["data"]
    expect(report["completed"] > 0 and report["seconds"] < 60, f"it did not stop: {out:.300}")
    return f"{report['completed']} instances in {report['seconds']:.1f} s"


@suite.check("benchmarks refuse what they cannot measure, and leave nothing behind")
def benchmarks(broker):
    folder = broker.directory / "bench"
    folder.mkdir()
    for flag in ("--rounds", "--round-ms", "--sizes", "--in-flight"):
        broker.fails(["tidemill: "], "bench", "journal", "--directory", folder, flag, "0")
    expect(not list(folder.iterdir()), f"left: {list(folder.iterdir())}")


@suite.check("the doctor shows the choice in use, and makes no data directory")
def doctor(broker):
    kept = broker.json("doctor", "--data-dir", broker.data_dir)["kept"]
    contains((broker.data_dir / "io-method.toml").read_text(), f'method = "{kept["method"]}"')
    expect(kept["outdated"] is False, f"chosen for another machine? {kept}")
    folder = broker.directory / "nothing"
    folder.mkdir()
    contains(broker.run("doctor", "--data-dir", folder / "data").stdout, "nothing yet", "write method")
    expect(not list(folder.iterdir()), f"left: {list(folder.iterdir())}")


SCENARIOS = ROOT / "tests" / "records" / "scenarios"


MESSAGE_WAIT = str(PROCESSES / "message_wait.bpmn")


def instance_of(broker, key):
    return broker.json("instance", key)


def waiting_for_payment(broker, order):
    """An instance that waits for a message with this correlation key, on the message's partition as well."""
    broker.run("deploy", MESSAGE_WAIT)
    key = create(broker, "message_wait", order=order)

    def opened():
        return any(record["valueType"] == "PROCESS_MESSAGE_SUBSCRIPTION" and record["intent"] == "CREATED"
                             for record in broker.records(f'"{order}"'))
    eventually("a subscription", opened)
    return key


@suite.check("elements of called processes are shown under their own names")
def called(broker):
    broker.run("deploy", SCENARIOS / "call.bpmn", SCENARIOS / "call_child.bpmn")
    key = create(broker, "call", a=1)
    inner = {("call_child", "call_child", "PROCESS"), ("call_child", "w", "SERVICE_TASK")}
    names = ("bpmnProcessId", "elementId", "bpmnElementType")

    def elements():
        shown = broker.get(f"/query/instance/{key}")["elements"]
        return shown if inner <= {tuple(element[name] for name in names) for element in shown} else None

    for element in eventually("the called process", elements):
        broker.run("instance", element["elementInstanceKeyText"])
    expect(broker.metric("tidemill_queries_failed_total") == 0, "a question failed")


@suite.check("an instance tells what it waits for, in words and with its keys as texts")
def waits(broker):
    key = create(broker, "order", total=5)
    job = eventually("a job", lambda: [wait for element in instance_of(broker, key)["elements"]
                                       for wait in element["waitsFor"] if wait["type"] == "JOB"])[0]
    expect(isinstance(job["jobKey"], str) and job["state"] == "ACTIVATABLE", f"{job}")
    contains(broker.run("instance", key).stdout, "WAITS FOR", f"of type '{job['jobType']}' (waiting for a worker)")
    key = waiting_for_payment(broker, "o-1")
    contains(broker.run("instance", key).stdout, "message 'payment' with correlation key 'o-1'")


@suite.check("an instance that goes on without its result is told with its key")
def late_result(broker):
    for flags in ([], ["--output=json"]):
        done = broker.fails(["was created", "is still running", "`tidemill instance "],
                            "create", "order", "--variables", '{"total": 5}', "--result", "--timeout", "1", *flags)
        key = done.stderr.split("instance ")[1].split()[0]
        contains(done.stdout, key)
        contains(broker.run("instance", key).stdout, f"instance {key} of order")
    expect(json.loads(done.stdout)["data"]["processInstanceKey"] == key, done.stdout)


@suite.check("a cancelled instance was created, and has no result")
def cancelled_result(broker):
    broker.run("deploy", MESSAGE_WAIT)
    creator = broker.spawn("create", "message_wait", "--variables", '{"order": "gone"}', "--result")

    def opened():
        return [record["value"]["processInstanceKey"] for record in broker.records('"gone"')
                if record["valueType"] == "PROCESS_MESSAGE_SUBSCRIPTION" and record["intent"] == "CREATED"]

    (key,) = eventually("a subscription", opened)
    broker.run("cancel", key)
    out, complaint = creator.communicate(timeout=60)
    expect(creator.returncode == 1, f"exit code {creator.returncode}")
    contains(complaint, f"instance {key} of message_wait was created", "cancelled")
    contains(out, str(key))


@suite.check("names that nobody knows are told")
def unknown_names(broker):
    done = broker.run("publish", "nobody-waits", "--correlation-key", "o-7")
    contains(done.stderr, "no process instance is waiting for the message 'nobody-waits' with the correlation key 'o-7'")
    waiting_for_payment(broker, "o-2")
    done = broker.run("publish", "payment", "--correlation-key", "o-2")
    expect(not done.stderr, f"somebody waits: {done.stderr}")

    def worker_says(job_type):
        worker = broker.spawn("worker", job_type)
        time.sleep(2)
        worker.kill()
        return worker.communicate()[1]

    contains(worker_says("chekc-credit"), "no deployed process uses the job type 'chekc-credit'")
    expect(not worker_says("ship"), "the order has such jobs")


@suite.check("variables come from files as people save them, and from stdin")
def variables(broker):
    folder = broker.directory
    text = '{\r\n "total": 5,\r\n "city": "Zürich"\r\n}\r\n'
    for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-16-le"):
        (folder / "given.json").write_bytes(text.encode(encoding))
        made = broker.run("create", "order", "--output=json", "--variables", f"@{folder / 'given.json'}")
        told = instance_of(broker, str(json.loads(made.stdout)["data"]["processInstanceKey"]))
        expect({"name": "city", "value": "Zürich"}.items() <= told["variables"][0].items()
               or {"name": "city", "value": "Zürich"}.items() <= told["variables"][1].items(), f"{encoding}: {told}")
    (folder / "given.json").write_bytes(text.encode("latin-1"))
    broker.fails(["given.json", "line 3", "save it as UTF-8"], "create", "order", "--variables", f"@{folder / 'given.json'}")
    broker.run("create", "order", "--variables", "-", input='{"total": 5}')
    broker.fails("stdin: it is empty", "create", "order", "--variables", "-")


@suite.check("addresses are understood as people write them")
def addresses(broker):
    port = broker.grpc.rsplit(":", 1)[1]
    for address in (f"localhost:{port}", f"http://{broker.grpc}", f"http://localhost:{port}/"):
        broker.run("status", "--address", address)
    done = broker.run("status", "--address", f"https://{broker.grpc}", check=False)
    expect(done.returncode == 1, f"exit code {done.returncode}")
    contains(done.stderr, "without TLS")
    done = broker.run("status", environment={"TIDEMILL_ADRESS": broker.grpc})
    contains(done.stderr, "did you mean TIDEMILL_ADDRESS?")


@suite.check("a partition without a leader is a failure of the status")
def unhealthy(_):
    environment = {"TIDEMILL_PARTITION": "1", "TIDEMILL_SERVICE_HOST": "10.0.0.1"}
    with Cluster(partitions=1, environment=environment, start=False) as cluster:
        alone = cluster.brokers[0]
        alone.start()
        alone.fails(["partitions", ": 1"], "status")
        eventually("the log entry of the start", lambda: f"data_dir={alone.data_dir}" in alone.log())
        contains(alone.log(), "TIDEMILL_PARTITION is not a known setting", "did you mean TIDEMILL_PARTITIONS?")
        expect("SERVICE_HOST" not in alone.log(), "orchestrators set that")


def main():
    with Broker() as broker:
        broker.run("deploy", ORDER)
        return suite.main(broker)


if __name__ == "__main__":
    sys.exit(main())
