#!/usr/bin/env python3
"""Times the requests of a process owner over many finished instances, and those of a clerk over many open tasks.

    bench/human_work.py --finished 10000000 --tasks 1000000

Each part has its own broker, with authentication and otherwise the default settings. The clock of the first one is advanced
while it is filled, so that the instances take up to two hours and finish over four weeks. With --folder, the data is kept.
"""
import argparse
import datetime
import pathlib
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
from tests.harness import ROOT, Api, Broker, eventually  # noqa: E402

REPEATS = 9
# Running instances are indexed when they are two minutes old.
SETTLING_SECONDS = 180
SPAN_MS = 28 * 86_400_000
ANALYTICS = "process-definitions/statistics/analytics"
MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"
  targetNamespace="bench"><process id="claim" isExecutable="true">
  <extensionElements><zeebe:properties><zeebe:property name="io.tidemill:durationTarget" value="PT90M"/></zeebe:properties></extensionElements>
  <startEvent id="start"><extensionElements><zeebe:ioMapping>
    <zeebe:output target="number" source="=floor(random number() * 1000000)"/>
    <zeebe:output target="region" source="=floor(random number() * 50)"/></zeebe:ioMapping></extensionElements></startEvent>
  {}<endEvent id="end"/><sequenceFlow id="a" sourceRef="start" targetRef="step"/><sequenceFlow id="b" sourceRef="step" targetRef="end"/>
  </process></definitions>"""
TIMER = """<intermediateCatchEvent id="step"><timerEventDefinition>
  <timeDuration>=duration("PT1S") * modulo(number, 7200)</timeDuration></timerEventDefinition></intermediateCatchEvent>"""
TASK = """<userTask id="step"><extensionElements><zeebe:userTask/><zeebe:priorityDefinition priority="=modulo(number, 101)"/>
  <zeebe:assignmentDefinition candidateGroups='=["all", "region-" + string(region), "team-" + string(modulo(number, 10000))]'/>
  <zeebe:taskSchedule dueDate='=now() + duration("PT1S") * number'/></extensionElements></userTask>"""
OPEN = {"$in": ["CREATED", "ASSIGNING", "UPDATING", "COMPLETING"]}
GROUPS = ["team-7", "region-7", "all"]
ORDERS = {"due": ["dueDate", "-priority", "creationDate"], "priority": ["-priority", "creationDate"], "newest": ["-creationDate"]}


def fill(broker: Broker, step: str, count: int, span_ms: int) -> None:
    """Creates instances, unless an earlier run has, and advances the clock in proportion."""
    if broker.search("process-definitions"):
        return
    (model := broker.directory / "claim.bpmn").write_text(MODEL.format(step), encoding="utf-8")
    flags: list[object] = ["--bpmn", model, "--count", count, "--duration", 36_000, "--warmup", 0, "--concurrency", 256]
    load = broker.spawn("load", "--quiet", "--create-only", "--worker-mode", "none", *flags, stdout=subprocess.DEVNULL)
    advanced_ms = 0
    while load.poll() is None:
        time.sleep(random.uniform(0.05, 0.2))
        due_ms = int(span_ms * broker.metric("zeebe_executed_instances_total", "activated") / count)
        if due_ms > advanced_ms:
            broker.post("/actuator/clock/add", {"offsetMilli": due_ms - advanced_ms})
            advanced_ms = due_ms
    if span_ms:
        broker.post("/actuator/clock/add", {"offsetMilli": 7_200_000})
        eventually("the last timers", lambda: broker.metric("tidemill_process_instances") == 0, 600)
    eventually("the history", lambda: not any(it["lagRecords"] for it in broker.get("/sinks")["sinks"]), 1800)
    if not span_ms:
        time.sleep(SETTLING_SECONDS)


def measure(name: str, api: Api, path: str, bodies: list[object], count: Callable[[Any], int]) -> None:
    """Times the requests one after the other. `count` is applied to the first response."""
    times = []
    for _ in range(REPEATS):
        start = time.monotonic()
        responses = [api.request("POST", path, body) for body in bodies]
        times.append((time.monotonic() - start) * 1000)
    response = next((it for it in responses if it.status != 200), responses[0])
    matches = f"{count(response.body):,}" if response.status == 200 else f"HTTP {response.status}"
    print(f"| {name} | {matches} | {times[0]:.0f} | {statistics.median(times):.0f} | {max(times):.0f} |", flush=True)


def time_reports(broker: Broker) -> None:
    end = datetime.datetime.fromisoformat(broker.get("/actuator/clock")["instant"])
    periods = {"all": {}, "20 days": {name: (end - datetime.timedelta(days)).isoformat() for name, days in (("from", 23.4), ("to", 3.4))}}
    for name, period in periods.items():
        for group in (None, "region"):
            body = {"processDefinitionId": "claim", "timeZone": "Europe/Berlin", "groupBy": group, **period}
            measure(f"report, {name}, grouped by {group}", broker, ANALYTICS, [body], lambda it: it["completed"] + it["running"])
    measure("overdue instances", broker, "process-instances/search", [{"filter": {"isOverdue": True}}], lambda it: it["page"]["totalItems"])


def time_lists(broker: Broker) -> None:
    for group in GROUPS:
        clerk, free = broker.client(group, keep_alive=True), {"assignee": {"$exists": False}}
        clerk.get("topology")
        offered = [{"assignee": group}, {**free, "candidateUser": group}, {**free, "candidateGroup": {"$in": [group]}}]
        for name, fields in ORDERS.items():
            sort = [{"field": it.lstrip("-"), "order": "DESC" if it.startswith("-") else "ASC"} for it in fields]
            conditions = {"state": OPEN, "$or": offered}
            # The console lists the tasks without a due date last, and counts each of its four lists.
            pages = [{**conditions, "dueDate": {"$exists": it}} for it in (True, False)] if name == "due" else [conditions]
            counts = [conditions, {"state": OPEN, "assignee": group}, {"state": OPEN, **free}, {"state": OPEN}]
            bodies: list[object] = [{"filter": it, "sort": sort, "page": {"limit": 50}} for it in pages]
            bodies += [{"filter": it, "sort": [{"field": "creationDate"}], "page": {"limit": 1}} for it in counts]
            measure(f"tasks of {group}, by {name}", clerk, "user-tasks/search", bodies, lambda it: it["page"]["totalItems"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--finished", type=int, default=10_000_000)
    parser.add_argument("--tasks", type=int, default=1_000_000)
    parser.add_argument("--tidemill", default=ROOT / "target/release/tidemill", help="the binary")
    parser.add_argument("--folder", help="a directory in which to keep the data for the next run")
    arguments = parser.parse_args()
    users = {"root": "--role admin"} | {group: f"--role clerk --group {group}" for group in GROUPS}
    print("| Request | Matches | First (ms) | Median (ms) | Maximum (ms) |\n|---|---|---|---|---|")
    with tempfile.TemporaryDirectory(prefix="tidemill-human-") as temporary:
        for name, step, count, span_ms in (("tasks", TASK, arguments.tasks, 0), ("finished", TIMER, arguments.finished, SPAN_MS)):
            if not count:
                continue
            data_dir, flags = pathlib.Path(arguments.folder or temporary) / name, ["--controlled-clock"] * bool(span_ms)
            with Broker(partitions=None, binary=arguments.tidemill, data_dir=data_dir, users=users, flags=flags) as broker:
                broker.log_in("root")
                fill(broker, step, count, span_ms)
                if step == TASK:
                    time_lists(broker)
                time_reports(broker)


if __name__ == "__main__":
    main()
