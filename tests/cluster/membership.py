"""Brokers of three that lose their disks, or start late: they become voters again by themselves."""
import shutil
import time

from disturbances import milliseconds, under_load

REJOINED = "this replica has rejoined its group"


def rejoined(broker):
    return len(broker.log_lines(REJOINED))


def until_votes_again(cluster, broker, before, wait=60):
    """Until every replica of the broker has rejoined, and the leaders have made voters of them."""
    began = time.monotonic()
    promoted = f"broker {broker.node} becomes a voter"
    while time.monotonic() - began < wait:
        votes = sum(len(other.log_lines(promoted)) for other in cluster.brokers if other.process)
        if min(rejoined(broker), votes) >= before + cluster.partitions:
            return time.monotonic() - began
        time.sleep(0.05)
    raise AssertionError(f"{rejoined(broker) - before} replicas rejoined in {wait} s\n{cluster.logs()}")


def late(cluster, options):
    """Two of three have founded the cluster, the third one comes later."""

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
        shutil.rmtree(victim.data)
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
        cluster.until_led()
        victims[-1].first_accepted(time.monotonic())
        other.start()
        cluster.until_led()
    return "; then ".join(said)
