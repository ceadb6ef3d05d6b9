#!/usr/bin/env python3
"""Compares the throughput of a REST connector task with that of the same task and a plain worker.

    bench/rest_connector.py [--binary target/release/tidemill] [--seconds 10] [--rounds 3]

Both run on one broker, in alternating rounds. The connector calls a mock on loopback. The plain worker is that of
`tidemill load`, which completes each job at once and makes no call. It uses long polling, as the connector and most clients
do, or a job stream with --worker-mode stream. The exit status is 1 if the ratio is below --ratio-min.

Each round also prints the CPU time per instance, which depends less on other work on the machine.
"""

import argparse
import collections
import contextlib
import os
import pathlib
import resource
import select
import socket
import statistics
import sys
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
from tests.harness import ROOT, Broker  # noqa: E402

RESPONSE = b'HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 11\r\n\r\n{"ok":true}'
MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:z="http://camunda.org/schema/zeebe/1.0"
  id="d" targetNamespace="t"><process id="{name}" isExecutable="true">
  <startEvent id="start"/><sequenceFlow id="a" sourceRef="start" targetRef="call"/>
  <serviceTask id="call"><extensionElements><z:taskDefinition type="{job_type}"/>
    <z:ioMapping><z:input source="GET" target="method"/><z:input source="http://{mock}/" target="url"/></z:ioMapping>
    <z:taskHeaders><z:header key="resultExpression" value="={{ok: body.ok}}"/></z:taskHeaders></extensionElements></serviceTask>
  <sequenceFlow id="b" sourceRef="call" targetRef="end"/><endEvent id="end"/></process></definitions>"""
WARMUP_SECONDS = 1
JOB_TYPES = {"worker": "bench", "connector": "io.camunda:http-json:1"}


def serve_mock(listener: socket.socket) -> None:
    """Responds to requests without a body. It shares the cores with the broker, so it does as little as possible."""
    poller = select.epoll()
    poller.register(listener, select.EPOLLIN)
    pending: dict[int, bytes] = {}
    while True:
        for descriptor, _ in poller.poll():
            if descriptor not in pending:
                accepted = listener.accept()[0].detach()
                pending[accepted] = b""
                poller.register(accepted, select.EPOLLIN)
                continue
            try:
                data = os.read(descriptor, 400)
                _, end, rest = (pending[descriptor] + data).rpartition(b"\r\n\r\n")
                pending[descriptor] = rest
                if end:
                    os.write(descriptor, RESPONSE)
            except ConnectionError:
                data = b""
            if not data:
                del pending[descriptor]
                os.close(descriptor)


def start_mock() -> str:
    listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
    threading.Thread(target=serve_mock, args=(listener,), daemon=True).start()
    return f"127.0.0.1:{listener.getsockname()[1]}"


def cpu_microseconds(broker: int) -> collections.Counter[str]:
    """The CPU time so far of each kind of broker thread, of the mock, and of the finished load generators."""
    load = resource.getrusage(resource.RUSAGE_CHILDREN)
    times = collections.Counter(mock=time.process_time_ns() // 1000, load=int((load.ru_utime + load.ru_stime) * 1e6))
    for thread in pathlib.Path(f"/proc/{broker}/task").iterdir():
        with contextlib.suppress(OSError):
            name = (thread / "comm").read_text().rstrip("\n-0123456789")
            times[name] += int((thread / "schedstat").read_text().split()[0]) // 1000
    return times




def measure(options: argparse.Namespace, broker: Broker, mock: str, name: str) -> float:
    """Completed instances per second."""
    job_type, mode = JOB_TYPES[name], options.worker_mode if name == "worker" else "none"
    model = broker.directory / f"{name}.bpmn"
    model.write_text(MODEL.format(name=name, job_type=job_type, mock=mock))
    report = broker.json("load", "--bpmn", model, "--worker-mode", mode, "--quiet", "--duration", options.seconds,
                         "--warmup", WARMUP_SECONDS, "--concurrency", options.concurrency)
    return float(report["completed_per_s"])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", default=ROOT / "target/release/tidemill")
    parser.add_argument("--seconds", type=float, default=10)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--concurrency", type=int, default=64, help="instances in flight")
    parser.add_argument("--worker-mode", choices=["poll", "stream"], default="poll")
    parser.add_argument("--history", default="full")
    parser.add_argument("--ratio-min", type=float, default=0.5)
    options = parser.parse_args()
    mock = start_mock()
    rates: dict[str, list[float]] = {name: [] for name in JOB_TYPES}
    flags = ["--history", options.history, "--connectors", "rest", "--connector-allow", mock]
    with Broker(partitions=None, flags=flags, binary=options.binary) as broker:
        for name in list(JOB_TYPES) * options.rounds:
            before = cpu_microseconds(broker.process.pid)
            rates[name].append(measure(options, broker, mock, name))
            used = cpu_microseconds(broker.process.pid) - before
            count = max(1, rates[name][-1] * (options.seconds + WARMUP_SECONDS))
            parts = ", ".join(f"{part} {spent / count:.0f}" for part, spent in used.most_common() if spent >= count)
            print(f"{name:10} {rates[name][-1]:7.0f} instances/s, {used.total() / count:4.0f} µs of CPU ({parts})", flush=True)
        broker.stop()
    ratio = statistics.median(rates["connector"]) / statistics.median(rates["worker"])
    print(f"ratio of the medians: {ratio:.2f}")
    return int(ratio < options.ratio_min)


if __name__ == "__main__":
    sys.exit(main())
