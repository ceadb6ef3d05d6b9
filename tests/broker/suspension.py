"""Suspension, runtime instructions and draining deletion on a broker with three partitions.

  python -m tests.broker.suspension [WORD...]
"""

import sys

from tests.harness import Broker, Suite, eventually, expect, expect_refused, partition_of, same
from tests.harness.rpc import Client, protocol

suite = Suite("suspension")
broker = Broker(partitions=3)


def found(entity, field, **conditions):
    return sorted(item[field] for item in broker.search(entity, **conditions))


def expect_states(process, *states):
    eventually(f"the states {states}", lambda: found("process-instances", "state", processDefinitionId=process) == list(states))


def deploy(client, name):
    """Deploys a process with the task `work`, whose job type is the name. Returns the key of the definition."""
    text = f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
        xmlns:z="http://camunda.org/schema/zeebe/1.0" id="d" targetNamespace="t">
      <process id="{name}" isExecutable="true"><startEvent id="start"/>
        <serviceTask id="work"><extensionElements><z:taskDefinition type="{name}"/></extensionElements></serviceTask>
        <sequenceFlow id="flow" sourceRef="start" targetRef="work"/></process></definitions>"""
    return client.deploy_text(f"{name}.bpmn", text).deployments[0].process.processDefinitionKey


@suite.check("instances are suspended and resumed one by one and in batches, also across a restart")
def suspension():
    with Client(broker.grpc) as client:
        deploy(client, "pause")
        first, second, _ = (client.create("pause") for _ in range(3))
        broker.run("suspend", first)
        expect_states("pause", "ACTIVE", "ACTIVE", "SUSPENDED")
        dated = found("process-instances", "processInstanceKey", suspendedDate={"$exists": True})
        expect(dated == [str(first)], dated)
        paths = [f"{first}/suspension", f"{second}/resumption", f"{first + 99999}/suspension"]
        same([broker.request("POST", f"process-instances/{path}", {}).status for path in paths], [409, 409, 404])
        expect("SUSPENDED" in broker.run("instance", first, "--output=json").stdout, "the command line shows the state")
        broker.run("suspend", "--filter", "processDefinitionId=pause", "--yes")
        expect_states("pause", "SUSPENDED", "SUSPENDED", "SUSPENDED")
        expect(not client.activate("pause"), "no job is handed out")
    broker.kill()
    broker.start()
    with Client(broker.grpc) as client:
        expect(not client.activate("pause"), "no job is handed out after a restart")
        broker.request("POST", "process-instances/cancellation", {"filter": {"processInstanceKey": str(second)}})
        expect_states("pause", "SUSPENDED", "SUSPENDED", "TERMINATED")
        broker.run("resume", "--all", "--yes")
        expect_states("pause", "ACTIVE", "ACTIVE", "TERMINATED")
        for job in client.activate("pause"):
            client.complete(job)
        expect_states("pause", "COMPLETED", "COMPLETED", "TERMINATED")
        expect(found("process-instances", "state", suspendedDate={"$exists": True}) == [], "no date remains")
        broker.run("suspend", client.create("pause"))
        expect_states("pause", "COMPLETED", "COMPLETED", "SUSPENDED", "TERMINATED")
        broker.run("cancel", "--all", "--yes")
        expect_states("pause", "COMPLETED", "COMPLETED", "TERMINATED", "TERMINATED")


@suite.check("runtime instructions work over REST and gRPC, and a waiting client gets the variables")
def runtime_instructions():
    with Client(broker.grpc) as client:
        deploy(client, "short")
        body = {"processDefinitionId": "short", "variables": {"a": 1}, "awaitCompletion": True}
        status, response = broker.request("POST", "process-instances", body | {"runtimeInstructions": [{"afterElementId": "start"}]})
        expect((status, response.get("variables")) == (200, {"a": 1}), response)
        for wrong in ({"afterElementId": "flow"}, {"afterElementId": "work", "type": "OTHER"}, {}):
            expect(broker.request("POST", "process-instances", body | {"runtimeInstructions": [wrong]}).status == 400, wrong)
        # The client's protocol is too old for field 8, `runtimeInstructions { terminate { afterElementId: "work" } }`.
        request = protocol.CreateProcessInstanceRequest(bpmnProcessId="short", version=-1)
        client.raw("CreateProcessInstance", request.SerializeToString() + b"\x42\x08\x0a\x06\x0a\x04work")
        (job,) = client.activate("short")
        client.complete(job)
        expect_states("short", "TERMINATED", "TERMINATED")


@suite.check("a definition drains until its last instance on any partition has ended, and then loses its history")
def draining():
    with Client(broker.grpc) as client:
        key, instances = deploy(client, "old"), []
        eventually("an instance on each partition", lambda: instances.append(client.create("old")) or partitions(instances) == 3)
        expect(broker.request("POST", f"resources/{key}/deletion", {"deleteHistory": True}).status == 200, "the deletion is accepted")
        expect_refused("FAILED_PRECONDITION", "draining", client.create, "old")
        *others, last = sorted(instances)
        for instance in others:
            client.cancel(instance)
        eventually("the history of two partitions is deleted", lambda: partitions(keys_of("old")) == 1)
        expect(broker.request("GET", f"process-definitions/{key}").body["state"] == "DRAINING", "one partition still has an instance")
        expect(broker.request("GET", f"process-definitions/{key}/xml").status == 200, "its diagram can be shown")
        expect(found("process-definitions", "state", processDefinitionId="old") == ["DRAINING"], "searches agree")
        client.cancel(last)
        eventually("the definition is gone", lambda: broker.request("GET", f"process-definitions/{key}").status == 404 and not keys_of("old"))

        key = deploy(client, "old")
        while partition_of(last := client.create("old")) == 1:
            client.cancel(last)
        client.call("DeleteResource", protocol.DeleteResourceRequest(resourceKey=key))
        eventually("it drains", lambda: found("process-definitions", "state", processDefinitionId="old") == ["DRAINING"])
        expect(found("process-definitions", "state", state="DELETED") == [], "it is not deleted yet")
        client.cancel(last)
        eventually("it is deleted", lambda: found("process-definitions", "state", state="DELETED") == ["DELETED"])
        expect(last in keys_of("old"), "its history stays")


def keys_of(process):
    return [int(key) for key in found("process-instances", "processInstanceKey", processDefinitionId=process)]


def partitions(keys):
    return len(set(map(partition_of, keys)))


if __name__ == "__main__":
    with broker:
        sys.exit(suite.main())
