"""Clients that go away, come in thousands or do not read: what they held is given back at once."""

import asyncio
import contextlib
import json
import resource
import socket
import time

import grpc
from pyzeebe.proto.gateway_pb2_grpc import GatewayStub

from tests.broker.bad_bytes import DATA, PREFACE, SETTINGS, address, frame, message, open_call
from tests.harness import BACKPRESSURE, Http, Refused, eventually, expect
from tests.harness.rpc import Client, protocol

CROWD = 3000
CROWD_CHANNELS = 8


def poll(job_type, timeout_ms=600_000):
    return protocol.ActivateJobsRequest(
        type=job_type, worker="w", timeout=timeout_ms, maxJobsToActivate=1, requestTimeout=600_000
    )


def stream(job_type, timeout_ms=600_000):
    return protocol.StreamActivatedJobsRequest(type=job_type, worker="w", timeout=timeout_ms)


def held_by_clients(broker):
    """Polls and job streams that the broker holds open."""
    return broker.metric("tidemill_gateway_parked_polls") + broker.metric("tidemill_gateway_job_streams")


def is_held(broker, readers):
    """Whether nearly all calls wait in the broker, or one has ended early. Some polls are always being repeated."""
    return held_by_clients(broker) > 0.9 * CROWD or any(reader.done() for reader in readers)


async def crowd(broker, name, make):
    """Opens thousands of calls on a few connections, cancels half and drops the connections of the rest."""
    channels = [
        grpc.aio.insecure_channel(broker.grpc, options=[("grpc.use_local_subchannel_pool", 1)])
        for _ in range(CROWD_CHANNELS)
    ]
    calls = [
        getattr(GatewayStub(channels[number % CROWD_CHANNELS]), name)(make(number)) for number in range(CROWD)
    ]
    readers = [asyncio.ensure_future(call.read()) for call in calls]
    await asyncio.to_thread(eventually, "the waiting calls", lambda: is_held(broker, readers))
    held, early = held_by_clients(broker), [reader for reader in readers if reader.done()]
    for call in calls[::2]:
        call.cancel()
    for channel in channels:
        await channel.close()
    await asyncio.gather(*readers, return_exceptions=True)
    failed = [str(reader.exception()) for reader in early if not reader.cancelled() and reader.exception()]
    expect(not failed, f"{len(failed)} of {CROWD} calls ended early: {failed[0][:200] if failed else ''}")
    return held


def crowd_of(broker, name, make):
    held = asyncio.run(crowd(broker, name, make))
    note = f"{CROWD} calls, {held:.0f} held at once; resident {broker.resident_bytes() >> 20} MiB"
    eventually("the end of what the crowd held", lambda: held_by_clients(broker) == 0)
    return note


def no_job_is_caught(broker, job_type):
    """After the crowd went away its streams and polls are gone: a job goes to one who lives."""
    with Client(broker.grpc) as client:
        worked_off(client, job_type, {client.create("one_task", type=job_type) for _ in range(4)})


