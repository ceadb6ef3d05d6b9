"""`tidemill dev` and purging.

  python -m tests.broker.dev [WORD...]
"""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.harness import (
    PROCESSES,
    RESOURCE_EXHAUSTED,
    TIDEMILL,
    TIMEOUT_SECONDS,
    Api,
    Broker,
    Http,
    Suite,
    contains,
    eventually,
    expect,
    is_listening,
    retry,
    same,
)

suite = Suite("dev")
ONE_TASK = (PROCESSES / "one_task.bpmn").read_text()
PURGE = "/actuator/cluster/purge"
SEARCHES = [
    "process-definitions",
    "process-instances",
    "element-instances",
    "variables",
    "jobs",
    "incidents",
    "message-subscriptions",
]


def dev_broker(*flags):
    """`tidemill dev`, with its own working directory and directory for temporary files."""
    broker = Broker(subcommand="dev", flags=flags)
    (broker.directory / "tmp").mkdir()
    broker.environment, broker.popen = {"TMPDIR": str(broker.directory / "tmp")}, {"cwd": broker.directory}
    return broker


def versions(broker):
    return sorted((item["processDefinitionId"], item["version"]) for item in broker.search("process-definitions"))


def purge(broker):
    return broker.post(PURGE, status=202)["changeId"]


def last_change(broker):
    return int(broker.get("/v2/topology")["lastCompletedChangeId"])


@suite.check("dev prints a working console address, enables the test features and removes its temporary data")
def defaults():
    with dev_broker() as dev:
        eventually("the output", lambda: "Console:" in dev.log())
        console = urllib.parse.urlsplit(re.search(r"Console: +(\S+)", dev.log())[1])
        contains(Http(console.netloc).get(console.path), "<html")
        expect(" INFO " not in dev.log() and versions(dev) == [], dev.log())
        expect(dev.request("POST", "/actuator/clock/add", {"offsetMilli": 1000}).status == 200 and purge(dev) > 0, "clock and purge")
        expect(len(list((dev.directory / "tmp").iterdir())) == 1, "the data directory is temporary")
        dev.process.send_signal(signal.SIGINT)
        expect(dev.process.wait(TIMEOUT_SECONDS) == 0, dev.log())
        expect(sorted(path.name for path in dev.directory.rglob("*")) == ["broker.log", "tmp"], "nothing is left")


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


@suite.check("eight brokers report their free ports at once, and stop with their input or their parent")
def for_fixtures():
    command = [TIDEMILL, "dev", "--free-ports", "--exit-with-parent", "--output", "json"]
    direct = [subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) for _ in range(4)]
    wrapped = [subprocess.Popen(["sh", "-c", '"$@" & wait', "sh", *command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) for _ in range(4)]
    reports = [json.loads(process.stdout.readline())["data"] for process in direct + wrapped]
    for report in reports:
        addresses = [report["grpcAddress"], *(urllib.parse.urlsplit(report[f"{it}Url"]).netloc for it in ("rest", "http", "webhook"))]
        expect(len(set(addresses)) == 4 and all(map(is_listening, addresses)) and report["warnings"] == [], report)
        # There is no retry, because the broker must be ready.
        Api(addresses[1]).deploy({"one_task.bpmn": ONE_TASK})
        (advertised,) = Http(addresses[2]).get("/v2/topology")["brokers"]
        same(f"{advertised['host']}:{advertised['port']}", report["grpcAddress"])
        for address in addresses[:3] if has_ipv6() else []:
            socket.create_connection(("::1", int(address.rpartition(":")[2]))).close()
    for process in direct:
        same((process.communicate(timeout=TIMEOUT_SECONDS)[0], process.returncode), (b"", 0))
    for shell in wrapped:
        shell.kill()
        # The pipe stays open until the broker has exited.
        shell.communicate(timeout=TIMEOUT_SECONDS)
    same([report for report in reports if Path(report["dataDirectory"]).exists()], [])
    failed = subprocess.run([*command, "--memory", "1K"], stdin=subprocess.DEVNULL, capture_output=True)
    expect(failed.returncode != 0 and "128M" in json.loads(failed.stdout)["error"]["message"], failed)


@suite.check("a clock change can wait until the timers of all partitions have fired")
def due_timers():
    with dev_broker("--partitions", 3) as dev:
        dev.deploy({"timer.bpmn": (PROCESSES / "timer_wait.bpmn").read_text()})
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda days: dev.create("timer_wait", {"duration": f"P{days}D"}), [1] * 1500 + [5] * 3))
        now = dev.post("/actuator/clock/add?wait=true", {"offsetMilli": 2 * 86_400_000})["epochMilli"]
        same(dev.metric("zeebe_executed_instances_total", "completed"), 1500)
        dev.post("/actuator/clock/pin?wait=true", {"epochMilli": now + 4 * 86_400_000})
        same(dev.metric("zeebe_executed_instances_total", "completed"), 1503)
        dev.post("/actuator/clock/add?wait=maybe", {"offsetMilli": 1}, 400)


