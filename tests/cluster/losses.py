"""Random outages, lost disks, topic deletions and restores, with the default settings of a backup store and a sink.

  python -m tests.cluster.losses [--steps N] [--seeds N]

The test keeps its own ledger. Every acknowledged instance must reach the receiver, and be in a restored cluster with its document,
unless `tidemill status` fails because of an outage. The service and the receiver must get nothing from a copy.
"""

import argparse
import collections
import contextlib
import itertools
import json
import random
import shutil
import sys
import time
from dataclasses import dataclass
from datetime import UTC, datetime

from tests.broker.documents import Documents
from tests.broker.rest_connector import Mock, connectors, model
from tests.harness import (
    OUTAGE,
    PROCESSES,
    Cluster,
    Suite,
    contains,
    default_seed,
    eventually,
    expect,
    retry,
    temporary_directory,
    tidemill,
)
from tests.sinks.targets import Receiver

suite = Suite("losses")


@dataclass
class Order:
    name: str
    key: str
    reference: dict
    acknowledged_ms: float


class World:
    def __init__(self, stack, size, rng):
        self.stack, self.size, self.rng, self.numbers = stack, size, rng, itertools.count()
        self.folder = stack.enter_context(temporary_directory())
        self.store, self.receiver = self.folder / "backups", Receiver(self.folder)
        # The call fails and is repeated, so every cluster always has one to make.
        self.service = Mock(lambda _: (500, [], {}))
        self.orders, self.names, self.outages = [], set(), set()
        (self.folder / "tidemill.toml").write_text(
            f'[sinks.out]\ntype = "webhook"\nurl = "{self.receiver.url}"\nsecret = {{ file = "{self.receiver.secret_file}" }}\n')
        self.production = stack.enter_context(self.cluster("production-0"))
        self.start(self.production)
        inputs = {"method": "GET", "url": self.service.url + "/{{secrets.WHO}}"}
        self.broker().run("deploy", PROCESSES / "one_task.bpmn")
        self.broker().deploy({"pay.bpmn": model("pay", inputs, {"retryBackoff": "PT0.5S"}, retries=100_000)})
        self.broker().create("pay")
        self.wait_for_call("production-0")

    def shared(self, name):
        """A cluster needs a document store. That of a restored one is new."""
        documents = ["--document-store", f"file://{self.folder}/documents-{name}"] * (self.size > 1)
        return ["--backup-store", f"file://{self.store}", *documents]

    def cluster(self, name):
        flags = ["--config", self.folder / "tidemill.toml", *self.shared(name), *connectors()]
        cluster = Cluster(self.size, partitions=2, start=False, flags=flags, environment={"TIDEMILL_SECRET_WHO": name})
        for broker in cluster.brokers:
            broker.has_automatic_backups = True
        return cluster

    def start(self, cluster):
        cluster.start()
        cluster.wait_for_leaders()
        for broker in cluster.brokers:
            broker.run("status", "--wait", 60)

    def broker(self):
        return self.rng.choice(self.production.brokers)

    def callers(self):
        return {request.path[1:] for request in self.service.requests}

    def wait_for_call(self, name):
        eventually(f"a call from {name}", lambda: name in self.callers())

    def exported(self):
        variables = (it["value"] for it in self.receiver.read() if it["valueType"] == "VARIABLE")
        return {json.loads(it["value"]) for it in variables if it["name"] == "name"}

    def work(self):
        for _ in range(self.rng.randint(1, 4)):
            name, broker = f"order-{next(self.numbers)}", self.broker()
            reference = Documents(broker).upload(name.encode())
            key = retry(OUTAGE, broker.create, "one_task", {"type": "work", "name": name, "scan": reference})
            self.orders.append(Order(name, key, reference, time.time() * 1000))
            self.names.add(name)

    def toggle_sink(self):
        self.outages ^= {"sink"}
        self.receiver.kill() if "sink" in self.outages else self.receiver.start()

    def toggle_store(self):
        self.outages ^= {"store"}
        away = self.folder / "unmounted"
        if "store" in self.outages:
            self.store.rename(away)
            # The broker may have created the directory again for an upload.
            eventually("the outage", lambda: shutil.rmtree(self.store, ignore_errors=True) or self.store.symlink_to("/dev/null") or True)
        else:
            self.store.unlink()
            eventually("the end of the outage", lambda: shutil.rmtree(self.store, ignore_errors=True) or away.rename(self.store))

    def lose_disk(self):
        if self.size == 1:
            return self.disaster()
        broker = self.broker()
        broker.kill()
        shutil.rmtree(broker.data_dir)
        broker.creates_store = False
        self.start(self.production)

    def delete_topic(self):
        topic, broker = f"topic-{next(self.numbers)}", self.broker()
        broker.run("topic", "create", topic)
        retry(OUTAGE, broker.run, "deploy", PROCESSES / "straight.bpmn", "--topic", topic, "--output=json")
        broker.create("straight", {"name": topic}, topic)
        self.names.add(topic)
        done = broker.run("topic", "delete", topic, "--yes", *["--force"] * self.rng.randint(0, 1), check=False)
        if done.returncode:
            contains(done.stderr, "sink 'out'")
        else:
            expect(topic in self.exported(), f"{topic} was deleted before its export")

    def settle(self):
        """`status` must fail during an outage. After its end, it must succeed, and promise the whole ledger."""
        self.work()
        if self.outages:
            eventually(f"a failure of status for {self.outages}", lambda: self.broker().run("status", check=False).returncode, 90)
        for toggle in [getattr(self, f"toggle_{name}") for name in self.outages]:
            toggle()

        def is_safe():
            self.last = self.production.brokers[0].run("status", "--output=json", check=False)
            restorable_ms = self.last.returncode == 0 and json.loads(self.last.stdout)["data"]["backups"]["restorableMs"]
            return (restorable_ms or 0) > self.orders[-1].acknowledged_ms and self.names <= self.exported()

        eventually(lambda: f"the export of {self.names - self.exported()} and the backups: {self.last}", is_safe, 120)

    def restore(self, cluster, name, *flags):
        target = ["--to", "latest"]
        for broker in cluster.brokers:
            done = tidemill("backup", "restore", *target, *self.shared(name), "--data-dir", broker.data_dir,
                            "--node-id", broker.node, *flags, "--output=json")
            data = json.loads(done.stdout)["data"]
            # Without a time, the backup is the latest state.
            moment = data["timeMs"] and datetime.fromtimestamp(int(data["timeMs"]) / 1000, UTC)
            target = ["--to", moment.isoformat(timespec="milliseconds")] if moment else [data["id"]]
        self.start(cluster)
        for order in self.orders:
            expect(cluster.brokers[0].is_active(order.key), f"{name} lacks {order}")
            Documents(cluster.brokers[-1]).has(order.reference, order.name.encode())

    def drill(self):
        self.settle()
        name = f"copy-{next(self.numbers)}"
        with self.cluster(name) as copy:
            self.restore(copy, name)
            copy.brokers[0].create("one_task", {"type": "work", "name": name})
            contains(copy.brokers[0].run("status", check=False).stderr, "replace-original")
            # In this time, production calls and exports, and so would the copy.
            count = len(self.service.requests)
            eventually("further calls", lambda: len(self.service.requests) > count + 5)
            self.settle()
        expect(name not in self.callers() | self.exported(), f"{name} has called the service or the receiver")

    def disaster(self):
        self.settle()
        for broker in self.production.brokers:
            broker.kill()
        name, decides_early = f"production-{next(self.numbers)}", self.rng.random() < 0.5
        self.production = self.stack.enter_context(self.cluster(name))
        self.restore(self.production, name, *["--replace-original"] * decides_early)
        if not decides_early:
            expect(name not in self.callers(), f"{name} has called the service before the decision")
            self.broker().run("cluster", "replace-original")
        self.wait_for_call(name)


def run(size, seed, step_count):
    rng, taken = random.Random(seed), collections.Counter()
    with contextlib.ExitStack() as stack:
        world = World(stack, size, rng)
        steps = rng.choices(["toggle_sink", "toggle_store", "delete_topic", "lose_disk", "drill", "disaster"], [4, 3, 4, 2, 1, 1], k=step_count)
        for step in [*steps, "drill" if seed % 2 else "disaster"]:
            world.work()
            getattr(world, step)()
            taken[step] += 1
        world.settle()
        keys = [order.key for order in world.orders]
        expect(len(set(keys)) == len(keys), "a key was issued twice")
        return f"{len(keys)} orders, {dict(taken)}"


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--steps", type=int, default=6)
    parser.add_argument("--seeds", type=int, default=1)
    options = parser.parse_args()
    for seed in range(default_seed(), default_seed() + options.seeds):
        suite.one(f"one broker, seed {seed}", run, 1, seed, options.steps)
        suite.one(f"three brokers, seed {seed + 1}", run, 3, seed + 1, options.steps)
    sys.exit(suite.tally())
