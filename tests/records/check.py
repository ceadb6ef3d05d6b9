#!/usr/bin/env python3
"""Runs the scenarios against a fresh broker of one partition and compares with the golden streams.

    check.py [--io auto|uring|portable] [--out FOLDER] [--part 1/2] [scenario ...]

A part is every second scenario or so: they mostly wait, and parts run beside each other.

Scenarios that unsupported.txt names are driven as well; they have to differ. The next step of a scenario begins when the
stream is quiet for a moment. What differs is driven again on another broker, with other moments: a step that came too
early because the machine stood still comes in time then, and a real difference stays. The streams stay in FOLDER
(default: .cache/records) for a look (show.py).

The documents that a sink exports from the same runs are compared with the golden streams as well (exported.py).
"""

import argparse
import pathlib
import shutil
import subprocess
import sys

import compare
from drive import all_scenarios
from exported import export

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
sys.path.insert(0, str(ROOT / "tests" / "broker"))

from common import Broker  # noqa: E402

# Milliseconds of silence that end a step, in each attempt. Longer ones are too long for scenarios with short timers.
QUIET_MS = (100, 250, 600, 250, 250)
UNSUPPORTED = HERE / "unsupported.txt"


def drive(names, io, quiet_ms, folder):
    """Leaves a stream for each scenario that could be driven to its end."""
    with Broker(partitions=1, io=io) as broker:
        records = f"http://{broker.http}/records?partition=1&from={{from}}&wait_ms=200"
        command = [sys.executable, HERE / "drive.py", "--gateway", broker.grpc, "--rest", broker.http, "--records", records, "--out", folder,
                   "--raw", folder / "raw", "--quiet-ms", str(quiet_ms), *names]
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True)
        export(broker, names, folder)
        return [line for line in done.stdout.splitlines() if "FAILED" in line]


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--io", default="auto")
    parser.add_argument("--out", type=pathlib.Path, default=ROOT / ".cache" / "records")
    parser.add_argument("--part", default="1/1", metavar="NUMBER/COUNT")
    parser.add_argument("names", nargs="*", metavar="scenario")
    options = parser.parse_args()
    shutil.rmtree(options.out, ignore_errors=True)
    options.out.mkdir(parents=True)
    number, count = map(int, options.part.split("/"))
    names = (options.names or all_scenarios())[number - 1::count]
    unsupported = compare.read_unsupported(UNSUPPORTED, set(names) | set(all_scenarios()))
    exactly = argparse.Namespace(ignore=[], records_only=False)
    left = names
    for quiet_ms in QUIET_MS:
        failures = drive(left, options.io, quiet_ms, options.out)
        left = [name for name in left if name not in unsupported
                and not compare.agrees_quietly(name, compare.expected_stream(name), options.out, exactly)]
        if not left:
            break
        print(f"with {quiet_ms} ms between steps these differ: {' '.join(left)}", *failures, sep="\n", flush=True)
    command = [sys.executable, HERE / "compare.py", "--unsupported", UNSUPPORTED, options.out, *names]
    code = subprocess.run(command).returncode
    print("exported documents:", flush=True)
    supported = [name for name in names if name not in unsupported]
    command = [sys.executable, HERE / "compare.py", "--records-only", options.out / "exported", *supported]
    return (subprocess.run(command).returncode if supported else 0) or code


if __name__ == "__main__":
    sys.exit(main())
