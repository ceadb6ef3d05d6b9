"""The client commands of `tidemill` that change processes, its JSON envelope, and its use of a single address.

  python -m tests.broker.cli_commands [WORD...]

The effects of commands are checked through the REST API and the records. WORDs choose checks by title.
"""

import json
import os
import random
import socket
import sys

from tests.harness import ROOT, TIMEOUT_SECONDS, Broker, Skipped, Suite, eventually, expect, same, tidemill
from tests.harness.processes import EXITED_STATES, state_of

DECISIONS = ROOT / "tests" / "records" / "scenarios" / "decision_by_tag_1.dmn"
suite = Suite("cli_commands")


def task(name, job_type=None, retries=1):
    definition = f'<zeebe:taskDefinition type="{job_type or name}" retries="{retries}"/>'
    return name, f'<serviceTask id="{name}"><extensionElements>{definition}</extensionElements></serviceTask>'


def user_task(name):
    return name, f'<userTask id="{name}"><extensionElements><zeebe:userTask/></extensionElements></userTask>'


def timer(name, attached_to, duration):
    definition = f"<timerEventDefinition><timeDuration>{duration}</timeDuration></timerEventDefinition>"
    end = f'<endEvent id="{name}-end"/><sequenceFlow id="from-{name}" sourceRef="{name}" targetRef="{name}-end"/>'
    return f'<boundaryEvent id="{name}" attachedToRef="{attached_to}"><outgoing>from-{name}</outgoing>{definition}</boundaryEvent>{end}'


def model(process, *steps, inside="", outside=""):
    """A process that runs the steps in sequence."""
    steps = [("start", '<startEvent id="start"/>'), *steps, ("end", '<endEvent id="end"/>')]
    flows = [f'<sequenceFlow id="to-{b}" sourceRef="{a}" targetRef="{b}"/>' for (a, _), (b, _) in zip(steps, steps[1:])]
    return (
        '<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="definitions" targetNamespace="test" '
        f'xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">{outside}<process id="{process}" isExecutable="true">'
        f"{''.join(xml for _, xml in steps)}{inside}{''.join(flows)}</process></definitions>"
    )


def numeric_keys(document):
    """The names of all fields that hold a key as a number, or repeat one as text."""
    if isinstance(document, list):
        return [name for item in document for name in numeric_keys(item)]
    if not isinstance(document, dict):
        return []
    is_key = lambda name: name == "key" or name.endswith("Key")  # noqa: E731
    own = [name for name, value in document.items() if is_key(name) and type(value) is int or name.endswith("KeyText")]
    return own + numeric_keys(list(document.values()))


class World:
    def __init__(self, broker):
        self.broker, self.directory = broker, broker.directory

    def envelopes(self, *words):
        """Runs a command with `--output json`, and checks the shape of every line."""
        words = list(map(str, words))
        at = words.index("--") if "--" in words else len(words)
        done = self.broker.run(*words[:at], "--output", "json", *words[at:], check=False)
        lines = [json.loads(line) for line in done.stdout.splitlines()]
        expect(lines and lines[-1]["ok"] == (done.returncode == 0), f"{words}: {done.stdout:.300} {done.stderr:.300}")
        for line in lines:
            expect(set(line) == {"ok", "data", "error"} and line["ok"] == (line["error"] is None), line)
            expect(isinstance(line["data"], dict) if line["ok"] else set(line["error"]) == {"code", "message"}, line)
            expect(not numeric_keys(line), f"{words}: {numeric_keys(line)}")
        return lines

    def run(self, *words):
        (line,) = self.envelopes(*words)
        expect(line["ok"], f"{words}: {line['error']}")
        return line["data"]

    def fails(self, code, text, *words):
        error = self.envelopes(*words)[-1]["error"]
        expect(error and error["code"] == code and text in error["message"], f"{words}: {error}")
        noise = ["partition 0", "rejected with code", '"detail"']
        expect(not any(part in error["message"] for part in noise), error)

    def deploy(self, process, *steps, **more):
        path = self.directory / f"{process}.bpmn"
        path.write_text(model(process, *steps, **more))
        key = self.run("deploy", path)["processes"][0]["processDefinitionKey"]
        # A deployment reaches the other partition a moment later.
        created = lambda record: record["valueType"] == "PROCESS" and record["intent"] == "CREATED"  # noqa: E731
        eventually("the distribution", lambda: sum(map(created, self.broker.records(key))) == self.broker.partitions)
        return key

    def expect_active(self, instance, *expected):
        def active():
            elements = self.broker.search("element-instances", processInstanceKey=instance, state="ACTIVE")
            return {element["elementId"]: element["elementInstanceKey"] for element in elements if element["type"] != "PROCESS"}

        eventually(f"{expected} being active", lambda: set(active()) == set(expected))
        return active()

    def variables(self, scope):
        return {found["name"]: json.loads(found["value"]) for found in self.broker.search("variables", scopeKey=scope)}

    def job(self, instance):
        return self.broker.find("jobs", processInstanceKey=instance)[0]

    def incident(self, instance):
        return self.broker.find("incidents", processInstanceKey=instance, state="ACTIVE")[0]

    def script(self, name, source):
        path = self.directory / name
        path.write_text(f"#!{sys.executable}\nimport json, os, subprocess, sys, time\n{source}\n")
        path.chmod(0o755)
        return path


