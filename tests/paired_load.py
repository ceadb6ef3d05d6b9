"""Measures two binaries of Tidemill side by side: same machine, same hour, same load tool, rounds in turn.

  python -m tests.paired_load --other BEFORE/tidemill [--tidemill target/release/tidemill] [--rounds 5] [point ...]

Points: straight, one_task, ten_tasks (at --concurrency in flight), one_at_a_time (one_task, one in flight),
open (one_task at --rate) and order (the order workload at --concurrency).
In each round every point runs against both brokers, and which one comes first changes
from round to round. The broker that is not measured is stopped with SIGSTOP meanwhile, so that it takes no
processor time. Printed are medians with the range over the rounds, and the median of the rounds' ratios; what is
better than 1 is better for --tidemill. Without --other one binary is measured alone.

What a setting costs is measured with one binary for both:

  python -m tests.paired_load --other target/release/tidemill --other-settings "--history off" one_task
  python -m tests.paired_load --other target/release/tidemill --login one_task

So is REST beside gRPC, with polls for jobs on both sides, because REST has no streams:

  python -m tests.paired_load --other target/release/tidemill --by-rest --worker-mode poll open
"""

import argparse
import json
import pathlib
import shlex
import sys
import tempfile

from bench import in_turn
from bench.loaded_broker import LoadedBroker
from tests.harness import ROOT

POINTS = ["straight", "one_task", "ten_tasks", "one_at_a_time", "open", "order"]
HEAD = (
    '<?xml version="1.0" encoding="UTF-8"?>\n<bpmn:definitions '
    'xmlns:bpmn="http://www.omg.org/spec/BPMN/20100524/MODEL" '
    'xmlns:zeebe="http://camunda.org/schema/zeebe/1.0" '
    'targetNamespace="http://bpmn.io/schema/bpmn">\n'
)


def chain_of_tasks(count):
    """A process of `count` service tasks of type "bench" in a row."""
    ids = ["start", *[f"task_{n}" for n in range(count)], "end"]
    kinds = ["startEvent", *["serviceTask"] * count, "endEvent"]
    work = '<bpmn:extensionElements><zeebe:taskDefinition type="bench" /></bpmn:extensionElements>'
    body = ""
    for index, (kind, element) in enumerate(zip(kinds, ids)):
        inner = work if kind == "serviceTask" else ""
        inner += f"<bpmn:incoming>flow_{index - 1}</bpmn:incoming>" if index > 0 else ""
        inner += f"<bpmn:outgoing>flow_{index}</bpmn:outgoing>" if index + 1 < len(ids) else ""
        body += f'<bpmn:{kind} id="{element}">{inner}</bpmn:{kind}>\n'
    for index, (source, target) in enumerate(zip(ids, ids[1:])):
        body += f'<bpmn:sequenceFlow id="flow_{index}" sourceRef="{source}" targetRef="{target}" />\n'
    process = f'<bpmn:process id="tasks_{count}" isExecutable="true">\n{body}</bpmn:process>\n'
    return f"{HEAD}{process}</bpmn:definitions>\n"


def point_flags(point, arguments, folder):
    """Flags of the load tool for one load point."""
    if point == "order":
        return ["--workload", "order", "--worker-mode", arguments.worker_mode, "--concurrency", arguments.concurrency]
    tasks = {"straight": 0, "ten_tasks": 10}.get(point, 1)
    file = folder / f"tasks_{tasks}.bpmn"
    file.write_text(chain_of_tasks(tasks), encoding="utf-8")
    flags = ["--bpmn", file, "--worker-mode", "none" if tasks == 0 else arguments.worker_mode]
    if arguments.variables:
        flags += ["--variables", arguments.variables]
    if point == "open":
        return flags + ["--mode", "open", "--rate", arguments.rate]
    in_flight = 1 if point == "one_at_a_time" else arguments.concurrency
    return flags + ["--mode", "closed", "--concurrency", in_flight]


def measure(broker, flags, seconds, arguments):
    timing = ["--duration", seconds, "--warmup", arguments.warmup]
    rest = ["--rest", f"http://{broker.rest}"] if arguments.by_rest and broker.name == "tidemill" else []
    return broker.under_load(arguments.tidemill, *timing, *flags, *rest)


def parse_arguments():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--tidemill", default=str(ROOT / "target/release/tidemill"), help="the binary")
    parser.add_argument("--other", help="a binary to compare it with")
    parser.add_argument("--settings", default="", help="more flags for the broker of --tidemill")
    parser.add_argument("--other-settings", default="", help="more flags for the broker of --other")
    parser.add_argument("--login", action="store_true", help="TLS and a basic login for the broker of --tidemill")
    parser.add_argument("--by-rest", action="store_true", help="load the broker of --tidemill by REST")
    parser.add_argument("--partitions", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--duration", type=float, default=10, help="seconds per measurement")
    parser.add_argument("--warmup", type=float, default=3, help="seconds of load before each measurement")
    parser.add_argument(
        "--first-warmup", type=float, default=3, help="seconds of one_task before the first round"
    )
    parser.add_argument("--concurrency", type=int, default=64)
    parser.add_argument("--rate", type=float, default=50)
    parser.add_argument("--worker-mode", default="stream", choices=["stream", "poll"])
    parser.add_argument("--variables", help="JSON file with the variables of each instance")
    parser.add_argument("--out", help="append each result here as a line of JSON")
    parser.add_argument("points", nargs="*", default=POINTS[:-1])
    return parser.parse_args()


def run_rounds(brokers, arguments, folder):
    results = []
    for _, _, broker in in_turn.rounds(brokers, [None], 1):
        measure(broker, point_flags("one_task", arguments, folder), arguments.first_warmup, arguments)
    for number, point, broker in in_turn.rounds(brokers, arguments.points, arguments.rounds):
        result = measure(broker, point_flags(point, arguments, folder), arguments.duration, arguments)
        results.append({**result, "point": point, "system": broker.name, "round": number})
        print(f"round {number} {point} {broker.name}: {result['completed_per_s']:.1f}/s", file=sys.stderr)
        if arguments.out:
            with open(arguments.out, "a", encoding="utf-8") as out:
                out.write(json.dumps(results[-1]) + "\n")
    return results


def main():
    arguments = parse_arguments()
    if not pathlib.Path(arguments.tidemill).exists():
        raise SystemExit(
            f"no binary at {arguments.tidemill}: build it (./build) or give --tidemill"
        )
    if unknown := set(arguments.points) - set(POINTS):
        raise SystemExit(f"unknown points: {', '.join(sorted(unknown))}")
    partitions = ["--partitions", str(arguments.partitions)]
    with tempfile.TemporaryDirectory(prefix="paired-load-") as name:
        folder, brokers = pathlib.Path(name), []
        try:
            settings, more = [*partitions, *shlex.split(arguments.settings)], {}
            if arguments.login:
                more = {"tls": True, "users": {"ann": "--role admin"}}
            brokers.append(LoadedBroker("tidemill", arguments.tidemill, folder, settings, **more))
            if arguments.other:
                brokers.append(LoadedBroker("other", arguments.other, folder, partitions + shlex.split(arguments.other_settings)))
            results = run_rounds(brokers, arguments, folder)
        finally:
            for broker in brokers:
                broker.end()
    print(in_turn.table(results, arguments.points, [broker.name for broker in brokers], in_turn.figures("instances")))
    return 0


if __name__ == "__main__":
    sys.exit(main())
