"""Tests ad-hoc sub-processes through gRPC, REST, the command line and the history, across a crash of the broker."""

import json
import sys

from tests.harness import Broker, Suite, eventually, expect, expect_refused
from tests.harness.rpc import Client, protocol

suite = Suite("ad-hoc sub-processes")


def task(element_id):
    extensions = f'<extensionElements><zeebe:taskDefinition type="{element_id}"/></extensionElements>'
    return f'<serviceTask id="{element_id}">{extensions}</serviceTask>'


def deploy(client, process, inside, extensions="", scope="tools"):
    """Deploys a process that consists of one ad-hoc sub-process."""
    text = f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="d" targetNamespace="t"
      xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="{process}" isExecutable="true">
      <startEvent id="start"/><sequenceFlow id="flow" sourceRef="start" targetRef="{scope}"/>
      <adHocSubProcess id="{scope}"><extensionElements>{extensions}
        <zeebe:adHoc outputCollection="results" outputElement="=result"/></extensionElements>{inside}</adHocSubProcess>
      </process></definitions>"""
    client.deploy_text(f"{process}.bpmn", text)


def take(client, job_type):
    return eventually(f"a job of type {job_type}", lambda: client.activate(job_type))[0]


def field(number, content):
    """Encodes a short length-delimited field of a Protocol Buffers message."""
    content = content.encode() if isinstance(content, str) else content
    assert len(content) < 128
    return bytes([number << 3 | 2, len(content)]) + content


def decide(client, job, activate=(), is_fulfilled=False):
    """Completes a job with a result, which the client's stubs are too old to encode. Each flow's result is its ID."""
    elements = b"".join(field(5, field(1, name) + field(2, json.dumps({"result": name}))) for name in activate)
    result = field(4, "adHocSubProcess") + elements + bytes([6 << 3, is_fulfilled])
    client.raw("CompleteJob", protocol.CompleteJobRequest(jobKey=job.key).SerializeToString() + field(3, result))


def expect_results(broker, instance, expected):
    broker.find("process-instances", processInstanceKey=instance, state="COMPLETED")
    (variable,) = broker.find("variables", scopeKey=instance, name="results")
    expect(json.loads(variable["value"]) == expected, f"{variable}")


@suite.check("clients activate elements on every partition, and the history has the inner flows")
def activation(broker):
    with Client(broker.grpc) as client:
        deploy(client, "manual", task("call") + task("write"))
        for instance in [str(client.create("manual")) for _ in range(broker.partitions)]:
            (tools,) = broker.find("element-instances", processInstanceKey=instance, type="AD_HOC_SUB_PROCESS")
            key = tools["elementInstanceKey"]
            waits = broker.get(f"/v2/process-instances/{instance}/statistics/wait-states")["items"]
            expect(waits == [{"elementId": "tools", "waitingCount": 1}], f"{waits}")
            call = {"elements": [{"elementId": "call"}]}
            for scope, body, expected in [
                (instance, call, 404),
                (key, {"elements": [{"elementId": "start"}]}, 404),
                (key, {}, 400),
                (key, {"elements": []}, 400),
                (key, {"elements": [{}]}, 400),
                (key, {"elements": [{"elementId": "call", "variables": 1}]}, 400),
                (key, {"elements": call["elements"] * 1001}, 400),
                (key, call, 204),
            ]:
                status, problem = broker.request("POST", f"element-instances/ad-hoc-activities/{scope}/activation", body)
                expect(status == expected, f"{str(body)[:100]}: {status} {problem}")
            refused = broker.run("activate", key, "unknown", check=False)
            expect(refused.returncode and "no element 'unknown'" in refused.stderr, refused.stderr)
            broker.run("activate", key, "write", "--cancel-remaining", "--variables", '{"result": 7}')
            client.complete(take(client, "write"))
            expect_results(broker, instance, [7])
            flows = broker.find("element-instances", elementInstanceScopeKey=key)
            states = sorted((flow["type"], flow["state"]) for flow in flows)
            expect(
                states == [("AD_HOC_SUB_PROCESS_INNER_INSTANCE", it) for it in ("COMPLETED", "TERMINATED")], f"{states}"
            )


@suite.check("a gRPC worker drives a sub-process through an incident, a migration and a crash")
def worker(broker):
    with Client(broker.grpc) as client:
        definition = '<zeebe:taskDefinition type="agent"/>'
        deploy(client, "agent", task("fast") + task("slow"), definition)
        instance = str(client.create("agent"))
        job = take(client, "agent")
        client.call("FailJob", protocol.FailJobRequest(jobKey=job.key, retries=0))
        (incident,) = broker.find("incidents", errorType="AD_HOC_SUB_PROCESS_NO_RETRIES")
        broker.run("resolve", incident["incidentKey"])
        job = take(client, "agent")
        expect_refused("INVALID_ARGUMENT", "cannot both", decide, client, job, ["fast"], True)
        decide(client, job, ["fast", "slow"])
        deploy(client, "agent", task("fast") + task("slow"), definition, scope="renamed")
        broker.run("migrate", instance, "--to", "agent", "--map", "tools=renamed")
        client.complete(take(client, "fast"))
        decide(client, take(client, "agent"), is_fulfilled=True)
    broker.kill()
    broker.start()
    with Client(broker.grpc) as client:
        client.complete(take(client, "slow"))
    expect_results(broker, instance, ["fast", "slow"])
    jobs = broker.find("jobs", processInstanceKey=instance, kind="AD_HOC_SUB_PROCESS")
    expect([job["state"] for job in jobs] == ["COMPLETED"] * 2, f"{jobs}")


if __name__ == "__main__":
    with Broker() as started:
        sys.exit(suite.main(started))
