#!/usr/bin/env python3
"""Backups while the broker works: one cut over partitions that talk to each other, restored after kill -9.

  backups.py [WORD...]

Stores are folders, and a bucket of moto (a server with the interface of S3) where it is installed. WORDs choose checks by
title.
"""

import collections
import contextlib
import datetime
import http.client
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

from checks import Skipped, Suite, eventually, expect
from common import PATIENCE_SECONDS, ROOT, TIDEMILL, Broker
from ports import free_address

suite = Suite("backups")
PROCESS = ROOT / "tests" / "processes" / "message_wait.bpmn"
TASK = ROOT / "tests" / "processes" / "one_task.bpmn"
THREADS = 4


class Traffic:
    """Instances that wait for a message, and the messages, which lie on other partitions for the most part; in any order.
    Keeps what was acknowledged."""

    def __init__(self, addresses, tag="a", pause=0):
        self.addresses, self.tag, self.created, self.published = addresses, tag, {}, set()
        # Orders whose message was sent, answered or not.
        self.sent = set()
        # Seconds between two orders of a thread, and when each order was begun.
        self.pause, self.begun = pause, {}
        self.is_over = threading.Event()
        self.threads = [threading.Thread(target=self.work, args=(number,)) for number in range(THREADS)]
        for thread in self.threads:
            thread.start()

    def work(self, number):
        chance, client, count = random.Random(number), None, 0
        while not self.is_over.is_set():
            count += 1
            order = f"{self.tag}-{number}-{count}"
            steps = [self.create, self.publish][: chance.choice([1, 2, 2])]
            chance.shuffle(steps)
            self.begun[order] = time.time()
            time.sleep(self.pause)
            try:
                client = client or http.client.HTTPConnection(chance.choice(self.addresses), timeout=30)
                for step in steps:
                    step(client, order)
            except (OSError, http.client.HTTPException, ValueError, KeyError):
                # The broker is killed at some time: nothing was acknowledged.
                client = None
                time.sleep(0.02)

    def create(self, client, order):
        body = {"processDefinitionId": "message_wait", "variables": {"order": order}}
        self.created[order] = int(ask(client, "process-instances", body)["processInstanceKey"])

    def publish(self, client, order):
        self.sent.add(order)
        publish(client, order)
        self.published.add(order)

    def seen(self):
        """What is acknowledged by now: orders with their instances, and those whose message was taken."""
        return dict(self.created), set(self.published)

    def waiting(self):
        """Orders with their instances that wait for their message by now, whatever becomes of what is under way."""
        created = dict(self.created)
        return {order: key for order, key in created.items() if order not in self.sent}

    def until(self, count):
        eventually(f"{count} instances", lambda: len(self.created) >= count, seconds=PATIENCE_SECONDS)

    def end(self):
        self.is_over.set()
        for thread in self.threads:
            thread.join()


def ask(client, path, body):
    client.request("POST", f"/v2/{path}", json.dumps(body), {"content-type": "application/json"})
    answer = client.getresponse()
    text = answer.read()
    if answer.status != 200:
        raise ValueError(f"{answer.status}: {text[:300]}")
    return json.loads(text)


def publish(client, order):
    ask(client, "messages/publication", {"name": "payment", "correlationKey": order, "timeToLive": 3_600_000})


def instances(broker):
    """How often each instance was activated and completed, and its order, from the records that a broker has."""
    activated, completed, orders = collections.Counter(), collections.Counter(), {}
    for record in broker.records('"EVENT"'):
        kind, intent, value = record["valueType"], record["intent"], record["value"]
        if kind == "PROCESS_INSTANCE" and value["bpmnElementType"] == "PROCESS":
            activated[record["key"]] += intent == "ELEMENT_ACTIVATED"
            completed[record["key"]] += intent == "ELEMENT_COMPLETED"
        elif kind == "VARIABLE" and intent == "CREATED" and value["name"] == "order":
            orders[value["processInstanceKey"]] = json.loads(value["value"])
    return activated, completed, orders


