"""Brokers that go and come back: asked to end they hand over; away for too long they come back by snapshots."""
import signal
import time

from checks import eventually
from common import PATIENCE_SECONDS
from disturbances import milliseconds, under_load
from load import Load
from records import Compacted, Copy, same_from


def stop(cluster, options):
    """A broker that is asked to end gives its partitions away first: the others need no election of their own."""

    def disturb():
        # It does not wait for long, so that a machine that stands still may keep it from doing so once or twice.
        for _ in range(4):
            victim = cluster.leader()
            led = [partition for partition, node in cluster.until_led().items() if node == victim.node]
            began, before = time.monotonic(), handed_over(victim)
            victim.signal(signal.SIGTERM)
            next_seconds = cluster.others(victim)[0].first_accepted(began)
            code = victim.process.wait(timeout=PATIENCE_SECONDS)
            assert code == 0, f"broker {victim.node} ended with {code}\n{cluster.logs()}"
            given = handed_over(victim)[len(before):]
            victim.start()
            if all(any(f"partition={partition}" in line for line in given) for partition in led):
                return (f"{len(led)} partitions handed over; accepted again {milliseconds(next_seconds)} after the "
                        "signal")
        raise AssertionError(f"of partitions {led} only these were handed over: {given}\n{cluster.logs()}")

    return under_load(cluster, options, disturb)


def upgrade(cluster, options):
    """Every broker is replaced while the others work, as the chart for Kubernetes does it: it waits until all copies
    follow, is asked to end, and comes back with the new binary."""

    def disturb():
        for broker in cluster.brokers:
            broker.run("status", "--wait", PATIENCE_SECONDS)
            code = broker.terminate()
            assert code == 0, f"broker {broker.node} ended with {code}\n{cluster.logs()}"
            broker.tidemill = options.tidemill
            broker.start()
            cluster.until_led()
        cluster.brokers[0].run("status", "--wait", PATIENCE_SECONDS)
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
    cluster.until_led()
    eventually("equal ends of all copies", lambda: have_same_ends(cluster), seconds=180, pause=0.2)
    for partition in partitions:
        found = victim.log_lines("snapshot installed", f"partition={partition}")
        assert found, f"partition {partition} came back without a snapshot\n{cluster.logs()}"
    # It is a full member: with it, and without another one, everything goes on.
    other.terminate()
    cluster.until_led()
    Load(cluster, 2, brokers=cluster.others(other)).finish()
    other.start()
    cluster.until_led()
    eventually("equal ends of all copies", lambda: have_same_ends(cluster), seconds=180, pause=0.2)
    return (f"broker {victim.node} was at positions {sorted(known.values())}, the others' logs began at "
            f"{sorted(first.values())}: it came back by {cluster.partitions} snapshots")


def until_cut(cluster, options, rest, known):
    """Works until the logs of the rest begin behind what is known elsewhere; where they begin, by partition."""
    first = {}
    for _ in range(20):
        cluster.until_led()
        Load(cluster, options.seconds / 2, brokers=rest).finish()
        first = {partition: min(first_of(broker, partition) for broker in rest) for partition in known}
        if all(first[partition] > known[partition] + 1 for partition in known):
            return first
    raise AssertionError(f"the logs are not cut: they begin at {first}, the broker has {known}")


def first_of(broker, partition):
    """The position of the first record that it still has; 0 without any."""
    copy = Copy(broker, partition)
    return copy.first if copy.read(count_max=1) and copy.first is not None else 0


def end_of(broker, partition):
    """The position of the last record; the log may be cut while it is read."""
    for _ in range(20):
        copy = Copy(broker, partition)
        try:
            assert copy.read(), f"broker {broker.node} cannot be asked: {copy.error}"
            return copy.next - 1
        except Compacted:
            time.sleep(0.2)
    raise AssertionError(f"broker {broker.node} cuts the log of partition {partition} faster than it is read")


def have_same_ends(cluster):
    """Whether all copies of each partition are the same from where the shortest one begins. Works a little when one has
    no record to compare."""
    try:
        for partition in range(1, cluster.partitions + 1):
            firsts = [first_of(broker, partition) for broker in cluster.brokers]
            if not all(firsts):
                # A snapshot may reach to the very end; what begins behind it has no record until something happens.
                Load(cluster, 0.2).finish()
                return False
            if not same_from(cluster.brokers, partition, max(firsts)):
                return False
        return True
    except Compacted:
        return False
