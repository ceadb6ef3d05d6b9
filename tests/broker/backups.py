"""Backups while the broker works: one cut over partitions that talk to each other, restored after kill -9.

  python -m tests.broker.backups [WORD...]

Stores are folders, and a bucket of moto (a server with the interface of S3) where it is installed. WORDs choose checks by
title.
"""

import contextlib
import datetime
import itertools
import json
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import tomllib

from tests.broker.backup_manifests import incremental_backup
from tests.harness import (
    OUTAGE,
    PROCESSES,
    TARGET,
    TIMEOUT_SECONDS,
    Broker,
    Events,
    Http,
    Refused,
    Skipped,
    Suite,
    check_history,
    default_seed,
    eventually,
    expect,
    free_address,
    is_listening,
    same,
)
from tests.harness.processes import pause_process

suite = Suite("backups")
PROCESS = PROCESSES / "message_wait.bpmn"
TASK = PROCESSES / "one_task.bpmn"
THREADS = 4
# A paused broker does not respond, so the client moves to another one after the timeout.
ONE_ATTEMPT = {"retry_on": {}, "timeout": 30}


class Traffic:
    """Creates instances that wait for a message, and publishes most of the messages, in either order.

    It records what was acknowledged. An order that meets an outage is abandoned, and any other error fails the test.
    """

    def __init__(self, brokers, pause=0):
        self.brokers, self.pause, self.created, self.published = brokers, pause, {}, set()
        # The orders whose message was sent, acknowledged or not, and the start time of each order.
        self.sent, self.begun = set(), {}
        self.is_over, self.errors = threading.Event(), []
        self.threads = [threading.Thread(target=self.work, args=(number,), daemon=True) for number in range(THREADS)]
        for thread in self.threads:
            thread.start()

    def work(self, number):
        rng, client = random.Random(number), None
        for count in itertools.count():
            if self.is_over.wait(self.pause):
                return
            order = f"a-{number}-{count}"
            steps = [self.create, self.publish][: rng.choice([1, 2, 2])]
            rng.shuffle(steps)
            self.begun[order] = time.time()
            client = client or rng.choice(self.brokers).client(keep_alive=True)
            try:
                for step in steps:
                    step(client, order)
            except Refused as refused:
                if not refused.matches(OUTAGE):
                    self.errors.append(refused)
                client = None
                time.sleep(0.1)

    def variables(self, order):
        return {"order": order}

    def create(self, client, order):
        body = {"processDefinitionId": "message_wait", "variables": self.variables(order)}
        self.created[order] = int(client.post("process-instances", body, **ONE_ATTEMPT)["processInstanceKey"])

    def publish(self, client, order):
        self.sent.add(order)
        publish(client, order, **ONE_ATTEMPT)
        self.published.add(order)

    def seen(self):
        """The acknowledged instances by order, and the orders with an acknowledged message."""
        return dict(self.created), set(self.published)

    def waiting(self):
        """The acknowledged instances, by order, whose message has not been sent."""
        return {order: key for order, key in dict(self.created).items() if order not in self.sent}

    def until(self, count):
        eventually(f"{count} instances", lambda: same(self.errors, []) or len(self.created) >= count, pause=0.05)

    def end(self):
        self.is_over.set()
        for thread in self.threads:
            thread.join()
        same(self.errors, [])


def publish(client, order, **options):
    client.post("messages/publication", {"name": "payment", "correlationKey": order, "timeToLive": 3_600_000}, **options)


class OrderEvents(Events):
    """Also collects the order of each instance."""

    def __init__(self, source):
        super().__init__(source)
        self.orders = {}

    def add(self, line):
        super().add(line)
        if '"VARIABLE"' in line and (value := json.loads(line)["value"]).get("name") == "order":
            self.orders[value["processInstanceKey"]] = json.loads(value["value"])


