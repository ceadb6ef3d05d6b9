"""An instance that goes round and round on a partition: the others hardly notice, and it can be cancelled.

  python -m tests.broker.fairness [--io auto|uring|portable] [--rate 100] [--seconds 5]

Loops that deployment accepts, each on a broker of one partition: exclusive gateways only, and a timer that
is due at once. Prints the p99 of other instances without and with the loop, and their ratio; no figure
fails the run, because other work on the machine has its share in it. What fails it: instances of others
that do not complete, a loop that does not run or cannot be cancelled, a broker that goes on working
afterwards.
"""

import argparse
import bisect
import sys
import time

from tests.broker import loops
from tests.broker.probe import Probe
from tests.harness import Broker, Suite, eventually, expect
from tests.harness.rpc import Client

LOOPS = {"gateways only": loops.GATEWAYS_ONLY, "a timer due at once": loops.TIMER_DUE_AT_ONCE}
# A round of either loop writes fewer records than this.
ROUND_RECORDS = 100
# How often the shards have looked for work.
TURNS = "tidemill_shard_turns_total"
# Of all shards in a second; one that has work takes hundreds.
IDLE_TURNS_MAX = 100


def busy_share(broker, seconds=1.0):
    """Processor time that the broker takes while nobody asks for anything, per second: for the report alone."""
    before = broker.cpu_seconds()
    time.sleep(seconds)
    return (broker.cpu_seconds() - before) / seconds


def end_of_log(broker):
    """A position up to which there are records; the last one when no more are written."""

    def is_written(position):
        return bool(broker.record_page(1, position))

    behind = 1
    while is_written(behind):
        behind *= 2
    return bisect.bisect_left(range(behind), True, key=lambda position: not is_written(position)) - 1


def expect_running(broker):
    """Nobody else writes anything, so a log that goes on is the loop's."""
    before = end_of_log(broker)
    eventually("another round of the loop", lambda: end_of_log(broker) > before + ROUND_RECORDS)


def is_at_rest(broker):
    """Whether a second goes by without a record and with hardly a turn: a shard without work takes one a second."""
    log, before = end_of_log(broker), broker.metric(TURNS)
    time.sleep(1)
    return broker.metric(TURNS) - before < IDLE_TURNS_MAX and end_of_log(broker) == log


def measure(broker, options):
    report = broker.json("load", "--mode", "open", "--rate", options.rate, "--duration", options.seconds, "--warmup", 1, "--quiet")
    ledger = report["ledger"]
    # A slow disk causes backpressure, with or without the loop.
    errors = [kind for kind in ledger["errors"] if "ResourceExhausted" not in kind]
    expect(ledger["exactly_once"] and not ledger["incomplete"] and not errors, f"others suffer: {ledger}")
    return report["latency_ms"]["p99"]


def loop(io, process, options):
    with Broker(partitions=1, io=io) as broker, Client(broker.grpc) as client:
        probe = Probe(broker)
        alone = measure(broker, options)
        client.deploy_text("loop.bpmn", process)
        instance = client.create("loop")
        expect_running(broker)
        share = busy_share(broker)
        with_loop = measure(broker, options)
        expect_running(broker)
        began = time.monotonic()
        client.cancel(instance)
        seconds = time.monotonic() - began
        eventually("the end of the loop", lambda: not broker.is_active(instance))
        eventually("a broker at rest after the cancel", lambda: is_at_rest(broker))
        probe.check()
        return (
            f"p99 {alone:.2f} ms alone, {with_loop:.2f} ms beside the loop: ratio {with_loop / alone:.2f}; "
            f"loop takes {share:.0%} of a core; cancelled in {seconds * 1000:.1f} ms"
        )


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--io", default="auto")
    parser.add_argument("--rate", type=int, default=100)
    parser.add_argument("--seconds", type=int, default=5)
    options = parser.parse_args()
    suite = Suite(f"fairness {options.io}")
    for title, process in LOOPS.items():
        suite.one(title, loop, options.io, process, options)
    return suite.tally()


if __name__ == "__main__":
    sys.exit(main())
