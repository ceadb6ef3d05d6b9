#!/usr/bin/env python3
"""Measures `tidemill check`, `test` and `replay`.

    bench/analysis.py check --models DIRECTORY   100 BPMN files from that directory
    bench/analysis.py test                       10,000 cases of the expense process
    bench/analysis.py replay                     the orders that a broker with the default settings has just run
"""
import argparse
import json
import os
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
from tests.harness import ROOT, Broker, same  # noqa: E402


def measure(command: list[Any], rounds: int, environment: dict[str, str] | None = None) -> tuple[float, int, Any]:
    """The median time in seconds, the peak memory in MiB, and the last result."""
    times, peak = [], 0
    for _ in range(rounds):
        with tempfile.TemporaryFile() as out:
            start = time.monotonic()
            process = subprocess.Popen([*map(str, command), "--output=json"], stdout=out, stderr=subprocess.DEVNULL, env=environment)
            peak = max(peak, os.wait4(process.pid, 0)[2].ru_maxrss >> 10)
            times.append(time.monotonic() - start)
            out.seek(0)
            result = json.load(out)["data"]
    return statistics.median(times), peak, result


def check(arguments: argparse.Namespace, _: pathlib.Path) -> None:
    files = sorted(pathlib.Path(arguments.models).rglob("*.bpmn"))
    chosen = [files[number * len(files) // 100] for number in range(100)]
    seconds, _peak, result = measure([arguments.tidemill, "check", *chosen], arguments.rounds)
    print(f"{result['fileCount']} files, {sum(it.stat().st_size for it in chosen) >> 10} KiB: {seconds:.3f} s")


def test(arguments: argparse.Namespace, folder: pathlib.Path) -> None:
    process = {"processDefinitionId": "expense"}
    cases = [{"name": str(amount), "instructions": [
        {"type": "MOCK_JOB_WORKER_COMPLETE_JOB", "jobType": "notify"},
        {"type": "CREATE_PROCESS_INSTANCE", "processDefinitionSelector": process,
         "variables": {"employee": "E-1042", "category": "travel", "amount": amount}},
        {"type": "INCREASE_TIME", "duration": "P3D"},
        {"type": "COMPLETE_USER_TASK", "userTaskSelector": {"elementId": "review"}, "variables": {"approved": True}},
        {"type": "COMPLETE_JOB", "jobSelector": {"jobType": "reimburse"}},
        {"type": "ASSERT_PROCESS_INSTANCE", "processInstanceSelector": process, "state": "IS_COMPLETED"},
    ]} for amount in range(1000, 11_000)]
    (folder / "expense.test.json").write_text(json.dumps({"testCases": cases}), encoding="utf-8")
    seconds, _, result = measure([arguments.tidemill, "test", ROOT / "examples/models", folder], arguments.rounds)
    same([case["failure"] for case in result["cases"]], [None] * len(cases))
    print(f"{len(cases) / seconds:,.0f} cases per second")


def replay(arguments: argparse.Namespace, folder: pathlib.Path) -> None:
    def load() -> None:
        text = broker.run("load", "--workload", "order", "--concurrency", 64, "--duration", arguments.seconds).stdout
        print("broker:", *re.findall(r"[\d,]+ instances/s", text))

    def report(name: str, *source: object) -> None:
        seconds, peak, result = measure([arguments.tidemill, "replay", *source], arguments.rounds, broker.client_environment())
        same(result["groups"], [])
        print(f"replay of {result['same']} from {name}: {result['same'] / seconds:,.0f} orders per second, {peak} MiB")

    with Broker(partitions=None, binary=arguments.tidemill, directory=folder) as broker:
        for _ in range(2):
            load()
            report("the broker")
        files = folder / "export"
        files.mkdir()
        for partition in broker.topics()["default"]:
            with (files / f"{partition}.jsonl").open("w", encoding="utf-8") as out:
                position = 0
                while lines := broker.record_page(partition, position):
                    out.writelines(f"{line}\n" for line in lines if '"recordType":"EVENT"' in line)
                    position = json.loads(lines[-1])["position"] + 1
        report("files", "--records", files)


def main() -> None:
    parts = {"check": check, "test": test, "replay": replay}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("part", choices=parts)
    parser.add_argument("--tidemill", default=ROOT / "target/release/tidemill", help="the binary")
    parser.add_argument("--models", default=ROOT / "tests/records/scenarios")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=3)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="tidemill-bench-") as folder:
        parts[arguments.part](arguments, pathlib.Path(folder))


if __name__ == "__main__":
    main()