def check_restored(source, created, published, absent=()):
    """A broker or cluster has all acknowledged work and no `absent` order, and each instance can complete exactly once."""
    events = OrderEvents(source).update()
    events.check(created.values())
    same(set(absent).intersection(events.orders.values()), set())
    # A message that was in transit between two partitions is sent again within ten seconds.
    events.wait_until_completed({created[order] for order in published if order in created})
    left, broker = events.activated.keys() - events.completed.keys(), events.reader()
    for key in left:
        publish(broker, events.orders[key])
    events.wait_until_completed(events.activated)
    events.check()
    check_history(broker, completed=events.activated)
    return f"{len(created)} instances acknowledged before, {len(events.activated)} restored, {len(left)} still waited"


def check_waiting(broker, waiting):
    """Each waiting instance completes once. Unlike `check_restored`, this works after the log was compacted."""
    for order in waiting:
        publish(broker, order)
    Events(broker).wait_until_completed(waiting.values()).check()
    check_history(broker, completed=waiting.values())
    return f"{len(waiting)} instances waited"


@contextlib.contextmanager
def broker_with_store(partitions, *flags):
    """A running broker with PROCESS deployed, its backup store's URL, and the temporary directory of that store."""
    with tempfile.TemporaryDirectory(prefix="tidemill-backup-") as folder:
        store = f"file://{folder}/store"
        with Broker(partitions=partitions, flags=["--backup-store", store, *flags]) as broker:
            broker.run("deploy", PROCESS)
            yield broker, store, folder


def restored(broker, store, number, *words):
    """A new broker with what the backup holds."""
    new = Broker(partitions=broker.partitions, flags=["--backup-store", store])
    new.run("backup", "restore", number, "--backup-store", store, "--data-dir", new.data_dir, *words)
    return new


def backup(broker, *words):
    return broker.json("backup", "create", *words)


def listed(broker):
    return {str(backup["id"]): backup["state"] for backup in broker.json("backup", "list")["items"]}


@suite.check("a backup under load is one cut, and restored after kill -9")
def cut():
    with broker_with_store(3) as (broker, store, folder):
        traffic = Traffic([broker])
        try:
            traffic.until(300)
            created, published = traffic.seen()
            first = backup(broker)
            traffic.until(len(traffic.created) + 100)
            later = traffic.seen()
            second = backup(broker)
            broker.kill()
        finally:
            traffic.end()
        said = []
        for made, acknowledged in [(first, (created, published)), (second, later)]:
            broker.run("backup", "verify", made["id"], "--backup-store", store)
            with restored(broker, store, str(made["id"])) as new:
                said.append(check_restored(new, *acknowledged))
        return "; ".join(said)


def text_of(seconds):
    return datetime.datetime.fromtimestamp(seconds, datetime.UTC).isoformat(timespec="milliseconds")


def until_logged(broker, moment):
    """Until the store has all partitions' log of a time."""

    def is_there():
        spans = broker.json("backup", "list")["recoveryWindows"]
        return any(span["fromMs"] <= moment * 1000 <= span["toMs"] for span in spans)

    eventually(f"the log of {text_of(moment)} in the store", is_there, pause=0.5)


def restored_to(broker, moment, place):
    """A new broker with the state of a moment."""
    new = Broker(partitions=broker.partitions, flags=place)
    new.run("backup", "restore", "--to", text_of(moment), *place, "--data-dir", new.data_dir)
    return new


def check_moment(broker, traffic, moment, seen):
    """All that was acknowledged before the moment, and nothing of later."""
    later = {order for order, begun in traffic.begun.items() if begun > moment + 0.001}
    return check_restored(broker, *seen, absent=later)


