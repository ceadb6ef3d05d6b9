#!/usr/bin/env python3
"""Durable appends of small records to three replicas on loopback, compared with etcd and NATS JetStream (sync always).

    bench/cluster/replicated.py [--rounds 3] [--seconds 3] [--in-flight 1,64,1024]

Each system is three processes that share this machine and its disk with the client. The systems take turns in rounds, in
rotating order, and stand still meanwhile. A record for Tidemill is a command with the given size of variables, from a
client that speaks the brokers' protocol (`tidemill bench replicated`). It becomes one entry of the log, and is answered
when a majority has it on disk. By default the engine does next to nothing with it, to measure the log itself; with
--record message it is a published message without a subscriber. For etcd it is a Put and for NATS a Publish;
bench/engines/install fetches both. The script prints records per second, p50, p99, and ratios within rounds.

Then it measures the commit alone, with one record in flight: the p50 in the leader, from the entry's last byte in the
write buffer until a majority has it. It is compared with its lower bound, in turns of a quarter of a second: the second
fastest of three simultaneous raw durable writes, plus a round trip over loopback.
"""
import argparse
import contextlib
import sys

import measuring
import peers
from measuring import in_turn


class Ours(in_turn.System):
    """Brokers with a copy of one partition each. The client of `tidemill bench replicated` is the last member."""

    name = "tidemill"

    def __init__(self, folder, options, replicas=3):
        super().__init__()
        self.folder, self.options, self.replicas, self.runs = folder, options, replicas, 0
        self.cluster = measuring.our_cluster(folder / self.name, options, size=replicas + 1, partitions=1,
                                             replicas=replicas)
        self.cluster.__enter__()
        # A broker bootstraps only after it has met another one. Then the client takes the place of the last broker.
        self.cluster.brokers[-1].stop()
        self.servers = [broker.process for broker in self.cluster.brokers[:replicas]]

    def go_on(self):
        super().go_on()
        self.cluster.wait_for_leaders()

    def end(self):
        self.cluster.__exit__(None, None, None)

    def append(self, in_flight, warmup, seconds, *more):
        self.runs += 1
        folder = self.folder / f"client-{self.runs}"
        folder.mkdir()
        *brokers, client = (broker.membership["--peer-addr"] for broker in self.cluster.brokers)
        command = [self.options.tidemill, "bench", "replicated", "--contact-points", ",".join(brokers), "--peer-addr",
                   client, "--directory", folder, "--bytes", self.options.bytes, "--record", self.options.record,
                   "--in-flight", in_flight, "--seconds", seconds, "--warmup", warmup, "--output=json", *more]
        report = measuring.measured(self.options, command, attempts=3)[-1]
        appends, *floor = report["rows"]
        latencies = {f"{name}_us": appends["latency_us"][name] for name in ("p50", "p99")}
        if floor:
            latencies["floor_p50_us"] = floor[0]["latency_us"]["p50"]
        return {**report["counts"][0], **latencies, "records_per_s": appends["per_second"], "machine_busy": report["machine_busy"]}

    def load(self, _mode, in_flight, warmup, seconds, *more):
        """A report with the keys in the data of `tidemill load --output json`."""
        line = self.accounted(lambda: self.append(in_flight, warmup, seconds, *more))
        latency = {"p50": line["p50_us"] / 1000, "p99": line["p99_us"] / 1000}
        # It does not tell how many records the warm-up had.
        started = line["records"] + line["records_per_s"] * warmup
        return {**line, "completed": line["records"], "completed_per_s": line["records_per_s"], "latency_ms": latency,
                "started": started}


def run_rounds(systems, options):
    lines = []
    for number, in_flight, system in in_turn.rounds(systems, options.in_flight, options.rounds):
        line = system.load("closed", in_flight, options.warmup, options.seconds)
        line.update(system=system.name, round=number, point=in_flight)
        lines.append(line)
        measuring.keep(options, line)
        print(f"round {number} {system.name:9} {in_flight:5} in flight: {line['completed_per_s']:9.0f}/s, "
              f"p50 {line['latency_ms']['p50']:.2f} ms, {line['errors']} errors, machine {line['machine_busy']:.0%} busy",
              file=sys.stderr, flush=True)
    return lines


def commit_and_floor(ours, options):
    """The p50 of a commit in the leader, compared with its lower bound, in rounds."""
    ours.go_on()
    ratios = []
    for number in range(options.rounds):
        leader = ours.cluster.leader()
        before = measuring.stage_buckets(leader, "committed", 1)
        line = ours.append(1, 0.5, options.seconds, "--floor")
        if ours.cluster.leader() is not leader:
            print(f"round {number}: another broker leads now; left out")
            continue
        commit = measuring.percentile_of(before, measuring.stage_buckets(leader, "committed", 1), 0.5)
        floor = line["floor_p50_us"] / 1000
        ratios.append(commit / floor)
        line.update(system="commit", round=number, commit_p50_ms=commit, ratio=commit / floor)
        measuring.keep(options, line)
        print(f"round {number}: commit p50 {commit:.3f} ms, floor p50 {floor:.3f} ms, ratio {commit / floor:.2f}; "
              f"the client's p50 {line['p50_us'] / 1000:.3f} ms; machine {line['machine_busy']:.0%} busy", flush=True)
    if ratios:
        print(f"commit p50 to its floor: {in_turn.spread(ratios)}")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    measuring.add_options(parser)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3, help="of each cell")
    parser.add_argument("--warmup", type=float, default=1, help="seconds before each cell")
    parser.add_argument("--bytes", type=int, default=256)
    parser.add_argument("--record", choices=["append", "message"], default="append", help="what ours is sent")
    parser.add_argument("--in-flight", type=lambda text: [int(word) for word in text.split(",")],
                        default=[1, 64, 1024])
    parser.add_argument("--only", choices=["append", "commit", "alone"],
                        help="appends only, commits only, or appends of ours only")
    options = parser.parse_args()
    kinds = [Ours, *(peers.available(options) if options.only in (None, "append") else [])]
    with measuring.folder_of(options) as folder, contextlib.ExitStack() as stack:
        systems = []
        for kind in kinds:
            systems.append(kind(folder, options))
            stack.callback(systems[-1].end)
        ours = systems[0]
        if options.only != "commit":
            lines, names = run_rounds(systems, options), [system.name for system in systems]
            print(f"\n{options.bytes} B, three replicas, durable on a majority; median (range) of {options.rounds} rounds\n")
            print(in_turn.table(lines, options.in_flight, names, in_turn.figures("records")))
        if options.only in (None, "commit"):
            commit_and_floor(ours, options)


if __name__ == "__main__":
    main()
