"""Brokers that leave and return: they transfer leadership at shutdown, and catch up from snapshots after a long absence."""

import time

from tests.cluster.availability import seconds_until_accepted
from tests.cluster.disturbances import milliseconds, under_load
from tests.cluster.load import Load
from tests.cluster.records import COMPACTED, Replica, same_from
from tests.harness import TIMEOUT_SECONDS, contains, eventually, retry, same


def stop(cluster, options):
    """A broker transfers its partitions before it shuts down, so the others need no election."""

    def disturb():
        victim = cluster.leader()
        led = [partition for partition, node in cluster.wait_for_leaders().items() if node == victim.node]
        started, before = time.monotonic(), handed_over(victim)
        victim.process.terminate()
        seconds = seconds_until_accepted(cluster.others(victim)[0], started)
        same(victim.process.wait(TIMEOUT_SECONDS), 0)
        contains("\n".join(handed_over(victim)[len(before):]), *(f"partition={partition}" for partition in led))
        victim.start()
        return f"{len(led)} partitions handed over; accepted again {milliseconds(seconds)} after the signal"

    return under_load(cluster, options, disturb)


def upgrade(cluster, options):
    """Every broker is replaced while the others work, as the chart for Kubernetes does it: it waits until all copies
    follow, is asked to end, and comes back with the new binary."""

    def disturb():
        for broker in cluster.brokers:
            broker.run("status", "--wait", TIMEOUT_SECONDS)
            broker.stop()
            broker.start()
            cluster.wait_for_leaders()
        cluster.brokers[0].run("status", "--wait", TIMEOUT_SECONDS)
        return f"{len(cluster.brokers)} brokers replaced, one after the other"

    return under_load(cluster, options, disturb)


def handed_over(broker):
    return broker.log_lines("leadership transferred")


def behind(cluster, options):
    """A broker is away until the logs of the others begin behind its own; snapshots bring it back. (They are small.)"""
    partitions = range(1, cluster.partitions + 1)
    victim, other, _ = cluster.brokers
    Load(cluster, 2).finish()
    known = {partition: end_of(victim, partition) for partition in partitions}
    victim.kill()
    first = until_cut(cluster, options, cluster.others(victim), known)
    victim.start()
    cluster.wait_for_leaders()
    wait_for_equal_ends(cluster)
    for partition in partitions:
        found = victim.log_lines("snapshot installed", f"partition={partition}")
        assert found, f"partition {partition} came back without a snapshot"
    # It is a full member: with it, and without another one, everything goes on.
    other.stop()
    cluster.wait_for_leaders()
    Load(cluster, 2, brokers=cluster.others(other)).finish()
    other.start()
    cluster.wait_for_leaders()
    wait_for_equal_ends(cluster)
    return (f"broker {victim.node} was at positions {sorted(known.values())}, the others' logs began at "
            f"{sorted(first.values())}: it came back by {cluster.partitions} snapshots")


def until_cut(cluster, options, rest, known):
    """Works until the logs of the rest begin behind what is known elsewhere; where they begin, by partition."""
    first = {}
    for _ in range(20):
        cluster.wait_for_leaders()
        Load(cluster, options.seconds / 2, brokers=rest).finish()
        first = {partition: min(first_of(broker, partition) for broker in rest) for partition in known}
        if all(first[partition] > known[partition] + 1 for partition in known):
            return first
    raise AssertionError(f"the logs are not cut: they begin at {first}, the broker has {known}")


def first_of(broker, partition):
    """The position of the oldest retained record, or 0."""
    return retry(COMPACTED, lambda: Replica(broker, partition).read(count_max=1).first or 0)


def end_of(broker, partition):
    return retry(COMPACTED, lambda: Replica(broker, partition).read().next - 1)


def wait_for_equal_ends(cluster):
    """Waits until all replicas of each partition are equal from the start of the shortest one."""

    def are_equal():
        for partition in range(1, cluster.partitions + 1):
            firsts = [first_of(broker, partition) for broker in cluster.brokers]
            if not all(firsts):
                # A snapshot can cover the entire log, which leaves no record to compare.
                Load(cluster, 0.2).finish()
                return False
            if not same_from(cluster.brokers, partition, max(firsts)):
                return False
        return True

    eventually("equal ends of all replicas", are_equal, seconds=180, retry_on=COMPACTED)
