#!/usr/bin/env python3
"""A whole broker with many waiting instances: its speed beside one with few, its memory, and starts after kill -9.

    bench/waiting.py --instances 1000000,10000000,10500000:2G

Each instance waits at a task and has 580 bytes of variables. At each size both brokers complete other instances in turn.
Then the full one is killed under that load and started again, several times. A size like 10500000:2G is reached and measured
after a start with --memory 2G. Allow 3 GB of disk per million in --folder, plus the retained log.

The log is written twice until it has reached its retention: see "written KB each". With --settle, each broker completes that many
instances before the rounds.

Finally, the script reports the disk use relative to the size of the rows, completes all waiting instances, and reports how much of
the space the idle broker has released after --idle seconds. Both figures exclude the log retention.
"""
from __future__ import annotations

import argparse
import contextlib
import json
import pathlib
import random
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable

import in_turn
from in_turn import Failed, Result
from loaded_broker import ROOT, START_SECONDS_MAX, LoadedBroker

from tests.harness import RESOURCE_EXHAUSTED, UNAVAILABLE, eventually
from tests.harness.processes import read_proc

FEW = 10_000
VARIABLE_BYTES = 580
# The load tool keeps a key of each instance, so a large number is made in several runs.
FILL_SECONDS_MAX = 60
SETTLE_SECONDS = 10
# The load tool starts a few instances of its own while it completes the waiting ones.
LEFT_MAX = 100
PROCESS = """<?xml version="1.0" encoding="UTF-8"?>
<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"
    targetNamespace="bench">
  <process id="waiting" isExecutable="true">
    <startEvent id="start" />
    <sequenceFlow id="to_task" sourceRef="start" targetRef="task" />
    <serviceTask id="task"><extensionElements><zeebe:taskDefinition type="waiting" /></extensionElements></serviceTask>
    <sequenceFlow id="to_end" sourceRef="task" targetRef="end" />
    <endEvent id="end" />
  </process>
</definitions>
"""




