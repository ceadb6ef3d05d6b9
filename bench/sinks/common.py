"""Compares a sink with a plain bulk loader that sends the same data to the same server.

Each type of sink has a module that subclasses `Target` and calls `main`. Run it from the repository's root:

    python3 -m bench.sinks.TYPE [--tidemill BINARY] [--instances N] [--rounds N] [--seconds N] [--out FILE]

1. A broker with one partition completes one-task instances. Their records are the backlog.
2. A first sink drains the backlog. This warms up the server, and shows how much memory the sink needs.
3. In each round, a new sink and the bulk loader both write the backlog. The order alternates between rounds.
4. A last sink follows a steady load at half of the measured rate, and its lag is sampled.
"""

import argparse
import bisect
import contextlib
import dataclasses
import importlib
import pathlib
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from tests.harness import ROOT, eventually

# These scripts import each other by their plain names.
sys.path += [str(ROOT / directory) for directory in ("bench", "bench/cluster")]

# These modules have no type annotations.
measuring: Any = importlib.import_module("measuring")
in_turn: Any = importlib.import_module("in_turn")
loaded_broker: Any = importlib.import_module("loaded_broker")

Json = dict[str, Any]

RATE_RATIO_MIN = 0.8
LAG_SECONDS_MAX = 1.0
# The highest load, in instances per second. A small machine must be able to run it next to the target.
LOAD_RATE_MAX = 5_000
# Adding and removing a sink writes records too, which would make the backlog differ between rounds.
LOAD_VALUE_TYPES = ["DEPLOYMENT", "JOB", "JOB_BATCH", "PROCESS", "PROCESS_EVENT", "PROCESS_INSTANCE", "PROCESS_INSTANCE_CREATION",
                    "VARIABLE"]
POLL_SECONDS = 0.02
DRAIN_SECONDS_MAX = 300
RETAIN_LOG = ("--log-retention-bytes", "4G")


@dataclasses.dataclass(frozen=True)
class Backlog:
    """The data that the sink and the bulk loader both write."""

    # The exported documents, as JSON lines.
    path: pathlib.Path
    documents: int
    instances: int

    def batches(self, count_max: int, bytes_max: int) -> Iterator[list[bytes]]:
        """Yields the documents, without line breaks, in batches of a limited size."""
        batch: list[bytes] = []
        size = 0
        with self.path.open("rb") as lines:
            for line in lines:
                if batch and (len(batch) == count_max or size + len(line) > bytes_max):
                    yield batch
                    batch, size = [], 0
                batch.append(line[:-1])
                size += len(line)
        if batch:
            yield batch


class Target:
    """A server, and the two ways to write to it. Each `run` is a new name of lowercase letters and digits."""

    # The default size of the backlog. Draining it should take several seconds, because a sink flushes every 0.2 s.
    instances = 20_000
    # The broker's --history.
    history = "off"

    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        """Starts the server. Sinks may use `directory`, and `stack` is closed at the end."""
        self.directory = directory

    def settings(self, run: str) -> Json:
        """Returns the definition of a sink that writes to an empty destination."""
        raise NotImplementedError

    def prepare(self, backlog: Backlog) -> None:
        """Builds the bulk loader's input. It is called once, after the sink of the run `warmup` has finished."""

    def bulk_load(self, run: str) -> float:
        """Writes the backlog to an empty destination. Returns the seconds that this took, without any setup."""
        raise NotImplementedError

    def clear(self, run: str) -> None:
        """Deletes the data of a run. It can also verify that the data is complete."""


class SinkSystem:
    """A broker with one partition. By default, it retains its whole log."""

    def __init__(
        self, name: str, binary: str, directory: pathlib.Path, history: str = "off", log_flags: Sequence[str] = RETAIN_LOG
    ) -> None:
        flags = ["--partitions", "1", "--history", history, "--sink-dir", directory, *log_flags]
        self.binary = binary
        self.system = loaded_broker.LoadedBroker(name, binary, directory, flags)
        self.api = self.system.broker

    def close(self) -> None:
        self.system.end()


    def load(self, rate: int, seconds: float, warmup: float = 0) -> Json:
        """Runs one-task instances at a fixed rate, and returns the report of `tidemill load`."""
        flags = ["--mode", "open", "--rate", rate, "--concurrency", 1024, "--warmup", warmup, "--duration", seconds]
        return dict(self.system.under_load(self.binary, *flags))

    def status(self, sink: str) -> Json:
        (status,) = (status for status in self.api.get("/sinks")["sinks"] if status["sink"] == sink)
        return dict(status)

    def heap_mib(self) -> float:
        """The resident memory that is not backed by files."""
        return float(self.api.resident_bytes("RssAnon")) / (1 << 20)

    def until_drained(self, sink: str) -> float:
        """Waits until the target has acknowledged the whole log. Returns the peak of `heap_mib` during the wait."""
        heaps = []

        def is_drained() -> bool:
            status = self.status(sink)
            heaps.append(self.heap_mib())
            if status["skippedRecords"] or status["deadLetters"]:
                raise SystemExit(f"the sink did not export the whole log: {status}")
            return bool(status["state"] == "running" and status["nextPosition"] > 1 and not status["lagRecords"])

        eventually(lambda: f"the export: {self.status(sink)}", is_drained, DRAIN_SECONDS_MAX, POLL_SECONDS)
        return max(heaps)

    def drain(self, sink: str, settings: Json) -> tuple[float, float]:
        """Exports the log with a temporary sink. Returns the seconds that this took, and the growth of the heap in MiB."""
        if settings["type"] in ("file", "kafka", "webhook"):
            settings = settings | {"value-types": LOAD_VALUE_TYPES}
        heap, start = self.heap_mib(), time.monotonic()
        self.api.post(f"/sinks/{sink}", settings)
        peak = self.until_drained(sink)
        seconds = time.monotonic() - start
        self.api.post(f"/sinks/{sink}/remove", {})
        return seconds, peak - heap


