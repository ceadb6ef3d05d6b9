"""A broker with default settings in a control group with 256 MiB of memory, in which the kernel kills it if it needs more.

  python -m tests.broker.container [WORD...]

WORDs select checks by title. The group is a child of this process's own group, in cgroup v1 or v2.
"""

import contextlib
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.broker.dense_requests import REQUESTS, prepare
from tests.harness import Broker, Refused, Skipped, Suite, eventually, expect, free_address, retry, same
from tests.harness.rpc import Client

LIMIT_BYTES = 256 << 20
CGROUP = Path("/sys/fs/cgroup")
BUSY = {"RESOURCE_EXHAUSTED": ""}
# A request may be refused, also for the memory that earlier ones still take.
RESPONSES = {200, 201, 400, 404, 409, 413, 429, 503, "OK", "INVALID_ARGUMENT", "RESOURCE_EXHAUSTED"}

suite = Suite("container")


@contextlib.contextmanager
def memory_group():
    """Creates the group, and yields its directory."""
    lines = Path("/proc/self/cgroup").read_text().splitlines() if sys.platform == "linux" else []
    own = {name: path.lstrip("/") for _, names, path in (line.split(":", 2) for line in lines) for name in names.split(",")}
    if "memory" in own:
        parent, limits = CGROUP / "memory" / own["memory"], {"memory.limit_in_bytes": LIMIT_BYTES, "memory.memsw.limit_in_bytes": LIMIT_BYTES}
    else:
        parent, limits = CGROUP / own.get("", ""), {"memory.max": LIMIT_BYTES, "memory.swap.max": 0}
    group = parent / f"tidemill-test-{os.getpid()}"
    try:
        group.mkdir()
    except OSError as error:
        raise Skipped(f"cannot create a control group: {error}") from None
    try:
        if not (group / next(iter(limits))).exists():
            raise Skipped(f"the memory controller is not enabled for the children of {parent}")
        for name, value in limits.items():
            # The limit for swap is missing if the kernel does not account for it.
            if (group / name).exists():
                (group / name).write_text(str(value))
        yield group
    finally:
        eventually("an empty control group", lambda: not (group / "cgroup.procs").read_text())
        group.rmdir()


@contextlib.contextmanager
def contained(*flags):
    with memory_group() as group:
        prefix = ["sh", "-c", 'echo $$ > "$0" && exec "$@"', group / "cgroup.procs"]
        with Broker(partitions=None, flags=flags, prefix=prefix, standalone=True) as broker:
            prepare(broker)
            yield broker
            expect(broker.is_running(), "the broker was killed")


def peak_mib(broker):
    expect(broker.is_running(), f"the broker has exited with code {broker.process.returncode}")
    return (broker.resident_bytes("VmHWM") - broker.resident_bytes("RssFile")) >> 20


def kill_and_restart(broker):
    expect(broker.is_running(), f"the broker has exited with code {broker.process.returncode}")
    broker.kill()
    broker.start()


@suite.check("load, a kill under load and a restart lose no instance")
def load():
    with contained() as broker:
        for name in ("a", "b", "c"):
            broker.run("topic", "create", name)
        keys, is_killed = [], threading.Event()

        def create():
            with Client(broker.grpc) as client:
                while not is_killed.is_set():
                    try:
                        keys.append(client.create("task", text=os.urandom(25_000).hex()))
                    except Refused as refusal:
                        expect(refusal.matches(BUSY) or is_killed.is_set(), refusal)

        with ThreadPoolExecutor(8) as threads:
            clients = [threads.submit(create) for _ in range(8)]
            try:
                # Their variables exceed the limit, and fill several segments of each log.
                eventually("6,000 instances", lambda: len(keys) >= 6000 or any(it.done() for it in clients), seconds=300)
                before = peak_mib(broker)
            finally:
                is_killed.set()
                broker.kill()
            for client in clients:
                client.result()
        broker.start()
        with Client(broker.grpc) as client:
            waiting = set(keys)

            def work():
                for job in retry(BUSY, client.activate, "work", 50):
                    retry(BUSY, client.complete, job)
                    waiting.discard(job.processInstanceKey)
                return not waiting

            eventually("the jobs of all instances", work, seconds=300)
        return f"{len(keys)} instances, peaks of {before} and {peak_mib(broker)} MiB"


def send_all(copies):
    with contained("--mcp", "--connectors", "webhook", "--webhook-addr", free_address()) as broker, ThreadPoolExecutor(copies) as threads:
        key = broker.create("task")
        for name, send in REQUESTS.items():
            try:
                responses = set(threads.map(send, [broker] * copies))
            except Refused as refusal:
                responses = {refusal.code}
            expect(responses <= RESPONSES and broker.is_running(), f"{name}: {responses}, exit code {broker.process.poll()}")
        before = peak_mib(broker)
        kill_and_restart(broker)
        same(broker.is_active(key), True)
        retry(BUSY, broker.create, "task")
        return f"peaks of {before} and {peak_mib(broker)} MiB"


@suite.check("the largest requests one after another, and a restart")
def one_at_a_time():
    return send_all(1)


@suite.check("the largest requests four at a time, and a restart")
def four_at_a_time():
    return send_all(4)


if __name__ == "__main__":
    sys.exit(suite.main())
