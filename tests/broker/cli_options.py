"""The command line obeys or refuses what it is given, and does not destroy data unasked.

  python -m tests.broker.cli_options [WORD...]
"""

import json
import re
import shlex
import sys
from concurrent.futures import ThreadPoolExecutor

from tests.broker.cli_commands import model, task
from tests.harness import Broker, Suite, contains, eventually, expect, same, tidemill

suite = Suite("cli_options")
USAGE = 2
# The arguments of commands whose examples would fail for another reason.
ARGUMENTS = {
    "deploy": "{model}", "replay": "{model}", "document upload": "{model}", "document download": "id", "document link": "id",
    "create": "p", "save-test": "{key}", "worker": "p", "resume": "--all --yes", "cluster change": "--partitions 2",
    "document delete": "id --yes", "delete instance": "{key} --yes",
}


def commands(path=()):
    """The words and the help of each command."""
    text = tidemill(*path, "--help").stdout
    yield path, text
    listed = re.search(r"(?ms)^Commands:\n(.*?)(?:\n\n|\Z)", text)
    for verb in re.findall(r"(?m)^  ([a-z][a-z-]*)(?:\s|$)", listed[1] if listed else ""):
        if verb != "help":
            yield from commands((*path, verb))


def deploy(broker, process):
    path = broker.directory / f"{process}.bpmn"
    path.write_text(model(process, task("work", process)))
    broker.run("deploy", path)
    return path


def create(broker, process):
    return broker.json("create", process)["processInstanceKey"]


def state(broker, key):
    return broker.get(f"process-instances/{key}")["state"]


@suite.check("no command that connects to a broker ignores --topic")
def unknown_topic(broker):
    path, key = deploy(broker, "p"), create(broker, "p")

    def attempt(command):
        words, text = command
        name = " ".join(words)
        if not words or "--address" not in text or "<COMMAND>" in text or name.startswith("bench"):
            return None
        example = re.search(rf"(?m)^  (?:.* )?tidemill {name}\b(.*)", text.split("Examples:")[1].replace("\\\n", " "))[1]
        example = re.sub(r" --(topic|address) \S+| [|<>] .*", "", example)
        example = re.sub(r"https://\S+", f"http://{broker.http}", example)
        given = ARGUMENTS[name].format(model=path, key=key) if name in ARGUMENTS else example
        arguments = [*words, "--topic", "missing", *shlex.split(given)]
        done = broker.run(*arguments, check=False, input="", cwd=broker.directory, timeout=30)
        is_refused = done.returncode != 0 and re.search("--topic|'missing'|not found", done.stderr)
        return name, None if is_refused else f"{arguments}: {done.returncode} {done.stderr:.300}"

    with ThreadPoolExecutor(2) as pool:
        results = dict(filter(None, pool.map(attempt, commands())))
    expect(len(results) > 70, f"only {len(results)} commands were found")
    same([fault for fault in results.values() if fault], [])


@suite.check("a topic in the environment does not disturb a command for the whole cluster")
def ambient_topic(broker):
    for words in (["sinks"], ["sinks", "list"], ["config"], ["topic", "list"], ["listeners", "list"], ["job-limit", "list"]):
        broker.run(*words, environment={"TIDEMILL_TOPIC": "missing"})
    broker.fails("--topics", "sinks", "--topic", "default", "add", "feed", "--type", "file", "--path", "feed", code=USAGE)
    expect("feed" not in broker.run("sinks").stdout, "the sink was added")


@suite.check("an option without effect is refused before anything changes")
def without_effect(broker):
    deploy(broker, "kept")
    key = create(broker, "kept")
    users = {"TIDEMILL_USERS_FILE": str(broker.directory / "users.toml")}
    for option, words, environment in [
        ("--rate", ["cancel", key, "--rate", 1], {}),
        ("--watch", ["cancel", "--all", "--yes", "--watch", 1], {}),
        ("--variables", ["worker", "kept", "--jobs", 1, "--action", "echo", "--variables", "{}"], {}),
        ("--error-code", ["worker", "kept", "--jobs", 1, "--error-code", "LATE"], {}),
        ("--timeout", ["create", "kept", "--timeout", 5], {}),
        ("--mask", ["save-test", key, "--mask", "total"], {}),
        ("--address", ["user", "add", "ann", "--role", "admin", "--address", broker.grpc], users),
    ]:
        broker.fails(f"{option} has no effect", *words, code=USAGE, environment=environment)
    (instance,) = broker.search("process-instances", processDefinitionId="kept")
    same(instance["state"], "ACTIVE")
    broker.fails("--version", "create", instance["processDefinitionKey"], "--version", 7)
    broker.fails("at most 86400", "sinks", "pause", "history", "--seconds", "7d")
    before = broker.json("batch", "list")
    broker.fails("itemsPerSecond", "suspend", "--all", "--yes", "--rate", 0)
    same(broker.json("batch", "list"), before)


