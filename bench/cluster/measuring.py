"""Shared parts of the cluster measurements: paths, a Tidemill cluster, the load tool, and metrics of brokers."""
import contextlib
import json
import os
import pathlib
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / folder) for folder in ("", "bench", "bench/engines")]
sys.dont_write_bytecode = True

import in_turn  # noqa: E402
import programs  # noqa: E402

from tests.harness import Cluster  # noqa: E402

TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "release"


def add_options(parser):
    parser.add_argument("--tidemill", default=str(TARGET / "tidemill"), help="the binary")
    parser.add_argument("--peers", type=pathlib.Path, default=programs.FOLDER,
                        help="what bench/engines/install has filled with other systems [default: target/peers]")
    parser.add_argument("--directory", type=pathlib.Path, help="where data goes [default: a temporary folder]")
    parser.add_argument("--prefix", default="", help="command in front of each measured run, such as one that "
                        "pauses what else the machine does")
    parser.add_argument("--out", type=pathlib.Path, help="append each result here as a line of JSON")


@contextlib.contextmanager
def folder_of(options):
    if options.directory:
        options.directory.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="cluster-bench-", dir=options.directory) as name:
        yield pathlib.Path(name)


def our_cluster(folder, options, **more):
    folder.mkdir(parents=True, exist_ok=True)
    return Cluster(directory=folder, binary=options.tidemill, **more)


def terms(broker):
    return {row["partition"]: row["term"] for row in broker.get("/cluster")["partitions"]}


def measured(options, command, **more):
    return in_turn.measured([*options.prefix.split(), *command], **more)


def keep(options, line):
    if options.out:
        with open(options.out, "a", encoding="utf-8") as out:
            out.write(json.dumps(line) + "\n")


def stage_buckets(broker, stage, partition=None):
    """A histogram of a stage of command processing: bucket bounds in ms to counts, for one partition or all of a
    broker."""
    counts = {}
    for one in broker.get("/stages")["partitions"]:
        if partition in (None, one["partition"]):
            for bound_ns, count in one["stages"][stage]:
                counts[bound_ns / 1e6] = counts.get(bound_ns / 1e6, 0) + count
    return counts


def percentile_of(before, after, share):
    """The percentile in milliseconds (2% precision) of what was counted between two readings; None without any
    count."""
    counts = sorted((bound, count - before.get(bound, 0)) for bound, count in after.items())
    goal, seen = share * sum(count for _, count in counts), 0
    for bound, count in counts:
        seen += count
        if count and seen >= goal:
            return bound
    return None
