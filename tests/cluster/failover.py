"""How long it takes from the end of a leader to the next command that is accepted, many times over."""
import statistics
import time

from load import Load
from records import ExactlyOnce

# What an election may add to its timeout.
ELECTION_TIMEOUT_SECONDS = 1.0
BOUND = 1.5 * ELECTION_TIMEOUT_SECONDS


def percentile(times, share):
    ordered = sorted(times)
    return ordered[min(len(ordered) - 1, int(len(ordered) * share))]


def cost_of_asking(cluster, rounds=20):
    """What a command costs when nothing is wrong, its process of `tidemill` included."""
    broker, times = cluster.others(cluster.leader())[0], []
    for _ in range(rounds):
        began = time.monotonic()
        assert broker.accepts()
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
    assert survivor.accepts(), "it was refused"
    waited = time.monotonic() - began
    victim.start()
    cluster.until_led()
    return f"accepted after {waited * 1000:.0f} ms"


def run(cluster, options):
    """Rounds of one kind (kill or pause) under a moderate load; prints the figures, checks that all happened once."""
    asking = cost_of_asking(cluster)
    once, load, times = ExactlyOnce(cluster), None, []
    for number in range(options.rounds):
        cluster.until_led()
        if load is None or load.process.poll() is not None:
            if load is not None:
                once.told_of(load.finish()[1])
            load = Load(cluster, 30, rate=options.rate)
            time.sleep(1)
        victim = cluster.leader()
        survivor = cluster.others(victim)[number % (cluster.size - 1)]
        began = time.monotonic()
        victim.kill() if options.kind == "kill" else victim.pause()
        times.append(survivor.first_accepted(began))
        if options.kind == "kill":
            victim.start()
        else:
            victim.go_on()
        # It votes again before the next one ends.
        cluster.until_led()
        wait_for_copies(once)
        print(f"  {number + 1:3}: {times[-1] * 1000:6.0f} ms", flush=True)
    once.told_of(load.finish()[1])
    cluster.until_led()
    told = once.check()
    middle, most = statistics.median(times), max(times)
    figures = f"p50 {middle * 1000:.0f} ms, p90 {percentile(times, 0.9) * 1000:.0f} ms, max {most * 1000:.0f} ms"
    said = (f"{options.kind} {len(times)} times: {figures} (a command alone takes {asking * 1000:.0f} ms, "
            f"the election timeout is {ELECTION_TIMEOUT_SECONDS * 1000:.0f} ms); {told}")
    assert middle < BOUND, f"{said}: p50 is not below {BOUND * 1000:.0f} ms"
    return said


def wait_for_copies(once, wait=60):
    """Until all copies have reached what the longest had when this began."""
    for copies in once.copies.values():
        until = time.monotonic() + wait
        for copy in copies:
            copy.read()
        goal = max(copy.count for copy in copies)
        while any(copy.count < goal for copy in copies):
            assert time.monotonic() < until, f"copies do not catch up: {[copy.count for copy in copies]}"
            time.sleep(0.05)
            for copy in copies:
                copy.read()
