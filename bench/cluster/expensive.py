#!/usr/bin/env python3
"""Measures how one client's expensive requests affect an ordinary client on the same partition.

    bench/cluster/expensive.py [--tidemill BINARY] [--memory-mib 256] [--seconds 5] [--in-flight 1,64] [WORKLOAD...]

Each run starts three brokers on loopback with one partition. The ordinary client is `tidemill load`, which starts one-task
instances at a fixed rate and measures each from its scheduled start to its completion. The other client repeats the
workload's request over REST. Both connect to the leader.

A run fails if the ordinary client has errors or a p99 of one second or more, if the Raft term changes, or if a broker's
peak resident memory exceeds 1.25 times --memory. Pages of the program file are not counted. A run also fails if none of
the workload's requests succeeds, because it would measure nothing.
"""

import argparse
import collections
import dataclasses
import importlib
import itertools
import json
import os
import pathlib
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from xml.sax.saxutils import escape, quoteattr

# The module has no type annotations.
measuring: Any = importlib.import_module("measuring")
# The import above has made the test library available.
from tests.harness import Api, Refused  # noqa: E402

P99_MS_MAX = 1_000
MEMORY_FACTOR_MAX = 1.25
WARMUP_SECONDS = 1
REQUEST_TIMEOUT_SECONDS = 60
# The pause of the expensive client after a refused request.
BACKOFF_SECONDS = 0.05
# Leaves room for the rest of a request of at most 4 MiB.
RESOURCE_BYTES = 4_000_000

BUDGETS = measuring.ROOT / "workflow/feel/examples/budgets.txt"
FOREVER = "some x in 1..1000000, y in 1..1000 satisfies null = is defined"
# The names in budgets.txt of the expressions that take the most time or memory.
WORST = [
    'matches("a", "(?i)\\\\p{Any}"',
    "loop in loop",
    "sort",
    "five loops",
    "distinct",
    "regex quadratic plain",
    "many contexts",
    "powers of a long number",
]


def worst_expressions() -> list[str]:
    sources = dict(line.split(": ", 1) for line in BUDGETS.read_text().splitlines())
    return [sources[name].replace("FOREVER", FOREVER).replace("NINES", "9" * 9_000) for name in WORST]


class Client:
    """Sends REST requests, and counts their statuses."""

    def __init__(self, address: str) -> None:
        self.api = Api(address)
        self.statuses: list[int] = []

    def post(self, path: str, body: bytes, content_type: str = "application/json") -> tuple[int, Any]:
        """Returns the status and the response. Status 0 is a network error."""
        try:
            response = self.api.request("POST", path, body, {"Content-Type": content_type}, timeout=REQUEST_TIMEOUT_SECONDS)
            status, text = response.status, response.text
        except Refused as error:
            status, text = 0, str(error)
        self.statuses.append(status)
        return status, json.loads(text) if status == 200 else text

    def call(self, path: str, **fields: object) -> tuple[int, Any]:
        return self.post(path, json.dumps(fields).encode())

    def deploy(self, name: str, text: str) -> tuple[int, Any]:
        header = f'--part\r\nContent-Disposition: form-data; name="resources"; filename="{name}"\r\n\r\n'
        return self.post("deployments", f"{header}{text}\r\n--part--\r\n".encode(), "multipart/form-data; boundary=part")

    def create(self, process_id: str, **variables: object) -> tuple[int, Any]:
        return self.call("process-instances", processDefinitionId=process_id, variables=variables)


def required(result: tuple[int, Any]) -> Any:
    status, response = result
    if status != 200:
        raise RuntimeError(f"preparation failed with status {status}: {str(response)[:500]}")
    return response


def element(kind: str, name: str, extensions: str = "", content: str = "") -> str:
    extensions = extensions and f"<extensionElements>{extensions}</extensionElements>"
    return f'<{kind} id="{name}">{extensions}{content}</{kind}>'


def for_each(collection: str) -> str:
    characteristics = f'<z:loopCharacteristics inputCollection="={collection}"/>'
    return element("multiInstanceLoopCharacteristics", "each", characteristics)


def script(name: str, expression: str, content: str = "") -> str:
    return element("scriptTask", name, f'<z:script expression={quoteattr("=" + expression)} resultVariable="r"/>', content)


def task(name: str, content: str = "") -> str:
    return element("serviceTask", name, '<z:taskDefinition type="unattended"/>', content)


def call_activity(name: str, called: str, content: str = "") -> str:
    return element("callActivity", name, f"<z:calledElement processId={quoteattr(called)}/>", content)