@suite.check("flags and the configuration file override the defaults of dev, and its data directory is kept")
def overrides():
    dev = dev_broker("--config", "dev.toml", "--controlled-clock=false")
    (dev.directory / "dev.toml").write_text('data-dir = "kept"\nallow-purge = false\n')
    with dev:
        dev.post(PURGE, status=403)
        dev.post("/actuator/clock/add", {"offsetMilli": 1}, 403)
        dev.run("deploy", PROCESSES / "one_task.bpmn")
        dev.stop()
        dev.start()
        expect(versions(dev) == [("one_task", 1)] and (dev.directory / "kept").is_dir(), dev.log())


@suite.check("dev redeploys changed and new files, and reports invalid ones until they are fixed")
def redeploy():
    dev = dev_broker("--deploy", "models")
    model = dev.directory / "models" / "one_task.bpmn"
    same(dev.fails_to_start("cannot read models"), 1)
    model.parent.mkdir()
    model.write_text(ONE_TASK)
    with dev:
        eventually("the output", lambda: "Console:" in dev.log())
        expect(versions(dev) == [("one_task", 1)], dev.log())
        model.write_text(ONE_TASK[:200])
        eventually("the output", lambda: "nothing was deployed" in dev.log())
        model.write_text(ONE_TASK + "<!-- a -->")
        eventually("version 2", lambda: ("one_task", 2) in versions(dev))
        # The same size and modification time, as after `cp -p`.
        before = model.stat()
        model.write_text(ONE_TASK + "<!-- b -->")
        os.utime(model, ns=(before.st_atime_ns, before.st_mtime_ns))
        eventually("version 3", lambda: ("one_task", 3) in versions(dev))
        (model.parent / "more").mkdir()
        (model.parent / "more" / "TWO.BPMN").write_text(
            (PROCESSES / "two_tasks.bpmn").read_text(), encoding="utf-8-sig"
        )
        eventually("the new file", lambda: ("two_tasks", 1) in versions(dev))
        expect(len(versions(dev)) == 5, "each change is one deployment of all files")


@suite.check("start prints the console's address and refuses a purge")
def disabled():
    with Broker() as broker:
        eventually("the address", lambda: f"the console is at http://{broker.http}/" in broker.log())
        broker.run("deploy", PROCESSES / "one_task.bpmn")
        status, response = broker.request("POST", PURGE)
        expect(status == 403 and "--allow-purge" in str(response), response)
        expect(broker.create("one_task", {"type": "a"}) and last_change(broker) == 0, "nothing was deleted")


