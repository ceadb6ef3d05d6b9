#!/usr/bin/env python3
"""Times the console's queries on an aged history, and counts the bytes that they read.

    bench/large_history.py --folder /var/tmp/large

One broker completes --ended orders, spread over four weeks of its clock, and then gets --running waiting instances and some
incidents. Another one gets a tenth of each. With --folder, the data directories are kept, and the next run continues with them.
"""
from __future__ import annotations

import argparse
import datetime
import json
import pathlib
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import in_turn
from in_turn import Failed
from loaded_broker import ROOT
from waiting import PROCESS, Waiting

from tests.harness.processes import read_proc

# The type of its job cannot be evaluated.
FAILING = PROCESS.replace('id="waiting"', 'id="failing"').replace('type="waiting"', 'type="=missing"')
LISTS = ROOT / "server/query/history/tests/console_lists.json"
DAY_COUNT, DAY_MS = 28, 86_400_000
CATCH_UP_SECONDS_MAX = 1_800
Query = tuple[str, str, Any]


def first(broker: Waiting, entity: str, **criteria: object) -> dict[str, Any]:
    return dict(broker.broker.post(f"{entity}/search", {"filter": criteria, "page": {"limit": 1}})["items"][0])


def wait_for_history(broker: Waiting) -> None:
    def has_caught_up() -> bool:
        return all(status["lagRecords"] == 0 for status in broker.broker.get("/sinks")["sinks"])

    in_turn.until(has_caught_up, "the history", broker.servers[0], CATCH_UP_SECONDS_MAX)


