"""Conditional events through REST, gRPC and the command line, on two partitions and a tenant.

  python -m tests.broker.conditional_events [WORD...]
"""

import sys

from tests.harness import Broker, Suite, eventually, expect
from tests.harness.rpc import Client, protocol

suite = Suite("conditional_events")
broker = Broker()


def when(condition):
    return f"<conditionalEventDefinition><condition>={condition}</condition></conditionalEventDefinition>"


def deploy(name, elements, path, tenant=""):
    """Deploys a process whose sequence flows connect the ids of `path`, and returns its key."""
    flows = "".join(f'<sequenceFlow id="{a}_{b}" sourceRef="{a}" targetRef="{b}"/>' for a, b in path)
    text = f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="d" targetNamespace="t"
        xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">
        <process id="{name}" isExecutable="true">{elements}{flows}</process></definitions>"""
    with Client(broker.grpc) as client:
        response = client.deploy_text(f"{name}.bpmn", text, tenant)
    return response.deployments[0].process.processDefinitionKey


def deploy_restock(name, condition, tenant=""):
    start = f'<startEvent id="start">{when(condition)}</startEvent>'
    wait = f'<intermediateCatchEvent id="wait">{when("stock > 10")}</intermediateCatchEvent>'
    return deploy(name, start + wait, [("start", "wait")], tenant)


def evaluate(status=200, **body):
    return broker.post("conditionals/evaluation", body, status)


def definitions(response):
    return [int(instance["processDefinitionKey"]) for instance in response["processInstances"]]


@suite.check("REST starts the processes of one tenant whose conditions are true")
def rest():
    first, second = deploy_restock("first", "a > 1"), deploy_restock("second", "a > 2")
    of_tenant = deploy_restock("first", "a > 1", "acme")
    for body, expected in [
        ({"variables": {"a": 3, "large": "x" * 10_000}}, [first, second]),
        ({"variables": {"a": 2}}, [first]),
        ({"variables": {}}, []),
        ({"variables": {"a": 3}, "processDefinitionKey": str(second)}, [second]),
        ({"variables": {"a": 3}, "tenantId": "acme"}, [of_tenant]),
    ]:
        response = evaluate(**body)
        expect(definitions(response) == expected, response)
        expect(response["tenantId"] == body.get("tenantId", "<default>"), response)
    evaluate(404, variables={}, processDefinitionKey=str(first + 1))
    evaluate(400)


@suite.check("the command line starts an instance, which shows its condition and continues after a restart")
def command_line():
    key = deploy_restock("restock", "stock &lt; 5")
    response = broker.json("trigger", "--variables", '{"stock": 3}', "--definition", key)
    expect(definitions(response) == [key], response)
    instance = str(response["processInstances"][0]["processInstanceKey"])
    expect("condition '=stock > 10'" in broker.run("instance", instance).stdout, "the wait state is missing")
    expect("no instance" in broker.run("trigger", "--variables", '{"stock": 7}').stdout, "no condition is true")
    deploy_restock("reorder", "stock &lt; 0")
    lines = broker.run("trigger", "--variables", '{"stock": -1}').stdout.splitlines()
    expect(len(lines) >= 2 and all(line.startswith("started instance") for line in lines), lines)
    broker.kill()
    broker.start()
    broker.run("set-variables", instance, "--variables", '{"stock": 11}')
    eventually("the end", lambda: any(str(record["key"]) == instance for record in broker.records("ELEMENT_COMPLETED")))


@suite.check("a condition that triggers itself does not stall its partition")
def endless():
    output = '<zeebe:ioMapping><zeebe:output source="=n + 1" target="n"/></zeebe:ioMapping>'
    handler = f"""<subProcess id="handler" triggeredByEvent="true"><startEvent id="again" isInterrupting="false">
        <extensionElements>{output}</extensionElements>{when("n > 0")}</startEvent></subProcess>"""
    deploy("endless", f'<startEvent id="start"/><userTask id="wait"/>{handler}', [("start", "wait")])
    deploy("short", '<startEvent id="start"/>', [])
    with Client(broker.grpc) as client:
        instance = client.create("endless", n=1)
        creation = protocol.CreateProcessInstanceRequest(bpmnProcessId="short", version=-1)
        for _ in range(4):
            client.call("CreateProcessInstanceWithResult", protocol.CreateProcessInstanceWithResultRequest(request=creation))
        client.cancel(instance)


def main():
    with broker:
        broker.run("topic", "create", "acme", "--tenant", "acme")
        return suite.main()


if __name__ == "__main__":
    sys.exit(main())
