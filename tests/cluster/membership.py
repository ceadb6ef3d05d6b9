"""Brokers of three that lose their disks, or start late: they become voters again by themselves."""

import shutil
import time

from tests.cluster.availability import seconds_until_accepted
from tests.cluster.disturbances import milliseconds, under_load
from tests.harness import eventually

REJOINED = "this replica has rejoined its group"


def rejoined(broker):
    return len(broker.log_lines(REJOINED))


def until_votes_again(cluster, broker, before):
    """Returns the seconds until every replica of the broker has rejoined and become a voter."""

    def count():
        promotions = sum(len(other.log_lines(f"broker {broker.node} becomes a voter")) for other in cluster.brokers)
        return min(rejoined(broker), promotions) - before

    started = time.monotonic()
    eventually(f"the promotion of broker {broker.node}", lambda: count() >= cluster.partitions)
    return time.monotonic() - started


def late(cluster, options):
    """Two of three have founded the cluster, the third one comes later."""
    cluster.start(cluster.brokers[:2])

    def disturb():
        third = cluster.brokers[2]
        third.start()
        return f"the third one votes {milliseconds(until_votes_again(cluster, third, 0))} after its start"

    return under_load(cluster, options, disturb)


def wipe(cluster, options):
    """The leader's data is removed: nothing is lost, it votes again, and the cluster goes on without another one."""

    def disturb():
        victim = cluster.leader()
        before = rejoined(victim)
        victim.kill()
        shutil.rmtree(victim.data_dir)
        time.sleep(0.5)
        victim.start()
        took = until_votes_again(cluster, victim, before)
        victims.append(victim)
        return f"broker {victim.node} came back without its disk and votes after {milliseconds(took)}"

    said, victims = [], []
    for _ in range(2):
        said.append(under_load(cluster, options, disturb))
        other = cluster.others(victims[-1])[0]
        other.kill()
        cluster.wait_for_leaders()
        seconds_until_accepted(victims[-1], time.monotonic())
        other.start()
        cluster.wait_for_leaders()
    return "; then ".join(said)
