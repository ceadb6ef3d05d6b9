"""Instances that run for a long time without a wait state.

  python -m tests.broker.shares [WORD...]
"""

import sys
from typing import Any

from tests.harness import Broker, Suite, eventually, expect, same

suite = Suite("shares")
broker = Broker(partitions=1)

# Each run writes a copy of `text`.
COPY = """<scriptTask id="copy"><extensionElements><z:script expression="=true" resultVariable="copied"/>
    <z:ioMapping><z:input source="=text" target="own"/></z:ioMapping></extensionElements>%s</scriptTask>"""
LOOP = """<exclusiveGateway id="gate" default="again"/><endEvent id="end"/>
    <sequenceFlow id="check" sourceRef="copy" targetRef="gate"/><sequenceFlow id="again" sourceRef="gate" targetRef="copy"/>
    <sequenceFlow id="out" sourceRef="gate" targetRef="end"><conditionExpression>=done</conditionExpression></sequenceFlow>"""
EACH = """<multiInstanceLoopCharacteristics isSequential="true"><extensionElements>
    <z:loopCharacteristics inputCollection="=for i in 1..400 return i"/></extensionElements></multiInstanceLoopCharacteristics>"""


def start(name: str, content: str) -> str:
    text = f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
        xmlns:z="http://camunda.org/schema/zeebe/1.0" id="d" targetNamespace="t">
      <process id="{name}" isExecutable="true"><startEvent id="start"/>{content}
        <sequenceFlow id="flow" sourceRef="start" targetRef="copy"/></process></definitions>"""
    broker.deploy({f"{name}.bpmn": text})
    variables = {"done": False, "text": "x" * 500_000}
    return str(broker.post("/v2/process-instances", {"processDefinitionId": name, "variables": variables})["processInstanceKey"])


def has_completed(key: str) -> bool:
    return bool(broker.search("process-instances", processInstanceKey=key, state="COMPLETED"))


@suite.check("an endless loop is paused with an incident, and ends once its condition is corrected")
def endless_loop() -> None:
    key = start("loop", COPY % "" + LOOP)

    def incidents() -> list[dict[str, Any]]:
        return broker.search("incidents", processInstanceKey=key)

    eventually("the incident", incidents, seconds=300)
    [incident] = incidents()
    same((incident["errorType"], incident["elementId"]), ("UNKNOWN", "loop"))
    message = incident["errorMessage"]
    expect(any(f"a loop through the sequence flow '{flow}'" in message for flow in ("again", "check")), message)
    broker.call("PUT", f"/v2/element-instances/{key}/variables", {"variables": {"done": True}})
    broker.post(f"/v2/incidents/{incident['incidentKey']}/resolution", {})
    eventually("the end", lambda: has_completed(key), seconds=60)


@suite.check("a multi-instance activity that writes as much is not paused")
def finite_work() -> None:
    key = start("items", COPY % EACH)
    eventually("the end", lambda: has_completed(key), seconds=300)
    same(broker.search("incidents", processInstanceKey=key), [])


if __name__ == "__main__":
    with broker:
        sys.exit(suite.main())
