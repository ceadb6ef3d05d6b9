#!/usr/bin/env python3
"""Measures the CPU time of the history for an instance with five tasks and large variables.

    bench/history_cost.py [--other BINARY] [--bytes 11000]

A lasting instance waits three seconds between its tasks, and a brief one does not wait. With `--other`, the two binaries take turns.
"""
from __future__ import annotations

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

# The history writes its buffer after one second.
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


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tidemill", type=pathlib.Path, default=ROOT / "target/release/tidemill", help="the binary to measure")
    parser.add_argument("--other", type=pathlib.Path, help="a binary to compare with")
    parser.add_argument("--bytes", type=int, default=11_000, help="size of the variables")
    parser.add_argument("--rate", type=int, default=500, help="instances per second")
    parser.add_argument("--seconds", type=float, default=3, help="the time for which a round starts instances")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--directory", type=pathlib.Path, help="directory for temporary data")
    options = parser.parse_args()
    binaries = [options.tidemill, *filter(None, [options.other])]
    for kind, pause_seconds in (("brief", 0), ("lasting", lasting.PAUSE_SECONDS)):
        columns: list[list[float]] = [[] for _ in binaries]
        for number in range(options.rounds):
            for at in sorted(range(len(binaries)), reverse=number % 2 == 1):
                columns[at].append(measure(binaries[at], pause_seconds, options))
        cells = [f"{statistics.median(values):.0f} µs ({min(values):.0f} to {max(values):.0f})" for values in columns]
        print(f"{kind}: {', '.join(cells)}", flush=True)


if __name__ == "__main__":
    main()
