"""Stopping in order while clients are at it, and what is there after a restart."""

import json
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import grpc

from tests.broker import crash
from tests.broker.bad_clients import held_by_clients, poll, stream
from tests.cluster.load import read_ledger
from tests.harness import Broker, Events, check_history, eventually, expect, is_optimised
from tests.harness.rpc import Client, protocol

# The resident part of the executable varies by 3 MB between copies of one binary, so allocated memory has its own limit.
IDLE_BYTES_MAX = 54 << 20
IDLE_ALLOCATED_BYTES_MAX = 26 << 20
UNOPTIMISED_ALLOCATED_BYTES_MAX = 50 << 20
# What a client may hear when the broker goes down under it.
ENDINGS = {"OK", "UNAVAILABLE", "CANCELLED", "ABORTED", "RESOURCE_EXHAUSTED", "DEADLINE_EXCEEDED"}


def figures(io):
    """Times are told, not judged: other work on the machine has its share in them."""
    with Broker(io=io) as broker:
        seconds = []
        for _ in range(3):
            broker.stop()
            seconds.append(broker.start())
        time.sleep(1)
        resident = broker.resident_bytes()
        allocated = resident - broker.resident_bytes("RssFile")
        limit = IDLE_ALLOCATED_BYTES_MAX if is_optimised() else UNOPTIMISED_ALLOCATED_BYTES_MAX
        expect(allocated < limit, f"{allocated / 1e6:.1f} MB allocated when idle")
        # Unoptimised code is several times as large. `./test release` checks the total.
        expect(resident < IDLE_BYTES_MAX or not is_optimised(), f"{resident / 1e6:.1f} MB resident when idle")
        ready = f"ready after {min(seconds):.3f} s (worst {max(seconds):.3f} s)"
        return f"{ready}, {resident / 1e6:.1f} MB resident when idle"


def stop_under_load(io):
    with Broker(io=io) as broker:
        ledger = broker.directory / "ledger"
        load = crash.start_load(broker, ledger, seconds=4, concurrency=64)
        broker.wait_for_requests(100)
        started = time.monotonic()
        broker.stop()
        seconds = time.monotonic() - started
        broker.start()
        load.communicate(timeout=300)
        return f"stopped in {seconds:.2f} s; {crash.check_exactly_once(broker, read_ledger(ledger))}"


def ending(call):
    """How a call ends, as the name of its status."""
    try:
        list(call)
        return "OK"
    except grpc.RpcError as error:
        return error.code().name


def stop_with_open_calls(io):
    with Broker(io=io) as broker, Client(broker.grpc) as client:
        client.deploy("one_task")
        calls = [client.stub.ActivateJobs(poll("nobody")) for _ in range(200)]
        calls += [client.stub.StreamActivatedJobs(stream("nobody")) for _ in range(200)]
        request = protocol.CreateProcessInstanceRequest(
            bpmnProcessId="one_task", version=-1, variables='{"type":"n"}'
        )
        with_result = protocol.CreateProcessInstanceWithResultRequest(request=request, requestTimeout=60_000)
        results = [client.stub.CreateProcessInstanceWithResult.future(with_result) for _ in range(20)]
        endings = []
        threads = [threading.Thread(target=lambda call=call: endings.append(ending(call))) for call in calls]
        # This reader may get a response or lose its connection.
        ThreadPoolExecutor().submit(broker.request, "GET", "/records?from=999999999&wait_ms=30000")
        for thread in threads:
            thread.start()
        eventually("polls and streams at the broker", lambda: held_by_clients(broker) >= 0.9 * len(calls))
        began = time.monotonic()
        broker.stop()
        seconds = time.monotonic() - began
        until = time.monotonic() + 60
        for thread in threads:
            thread.join(timeout=max(0, until - time.monotonic()))
        expect(len(endings) == len(calls), f"{len(calls) - len(endings)} calls hang")
        expect(set(endings) <= ENDINGS, f"calls ended with {set(endings)}")
        for result in results:
            result.exception(60)
            # The instance is there: nothing that reads as if it were not, or whoever tries again makes another one.
            expect(result.code().name == "ABORTED", f"a wait for a result ended with {result.code().name}")
        return f"stopped in {seconds:.2f} s; calls ended with {sorted(set(endings))}"


def stop_twice(io):
    """A copy of the first signal changes nothing; one that comes later does not wait any longer."""
    with Broker(io=io) as broker:
        broker.process.send_signal(signal.SIGTERM)
        broker.process.send_signal(signal.SIGINT)
        code = broker.process.wait(timeout=60)
        expect(code == 0, f"exit code {code}")
        broker.start()
        with Client(broker.grpc) as client:
            client.deploy("one_task")
            request = protocol.CreateProcessInstanceRequest(
                bpmnProcessId="one_task", version=-1, variables='{"type":"n"}'
            )
            held = protocol.CreateProcessInstanceWithResultRequest(request=request, requestTimeout=60_000)
            before = broker.metric("tidemill_gateway_requests_total")
            result = client.stub.CreateProcessInstanceWithResult.future(held)
            eventually(
                "a held request", lambda: broker.metric("tidemill_gateway_requests_total") > before
            )
            broker.process.send_signal(signal.SIGTERM)
            time.sleep(1.2)
            broker.process.send_signal(signal.SIGTERM)
            code = broker.process.wait(timeout=60)
            # On a machine that stood still it may have ended before the second one.
            expect(code in (0, 130), f"exit code {code}")
            result.cancel()


