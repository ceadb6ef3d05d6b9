"""How long it takes from the end of a leader to the next command that is accepted, many times over."""

import statistics
import time

from tests.cluster.availability import publish_probe, seconds_until_accepted
from tests.cluster.load import Load
from tests.cluster.records import ExactlyOnce

# What an election may add to its timeout.
ELECTION_TIMEOUT_SECONDS = 1.0


def percentile(times, share):
    ordered = sorted(times)
    return ordered[min(len(ordered) - 1, int(len(ordered) * share))]


def cost_of_asking(cluster, rounds=20):
    """The latency of a command in a healthy cluster."""
    broker, times = cluster.others(cluster.leader())[0], []
    for _ in range(rounds):
        began = time.monotonic()
        publish_probe(broker)
        times.append(time.monotonic() - began)
    return statistics.median(times)


def command_waits(cluster, _):
    """A command that comes during an election waits for the new leader."""
    victim = cluster.leader()
    survivor = cluster.others(victim)[0]
    victim.kill()
    # The survivors see at once that the connection is gone, and elect after their timeout.
    time.sleep(0.1)
    began = time.monotonic()
    publish_probe(survivor)
    waited = time.monotonic() - began
    victim.start()
    cluster.wait_for_leaders()
    return f"accepted after {waited * 1000:.0f} ms"


def run(cluster, options):
    """Rounds of one kind (kill or pause) under a moderate load; prints the figures, checks that all happened once."""
    asking = cost_of_asking(cluster)
    once, load, times = ExactlyOnce(cluster), None, []
    for number in range(options.rounds):
        cluster.wait_for_leaders()
        if load is None or load.process.poll() is not None:
            if load is not None:
                once.add_acknowledged(load.finish()[1])
            load = Load(cluster, 30, rate=options.rate)
            load.wait_until_started()
        victim = cluster.leader()
        survivor = cluster.others(victim)[number % (cluster.size - 1)]
        began = time.monotonic()
        victim.kill() if options.kind == "kill" else victim.pause()
        times.append(seconds_until_accepted(survivor, began))
        if options.kind == "kill":
            victim.start()
        else:
            victim.resume()
        # It votes again before the next one ends.
        cluster.wait_for_leaders()
        once.wait_for_replicas()
        print(f"  {number + 1:3}: {times[-1] * 1000:6.0f} ms", flush=True)
    once.add_acknowledged(load.finish()[1])
    cluster.wait_for_leaders()
    told = once.check()
    middle, most = statistics.median(times), max(times)
    figures = f"p50 {middle * 1000:.0f} ms, p90 {percentile(times, 0.9) * 1000:.0f} ms, max {most * 1000:.0f} ms"
    return (f"{options.kind} {len(times)} times: {figures} (a command alone takes {asking * 1000:.0f} ms, "
            f"the election timeout is {ELECTION_TIMEOUT_SECONDS * 1000:.0f} ms); {told}")