@suite.check("a purge deletes the data of all topics, also after a crash, and keys are not reused")
def purges():
    with Broker(partitions=3, flags=["--allow-purge", "--controlled-clock"]) as broker:
        broker.run("topic", "create", "other", "--partitions", "1")
        broker.run("status", "--wait", TIMEOUT_SECONDS)
        models = [PROCESSES / f"{name}.bpmn" for name in ("one_task", "straight", "condition_missing", "message_wait")]
        for topic in ("default", "other"):
            broker.run("deploy", *models, "--topic", topic)
            broker.run("create", "straight", "--topic", topic)
        keys = [
            broker.create(model.stem, {"type": "a", "order": f"k{n}"})
            for model in models
            for n in range(3)
        ]
        message = {"name": "buffered", "correlationKey": "k", "messageId": "once", "timeToLive": 10**9}
        expect(
            [broker.request("POST", "/v2/messages/publication", message).status for _ in range(2)] == [200, 409], "the id is taken"
        )
        broker.request("POST", "/actuator/clock/pin", {"epochMilli": 4 * 10**12})

        for query, headers, expected in [
            ("?dryRun=true", None, 202),
            ("?dryrun=true", None, 400),
            ("", {"origin": "http://other.test"}, 403),
        ]:
            expect(broker.request("POST", PURGE + query, headers=headers).status == expected, query)
        expect(
            all(broker.search(entity) for entity in SEARCHES) and last_change(broker) == 0, "nothing was deleted yet"
        )

        change = purge(broker)
        for is_restarted in (False, True):
            if is_restarted:
                broker.kill()
                broker.start()
            expect(last_change(broker) == change > 0, "the topology reports the purge")
            left = {entity: broker.search(entity, topic) for entity in SEARCHES for topic in ("default", "other")}
            expect(not any(left.values()), left)
            expect(all(not broker.is_active(key) for key in keys), "no instance runs")
            expect(
                broker.run("create", "straight", "--topic", "other", check=False).returncode,
                "the definition is deleted",
            )
        expect(broker.get("/actuator/clock")["epochMilli"] < 4 * 10**12, "the clock is reset")
        expect(broker.request("POST", "/v2/messages/publication", message).status == 200, "the id is free")
        broker.run("deploy", models[0])
        new_keys = [broker.create("one_task", {"type": "a"}) for _ in range(3)]
        expect(not set(new_keys) & set(keys) and versions(broker) == [("one_task", 1)], new_keys)
        expect(
            sorted(item["processInstanceKey"] for item in broker.search("process-instances")) == sorted(new_keys),
            "only new ones",
        )
        expect(purge(broker) > change, "ids increase")


@suite.check("purges under load leave nothing behind")
def under_load():
    def load():
        while not done.is_set():
            variables = {"order": os.urandom(4).hex(), "text": "x" * 2000}
            broker.post("process-instances", {"processDefinitionId": "message_wait", "variables": variables}, (200, 404))

    with Broker(flags=["--allow-purge"]) as broker:
        for _ in range(4):
            broker.run("deploy", PROCESSES / "message_wait.bpmn")
            done = threading.Event()
            with ThreadPoolExecutor(4) as pool:
                clients = [pool.submit(load) for _ in range(4)]
                try:
                    broker.wait_for_requests(30)
                    purge(broker)
                finally:
                    done.set()
            for client in clients:
                client.result()
            expect(not any(broker.search(entity) for entity in SEARCHES), "the history is empty")
            eventually("no instance runs", lambda: broker.metric("tidemill_process_instances") == 0)
        expect("ERROR" not in broker.log(), broker.log())


@suite.check("a purge includes spilled instances, and rejects a state above its limit without changing it")
def spilled():
    def fill(count):
        broker.run("deploy", PROCESSES / "message_wait.bpmn")
        for _ in range(count):
            retry(RESOURCE_EXHAUSTED, broker.create, "message_wait", {"order": "a", "text": "x" * (512 << 10)})

    # With this budget, the broker refuses instances until it has spilled earlier ones.
    with Broker(partitions=1, flags=["--allow-purge", "--memory", "160MiB"]) as broker:
        fill(120)
        eventually("spilled rows", lambda: broker.metric("tidemill_cold_bytes") > 0)
        purge(broker)
        eventually("no instance runs", lambda: broker.metric("tidemill_process_instances") == 0)
        fill(130)
        status, response = broker.request("POST", PURGE)
        expect(status == 409 and "64 MiB" in str(response), response)
        eventually("all instances run", lambda: broker.metric("tidemill_process_instances") == 130)


if __name__ == "__main__":
    sys.exit(suite.main())
