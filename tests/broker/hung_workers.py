"""A healthy worker finishes all jobs beside workers that take jobs and never answer.

Usage: python -m tests.broker.hung_workers [WORD...]
"""

import contextlib
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc

from tests.broker.jobs import model
from tests.harness import Broker, Refused, Suite, eventually
from tests.harness.rpc import SERVICE, Client, protocol

suite = Suite("hung_workers")
JOB_COUNT, TIMEOUT_MS = 6, 1_500
POLICIES = {"none": [], "concurrency": ["--concurrency", 1], "key": ["--key", "=1", "--key-concurrency", 2]}


class Workers:
    """The workers of one job type. Each method but `finish` is a way to get jobs, and calls `handle` with their keys."""

    def __init__(self, broker, client, job_type):
        self.broker, self.client, self.job_type = broker, client, job_type
        self.finished, self.stopped = set(), threading.Event()
        self.calls = []

    def finish(self, key):
        # A busy machine may have let the job time out.
        with contextlib.suppress(Refused):
            self.broker.post(f"jobs/{key}/completion")
            self.finished.add(int(key))

    def long_poll(self, name, handle, wait_ms=2_000, pause=0):
        while not self.stopped.wait(pause):
            for job in self.broker.activate(self.job_type, worker=name, timeout=TIMEOUT_MS, requestTimeout=wait_ms):
                handle(job["jobKey"])

    def short_poll(self, name, handle):
        self.long_poll(name, handle, -1, 0.7)

    def stream(self, name, handle, seconds=None):
        request = protocol.StreamActivatedJobsRequest(type=self.job_type, worker=name, timeout=TIMEOUT_MS)
        call = self.client.channel.unary_stream(SERVICE + "StreamActivatedJobs")
        while not self.stopped.is_set():
            with contextlib.suppress(grpc.RpcError):
                self.calls.append(jobs := call(request.SerializeToString(), timeout=seconds))
                for job in jobs:
                    handle(protocol.ActivatedJob.FromString(job).key)

    def reopened_stream(self, name, handle):
        self.stream(name, handle, TIMEOUT_MS / 1_500)

    def extending_stream(self, name, _):
        def extend(key):
            with contextlib.suppress(Refused):
                self.broker.call("PATCH", f"jobs/{key}", {"changeset": {"timeout": TIMEOUT_MS}})

        self.stream(name, extend)


def finishes(broker, client, healthy, hung, policy):
    job_type = "-".join([healthy, *hung, policy])
    broker.deploy({"p.bpmn": model(job_type)})
    if POLICIES[policy]:
        broker.run("job-policy", "set", job_type, *POLICIES[policy])
    workers = Workers(broker, client, job_type)
    with ThreadPoolExecutor(1 + len(hung)) as pool:
        running = [pool.submit(getattr(workers, way), f"hung-{number}", lambda _: None) for number, way in enumerate(hung)]
        running.append(pool.submit(getattr(workers, healthy), "healthy", workers.finish))
        try:
            # A stream does not get the jobs that were created before it.
            if healthy == "stream":
                eventually("the stream", lambda: "healthy" in str(broker.job_streams(job_type)))
            for _ in range(JOB_COUNT):
                broker.create(job_type)
            eventually(f"the jobs of {job_type}", lambda: len(workers.finished) == JOB_COUNT)
        finally:
            workers.stopped.set()
            for call in workers.calls:
                call.cancel()
    for worker in running:
        worker.result()


def check(healthy, *groups):
    with Broker() as broker, Client(broker.grpc) as client:
        cases = [(hung.split(), policy) for hung in groups for policy in POLICIES]
        with ThreadPoolExecutor(len(cases)) as pool:
            list(pool.map(lambda case: finishes(broker, client, healthy, *case), cases))


@suite.check("a worker that polls at intervals gets the jobs of hung long polls and streams")
def short_poll():
    check("short_poll", "long_poll", "long_poll long_poll", "long_poll stream", "reopened_stream")


@suite.check("a long poll gets the jobs of hung polls, and of streams that extend their jobs or reopen")
def long_poll():
    check("long_poll", "long_poll short_poll", "extending_stream", "reopened_stream")


@suite.check("a stream gets the jobs of hung polls and streams")
def stream():
    check("stream", "long_poll stream", "extending_stream")


if __name__ == "__main__":
    sys.exit(suite.main(only=sys.argv[1:]))