def fill(broker: Waiting, ended: int, running: int, folder: pathlib.Path) -> None:
    for day in range(DAY_COUNT):
        broker.broker.post("/actuator/clock/add", {"offsetMilli": DAY_MS if day else -DAY_COUNT * DAY_MS})
        broker.under_load(broker.tool, "--workload", "order", "--count", -(-ended // DAY_COUNT), "--duration", 86_400, "--warmup", 0)
        print(f"{broker.name}: day {day + 1} of {DAY_COUNT}", file=sys.stderr)
    broker.broker.call("DELETE", "/actuator/clock")
    (folder / "failing.bpmn").write_text(FAILING, encoding="utf-8")
    broker.begin_instances("--bpmn", folder / "failing.bpmn", "--count", max(running // 500, 1), "--duration", 86_400)
    if broker.begin_instances(*broker.fill_flags, "--count", running, "--duration", 86_400) < running:
        raise Failed(f"{broker.name} has refused waiting instances")


def queries(broker: Waiting) -> Iterator[Query]:
    order = first(broker, "process-instances", state="COMPLETED", processDefinitionId="load_order")
    key, definition, now = order["processInstanceKey"], order["processDefinitionKey"], datetime.datetime.now(datetime.UTC)
    values = {
        "@instance": key, "@definition": definition, "@today": f"{now.date()}T00:00:00Z", "@process": "load_order",
        "@rare_process": "failing", "@element": "task", "@error": "*missing*", "@variable": "bench_id", "customer": "tier", "C-7": "gold",
        "@waiting_process": "waiting", "@waiting_type": "waiting",
        "@value": json.loads(first(broker, "variables", processInstanceKey=key, name="bench_id")["value"]),
    }
    text = LISTS.read_text(encoding="utf-8")
    for name, value in values.items():
        text = text.replace(name, value)
    yield from json.loads(text)
    filters: dict[str, object] = {
        "a business ID": {"businessId": "A-17"}, "part of a business ID": {"businessId": {"$like": "*A-17*"}},
        "duration": {"processDefinitionId": "load_order", "duration": {"$gte": 60_000}}, "being overdue": {"isOverdue": True},
        "being stuck": {"state": "ACTIVE", "isStuck": True}, "being canceled": {"state": "TERMINATED"},
    }
    for name, criteria in filters.items():
        body = {"filter": criteria, "sort": [{"field": "startDate", "order": "DESC"}], "page": {"limit": 50}}
        yield f"instances by {name}", "process-instances/search", body
    for part in ("", "/statistics/element-instances", "/sequence-flows", "/call-hierarchy"):
        yield f"an instance{part}", f"process-instances/{key}{part}", None
    yield "durations", f"process-definitions/{definition}/statistics/durations", {}
    week = {"from": (now - datetime.timedelta(days=7)).isoformat()}
    for name, more in (("", {}), (" by tier", {"groupBy": "tier"}), (" of a week", week), (" of waiting", {"processDefinitionId": "waiting"})):
        yield f"report{name}", "process-definitions/statistics/analytics", {"processDefinitionId": "load_order", **more}


def bytes_read(broker: Waiting) -> int:
    """This includes reads from the page cache."""
    return int(read_proc(broker.servers[0].pid, "io").split()[1])


def measure(broker: Waiting, query: Query, repeats: int) -> str:
    """The median and the maximal time, and the most bytes that one request has read."""
    (_, path, body), times, sizes = query, [], []
    for _ in range(repeats):
        read_bytes, began = bytes_read(broker), time.monotonic()
        status, response = broker.broker.request("GET" if body is None else "POST", f"/v2/{path}", body)
        times.append((time.monotonic() - began) * 1000)
        sizes.append(bytes_read(broker) - read_bytes)
        if status != 200 or "incompletePartitions" in json.dumps(response):
            return f"failed ({status}) | {sizes[-1] / 1e3:,.0f}"
    return f"{statistics.median(times):.0f}, {max(times):.0f} | {max(sizes) / 1e3:,.0f}"


def run(folder: pathlib.Path, ended: int, running: int, arguments: argparse.Namespace) -> dict[str, str]:
    options = argparse.Namespace(tidemill=arguments.tidemill, partitions=2, retention=1 << 28,
                                 settings="--controlled-clock --history-days 3650 --history-bytes 100G")
    name = f"{ended}-{running}"
    broker, marker = Waiting(name, folder, options), folder / f"{name}.filled"
    try:
        if not marker.exists():
            fill(broker, ended, running, folder)
            marker.touch()
        wait_for_history(broker)
        time.sleep(arguments.settle)
        archive_bytes = sum(path.stat().st_size for path in broker.data_dir.glob("history/*/ended/*"))
        count = broker.broker.post("process-definitions/statistics/analytics", {"processDefinitionId": "load_order"})["completed"]
        print(f"{count:,} orders: {archive_bytes / count:,.0f} bytes each in the archive", flush=True)
        return {query[0]: measure(broker, query, arguments.repeats) for query in queries(broker)}
    finally:
        broker.end()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tidemill", default=str(ROOT / "target/release/tidemill"), help="the binary")
    parser.add_argument("--ended", type=int, default=1_000_000)
    parser.add_argument("--running", type=int, default=1_000_000)
    parser.add_argument("--repeats", type=int, default=20, help="requests for each query")
    parser.add_argument("--settle", type=float, default=200, help="seconds to wait until the running instances are stored and summed up")
    parser.add_argument("--folder", help="an existing directory in which to keep the data")
    arguments = parser.parse_args()
    if not pathlib.Path(arguments.tidemill).exists():
        raise Failed(f"no binary at {arguments.tidemill}: build it (./build) or give --tidemill")
    with tempfile.TemporaryDirectory(prefix="tidemill-history-") as temporary:
        folder = pathlib.Path(arguments.folder or temporary)
        small, large = (run(folder, arguments.ended // divisor, arguments.running // divisor, arguments) for divisor in (10, 1))
    print("| Query | A tenth: median, maximum (ms) | KB read | All: median, maximum (ms) | KB read |\n|---|---|---|---|---|")
    for name, cells in small.items():
        print(f"| {name} | {cells} | {large[name]} |")


if __name__ == "__main__":
    main()