@suite.check("any moment behind a backup comes back, with topics that were new then, and nothing of later")
def moments():
    with tempfile.TemporaryDirectory(prefix="tidemill-backup-") as folder:
        store, key = f"file://{folder}/store", f"{folder}/key"
        with Broker(partitions=3, start=False) as broker:
            broker.run("backup", "new-key", key)
            place = ["--backup-store", store, "--backup-key-file", key]
            broker.flags = [*place, "--backup-log"]
            broker.start()
            broker.run("deploy", PROCESS)
            traffic = Traffic([broker])
            wanted = []
            try:
                traffic.until(50)
                made = backup(broker)
                for name in ("early", "late"):
                    traffic.until(len(traffic.created) + 100)
                    in_topic(broker, name)
                    seen = traffic.seen()
                    wanted.append((name, time.time(), seen))
                    traffic.until(len(traffic.created) + 50)
                until_logged(broker, wanted[-1][1])
                broker.kill()
            finally:
                traffic.end()
            told = broker.run("backup", "verify", made["id"], *place).stdout
            expect("log up to" in told, told)
            said = []
            for name, moment, seen in wanted:
                with restored_to(broker, moment, place) as new:
                    said.append(check_moment(new, traffic, moment, seen))
                    topics = [topic["name"] for topic in new.json("topic", "list")["items"]]
                    expect(("late" in topics) == (name == "late") and "early" in topics, f"topics of {name}: {topics}")
                    expect(jobs_in(new, name) == 1, f"the instance in topic {name} is gone")
                    # Its catalog goes on as well.
                    in_topic(new, "new")
                    expect(jobs_in(new, "new") == 1, "a topic that is made afterwards does not work")
            refused = broker.run("backup", "restore", "--to", "2001-01-01", *place, "--data-dir", f"{folder}/x", check=False)
            expect(refused.returncode == 1 and "the first backup was taken at" in refused.stderr, refused.stderr)
            return "; ".join(said)


def in_topic(broker, name):
    """Makes a topic with an instance that waits for a worker. One copy of it fits clusters of all sizes."""
    broker.run("topic", "create", name, "--partitions", 1, "--replication-factor", 1)
    broker.run("deploy", TASK, "--topic", name)
    broker.run("create", TASK.stem, "--topic", name, "--variables", '{"type": "work"}')


def jobs_in(broker, name):
    """The jobs of a topic's instance, which a worker does."""
    done = broker.run("worker", "work", "--topic", name, "--jobs", "1", "--output=json")
    return len(done.stdout.splitlines())


@suite.check("snapshots and the log behind them come back, and only what is new is sent")
def snapshots():
    # Snapshots replace the start of the log early.
    with broker_with_store(2, "--snapshot-log-bytes", "65536", "--log-retention-bytes", "0") as (broker, store, folder):
        traffic = Traffic([broker])
        traffic.until(1000)
        traffic.end()
        eventually("snapshots", lambda: len({path.parent for path in broker.data_dir.rglob("*.snapshot")}) == 2)
        waiting = traffic.waiting()
        check_history(broker, traffic.created.values())
        first = backup(broker)
        second, reused = first, set()
        for _ in range(4):
            second = incremental_backup(broker, pathlib.Path(folder, "store"), second)
            reused |= second["reusedParts"]
        expect("snapshot" in reused, "no backup had a snapshot in common with the previous one")
        broker.kill()
        with restored(broker, store, str(second["id"])) as new:
            waited = check_waiting(new, waiting)
            # A restored broker makes backups of its own, also in the same store.
            third = backup(new)
        return f"{first['sentBytes']}, then {second['sentBytes']}, restored {third['sentBytes']} bytes sent; {waited}"


@suite.check("corrupt log fails one backup, and a snapshot replaces it in the next one")
def corrupt_log():
    with broker_with_store(1) as (broker, store, folder):
        traffic = Traffic([broker])
        traffic.until(300)
        traffic.end()
        with open(min(broker.data_dir.rglob("*.segment")), "r+b") as segment:
            segment.seek(32768)
            segment.write(bytes(4096))
            os.fsync(segment.fileno())
        failed = broker.run("backup", "create", check=False)
        expect(failed.returncode and "is taking a snapshot" in failed.stderr, failed.stderr)
        eventually("a snapshot", lambda: list(broker.data_dir.rglob("*.snapshot")))
        # A backup needs the corrupt entries until the history has reached the snapshot, and a search waits for that.
        broker.search("incidents")
        with restored(broker, store, str(backup(broker)["id"])) as new:
            return check_waiting(new, traffic.waiting())


