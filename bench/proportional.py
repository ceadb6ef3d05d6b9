#!/usr/bin/env python3
"""Checks that ten times the items, tasks, tenants or definitions cost at most 15 times the CPU time and the written bytes.

    bench/proportional.py [--tidemill BINARY] [--rounds 5] [WORKLOAD...]

Each measurement uses a new broker with the default settings, and ends when searches find all of the work.
"""
import argparse
import importlib
import pathlib
import statistics
import sys
import time
from collections.abc import Callable
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path += [str(ROOT), str(ROOT / "bench" / "cluster")]
from tests.harness import Api, Broker, eventually  # noqa: E402

# The import has side effects that the type checker cannot follow.
models: Any = importlib.import_module("expensive")

FACTOR, RATIO_MAX = 10, 15


def for_each(count: int, output: str = "") -> str:
    loop = f'<z:loopCharacteristics inputCollection="=for i in 1..{count} return i" inputElement="item" {output}/>'
    return str(models.element("multiInstanceLoopCharacteristics", "each", loop))


def await_items(api: Api, entity: str, count: int, **conditions: Any) -> None:
    eventually(f"{count} {entity}", lambda: len(api.search(entity, **conditions)) == count)


def await_elements(broker: Broker) -> None:
    """Waits until no more elements start or end. Polling with searches would make the history write more often."""
    previous = None
    while (count := broker.metric("zeebe_element_instance_events_total")) != previous:
        previous = count
        time.sleep(1)


def items(broker: Broker, count: int) -> None:
    """One instance collects the results of a multi-instance activity."""
    loop = for_each(count, 'outputCollection="results" outputElement="=r"')
    broker.deploy({"p.bpmn": models.process("p", models.script("a", "{number: item}", loop), "start a")})
    broker.create("p")
    await_elements(broker)
    await_items(broker, "process-instances", 1, state="COMPLETED")


def tasks(broker: Broker, count: int) -> None:
    """One instance has many user tasks, and the last one is found by its variable."""
    task = models.element("userTask", "a", "<z:userTask/>", for_each(count))
    broker.deploy({"p.bpmn": models.process("p", task, "start a")})
    broker.create("p")
    await_elements(broker)
    await_items(broker, "user-tasks", 1, localVariables=[{"name": "item", "value": str(count)}])


def tenants(broker: Broker, count: int) -> None:
    """Each tenant has a topic, a process and an instance."""
    for name in (f"t{number}" for number in range(count)):
        broker.run("topic", "create", name, "--tenant", name, "--partitions", 1)
        api = broker.client(topic=name)
        api.deploy({"p.bpmn": models.process("p", models.task("a"), "start a")})
        api.create("p")
        await_items(api, "process-instances", 1)


def definitions(broker: Broker, count: int) -> None:
    """Each process is deployed by itself, and has an instance."""
    api = broker.client(keep_alive=True)
    for name in (f"p{number}" for number in range(count)):
        api.deploy({"p.bpmn": models.process(name, models.task("a"), "start a")})
        api.create(name)
    await_items(api, "process-instances", count)


# Each workload with its smaller size. Below it, the preallocated log and the history's memory hide most writes.
WORKLOADS: dict[str, tuple[Callable[[Broker, int], None], int]] = {
    "items": (items, 10_000),
    "tasks": (tasks, 10_000),
    "tenants": (tenants, 10),
    "definitions": (definitions, 1_500),
}


def usage(broker: Broker) -> tuple[float, int]:
    """The CPU time in seconds, and the bytes that were sent to the disk."""
    text = pathlib.Path(f"/proc/{broker.process.pid}/io").read_text()
    return broker.cpu_seconds(), int(text.split("\nwrite_bytes:")[1].split()[0])


def measure(binary: pathlib.Path, workload: Callable[[Broker, int], None], count: int) -> list[float]:
    with Broker(partitions=None, binary=binary) as broker:
        before = usage(broker)
        workload(broker, count)
        return [after - start for after, start in zip(usage(broker), before)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("workloads", nargs="*", metavar="WORKLOAD", help=f"[default: all] {', '.join(WORKLOADS)}")
    parser.add_argument("--tidemill", type=pathlib.Path, default=ROOT / "target/release/tidemill", help="the binary")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    if unknown := set(options.workloads) - set(WORKLOADS):
        parser.error(f"unknown workloads: {', '.join(sorted(unknown))}")
    failures = 0
    for name in options.workloads or WORKLOADS:
        workload, count = WORKLOADS[name]
        rounds = [[measure(options.tidemill, workload, size) for size in (count, FACTOR * count)] for _ in range(options.rounds)]
        cpu, written = (statistics.median(large[at] / small[at] for small, large in rounds) for at in (0, 1))
        seconds, size = (statistics.median(large[at] for _, large in rounds) for at in (0, 1))
        failures += max(cpu, written) > RATIO_MAX
        print(f"{FACTOR * count} {name}: {seconds:.2f} s of CPU time ({cpu:.1f} times), {size / 1e6:.0f} MB ({written:.1f} times)", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
