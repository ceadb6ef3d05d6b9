#!/usr/bin/env python3
"""Load on a cluster over distant sites: the brokers are 35 ms apart, and each of them has a copy of every partition.

    bench/cluster/distant.py [--minutes 5] [--rate 500] [--delay-ms 35] [--brokers 4] [--partitions 24] [--copies 4]

Brokers are processes on this machine. They reach each other through `delay-proxy` (cargo build --release -p
tidemill-bench --bin delay-proxy), which delays all bytes by a fixed time in each direction. The leaders are rebalanced
first. The load creates instances of a process with one service task at a fixed rate and waits for their results. It
uses all gateways in turn, and each gateway has a worker. The script prints:
- the latency of an instance for the client (p50, p99), from the time at which it was due;
- the latency of a commit in the leader: from the entry in the write buffer until a majority has it;
- the execution time of an instance in its leader, in milliseconds and in commits: from the timestamp of its creation to
  that of its completion in the log (of one partition per leader), plus one commit;
- elections: the increase of the partitions' terms, and the brokers' log lines about elections.

The exit code is 0 if all instances completed exactly once, the p99 is below a second, the p50 of the execution is at
most three commits, and there was no election.
"""
import argparse
import json
import pathlib
import subprocess
import sys

import measuring

from tests.cluster.records import Replica
from tests.harness import free_address, same
from tests.harness.networks import Loopback


class Distant(Loopback):
    def __init__(self, size, delay_ms, proxy):
        self.size, self.delay_ms, self.proxy_path, self.proxy = size, delay_ms, proxy, None
        addresses = [free_address() for _ in range(4 * self.size)]
        self.rows = [tuple(addresses[4 * node : 4 * node + 4]) for node in range(self.size)]

    def __enter__(self):
        words = [f"{proxy}={peer}" for _, _, peer, proxy in self.rows]
        self.proxy = subprocess.Popen([self.proxy_path, str(self.delay_ms), *words], stdout=subprocess.PIPE, text=True)
        assert self.proxy.stdout.readline().strip() == "ready", "delay-proxy does not listen"
        return self

    def __exit__(self, *_):
        self.proxy.kill()
        self.proxy.wait()

    def addresses(self, node):
        grpc, http, peer, _ = self.rows[node]
        return [grpc, http, free_address(), peer]

    def advertised(self, peer):
        return next(row[3] for row in self.rows if row[2] == peer)


class Execution:
    """Execution times of instances in milliseconds, from the timestamps of their creation and completion records."""

    def __init__(self):
        self.begun, self.times_ms = {}, []

    def each(self, line):
        if '"ELEMENT_ACTIVATING"' not in line and '"ELEMENT_COMPLETED"' not in line or '"PROCESS"' not in line:
            return
        record = json.loads(line)
        if record["recordType"] != "EVENT" or record["value"].get("bpmnElementType") != "PROCESS":
            return
        if record["intent"] == "ELEMENT_ACTIVATING":
            self.begun[record["key"]] = record["timestamp"]
        elif record["key"] in self.begun:
            self.times_ms.append(record["timestamp"] - self.begun.pop(record["key"]))

    def percentile(self, share):
        times = sorted(self.times_ms)
        return times[min(len(times) - 1, int(len(times) * share))]


def rebalance(cluster):
    wanted = {partition: (partition - 1) % cluster.size for partition in range(1, cluster.partitions + 1)}
    cluster.wait_until_healthy()
    cluster.brokers[0].run("cluster", "rebalance")
    same(cluster.wait_for_leaders(), wanted)


def terms(cluster):
    return measuring.terms(cluster.brokers[0])