@suite.check("a backup that was interrupted is told as such, never restored, and cleaned up")
def interrupted():
    with broker_with_store(2) as (broker, store, folder):
        traffic = Traffic([broker])
        traffic.until(200)
        made = backup(broker, "5")
        # As a kill between two steps leaves it.
        half = pathlib.Path(folder) / "store" / "backups" / "7"
        shutil.copytree(half.parent / "5", half)
        (half / "complete").unlink()
        expect(listed(broker) == {"5": "complete", "7": "unfinished"}, listed(broker))
        refused = broker.run("backup", "restore", "7", "--backup-store", store, "--data-dir", f"{folder}/x", check=False)
        expect(refused.returncode == 1 and "not complete" in refused.stderr, refused.stderr)
        rng = random.Random(default_seed())
        for number in range(8, 12):
            making = broker.spawn("backup", "create", number)
            time.sleep(rng.uniform(0, 0.4))
            broker.kill()
            making.wait(timeout=TIMEOUT_SECONDS)
            broker.start()
        last = backup(broker, "20")
        traffic.end()
        states = listed(broker)
        expect(set(states.values()) == {"complete"} and {"5", "20"} <= set(states), f"{states}")
        for number in states:
            broker.run("backup", "verify", number, "--backup-store", store)
        for number in states:
            broker.run("backup", "delete", number, "--yes")
        left = [path for path in (pathlib.Path(folder) / "store" / "chunks").rglob("*") if path.is_file()]
        expect(not left and not listed(broker), f"left over: {left[:3]} {listed(broker)}")
        return f"{made['bytes']} and {last['bytes']} bytes; complete in spite of a kill: {len(states) - 2}"


@suite.check("clusters that are restored from one backup have ids of their own, the brokers of each the same")
def copies():
    with tempfile.TemporaryDirectory(prefix="tidemill-backup-") as folder:
        store = f"file://{folder}/store"
        with Broker(partitions=3, flags=["--backup-store", store]) as broker:
            made = str(backup(broker)["id"])

            def restore(name, node, size, *words):
                place = pathlib.Path(folder) / f"{name}-{node}"
                broker.run("backup", "restore", made, "--backup-store", store, "--data-dir", place, "--node-id", node,
                           "--cluster-size", size, *words)
                with open(place / "tidemill.toml", "rb") as notes:
                    return tomllib.load(notes)["cluster-id"]

            ids = [{restore(name, node, 3) for node in range(3)} for name in ("a", "b")]
            ids += [{restore("alone", 0, 1)}, {restore("again", 0, 1)}]
            expect([len(own) for own in ids] == [1] * 4 and len(set.union(*ids)) == 4, f"ids of clusters: {ids}")
            # The disk of one broker was lost before the cluster's first start.
            expect({restore("once-more", 1, 3, "--copy", "2")} == ids[1], "it does not belong to the others")


@suite.check("what cannot be done is refused with its reason")
def refusals():
    with tempfile.TemporaryDirectory(prefix="tidemill-backup-") as folder:
        store, key, other = f"file://{folder}/store", f"{folder}/key", f"{folder}/other"
        with Broker(partitions=1) as broker:

            broker.fails(["--backup-store"], "backup", "create")
            broker.stop()
            broker.run("backup", "new-key", key)
            broker.run("backup", "new-key", other)
            broker.fails(["exists"], "backup", "new-key", key)
            broker.flags = ["--backup-store", store, "--backup-key-file", key]
            broker.start()
            made = str(backup(broker, "7")["id"])
            broker.fails(["already"], "backup", "create", "7")
            broker.fails(["no backup 9"], "backup", "delete", "9", "--backup-store", store, "--backup-key-file", key)
            broker.fails(["encrypted", "--backup-key-file"], "backup", "verify", made, "--backup-store", store)
            broker.fails(["a different key"], "backup", "verify", made, "--backup-store", store, "--backup-key-file", other)
            broker.fails(["does not exist"], "backup", "verify", "8", "--backup-store", store, "--backup-key-file", key)
            place = ["--backup-store", store, "--backup-key-file", key]
            broker.fails(["not empty"], "backup", "restore", made, *place, "--data-dir", broker.data_dir)
            broker.run("backup", "verify", made, *place)
            # A running broker would repair the store.
            broker.stop()
            stored = pathlib.Path(folder) / "store" / "chunks"
            (chunk, *_) = [path for path in stored.rglob("*") if path.is_file()]
            text = chunk.read_bytes()
            chunk.write_bytes(text[:-1] + bytes([text[-1] ^ 1]))
            broker.fails(["corrupt", chunk.name], "backup", "verify", made, *place)
            broker.fails(["corrupt", chunk.name], "backup", "restore", made, *place, "--data-dir", f"{folder}/half")
            # What a restore has left half done is no data directory, and the next one takes it.
            half = Broker(partitions=1, data_dir=pathlib.Path(folder) / "half")
            half.fails_to_start("restore")
            chunk.write_bytes(text)
            broker.run("backup", "restore", made, *place, "--data-dir", half.data_dir)
            with half:
                half.run("status")


