#!/usr/bin/env python3
"""Compares a broker that has a large history with one that has none, and times the console's lists over HTTP.

    bench/large_history.py --folder /var/tmp/large

The first broker completes --ended instances, which takes about ten minutes. Then both get running instances and incidents.
With --folder, the data directory with the history is kept, and the next run continues with it.
"""
from __future__ import annotations

import argparse
import concurrent.futures
import contextlib
import json
import pathlib
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

import in_turn
from in_turn import Failed, Result
from loaded_broker import ROOT
from waiting import PROCESS, Waiting

# The type of its job cannot be evaluated.
FAILING = PROCESS.replace('id="waiting"', 'id="failing"').replace('type="waiting"', 'type="=missing"')
LISTS = ROOT / "server" / "query" / "history" / "tests" / "console_lists.json"
LIST_REPEATS = 5
LOOK_SECONDS = 0.1
# A search has the history written at once. This is just before it would be anyway, so that the write is as large.
SEARCH_SECONDS = 0.9
CATCH_UP_SECONDS_MAX = 1_800


def sink(broker: Waiting) -> dict[str, Any]:
    """How its history stands."""
    return next(status for status in broker.broker.get("/sinks")["sinks"] if status["sink"] == "history")


def count(broker: Waiting, field: str) -> int:
    """Sums a field of the statistics of all processes."""
    return sum(item[field] for item in broker.broker.post("process-definitions/statistics/process-instances", {})["items"])


def completed_count(broker: Waiting) -> int:
    definitions = broker.broker.post("process-definitions/search", {})["items"]
    paths = (f"process-definitions/{it['processDefinitionKey']}/statistics/element-instances" for it in definitions)
    elements = (broker.broker.post(path, {}) for path in paths)
    return sum(max((item["completed"] for item in it["items"]), default=0) for it in elements)


