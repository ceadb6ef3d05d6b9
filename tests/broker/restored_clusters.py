#!/usr/bin/env python3
"""A restored cluster replaces disks, adds brokers, archives its log, and loses nothing when it is restored again.

restored_clusters.py [WORD...]

WORDs select checks by title.
"""

import contextlib
import http.client
import json
import shutil
import signal
import sys
import tempfile
import time
import tomllib

from checks import Suite, eventually, expect
from common import PATIENCE_SECONDS, ROOT, Broker
from ports import free_address

suite = Suite("restored_clusters")
PROCESS = ROOT / "tests" / "processes" / "one_task.bpmn"
LIGHT = ["--shards", "1", "--gateway-threads", "1"]


def wait_for(what, function):
    return eventually(what, function, seconds=PATIENCE_SECONDS, pause=0.2)


class Site:
    """A backup store, and brokers that are killed at the end."""

    def __enter__(self):
        self.stack = contextlib.ExitStack()
        folder = self.stack.enter_context(tempfile.TemporaryDirectory(prefix="tidemill-restored-"))
        self.store = ["--backup-store", f"file://{folder}/store"]
        return self

    def __exit__(self, *_):
        self.stack.close()

    def broker(self, *flags):
        return self.stack.push(Broker(partitions=1, flags=[*LIGHT, *self.store, *flags]))

    def member(self, node, peer, contacts):
        shape = ["--cluster-size", "3", "--replication-factor", "3"]
        broker = self.broker(*shape, "--node-id", str(node), "--peer-addr", peer)
        broker.flags += ["--contact-points", contacts] if contacts else []
        broker.node, broker.peer = node, peer
        return broker

    def cluster(self):
        """Three brokers. The first has no contact points, so the others have to find it."""
        peers = [free_address() for _ in range(3)]
        return [self.member(node, peer, ",".join(peers[:2]) if node else "") for node, peer in enumerate(peers)]

    def restore(self, broker, *words):
        return broker.run("backup", "restore", *words, *self.store, "--data-dir", str(broker.data_dir))

    def restore_member(self, broker, *words):
        shape = ["--cluster-size", "3", "--replication-factor", "3"]
        return self.restore(broker, "1", *shape, "--node-id", str(broker.node), *words)

    def back_up_original(self, topic=None):
        """Makes backup 1 of a broker with one instance. Returns the broker, still running, and the key."""
        original = self.broker()
        original.start()
        original.run("deploy", str(PROCESS))
        key = create(original)
        if topic:
            create_topic(original, topic)
        original.run("backup", "create", "1")
        return original, key


def request(broker, method, path, body=None, timeout=30):
    """The JSON of a successful response, or None."""
    try:
        with contextlib.closing(http.client.HTTPConnection(broker.http, timeout=timeout)) as client:
            client.request(method, path, body and json.dumps(body), {"content-type": "application/json"})
            response = client.getresponse()
            return json.loads(response.read()) if response.status == 200 else None
    except (OSError, http.client.HTTPException):
        return None


def try_create(broker, timeout=30):
    body = {"processDefinitionId": PROCESS.stem, "variables": {"type": "work"}}
    created = request(broker, "POST", "/v2/process-instances", body, timeout)
    return created and int(created["processInstanceKey"])


def create(broker):
    return wait_for("a new instance", lambda: try_create(broker))


def create_topic(broker, name):
    """Returns the key of an instance in the new topic."""
    broker.run("topic", "create", name, "--partitions", "1", "--replication-factor", "1")
    wait_for("a deployment", lambda: broker.run("deploy", str(PROCESS), "--topic", name, check=False).returncode == 0)
    created = broker.run("create", PROCESS.stem, "--topic", name, "--variables", '{"type": "work"}', "--json")
    return int(json.loads(created.stdout)["processInstanceKey"])


def wait_for_instances(broker, keys):
    for key in keys:
        wait_for(f"instance {key}", lambda key=key: request(broker, "GET", f"/query/instance/{key}"))


def wait_until_healthy(brokers):
    try:
        for broker in brokers:
            wait_for("a healthy cluster", lambda it=broker: (request(it, "GET", "/health") or {}).get("status") == "UP")
    except AssertionError as error:
        states = (f"broker {it.node}: {request(it, 'GET', '/health')}\n{it.log()}" for it in brokers)
        raise AssertionError("\n".join([str(error), *states])) from error


def launch_in_order(brokers):
    """Contact points start first, because a broker retries them only after seconds."""
    for broker in brokers:
        broker.launch()
        wait_for("the start", lambda it=broker: request(it, "GET", "/health"))


def wipe(broker):
    broker.kill()
    shutil.rmtree(broker.data_dir)


def cluster_id(broker):
    return tomllib.loads((broker.data_dir / "tidemill.toml").read_text())["cluster-id"]


@contextlib.contextmanager
def paused(brokers):
    for broker in brokers:
        broker.process.send_signal(signal.SIGSTOP)
    yield
    for broker in brokers:
        broker.process.send_signal(signal.SIGCONT)


def expect_no_commands(broker):
    """For two seconds, which is long enough for a replica to elect itself."""
    wait_for("the start", lambda: request(broker, "GET", "/health"))
    end = time.monotonic() + 2
    while time.monotonic() < end:
        expect(not try_create(broker, timeout=1), "a restored broker accepts commands without the other members")
        time.sleep(0.1)


