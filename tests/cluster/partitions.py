#!/usr/bin/env python3
"""Real brokers add partitions to topics that are in use, and delete topics.

  partitions.py [WORD...]
"""

import contextlib
import json
import os
import pathlib
import sys
import threading
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from growth import (
    ROOT,
    add_joiners,
    check_exactly_once,
    documented,
    holders,
    patch,
    start_joiners,
    stopped_cluster,
    succeeds,
)

# isort: split
from checks import Suite, expect
from common import PATIENCE_SECONDS
from load import Load
from members import refused, replicas_of, until
from records import Copy
from upgrades import longest_pause

suite = Suite("partitions")
MESSAGE_WAIT, ONE_TASK = (ROOT / f"tests/processes/{name}.bpmn" for name in ("message_wait", "one_task"))
# The orders share the round-robin counter with the load. At 40 instances per second, a partition therefore goes without
# one for over a second by chance, which would count as a pause. Only an optimized binary sustains the higher rate.
GROWTH_RATE = 500 if "TEST_BINARY" in os.environ else 40


def post(broker, path, body, topic="default"):
    headers = {"content-type": "application/json", "tidemill-topic": topic}
    request = urllib.request.Request(f"http://{broker.http}{path}", json.dumps(body).encode(), headers)
    try:
        with urllib.request.urlopen(request, timeout=PATIENCE_SECONDS) as response:
            return response.status, json.loads(response.read() or "null")
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def create(broker, order, topic="default", process="message_wait"):
    body = {"processDefinitionId": process, "variables": {"order": order}}
    status, response = post(broker, "/v2/process-instances", body, topic)
    return int(response["processInstanceKey"]) if status == 200 else None


def pay(broker, order, topic="default"):
    """Returns 409 if the order's message was published before. It never expires, because stored test data contains it."""
    body = {"name": "payment", "correlationKey": order, "messageId": order, "timeToLive": 10**13}
    return post(broker, "/v2/messages/publication", body, topic)[0]


def partitions_of(broker, topic):
    return next((it["partitions"] for it in broker.get("/topics")["topics"] if it["name"] == topic), None)


class Orders:
    """Half of the orders wait for their message, and the other half have a message that waits for them. Each order is
    completed some time after it was opened, so that many of them span a handover."""

    def __init__(self, broker, topic="default"):
        self.broker, self.topic, self.open, self.count, self.slowest = broker, topic, [], 0, 0

    def step(self, number, is_first):
        order, began = f"order-{number}", time.monotonic()
        if (number % 2 == 0) == is_first:
            until("an instance", lambda: create(self.broker, order, self.topic))
        else:
            until("a message", lambda: pay(self.broker, order, self.topic) in (200, 409))
        self.slowest = max(self.slowest, time.monotonic() - began)

    def add(self, count):
        for self.count in range(self.count + 1, self.count + count + 1):  # noqa: B020
            self.step(self.count, True)
            self.open.append(self.count)

    @contextlib.contextmanager
    def flowing(self):
        def run():
            while not stop.wait(0.02):
                self.add(1)
                self.step(self.open.pop(0), False)

        stop = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            task = pool.submit(run)
            try:
                yield
            finally:
                stop.set()
            task.result()

    def check(self):
        """Completes all orders. The logs must have exactly one correlation for each."""
        for number in self.open:
            self.step(number, False)
        orders = sorted(f"order-{number + 1}" for number in range(self.count))
        expect({pay(self.broker, order, self.topic) for order in orders[:100]} == {409}, "a message id was forgotten")
        correlated, owners = [], set()

        def each(line):
            if b'"CORRELATED"' in line:
                record = json.loads(line)
                if record["valueType"] == "PROCESS_MESSAGE_SUBSCRIPTION":
                    correlated.append(record["value"]["correlationKey"])
                else:
                    owners.add(record["partitionId"])

        partitions = partitions_of(self.broker, self.topic)
        copies = [Copy(self.broker, partition, each=each, topic=self.topic) for partition in partitions]
        until("all correlations", lambda: all(copy.read() for copy in copies) and set(correlated) == set(orders))
        expect(sorted(correlated) == orders, "a message was correlated twice")
        expect(owners == set(partitions), f"only the partitions {owners} have correlated messages")
        return f"{len(orders)} messages correlated once, the slowest request took {self.slowest:.2f} s"


@suite.check("1 broker with 2 partitions becomes 5 brokers with 8 partitions and 3 replicas, and then 3 brokers")
def grows_under_load():
    with stopped_cluster(5, 1, 2, 1) as cluster:
        first = cluster.brokers[0]
        cluster.flags_of[0] = ["--accept-peers"]
        first.start()
        cluster.until_led()
        start_joiners(first, cluster.brokers[1:])
        first.run("deploy", MESSAGE_WAIT)
        orders, results, pause = Orders(first), [], 0
        orders.add(150)
        grow = documented("partitions.md", "cluster change --add")
        plan = json.loads(add_joiners(first, *grow, "--dry-run", "--json").stdout)["newPartitions"]
        expect(partitions_of(first, "default") == [1, 2] and len(plan) == 6, plan)
        with orders.flowing(), ThreadPoolExecutor(1) as pool:
            for words in (grow, ["cluster", "change", "--remove", "3,4"]):
                change = None
                while not (change and change.done()):
                    load = Load(cluster, 6, brokers=[first], rate=GROWTH_RATE)
                    load.until_it_works()
                    change = change or pool.submit(succeeds, first, *words)
                    results.append(load.finish())
                    pause = max(pause, longest_pause(load.history, 8))
                change.result()
                replicas = replicas_of(first)
                expect(words != grow or all(replicas[it["partition"]] == it["replicas"] for it in plan), replicas)
        for broker in cluster.brokers[3:]:
            broker.terminate()
        expect([sorted(nodes) for nodes in replicas.values()] == [[0, 1, 2]] * 8, replicas)
        expect({key >> 51 for key in results[-1][1]["instance"]} == set(range(1, 9)), "a partition took no instances")
        cluster.partitions = 8
        once = check_exactly_once(cluster, results, cluster.brokers[:3])
        return f"{once}; the longest pause of a partition was {pause:.2f} s; {orders.check()}"


