"""Runs the scenarios against a fresh broker of one partition and compares with the golden streams.

  python -m tests.records.check [--io auto|uring|portable] [--out FOLDER] [--part 1/2] [scenario ...]

A part is every second scenario or so: they mostly wait, and parts run beside each other.

The scenarios in unsupported.txt must differ. The streams are kept in FOLDER (default: target/records) for show.py.

As in the recording of the golden streams, the next step starts when no record has arrived for a moment. If the driver
measures that the machine has stalled, the steps may have overlapped. Only then is a scenario that differs run again.

The documents that a sink exports from the same runs are compared with the golden streams as well (exported.py).
"""

import argparse
import json
import pathlib
import re
import shutil
import subprocess
import sys

from tests.harness import ROOT, Broker
from tests.records import compare
from tests.records.drive import SCENARIOS, all_scenarios
from tests.records.exported import export

HERE = pathlib.Path(__file__).resolve().parent


# Milliseconds of silence that end a step, in each attempt. Longer ones are too long for scenarios with short timers.
QUIET_MS = (100, 250, 600, 250, 250)
UNSUPPORTED = HERE / "unsupported.txt"
# A broker rejects their models. The engine's tests compare their streams, as those of versions that were deployed earlier.
REJECTED = {"condition_order", "mappings_ignored"}


def drive(names, io, quiet_ms, folder):
    """Writes the stream of each scenario that reaches its end. Returns the names of those that met a stall."""
    with Broker(partitions=1, io=io, flags=["--log-job-variables"]) as broker:
        records = f"http://{broker.http}/records?partition=1&from={{from}}&wait_ms=200"
        command = [sys.executable, "-m", "tests.records.drive", "--gateway", broker.grpc, "--rest", broker.http,
                   "--records", records, "--out", folder, "--raw", folder / "raw", "--quiet-ms", str(quiet_ms), *names]
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True)
        export(broker, names, folder)
        for line in re.findall(r".*: (?:FAILED|STALLED).*", done.stdout):
            print(line, flush=True)
        return re.findall(r"^(\S+): STALLED", done.stdout, re.MULTILINE)


def groups(names):
    """Scenarios share a broker, unless they leave a message that would expire in the stream of a later one."""

    def leaves_message(name):
        steps = json.loads((SCENARIOS / f"{name}.json").read_text())["steps"]
        return any(0 < step.get("ttl_ms", 0) < 3_600_000 for step in steps)

    shared = [name for name in names if not leaves_message(name)]
    return [shared] * bool(shared) + [[name] for name in names if name not in shared]


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--io", default="auto")
    parser.add_argument("--out", type=pathlib.Path, default=ROOT / "target" / "records")
    parser.add_argument("--part", default="1/1", metavar="NUMBER/COUNT")
    parser.add_argument("names", nargs="*", metavar="scenario")
    options = parser.parse_args()
    shutil.rmtree(options.out, ignore_errors=True)
    options.out.mkdir(parents=True)
    number, count = map(int, options.part.split("/"))
    names = (options.names or [name for name in all_scenarios() if name not in REJECTED])[number - 1::count]
    unsupported = compare.read_unsupported(UNSUPPORTED, set(names) | set(all_scenarios()))
    exactly = argparse.Namespace(ignore=[], records_only=False)
    left = names
    for quiet_ms in QUIET_MS:
        stalled = [name for group in groups(left) for name in drive(group, options.io, quiet_ms, options.out)]
        left = [name for name in stalled if name not in unsupported
                and not compare.agrees_quietly(name, compare.expected_stream(name), options.out, exactly)]
        if not left:
            break
        print(f"with {quiet_ms} ms between steps these stalled and differ: {' '.join(left)}", flush=True)
    command = [sys.executable, "-m", "tests.records.compare", "--unsupported", UNSUPPORTED, options.out, *names]
    code = subprocess.run(command).returncode
    print("exported documents:", flush=True)
    supported = [name for name in names if name not in unsupported]
    command = [sys.executable, "-m", "tests.records.compare", "--records-only", options.out / "exported", *supported]
    return (subprocess.run(command).returncode if supported else 0) or code


if __name__ == "__main__":
    sys.exit(main())
