#!/usr/bin/env python3
"""Compares the brokers' CPU time per order with that of another binary, on one and on three replicas.

    bench/cpu_per_order.py --other BINARY

Each measurement starts new brokers with two partitions, and ends when their histories have stored all orders. The binaries take
turns, and the load generator is always that of `--tidemill`.
"""
import argparse
import importlib
import pathlib
import statistics
import sys
import tempfile
import time
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path += [str(ROOT), str(ROOT / "bench")]
from tests.harness import eventually  # noqa: E402

loaded_broker: Any = importlib.import_module("loaded_broker")

WARMUP_ORDERS = 300
# An idle history takes its checkpoint after a second.
CHECKPOINT_SECONDS = 2


def run_orders(cluster: Any, tool: pathlib.Path, count: int) -> int:
    """Returns the number of orders that were started."""
    report = cluster.under_load(tool, "--workload", "order", "--count", count, "--duration", 3_600, "--warmup", 0)
    eventually("the histories", lambda: all(it["lagRecords"] == 0 for broker in cluster.brokers for it in broker.get("/sinks")["sinks"]))
    time.sleep(CHECKPOINT_SECONDS)
    return int(report["started"])


def measure(binary: pathlib.Path, replicas: int, options: argparse.Namespace) -> float:
    """Milliseconds of CPU time per order."""
    with tempfile.TemporaryDirectory(prefix="tidemill-orders-") as folder:
        cluster = loaded_broker.LoadedCluster("brokers", binary, pathlib.Path(folder), replicas, ["--partitions", "2"])
        try:
            run_orders(cluster, options.tidemill, WARMUP_ORDERS)
            before = cluster.cpu_seconds()
            count = run_orders(cluster, options.tidemill, options.orders // replicas)
            return float(cluster.cpu_seconds() - before) * 1_000 / count
        finally:
            cluster.end()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tidemill", type=pathlib.Path, default=ROOT / "target/release/tidemill", help="the binary to measure")
    parser.add_argument("--other", type=pathlib.Path, required=True, help="a binary to compare with")
    parser.add_argument("--orders", type=int, default=6_000, help="orders per measurement, divided by the number of replicas")
    parser.add_argument("--replicas", type=int, nargs="+", default=[1, 3])
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    binaries = [options.tidemill, options.other]
    for replicas in options.replicas:
        rounds = []
        for number in range(options.rounds):
            costs = {at: measure(binaries[at], replicas, options) for at in sorted(range(2), reverse=number % 2 == 1)}
            rounds.append((costs[0], costs[1], costs[0] / costs[1]))
            print(f"replicas {replicas}, round {number}: {costs[0]:.2f} and {costs[1]:.2f} ms", file=sys.stderr, flush=True)
        own, other, ratio = (statistics.median(column) for column in zip(*rounds, strict=True))
        print(f"replicas {replicas}: {own:.2f} ms per order, {other:.2f} ms with the other binary, ratio {ratio:.2f}")


if __name__ == "__main__":
    main()