def timer(name: str, duration: str) -> str:
    definition = f"<timerEventDefinition><timeDuration>{duration}</timeDuration></timerEventDefinition>"
    return element("intermediateCatchEvent", name, content=definition)


def process(process_id: str, elements: str, *paths: str) -> str:
    """Each path is a list of element ids that sequence flows connect. The start event is `start`."""
    pairs = [pair for path in paths for pair in itertools.pairwise(path.split())]
    flows = "".join(f'<sequenceFlow id="f{n}" sourceRef="{a}" targetRef="{b}"/>' for n, (a, b) in enumerate(pairs))
    return (
        '<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:z="http://camunda.org/schema/zeebe/1.0" '
        f'id="d" targetNamespace="t"><process id="{process_id}" isExecutable="true"><startEvent id="start"/>'
        f"{elements}{flows}</process></definitions>"
    )


def decision(decision_id: str, logic: str) -> str:
    return (
        f'<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="g_{decision_id}" name="g" namespace="n">'
        f'<decision id="{decision_id}" name="d">{logic}</decision></definitions>'
    )


# Sends the request with this number, and returns its status.
Request = Callable[[int], int]
# Deploys what a workload needs.
Workload = Callable[[Client], Request]


def instances(*processes: str, **variables: object) -> Workload:
    """Starts instances of the process `p`."""

    def prepare(client: Client) -> Request:
        for text in processes:
            required(client.deploy("p.bpmn", text))
        return lambda _: client.create("p", **variables)[0]

    return prepare


def scripts(model: Callable[[str, str], str]) -> Workload:
    """Starts instances of one process for each of the worst expressions."""

    def prepare(client: Client) -> Request:
        for number, expression in enumerate(worst_expressions()):
            required(client.deploy("p.bpmn", model(f"p{number}", expression)))
        return lambda number: client.create(f"p{number % len(WORST)}")[0]

    return prepare


def decisions(client: Client) -> Request:
    for number, expression in enumerate(worst_expressions()):
        logic = f"<literalExpression><text>{escape(expression)}</text></literalExpression>"
        required(client.deploy("d.dmn", decision(f"d{number}", logic)))
    return lambda number: client.call("decision-definitions/evaluation", decisionDefinitionId=f"d{number % len(WORST)}")[0]


def evaluations(client: Client) -> Request:
    expressions = worst_expressions()

    def request(number: int) -> int:
        status, response = client.call("expression/evaluation", expression="=" + expressions[number % len(WORST)])
        return 200 if status == 400 and "The evaluation" in response else status

    return request


def large_process(process_id: str, size: int) -> str:
    names = [f"t{number}" for number in range(size)]
    return process(process_id, "".join(f'<task id="{name}"/>' for name in names), " ".join(["start", *names]))


def large_table(decision_id: str, size: int) -> str:
    rule = "<rule><inputEntry><text>[1..5]</text></inputEntry><outputEntry><text>1</text></outputEntry></rule>"
    header = '<input><inputExpression><text>0</text></inputExpression></input><output name="o"/>'
    return decision(decision_id, f'<decisionTable hitPolicy="FIRST">{header}{rule * size}</decisionTable>')


def largest(name: str, model: Callable[[str, int], str], use: Callable[[Client, str], tuple[int, Any]]) -> Workload:
    """Alternately deploys and uses two models of nearly the largest size that a broker accepts."""

    def prepare(client: Client) -> Request:
        size = RESOURCE_BYTES * 40_000 // len(model("m0", 40_000))
        while (result := client.deploy(name, model("m0", size)))[0] == 400 and "too complex" in result[1]:
            size = size * 17 // 20
        required(result)
        texts = [model(f"m{number}", size) for number in range(2)]
        required(client.deploy(name, texts[1]))

        def request(number: int) -> int:
            which = number // 2 % 2
            return (use(client, f"m{which}") if number % 2 else client.deploy(name, texts[which]))[0]

        return request

    return prepare


CHILD = process("child", task("a"), "start a")
FAN_OUT = process("p", call_activity("a", "child", for_each("for i in 1..5000 return i")), "start a")
LARGE_TEXT = "x" * 500_000
PAUSED_COUNT = 10


def create_when_admitted(client: Client, process_id: str, **variables: object) -> str:
    """Waits until the broker has memory for an instance. Returns its key."""
    deadline = time.monotonic() + REQUEST_TIMEOUT_SECONDS
    while (result := client.create(process_id, **variables))[0] == 503 and time.monotonic() < deadline:
        time.sleep(BACKOFF_SECONDS)
    return str(required(result)["processInstanceKey"])