@suite.check("a restored cluster replaces disks, ignores a repeated restore, adds a broker, and is restored again")
def members():
    with Site() as site:
        original, key = site.back_up_original(topic="single")
        original.kill()
        brokers = first, second, third = site.cluster()
        for broker in brokers:
            warning = site.restore_member(broker).stderr
            expect("topic single keeps its replication factor of 1" in warning, warning)
            # Release 0.2 does not write this line.
            notes = broker.data_dir / "tidemill.toml"
            notes.write_text(notes.read_text().replace("restored = true\n", ""))
        launch_in_order(brokers)
        wait_until_healthy(brokers)
        keys = [key, create(second)]

        wipe(first)
        site.restore_member(first, "--copy", "1")
        with paused([second, third]):
            first.launch()
            expect_no_commands(first)
        wait_until_healthy(brokers)
        keys.append(create(first))

        # It cannot learn the cluster id at its start, and has no contact point.
        wipe(first)
        with paused([second, third]):
            first.launch()
            wait_for("the start", lambda: request(first, "GET", "/health"))
        wait_until_healthy(brokers)
        expect(cluster_id(first) == cluster_id(second), "the empty directory has another cluster id")

        fourth = site.member(3, free_address(), second.peer)
        fourth.flags.append("--join")
        fourth.launch()
        wait_for_instances(fourth, keys)
        wait_for("add-node", lambda: second.run("cluster", "add-node", "--node", "3", check=False).returncode == 0)
        second.run("cluster", "remove-node", "--node", "2")
        third.stop()
        keys.append(create(fourth))
        wait_for("a second backup", lambda: fourth.run("backup", "create", check=False).returncode == 0)

        brokers = [first, second, fourth]
        for broker in brokers:
            wipe(broker)
            site.restore(broker, "--to", "latest", "--node-id", str(broker.node))
        launch_in_order(brokers)
        keys.append(create(fourth))
        wait_for_instances(fourth, keys)
        expect(len(set(keys)) == len(keys), f"a key was used twice: {keys}")


@suite.check("a restored partition waits for all its members, unless it is forced")
def missing_members():
    with Site() as site:
        original, key = site.back_up_original()
        original.kill()
        first, _, _ = site.cluster()
        site.restore_member(first)
        first.launch()
        expect_no_commands(first)
        first.stop()
        first.run("cluster", "force", "--data-dir", str(first.data_dir), "--lost", "1,2", "--yes")
        first.launch()
        wait_for_instances(first, [key, create(first)])


@suite.check("a restored broker archives its log, and no restore reuses a key")
def log_and_keys():
    with Site() as site:
        original, key = site.back_up_original()
        used = {key, create(original), create_topic(original, "later")}
        original.kill()

        def restored(*words, flags=()):
            broker = site.broker(*flags)
            site.restore(broker, *words)
            broker.start()
            return broker

        def expect_new(*keys):
            expect(used.isdisjoint(keys), f"{used.intersection(keys)} was used before")
            used.update(keys)

        first = restored("1", flags=["--backup-log"])

        def backups():
            return request(first, "GET", "/backups")["backups"]

        wait_for("a backup of its own", lambda: [it["state"] for it in backups()] == ["complete"] * 2)
        later = create(first)
        expect_new(later, create_topic(first, "later"))
        now_ms = time.time() * 1000
        wait_for("archived log", lambda: (backups()[-1]["logToMs"] or 0) > now_ms)
        first.kill()

        latest = restored("--to", "latest")
        wait_for_instances(latest, [key, later])
        expect_new(create(latest))
        again = restored("1")
        expect_new(create(again), create_topic(again, "later"))


@suite.check("the lag grows while --backup-log has no backup to continue")
def lag():
    with Site() as site:
        broker = site.broker("--backup-log")
        broker.start()
        wait_for("a warning", lambda: "no log is archived" in broker.log())
        wait_for("a lag", lambda: lag_seconds(broker) > 0)
        wait_for("the reason", lambda: "the store has no backup" in archiver(broker)["reason"])
        expect(archiver(broker)["state"] == "failing", archiver(broker))


def lag_seconds(broker):
    lines = broker.get("/metrics")[1].splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith("tidemill_backup_log_lag_seconds"))


def archiver(broker):
    """The status of the sink on the first partition."""
    return next(it for it in request(broker, "GET", "/sinks")["sinks"] if it["sink"] == "backup-log" and it["partition"] == 1)


@suite.check("the sink backup-log can be paused but not removed, and archives the rest of every partition at shutdown")
def archiver_sink():
    with Site() as site:
        broker = site.broker("--backup-log")
        broker.start()
        broker.run("deploy", str(PROCESS))
        broker.run("backup", "create", "1")
        create_topic(broker, "later")
        keys = [create(broker)]
        wait_for("archived log", lambda: request(broker, "GET", "/backups")["backups"][0]["logToMs"])
        refused = broker.run("sinks", "remove", "backup-log", check=False)
        expect(refused.returncode and "cannot be removed" in refused.stderr, refused.stderr)

        broker.run("sinks", "pause", "backup-log")
        keys.append(create(broker))
        wait_for("a growing lag", lambda: lag_seconds(broker) >= 7)
        expect(archiver(broker)["state"] == "paused" and archiver(broker)["lagRecords"] > 0, archiver(broker))
        broker.run("sinks", "resume", "backup-log")
        wait_for("the end of the lag", lambda: archiver(broker)["lagRecords"] == 0)

        keys.append(create(broker))
        # The marks are a second behind, to allow for clocks that differ.
        time.sleep(1.2)
        expect(broker.stop() == 0, broker.log())
        restored = site.broker()
        site.restore(restored, "--to", "latest")
        restored.start()
        wait_for_instances(restored, keys)


if __name__ == "__main__":
    sys.exit(suite.main())
