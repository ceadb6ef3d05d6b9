"""Opens a log in which an instance was migrated to another process while two messages were on their way to its gateway.

`--record` replaces the archive.
"""

import sys
from concurrent.futures import ThreadPoolExecutor

from tests.harness import Broker, Suite, expect, same
from tests.harness.api import partition_for, partition_of
from tests.harness.models import definitions, node
from tests.released.named_limits import YEARS_MS
from tests.released.released import pack, unpack

ARCHIVE, TASKS, EVENTS = "0.5-migrated-messages", ("e", "idle", "done"), {"first": "a", "second": "b", "again": "b"}
FLOWS = [("e", "gate"), ("gate", "first"), ("gate", "second"), ("first", "idle"), ("idle", "again"), ("again", "done")]
suite = Suite("released")


def model(process):
    parts = [node("serviceTask", f'<zeebe:taskDefinition type="{task}"/>', id_=task) for task in TASKS]
    parts += [node("intermediateCatchEvent", "", f'<messageEventDefinition messageRef="{name}"/>', id_) for id_, name in EVENTS.items()]
    parts += [f'<sequenceFlow id="to_{target}" sourceRef="{source}" targetRef="{target}"/>' for source, target in FLOWS]
    parts.append(node("eventBasedGateway", "", "<outgoing>to_first</outgoing><outgoing>to_second</outgoing>", "gate"))
    subscription = '<extensionElements><zeebe:subscription correlationKey="=key"/></extensionElements>'
    messages = "".join(f'<message id="{name}" name="{name}">{subscription}</message>' for name in "ab")
    return {f"{process}.bpmn": definitions(process, "".join(parts), after=messages)}


def race(broker, target, number):
    """Migrates an instance while it enters the gateway. Returns whether that happened during the correlation of `b`."""
    instance = broker.create("p")
    key = next(key for key in (f"{number}-{n}" for n in range(2)) if partition_for(key, 2) != partition_of(instance))
    for name in "ab":
        broker.post("messages/publication", {"name": name, "correlationKey": key, "timeToLive": YEARS_MS})
    job = broker.wait_for_jobs("e")[0]["jobKey"]
    mappings = [{"sourceElementId": id_, "targetElementId": id_} for id_ in ("gate", *TASKS, *EVENTS)]
    plan = {"targetProcessDefinitionKey": target, "mappingInstructions": mappings}
    with ThreadPoolExecutor() as pool:
        pool.submit(broker.client().post, f"jobs/{job}/completion", {"variables": {"key": key}})
        pool.submit(broker.client().post, f"process-instances/{instance}/migration", plan, (204, 409))
    broker.wait_for_jobs("idle", timeout=1)
    records = broker.records(f'"{key}"', partition_for(key, 2))
    events = [it for it in records if (it["valueType"], it["recordType"]) == ("MESSAGE_SUBSCRIPTION", "EVENT")]
    if [it["intent"] for it in events if it["value"]["messageName"] == "b"] == ["CREATED", "CORRELATING", "MIGRATED", "DELETED"]:
        return True
    broker.post(f"process-instances/{instance}/cancellation")
    return False


def record():
    with Broker() as broker:
        broker.deploy(model("p"))
        target = broker.deploy(model("q"))["deployments"][0]["processDefinition"]["processDefinitionKey"]
        expect(any(race(broker, target, number) for number in range(500)), "no migration happened during a correlation")
        broker.kill()
        pack(ARCHIVE, broker.directory)


@suite.check("the message that has lost at the gateway reaches the migrated instance later")
def continues():
    broker = Broker()
    unpack(ARCHIVE, broker.directory)
    with broker:
        broker.post(f"jobs/{broker.wait_for_jobs('idle')[0]['jobKey']}/completion")
        same(broker.wait_for_jobs("done")[0]["processDefinitionId"], "q")


if __name__ == "__main__":
    sys.exit(record() if sys.argv[1:] == ["--record"] else suite.main())