def cancellations(client: Client) -> Request:
    """Cancels instances that have outgrown their share of the memory, and whose rows have been spilled."""
    instances(CHILD, FAN_OUT)(client)
    keys = []
    for count in range(1, PAUSED_COUNT + 1):
        keys.append(create_when_admitted(client, "p", text=LARGE_TEXT))
        deadline = time.monotonic() + REQUEST_TIMEOUT_SECONDS
        while incident_count(client) < count:
            if time.monotonic() > deadline:
                raise RuntimeError("the instance was not paused")
            time.sleep(BACKOFF_SECONDS)

    create_when_admitted(client, "child")

    def request(number: int) -> int:
        if number < len(keys):
            return client.call(f"process-instances/{keys[number]}/cancellation")[0]
        time.sleep(0.5)
        return 0

    return request


def incident_count(client: Client) -> int:
    return client.api.request("GET", "/query/incidents").text.count("--memory")


GATEWAYS = '<exclusiveGateway id="a"/><exclusiveGateway id="b"/>'
FORK = '<exclusiveGateway id="a"/><parallelGateway id="b"/>'
RECURSION = process("p", call_activity("a", '="p"', for_each("[1, 2]")), "start a")
SCRIPTS = scripts(lambda name, source: process(name, script("a", source), "start a"))
WORKLOADS: dict[str, Workload] = {
    "script": SCRIPTS,
    "script-for-each": scripts(
        lambda name, source: process(name, script("a", source, for_each("for i in 1..1000 return i")), "start a")
    ),
    "script-after-timer": scripts(
        lambda name, source: process(name, timer("t", "PT0.1S") + script("a", source), "start t a")
    ),
    "decision": decisions,
    "evaluation": evaluations,
    "largest-bpmn": largest("m.bpmn", large_process, lambda client, name: client.create(name)),
    "largest-dmn": largest(
        "m.dmn",
        large_table,
        lambda client, name: client.call("decision-definitions/evaluation", decisionDefinitionId=name),
    ),
    "multi-instance": instances(process("p", task("a", for_each("for i in 1..200000 return i")), "start a")),
    "fan-out": instances(CHILD, FAN_OUT, text=LARGE_TEXT),
    "loop": instances(process("p", GATEWAYS, "start a b a")),
    "recursion": instances(RECURSION),
    "timers": instances(process("p", FORK + timer("t", "PT0S") + timer("u", "PT0S"), "start a b t a", "b u a")),
    "cancel": cancellations,
    # A follower is killed and restarted during this run.
    "restart": SCRIPTS,
}
# Each request of these leaves an instance that never ends. The client stops after --in-flight requests, because any
# number of instances that is not bounded fills the memory, and then all clients are refused by design.
ENDLESS = {"script-for-each", "multi-instance", "fan-out", "loop", "recursion", "timers"}


@dataclasses.dataclass
class Result:
    workload: str
    in_flight: int
    latency_ms: dict[str, float]
    errors: dict[str, int]
    elections: int
    peak_mib: list[int]
    statuses: dict[int, int]
    succeeded: int

    def violations(self, memory_mib: int) -> list[str]:
        checks = {
            "p99": self.latency_ms["p99"] >= P99_MS_MAX,
            "errors": bool(self.errors),
            "leader": self.elections > 0,
            "memory": max(self.peak_mib) > MEMORY_FACTOR_MAX * memory_mib,
            "no request succeeded": self.succeeded == 0,
        }
        return [name for name, is_violated in checks.items() if is_violated]


def peak_mib(broker: Any) -> int:
    if not broker.is_running():
        raise RuntimeError(f"broker {broker.node} has exited")
    lines = pathlib.Path(f"/proc/{broker.process.pid}/status").read_text().splitlines()
    kib = {line.split(":")[0]: int(line.split()[1]) for line in lines if line.endswith(" kB")}
    return (kib["VmHWM"] - kib["RssFile"]) // 1024


def term(cluster: Any) -> int:
    return max(int(measuring.terms(broker).get(1, 0)) for broker in cluster.brokers)


def repeat(request: Request, numbers: itertools.count[int], count_max: float, deadline: float) -> int:
    """Sends one request after the other. Returns how many have succeeded."""
    succeeded = 0
    while time.monotonic() < deadline and (number := next(numbers)) < count_max:
        if 200 <= request(number) < 300:
            succeeded += 1
        else:
            time.sleep(BACKOFF_SECONDS)
    return succeeded


