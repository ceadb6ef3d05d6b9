#!/usr/bin/env python3
"""Measures the CPU time of the history for an instance with five tasks and large variables.

    bench/history_cost.py [--other BINARY] [--bytes 11000]

A lasting instance waits three seconds between its tasks, and a brief one does not wait. With `--other`, the two binaries take turns.

With `--orders`, it instead counts the bytes that the history writes for an order that lasts ten seconds, without searches and with ten
per second.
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
from bench import lasting, variables  # noqa: E402

loaded_broker: Any = importlib.import_module("loaded_broker")

# An idle history takes a checkpoint after one second.
SETTLE_SECONDS = 1.5


def history_seconds(broker: Any) -> float:
    """The history replaces its threads when its priority changes, so this subtracts the other threads from the total."""
    threads = pathlib.Path(f"/proc/{broker.process.pid}/task").iterdir()
    others = [thread for thread in threads if not (thread / "comm").read_text().startswith("history")]
    return float(broker.cpu_seconds() - sum(int((thread / "schedstat").read_text().split()[0]) for thread in others) / 1e9)


def measure(binary: pathlib.Path, pause_seconds: int, options: argparse.Namespace) -> float:
    """Microseconds for each instance."""
    with tempfile.TemporaryDirectory(dir=options.directory) as name:
        folder = pathlib.Path(name)
        files = lasting.write_files(folder, pause_seconds, variables.order(options.bytes))
        system = loaded_broker.LoadedBroker("history", binary, folder)
        try:
            before = history_seconds(system.broker)
            load = ["--mode", "open", "--rate", options.rate, "--concurrency", 20 * options.rate]
            report = system.under_load(options.tidemill, *files, *load, "--warmup", 0, "--duration", options.seconds)
            time.sleep(SETTLE_SECONDS)
            return float(1e6 * (history_seconds(system.broker) - before) / report["started"])
        finally:
            system.end()


def history_bytes(broker: Any) -> int:
    """Like `history_seconds`, for the bytes of write calls. The log is written with io_uring or by threads that stay."""
    process = pathlib.Path(f"/proc/{broker.process.pid}")
    others = [thread for thread in (process / "task").iterdir() if not (thread / "comm").read_text().startswith("history")]
    total, *parts = (int((path / "io").read_text().split()[3]) for path in [process, *others])
    return total - sum(parts)


def measure_orders(binary: pathlib.Path, searches: bool, options: argparse.Namespace) -> float:
    """Kilobytes for each order."""
    with tempfile.TemporaryDirectory(dir=options.directory) as name:
        system = loaded_broker.LoadedBroker("history", binary, pathlib.Path(name))
        try:
            before = history_bytes(system.broker)
            load = ["--workload", "order", "--payment-ms", 10_000, "--mode", "open", "--rate", 25, "--concurrency", 1_000]
            report = system.under_load(options.tidemill, *load, "--warmup", 0, "--duration", 120, *["--search", system.http] * searches)
            time.sleep(2 * SETTLE_SECONDS)
            return float((history_bytes(system.broker) - before) / report["started"] / 1e3)
        finally:
            system.end()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tidemill", type=pathlib.Path, default=ROOT / "target/release/tidemill", help="the binary to measure")
    parser.add_argument("--other", type=pathlib.Path, help="a binary to compare with")
    parser.add_argument("--bytes", type=int, default=11_000, help="size of the variables")
    parser.add_argument("--rate", type=int, default=500, help="instances per second")
    parser.add_argument("--seconds", type=float, default=3, help="the time for which a round starts instances")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--directory", type=pathlib.Path, help="directory for temporary data")
    parser.add_argument("--orders", action="store_true", help="count the bytes written per order")
    options = parser.parse_args()
    binaries = [options.tidemill, *filter(None, [options.other])]
    if options.orders:
        for name, searches in (("without searches", False), ("with searches", True)):
            print(f"{name}: {', '.join(f'{measure_orders(binary, searches, options):.1f} KB' for binary in binaries)}", flush=True)
        return
    for kind, pause_seconds in (("brief", 0), ("lasting", lasting.PAUSE_SECONDS)):
        columns: list[list[float]] = [[] for _ in binaries]
        for number in range(options.rounds):
            for at in sorted(range(len(binaries)), reverse=number % 2 == 1):
                columns[at].append(measure(binaries[at], pause_seconds, options))
        cells = [f"{statistics.median(values):.0f} µs ({min(values):.0f} to {max(values):.0f})" for values in columns]
        print(f"{kind}: {', '.join(cells)}", flush=True)


if __name__ == "__main__":
    main()
