#!/usr/bin/env python3
"""`tidemill dev` and purging.

dev.py [WORD...]
"""

import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import threading
import urllib.error
import urllib.request

from checks import Suite, eventually, expect
from common import PATIENCE_SECONDS, ROOT, TIDEMILL, Broker

suite = Suite("dev")
PROCESSES = ROOT / "tests" / "processes"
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


class Dev(Broker):
    """`tidemill dev`, with its own directory for temporary files."""

    def __init__(self, *flags):
        super().__init__(flags=flags)
        self.root = pathlib.Path(self.folder.name)
        (self.root / "tmp").mkdir()
        environment = {name: value for name, value in os.environ.items() if name != "TIDEMILL_HISTORY"}
        self.popen = {"env": environment | {"TMPDIR": str(self.root / "tmp")}, "cwd": self.root}

    def command(self):
        return [
            str(TIDEMILL),
            "dev",
            "--grpc-addr",
            self.grpc,
            "--http-addr",
            self.http,
            "--rest-addr",
            self.rest,
            *self.flags,
        ]

    def wait_for_output(self, text, count=1):
        eventually(f"the output has {text!r}", lambda: self.log_path.read_text().count(text) >= count)


def call(broker, path, body=None, method="POST", headers=None):
    data = None if body is None else json.dumps(body).encode()
    headers = headers or ({"content-type": "application/json"} if data else {})
    try:
        request = urllib.request.Request(f"http://{broker.http}{path}", data, headers, method=method)
        with urllib.request.urlopen(request, timeout=PATIENCE_SECONDS) as response:
            return response.status, json.loads(response.read() or "null")
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def items(broker, entity, topic=None):
    def complete():
        headers = {"content-type": "application/json"} | ({"tidemill-topic": topic} if topic else {})
        status, response = call(broker, f"/v2/{entity}/search", {}, headers=headers)
        expect(status == 200, response)
        return "incompletePartitions" not in response["page"] and response

    return eventually("the history catches up", complete)["items"]


def versions(broker):
    return sorted((item["processDefinitionId"], item["version"]) for item in items(broker, "process-definitions"))


def create(broker, process, **variables):
    return call(broker, "/v2/process-instances", {"processDefinitionId": process, "variables": variables})


def purge(broker):
    status, response = call(broker, PURGE)
    expect(status == 202, response)
    return response["changeId"]


def last_change(broker):
    return int(call(broker, "/v2/topology", method="GET")[1]["lastCompletedChangeId"])


@suite.check("dev prints a working console address, enables the test features and removes its temporary data")
def defaults():
    with Dev() as dev:
        dev.wait_for_output("Console:")
        with urllib.request.urlopen(re.search(r"Console: +(\S+)", dev.log())[1]) as page:
            expect(b"<html" in page.read(), "the console is served")
        expect(" INFO " not in dev.log() and versions(dev) == [], dev.log())
        expect(call(dev, "/actuator/clock/add", {"offsetMilli": 1000})[0] == 200 and purge(dev) > 0, "clock and purge")
        expect(len(list((dev.root / "tmp").iterdir())) == 1, "the data directory is temporary")
        dev.process.send_signal(signal.SIGINT)
        expect(dev.process.wait(PATIENCE_SECONDS) == 0, dev.log())
        expect(sorted(path.name for path in dev.root.rglob("*")) == ["broker.log", "tmp"], "nothing is left")


@suite.check("flags and the configuration file override the defaults of dev, and its data directory is kept")
def overrides():
    dev = Dev("--config", "dev.toml", "--controlled-clock=false")
    (dev.root / "dev.toml").write_text('data-dir = "kept"\nallow-purge = false\n')
    with dev:
        expect(
            call(dev, PURGE)[0] == 403 and call(dev, "/actuator/clock/add", {"offsetMilli": 1})[0] == 403, "disabled"
        )
        dev.run("deploy", PROCESSES / "one_task.bpmn")
        expect(dev.stop() == 0, dev.log())
        dev.start()
        expect(versions(dev) == [("one_task", 1)] and (dev.root / "kept").is_dir(), dev.log())


@suite.check("dev redeploys changed and new files, and reports invalid ones until they are fixed")
def redeploy():
    dev = Dev("--deploy", "models")
    model = dev.root / "models" / "one_task.bpmn"
    missing = subprocess.run(dev.command(), capture_output=True, text=True, timeout=PATIENCE_SECONDS, **dev.popen)
    expect(missing.returncode == 1 and "cannot read models" in missing.stderr, missing.stderr)
    model.parent.mkdir()
    model.write_text(ONE_TASK)
    with dev:
        dev.wait_for_output("Console:")
        expect(versions(dev) == [("one_task", 1)], dev.log())
        model.write_text(ONE_TASK[:200])
        dev.wait_for_output("nothing was deployed")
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
        status, response = call(broker, PURGE)
        expect(status == 403 and "--allow-purge" in response, response)
        expect(create(broker, "one_task", type="a")[0] == 200 and last_change(broker) == 0, "nothing was deleted")