@suite.check("a batch operation belongs to its topic")
def batch_topic(broker):
    broker.run("topic", "create", "other")
    deploy(broker, "batched")
    create(broker, "batched")
    plan = {"filter": {"processDefinitionId": "batched"}, "planOnly": True}
    key = broker.post("process-instances/cancellation", plan)["batchOperationKey"]
    for verb in ("show", "resume", "cancel"):
        broker.fails("not found", "batch", verb, key, "--topic", "other")
    same(broker.json("batch", "show", key, "--topic", "default")["state"], "CREATED")
    broker.run("batch", "cancel", key, "--topic", "default")


@suite.check("text after the variables is refused")
def trailing_text(broker):
    deploy(broker, "trailing")
    for text in ('{"a": {"b": 1}}, "c": 2}', '{"a": 1}\n{"c": 2}\n', "{} x", "null 1"):
        broker.fails("--variables", "create", "trailing", "--variables", text)
    same(broker.search("process-instances", processDefinitionId="trailing"), [])


@suite.check("a condition selects what it says, or is refused")
def conditions(broker):
    deploy(broker, "order")
    orders = {"A": {"total": 10, "name": "acme"}, "B": {"total": 1250, "name": "globex"}, "C": {"total": 20_000, "name": "acne"}}
    for name, variables in orders.items():
        broker.run("create", "order", "--business-id", name, "--variables", json.dumps(variables))
    search = ["search", "instances", "processDefinitionId=order"]
    for condition, expected in {
        "var.total > 1000": "BC", "var.total!=10": "BC", 'businessId!="A"': "BC", "businessId = B": "B", "var.name~ac*": "AC",
        "var.name~*x": "B", "var.name~*m*": "A", 'var.name~"ac?e"': "AC", 'var.name!="acme"': "BC",
    }.items():
        same((condition, "".join(sorted(it["businessId"] for it in broker.json(*search, condition)["items"]))), (condition, expected))
    for condition in ("var.total>10,000", "var.total>5.000", "var.name!='acme'", "businessId!="):
        broker.fails(condition, "cancel", "--filter", condition, "--yes")


@suite.check("a bulk command fails while the history lags, and succeeds when it is repeated")
def lagging(broker):
    deploy(broker, "lagging")
    old = create(broker, "lagging")
    same(state(broker, old), "ACTIVE")
    broker.run("sinks", "pause", "history")
    eventually("the pause", lambda: all(it["state"] == "paused" for it in broker.json("sinks")["items"]))
    new = create(broker, "lagging")
    words = ["cancel", "--filter", "processDefinitionId=lagging", "--yes"]
    refusal = broker.post("process-instances/cancellation", {"filter": {"processDefinitionId": "lagging"}}, 503)
    contains(refusal["detail"], "lagging")
    broker.fails("may be missing", *words)
    broker.run("sinks", "resume", "history")
    eventually("the found instance", lambda: state(broker, old) == "TERMINATED")
    broker.run(*words)
    eventually("the missed instance", lambda: state(broker, new) == "TERMINATED")


@suite.check("the history is removed only with a confirmation")
def history_removal(_):
    with Broker() as broker:
        deploy(broker, "p")
        key = create(broker, "p")
        broker.fails(["--yes", "history"], "sinks", "remove", "history", input="y\n")
        same(state(broker, key), "ACTIVE")
        broker.run("sinks", "remove", "history", "--yes")
        eventually("the removal", lambda: not broker.json("sinks")["items"])


def main():
    with Broker(partitions=1) as broker:
        return suite.main(broker)


if __name__ == "__main__":
    sys.exit(main())
