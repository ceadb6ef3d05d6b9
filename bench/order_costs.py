"""Measures what an order costs a broker, for each kind of worker. `--cores` gives the broker the defaults of a larger host."""

import pathlib
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from tests.harness import Broker, eventually
from tests.harness.processes import read_proc, threads_of

WORKERS = ("stream", "poll", "rest")
COUNTERS = {
    "entries": "atomix_partition_raft_commit_index",
    "flushes": "tidemill_journal_writes_total",
    "bytes": "tidemill_journal_entry_bytes_total",
}


@dataclass(frozen=True)
class Case:
    """A broker's flags, and its clients. Half of the gRPC connections belong to workers."""

    flags: str
    worker: str
    connections: int = 2

    def load_flags(self, broker: Broker) -> list[object]:
        protocol = ["--rest", broker.rest] if self.worker == "rest" else ["--worker-mode", self.worker]
        return [*protocol, "--connections", self.connections // 2, "--workers", self.connections // 2]


def thread_usage(pid: int) -> dict[str, tuple[int, int]]:
    """The CPU time in nanoseconds and the voluntary context switches of each thread."""
    usage = {}
    for thread in threads_of(pid):
        schedule, status = (read_proc(pid, f"task/{thread}/{name}") for name in ("schedstat", "status"))
        if schedule and status:
            usage[thread] = int(schedule.split()[0]), int(status.split("\nvoluntary_ctxt_switches:")[1].split()[0])
    return usage


def wait_for_history(broker: Broker) -> None:
    broker.search_page("process-instances", {"filter": {"state": "ACTIVE"}, "page": {"limit": 1}})


def counters(broker: Broker) -> dict[str, float]:
    """The shards publish these once per second, so this waits until they include all written records."""
    records = broker.metric("zeebe_stream_processor_records_total", 'action="written"')
    eventually("current counters", lambda: broker.metric("zeebe_log_appender_last_appended_position") >= records)
    return {name: broker.metric(series) for name, series in COUNTERS.items()}


@contextmanager
def new_broker(binary: pathlib.Path, directory: pathlib.Path, flags: str, prefix: Sequence[str] = ()) -> Iterator[Broker]:
    with (tempfile.TemporaryDirectory(dir=directory) as data,
          Broker(partitions=None, flags=flags.split(), binary=binary, directory=pathlib.Path(data), prefix=prefix) as broker):
        yield broker


def measure(broker: Broker, case: Case, *load_flags: object) -> dict[str, float]:
    """Runs orders on a new broker. The costs are per order, and include the warm-up and the work that the history does afterwards."""
    wait_for_history(broker)
    idle_bytes, cpu_before, before = broker.resident_bytes(), broker.cpu_seconds(), thread_usage(broker.process.pid)
    report = broker.json("load", "--workload", "order", "--quiet", *case.load_flags(broker), *load_flags, timeout=None)
    if not report["ledger"]["exactly_once"]:
        raise RuntimeError(f"{case}: {report['ledger']}")
    wait_for_history(broker)
    orders, cpu, after = report["ledger"]["acknowledged"], broker.cpu_seconds() - cpu_before, thread_usage(broker.process.pid)
    times, wake_ups = ([used[field] - before.get(thread, (0, 0))[field] for thread, used in after.items()] for field in (0, 1))
    return {
        "per_second": report["completed_per_s"],
        **{name: count / orders for name, count in counters(broker).items()},
        "wake_ups": sum(wake_ups) / orders,
        "cpu_us": cpu * 1e6 / orders,
        "client_us": report["tool_cpu_us_per_instance"],
        "busiest_percent": 100 * max(times) / sum(times),
        "idle_mib": idle_bytes / (1 << 20),
    }