def run(name: str, in_flight: int, options: argparse.Namespace) -> Result:
    flags = ["--memory", f"{options.memory_mib}M"]
    with (
        measuring.folder_of(options) as directory,
        measuring.our_cluster(directory, options, partitions=1, flags=flags) as cluster,
        ThreadPoolExecutor(in_flight + 1) as threads,
    ):
        # The first leader may hand over to the preferred one.
        cluster.wait_until_healthy()
        leader, first_term = cluster.leader(), term(cluster)
        client = Client(leader.http)
        request = WORKLOADS[name](client)
        client.statuses.clear()
        arguments = ["--mode", "open", "--rate", options.rate, "--duration", options.seconds, "--warmup", WARMUP_SECONDS]
        load = threads.submit(lambda: leader.run("load", *arguments, "--output=json", "--quiet", check=False))
        time.sleep(WARMUP_SECONDS)
        numbers, deadline = itertools.count(), time.monotonic() + options.seconds
        count_max = in_flight if name in ENDLESS else float("inf")
        senders = [threads.submit(repeat, request, numbers, count_max, deadline) for _ in range(in_flight)]
        if name == "restart":
            time.sleep(options.seconds / 3)
            follower = cluster.others(leader)[0]
            follower.kill()
            follower.start()
        done: subprocess.CompletedProcess[str] = load.result()
        report = done.stdout and json.loads(done.stdout)["data"]
        if not report:
            raise RuntimeError(f"tidemill load failed: {done.stdout}{done.stderr}")
        errors = dict(report["ledger"]["errors"])
        if report["ledger"]["incomplete"]:
            errors["incomplete"] = report["ledger"]["incomplete"]
        # The percentiles cover only instances that have completed during the measurement.
        overdue = round(options.rate * (report["seconds"] - P99_MS_MAX / 1_000)) - report["completed"]
        if overdue > 0:
            errors["overdue at the end"] = overdue
        elections, peaks = term(cluster) - first_term, [peak_mib(broker) for broker in cluster.brokers]
        statuses = dict(collections.Counter(client.statuses))
        # Ends the requests that are still in flight.
        for broker in cluster.brokers:
            broker.kill()
        succeeded = sum(sender.result() for sender in senders)
        return Result(name, in_flight, report["latency_ms"], errors, elections, peaks, statuses, succeeded)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("workloads", nargs="*", metavar="WORKLOAD", help=f"[default: all] {', '.join(WORKLOADS)}")
    parser.add_argument("--tidemill", default=os.fspath(measuring.TARGET / "tidemill"), help="the binary")
    parser.add_argument("--directory", type=pathlib.Path, help="for the brokers' data [default: a temporary one]")
    parser.add_argument("--out", type=pathlib.Path, help="append each result to this file as a line of JSON")
    parser.add_argument("--memory-mib", type=int, default=256, help="--memory of each broker")
    parser.add_argument("--seconds", type=int, default=5, help="the duration of each run")
    parser.add_argument("--rate", type=int, default=100, help="instances per second of the ordinary client")
    parser.add_argument("--in-flight", default="1,64", help="concurrent requests of the expensive client")
    options = parser.parse_args()
    if unknown := set(options.workloads) - set(WORKLOADS):
        parser.error(f"unknown workloads: {', '.join(sorted(unknown))}")
    print(f"{'workload':19}in flight  p50 ms  p99 ms  max ms errors elections {'peak MiB':>14}  responses by status")
    failures = 0
    for name, in_flight in itertools.product(options.workloads or WORKLOADS, map(int, options.in_flight.split(","))):
        try:
            result = run(name, in_flight, options)
        except RuntimeError as error:
            failures += 1
            print(f"{name:19}{in_flight:9}  FAILED: {error}", flush=True)
            continue
        measuring.keep(options, dataclasses.asdict(result))
        violations = result.violations(options.memory_mib)
        failures += bool(violations)
        latencies = "".join(f"{result.latency_ms[key]:8.0f}" for key in ("p50", "p99", "max"))
        peaks = " ".join(f"{peak:4}" for peak in result.peak_mib)
        verdict = f"  FAILED: {', '.join(violations)} {result.errors or ''}" if violations else ""
        counts = f"{sum(result.errors.values()):7}{result.elections:10}"
        print(f"{name:19}{in_flight:9}{latencies}{counts} {peaks}  {result.statuses}{verdict}", flush=True)
    print(f"{failures} runs failed; the memory limit was {MEMORY_FACTOR_MAX * options.memory_mib:.0f} MiB")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