def check_restored(broker, created, published):
    """Nothing that was acknowledged is missing, and nothing is half there: each instance ends once, if need be with a message
    that is sent again."""
    activated, _, orders = instances(broker)
    missing = [order for order, key in created.items() if not activated[key]]
    expect(not missing, f"{len(missing)} of {len(created)} instances are gone, such as {missing[:3]}")

    def waiting():
        activated, completed, _ = instances(broker)
        return [key for key in activated if not completed[key]]

    # A message that was under way between two partitions is sent again after ten seconds at most.
    paid = {created[order] for order in published if order in created}
    eventually("the end of all that had their message", lambda: not paid.intersection(waiting()),
               seconds=PATIENCE_SECONDS, pause=0.5)
    client = http.client.HTTPConnection(broker.http, timeout=60)
    left = waiting()
    for key in left:
        publish(client, orders[key])
    eventually("the end of all others", lambda: not waiting(), seconds=PATIENCE_SECONDS, pause=0.5)
    activated, completed, _ = instances(broker)
    twice = [key for counts in (activated, completed) for key, count in counts.items() if count > 1]
    expect(not twice, f"done twice: {twice[:3]}")
    return f"{len(created)} instances acknowledged before, {len(activated)} restored, {len(left)} still waited"


def check_waiting(broker, waiting):
    """The same where snapshots have taken the place of older records: all that waited gets its message, and ends once."""
    client = http.client.HTTPConnection(broker.http, timeout=60)
    for order in waiting:
        publish(client, order)

    def left():
        activated, completed, _ = instances(broker)
        twice = [key for counts in (activated, completed) for key, count in counts.items() if count > 1]
        expect(not twice, f"done twice: {twice[:3]}")
        return {order: key for order, key in waiting.items() if not completed[key]}

    try:
        eventually("the end of all that waited", lambda: not left(), seconds=PATIENCE_SECONDS, pause=0.5)
    except AssertionError as error:
        raise AssertionError(f"{error}: {left()} of {len(waiting)}") from error
    return f"{len(waiting)} instances waited"


@contextlib.contextmanager
def broker_with_store(partitions, *flags):
    """A running broker with PROCESS deployed, its backup store's URL, and the temporary directory of that store."""
    with tempfile.TemporaryDirectory(prefix="tidemill-backup-") as folder:
        store = f"file://{folder}/store"
        with Broker(partitions=partitions, flags=["--backup-store", store, *flags]) as broker:
            broker.run("deploy", str(PROCESS))
            yield broker, store, folder


def restored(broker, store, number, folder, *words):
    """A new broker with what the backup holds."""
    new = Broker(folder, partitions=broker.partitions, flags=["--backup-store", store])
    new.run("backup", "restore", number, "--backup-store", store, "--data-dir", str(new.data_dir), *words)
    return new


def backup(broker, *words):
    return json.loads(broker.run("backup", "create", "--json", *words).stdout)


def listed(broker):
    return {str(backup["id"]): backup["state"] for backup in json.loads(broker.run("backup", "list", "--json").stdout)["backups"]}


@suite.check("a backup under load is one cut, and restored after kill -9")
def cut():
    with broker_with_store(3) as (broker, store, folder):
        traffic = Traffic([broker.http])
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
        for number, (made, acknowledged) in enumerate([(first, (created, published)), (second, later)]):
            broker.run("backup", "verify", str(made["id"]), "--backup-store", store)
            with restored(broker, store, str(made["id"]), f"{folder}/{number}") as new:
                said.append(check_restored(new, *acknowledged))
        return "; ".join(said)


def text_of(seconds):
    return datetime.datetime.fromtimestamp(seconds, datetime.UTC).isoformat(timespec="milliseconds")