def is_running(pid):
    return state_of(int(pid)) not in EXITED_STATES


@suite.check("a directory is deployed atomically, and again without new versions")
def directory(world):
    root = world.directory / "project"
    files = {"A.BPMN": "dir_a", "x/same.bpmn": "dir_b", "y/same.bpmn": "dir_c", "target/A.bpmn": "dir_no", ".git/b.bpmn": "dir_no"}
    for name, process in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(model(process), encoding="utf-16" if name == "A.BPMN" else "utf-8")
    (root / "x" / "price.Dmn").write_bytes(DECISIONS.read_bytes())
    (root / "x" / "loop").symlink_to(root)
    (root / "z.bpmn").write_text("<broken")
    world.fails("INVALID_ARGUMENT", "z.bpmn", "deploy", root)
    (root / "z.bpmn").unlink()
    expect(world.run("deploy", root)["decisions"][0]["decisionDefinitionKey"], "no decision was deployed")
    world.run("deploy", root / "x", root / "A.BPMN")
    found = world.broker.search("process-definitions", processDefinitionId={"$like": "dir_*"})
    versions = sorted((definition["processDefinitionId"], definition["version"]) for definition in found)
    expect(versions == [("dir_a", 1), ("dir_b", 1), ("dir_c", 1)], versions)


@suite.check("signal, set-variables and complete move an instance to its end")
def single_steps(world):
    catch = '<intermediateCatchEvent id="wait"><signalEventDefinition signalRef="go"/></intermediateCatchEvent>'
    world.deploy("steps", ("wait", catch), task("work", "steps"), user_task("review"), outside='<signal id="go" name="go ahead"/>')
    instance = world.broker.create("steps", {"a": 1})
    world.expect_active(instance, "wait")
    world.run("signal", "go ahead", "--variables", '{"b": 2}')
    element = world.expect_active(instance, "work")["work"]
    world.run("set-variables", element, "--variables", '{"a": 10}')
    world.run("set-variables", element, "--variables", '{"mine": true}', "--local")
    expect(world.variables(element) == {"mine": True}, world.variables(element))
    job = world.job(instance)["jobKey"]
    expect(world.run("complete", job, "--variables", '{"c": 3}') == {"jobKey": job, "userTaskKey": None}, "not a job")
    world.fails("NOT_FOUND", f"no open job or user task has the key {job}", "complete", job)
    world.expect_active(instance, "review")
    key = world.broker.search("user-tasks", processInstanceKey=instance)[0]["userTaskKey"]
    running = world.run("instance", instance)
    expect(world.run("complete", key, "--variables", '{"d": "\\"é"}')["userTaskKey"] == key, "not a user task")
    world.expect_active(instance)
    expect(world.variables(instance) == {"a": 10, "b": 2, "c": 3, "d": '"é'}, world.variables(instance))

    ended = world.run("instance", instance)
    expect((running["state"], ended["state"]) == ("ACTIVE", "COMPLETED"), ended)
    for part in (lambda it: it, lambda it: it["elements"][0], lambda it: it["variables"][0]):
        expect(set(part(running)) == set(part(ended)), f"the schema changed: {part(running)} {part(ended)}")
    for shown in (running, ended):
        expect([found["value"] for found in shown["variables"] if found["name"] == "a"] == [10], shown["variables"])


