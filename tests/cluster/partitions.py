"""Real brokers add partitions to topics that are in use, and delete topics.

  python -m tests.cluster.partitions [WORD...]
"""

import contextlib
import json
import os
import pathlib
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from tests.cluster.growth import check_exactly_once, documented, holders
from tests.cluster.load import Load
from tests.cluster.members import replicas_of
from tests.cluster.records import Replica
from tests.cluster.upgrades import longest_pause
from tests.harness import (
    ABORTED,
    PROCESSES,
    Broker,
    Cluster,
    Refused,
    Suite,
    eventually,
    expect,
    expect_refused,
    is_optimised,
    retry,
    same,
)

suite = Suite("partitions")
MESSAGE_WAIT, ONE_TASK = (PROCESSES / f"{name}.bpmn" for name in ("message_wait", "one_task"))
# The orders share the round-robin counter with the load. At 40 instances per second, a partition therefore goes without
# one for over a second by chance, which would count as a pause. Only an optimized binary sustains the higher rate.
GROWTH_RATE = 500 if is_optimised() else 40


def pay(broker, order, topic, status=200):
    """The status is 409 if the message was published before. It never expires, because stored test data contains it."""
    body = {"name": "payment", "correlationKey": order, "messageId": order, "timeToLive": 10**13}
    broker.post("messages/publication", body, status, topic=topic)


class Orders:
    """Half of the orders wait for their message, and the other half have a message that waits for them. Each order is
    completed some time after it was opened, so that many of them span a handover."""

    def __init__(self, broker, topic="default"):
        self.broker, self.topic, self.open, self.count, self.slowest = broker, topic, [], 0, 0
        self.aborted = 0

    def step(self, number, is_first):
        order, began = f"order-{number}", time.monotonic()
        send = self.create if (number % 2 == 0) == is_first else self.pay
        try:
            send(order, False)
        except Refused as refused:
            # On a busy machine, a stalled leader can lose an election at any time.
            if not refused.matches(ABORTED):
                raise
            self.aborted += 1
            retry(ABORTED, send, order, True)
        self.slowest = max(self.slowest, time.monotonic() - began)

    def create(self, order, may_exist):
        if not (may_exist and self.broker.search("variables", self.topic, name="order", value=json.dumps(order))):
            self.broker.create("message_wait", {"order": order}, self.topic)

    def pay(self, order, may_exist):
        pay(self.broker, order, self.topic, (200, 409) if may_exist else 200)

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

    def check(self, cluster=None):
        """Completes all orders. The logs must have exactly one correlation for each. Pass the cluster if the broker does not
        have all partitions."""
        for number in self.open:
            self.step(number, False)
        orders = sorted(f"order-{number + 1}" for number in range(self.count))
        for order in orders[:100]:
            pay(self.broker, order, self.topic, 409)
        correlated, owners = [], set()

        def each(line):
            if '"CORRELATED"' in line:
                record = json.loads(line)
                if record["valueType"] == "PROCESS_MESSAGE_SUBSCRIPTION":
                    correlated.append(record["value"]["correlationKey"])
                else:
                    owners.add(record["partitionId"])

        partitions = self.broker.topics()[self.topic]
        replicas = [Replica(cluster.leader(it) if cluster else self.broker, it, each=each, topic=self.topic) for it in partitions]
        eventually("all correlations", lambda: [replica.read() for replica in replicas] and set(correlated) == set(orders))
        expect(sorted(correlated) == orders, "a message was correlated twice")
        expect(owners == set(partitions), f"only the partitions {owners} have correlated messages")
        return f"{len(orders)} messages correlated once, {self.aborted} requests were aborted, the slowest took {self.slowest:.2f} s"


@suite.check("1 broker with 2 partitions becomes 5 brokers with 8 partitions and 3 replicas, and then 3 brokers")
def grows_under_load():
    with Cluster(5, initial_size=1, partitions=2, start=False) as cluster:
        first = cluster.brokers[0]
        first.flags = ["--accept-peers"]
        cluster.start()
        first.wait_until_ready()
        first.run("deploy", MESSAGE_WAIT)
        orders, results, pause = Orders(first), [], 0
        orders.add(150)
        grow = documented("partitions.md", "cluster change --add")
        plan = first.json(*grow, "--dry-run")["newPartitions"]
        expect(first.topics()["default"] == [1, 2] and len(plan) == 6, plan)
        with orders.flowing(), ThreadPoolExecutor(1) as pool:
            for words in (grow, ["cluster", "change", "--remove", "3,4"]):
                change = None
                while not (change and change.done()):
                    load = Load(cluster, 6, brokers=[first], rate=GROWTH_RATE)
                    load.wait_until_started()
                    change = change or pool.submit(first.run, *words)
                    results.append(load.finish())
                    pause = max(pause, longest_pause(load.history, 8))
                change.result()
                replicas = replicas_of(first)
                expect(words != grow or all(replicas[it["partition"]] == it["replicas"] for it in plan), replicas)
        for broker in cluster.brokers[3:]:
            broker.stop()
        expect([sorted(nodes) for nodes in replicas.values()] == [[0, 1, 2]] * 8, replicas)
        expect({key >> 51 for key in results[-1][1]["instance"]} == set(range(1, 9)), "a partition took no instances")
        cluster.partitions = 8
        once = check_exactly_once(cluster, results, cluster.brokers[:3])
        return f"{once}; the longest pause of a partition was {pause:.2f} s; {orders.check()}"


