"""Opens data of releases 0.3 and 0.4 with instances in the middle of a loop, a suspension, a failed listener, a failed cycle
and a migration, and finishes them. The data of 0.4 also has a stuck instance, a migrated event sub-process, a planned batch
operation and snapshots. `--record RELEASE BINARY` replaces an archive."""

import json
import shutil
import sys
import tarfile
from pathlib import Path
from typing import Any

from tests.broker.stuck import DEADLOCK
from tests.harness import Broker, Suite, eventually, same
from tests.harness.models import definitions
from tests.released.make import force_snapshots
from tests.released.released import HERE, unpack

CENTURY_MS = 100 * 365 * 86_400_000
FLAGS = ["--history-days", 36_500, "--controlled-clock"]
START_MS, HOUR_MS = 2_000_000_000_000, 3_600_000
suite = Suite("released")


def task(name: str, extensions: str = "", inside: str = "") -> str:
    job = f'<zeebe:taskDefinition type="{name}"/>'
    return f'<serviceTask id="{name}"><extensionElements>{job}{extensions}</extensionElements>{inside}</serviceTask>'


def flows(*ids: str) -> str:
    return "".join(f'<sequenceFlow id="{a}_{b}" sourceRef="{a}" targetRef="{b}"/>' for a, b in zip(ids, ids[1:]))


def timer(activity: str, kind: str, text: str, target: str) -> str:
    definition = f"<timerEventDefinition><time{kind}>{text}</time{kind}></timerEventDefinition>"
    event = f'<boundaryEvent id="due" attachedToRef="{activity}" cancelActivity="{str(kind != "Cycle").lower()}">'
    return f"{event}<outgoing>due_{target}</outgoing>{definition}</boundaryEvent>{task(target)}{flows('due', target)}"


def models() -> dict[str, str]:
    each = (
        '<multiInstanceLoopCharacteristics isSequential="true"><extensionElements><zeebe:loopCharacteristics '
        'inputCollection="=items" inputElement="item"/></extensionElements></multiInstanceLoopCharacteristics>'
    )
    booking = (
        '<zeebe:ioMapping><zeebe:output source="=balance + 100" target="balance"/></zeebe:ioMapping>'
        '<zeebe:executionListeners><zeebe:executionListener eventType="end" type="=auditor"/></zeebe:executionListeners>'
    )
    first, second = (f'<receiveTask id="{name}" messageRef="paid"/>' for name in ("first", "second"))
    twice = first + task("pause") + second + flows("e", "first", "pause", "second")
    handler = (
        '<subProcess id="handler" triggeredByEvent="true"><extensionElements><zeebe:executionListeners>'
        '<zeebe:executionListener eventType="start" type="prepare"/></zeebe:executionListeners></extensionElements>'
        f'<startEvent id="event"><messageEventDefinition messageRef="paid"/></startEvent>{task("refund")}'
        f'{flows("event", "refund")}</subProcess>'
    )
    contents = {
        "loop": task("pay", inside=each) + flows("e", "pay"),
        "deadline": first + task("ship") + flows("e", "first", "ship") + timer("first", "Duration", "PT1H", "late"),
        "booking": task("book", booking) + flows("e", "book"),
        "cycle": task("idle") + flows("e", "idle") + timer("idle", "Cycle", "=cycle", "remind"),
        "old": twice,
        "new": twice,
        "stuck": DEADLOCK + flows("e", "first"),
        "handled": task("hold") + handler + flows("e", "hold"),
        # The additional element changes the index of the start event.
        "handled-2": '<task id="added"/>' + task("hold") + handler + flows("e", "added", "hold"),
    }
    message = '<message id="paid" name="paid"><extensionElements><zeebe:subscription correlationKey="=id"/></extensionElements></message>'
    return {f"{name}.bpmn": definitions(name, '<task id="e"/>' + content, after=message) for name, content in contents.items()}


def complete(broker: Broker, job_type: str) -> Any:
    job = broker.wait_for_jobs(job_type)[0]
    broker.post(f"jobs/{job['jobKey']}/completion", {})
    return job["variables"]


def publish(broker: Broker, correlation_key: str, **variables: object) -> None:
    message = {"name": "paid", "correlationKey": correlation_key, "timeToLive": CENTURY_MS, "variables": variables}
    broker.post("messages/publication", message)


def set_variables(broker: Broker, key: str, **variables: object) -> None:
    broker.call("PUT", f"element-instances/{key}/variables", {"variables": variables})


def pin(broker: Broker, hours: int) -> None:
    broker.call("PUT", "clock", {"timestamp": START_MS + hours * HOUR_MS})


def resolve(broker: Broker, key: str, **variables: object) -> None:
    set_variables(broker, key, **variables)
    broker.post(f"incidents/{broker.find('incidents', processInstanceKey=key)[0]['incidentKey']}/resolution", {})


