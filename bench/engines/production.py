#!/usr/bin/env python3
"""Finds the highest rate of long-running orders that Tidemill, Operaton and Temporal sustain, with equal backlogs.

    bench/engines/install; bench/engines/production.py [--waiting 10000] [--seconds 30] [SYSTEM...]

The workload is that of `tidemill bench production`: an order waits ten seconds for its payment, a job takes 50 ms, and a
client searches ten times per second. A rate is sustained if there are no errors, the p99 of the orders is at most three
seconds above their minimum duration, and the p99 of the searches is below one second.
"""
from __future__ import annotations

import argparse
import importlib
import json
import math
import pathlib
import signal
import sys
from collections.abc import Callable
from typing import Any

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parent), str(HERE.parent / "cluster")]
# These modules are not type-checked.
measuring: Any = importlib.import_module("measuring")
programs: Any = importlib.import_module("programs")
systems: Any = importlib.import_module("systems")

WORK_MS, PAYMENT_MS = 50, 10_000
# The three parcels are packed in parallel, so eight jobs follow each other.
ORDER_MS_MIN = PAYMENT_MS + 8 * WORK_MS
DELAY_MS_MAX, SEARCH_MS_MAX = 3_000, 1_000
# The search ends when the highest sustained rate is within this factor of the lowest rate that was not sustained.
PRECISION = 1.15
# Each system with the first rate to try, per second.
SYSTEMS = {"tidemill": (systems.TidemillOrders, 200), "operaton": (systems.Operaton, 4), "temporal": (systems.Temporal, 2)}

Result = dict[str, Any]


def create_backlog(system: Any, count: int) -> None:
    if isinstance(system, systems.TidemillOrders):
        flags = ["--create-only", "--worker-mode", "none", "--count", count, "--warmup", 0, "--duration", 600]
        # The command fails because no instance completes.
        report = json.loads(system.brokers[0].run("load", "--output=json", "--quiet", *flags, check=False).stdout)["data"]
        if report["ledger"]["acknowledged"] < count:
            raise SystemExit(f"the backlog is incomplete: {report['ledger']}")
    else:
        system.load("backlog", count, 0, 1)


def measure(system: Any, rate: int, seconds: float) -> Result:
    """Starts orders at a fixed rate, and waits until all have ended."""
    if not isinstance(system, systems.TidemillOrders):
        return dict(system.load("open", rate, 0, seconds))
    flags = ["--workload", "order", "--mode", "open", "--rate", rate, "--concurrency", 60 * rate, "--warmup", 0, "--duration", seconds]
    flags += ["--work-ms", WORK_MS, "--payment-ms", PAYMENT_MS, "--search", system.http, "--request-timeout", 60]
    result = system.under_load(system.binary, *flags)
    return {**result, "errors": sum(result["ledger"]["errors"].values()) + (not result["ledger"]["exactly_once"])}


def is_sustained(result: Result) -> bool:
    is_prompt = result["latency_ms"]["p99"] <= ORDER_MS_MIN + DELAY_MS_MAX and result["search_latency_ms"]["p99"] < SEARCH_MS_MAX
    return bool(is_prompt and result["completed"] and not result["errors"])


def highest_rate(rate: int, trial: Callable[[int], Result]) -> tuple[int, Result] | None:
    """The highest sustained rate with its result; `None` if not even one order per second is sustained."""
    best, low, high = None, 0, math.inf
    while low < rate < high and high > low * PRECISION:
        result = trial(rate)
        if is_sustained(result):
            best, low = (rate, result), rate
        else:
            high = rate
        rate = 2 * low if high == math.inf else round(math.sqrt(low * high)) if low else rate // 2
    return best


def summary(rate: int, result: Result) -> str:
    orders, searches = result["latency_ms"], result["search_latency_ms"]
    return (
        f"{rate} orders/s; delay p50 {orders['p50'] - ORDER_MS_MIN:.0f} ms, p99 {orders['p99'] - ORDER_MS_MIN:.0f} ms; "
        f"search p50 {searches['p50']:.0f} ms, p99 {searches['p99']:.0f} ms; {result['errors']} errors; "
        f"{1_000 * result['server_cpu_s'] / max(result['started'], 1):.1f} ms of CPU time per order; {result['server_memory_mb']:.0f} MB"
    )


def run(name: str, options: argparse.Namespace) -> str:
    kind, first_rate = SYSTEMS[name]
    if missing := [program for program in getattr(kind, "needs", ()) if not programs.find(program, options.peers)]:
        raise SystemExit(f"{name} needs {' and '.join(missing)}: see bench/engines/install")
    with measuring.folder_of(options) as folder:
        # PostgreSQL may belong to another user.
        folder.chmod(0o755)
        system = kind(folder, options)

        def trial(rate: int) -> Result:
            result = measure(system, rate, options.seconds)
            print(f"{name}: {summary(rate, result)}", file=sys.stderr, flush=True)
            return result

        try:
            if options.waiting:
                create_backlog(system, options.waiting)
            if name == "operaton":
                measure(system, 2 * first_rate, options.java_warmup)
            best = highest_rate(first_rate, trial)
        finally:
            system.end()
    return summary(*best) if best else "no rate was sustained"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    measuring.add_options(parser)
    parser.add_argument("--waiting", type=int, default=10_000, help="other instances that wait for a worker")
    parser.add_argument("--seconds", type=float, default=30, help="the time for which a trial starts orders")
    parser.add_argument("--java-warmup", type=float, default=60, help="seconds of load on Operaton before its first trial")
    parser.add_argument("systems", nargs="*", metavar="SYSTEM", help=f"[default: all] {', '.join(SYSTEMS)}")
    parser.set_defaults(history="full", history_level="full", is_order=True, work_ms=WORK_MS, payment_ms=PAYMENT_MS)
    options = parser.parse_args()
    if unknown := set(options.systems) - set(SYSTEMS):
        parser.error(f"unknown systems: {', '.join(sorted(unknown))}")
    options.directory = options.directory or options.peers
    options.directory.mkdir(parents=True, exist_ok=True)
    # The systems end with this script.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    for name in options.systems or SYSTEMS:
        print(f"{name}: {run(name, options)}", flush=True)


if __name__ == "__main__":
    main()
