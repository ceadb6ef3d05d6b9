#!/usr/bin/env python3
"""Measures instances that last twelve seconds: five tasks with three-second timers between them, and ten small variables.

    bench/lasting.py [--other BINARY] [--offered 9000] [--settings "--history off"]

Each round overloads a new broker, and then measures searches at 70% of the rate that it has sustained. With `--other`, the two
binaries take turns. The load generator is always that of `--tidemill`.
"""
import argparse
import importlib
import json
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path += [str(ROOT), str(ROOT / "bench")]
loaded_broker: Any = importlib.import_module("loaded_broker")

TASK_COUNT, PAUSE_SECONDS, WINDOW_SECONDS = 5, 3, 10
# The first instances complete during this time.
WARMUP_SECONDS = (TASK_COUNT - 1) * PAUSE_SECONDS + 1
SEARCH_LOAD = 0.7


def write_files(folder: pathlib.Path, pause_seconds: int, variables: str) -> list[object]:
    """Writes the process and its variables. Returns the options of `tidemill load` that name them."""
    task = '<serviceTask id="{}"><extensionElements><zeebe:taskDefinition type="bench"/></extensionElements></serviceTask>'
    timer = f"<timerEventDefinition><timeDuration>PT{pause_seconds}S</timeDuration></timerEventDefinition>"
    elements = {"start": '<startEvent id="{}"/>'}
    for number in range(TASK_COUNT):
        if number:
            elements[f"pause{number}"] = f'<intermediateCatchEvent id="{{}}">{timer}</intermediateCatchEvent>'
        elements[f"task{number}"] = task
    elements["end"] = '<endEvent id="{}"/>'
    ids = list(elements)
    content = [text.format(name) for name, text in elements.items()]
    content += [f'<sequenceFlow id="to_{target}" sourceRef="{source}" targetRef="{target}"/>' for source, target in zip(ids, ids[1:])]
    (folder / "lasting.bpmn").write_text(
        '<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0" '
        f'id="d" targetNamespace="t"><process id="lasting" isExecutable="true">{"".join(content)}</process></definitions>'
    )
    (folder / "variables.json").write_text(variables)
    return ["--bpmn", folder / "lasting.bpmn", "--variables", folder / "variables.json"]


def write_workload(folder: pathlib.Path) -> list[object]:
    """Returns the options of `tidemill load`."""
    files = write_files(folder, PAUSE_SECONDS, json.dumps({f"field{number}": f"value {number}" for number in range(10)}))
    return [*files, "--create-only", "--mode", "open", "--concurrency", 512, "--warmup", WARMUP_SECONDS]


def overload(system: Any, options: argparse.Namespace, flags: list[object]) -> list[float]:
    """The completed jobs per second in each window after the warm-up."""

    def sample() -> tuple[float, float]:
        return system.broker.metric("zeebe_job_events_total", 'action="completed"'), time.monotonic()

    command = [options.tidemill, "load", "--quiet", "--address", system.address, *flags, "--rate", options.offered, "--duration", 3600]
    system.clients.append(subprocess.Popen([str(word) for word in command], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
    time.sleep(WARMUP_SECONDS)
    samples = [sample()]
    for _ in range(options.windows):
        time.sleep(WINDOW_SECONDS)
        samples.append(sample())
    return [(after[0] - before[0]) / (after[1] - before[1]) for before, after in zip(samples, samples[1:])]


def measure(binary: pathlib.Path, options: argparse.Namespace) -> dict[str, float]:
    with tempfile.TemporaryDirectory(dir=options.directory) as name:
        folder, settings = pathlib.Path(name), options.settings.split()
        flags, system = write_workload(folder), loaded_broker.LoadedBroker("overload", binary, folder, settings)
        try:
            windows = overload(system, options, flags)
        finally:
            system.signal(9)
            system.end()
        rate = statistics.mean(windows) / TASK_COUNT
        result = {"instances per second": rate, "lowest window / highest": min(windows) / max(windows)}
        if options.search_seconds:
            system = loaded_broker.LoadedBroker("searches", binary, folder, settings)
            try:
                load = ["--rate", SEARCH_LOAD * rate, "--duration", options.search_seconds, "--search", system.http]
                report = system.under_load(options.tidemill, *flags, *load)
            finally:
                system.end()
            errors = report["ledger"]["errors"]
            result |= {f"search {name} (ms)": report["search_latency_ms"][name] for name in ("p50", "p99")}
            result["failed or stale searches"] = sum(count for kind, count in errors.items() if kind.startswith("search"))
        return result


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tidemill", type=pathlib.Path, default=ROOT / "target/release/tidemill", help="the binary to measure")
    parser.add_argument("--other", type=pathlib.Path, help="a binary to compare with")
    parser.add_argument("--settings", default="", help="options for `tidemill start`")
    parser.add_argument("--offered", type=float, default=9000, help="instances per second during the overload")
    parser.add_argument("--windows", type=int, default=4, help=f"duration of the overload, in windows of {WINDOW_SECONDS} s")
    parser.add_argument("--search-seconds", type=float, default=20, help="duration of the searches; 0 skips them")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--directory", type=pathlib.Path, help="directory for temporary data")
    options = parser.parse_args()
    binaries = [options.tidemill, *filter(None, [options.other])]
    results: list[list[dict[str, float]]] = [[] for _ in binaries]
    for number in range(options.rounds):
        for at in sorted(range(len(binaries)), reverse=number % 2 == 1):
            results[at].append(measure(binaries[at], options))
            print(f"round {number}, {binaries[at]}: {results[at][-1]}", file=sys.stderr, flush=True)
    for figure in results[0][0]:
        columns = [[result[figure] for result in own] for own in results]
        cells = [f"{statistics.median(values):.2f} ({min(values):.2f} to {max(values):.2f})" for values in columns]
        if options.other and all(columns[1]):
            cells.append(f"ratio {statistics.median(own / other for own, other in zip(*columns)):.2f}")
        print(f"{figure}: {', '.join(cells)}")


if __name__ == "__main__":
    main()