@suite.check("a standalone broker adds partitions across a crash, and searches, sinks and batch operations follow")
def standalone():
    with Broker(partitions=1, start=False) as broker:
        config, exported = broker.directory / "broker.toml", broker.directory / "exported"
        config.write_text(f'[sinks.files]\ntype = "file"\npath = "{exported}"\n')
        broker.flags = ["--config", config]
        broker.start()
        broker.run("topic", "create", "orders", "--partitions", 2)
        broker.run("deploy", MESSAGE_WAIT, ONE_TASK, "--topic", "orders")
        orders = Orders(broker, "orders")
        orders.add(80)
        status, response = broker.request("PATCH", "/actuator/cluster", {"partitions": {"count": 2}})
        expect(status == 202 and holders(response["expectedTopology"]) == {0: [1, 2, 3, 4]}, response)
        eventually("the growth", lambda: broker.get("/actuator/cluster").get("lastChange", {}).get("id") == response["changeId"])
        expect(broker.get("/v2/topology")["partitionsCount"] == 2, "the topology")

        grow = documented("partitions.md", "cluster change --topic")
        broker.fails("cannot be removed", "cluster", "change", "--topic", "orders", "--partitions", 1)
        broker.fails("partition numbers", "cluster", "change", "--partitions", 5000)
        broker.run(*grow, "--no-wait")
        broker.kill()
        broker.start()
        broker.run(*grow)
        expect("2 to 3, 5 to 6" in broker.run("topic", "list").stdout, "the list of topics")
        broker.run("topic", "create", "orders", "--partitions", 4)
        result = orders.check()

        keys = {int(broker.create("one_task", topic="orders")) for _ in range(8)}
        expect({key >> 51 for key in keys} == {2, 3, 5, 6}, keys)

        def found(state):
            items = broker.search("process-instances", "orders", processDefinitionId="one_task", state=state)
            return {int(item["processInstanceKey"]) for item in items}

        eventually("the search", lambda: found("ACTIVE") == keys)
        expect(len(broker.search("process-definitions", "orders")) == 2, "each definition once")
        broker.post("/v2/process-instances/cancellation", {"filter": {"processDefinitionId": "one_task"}}, topic="orders")
        eventually("the batch operation", lambda: found("TERMINATED") == keys)

        def is_exported():
            text = "".join(path.read_text() for path in exported.rglob("*") if path.is_file())
            return all(str(key) in text for key in keys)

        eventually("the sink", is_exported)
        return result


def files_of(broker, partitions):
    """The files of partitions that exist, or that are deleted but still open."""
    paths = [str(path) + "/" for path in broker.data_dir.glob("*/*")]
    for descriptor in pathlib.Path(f"/proc/{broker.process.pid}/fd").iterdir():
        with contextlib.suppress(OSError):
            paths.append(os.readlink(descriptor))
    prefixes = tuple(f"{broker.data_dir}/{kind}/{id}/" for kind in ("partitions", "history") for id in partitions)
    return [path for path in paths if path.startswith(prefixes)]


def check_not_found(broker, keys):
    """A client must not be told to retry a request for a deleted topic."""
    for key in keys:
        for topic in (None, "default"):
            broker.post(f"process-instances/{key}/cancellation", {}, 404, topic=topic)
        broker.post(f"jobs/{key}/completion", {}, 404)
        broker.get(f"process-instances/{key}", 404)
        broker.get(f"/query/instance/{key}", 404)


@suite.check("a deleted topic returns its disk space on all brokers, also on one that was down")
def deletion():
    with Cluster(partitions=1) as cluster:
        first, second, third = cluster.brokers
        first.run("topic", "create", "orders", "--tenant", "acme")
        first.run("cluster", "change", "--topic", "orders", "--partitions", 2)
        first.run("deploy", MESSAGE_WAIT, "--topic", "orders")
        Orders(first, "orders").add(10)
        key = int(first.create("message_wait", {"order": "old"}, "orders"))
        keys = [key, key ^ (1 << 51)]  # The second one belongs to the topic's other partition.
        expect(all(files_of(broker, [2]) and files_of(broker, [3]) for broker in cluster.brokers), "no files")
        delete = documented("../use/topics.md", "topic delete")
        first.fails("stores the list of topics", "topic", "delete", "default", "--yes", "--force")
        first.fails("5 buffered message(s); use --force", *delete, "--yes")
        expect("would delete topic orders, with partitions 2 to 3" in first.run(*delete, "--dry-run").stdout, "the plan")
        third.kill()
        cluster.wait_for_leaders()
        second.run(*delete, "--yes", "--force")
        expect("orders" not in second.topics(), "the topic is still listed")
        pay(second, "old", "orders", 404)
        check_not_found(second, keys)
        third.start()
        eventually("the removal", lambda: not any(files_of(broker, [2, 3]) for broker in cluster.brokers))
        expect('partition="2"' not in first.get("/metrics"), "the topic still has metrics")

        third.run("topic", "create", "orders", "--tenant", "acme")
        same(third.topics()["orders"], [4])
        expect_refused("NOT_FOUND", "message_wait", third.create, "message_wait", {"order": "new"}, "orders")
        first.kill()
        first.start()
        first.run("status", "--wait", 120)
        expect(list(replicas_of(first)) == [1, 4] and not files_of(first, [2, 3]), first.get("/cluster"))
        for broker in (first, third):
            check_not_found(broker, keys)


if __name__ == "__main__":
    sys.exit(suite.main())