@suite.check("modify moves, activates and terminates elements")
def modify(world):
    world.deploy("modified", task("one"), task("two"), task("three"))
    instance = world.broker.create("modified")
    world.run("modify", instance, "--move", "one=three", "--variables", '{"why": "skipped"}')
    world.expect_active(instance, "three")
    expect(world.variables(instance) == {"why": "skipped"}, world.variables(instance))
    world.run("modify", instance, "--activate", "one", "--activate", "two")
    keys = world.expect_active(instance, "one", "two", "three")
    world.fails("INVALID_ARGUMENT", "'nowhere'", "modify", instance, "--terminate", "one", "--activate", "nowhere")
    world.run("modify", instance, "--terminate", keys["two"], "--terminate", "three")
    world.expect_active(instance, "one")
    world.run("modify", instance, "--move", f"{keys['one']}=two")
    world.expect_active(instance, "two")
    world.fails("INVALID_ARGUMENT", "--activate", "modify", instance)
    world.fails("INVALID_ARGUMENT", "SOURCE=TARGET", "modify", instance, "--move", "one")


@suite.check("migrate maps elements by ID and keeps timers")
def migrate(world):
    def version(name, *timers):
        return world.deploy("migrated", task(name, "migrated"), inside="".join(timer(it, name, duration) for it, duration in timers))

    def due_dates():
        elements = world.broker.get(f"/query/instance/{instance}")["elements"]
        return {wait["elementId"]: wait["dueDate"] for it in elements for wait in it["waitsFor"] if wait["type"] == "TIMER"}

    def definition():
        return world.broker.get(f"process-instances/{instance}")["processDefinitionKey"]

    version("old", ("kept", "P1D"), ("removed", "P2D"))
    instance = world.broker.create("migrated")
    due = eventually("timers", due_dates)["kept"]
    second, third = version("old", ("kept", "P9D")), version("new", ("kept", "P9D"))
    world.fails("INVALID_ARGUMENT", "--map old=TARGET", "migrate", instance, "--to", "migrated")
    world.fails("NOT_FOUND", "version 9 of process 'migrated'", "migrate", instance, "--to", "migrated", "--version", 9)
    world.run("migrate", instance, "--to", "migrated", "--version", 2)
    expect((definition(), due_dates()) == (second, {"kept": due}), due_dates())
    world.run("migrate", instance, "--to", third, "--map", "old=new", "--reset-events")
    expect(definition() == third and due_dates()["kept"] >= due + 8 * 86_400_000, due_dates())
    world.expect_active(instance, "new")


@suite.check("delete removes finished instances and definitions, but no running instance")
def delete(world):
    definition = world.deploy("deleted", task("work", "deleted"))
    first, second = world.broker.create("deleted"), world.broker.create("deleted")
    world.fails("FAILED_PRECONDITION", "running", "delete", "instance", first, "--yes")
    for instance in (first, second):
        world.run("cancel", instance)
    world.run("delete", "instance", first, "--yes")
    eventually("the deletion", lambda: world.broker.request("GET", f"process-instances/{first}").status == 404)
    world.run("delete", "resource", definition)
    expect(world.broker.request("POST", "process-instances", {"processDefinitionId": "deleted"}).status == 404, "it can still be started")
    expect(world.broker.request("GET", f"process-instances/{second}").status == 200, "the history was deleted as well")
    world.run("delete", "resource", definition, "--history", "--yes")
    eventually("the deletion", lambda: world.broker.request("GET", f"process-instances/{second}").status == 404)


