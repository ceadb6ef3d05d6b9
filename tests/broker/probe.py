"""Whether a broker still serves after something was done to it, and whether anything was lost."""

import itertools

from tests.harness import Events, check_history, eventually, expect, partition_of
from tests.harness.rpc import Client

# Words that a healthy log does not have.
BAD_WORDS = ("panic", "fatal", "assertion")


class Probe:
    """Some instances that wait all the time, and new ones run through whenever asked."""

    STANDING = 8

    def __init__(self, broker):
        self.broker = broker
        self.numbers = itertools.count()
        self.finished = set()
        with Client(broker.grpc) as client:
            client.deploy("one_task", "message_wait", "timer_wait")
            self.waiting = {
                f"standing-{number}": client.create("message_wait", order=f"standing-{number}")
                for number in range(self.STANDING)
            }

    def check(self):
        """Runs one instance through on each partition, over a new connection."""
        process = self.broker.process
        expect(process.poll() is None, f"the broker ended with {process.returncode}:\n{self.broker.log()}")
        job_type = f"probe-{next(self.numbers)}"
        with Client(self.broker.grpc) as client:
            instances = set()

            def create_on_all():
                instances.add(client.create("one_task", type=job_type))
                return len({partition_of(it) for it in instances}) == self.broker.partitions

            eventually("an instance on each partition", create_on_all)
            todo = set(instances)
            while todo:
                jobs = client.activate(job_type, wait_ms=30_000)
                expect(jobs, f"no job for {sorted(todo)}")
                for job in jobs:
                    expect(job.processInstanceKey in todo, f"a job of {job.processInstanceKey} came twice")
                    client.complete(job)
                    todo.discard(job.processInstanceKey)
        self.finished |= instances
        self.check_log()

    def check_log(self):
        lines = self.broker.log().splitlines()
        bad = [line for line in lines if any(word in line.lower() for word in BAD_WORDS)]
        expect(not bad, f"the log says: {bad[0] if bad else ''}")

    def check_nothing_lost(self):
        """Lets the waiting instances go, then holds the records against everything that was started."""
        with Client(self.broker.grpc) as client:
            for correlation_key in self.waiting:
                client.publish("payment", correlation_key, ttl_ms=60_000)
        instances = self.finished | set(self.waiting.values())
        Events(self.broker).wait_until_completed(instances).check()
        check_history(self.broker, completed=instances)