def run(cluster, options):
    rebalance(cluster)
    # Not measured: deployment, connections, and a warm-up of all partitions.
    addresses = ",".join(broker.grpc for broker in cluster.brokers)
    base = [options.tidemill, "load", "--address", addresses, "--connections", cluster.size, "--workers", cluster.size,
            "--mode", "open", "--rate", options.rate, "--concurrency", 8192, "--request-timeout", 30, "--output=json",
            "--quiet"]
    measuring.measured(argparse.Namespace(prefix=""), [*base, "--duration", 5, "--warmup", 5])
    rebalance(cluster)
    executions = Execution()
    # One partition per leader.
    copies = [Replica(broker, broker.node + 1, each=executions.each) for broker in cluster.brokers]
    for copy in copies:
        copy.read()
    executions.begun, executions.times_ms = {}, []
    term_before = terms(cluster)
    before = [measuring.stage_buckets(broker, "committed") for broker in cluster.brokers]
    seconds = options.minutes * 60
    (line,) = measuring.measured(options, [*base, "--duration", seconds, "--warmup", 5], timeout=seconds + 120)
    after = [measuring.stage_buckets(broker, "committed") for broker in cluster.brokers]
    term_after = terms(cluster)
    for copy in copies:
        copy.read()
    return report(cluster, options, line, executions, total(before), total(after), term_before, term_after)


def total(buckets):
    bounds = {bound for one in buckets for bound in one}
    return {bound: sum(one.get(bound, 0) for one in buckets) for bound in bounds}


def report(cluster, options, line, executions, before, after, term_before, term_after):
    commit = [measuring.percentile_of(before, after, share) for share in (0.5, 0.99)]
    execution = [executions.percentile(share) + commit[0] for share in (0.5, 0.99)]
    elections = sum(term_after[partition] - term_before[partition] for partition in term_before)
    told = sum(len(broker.log_lines("elect")) for broker in cluster.brokers)
    ledger, latency = line["ledger"], line["latency_ms"]
    line.update(commit_p50_ms=commit[0], commit_p99_ms=commit[1], execution_p50_ms=execution[0],
                execution_p99_ms=execution[1], execution_commits=execution[0] / commit[0], elections=elections)
    measuring.keep(options, line)
    print(f"{options.brokers} brokers, {options.partitions} partitions, {options.copies} copies, {options.delay_ms} ms "
          f"one way, {options.rate:.0f} instances/s for {options.minutes:g} min; machine {line['machine_busy']:.0%} busy")
    print(f"client:     {line['completed_per_s']:.1f}/s, p50 {latency['p50']:.1f} ms, p99 {latency['p99']:.1f} ms, "
          f"max {latency['max']:.1f} ms; errors {ledger['errors'] or 'none'}; exactly once: {ledger['exactly_once']}")
    print(f"commit:     p50 {commit[0]:.1f} ms, p99 {commit[1]:.1f} ms (a round trip takes {2 * options.delay_ms} ms)")
    print(f"execution:  p50 {execution[0]:.1f} ms, p99 {execution[1]:.1f} ms in the leader, of "
          f"{len(executions.times_ms)} instances: {execution[0] / commit[0]:.2f} commits")
    print(f"elections:  {elections} (terms grew by so much); lines of brokers about elections: {told}")
    held = {"exactly once": ledger["exactly_once"] and not ledger["incomplete"], "p99 below 1 s": latency["p99"] < 1000,
            "execution within 3 commits": execution[0] <= 3 * commit[0], "no election": elections == 0}
    missed = [name for name, holds in held.items() if not holds]
    print("missed: " + ", ".join(missed) if missed else "all held")
    return 1 if missed else 0


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    measuring.add_options(parser)
    parser.add_argument("--proxy", default=str(measuring.TARGET / "delay-proxy"))
    parser.add_argument("--delay-ms", type=int, default=35, help="one way")
    parser.add_argument("--minutes", type=float, default=5)
    parser.add_argument("--rate", type=float, default=500)
    parser.add_argument("--brokers", type=int, default=4)
    parser.add_argument("--partitions", type=int, default=24)
    parser.add_argument("--copies", type=int, default=4)
    parser.add_argument("--broker-flags", default="", help="more flags for all brokers")
    options = parser.parse_args()
    if not pathlib.Path(options.proxy).exists():
        raise SystemExit(f"{options.proxy} is absent: cargo build --release -p tidemill-bench --bin delay-proxy")
    network = Distant(options.brokers, options.delay_ms, options.proxy)
    with measuring.folder_of(options) as folder:
        cluster = measuring.our_cluster(folder / "tidemill", options, network=network, size=options.brokers,
                                     partitions=options.partitions, replicas=options.copies,
                                     flags=options.broker_flags.split())
        with cluster:
            return run(cluster, options)


if __name__ == "__main__":
    sys.exit(main())