def until_logged(broker, moment):
    """Until the store has all partitions' log of a time."""

    def is_there():
        spans = json.loads(broker.run("backup", "list", "--json").stdout)["moments"]
        return any(span["fromMs"] <= moment * 1000 <= span["toMs"] for span in spans)

    eventually(f"the log of {text_of(moment)} in the store", is_there, seconds=PATIENCE_SECONDS, pause=0.5)


def restored_to(broker, moment, place, folder):
    """A new broker with the state of a moment."""
    new = Broker(folder, partitions=broker.partitions, flags=place)
    new.run("backup", "restore", "--to", text_of(moment), *place, "--data-dir", str(new.data_dir))
    return new


def check_moment(broker, traffic, moment, seen):
    """All that was acknowledged before the moment, and nothing of later."""
    later = {order for order, begun in traffic.begun.items() if begun > moment + 0.001}
    there = later.intersection(instances(broker)[2].values())
    expect(not there, f"{len(there)} orders of after the moment are there, such as {sorted(there)[:3]}")
    return check_restored(broker, *seen)


@suite.check("any moment behind a backup comes back, with topics that were new then, and nothing of later")
def moments():
    with tempfile.TemporaryDirectory(prefix="tidemill-backup-") as folder:
        store, key = f"file://{folder}/store", f"{folder}/key"
        with Broker(partitions=3) as broker:
            broker.run("backup", "new-key", key)
            place = ["--backup-store", store, "--backup-key-file", key]
            broker.stop()
            broker.flags = [*place, "--backup-log"]
            broker.start()
            broker.run("deploy", str(PROCESS))
            traffic = Traffic([broker.http])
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
            told = broker.run("backup", "verify", str(made["id"]), *place).stdout
            expect("log up to" in told, told)
            said = []
            for name, moment, seen in wanted:
                with restored_to(broker, moment, place, f"{folder}/{name}") as new:
                    said.append(check_moment(new, traffic, moment, seen))
                    topics = [topic["name"] for topic in json.loads(new.run("topic", "list", "--json").stdout)["topics"]]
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
    create = ["topic", "create", name, "--partitions", "1", "--replication-factor", "1"]
    eventually(f"topic {name}", lambda: broker.run(*create, check=False).returncode == 0, seconds=PATIENCE_SECONDS, pause=0.2)
    broker.run("deploy", str(TASK), "--topic", name)
    broker.run("create", TASK.stem, "--topic", name, "--variables", '{"type": "work"}')


def jobs_in(broker, name):
    """The jobs of a topic's instance, which a worker does."""
    done = broker.run("worker", "work", "--topic", name, "--jobs", "1", "--json")
    return len(done.stdout.splitlines())


@suite.check("snapshots and the log behind them come back, and only what is new is sent")
def snapshots():
    with broker_with_store(2, "--snapshot-log-bytes", "65536", "--log-retention-bytes", "0") as (broker, store, folder):
        traffic = Traffic([broker.http])
        traffic.until(1000)
        traffic.end()
        eventually("snapshots", lambda: len({path.parent for path in broker.data_dir.rglob("*.snapshot")}) == 2,
                   seconds=PATIENCE_SECONDS)
        waiting = traffic.waiting()
        first, second = backup(broker), backup(broker)
        expect(second["sentBytes"] < first["sentBytes"] / 2, f"{second['sentBytes']} bytes again: {first}")
        broker.kill()
        with restored(broker, store, str(second["id"]), f"{folder}/new") as new:
            waited = check_waiting(new, waiting)
            # A restored broker makes backups of its own, also in the same store.
            third = backup(new)
        return f"{first['sentBytes']}, then {second['sentBytes']}, restored {third['sentBytes']} bytes sent; {waited}"