class Waiting(LoadedBroker):
    """A broker in which instances wait."""

    def __init__(self, name: str, folder: pathlib.Path, arguments: argparse.Namespace) -> None:
        settings = ["--partitions", str(arguments.partitions), "--log-retention-bytes", str(arguments.retention),
                    *shlex.split(arguments.settings)]
        super().__init__(name, arguments.tidemill, folder, settings)
        self.tool, self.count, self.settings = arguments.tidemill, 0, settings
        self.completed_count, self.retention, self.peak_bytes = 0, arguments.retention, 0
        process, variables = folder / "waiting.bpmn", folder / "variables.json"
        process.write_text(PROCESS, encoding="utf-8")
        # The load tool adds a variable of its own.
        variables.write_text(json.dumps({"order": random.Random(1).randbytes((VARIABLE_BYTES - 40) // 2).hex()}), encoding="utf-8")
        self.fill_flags = ["--bpmn", process, "--variables", variables, "--concurrency", 512]

    def begin_instances(self, *flags: object) -> int:
        """Runs the load tool without a worker. Returns how many instances have begun."""
        command = [self.tool, "load", "--address", self.address, "--output=json", "--create-only", "--worker-mode", "none", "--warmup", 0, *flags]
        # It tells as a failure that none of them completes.
        output = subprocess.run([str(word) for word in command], capture_output=True, text=True).stdout
        report = output and json.loads(output)["data"]
        return report["ledger"]["acknowledged"] if report else 0

    def fill(self, count: int) -> None:
        """Until so many wait, or a few more."""
        # The first estimate is too high on purpose, so that the first run does not overshoot.
        rate = 500_000.0
        while self.count < count:
            seconds = min(max((count - self.count) / rate, 0.1), FILL_SECONDS_MAX)
            made = self.begin_instances(*self.fill_flags, "--duration", round(seconds, 2))
            if not made:
                raise Failed(f"{self.name} takes no more than {self.count:,} instances")
            self.count, self.completed_count, rate = self.count + made, 0, made / seconds
            print(f"{self.name}: {self.count:,} wait, {self.memory_mb():,.0f} MB, {self.state_disk_bytes() / 1e6:,.0f} MB of disk",
                  file=sys.stderr)

    def start_after_kill(self, after_seconds: float) -> tuple[float, float]:
        """Kills it under load. Returns the seconds from its start to the first new instance, and until all partitions serve."""
        command = [self.tool, "load", "--address", self.address, "--quiet", "--duration", str(after_seconds + 60)]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as load:
            time.sleep(after_seconds)
            self.servers[0].kill()
            load.kill()
        self.servers[0].wait()
        began = time.monotonic()
        self.launch()
        starting = UNAVAILABLE | RESOURCE_EXHAUSTED | {"DISCONNECTED": "ConnectionRefused"}
        eventually("a new instance", lambda: not self.broker.is_running() or self.broker.create("waiting"),
                   START_SECONDS_MAX, 0.02, starting)
        first = time.monotonic() - began
        self.wait_until_ready(self.broker)
        return first, time.monotonic() - began


    def restart(self) -> None:
        self.end()
        self.launch()
        self.wait_until_ready(self.broker)

    def limit_memory(self, memory: str) -> None:
        """Starts it again with this budget."""
        self.broker.flags = [*self.settings, "--memory", memory]
        self.restart()

    def write_like(self, other: Waiting) -> None:
        """Each broker chooses by measuring how it makes writes durable, and two may choose differently."""
        shutil.copy(other.data_dir / "io-method.toml", self.data_dir)
        self.restart()

    def written_bytes(self) -> int:
        """Since its start."""
        fields = dict(line.split(": ") for line in read_proc(self.servers[0].pid, "io").splitlines())
        return int(fields["write_bytes"])

    def round(self, seconds: float) -> Result:
        before = self.written_bytes()
        result = self.under_load(self.tool, "--duration", seconds)
        self.completed_count += result["started"]
        self.state_disk_bytes()
        return {**result, "written_kb": (self.written_bytes() - before) / 1e3 / max(result["started"], 1), "disk_gb": self.disk_gb()}

    def settle(self, count: int) -> None:
        """Until so many other instances have completed since it was filled."""
        self.go_on()
        while self.completed_count < count:
            if not self.round(SETTLE_SECONDS)["started"]:
                raise Failed(f"{self.name} takes no instances")
        self.pause()

    def disk_gb(self) -> float:
        sizes = subprocess.run(["du", "-sb", self.data_dir], capture_output=True, text=True).stdout
        return int(sizes.split()[0]) / 1e9

    def state_disk_bytes(self) -> int:
        """The allocated space of the partitions beyond their log retention, including deleted files that are still open."""
        total = 0
        for partition in (self.data_dir / "partitions").iterdir():
            log = allocated_bytes((partition / "journal").iterdir())
            total += max(log - self.retention, 0) + allocated_bytes((partition / "snapshots").iterdir())
        total += allocated_bytes(pathlib.Path(f"/proc/{self.servers[0].pid}/fd").iterdir(), link_count=0)
        self.peak_bytes = max(self.peak_bytes, total)
        return total


    def complete_waiting(self) -> None:
        """Runs workers until the waiting instances have completed."""
        before = float("inf")
        # Each killed load generator has left instances of another process behind.
        abandoned = self.broker.metric("tidemill_process_instances") - self.count
        if abandoned < 0:
            raise Failed(f"{self.name} has lost {-abandoned:,.0f} instances")
        while (running := self.broker.metric("tidemill_process_instances") - abandoned) > LEFT_MAX:
            if running >= before:
                raise Failed(f"{running:,.0f} instances of {self.name} do not complete")
            self.state_disk_bytes()
            print(f"{self.name}: {running:,.0f} are running", file=sys.stderr)
            command = [self.tool, "load", "--address", self.address, *self.fill_flags, "--mode", "open", "--rate", 1, "--create-only",
                       "--job-type", "waiting", "--worker-mode", "poll", "--workers", 4, "--job-timeout", 5, "--duration", SETTLE_SECONDS]
            # The tool fails because it has not started these instances.
            subprocess.run([str(word) for word in command], capture_output=True)
            before = running


def allocated_bytes(paths: Iterable[pathlib.Path], link_count: int = 1) -> int:
    total = 0
    for path in paths:
        with contextlib.suppress(FileNotFoundError):
            status = path.stat()
            total += status.st_blocks * 512 if status.st_nlink == link_count else 0
    return total


def measure_disk(many: Waiting, idle_seconds: float) -> str:
    """Measures the disk use before and after the waiting instances complete."""
    # The metrics lag behind a restart.
    time.sleep(SETTLE_SECONDS)
    rows, used = many.broker.metric("zeebe_snapshot_size_bytes"), many.state_disk_bytes()
    if not rows:
        return "disk: too few instances for a snapshot"
    many.complete_waiting()
    for second in range(0, int(idle_seconds), SETTLE_SECONDS):
        print(f"{many.name}: idle for {second} s, {many.state_disk_bytes() / 1e6:,.0f} MB of disk", file=sys.stderr)
        time.sleep(SETTLE_SECONDS)
    left = many.state_disk_bytes()
    return (f"disk: {used / 1e6:,.0f} MB for {rows / 1e6:,.0f} MB of rows, ratio {used / rows:.2f}, "
            f"highest sample {many.peak_bytes / rows:.2f}\n"
            f"{idle_seconds:.0f} s after they completed: {left / 1e6:,.0f} MB, {1 - left / used:.1%} released")


def measure(many: Waiting, few: Waiting, arguments: argparse.Namespace) -> str:
    results: list[Result] = []
    point = f"{many.count:,} waiting"
    for broker in (many, few):
        broker.settle(arguments.settle)
    for number, _, broker in in_turn.rounds([many, few], [point], arguments.rounds):
        assert isinstance(broker, Waiting)
        results.append({**broker.round(arguments.duration), "point": point, "system": broker.name, "round": number})
    many.go_on()
    chance = random.Random()
    starts = [many.start_after_kill(chance.uniform(0.3, 2) * arguments.duration) for _ in range(arguments.kills)]
    figures = [*in_turn.figures("instances"), in_turn.Figure("written KB each", lambda result: result["written_kb"]),
               in_turn.Figure("disk GB", lambda result: result["disk_gb"])]
    # Snapshots take some rounds and not others, and a median could leave them out.
    ours, theirs = (sum(result["completed_per_s"] for result in results if result["system"] == it.name) for it in (many, few))
    lines = [in_turn.table(results, [point], [many.name, few.name], figures), f"instances of all rounds, ratio: {ours / theirs:.3f}"]
    if starts:
        first, whole = (in_turn.spread(column) for column in zip(*starts))
        lines.append(f"after kill -9, s: first answer {first}, all partitions {whole}")
    return "\n".join(lines)


def sizes(text: str) -> list[tuple[int, str]]:
    """Numbers of instances, each with the budget of memory from then on, or without."""
    return [(int(count), memory) for count, _, memory in (size.partition(":") for size in text.split(","))]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tidemill", default=str(ROOT / "target/release/tidemill"), help="the binary")
    parser.add_argument("--instances", default="1000000", type=sizes, help="how many wait: growing sizes with commas")
    parser.add_argument("--settings", default="--history off", help="more flags for both brokers [default: %(default)s]")
    parser.add_argument("--partitions", type=int, default=2)
    parser.add_argument("--settle", type=int, default=0, help="other instances that each broker completes before the rounds")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--duration", type=float, default=10, help="seconds of each round")
    parser.add_argument("--kills", type=int, default=5)
    parser.add_argument("--retention", type=int, default=1 << 30, help="log retention per partition in bytes [default: %(default)s]")
    parser.add_argument("--idle", type=float, default=600, help="idle seconds before the last disk measurement [default: %(default)s]")
    parser.add_argument("--folder", help="where the data directories lie meanwhile")
    arguments = parser.parse_args()
    if not pathlib.Path(arguments.tidemill).exists():
        raise Failed(f"no binary at {arguments.tidemill}: build it (./build) or give --tidemill")
    with tempfile.TemporaryDirectory(prefix="tidemill-waiting-", dir=arguments.folder) as name:
        brokers: list[Waiting] = []
        try:
            brokers.extend(Waiting(kind, pathlib.Path(name), arguments) for kind in ("many", "few"))
            many, few = brokers
            few.write_like(many)
            few.fill(FEW)
            for count, memory in arguments.instances:
                if memory:
                    many.limit_memory(memory)
                few.pause()
                many.fill(count)
                print(measure(many, few, arguments), end="\n\n", flush=True)
            print(measure_disk(many, arguments.idle))
        finally:
            for broker in brokers:
                broker.end()


if __name__ == "__main__":
    main()