@suite.check("a worker's program gets variables and arguments verbatim, and its output completes the job")
def program(world):
    world.deploy("program", task("work", "program"))
    text = "$(touch x) `id`; 'é\" \n"
    instance = world.broker.create("program", {"text": text})
    source = 'json.dump({"input": json.load(sys.stdin), "words": sys.argv[1:], "job": os.environ["TIDEMILL_JOB_KEY"]}, sys.stdout)'
    event = world.run("worker", "program", "--jobs", 1, "--exec", world.script("a program", source), "--", text, "*", "--json")
    expect(event["outcome"] == "COMPLETED" and event["variables"] == {"text": text}, event)
    world.expect_active(instance)
    expected = {"text": text, "input": {"text": text}, "words": [text, "*", "--json"], "job": world.job(instance)["jobKey"]}
    expect(world.variables(instance) == expected, world.variables(instance))


@suite.check("a failing program fails the job, and resolve needs only the incident's key")
def failing_program(world):
    world.deploy("failing", task("work", "failing"))
    instance = world.broker.create("failing")
    cases = [
        ('sys.stderr.write("x" * 100_000 + "\\ncard declined\\n"); sys.exit(3)', "x\ncard declined"),
        ('print("done")', "is invalid"),
        ('print(json.dumps({"large": "x" * (4 * 2**20 - 14)}))', "rejected the result variables"),
    ]
    for source, message in cases:
        event = world.run("worker", "failing", "--jobs", 1, "--exec", world.script("failing", source))
        incident = world.incident(instance)
        expect(event["outcome"] == "FAILED" and message in incident["errorMessage"], f"{incident['errorMessage']:.300}")
        expect(len(incident["errorMessage"]) < 2_100, "the message is not bounded")
        expect(world.run("resolve", incident["incidentKey"])["retries"] == 1, "the job did not get a retry")
    world.run("worker", "failing", "--jobs", 1, "--exec", "true")
    world.expect_active(instance)


@suite.check("a program and its children are killed at the timeout, and when the worker is stopped")
def killed_program(world):
    world.deploy("slow", task("work", "slow", retries=2))
    instance, pids = world.broker.create("slow"), world.directory / "pids"
    arguments = ["--exec", "sh", "--", "-c", 'sleep 600 & echo $$ $! > "$0.new"; mv "$0.new" "$0"; wait', str(pids)]

    def expect_killed():
        eventually("the end of the program", lambda: not any(map(is_running, pids.read_text().split())))
        pids.unlink()

    world.fails("INVALID_ARGUMENT", "no such program", "worker", "slow", "--exec", "./missing")
    unrunnable = world.directory / "unrunnable"
    unrunnable.write_text("#!/missing/interpreter\n")
    unrunnable.chmod(0o755)
    world.fails("UNKNOWN", "interpreter", "worker", "slow", "--exec", unrunnable)
    worker = world.broker.spawn("worker", "slow", *arguments)
    eventually("the start of the program", pids.exists)
    worker.terminate()
    same(worker.wait(TIMEOUT_SECONDS), 0)
    expect_killed()
    # Neither of the two workers above has used up a retry or kept the job locked.
    event = world.run("worker", "slow", "--jobs", 1, "--timeout", 1, *arguments)
    expect(event["retries"] == 2 and "timeout of 1 s" in event["errorMessage"], event)
    if pids.exists():
        expect_killed()
    expect(world.job(instance)["retries"] == 1, world.job(instance))


@suite.check("a worker outlasts restarts of its broker, while it waits and while its program runs")
def restarted_broker(_):
    with Broker(partitions=1) as broker:
        World(broker).deploy("p", task("work"))
        started, gate = broker.directory / "started", broker.directory / "gate"
        program = ["sh", "--", "-c", 'echo >> "$0"; until [ -e "$1" ]; do sleep 0.05; done', started, gate]
        worker = broker.spawn("worker", "work", "--jobs", 2, "--timeout", "1h", "--exec", *program)
        idle = broker.spawn("worker", "other")
        expect("waiting anyway" in idle.stderr.readline(), "the worker does not poll")
        first = broker.create("p")
        eventually("the start of the program", started.exists)
        broker.stop()
        gate.touch()
        broker.start()
        broker.find("process-instances", processInstanceKey=first, state="COMPLETED")
        broker.kill()
        broker.start()
        broker.create("p")
        same((worker.wait(TIMEOUT_SECONDS), started.read_text(), idle.poll()), (0, "\n\n", None))


