"""Measures the throughput of a broker that is restricted to a number of CPUs."""

import json
import os
import pathlib
import subprocess
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from bench import order_costs

IN_FLIGHT_PER_GENERATOR = 64
CORES_PER_GENERATOR = 3


def available_cpus() -> list[int]:
    """One CPU of each physical core. SMT siblings are used only if there is a single core."""
    cpus = sorted(os.sched_getaffinity(0))
    cores: dict[str, int] = {}
    for cpu in cpus:
        siblings = pathlib.Path(f"/sys/devices/system/cpu/cpu{cpu}/topology/thread_siblings_list")
        cores.setdefault(siblings.read_text() if siblings.exists() else str(cpu), cpu)
    return list(cores.values()) if len(cores) > 1 else cpus


def core_counts(highest: int) -> list[int]:
    """The powers of two, and the highest count."""
    return sorted({highest, *(1 << power for power in range(highest.bit_length()))})


def split(cpus: Sequence[int], cores: int) -> tuple[Sequence[int], Sequence[int]]:
    """The CPUs of the broker and of its clients. They share all CPUs if fewer than a third would remain for the clients."""
    return cpus[:cores], cpus[cores:] if 2 * len(cpus[cores:]) >= cores else cpus


def pinned(cpus: Sequence[int]) -> list[str]:
    return ["taskset", "--cpu-list", ",".join(map(str, cpus))]


def measure(binary: pathlib.Path, directory: pathlib.Path, worker: str, cores: int, seconds: float) -> dict[str, float]:
    """Runs orders on a new broker with the default settings for its CPUs, including the history."""
    broker_cpus, client_cpus = split(available_cpus(), cores)
    generators = -(-cores // CORES_PER_GENERATOR)
    with order_costs.new_broker(binary, directory, "", pinned(broker_cpus)) as broker:
        # The generators complete each other's jobs. Those held by one that exits must time out soon.
        command = [*pinned(client_cpus), binary, "load", "--address", broker.grpc, "--workload", "order",
                   *order_costs.Case("", worker, 4).load_flags(broker), "--concurrency", IN_FLIGHT_PER_GENERATOR,
                   "--warmup", seconds / 2, "--duration", seconds, "--job-timeout", 5, "--output=json", "--quiet"]
        cpu_before = broker.cpu_seconds()
        with ThreadPoolExecutor(generators) as pool:
            reports = list(pool.map(lambda _: json.loads(subprocess.check_output(list(map(str, command))))["data"], range(generators)))
        order_costs.wait_for_history(broker)
        cpu = broker.cpu_seconds() - cpu_before
    if not all(report["ledger"]["exactly_once"] for report in reports):
        raise RuntimeError(f"{worker} on {cores} cores: {[report['ledger'] for report in reports]}")
    return {
        "per_second": sum(report["completed_per_s"] for report in reports),
        "p50_ms": max(report["latency_ms"].get("p50") or 0 for report in reports),
        "cpu_us": cpu * 1e6 / sum(report["ledger"]["acknowledged"] for report in reports),
        "client_percent": 100 * sum(report["tool_cpu_s"] / report["seconds"] for report in reports) / min(generators, len(client_cpus)),
    }
