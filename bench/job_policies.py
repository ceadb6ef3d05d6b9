#!/usr/bin/env python3
"""Measures job policies and idempotency keys on brokers with the default settings.

    bench/job_policies.py cost [--other BEFORE/tidemill]   the throughput with each kind of policy, in alternating rounds
    bench/job_policies.py fairness [--count 1000000]       when a new key is served, behind a backlog of another one
    bench/job_policies.py workers [--seconds 10]           the share of a limit that the clients' default workers reach
    bench/job_policies.py memory [--count 10000000]        the memory for idempotency keys, with --memory 1G
"""
import argparse
import contextlib
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
from bench import in_turn  # noqa: E402
from bench.loaded_broker import LoadedBroker  # noqa: E402
from tests.harness import ROOT, Broker, same  # noqa: E402

UNREACHED = {"concurrency": 10_000, "rate": "1000000/s"}
# The policies of each variant, by job type. The load's jobs have the type `bench`.
VARIANTS: dict[str, dict[str, Any]] = {
    "no policy": {},
    "another type's policy": {"other": UNREACHED},
    "limits": {"bench": UNREACHED},
    "turns": {"bench": {"key": "=floor(random number() * 100)"}},
    "limit per key": {"bench": {"key": "=floor(random number() * 100)", "keyConcurrency": 100}},
    "idempotency keys": {},
}
MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"
  targetNamespace="bench"><process id="p" isExecutable="true"><startEvent id="start"/>{}</process></definitions>"""
TASK = """<sequenceFlow id="f" sourceRef="start" targetRef="task"/>
  <serviceTask id="task"><extensionElements><zeebe:taskDefinition type="bench"/></extensionElements></serviceTask>"""
TRIALS = 50


def cost(arguments: argparse.Namespace, folder: pathlib.Path) -> None:
    names = [name for name in VARIANTS if name == "no policy" or not arguments.only or name in arguments.only]
    binaries = dict.fromkeys(names, arguments.tidemill) | ({"other binary": arguments.other} if arguments.other else {})
    with contextlib.ExitStack() as stack:
        brokers = {name: LoadedBroker(name, binary, folder) for name, binary in binaries.items()}
        for name, loaded in brokers.items():
            stack.callback(loaded.end)
            for job_type, policy in VARIANTS.get(name, {}).items():
                loaded.broker.call("PUT", f"job-policies/{job_type}", policy)
        results = []
        for number, point, system in in_turn.rounds(list(brokers.values()), ["one task"], arguments.rounds):
            flags = ["--duration", arguments.seconds, "--warmup", 1, *["--idempotency-keys"] * (system.name == "idempotency keys")]
            result = brokers[system.name].under_load(arguments.tidemill, *flags)
            results.append({**result, "point": point, "system": system.name, "round": number})
    print(in_turn.table(results, ["one task"], list(brokers), in_turn.figures("instances")))


def fill(broker: Broker, count: int, *flags: object) -> None:
    options = ["--bpmn", broker.directory / "p.bpmn", "--count", count, "--duration", 36_000, "--warmup", 0, "--concurrency", 256]
    load = broker.spawn("load", "--quiet", "--create-only", "--worker-mode", "none", *options, *flags, stdout=subprocess.DEVNULL)
    load.wait()
    created = broker.metric("zeebe_executed_instances_total", "activated")
    if created < count:
        raise in_turn.Failed(f"only {created} instances were created: {load.communicate()[1]}")


def fairness(arguments: argparse.Namespace, folder: pathlib.Path) -> None:
    with Broker(partitions=None, binary=arguments.tidemill, directory=folder) as broker:
        (folder / "p.bpmn").write_text(MODEL.format(TASK), encoding="utf-8")
        broker.call("PUT", "job-policies/bench", {"key": "=customer"})
        fill(broker, arguments.count or 1_000_000)
        for limit in (None, 1):
            broker.call("PATCH", "job-policies/bench", {"concurrency": limit})
            places, times = [], []
            for trial in range(TRIALS):
                instance, start = broker.create("p", {"customer": trial}), time.monotonic()
                for place in range(1, 100):
                    [job] = broker.activate("bench", 1, requestTimeout=60_000)
                    broker.post(f"jobs/{job['jobKey']}/completion")
                    if job["processInstanceKey"] == instance:
                        places.append(place)
                        times.append((time.monotonic() - start) * 1000)
                        break
            counts = {place: places.count(place) for place in sorted(set(places))}
            print(f"concurrency {limit}: places in {TRIALS} trials {counts}, median {statistics.median(times):.1f} ms until completed")


def worker_commands(folder: pathlib.Path) -> dict[str, list[Any]]:
    """They need `./test install/client-python install/client-rest_node install/client-java`."""
    sources, classes = ROOT / "bench/workers", folder / "classes"
    pom = ROOT / "tests/clients/java/pom.xml"
    subprocess.run(["mvn", "-q", "-f", pom, "dependency:build-classpath", f"-Dmdep.outputFile={classes}"], check=True)
    return {
        "pyzeebe": [ROOT / "target/tools/client-python/bin/python", sources / "worker.py"],
        "Node.js, gRPC": ["node", sources / "worker.js", "grpc"],
        "Node.js, REST": ["node", sources / "worker.js", "rest"],
        "Java": ["java", "-cp", classes.read_text(), sources / "Worker.java"],
    }


def workers(arguments: argparse.Namespace, folder: pathlib.Path) -> None:
    """Each job takes a second, so a concurrency of 10 also permits ten jobs per second."""
    (folder / "p.bpmn").write_text(MODEL.format(TASK), encoding="utf-8")
    for name, command in worker_commands(folder).items():
        for policy in ({"rate": "10/s"}, {"concurrency": 10}):
            with Broker(binary=arguments.tidemill) as broker:
                broker.run("deploy", folder / "p.bpmn")
                broker.call("PUT", "job-policies/bench", policy)
                for _ in range(int(15 * arguments.seconds) + 50):
                    broker.create("p")
                environment = {"GATEWAY": broker.grpc, "REST": broker.rest, "NODE_PATH": str(ROOT / "target/tools/client-rest_node/node_modules")}
                with subprocess.Popen(command, env=os.environ | environment, stdout=subprocess.PIPE, text=True) as worker:
                    assert worker.stdout
                    times: list[float] = []
                    # The first jobs are the burst.
                    while len(times) < 22 or times[-1] - times[20] < arguments.seconds:
                        line = worker.stdout.readline()
                        if not line:
                            raise in_turn.Failed(f"the worker of {name} has ended")
                        times += [time.monotonic()] * (line == "job\n")
                    worker.kill()
            print(f"{name}, {policy}: {(len(times) - 21) / (times[-1] - times[20]) / 10:.2f} of the limit")


def memory(arguments: argparse.Namespace, folder: pathlib.Path) -> None:
    with Broker(partitions=None, binary=arguments.tidemill, directory=folder, flags=["--memory", "1G"]) as broker:
        def create_samples() -> list[Any]:
            body = {"processDefinitionId": "p"}
            return [broker.post("process-instances", body, headers={"Idempotency-Key": str(key)}) for key in range(TRIALS)]

        (folder / "p.bpmn").write_text(MODEL.format(""), encoding="utf-8")
        broker.run("deploy", folder / "p.bpmn")
        first, start = create_samples(), time.monotonic()
        fill(broker, arguments.count or 10_000_000, "--idempotency-keys")
        print(f"filled in {time.monotonic() - start:.0f} s, peak resident memory {broker.resident_bytes('VmHWM') >> 20} MiB")
        print("\n".join(line for line in broker.get("/metrics").splitlines() if line.startswith(("tidemill_table_bytes", "tidemill_spill"))))
        broker.kill()
        seconds = broker.start()
        same(create_samples(), first)
        print(f"ready {seconds:.1f} s after a crash with {broker.resident_bytes() >> 20} MiB; the oldest keys return their instances")


def main() -> None:
    parts = {"cost": cost, "fairness": fairness, "workers": workers, "memory": memory}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("part", choices=parts)
    parser.add_argument("--tidemill", default=ROOT / "target/release/tidemill", help="the binary")
    parser.add_argument("--other", help="a binary to compare with, without policies")
    parser.add_argument("--only", action="append", choices=VARIANTS, help="a variant to measure; by default, all")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=3)
    parser.add_argument("--count", type=int)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="tidemill-policies-") as folder:
        parts[arguments.part](arguments, pathlib.Path(folder))


if __name__ == "__main__":
    main()