def lags(samples: Sequence[tuple[float, int, int]]) -> list[float]:
    """Computes the age of the oldest unacknowledged record at each sample: (time, sink's position, end of the log)."""
    ends = [end for _, _, end in samples]
    return [
        now - samples[bisect.bisect_right(ends, position)][0] if position < end else 0.0 for now, position, end in samples
    ]


def measure_lag(broker: SinkSystem, settings: Json, rate: int, seconds: float) -> Json:
    broker.api.post("/sinks/lag", settings | {"from": "now"})
    broker.load(rate, min(seconds, 1))
    broker.until_drained("lag")
    samples = []
    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(broker.load, rate, seconds)
        while not load.done():
            status = broker.status("lag")
            samples.append((time.monotonic(), status["nextPosition"], status["nextPosition"] + status["lagRecords"]))
            time.sleep(POLL_SECONDS)
    broker.until_drained("lag")
    broker.api.post("/sinks/lag/remove", {})
    ages = lags(samples)
    return {"load_per_s": load.result()["completed_per_s"], "lag_median_s": statistics.median(ages), "lag_max_s": max(ages)}


def export_backlog(broker: SinkSystem, directory: pathlib.Path, instances: int) -> Backlog:
    broker.drain("backlog", {"type": "file", "path": str(directory / "backlog"), "rotate-bytes": "64G"})
    (path,) = directory.glob("backlog/*/*.jsonl")
    with path.open("rb") as lines:
        return Backlog(path, sum(1 for _ in lines), instances)


def compare(broker: SinkSystem, target: Target, directory: pathlib.Path, options: argparse.Namespace) -> Json:
    fill_seconds = max(1, options.instances / LOAD_RATE_MAX)
    instances = broker.load(round(options.instances / fill_seconds), fill_seconds)["started"]
    _, memory_mib = broker.drain("warmup", target.settings("warmup"))
    backlog = export_backlog(broker, directory, instances)
    target.prepare(backlog)
    target.clear("warmup")
    writers: dict[str, Callable[[str], float]] = {
        "sink": lambda run: broker.drain(run, target.settings(run))[0],
        "loader": target.bulk_load,
    }
    rates: dict[str, dict[int, float]] = {name: {} for name in writers}
    for number in range(options.rounds):
        for name in sorted(writers, reverse=number % 2 == 1):
            rates[name][number] = instances / writers[name](f"{name}{number}")
            target.clear(f"{name}{number}")
    lag_rate = max(1, min(LOAD_RATE_MAX, round(statistics.median(rates["sink"].values()) / 2)))
    return {
        "instances": instances,
        "documents": backlog.documents,
        "bytes": backlog.path.stat().st_size,
        "sink_instances_per_s": list(rates["sink"].values()),
        "loader_instances_per_s": list(rates["loader"].values()),
        "ratio": in_turn.ratio(rates["sink"], rates["loader"], True),
        "memory_mib": memory_mib,
        **measure_lag(broker, target.settings("lag"), lag_rate, options.seconds),
    }


def report(result: Json) -> str:
    per_instance, number = result["documents"] / result["instances"], in_turn.number
    rows = [f"backlog: {result['instances']:,} instances, {result['documents']:,} events, {result['bytes'] / 1e6:,.0f} MB of JSON"]
    for name in ("sink", "loader"):
        rates = result[f"{name}_instances_per_s"]
        events = number(statistics.median(rates) * per_instance)
        rows.append(f"{name}: {in_turn.spread(rates)} instances per second, or {events} events per second")
    rows += [
        f"ratio: {result['ratio']:.2f} (goal: at least {RATE_RATIO_MIN})",
        f"lag at {number(result['load_per_s'])} instances per second: median {result['lag_median_s']:.2f} s, "
        f"maximum {result['lag_max_s']:.2f} s (goal: under {LAG_SECONDS_MAX:.0f} s)",
        f"peak memory of the sink: {result['memory_mib']:.1f} MiB",
    ]
    return "\n".join(rows)


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("it must be at least 1")
    return int(text)


def argument_parser(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tidemill", default=str(measuring.TARGET / "tidemill"), help="the binary")
    parser.add_argument("--directory", type=pathlib.Path, help="the parent of the temporary data directory")
    parser.add_argument("--out", type=pathlib.Path, help="append the result to this file as a line of JSON")
    parser.add_argument("--rounds", type=positive, default=3)
    parser.add_argument("--seconds", type=positive, default=5, help="the duration of a steady load")
    return parser


def main(target_type: type[Target], description: str | None) -> int:
    """Returns 1 if the sink misses a goal."""
    parser = argument_parser(description)
    parser.add_argument("--instances", type=positive, default=target_type.instances, help="the size of the backlog")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(dir=options.directory))).resolve()
        target = target_type(directory, stack)
        broker = stack.enter_context(contextlib.closing(SinkSystem("tidemill", options.tidemill, directory, target.history)))
        result = compare(broker, target, directory, options)
    print(report(result))
    measuring.keep(options, {"target": target_type.__name__, **result})
    return int(result["ratio"] < RATE_RATIO_MIN or result["lag_max_s"] >= LAG_SECONDS_MAX)
