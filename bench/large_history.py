#!/usr/bin/env python3
"""A broker with a large history beside one without: how late the history is under load, and what it costs.

    TIDEMILL_HISTORY_FOLDER=/ENDED cargo test --release -p tidemill-history -- --ignored lists_of_millions
    bench/large_history.py --ended /ENDED

The first command writes a month of ten million ended instances, and the broker begins with these days. Then both brokers get
running instances and incidents. /ENDED is an absolute path. It stays as it is, and has to be on the file system of --folder.
"""
from __future__ import annotations

import argparse
import concurrent.futures
import json
import os
import pathlib
import shutil
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from typing import Any

import in_turn
from in_turn import Failed, Result
from loaded_broker import ROOT
from waiting import PROCESS, Waiting

# The type of its job cannot be evaluated.
FAILING = PROCESS.replace('id="waiting"', 'id="failing"').replace('type="waiting"', 'type="=missing"')
HISTORY_BYTES = 20 << 30
LOOK_SECONDS = 0.1
# A search has the history written at once. This is just before it would be anyway, so that the write is as large.
SEARCH_SECONDS = 0.9
CATCH_UP_SECONDS_MAX = 1_800


def sink(broker: Waiting) -> dict[str, Any]:
    """How its history stands."""
    with urllib.request.urlopen(f"http://{broker.http}/sinks", timeout=30) as answer:
        return next(status for status in json.load(answer)["sinks"] if status["sink"] == "history")


def give_days(broker: Waiting, ended: pathlib.Path) -> None:
    """The newest days are copied, because the broker may write to them."""
    days = sorted(ended.glob("1/????-??-??.db"))
    if not days:
        raise Failed(f"{ended} has no history")
    broker.end()
    for day in days:
        (shutil.copy if day in days[-2:] else os.link)(day, broker.data_dir / "history" / "1" / day.name)
    in_turn.until(broker.serves_all, broker.name, broker.launch())


def raise_incidents(broker: Waiting, count: int, folder: pathlib.Path) -> None:
    process = folder / "failing.bpmn"
    process.write_text(FAILING, encoding="utf-8")
    made = broker.begin_instances("--bpmn", process, "--mode", "open", "--rate", count, "--duration", 1)
    print(f"{broker.name}: {made:,} instances with an incident", file=sys.stderr)


def post(broker: Waiting, path: str, body: object) -> dict[str, Any]:
    request = urllib.request.Request(f"http://{broker.rest}/v2/{path}", json.dumps(body).encode(), {"content-type": "application/json"})
    with urllib.request.urlopen(request, timeout=30) as answer:
        return json.load(answer)


def seconds_until_found(broker: Waiting) -> float:
    """From the answer that an instance has begun to the answer of a search that has it."""
    key = post(broker, "process-instances", {"processDefinitionId": "waiting"})["processInstanceKey"]
    began = time.monotonic()
    while not post(broker, "process-instances/search", {"filter": {"processInstanceKey": key}})["items"]:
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
    parser.add_argument("--ended", type=pathlib.Path, required=True, help="the folder with the ended instances")
    parser.add_argument("--tidemill", default=str(ROOT / "target/release/tidemill"), help="the binary")
    parser.add_argument("--running", type=int, default=1_000_000)
    parser.add_argument("--incidents", type=int, default=2_000)
    parser.add_argument("--rate", type=int, default=5_000, help="instances a second while the lag is watched")
    parser.add_argument("--watch", type=float, default=60, help="for so many seconds")
    parser.add_argument("--rounds", type=int, default=12)
    parser.add_argument("--duration", type=float, default=4, help="seconds of each round")
    parser.add_argument("--folder", help="where the data directories lie meanwhile")
    arguments = parser.parse_args()
    if not pathlib.Path(arguments.tidemill).exists():
        raise Failed(f"no binary at {arguments.tidemill}: build it (./build) or give --tidemill")
    with tempfile.TemporaryDirectory(prefix="tidemill-history-", dir=arguments.folder) as name:
        folder, brokers = pathlib.Path(name), []
        try:
            for kind, settings in (("history", f"--history full --history-bytes {HISTORY_BYTES}"), ("without", "")):
                brokers.append(Waiting(kind, folder, argparse.Namespace(tidemill=arguments.tidemill, partitions=1, settings=settings)))
            history, without = brokers
            give_days(history, arguments.ended)
            for broker in brokers:
                raise_incidents(broker, arguments.incidents, folder)
                broker.fill(arguments.running)
            without.pause()
            in_turn.until(lambda: sink(history)["lagRecords"] == 0, "the history", history.servers[0], CATCH_UP_SECONDS_MAX)
            print(lag_under_load(history, arguments.rate, arguments.watch), flush=True)
            print(compare(brokers, arguments))
        finally:
            for broker in brokers:
                broker.end()


if __name__ == "__main__":
    main()