@suite.check("corrupt log fails one backup, and a snapshot replaces it in the next one")
def corrupt_log():
    with broker_with_store(1) as (broker, store, folder):
        traffic = Traffic([broker.http])
        traffic.until(300)
        traffic.end()
        with open(min(broker.data_dir.rglob("*.segment")), "r+b") as segment:
            segment.seek(32768)
            segment.write(bytes(4096))
            os.fsync(segment.fileno())
        failed = broker.run("backup", "create", check=False)
        expect(failed.returncode and "is taking a snapshot" in failed.stderr, failed.stderr)
        eventually("a snapshot", lambda: list(broker.data_dir.rglob("*.snapshot")), seconds=PATIENCE_SECONDS)
        with restored(broker, store, str(backup(broker)["id"]), f"{folder}/new") as new:
            return check_waiting(new, traffic.waiting())


@suite.check("a backup that was interrupted is told as such, never restored, and cleaned up")
def interrupted():
    with broker_with_store(2) as (broker, store, folder):
        traffic = Traffic([broker.http])
        traffic.until(200)
        made = backup(broker, "5")
        # As a kill between two steps leaves it.
        half = pathlib.Path(folder) / "store" / "backups" / "7"
        shutil.copytree(half.parent / "5", half)
        (half / "complete").unlink()
        expect(listed(broker) == {"5": "complete", "7": "unfinished"}, listed(broker))
        refused = broker.run("backup", "restore", "7", "--backup-store", store, "--data-dir", f"{folder}/x", check=False)
        expect(refused.returncode == 1 and "not complete" in refused.stderr, refused.stderr)
        for number in range(8, 12):
            command = [str(TIDEMILL), "backup", "create", str(number)]
            making = subprocess.Popen(command, env=broker.environment(), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            time.sleep(random.uniform(0, 0.4))
            broker.kill()
            making.wait(timeout=PATIENCE_SECONDS)
            broker.start()
        last = backup(broker, "20")
        traffic.end()
        states = listed(broker)
        expect(set(states.values()) == {"complete"} and {"5", "20"} <= set(states), f"{states}")
        for number in states:
            broker.run("backup", "verify", number, "--backup-store", store)
        for number in states:
            broker.run("backup", "delete", number)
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
                broker.run("backup", "restore", made, "--backup-store", store, "--data-dir", str(place), "--node-id", str(node),
                           "--cluster-size", str(size), *words)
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
            def refused(words, *arguments):
                done = broker.run("backup", *arguments, check=False)
                expect(done.returncode == 1 and "panicked" not in done.stderr, f"{arguments}: {done.stderr}")
                for word in words:
                    expect(word in done.stderr, f"'{word}' is not in: {done.stderr}")

            refused(["--backup-store"], "create")
            broker.stop()
            broker.run("backup", "new-key", key)
            broker.run("backup", "new-key", other)
            refused(["exists"], "new-key", key)
            broker.flags = ["--backup-store", store, "--backup-key-file", key]
            broker.start()
            made = str(backup(broker, "7")["id"])
            refused(["already"], "create", "7")
            refused(["no backup 9"], "delete", "9", "--backup-store", store, "--backup-key-file", key)
            refused(["encrypted", "--backup-key-file"], "verify", made, "--backup-store", store)
            refused(["a different key"], "verify", made, "--backup-store", store, "--backup-key-file", other)
            refused(["does not exist"], "verify", "8", "--backup-store", store, "--backup-key-file", key)
            place = ["--backup-store", store, "--backup-key-file", key]
            refused(["not empty"], "restore", made, *place, "--data-dir", str(broker.data_dir))
            broker.run("backup", "verify", made, *place)
            stored = pathlib.Path(folder) / "store" / "chunks"
            (chunk, *_) = [path for path in stored.rglob("*") if path.is_file()]
            text = chunk.read_bytes()
            chunk.write_bytes(text[:-1] + bytes([text[-1] ^ 1]))
            refused(["corrupt", chunk.name], "verify", made, *place)
            refused(["corrupt", chunk.name], "restore", made, *place, "--data-dir", f"{folder}/half")
            # What a restore has left half done is no data directory, and the next one takes it.
            half = Broker(partitions=1)
            half.data_dir = pathlib.Path(folder) / "half"
            half.launch()
            expect(half.process.wait(timeout=PATIENCE_SECONDS) != 0 and "restore" in half.log(), half.log())
            chunk.write_bytes(text)
            broker.run("backup", "restore", made, *place, "--data-dir", str(half.data_dir))
            with half:
                expect(half.run("status", check=False).returncode == 0, half.log())


class Bucket:
    """moto's server with one bucket, which brokers and commands find by their environment."""

    def __init__(self, address=None, prefix=()):
        """`prefix` is the command that runs the server in a network namespace."""
        self.address, self.prefix = address or free_address(), prefix

    def __enter__(self):
        program = shutil.which("moto_server", path=f"{pathlib.Path(sys.executable).parent}:{os.environ.get('PATH', '')}")
        if program is None:
            raise Skipped("moto is missing")
        host, port = self.address.rsplit(":", 1)
        command = [*self.prefix, program, "-H", host, "-p", port]
        self.process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        eventually("moto", self.make, seconds=PATIENCE_SECONDS)
        self.before = dict(os.environ)
        os.environ.update({"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "very-secret", "AWS_REGION": "us-east-1",
                           "AWS_ENDPOINT_URL": f"http://{self.address}", "NO_PROXY": f"127.0.0.1,{host}"})
        return self

    def make(self):
        try:
            client = http.client.HTTPConnection(self.address, timeout=10)
            client.request("PUT", "/backups")
            return client.getresponse().status == 200
        except OSError:
            return False

    def __exit__(self, *_):
        os.environ.clear()
        os.environ.update(self.before)
        self.process.kill()
        self.process.wait()


@suite.check("a bucket with the interface of S3 is a store as well")
def bucket():
    with tempfile.TemporaryDirectory(prefix="tidemill-backup-") as folder, Bucket():
        key, store = f"{folder}/key", "s3://backups/some/where"
        with Broker(partitions=2) as broker:
            broker.run("backup", "new-key", key)
            place = ["--backup-store", store, "--backup-key-file", key]
            broker.stop()
            broker.flags = place
            broker.start()
            broker.run("deploy", str(PROCESS))
            traffic = Traffic([broker.http])
            traffic.until(100)
            seen = traffic.seen()
            made = backup(broker)
            backup(broker, "99999999999999")
            traffic.end()
            broker.kill()
            broker.run("backup", "verify", str(made["id"]), *place)
            with restored(broker, store, str(made["id"]), f"{folder}/new", "--backup-key-file", key) as new:
                said = check_restored(new, *seen)
            broker.run("backup", "delete", str(made["id"]), *place)
            broker.run("backup", "verify", "99999999999999", *place)
            expect("very-secret" not in broker.log(), "the log tells the secret")
            return said


@suite.check("any moment comes back from a bucket, also when it was out of reach for a while")
def bucket_moments():
    with tempfile.TemporaryDirectory(prefix="tidemill-backup-") as folder, Bucket() as there:
        place = ["--backup-store", "s3://backups/log"]
        with Broker(partitions=2, flags=[*place, "--backup-log"]) as broker:
            broker.run("deploy", str(PROCESS))
            traffic, wanted = Traffic([broker.http], pause=0.02), []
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
                        there.process.send_signal(signal.SIGSTOP)
                        traffic.until(len(traffic.created) + 200)
                        there.process.send_signal(signal.SIGCONT)
                until_logged(broker, wanted[-1][1])
                broker.kill()
            finally:
                traffic.end()
            said = []
            for name, moment, seen in wanted:
                with restored_to(broker, moment, place, f"{folder}/{name}") as new:
                    said.append(check_moment(new, traffic, moment, seen))
            return "; ".join(said)


if __name__ == "__main__":
    sys.exit(suite.main())
