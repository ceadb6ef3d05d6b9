"""Job priorities, leases, cancel listeners and linked resources, over REST and gRPC.

Usage: python -m tests.broker.jobs [WORD...]
"""

import concurrent.futures
import json
import sys

from tests.harness import Broker, Refused, Suite, eventually, expect, expect_refused, same
from tests.harness.rpc import SERVICE, Client, protocol

suite = Suite("jobs")
PRIORITY = '<zeebe:jobPriorityDefinition priority="=urgency"/>'


def model(name, of_task="", of_process=""):
    """A process with one task, whose job type is the name of the process."""
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="d" targetNamespace="t"
      xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="{name}" isExecutable="true">
      <extensionElements>{of_process}</extensionElements><startEvent id="start"/>
      <sequenceFlow id="f" sourceRef="start" targetRef="task"/><serviceTask id="task"><extensionElements>
      <zeebe:taskDefinition type="{name}"/>{of_task}</extensionElements></serviceTask></process></definitions>"""


def text_field(number, text):
    """A short string field that the client library does not know."""
    return bytes([number << 3 | 2, len(text)]) + text.encode()


@suite.check("priorities order the jobs of each partition, and can be changed")
def priorities(broker, client):
    client.deploy_text("ranked.bpmn", model("ranked", PRIORITY))
    for urgency in [-5, -5, 0, 0, 3, 3, 900, 900]:
        broker.create("ranked", {"urgency": urgency})
    eventually("the jobs are found", lambda: len(broker.search("jobs", type="ranked")) == 8)
    by_rest, by_grpc = (job["jobKey"] for job in broker.search("jobs", type="ranked", priority=0))
    broker.call("PATCH", f"jobs/{by_rest}", {"changeset": {"priority": 1000, "timeout": 5}}, 409)
    broker.call("PATCH", f"jobs/{by_rest}", {"changeset": {"priority": 7}})
    # The two requests have the same encoding.
    client.raw("UpdateJobPriority", protocol.UpdateJobRetriesRequest(jobKey=int(by_grpc), retries=-9).SerializeToString())
    batch = {"filter": {"type": "ranked", "priority": -5}, "changeset": {"priority": 901, "retries": 8}}
    key = broker.post("jobs/batch-update", batch)["batchOperationKey"]
    eventually("the batch ends", lambda: len(broker.search("batch-operation-items", batchOperationKey=key, state="COMPLETED")) == 2)
    jobs = broker.activate("ranked")
    found = sorted((job["priority"], job["retries"]) for job in jobs)
    expect(found == [(-9, 3), (3, 3), (3, 3), (7, 3), (900, 3), (900, 3), (901, 8), (901, 8)], found)
    for partition in (1, 2):
        order = [job["priority"] for job in jobs if int(job["jobKey"]) >> 51 == partition]
        expect(order == sorted(order, reverse=True), order)
    query = {"filter": {"type": "ranked"}, "sort": [{"field": "priority"}]}
    expected = [priority for priority, _ in found]
    eventually("they are sorted", lambda: [job["priority"] for job in broker.post("jobs/search", query)["items"]] == expected)


@suite.check("errors name their reason, and the job that blocks a resolution")
def error_headers(broker, client):
    client.deploy_text("blocked.bpmn", model("blocked"))
    broker.create("blocked")
    (job,) = broker.activate("blocked")
    broker.call("POST", f"jobs/{job['jobKey']}/failure", {"retries": 0})
    (incident,) = eventually("the incident", lambda: broker.search("incidents", jobKey=job["jobKey"]))
    key, by_grpc = incident["incidentKey"], {}
    try:
        client.call("ResolveIncident", protocol.ResolveIncidentRequest(incidentKey=int(key)))
    except Refused as refused:
        by_grpc = dict(refused.__context__.trailing_metadata())
    for headers in (by_grpc, broker.request("POST", f"incidents/{key}/resolution", {}).headers):
        same((headers["tidemill-reason"], headers["tidemill-job-key"]), ("INVALID_STATE", job["jobKey"]))


@suite.check("gRPC jobs have their priority in Camunda's field, and in that of release 0.3")
def priority_fields(broker: Broker, client: Client) -> None:
    client.deploy_text("numbered.bpmn", model("numbered", PRIORITY))
    # Fields 19 and 1001 with the value 7.
    fields = b"\x98\x01\x07\xc8\x3e\x07"
    broker.create("numbered", {"urgency": 7})
    polling = protocol.ActivateJobsRequest(type="numbered", timeout=600_000, maxJobsToActivate=1)
    (polled,) = client.channel.unary_stream(SERVICE + "ActivateJobs")(polling.SerializeToString(), timeout=60)
    expect(polled.endswith(fields), polled)
    streaming = protocol.StreamActivatedJobsRequest(type="numbered", timeout=600_000)
    stream = client.channel.unary_stream(SERVICE + "StreamActivatedJobs")(streaming.SerializeToString(), timeout=60)
    broker.wait_for_stream("numbered")
    broker.create("numbered", {"urgency": 7})
    pushed = next(stream)
    expect(pushed.endswith(fields), pushed)
    stream.cancel()


@suite.check("a leased job goes only to workers with leases, and needs the latest token")
def leases(broker, client):
    client.deploy_text("leased.bpmn", model("leased"))
    broker.create("leased")
    (first,) = broker.activate("leased", withLease=True)
    path = f"jobs/{first['jobKey']}"
    with concurrent.futures.ThreadPoolExecutor() as pool:
        plain = pool.submit(broker.activate, "leased", requestTimeout=1000)
        leasing = pool.submit(broker.activate, "leased", withLease=True, requestTimeout=30_000)
        broker.post(f"{path}/failure", {"retries": 1}, 409)
        broker.post(f"{path}/failure", {"retries": 1, "jobLeaseToken": first["jobLeaseToken"]})
        (second,) = leasing.result()
        expect(not plain.result(), "a poll without leases got the job")
    broker.post(f"{path}/error", {"errorCode": "e", "jobLeaseToken": first["jobLeaseToken"]}, 409)
    request = protocol.StreamActivatedJobsRequest(type="leased", timeout=600_000).SerializeToString() + bytes([8 << 3, 1])
    stream = client.channel.unary_stream(SERVICE + "StreamActivatedJobs")(request, timeout=60)
    broker.wait_for_stream("leased")
    failure = protocol.FailJobRequest(jobKey=int(first["jobKey"]), retries=1).SerializeToString()
    client.raw("FailJob", failure + text_field(6, second["jobLeaseToken"]))
    # Field 21, with a length of 32.
    token = next(stream).split(b"\xaa\x01\x20")[1][:32].decode()
    stream.cancel()
    completion = protocol.CompleteJobRequest(jobKey=int(first["jobKey"])).SerializeToString()
    expect_refused("FAILED_PRECONDITION", [], client.raw, "CompleteJob", completion + text_field(4, second["jobLeaseToken"]))
    client.raw("CompleteJob", completion + text_field(4, token))


@suite.check("a canceled instance waits for its cancel listener")
def cancel_listener(broker, client):
    listener = '<zeebe:executionListeners><zeebe:executionListener eventType="cancel" type="undo"/></zeebe:executionListeners>'
    client.deploy_text("canceled.bpmn", model("canceled", of_process=listener))
    key = broker.create("canceled")
    broker.post(f"process-instances/{key}/cancellation", {})
    (job,) = broker.wait_for_jobs("undo")
    eventually("the job is found", lambda: broker.search("jobs", listenerEventType="CANCEL", state="CREATED"))
    broker.post(f"jobs/{job['jobKey']}/completion", {"result": {"type": "userTask", "denied": True}}, 400)
    broker.post(f"jobs/{job['jobKey']}/completion", {"result": {"type": "userTask"}})
    eventually("the instance ends", lambda: broker.search("process-instances", processInstanceKey=key, state="TERMINATED"))


@suite.check("linked files reach every partition, and can be read, searched and deleted")
def resources(broker, client):
    folder, content = broker.data_dir.parent / "models", bytes(range(256)) * 500
    folder.mkdir()
    link = '<zeebe:linkedResources><zeebe:linkedResource resourceId="logo.png" resourceType="image"/></zeebe:linkedResources>'
    (folder / "linking.bpmn").write_text(model("linking", link))
    (folder / "robot.rpa").write_text('{"id": "robot", "versionTag": "v1"}')
    (folder / "logo.png").write_bytes(content)
    (folder / "notes.txt").write_text("not for the broker")
    broker.run("deploy", folder, folder / "logo.png")
    for _ in range(2):
        broker.create("linking")
    (header,) = {job["customHeaders"]["linkedResources"] for job in broker.activate("linking")}
    path = f"resources/{json.loads(header)[0]['resourceKey']}"
    expect(broker.request("GET", f"{path}/content/binary").content == content, "the content differs")
    broker.get(f"{path}/content", status=406)
    eventually("both are found", lambda: sorted(it["resourceId"] for it in broker.search("resources")) == ["logo.png", "robot"])
    (robot,) = broker.search("resources", versionTag="v1")
    expect(broker.get(f"resources/{robot['resourceKey']}") == robot, robot)
    expect(broker.get(f"resources/{robot['resourceKey']}/content")["id"] == "robot", "the script differs")
    broker.post(f"{path}/deletion", {})
    broker.call("GET", path, status=404)
    eventually("it is gone", lambda: broker.search("resources") == [robot])
    for _ in range(2):
        broker.create("linking")
    eventually("both fail", lambda: len(broker.search("incidents", errorType="RESOURCE_NOT_FOUND")) == 2)


def main():
    with Broker() as broker, Client(broker.grpc) as client:
        return suite.main(broker, client)


if __name__ == "__main__":
    sys.exit(main())
