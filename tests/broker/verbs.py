#!/usr/bin/env python3
"""The verbs of `tidemill` as a person or a script calls them: what they show, and what they say when they cannot.

  verbs.py [WORD...]

One broker with two partitions. WORDs choose checks by title.
"""

import json
import os
import pathlib
import signal
import subprocess
import sys
import time

import common
from checks import Suite, eventually, expect
from common import ROOT, Broker
from ports import free_address

ORDER = str(ROOT / "samples" / "order.bpmn")
DECISIONS = str(ROOT / "tests" / "records" / "scenarios" / "decision_by_tag_1.dmn")
suite = Suite("verbs")


def said(text, *words):
    for word in words:
        expect(word in text, f"'{word}' is not in: {text:.800}")


def refused(broker, words, *arguments):
    """It fails, with one complaint that has all the words."""
    done = broker.run(*arguments, check=False)
    expect(done.returncode == 1, f"{' '.join(arguments)} ended with {done.returncode}: {done.stdout:.300}")
    expect("panicked" not in done.stderr, done.stderr[:800])
    said(done.stderr, *words)
    return done


def create(broker, process, **variables):
    made = broker.run("create", process, "--json", "--variables", json.dumps(variables))
    return str(json.loads(made.stdout)["processInstanceKey"])


@suite.check("incidents are listed, one in a line, also those of an instance")
def incidents(broker):
    instance = create(broker, "order")
    (found,) = eventually("an incident", lambda: json.loads(broker.run("incidents", "--json").stdout))
    table = broker.run("incidents").stdout
    said(table, str(found["key"]), "EXTRACT_VALUE_ERROR", instance, "worth-checking", "total > 1000")
    expect(len(table.splitlines()) == 2, f"not a line each: {table}")
    said(broker.run("instance", instance).stdout, "\nincidents\n", str(found["key"]), "EXTRACT_VALUE_ERROR")
    return instance


@suite.check("an instance that has ended is told from one that never was")
def ended(broker):
    instance = create(broker, "order")
    broker.run("cancel", instance)
    history = f"tidemill records --partition {int(instance) >> 51}"
    refused(broker, [instance, "may have ended", history], "instance", instance)
    said(broker.run(*history.split()[1:]).stdout, instance)


@suite.check("cells of tables leave the terminal alone")
def cells(broker):
    instance = create(broker, "order", total=5, text="a\x1b[2J\nb")
    table = broker.run("instance", instance).stdout
    expect("\x1b" not in table, f"an escape sequence: {table!r}")


@suite.check("decisions are shown when they are deployed")
def decisions(broker):
    table = broker.run("deploy", DECISIONS, ORDER).stdout
    said(table, "decision_by_tag_price", "decision requirements", "order.bpmn", "decision_by_tag_1.dmn")
    deployed = json.loads(broker.run("deploy", DECISIONS, ORDER, "--json").stdout)
    counts = [len(deployed[name]) for name in ("processes", "decisions", "decisionRequirements")]
    expect(counts == [1, 2, 1], f"{counts} of each: {deployed}")


