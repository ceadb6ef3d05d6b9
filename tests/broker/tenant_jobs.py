"""Job activation for several tenants in one request: gRPC polls, job streams and REST.

  python -m tests.broker.tenant_jobs [WORD...]

The broker has the default tenant, the tenants `acme` and `beta`, and a topic without a tenant. WORDs choose checks by title.
"""

import collections
import json
import sys
from concurrent.futures import ThreadPoolExecutor

from tests.harness import TIMEOUT_SECONDS, Broker, Suite, eventually, expect, expect_refused
from tests.harness.rpc import Client, protocol

DEFAULT = "<default>"
TENANTS = [DEFAULT, "acme", "beta"]
# The client's protocol predates `tenantFilter`. These bytes set it to ASSIGNED in the two kinds of request.
ASSIGNED_IN_POLL, ASSIGNED_IN_STREAM = b"\x40\x01", b"\x38\x01"
# It also predates `listenerEventType`, which is field 17 of a job.
EVENT_UNSPECIFIED = b"\x88\x01\x06"
suite = Suite("tenant_jobs")
broker = Broker()


def create(client, job_type, tenant):
    variables = json.dumps({"type": job_type})
    request = protocol.CreateProcessInstanceRequest(bpmnProcessId="one_task", version=-1, tenantId=tenant, variables=variables)
    return client.call("CreateProcessInstance", request).processInstanceKey


def poll_request(job_type, tenants, count=100, wait_ms=-1, **more):
    return protocol.ActivateJobsRequest(
        type=job_type, worker="w", timeout=3_600_000, maxJobsToActivate=count, requestTimeout=wait_ms, tenantIds=tenants, **more
    )


def poll(client, request):
    return [job for part in client.call("ActivateJobs", request, timeout=2 * TIMEOUT_SECONDS) for job in part.jobs]


def owners(jobs):
    return {job.processInstanceKey: job.tenantId for job in jobs}


@suite.check("a poll returns the jobs of the tenants that it names, and no others")
def named_tenants():
    with Client(broker.grpc) as client:
        created = {create(client, "named", tenant): tenant for tenant in TENANTS * 2}
        jobs = poll(client, poll_request("named", ["acme", DEFAULT, "acme"]))
        expect(len(jobs) == 4 and owners(jobs) == {key: it for key, it in created.items() if it != "beta"}, f"{jobs}")
        expect(all(EVENT_UNSPECIFIED in job.SerializeToString() for job in jobs), "a service task has a listener event")
        for job in jobs:
            client.complete(job)
        jobs = poll(client, poll_request("named", TENANTS))
        expect([job.tenantId for job in jobs] == ["beta", "beta"], f"{jobs}")


@suite.check("tenants share the job limit, and no job is activated in excess")
def shared_limit():
    with Client(broker.grpc) as client:
        for tenant in TENANTS * 3:
            create(client, "limited", tenant)
        released = broker.metric("tidemill_gateway_yielded_jobs_total")
        counts = [len(poll(client, poll_request("limited", TENANTS, count=4))) for _ in range(4)]
        expect(counts == [4, 4, 1, 0], f"{counts}")
        expect(broker.metric("tidemill_gateway_yielded_jobs_total") == released, "jobs were activated and released again")


@suite.check("one tenant's backlog does not starve another")
def fairness():
    with Client(broker.grpc) as client:
        for tenant in ["acme", "beta"] * 40:
            create(client, "busy", tenant)
        jobs = [job for _ in range(40) for job in poll(client, poll_request("busy", ["acme", "beta"], count=1))]
        counts = collections.Counter(job.tenantId for job in jobs)
        expect(len(jobs) == 40 and len(counts) == 2, f"{counts}")


@suite.check("a job of any tenant ends a long poll, which then stops waiting for the others")
def long_poll():
    with Client(broker.grpc) as client, ThreadPoolExecutor() as pool:
        for tenant in TENANTS:
            waiting = pool.submit(poll, client, poll_request("awaited", TENANTS, wait_ms=3_600_000))
            eventually("the poll waits in each topic", lambda: broker.metric("tidemill_gateway_parked_polls") == 3)
            instance = create(client, "awaited", tenant)
            expect(owners(waiting.result()) == {instance: tenant}, f"{waiting.result()}")
            expect(broker.metric("tidemill_gateway_parked_polls") == 0, "the poll still waits in some topic")
        expect(not poll(client, poll_request("awaited", TENANTS, wait_ms=100)), "a job was activated twice")