@contextlib.contextmanager
def many_connections(wanted):
    """As many of the wanted connections as this process may have, and a list for them; closed at the end."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    open_ones = []
    try:
        yield min(wanted, hard // 2 - 100), open_ones
    finally:
        for connection in open_ones:
            connection.close()
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def waiting_connections(broker):
    """Connections that say nothing, and ones that stop in the preface."""
    with many_connections(2000) as (count, open_ones):
        for number in range(count):
            connection = socket.create_connection(address(broker.grpc if number % 2 else broker.http), timeout=60)
            if number % 3 == 0:
                connection.sendall(PREFACE[: number % len(PREFACE)])
            open_ones.append(connection)
        with Client(broker.grpc) as client:
            client.call("Topology", protocol.TopologyRequest())
    return f"{count} connections"


def stalled_uploads(broker):
    """Thousands of idle connections at the REST API, and uploads that stop in the middle: others are served there."""
    head = (b"POST /v2/deployments HTTP/1.1\r\nhost: x\r\ncontent-type: multipart/form-data; boundary=b\r\n"
            b"content-length: 4000000\r\n\r\n")
    # The broker gives an eighth of its files to the clients of one HTTP address.
    wanted = min(11_000, resource.getrlimit(resource.RLIMIT_NOFILE)[1] // 9)
    with many_connections(wanted) as (count, open_ones):
        for number in range(count):
            connection = socket.create_connection(address(broker.rest), timeout=60)
            if number % 11 == 0:
                connection.sendall(head + b"x" * 10_000)
            open_ones.append(connection)
        for path in ("/health", "/v2/topology"):
            Http(broker.rest).get(path)
        note = f"{count} connections, {count // 11} uploads; resident {broker.resident_bytes() >> 20} MiB"
    return note


def cut_upload(broker):
    """Connections that end in the middle of a large request."""
    body = message(b"x" * 60_000, length=3 << 20)
    for size in range(16, len(body), 4000):
        with socket.create_connection(address(broker.grpc), timeout=60) as connection:
            data = (
                PREFACE + frame(SETTINGS, 0, 0) + open_call() + frame(DATA, 0, 1, body[: min(size, 16_000)])
            )
            connection.sendall(data)
            if size % 8000 < 4000:  # reset instead of a proper end
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")


def cut_stream(broker):
    """Job streams and polls of connections that are cut while jobs are made; every job is worked, also what was on its
    way to one of them, when its time is over."""
    job_type, instances = "cut", set()
    with Client(broker.grpc) as client:
        for number in range(20):
            gone = Client(broker.grpc)
            call = gone.stub.StreamActivatedJobs(stream(job_type, timeout_ms=1500))
            waiting = gone.stub.ActivateJobs(poll(job_type, timeout_ms=1500))
            time.sleep(0.02)
            instances |= {client.create("one_task", type=job_type, number=number) for _ in range(5)}
            gone.channel.close()
            call.cancel()
            waiting.cancel()
        worked_off(client, job_type, instances)


def worked_off(client, job_type, instances):
    """Completes exactly one job of each instance."""
    todo = set(instances)

    def work():
        for job in client.activate(job_type, wait_ms=1_000):
            expect(job.processInstanceKey in todo, f"job {job.key} came again after it was completed")
            client.complete(job)
            todo.discard(job.processInstanceKey)
        return not todo

    eventually(lambda: f"{len(todo)} of {len(instances)} jobs", work, pause=0)


def slow_reader(broker):
    """A job stream that nobody reads: what does not fit goes to others, what it got comes back."""
    job_type = "slow"
    with Client(broker.grpc) as client, Client(broker.grpc) as lazy:
        call = lazy.stub.StreamActivatedJobs(stream(job_type, timeout_ms=4_000))
        broker.wait_for_stream(job_type)
        before = broker.resident_bytes()
        instances = {client.create("one_task", type=job_type, text="y" * 20_000) for _ in range(400)}
        grown = broker.resident_bytes() - before
        jobs = eventually(
            "a job for somebody else", lambda: client.activate(job_type, count=400, timeout_ms=60_000)
        )
        for job in jobs:
            client.complete(job)
        worked_off(client, job_type, instances - {job.processInstanceKey for job in jobs})
        call.cancel()
        return f"{len(jobs)} of {len(instances)} went to others at once; grown by {max(grown, 0) >> 20} MiB"


def slow_answer(broker):
    """A client that asks for large answers and does not read them, over many calls."""
    job_type = "unread"
    with Client(broker.grpc) as client:
        instances = {client.create("one_task", type=job_type, text="y" * 500_000) for _ in range(30)}
        before = broker.resident_bytes()
        request = protocol.ActivateJobsRequest(
            type=job_type, worker="w", timeout=3_000, maxJobsToActivate=100, requestTimeout=-1
        ).SerializeToString()
        path = "/gateway_protocol.Gateway/ActivateJobs"
        with socket.create_connection(address(broker.grpc), timeout=60) as connection:
            calls = b"".join(
                open_call(stream=2 * number + 1, path=path) + frame(DATA, 1, 2 * number + 1, message(request))
                for number in range(50)
            )
            connection.sendall(PREFACE + frame(SETTINGS, 0, 0) + calls)
            time.sleep(2)
            grown = broker.resident_bytes() - before
        worked_off(client, job_type, instances)
        expect(grown < 256 << 20, f"the broker grew by {grown >> 20} MiB for one who does not read")
        return f"grown by {max(grown, 0) >> 20} MiB"


def results_of_the_gone(broker):
    """Calls that wait for a result and go away: the instance goes on."""
    request = protocol.CreateProcessInstanceRequest(
        bpmnProcessId="one_task", version=-1, variables=json.dumps({"type": "gone"})
    )
    with_result = protocol.CreateProcessInstanceWithResultRequest(request=request, requestTimeout=600_000)
    with Client(broker.grpc) as client:

        def start():
            return client.stub.CreateProcessInstanceWithResult.future(with_result)

        calls, jobs = [start() for _ in range(50)], []

        def have_all_jobs():
            for index, call in enumerate(calls):
                if call.done():
                    expect(Refused(call.code().name, call.details(), "").matches(BACKPRESSURE), call)
                    calls[index] = start()
            jobs.extend(client.activate("gone"))
            return len(jobs) >= len(calls)

        eventually("all jobs", have_all_jobs)
        for call in calls[:25]:
            call.cancel()
        for job in jobs:
            client.complete(job, done=True)
        for call in calls[25:]:
            expect(json.loads(call.result(timeout=60).variables)["done"], "a result without its variable")


def add(suite, broker, probe):
    suite.one(
        "thousands of long polls",
        crowd_of,
        broker,
        "ActivateJobs",
        lambda number: poll(f"crowd-{number % 50}"),
    )
    suite.one("no job goes to polls that are gone", no_job_is_caught, broker, "crowd-7")
    suite.one("the broker serves after the polls", probe.check)
    suite.one(
        "thousands of job streams",
        crowd_of,
        broker,
        "StreamActivatedJobs",
        lambda number: stream(f"crowd-{number % 50}"),
    )
    suite.one("no job goes to streams that are gone", no_job_is_caught, broker, "crowd-8")
    suite.one("the broker serves after the streams", probe.check)
    for title, function in (
        ("thousands of silent connections", waiting_connections),
        ("thousands of idle connections and stalled uploads by REST", stalled_uploads),
        ("uploads cut in the middle", cut_upload),
        ("job streams and polls cut while jobs come", cut_stream),
        ("a job stream that nobody reads", slow_reader),
        ("large answers that nobody reads", slow_answer),
        ("results for clients that are gone", results_of_the_gone),
    ):
        suite.one(title, function, broker)
        suite.one(f"the broker serves after: {title}", probe.check)