class Kept:
    """Timers, messages, jobs and incidents that have to outlive a restart."""

    def __init__(self, broker, client):
        self.broker, self.client = broker, client
        client.deploy("one_task", "message_wait", "timer_wait")
        self.timers = [client.create("timer_wait", duration="PT4S") for _ in range(6)]
        self.waiting = {
            f"kept-{number}": client.create("message_wait", order=f"kept-{number}") for number in range(6)
        }
        client.publish("payment", "later", ttl_ms=600_000, paid=42)
        client.publish("payment", "too-late", ttl_ms=500)
        self.jobs = {client.create("one_task", type="kept", number=number) for number in range(6)}
        self.locked = client.create("one_task", type="locked")
        (self.locked_job,) = client.activate("locked", timeout_ms=600_000)
        self.timing_out = client.create("one_task", type="timing-out")
        client.activate("timing-out", timeout_ms=4_000)
        self.failing = client.create("one_task", type="failing")
        (job,) = client.activate("failing")
        client.call("FailJob", protocol.FailJobRequest(jobKey=job.key, retries=0, errorMessage="no more"))
        self.failed_job = job.key
        # The type of its job is the value of a variable that is not there.
        self.without_type = client.create("one_task")
        eventually("two incidents", lambda: len(self.incidents()) == 2)

    def incidents(self):
        return self.broker.json("incidents")["items"]

    def check(self):
        client = self.client
        time.sleep(0.6)
        late = client.create("message_wait", order="later")
        too_late = client.create("message_wait", order="too-late")
        jobs = {}

        def have_all_jobs():
            jobs.update({job.processInstanceKey: job for job in client.activate("kept", timeout_ms=600_000)})
            return set(jobs) == self.jobs

        eventually("all jobs from before", have_all_jobs)
        expect(
            {json.loads(job.variables)["number"] for job in jobs.values()} == set(range(6)),
            "variables are gone",
        )
        expect(not client.activate("locked"), "a job was given out again before its time")
        for job in [*jobs.values(), self.locked_job]:
            client.complete(job)
        (timed_out,) = eventually("a job whose time is over", lambda: client.activate("timing-out"))
        client.complete(timed_out)
        self.resolve()
        for correlation_key in self.waiting:
            client.publish("payment", correlation_key, ttl_ms=60_000)
        wanted = {
            *self.timers,
            *self.waiting.values(),
            *self.jobs,
            self.locked,
            self.timing_out,
            self.failing,
            self.without_type,
            late,
        }
        events = Events(self.broker).wait_until_completed(wanted)
        expect(too_late not in events.completed, "a message outlived its time")
        check_history(self.broker, [too_late], wanted)

    def resolve(self):
        client, incidents = self.client, self.incidents()
        expect(len(incidents) == 2, f"{len(incidents)} incidents instead of 2")
        client.call("UpdateJobRetries", protocol.UpdateJobRetriesRequest(jobKey=self.failed_job, retries=1))
        client.call(
            "SetVariables",
            protocol.SetVariablesRequest(
                elementInstanceKey=self.without_type, variables='{"type":"resolved"}'
            ),
        )
        for incident in incidents:
            key = int(incident["incidentKey"])
            client.call("ResolveIncident", protocol.ResolveIncidentRequest(incidentKey=key))
        for job_type in ("failing", "resolved"):
            (job,) = eventually(f"a job of type {job_type}", lambda name=job_type: client.activate(name))
            client.complete(job)


def restart_keeps(io, how):
    with Broker(io=io) as broker:
        with Client(broker.grpc) as client:
            kept = Kept(broker, client)
        if how == "kill":
            broker.kill()
        else:
            broker.stop()
        broker.start()
        with Client(broker.grpc) as kept.client:
            kept.check()


def digests(broker):
    return [broker.get(f"/query/digest?partition={partition}") for partition in (1, 2)]


def digests_at_rest(broker):
    """What partitions do for each other goes on for a moment after the last answer."""

    def unchanged():
        first = digests(broker)
        for _ in range(5):
            time.sleep(0.2)
            if digests(broker) != first:
                return None
        return first

    return eventually("a state at rest", unchanged)


def digest_is_kept(io):
    """Replay builds the state that was there; nothing may become due in between."""
    with Broker(io=io) as broker, Client(broker.grpc) as client:
        client.deploy("one_task", "message_wait")
        for number in range(20):
            client.create("message_wait", order=f"digest-{number}")
            client.create("one_task", type="digest", text="x" * number)
        for job in client.activate("digest", count=10, timeout_ms=600_000)[:5]:
            client.complete(job)
        client.publish("payment", "digest-3", ttl_ms=600_000)
        before = digests_at_rest(broker)
        broker.stop()
        broker.start()
        after = digests(broker)
        expect(before == after, f"{before} became {after}")


def add(suite, io):
    suite.one("time to serve and idle memory", figures, io)
    suite.one("SIGTERM under load", stop_under_load, io)
    suite.one("SIGTERM with open long polls, streams and readers", stop_with_open_calls, io)
    suite.one("SIGTERM twice", stop_twice, io)
    suite.one("a restart keeps timers, messages, jobs, incidents", restart_keeps, io, "stop")
    suite.one("kill -9 keeps timers, messages, jobs, incidents", restart_keeps, io, "kill")
    suite.one("a restart gives the same state", digest_is_kept, io)