@suite.check("a duration has a unit in flags, in the file and in a changed setting")
def durations(world):
    path = world.directory / "durations.toml"
    path.write_text('history-days = "72h"\nelection-timeout-ms = 2000\n')
    with Broker(partitions=1, flags=["--config", path, "--idempotency-seconds", "2m"]) as broker:
        def values(name):
            return next(line for line in broker.run("config", "list").stdout.splitlines() if name in line.split()).split()

        expect("3" in values("history-days") and "120" in values("idempotency-seconds"), broker.run("config", "list").stdout)
        broker.run("config", "set", "idempotency-seconds", "1h")
        eventually("the new value", lambda: "3600" in values("idempotency-seconds"))
        broker.fails("1.5 seconds is not a whole number", "worker", "a", "--timeout", "1500ms", code=2)


@suite.check("resolve works without the history, and sets variables in the incident's scope")
def resolve(world):
    with Broker(partitions=1, flags=["--history", "off"]) as broker:
        for current in (World(broker), world):
            current.deploy("resolved", task("work", "=kind"))
            instance = current.broker.create("resolved")

            def incident(current=current, instance=instance):
                return eventually("an incident", lambda: current.run("instance", instance)["incidents"])[0]["incidentKey"]

            current.run("resolve", incident(), "--variables", '{"kind": "resolved"}')
            current.run("worker", "resolved", "--jobs", 1, "--action", "fail")
            key = incident()
            current.run("resolve", key, "--retries", 4)
            same([job["retries"] for job in current.broker.wait_for_jobs("resolved")], [4])
            current.fails("NOT_FOUND", key, "resolve", key)


@suite.check("a wrong key is reported as not found, in a sentence")
def wrong_keys(world):
    variables = ["--variables", "{}"]
    commands = [["cancel"], ["resolve"], ["resolve", *variables], ["instance"], ["complete"], ["set-variables", *variables],
                ["modify", "--activate", "a"], ["migrate", "--to", "1"], ["delete", "resource"], ["delete", "instance", "--yes"]]
    for key in (123, (1 << 51) + 999_999, 77 << 51):
        for words in commands:
            world.fails("NOT_FOUND", str(key), *words, key)
    done = world.broker.run("search", "instances", "colour=red", check=False)
    expect("colour" in done.stderr and '{"' not in done.stderr and not done.stdout, done.stderr)


@suite.check("every kind of result has the same envelope")
def envelope(world):
    world.deploy("enveloped", task("work", "=missing"))
    instance = world.run("create", "enveloped")["processInstanceKey"]
    world.incident(instance)
    batch = world.run("retry", "--instances", f"processInstanceKey={instance}", "--yes")["batchOperationKey"]
    users = ["--users-file", world.directory / "listed.toml"]
    world.run("user", "add", "listed", "--role", "reader", *users)
    for words in (["processes"], ["incidents"], ["search", "jobs"], ["batch", "list"], ["topic", "list"], ["sinks"],
                  ["sinks", "resume", "history"], ["role", "list"], ["user", "list", *users]):
        expect(isinstance(world.run(*words)["items"], list), words)
    for words in (["status"], ["cluster", "status"], ["cluster", "upgrade"], ["cluster", "rebalance"], ["log"],
                  ["cluster", "plan", "--brokers", 2, "--partitions", 2], ["publish", "unheard"], ["batch", "show", batch],
                  ["cancel", "--all", "--dry-run"], ["backup", "new-key", world.directory / "key"]):
        expect(world.run(*words), words)
    expect(world.run("feel", "eval", "{a: [1 + 1]}")["value"] == {"a": [2]}, "wrong value")
    records = world.envelopes("records", "--partition", int(instance) >> 51)
    expect(any(line["data"]["value"].get("processInstanceKey") == instance for line in records), "no record has the key")
    (late,) = world.envelopes("create", "enveloped", "--result", "--timeout", 1)
    expect(late["error"]["code"] == "DEADLINE_EXCEEDED" and late["data"]["processInstanceKey"], late)
    world.fails("INVALID_ARGUMENT", "invalid value 'x'", "cancel", "x")

    world.deploy("immediate")
    result = world.broker.run("create", "immediate", "--result", "--variables", '{"orderKey": 5}', "--output", "json").stdout
    expect(json.loads(result)["data"]["variables"] == {"orderKey": 5}, f"user data was changed: {result}")
    world.broker.fails("--output json", "cancel", instance, "--json", code=2)