@suite.check("output that cannot be written is a failure, a reader that went away is none")
def output(broker):
    command = [str(common.TIDEMILL), "records"]
    with open("/dev/full", "w") as full:
        done = subprocess.run(command, env=broker.environment(), stdout=full, stderr=subprocess.PIPE, text=True)
    expect(done.returncode == 1, f"exit code {done.returncode}")
    said(done.stderr, "cannot write to stdout", "No space left")
    piped = subprocess.Popen(command, env=broker.environment(), stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    piped.stdout.close()
    complaint = piped.stderr.read()
    expect(piped.wait(60) == 0 and not complaint, f"exit code {piped.returncode}: {complaint}")


@suite.check("a worker refuses bad variables before it takes a job")
def worker(broker):
    create(broker, "order", total=2000)
    for variables in ("{x", "[1]"):
        refused(broker, ["--variables"], "worker", "check-credit", "--jobs", "1", "--variables", variables)
    done = broker.run("worker", "check-credit", "--jobs", "1", "--variables", '{"approved": true}')
    said(done.stdout, "completed  job")


@suite.check("the HTTP address in place of the gRPC one is suspected")
def wrong_port(broker):
    refused(broker, ["gRPC address"], "status", "--address", broker.http)
    # `load` has only one address option, so it finds the gRPC endpoint itself.
    done = broker.run("load", "--address", broker.http, "--warmup", "0", "--duration", "0.2", "--json", check=False)
    expect('"ledger"' in done.stdout, f"there is no report: {done.stderr}")


def load(broker, *arguments):
    return ["load", "--address", broker.grpc, "--warmup", "0", "--concurrency", "4", "--quiet", *arguments]


@suite.check("a load without a completed instance fails and says why")
def load_without_end(broker):
    short = ["--duration", "1", "--request-timeout", "1"]
    done = refused(broker, ["no instance completed", "'ship'", "--job-type"],
                   *load(broker, "--bpmn", ORDER, "--json", *short))
    expect(json.loads(done.stdout)["ledger"]["exactly_once"] is False, done.stdout)
    refused(broker, ["/not/there"], *load(broker, "--ledger", "/not/there"))


@suite.check("a load that is interrupted reports what it did")
def load_interrupted(broker):
    command = [str(common.TIDEMILL), *load(broker, "--duration", "600", "--json")]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    broker.until_busy(more=50)
    time.sleep(0.5)
    process.send_signal(signal.SIGINT)
    out, complaint = process.communicate(timeout=60)
    expect(process.returncode == 0, f"exit code {process.returncode}: {complaint}")
    report = json.loads(out)
    expect(report["completed"] > 0 and report["seconds"] < 60, f"it did not stop: {out:.300}")
    return f"{report['completed']} instances in {report['seconds']:.1f} s"


@suite.check("benchmarks refuse what they cannot measure, and leave nothing behind")
def benchmarks(broker):
    folder = pathlib.Path(broker.folder.name) / "bench"
    folder.mkdir()
    for flag in ("--rounds", "--round-ms", "--sizes", "--in-flight"):
        refused(broker, ["tidemill: "], "bench", "journal", "--directory", str(folder), flag, "0")
    expect(not list(folder.iterdir()), f"left: {list(folder.iterdir())}")


@suite.check("the doctor shows the choice in use, and makes no data directory")
def doctor(broker):
    kept = json.loads(broker.run("doctor", "--data-dir", str(broker.data_dir), "--json").stdout)["kept"]
    said((broker.data_dir / "io-method.toml").read_text(), f'method = "{kept["method"]}"')
    expect(kept["outdated"] is False, f"chosen for another machine? {kept}")
    folder = pathlib.Path(broker.folder.name) / "nothing"
    folder.mkdir()
    said(broker.run("doctor", "--data-dir", str(folder / "data")).stdout, "nothing yet", "write method")
    expect(not list(folder.iterdir()), f"left: {list(folder.iterdir())}")


SCENARIOS = ROOT / "tests" / "records" / "scenarios"


MESSAGE_WAIT = str(ROOT / "tests" / "processes" / "message_wait.bpmn")


def instance_of(broker, key):
    return json.loads(broker.run("instance", key, "--json").stdout)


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
    broker.run("deploy", str(SCENARIOS / "call.bpmn"), str(SCENARIOS / "call_child.bpmn"))
    key = create(broker, "call", a=1)
    inner = {("call_child", "call_child", "PROCESS"), ("call_child", "w", "SERVICE_TASK")}
    names = ("bpmnProcessId", "elementId", "bpmnElementType")

    def elements():
        shown = instance_of(broker, key)["elements"]
        return shown if inner <= {tuple(element[name] for name in names) for element in shown} else None

    for element in eventually("the called process", elements):
        broker.run("instance", element["elementInstanceKeyText"])
    expect(broker.metric("tidemill_queries_failed_total") == 0, "a question failed")


@suite.check("an instance tells what it waits for, in words and with its keys as texts")
def waits(broker):
    key = create(broker, "order", total=5)
    job = eventually("a job", lambda: [wait for element in instance_of(broker, key)["elements"]
                                       for wait in element["waitsFor"] if wait["type"] == "JOB"])[0]
    expect(job["jobKeyText"] == str(job["jobKey"]) and job["state"] == "ACTIVATABLE", f"{job}")
    said(broker.run("instance", key).stdout, "WAITS FOR", f"of type '{job['jobType']}' (waiting for a worker)")
    key = waiting_for_payment(broker, "o-1")
    said(broker.run("instance", key).stdout, "message 'payment' with correlation key 'o-1'")


@suite.check("an instance that goes on without its result is told with its key")
def late_result(broker):
    for flags in ([], ["--json"]):
        done = refused(broker, ["was created", "is still running", "`tidemill instance "],
                       "create", "order", "--variables", '{"total": 5}', "--result", "--timeout", "1", *flags)
        key = done.stderr.split("instance ")[1].split()[0]
        said(done.stdout, key)
        said(broker.run("instance", key).stdout, f"instance {key} of order")
    expect(json.loads(done.stdout)["processInstanceKeyText"] == key, done.stdout)


@suite.check("a cancelled instance was created, and has no result")
def cancelled_result(broker):
    broker.run("deploy", MESSAGE_WAIT)
    command = [str(common.TIDEMILL), "create", "message_wait", "--variables", '{"order": "gone"}', "--result"]
    creator = subprocess.Popen(command, env=broker.environment(), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def opened():
        return [record["value"]["processInstanceKey"] for record in broker.records('"gone"')
                if record["valueType"] == "PROCESS_MESSAGE_SUBSCRIPTION" and record["intent"] == "CREATED"]

    (key,) = eventually("a subscription", opened)
    broker.run("cancel", str(key))
    out, complaint = creator.communicate(timeout=60)
    expect(creator.returncode == 1, f"exit code {creator.returncode}")
    said(complaint, f"instance {key} of message_wait was created", "cancelled")
    said(out, str(key))


@suite.check("names that nobody knows are told")
def unknown_names(broker):
    done = broker.run("publish", "nobody-waits", "--correlation-key", "o-7")
    said(done.stderr, "no process instance is waiting for the message 'nobody-waits' with the correlation key 'o-7'")
    waiting_for_payment(broker, "o-2")
    done = broker.run("publish", "payment", "--correlation-key", "o-2")
    expect(not done.stderr, f"somebody waits: {done.stderr}")

    def worker_says(job_type):
        command = [str(common.TIDEMILL), "worker", job_type]
        worker = subprocess.Popen(command, env=broker.environment(), stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        time.sleep(2)
        worker.kill()
        return worker.communicate()[1].decode()

    said(worker_says("chekc-credit"), "no deployed process uses the job type 'chekc-credit'")
    expect(not worker_says("ship"), "the order has such jobs")


@suite.check("variables come from files as people save them, and from stdin")
def variables(broker):
    folder = pathlib.Path(broker.folder.name)
    text = '{\r\n "total": 5,\r\n "city": "Zürich"\r\n}\r\n'
    for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-16-le"):
        (folder / "given.json").write_bytes(text.encode(encoding))
        made = broker.run("create", "order", "--json", "--variables", f"@{folder / 'given.json'}")
        told = instance_of(broker, str(json.loads(made.stdout)["processInstanceKey"]))
        expect({"name": "city", "value": "Zürich"}.items() <= told["variables"][0].items()
               or {"name": "city", "value": "Zürich"}.items() <= told["variables"][1].items(), f"{encoding}: {told}")
    (folder / "given.json").write_bytes(text.encode("latin-1"))
    refused(broker, ["given.json", "line 3", "save it as UTF-8"], "create", "order", "--variables", f"@{folder / 'given.json'}")
    command = [str(common.TIDEMILL), "create", "order", "--variables", "-"]
    done = subprocess.run(command, env=broker.environment(), input='{"total": 5}', capture_output=True, text=True)
    expect(done.returncode == 0, done.stderr)
    done = subprocess.run(command, env=broker.environment(), input="", capture_output=True, text=True)
    expect(done.returncode == 1 and "stdin: it is empty" in done.stderr, done.stderr)


@suite.check("addresses are understood as people write them")
def addresses(broker):
    port = broker.grpc.rsplit(":", 1)[1]
    for address in (f"localhost:{port}", f"http://{broker.grpc}", f"http://localhost:{port}/"):
        broker.run("status", "--address", address)
    done = broker.run("status", "--address", f"https://{broker.grpc}", check=False)
    expect(done.returncode == 1, f"exit code {done.returncode}")
    said(done.stderr, "without TLS")
    environment = {**broker.environment(), "TIDEMILL_ADRESS": broker.grpc}
    done = subprocess.run([str(common.TIDEMILL), "status"], env=environment, capture_output=True, text=True)
    said(done.stderr, "did you mean TIDEMILL_ADDRESS?")


@suite.check("a partition without a leader is a failure of the status")
def unhealthy(broker):
    flags = ["--cluster-size", "3", "--replication-factor", "3", "--peer-addr", free_address()]
    alone = Broker(partitions=1, flags=flags)
    alone.popen = {"env": {**os.environ, "TIDEMILL_PARTITION": "1", "TIDEMILL_SERVICE_HOST": "10.0.0.1"}}
    alone.launch()
    try:
        def told():
            done = alone.run("status", check=False)
            return done if "partitions" in done.stderr and ": 1" in done.stderr else None
        expect(eventually("a status", told).returncode == 1, "it is no failure")
        said(alone.log(), "TIDEMILL_PARTITION is not a known setting", "did you mean TIDEMILL_PARTITIONS?", f"data_dir={alone.data_dir}")
        expect("SERVICE_HOST" not in alone.log(), "orchestrators set that")
    finally:
        alone.__exit__()


def main():
    with Broker() as broker:
        broker.run("deploy", ORDER)
        for title, function in suite.checks:
            if len(sys.argv) == 1 or any(word in title for word in sys.argv[1:]):
                suite.one(title, function, broker)
    return suite.tally()


if __name__ == "__main__":
    sys.exit(main())