@suite.check("a client that disconnects stops waiting in every topic")
def disconnect():
    with Client(broker.grpc) as client:
        call = client.stub.ActivateJobs(poll_request("abandoned", TENANTS, wait_ms=3_600_000))
        eventually("the poll waits in each topic", lambda: broker.metric("tidemill_gateway_parked_polls") == 3)
        call.cancel()
        eventually("the poll ends", lambda: broker.metric("tidemill_gateway_parked_polls") == 0)


@suite.check("ASSIGNED selects every tenant, but no topic without one")
def assigned_tenants():
    with Client(broker.grpc) as client, Client(broker.grpc, "plain") as plain:
        other = create(plain, "assigned", "")
        created = {create(client, "assigned", tenant): tenant for tenant in TENANTS}
        request = poll_request("assigned", ["ignored"])
        request.MergeFromString(ASSIGNED_IN_POLL)
        expect(owners(poll(client, request)) == created, "gRPC")

        created = {str(create(client, "assigned", tenant)): tenant for tenant in TENANTS}
        jobs = broker.activate("assigned", tenantFilter="ASSIGNED")
        expect({job["processInstanceKey"]: job["tenantId"] for job in jobs} == created, f"REST: {jobs}")

        create(client, "assigned", "acme")
        expect(owners(poll(plain, request)) == {other: DEFAULT}, "a named topic takes precedence")


@suite.check("a stream receives the jobs of several tenants, and closes in every topic")
def streams():
    for job_type, tenants, extra in [("pushed", ["acme", "beta"], b""), ("pushed-all", TENANTS, ASSIGNED_IN_STREAM)]:
        named = [] if extra else tenants
        request = protocol.StreamActivatedJobsRequest(type=job_type, worker="w", timeout=3_600_000, tenantIds=named)
        request.MergeFromString(extra)
        with Client(broker.grpc) as client:
            call = client.stub.StreamActivatedJobs(request, timeout=TIMEOUT_SECONDS)
            broker.wait_for_stream(job_type)
            created = {create(client, job_type, tenant): tenant for tenant in TENANTS * 2}
            expected = {key: tenant for key, tenant in created.items() if tenant in tenants}
            jobs = [next(call) for _ in expected]
            expect(owners(jobs) == expected, f"{jobs}")
            expect(all(EVENT_UNSPECIFIED in job.SerializeToString() for job in jobs), "a service task has a listener event")
            call.cancel()
            eventually("the stream closes", lambda job_type=job_type: not broker.job_streams(job_type))
            instance = create(client, job_type, "beta")
            jobs = poll(client, poll_request(job_type, ["beta"], wait_ms=60_000))
            expect(owners(jobs) == {instance: "beta"}, f"after the stream: {jobs}")


@suite.check("an invalid request activates nothing")
def invalid_requests():
    with Client(broker.grpc) as client:
        instance = create(client, "kept", "acme")
        expect_refused("INVALID_ARGUMENT", "'unknown'", poll, client, poll_request("kept", ["acme", "unknown"]))
        expect_refused("INVALID_ARGUMENT", "type", poll, client, poll_request("", TENANTS))
        large = poll_request("kept", TENANTS, fetchVariable=["v" * 1000] * 2000)
        expect_refused("INVALID_ARGUMENT", "too large", poll, client, large)
        stream = protocol.StreamActivatedJobsRequest(type="kept", timeout=1000, tenantIds=["acme", "unknown"])
        expect_refused("INVALID_ARGUMENT", "'unknown'", client.call, "StreamActivatedJobs", stream)
        expect(not broker.job_streams("kept"), "a refused stream is open")
        expect(owners(poll(client, poll_request("kept", ["acme"]))) == {instance: "acme"}, "the job is gone")


def main():
    with broker:
        for arguments in (["acme", "--tenant", "acme", "--partitions", "2"], ["beta", "--tenant", "beta"], ["plain"]):
            broker.run("topic", "create", *arguments)
        for topic in (None, "acme", "beta", "plain"):
            with Client(broker.grpc, topic) as client:
                client.deploy("one_task")
        return suite.main()


if __name__ == "__main__":
    sys.exit(main())
