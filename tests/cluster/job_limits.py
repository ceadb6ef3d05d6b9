"""Job limits and idempotency keys on three brokers that are killed at random, with unmodified pyzeebe workers.

  python -m tests.cluster.job_limits [--kills 50] [--seed N]

The workers count the jobs that they hold. The clients repeat each creation after any error.
"""

import argparse
import asyncio
import collections
import contextlib
import itertools
import logging
import random
import sys
import threading
import time

import grpc
from pyzeebe import Job, ZeebeWorker

from tests.broker.idempotency import create
from tests.broker.job_policies import model
from tests.harness import OUTAGE, Cluster, Events, Suite, default_seed, eventually, expect, retry, same
from tests.harness.rpc import OPTIONS

# The limit of each job type, the jobs of an instance, and the number of instances that no worker has seen yet.
TYPES = {"one": (1, 1, 9), "fifty": (50, 20, 6)}
# A worker holds a job until the limit is reached, so that a slow machine reaches it too, and then long enough for an excess to show.
HOLD_SECONDS_MAX, EXCESS_SECONDS = 2.2, {"one": 0.02, "fifty": 0.3}
# A job that was activated for a client of a killed broker keeps its permit for this long.
JOB_TIMEOUT_MS = 3_000


class Clients:
    def __init__(self, cluster):
        self.cluster, self.is_creating, self.is_working = cluster, True, True
        self.deadlines = {job_type: [] for job_type in TYPES}
        self.peaks, self.reached = collections.Counter(), collections.Counter()
        self.created = {job_type: [] for job_type in TYPES}
        self.handled = {job_type: set() for job_type in TYPES}

    async def handle(self, job: Job):
        limit, deadlines, reached = TYPES[job.type][0], self.deadlines[job.type], self.reached[job.type]
        deadlines.append(job.deadline)
        # The broker may give a job's permit to another one after its timeout.
        count = sum(deadline > time.time() * 1000 for deadline in deadlines)
        self.peaks[job.type] = max(self.peaks[job.type], count)
        self.reached[job.type] += count == limit
        try:
            end = time.monotonic() + HOLD_SECONDS_MAX
            while self.reached[job.type] == reached and time.monotonic() < end:
                await asyncio.sleep(0.05)
            await asyncio.sleep(EXCESS_SECONDS[job.type])
        finally:
            deadlines.remove(job.deadline)
        self.handled[job.type].add(job.process_instance_key)

    async def work(self, broker, streams):
        """Restarts the worker, which ends or stops polling on some errors and waits five seconds after others."""
        while self.is_working:
            process = broker.process
            async with grpc.aio.insecure_channel(broker.grpc, OPTIONS) as channel:
                worker = ZeebeWorker(channel, max_connection_retries=0, poll_retry_delay=0.1, stream_enabled=streams)
                for job_type in TYPES:
                    worker.task(job_type, timeout_ms=JOB_TIMEOUT_MS, max_jobs_to_activate=64, max_running_jobs=200)(self.handle)
                task = asyncio.create_task(worker.work())
                adapter = worker.zeebe_adapter
                while self.is_working and not task.done() and broker.process is process and (adapter.connected or adapter.retrying_connection):
                    await asyncio.sleep(0.1)
                task.cancel()
                await asyncio.gather(task, return_exceptions=True)
            await asyncio.sleep(0.2)

    def run_workers(self):
        async def all_workers():
            await asyncio.gather(*(self.work(broker, broker.node > 0) for broker in self.cluster.brokers))

        asyncio.run(all_workers())

    def run_creator(self, job_type):
        brokers, created = itertools.cycle(self.cluster.brokers), self.created[job_type]
        while self.is_creating:
            if len(created) - len(self.handled[job_type]) >= TYPES[job_type][2]:
                time.sleep(0.01)
                continue
            response = retry(OUTAGE, lambda: create(next(brokers), f"key-{len(created)}", process=job_type))
            created.append(int(response["processInstanceKey"]))

    def wait_for_limits(self):
        before = self.reached.copy()

        def state():
            unseen = {name: len(keys) - len(self.handled[name]) for name, keys in self.created.items()}
            policies = self.cluster.running()[0].get("job-policies")
            return f"both limits, with {self.reached - before}, the peaks {self.peaks}, {unseen} unseen instances and {policies}"

        eventually(state, lambda: len(self.reached - before) == len(TYPES))


def check(kill_count, chance):
    with Cluster() as cluster, contextlib.ExitStack() as stack:
        first = cluster.brokers[0]
        for job_type, (limit, job_count, _) in TYPES.items():
            each = f"""<multiInstanceLoopCharacteristics><extensionElements><z:loopCharacteristics
              inputCollection="=for item in 1..{job_count} return item"/></extensionElements></multiInstanceLoopCharacteristics>"""
            first.deploy({name: xml.replace("</serviceTask>", each + "</serviceTask>") for name, xml in model(job_type, job_type).items()})
            first.run("job-policy", "set", job_type, "--concurrency", limit)
        clients, events = Clients(cluster), Events(cluster)
        creators = [threading.Thread(target=clients.run_creator, args=[job_type], daemon=True) for job_type in TYPES]
        for thread in (*creators, threading.Thread(target=clients.run_workers, daemon=True)):
            thread.start()
        stack.callback(lambda: vars(clients).update(is_creating=False, is_working=False))
        clients.wait_for_limits()
        for number in range(kill_count):
            time.sleep(chance.uniform(0, 0.5))
            # Partition 1 lends the permits.
            victim = cluster.leader(1) if number % 2 == 0 else chance.choice(cluster.brokers)
            victim.kill()
            if number % 4 == 0:
                clients.wait_for_limits()
            cluster.start()
            cluster.wait_until_healthy()
            clients.wait_for_limits()
            expect(all(clients.peaks[name] <= limit for name, (limit, *_) in TYPES.items()), f"kill {number}: {clients.peaks}")
        clients.is_creating = False
        for thread in creators:
            thread.join()
        created = [key for keys in clients.created.values() for key in keys]
        events.wait_until_completed(created).check(created)
        same(sorted(events.activated), sorted(created))
        same(clients.peaks, {job_type: limit for job_type, (limit, *_) in TYPES.items()})
        return f"{len(created)} instances; activations that reached a limit: {dict(clients.reached)}"


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--kills", type=int, default=4)
    parser.add_argument("--seed", type=int, default=default_seed())
    options, suite = parser.parse_args(), Suite("job_limits")
    logging.disable()
    suite.one(f"limits are reached and never exceeded across {options.kills} kills, seed {options.seed}",
              check, options.kills, random.Random(options.seed))
    sys.exit(suite.tally())