@suite.check("a standalone broker adds partitions across a crash, and searches, sinks and batch operations follow")
def standalone():
    with stopped_cluster(1, 1, 1, 1) as cluster:
        (broker,), exported = cluster.brokers, cluster.folder / "exported"
        config = cluster.folder / "broker.toml"
        config.write_text(f'[sinks.files]\ntype = "file"\npath = "{exported}"\n')
        cluster.flags = ["--history", "full", "--config", config]
        broker.start()
        cluster.until_led()
        broker.run("topic", "create", "orders", "--partitions", 2)
        broker.run("deploy", MESSAGE_WAIT, ONE_TASK, "--topic", "orders")
        orders = Orders(broker, "orders")
        orders.add(80)
        status, response = patch(broker, {"partitions": {"count": 2}})
        expect(status == 202 and holders(response["expectedTopology"]) == {0: [1, 2, 3, 4]}, response)
        until("the growth", lambda: broker.get("/actuator/cluster").get("lastChange", {}).get("id") == response["changeId"])
        expect(broker.get("/v2/topology")["partitionsCount"] == 2, "the topology")

        grow = documented("partitions.md", "cluster change --topic")
        refused(broker, "cannot be removed", "cluster", "change", "--topic", "orders", "--partitions", 1)
        refused(broker, "partition numbers", "cluster", "change", "--partitions", 5000)
        broker.run(*grow, "--no-wait")
        broker.kill()
        broker.start()
        succeeds(broker, *grow)
        expect("2 to 3, 5 to 6" in broker.run("topic", "list").stdout, "the list of topics")
        broker.run("topic", "create", "orders", "--partitions", 4)
        result = orders.check()

        keys = {create(broker, "", "orders", "one_task") for _ in range(8)}
        expect({key >> 51 for key in keys} == {2, 3, 5, 6}, keys)

        def found(state):
            body = {"filter": {"processDefinitionId": "one_task", "state": state}}
            items = post(broker, "/v2/process-instances/search", body, "orders")[1]["items"]
            return {int(item["processInstanceKey"]) for item in items}

        until("the search", lambda: found("ACTIVE") == keys)
        expect(len(post(broker, "/v2/process-definitions/search", {}, "orders")[1]["items"]) == 2, "each definition once")
        post(broker, "/v2/process-instances/cancellation", {"filter": {"processDefinitionId": "one_task"}}, "orders")
        until("the batch operation", lambda: found("TERMINATED") == keys)

        def is_exported():
            text = "".join(path.read_text() for path in exported.rglob("*") if path.is_file())
            return all(str(key) in text for key in keys)

        until("the sink", is_exported)
        return result


def files_of(broker, partitions):
    """The files of partitions that exist, or that are deleted but still open."""
    paths = [str(path) + "/" for path in broker.data.glob("*/*")]
    for descriptor in pathlib.Path(f"/proc/{broker.process.pid}/fd").iterdir():
        with contextlib.suppress(OSError):
            paths.append(os.readlink(descriptor))
    prefixes = tuple(f"{broker.data}/{kind}/{id}/" for kind in ("partitions", "history") for id in partitions)
    return [path for path in paths if path.startswith(prefixes)]


@suite.check("a deleted topic returns its disk space on all brokers, also on one that was down")
def deletion():
    with stopped_cluster(3, 3, 1, 3) as cluster:
        first, second, third = cluster.brokers
        cluster.flags = ["--history", "full"]
        for broker in cluster.brokers:
            broker.start()
        cluster.until_led()
        succeeds(first, "topic", "create", "orders", "--tenant", "acme")
        succeeds(first, "cluster", "change", "--topic", "orders", "--partitions", 2)
        succeeds(first, "deploy", MESSAGE_WAIT, "--topic", "orders")
        Orders(first, "orders").add(10)
        key = create(first, "old", "orders")
        expect(all(files_of(broker, [2]) and files_of(broker, [3]) for broker in cluster.brokers), "no files")
        delete = documented("../use/topics.md", "topic delete")
        refused(first, "stores the list of topics", "topic", "delete", "default", "--yes", "--force")
        until("the refusal", lambda: "5 buffered message(s); use --force" in first.run(*delete, "--yes", check=False).stderr)
        expect("would delete topic orders, with partitions 2 to 3" in first.run(*delete, "--dry-run").stdout, "the plan")
        third.kill()
        cluster.until_led()
        second.run(*delete, "--yes", "--force")
        expect(partitions_of(second, "orders") is None and pay(second, "old", "orders") == 404, "the topic is gone")
        expect(post(second, f"/v2/process-instances/{key}/cancellation", {})[0] == 404, "its keys are gone")
        third.start()
        until("the removal", lambda: not any(files_of(broker, [2, 3]) for broker in cluster.brokers))
        with urllib.request.urlopen(f"http://{first.http}/metrics") as response:
            expect(b'partition="2"' not in response.read(), "its metrics are gone")

        succeeds(third, "topic", "create", "orders", "--tenant", "acme")
        expect(partitions_of(third, "orders") == [4] and not create(third, "new", "orders"), "a new, empty topic")
        first.kill()
        first.start()
        first.run("status", "--wait", 120)
        expect(list(replicas_of(first)) == [1, 4] and not files_of(first, [2, 3]), first.get("/cluster"))


if __name__ == "__main__":
    sys.exit(suite.main())