@suite.check("one address is enough, and never leads to another broker")
def one_address(world):
    def run(*words):
        environment = {name: value for name, value in os.environ.items() if not name.startswith("TIDEMILL_")}
        done = tidemill(*words, "--output", "json", env=environment, check=False)
        return json.loads(done.stdout)

    world.deploy("addressed", task("work", "addressed"))
    for flags in (["--address", f"http://{world.broker.http}/"], ["--address", world.broker.rest], ["--http-address", world.broker.http]):
        instance = run("create", "addressed", *flags)["data"]["processInstanceKey"]
        expect(run("instance", instance, *flags)["ok"] and world.job(instance), flags)

    # A loopback address of its own lets this check use the default HTTP port.
    host = "127." + ".".join(str(random.randint(1, 254)) for _ in range(3))
    try:
        socket.create_server((host, 9600)).close()
    except OSError as error:
        raise Skipped(f"cannot listen at {host}:9600: {error}") from None
    near, other = Broker(partitions=1), Broker(partitions=3)
    near.http = f"{host}:9600"
    near.grpc, other.grpc = (broker.grpc.replace("127.0.0.1", host) for broker in (near, other))
    with near, other:
        topics = run("topic", "list", "--address", near.grpc)
        expect(topics["data"]["items"][0]["partitions"] == [1], topics)
        refused = run("topic", "list", "--address", other.grpc)
        expect(not refused["ok"] and "HTTP address" in refused["error"]["message"], refused)
        expect(run("signal", "any", "--address", other.grpc)["ok"], "gRPC commands need no HTTP endpoint")
        warned = world.broker.run("signal", "any", "--address", other.grpc).stderr
        expect(f"HTTP requests go to {world.broker.http}" in warned, warned)


@suite.check("a user gets the roles of a group")
def groups(world):
    path = world.directory / "users.toml"
    path.write_text('[groups.clerks]\nroles = ["worker"]\n')
    warning = world.broker.run("user", "add", "ann", "--group", "clerks", "--group", "typo", "--users-file", path).stderr
    expect("'typo'" in warning and "'clerks'" not in warning, warning)
    (user,) = world.run("user", "list", "--users-file", path)["items"]
    expect((user["roles"], user["groups"]) == (["worker"], ["clerks", "typo"]), user)


@suite.check("a short password gets a warning, and is refused only below the operator's minimum")
def short_passwords(world):
    add = ["user", "add", "ann", "--role", "reader", "--password-stdin"]
    in_file = [*add, "--users-file", world.directory / "short.toml"]
    world.broker.fails("at least 6 characters", *in_file, "--password-min-length", 6, input="short")
    expect("fewer than 8" in world.broker.run(*in_file, input="short").stderr, "no warning")
    with Broker(users={"admin": "--role admin"}) as broker:
        expect("fewer than 8" in broker.run(*add, input="short").stderr, "no warning")
        broker.stop()
        broker.flags += ["--password-min-length", 12]
        broker.start()
        broker.fails("at least 12 characters", "user", "set-password", "ann", "--password-stdin", input="eleven long")
        broker.log_in("ann", "short")
        broker.run("status")


def main():
    with Broker() as broker:
        return suite.main(World(broker))


if __name__ == "__main__":
    sys.exit(main())