def record_0_4(broker: Broker, definition_keys: dict[str, str]) -> dict[str, str]:
    """Adds what only release 0.4 can store, and returns the keys."""
    keys = {name: broker.create(name, {"id": name}) for name in ("stuck", "handled")}
    broker.find("process-instances", isStuck=True)
    publish(broker, "handled", amount=30)
    broker.find("jobs", type="prepare")
    there, back = ({"targetProcessDefinitionKey": definition_keys[it], "autoMapping": "ELEMENTS"} for it in ("handled-2", "handled"))
    broker.post(f"process-instances/{keys['handled']}/migration", there)
    batch = {"filter": {"processInstanceKey": keys["handled"]}, "migrationPlan": back, "planOnly": True}
    keys["batch"] = broker.post("process-instances/migration", batch)["batchOperationKey"]
    force_snapshots(broker)
    return keys


def finish_0_4(broker: Broker, keys: dict[str, str]) -> None:
    same([it["processInstanceKey"] for it in broker.find("process-instances", isStuck=True)], [keys["stuck"]])
    eventually("the metric", lambda: broker.metric("tidemill_stuck_process_instances") == 1)
    broker.run("modify", keys["stuck"], "--activate", "join")
    complete(broker, "prepare")
    same(broker.find("jobs", type="refund")[0]["processDefinitionId"], "handled-2")
    broker.post(f"batch-operations/{keys.pop('batch')}/resumption", {})
    broker.find("process-instances", processDefinitionId="handled")
    same(complete(broker, "refund")["amount"], 30)


def record(release: str, binary: str) -> None:
    with Broker(binary=Path(binary).resolve(), flags=[*FLAGS, "--snapshot-log-bytes", 1 << 20]) as broker:
        deployed = [it["processDefinition"] for it in broker.deploy(models())["deployments"]]
        definition_keys = {it["processDefinitionId"]: it["processDefinitionKey"] for it in deployed}
        pin(broker, 0)
        variables = {"items": [1, 2, 3], "balance": 0, "cycle": "R3/PT1H"}
        keys = {name: broker.create(name, {**variables, "id": name}) for name in ("loop", "deadline", "booking", "cycle", "old")}
        complete(broker, "pay")
        complete(broker, "book")
        for name in ("loop", "deadline"):
            broker.post(f"process-instances/{keys[name]}/suspension", {})
        set_variables(broker, keys["loop"], items=[7])
        set_variables(broker, keys["cycle"], cycle="hourly")
        same(broker.activate("pay"), [])
        publish(broker, "deadline")
        publish(broker, "old")
        broker.find("jobs", type="pause")
        target = definition_keys["new"]
        mapping = {"sourceElementId": "pause", "targetElementId": "pause"}
        broker.post(f"process-instances/{keys['old']}/migration", {"targetProcessDefinitionKey": target, "mappingInstructions": [mapping]})
        pin(broker, 2)
        complete(broker, "remind")
        eventually("three deferrals", lambda: sum(it["intent"] == "DEFERRED" for it in broker.records("DEFERRAL")) >= 3)
        if release != "0.3":
            keys |= record_0_4(broker, definition_keys)
        broker.stop()
        (broker.directory / "keys.json").write_text(json.dumps(keys))
        with tarfile.open(HERE / f"{release}-running.tar.xz", "w:xz") as archive:
            for name in ("data", "keys.json"):
                archive.add(broker.directory / name, name)


def finish(release: str, replays: bool = False) -> None:
    broker = Broker(flags=FLAGS)
    unpack(f"{release}-running", broker.directory)
    keys = json.loads((broker.directory / "keys.json").read_text())
    if replays:
        for directory in (broker.data_dir / "history", *broker.data_dir.glob("partitions/*/snapshots")):
            shutil.rmtree(directory)
    with broker:
        for name in ("loop", "deadline"):
            broker.post(f"process-instances/{keys[name]}/resumption", {})
        same([complete(broker, "pay")["item"] for _ in range(2)], [2, 3])
        complete(broker, "ship")
        resolve(broker, keys["booking"], auditor="audit")
        same(complete(broker, "audit")["balance"], 100)
        # Release 0.3 has stored neither the progress of a failed cycle nor the former ID of a migrated instance.
        complete(broker, "pause")
        if release != "0.3":
            resolve(broker, keys["cycle"], cycle="R3/PT1H")
            for hours in (4, 6):
                pin(broker, hours)
                complete(broker, "remind")
            broker.find("element-instances", elementId="second", state="ACTIVE")
            publish(broker, "old")
            finish_0_4(broker, keys)
        complete(broker, "idle")
        eventually("the end of all instances", lambda: not any(map(broker.is_active, keys.values())))


@suite.check("the running instances of 0.3 continue")
def continues_0_3() -> None:
    finish("0.3")


@suite.check("the running instances of 0.4 continue")
def continues_0_4() -> None:
    finish("0.4")


@suite.check("the running instances of 0.4 continue after a replay of the log")
def replays_0_4() -> None:
    finish("0.4", replays=True)


if __name__ == "__main__":
    sys.exit(record(*sys.argv[2:]) if sys.argv[1:2] == ["--record"] else suite.main())
