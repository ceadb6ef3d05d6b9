"""Saturates one topic and measures another one, each with a core of its own.

  python -m tests.topics_apart [--seconds 8] [--rate 50] [--flood 64] [--tidemill target/release/tidemill]

A broker with two shards; topic `quiet` lies on one core, topic `flood` on another. Instances of one task are run
through `quiet` at a steady rate: alone, then while an instance in `flood` goes round and round, which keeps that core
busy without clients, then while --flood clients keep `flood` busy. Prints p50 and p99 of an instance in `quiet` each
time, and the ratios. Topics share gateway threads and the disk, and on a machine of two cores also the cores of the
clients and of the gateway threads: what that adds is in the last ratio. No figure fails the run; instances that do
not complete exactly once do.
"""

import argparse
import json
import os
import pathlib
import time

from tests.broker import loops
from tests.harness import TARGET, Broker


def load(broker, topic, core, *arguments):
    pin = (lambda: os.sched_setaffinity(0, {core})) if core is not None else None
    return broker.spawn("load", "--topic", topic, "--output=json", "--quiet", *arguments, preexec_fn=pin)


def finish(process):
    out, errors = process.communicate(timeout=300)
    if process.returncode:
        raise SystemExit(f"the load failed: {errors}")
    return json.loads(out)["data"]


def steady(broker, options, core):
    rate, seconds = str(options.rate), str(options.seconds)
    return finish(load(broker, "quiet", core, "--mode", "open", "--rate", rate, "--duration", seconds, "--warmup",
                       "2", "--concurrency", "64"))


def busy_cores(broker, seconds=0.5):

    before = broker.cpu_seconds()
    time.sleep(seconds)
    return (broker.cpu_seconds() - before) / seconds


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--seconds", type=float, default=8)
    parser.add_argument("--rate", type=float, default=50)
    parser.add_argument("--flood", type=int, default=64)
    parser.add_argument("--tidemill", type=pathlib.Path, default=TARGET / "release" / "tidemill")
    options = parser.parse_args()
    cores = sorted(os.sched_getaffinity(0))
    if len(cores) < 2:
        raise SystemExit("topics_apart: this needs two cores")
    # The measurement needs one shard and one gateway thread for each of its two topics.
    with Broker(binary=options.tidemill, flags=["--shards", "2", "--gateway-threads", "2"]) as broker:
        for topic in ("flood", "quiet"):
            broker.run("topic", "create", topic)
        # Partitions 3 and 4, dealt out in turn: the first core has `flood`, the second `quiet`.
        alone = steady(broker, options, cores[-1])
        show("alone", alone, alone)
        process = broker.directory / "loop.bpmn"
        process.write_text(loops.GATEWAYS_ONLY)
        broker.run("deploy", process, "--topic", "flood")
        instance = broker.json("create", "loop", "--topic", "flood")
        print(f"the loop takes {busy_cores(broker):.2f} cores")
        show("loop", steady(broker, options, cores[-1]), alone)
        broker.run("cancel", instance["processInstanceKey"])
        noise = load(broker, "flood", cores[0], "--mode", "closed", "--concurrency", str(options.flood),
                     "--duration", str(options.seconds + 6), "--warmup", "1")
        time.sleep(2)
        show("clients", steady(broker, options, cores[-1]), alone)
        print(f"the clients had {finish(noise)['completed_per_s']:.0f} instances/s of `flood`")


def show(name, report, alone):
    latency = report["latency_ms"]
    ratio = latency["p99"] / alone["latency_ms"]["p99"]
    print(f"{name:8} p50 {latency['p50']:7.2f} ms   p99 {latency['p99']:7.2f} ms   {ratio:5.2f} times alone   "
          f"{report['completed']} instances", flush=True)


if __name__ == "__main__":
    main()