class Bucket:
    """moto's server with one bucket, which brokers and commands find by their environment."""

    def __init__(self, address=None, prefix=()):
        """`prefix` is the command that runs the server in a network namespace."""
        self.address, self.prefix = address or free_address(), prefix

    def __enter__(self):
        program = shutil.which("moto_server", path=TARGET / "tools" / "moto" / "bin")
        if program is None:
            raise Skipped("needs ./test install/moto")
        host, port = self.address.rsplit(":", 1)
        command = [*self.prefix, program, "-H", host, "-p", port]
        self.process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        eventually("the start of moto", lambda: is_listening(self.address))
        # Every upload must then have a checksum.
        Http(self.address, {"x-amz-bucket-object-lock-enabled": "true"}).call("PUT", "/backups")
        rule = "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
        lock = f"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{rule}</ObjectLockConfiguration>"
        Http(self.address, {"content-type": "application/xml"}).call("PUT", "/backups?object-lock", lock)
        self.before = dict(os.environ)
        os.environ.update({"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "very-secret", "AWS_REGION": "us-east-1",
                           "AWS_ENDPOINT_URL": f"http://{self.address}", "NO_PROXY": f"127.0.0.1,{host}"})
        return self

    def __exit__(self, *_):
        os.environ.clear()
        os.environ.update(self.before)
        self.process.kill()
        self.process.wait()


@suite.check("a bucket with the interface of S3 is a store as well")
def bucket():
    with tempfile.TemporaryDirectory(prefix="tidemill-backup-") as folder, Bucket():
        key, store = f"{folder}/key", "s3://backups/some/where"
        with Broker(partitions=2, start=False) as broker:
            broker.run("backup", "new-key", key)
            place = ["--backup-store", store, "--backup-key-file", key]
            broker.flags = place
            broker.start()
            broker.run("deploy", PROCESS)
            traffic = Traffic([broker])
            traffic.until(100)
            seen = traffic.seen()
            made = backup(broker)
            backup(broker, "99999999999999")
            traffic.end()
            broker.kill()
            broker.run("backup", "verify", made["id"], *place)
            with restored(broker, store, str(made["id"]), "--backup-key-file", key) as new:
                said = check_restored(new, *seen)
            broker.run("backup", "delete", made["id"], *place, "--yes")
            broker.run("backup", "verify", "99999999999999", *place)
            expect("very-secret" not in broker.log(), "the log tells the secret")
            return said


@suite.check("any moment comes back from a bucket, also when it was out of reach for a while")
def bucket_moments():
    with Bucket() as there:
        place = ["--backup-store", "s3://backups/log"]
        with Broker(partitions=2, flags=[*place, "--backup-log"]) as broker:
            broker.run("deploy", PROCESS)
            traffic, wanted = Traffic([broker], pause=0.02), []
            try:
                traffic.until(20)
                backup(broker)
                for name in ("early", "late"):
                    traffic.until(len(traffic.created) + 100)
                    seen = traffic.seen()
                    wanted.append((name, time.time(), seen))
                    traffic.until(len(traffic.created) + 20)
                    if name == "early":
                        until_logged(broker, wanted[0][1])
                        pause_process(there.process.pid)
                        traffic.until(len(traffic.created) + 200)
                        there.process.send_signal(signal.SIGCONT)
                until_logged(broker, wanted[-1][1])
                broker.kill()
            finally:
                traffic.end()
            said = []
            for _, moment, seen in wanted:
                with restored_to(broker, moment, place) as new:
                    said.append(check_moment(new, traffic, moment, seen))
            return "; ".join(said)


if __name__ == "__main__":
    sys.exit(suite.main())