@suite.check("a purge deletes the data of all topics, also after a crash, and keys are not reused")
def purges():
    with Broker(partitions=3, flags=["--allow-purge", "--controlled-clock", "--history", "full"]) as broker:
        broker.run("topic", "create", "other", "--partitions", "1")
        broker.run("status", "--wait", str(PATIENCE_SECONDS))
        models = [PROCESSES / f"{name}.bpmn" for name in ("one_task", "straight", "condition_missing", "message_wait")]
        for topic in ("default", "other"):
            broker.run("deploy", *models, "--topic", topic)
            broker.run("create", "straight", "--topic", topic)
        keys = [
            create(broker, model.stem, type="a", order=f"k{n}")[1]["processInstanceKey"]
            for model in models
            for n in range(3)
        ]
        message = {"name": "buffered", "correlationKey": "k", "messageId": "once", "timeToLive": 10**9}
        expect(
            [call(broker, "/v2/messages/publication", message)[0] for _ in range(2)] == [200, 409], "the id is taken"
        )
        call(broker, "/actuator/clock/pin", {"epochMilli": 4 * 10**12})

        for query, headers, expected in [
            ("?dryRun=true", None, 202),
            ("?dryrun=true", None, 400),
            ("", {"origin": "http://other.test"}, 403),
        ]:
            expect(call(broker, PURGE + query, headers=headers)[0] == expected, query)
        expect(
            all(items(broker, entity) for entity in SEARCHES) and last_change(broker) == 0, "nothing was deleted yet"
        )

        change = purge(broker)
        for is_restarted in (False, True):
            if is_restarted:
                broker.kill()
                broker.start()
            expect(last_change(broker) == change > 0, "the topology reports the purge")
            left = {entity: items(broker, entity, topic) for entity in SEARCHES for topic in ("default", "other")}
            expect(not any(left.values()), left)
            expect(all(broker.get(f"/query/instance/{key}")[0] == 404 for key in keys), "no instance runs")
            expect(
                broker.run("create", "straight", "--topic", "other", check=False).returncode,
                "the definition is deleted",
            )
        expect(call(broker, "/actuator/clock", method="GET")[1]["epochMilli"] < 4 * 10**12, "the clock is reset")
        expect(call(broker, "/v2/messages/publication", message)[0] == 200, "the id is free")
        broker.run("deploy", models[0])
        new_keys = [create(broker, "one_task", type="a")[1]["processInstanceKey"] for _ in range(3)]
        expect(not set(new_keys) & set(keys) and versions(broker) == [("one_task", 1)], new_keys)
        expect(
            sorted(item["processInstanceKey"] for item in items(broker, "process-instances")) == sorted(new_keys),
            "only new ones",
        )
        expect(purge(broker) > change, "ids increase")


@suite.check("purges under load leave nothing behind")
def under_load():
    def load():
        while not done.is_set():
            statuses.add(create(broker, "message_wait", order=os.urandom(4).hex(), text="x" * 2000)[0])

    with Broker(flags=["--allow-purge", "--history", "full"]) as broker:
        for _ in range(4):
            broker.run("deploy", PROCESSES / "message_wait.bpmn")
            done, statuses = threading.Event(), set()
            threads = [threading.Thread(target=load) for _ in range(4)]
            for thread in threads:
                thread.start()
            broker.until_busy(30)
            purge(broker)
            done.set()
            for thread in threads:
                thread.join()
            expect(statuses <= {200, 404}, statuses)
            expect(not any(items(broker, entity) for entity in SEARCHES), "the history is empty")
            eventually("no instance runs", lambda: broker.metric("tidemill_process_instances") == 0)
        expect("ERROR" not in broker.log_path.read_text(), broker.log())


@suite.check("a purge includes spilled instances, and rejects a state above its limit without changing it")
def spilled():
    def fill(count):
        broker.run("deploy", PROCESSES / "message_wait.bpmn")
        for _ in range(count):
            eventually(
                "an instance", lambda: create(broker, "message_wait", order="a", text="x" * (512 << 10))[0] == 200
            )

    with Broker(partitions=1, flags=["--allow-purge", "--memory", "160MiB"]) as broker:
        fill(120)
        eventually("spilled rows", lambda: broker.metric("tidemill_cold_bytes") > 0)
        purge(broker)
        eventually("no instance runs", lambda: broker.metric("tidemill_process_instances") == 0)
        fill(130)
        status, response = call(broker, PURGE)
        expect(status == 409 and "64 MiB" in response, response)
        eventually("all instances run", lambda: broker.metric("tidemill_process_instances") == 130)


if __name__ == "__main__":
    sys.exit(suite.main())
