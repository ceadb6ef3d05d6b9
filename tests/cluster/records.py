"""Checks that all replicas have the same committed records, and that acknowledged work happened exactly once.

Only counts, checksums and keys are kept in memory.
"""

import hashlib
import re

from tests.harness import Events, check_history, eventually

POSITION = re.compile(r'"position":(\d+)')
# The log was compacted during a read. The manual tells readers to expect this.
COMPACTED = {"INVALID_ARGUMENT": "compacted"}


class Replica:
    """A reader of one broker's replica of a partition. It calls `each` with every line."""

    def __init__(self, broker, partition, first=0, each=None, topic="default"):
        self.broker, self.partition, self.each, self.topic = broker, partition, each, topic
        self.next, self.count, self.first = first, 0, None
        self.digest = hashlib.blake2b(digest_size=16)

    def read(self, count_max=None):
        """Continues to the end of the committed log, or until `count_max` records have been read in total."""
        while self.count != count_max and (lines := self.broker.record_page(self.partition, self.next, self.topic)):
            for line in lines[: count_max and count_max - self.count]:
                position = int(POSITION.search(line)[1])
                assert position >= self.next, f"partition {self.partition}: position {position} twice"
                self.next, self.count, self.first = position + 1, self.count + 1, self.first or position
                self.digest.update(line.encode())
                if self.each:
                    self.each(line)
        return self

    def state(self):
        return self.count, self.digest.digest()


def are_equal(replicas):
    return len({replica.read().state() for replica in replicas}) == 1 and replicas[0].count > 0


def same_from(brokers, partition, first):
    """Whether all brokers have the same records of a partition from a position on, and at least one."""
    return are_equal([Replica(broker, partition, first) for broker in brokers])


class ExactlyOnce:
    """Compares the records and the history of a cluster with what its clients saw acknowledged."""

    def __init__(self, cluster, reader=0, brokers=None):
        self.reader, self.events = cluster.brokers[reader], Events(cluster)
        self.instances, self.jobs = set(), set()
        self.replicas = {
            partition: [Replica(broker, partition, each=self.events.add if broker is self.reader else None)
                        for broker in brokers or cluster.brokers]
            for partition in range(1, cluster.partitions + 1)
        }

    def add_acknowledged(self, keys):
        """Adds the keys from `Load.finish`."""
        self.instances.update(keys["instance"])
        self.jobs.update(keys["job"])

    def check(self):
        """Waits until all replicas are equal and all acknowledged instances have completed."""

        def incomplete():
            for replicas in self.replicas.values():
                next(replica for replica in replicas if replica.broker is self.reader).read()
            return sorted(self.instances - self.events.completed.keys())

        for partition, replicas in self.replicas.items():
            wait_until_equal(partition, replicas)
        eventually(lambda: f"the completion of acknowledged instances, such as {incomplete()[:3]}", lambda: not incomplete())
        self.events.check(jobs=self.jobs)
        check_history(self.reader, completed=self.instances)
        return f"{len(self.instances)} instances and {len(self.jobs)} jobs acknowledged, each once"

    def wait_for_replicas(self):
        """Waits until every replica has as many records as the longest one has now."""
        for replicas in self.replicas.values():
            goal = max(replica.read().count for replica in replicas)
            for replica in replicas:
                eventually(f"{goal} records on broker {replica.broker.node}", lambda it=replica, goal=goal: it.read().count >= goal)


def wait_until_equal(partition, replicas):
    brokers = [replica.broker for replica in replicas]

    def agree():
        if are_equal(replicas):
            return True
        # A replica that has installed a snapshot starts later, so only the common part is compared.
        firsts = {replica.first for replica in replicas}
        return None not in firsts and len(firsts) > 1 and same_from(brokers, partition, max(firsts))

    def difference():
        counts, first = [replica.count for replica in replicas], max(replica.first or 0 for replica in replicas)
        states = {Replica(broker, partition, first).read(min(counts)).state() for broker in brokers}
        return f"the replicas of partition {partition} {'differ' if len(states) > 1 else 'lag'}, with {counts} records"

    eventually(difference, agree, seconds=180)