def complete_instances(broker: Waiting, wanted: int, folder: pathlib.Path) -> None:
    """Some runs give their instances a value that they share."""
    variables = folder / "customer.json"
    variables.write_text('{"customer": "C-7"}', encoding="utf-8")
    broker.under_load(broker.tool, "--duration", 2, "--warmup", 0, "--variables", variables)
    while (completed := completed_count(broker)) < wanted:
        print(f"{broker.name}: {completed:,} instances have completed", file=sys.stderr)
        broker.under_load(broker.tool, "--duration", min(60, 1 + (wanted - completed) // 20_000), "--warmup", 0)


def time_lists(broker: Waiting) -> str:
    def first(entity: str, criteria: object, order: str = "ASC") -> dict[str, Any]:
        sort = [{"field": "startDate", "order": order}] if entity == "process-instances" else []
        return broker.broker.post(f"{entity}/search", {"filter": criteria, "sort": sort, "page": {"limit": 1}})["items"][0]

    failed, oldest = first("process-instances", {"hasIncident": True}), first("process-instances", {"state": "COMPLETED"})
    variable = first("variables", {"processInstanceKey": oldest["processInstanceKey"], "name": "bench_id"})
    values = {
        "@instance": oldest["processInstanceKey"], "@definition": failed["processDefinitionKey"],
        "@today": first("process-instances", {}, "DESC")["startDate"][:10] + "T00:00:00Z",
        "@process": oldest["processDefinitionId"], "@rare_process": "failing", "@element": "task", "@error": "*missing*",
        "@variable": "bench_id", "@value": json.loads(variable["value"]),
    }
    text = LISTS.read_text(encoding="utf-8")
    for name, value in values.items():
        text = text.replace(name, value)
    lines = ["| list | items | first, ms | median, ms |", "|---|---|---|---|"]
    for name, path, body in json.loads(text):
        times = []
        for _ in range(LIST_REPEATS):
            began = time.monotonic()
            items = broker.broker.post(path, body)["items"]
            times.append((time.monotonic() - began) * 1000)
        lines.append(f"| {name} | {len(items)} | {times[0]:.1f} | {statistics.median(times):.1f} |")
    return "\n".join(lines)


def raise_incidents(broker: Waiting, wanted: int, folder: pathlib.Path) -> None:
    process = folder / "failing.bpmn"
    process.write_text(FAILING, encoding="utf-8")
    made = broker.begin_instances("--bpmn", process, "--mode", "open", "--rate", wanted, "--duration", 1)
    print(f"{broker.name}: {made:,} instances with an incident", file=sys.stderr)




def seconds_until_found(broker: Waiting) -> float:
    """From the answer that an instance has begun to the answer of a search that has it."""
    key = broker.broker.post("process-instances", {"processDefinitionId": "waiting"})["processInstanceKey"]
    began = time.monotonic()
    while not broker.broker.post("process-instances/search", {"filter": {"processInstanceKey": key}})["items"]:
        if time.monotonic() - began > CATCH_UP_SECONDS_MAX:
            raise Failed(f"instance {key} is not found")
    return time.monotonic() - began


def lag_under_load(broker: Waiting, rate: int, seconds: float) -> str:
    """As the broker tells it, and as searches find it."""
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        load = pool.submit(broker.under_load, broker.tool, "--mode", "open", "--rate", rate, "--duration", seconds, "--warmup", 0)

        def watch(look: Callable[[], float], pause: float) -> str:
            looks = []
            while not concurrent.futures.wait([load], pause).done or not looks:
                looks.append(look())
            return f"{in_turn.spread(looks)} in {len(looks)} looks"

        found = pool.submit(watch, lambda: seconds_until_found(broker), SEARCH_SECONDS)
        told = watch(lambda: sink(broker)["lagSeconds"], LOOK_SECONDS)
    return (f"{load.result()['completed_per_s']:,.0f} instances/s for {seconds:.0f} s, {sink(broker)['skippedRecords']} records skipped\n"
            f"lag, s: {told}\nuntil a new instance is found, s: {found.result()}")


def compare(brokers: list[Waiting], arguments: argparse.Namespace) -> str:
    points = {"full load": [], f"{arguments.rate:,}/s": ["--mode", "open", "--rate", arguments.rate]}
    results: list[Result] = []
    for point, flags in points.items():
        for number, _, broker in in_turn.rounds(brokers, [point], arguments.rounds):
            assert isinstance(broker, Waiting)
            result = broker.under_load(broker.tool, *flags, "--duration", arguments.duration, "--warmup", 1)
            results.append({**result, "point": point, "system": broker.name, "round": number})
    return in_turn.table(results, list(points), [broker.name for broker in brokers], in_turn.figures("instances"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--ended", type=int, default=10_000_000)
    parser.add_argument("--tidemill", default=str(ROOT / "target/release/tidemill"), help="the binary")
    parser.add_argument("--running", type=int, default=1_000_000)
    parser.add_argument("--incidents", type=int, default=2_000)
    parser.add_argument("--rate", type=int, default=5_000, help="instances a second while the lag is watched")
    parser.add_argument("--watch", type=float, default=60, help="for so many seconds")
    parser.add_argument("--rounds", type=int, default=12)
    parser.add_argument("--duration", type=float, default=4, help="seconds of each round")
    parser.add_argument("--folder", help="an existing directory in which to keep the broker with the history")
    arguments = parser.parse_args()
    if not pathlib.Path(arguments.tidemill).exists():
        raise Failed(f"no binary at {arguments.tidemill}: build it (./build) or give --tidemill")
    with tempfile.TemporaryDirectory(prefix="tidemill-history-", dir=arguments.folder) as name, contextlib.ExitStack() as stack:
        folder, brokers = pathlib.Path(name), []
        for mode, parent in (("full", pathlib.Path(arguments.folder or name)), ("off", folder)):
            options = argparse.Namespace(tidemill=arguments.tidemill, partitions=1, retention=1 << 30, settings=f"--history {mode}")
            brokers.append(Waiting(mode, parent, options))
            stack.callback(brokers[-1].end)
        history, without = brokers
        complete_instances(history, arguments.ended, folder)
        history.count = count(history, "activeInstancesWithoutIncidentCount")
        for broker in brokers:
            if not broker.count:
                raise_incidents(broker, arguments.incidents, folder)
            broker.fill(arguments.running)
        without.pause()
        in_turn.until(lambda: sink(history)["lagRecords"] == 0, "the history", history.servers[0], CATCH_UP_SECONDS_MAX)
        print(f"{completed_count(history):,} completed instances\n{time_lists(history)}", flush=True)
        print(lag_under_load(history, arguments.rate, arguments.watch), flush=True)
        print(compare(brokers, arguments))


if __name__ == "__main__":
    main()
