"""Opens data of releases 0.3 and 0.4 with instances in the middle of a loop, a suspension, a failed listener, a failed cycle
and a migration, and finishes them. `--record RELEASE BINARY` replaces an archive."""

import json
import sys
import tarfile
from pathlib import Path
from typing import Any

from tests.broker.modeler_extensions import definitions
from tests.harness import Broker, Suite, eventually, same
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
    contents = {
        "loop": task("pay", inside=each) + flows("e", "pay"),
        "deadline": first + task("ship") + flows("e", "first", "ship") + timer("first", "Duration", "PT1H", "late"),
        "booking": task("book", booking) + flows("e", "book"),
        "cycle": task("idle") + flows("e", "idle") + timer("idle", "Cycle", "=cycle", "remind"),
        "old": twice,
        "new": twice,
    }
    message = '<message id="paid" name="paid"><extensionElements><zeebe:subscription correlationKey="=id"/></extensionElements></message>'
    return {f"{name}.bpmn": definitions(name, '<task id="e"/>' + content, after=message) for name, content in contents.items()}


def complete(broker: Broker, job_type: str) -> Any:
    job = broker.wait_for_jobs(job_type)[0]
    broker.post(f"jobs/{job['jobKey']}/completion", {})
    return job["variables"]


def publish(broker: Broker, correlation_key: str) -> None:
    broker.post("messages/publication", {"name": "paid", "correlationKey": correlation_key, "timeToLive": CENTURY_MS})


def set_variables(broker: Broker, key: str, **variables: object) -> None:
    broker.call("PUT", f"element-instances/{key}/variables", {"variables": variables})


def pin(broker: Broker, hours: int) -> None:
    broker.call("PUT", "clock", {"timestamp": START_MS + hours * HOUR_MS})


def resolve(broker: Broker, key: str, **variables: object) -> None:
    set_variables(broker, key, **variables)
    broker.post(f"incidents/{broker.find('incidents', processInstanceKey=key)[0]['incidentKey']}/resolution", {})


def record(release: str, binary: str) -> None:
    with Broker(binary=Path(binary).resolve(), flags=FLAGS) as broker:
        deployed = [it["processDefinition"] for it in broker.deploy(models())["deployments"]]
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
        target = next(it["processDefinitionKey"] for it in deployed if it["processDefinitionId"] == "new")
        mapping = {"sourceElementId": "pause", "targetElementId": "pause"}
        broker.post(f"process-instances/{keys['old']}/migration", {"targetProcessDefinitionKey": target, "mappingInstructions": [mapping]})
        pin(broker, 2)
        complete(broker, "remind")
        eventually("three deferrals", lambda: sum(it["intent"] == "DEFERRED" for it in broker.records("DEFERRAL")) >= 3)
        broker.stop()
        (broker.directory / "keys.json").write_text(json.dumps(keys))
        with tarfile.open(HERE / f"{release}-running.tar.xz", "w:xz") as archive:
            for name in ("data", "keys.json"):
                archive.add(broker.directory / name, name)


def finish(release: str) -> None:
    broker = Broker(flags=FLAGS)
    unpack(f"{release}-running", broker.directory)
    keys = json.loads((broker.directory / "keys.json").read_text())
    with broker:
        broker.run("cluster", "upgrade", "--finish")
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
        complete(broker, "idle")
        eventually("the end of all instances", lambda: not any(map(broker.is_active, keys.values())))


@suite.check("the running instances of 0.3 continue")
def continues_0_3() -> None:
    finish("0.3")


@suite.check("the running instances of 0.4 continue")
def continues_0_4() -> None:
    finish("0.4")


if __name__ == "__main__":
    sys.exit(record(*sys.argv[2:]) if sys.argv[1:2] == ["--record"] else suite.main())
