"""A restored cluster replaces disks, adds brokers, archives its log, and loses nothing when it is restored again.

  python -m tests.broker.restored_clusters [WORD...]

WORDs select checks by title.
"""

import contextlib
import shutil
import sys
import tempfile
import time
import tomllib

from tests.cluster.availability import accepts
from tests.harness import PROCESSES, UNAVAILABLE, Broker, Cluster, Suite, check_history, eventually, expect, retry, same

suite = Suite("restored_clusters")
PROCESS = PROCESSES / "one_task.bpmn"


class Site:
    """A backup store, and brokers that are killed at the end."""

    def __enter__(self):
        self.stack = contextlib.ExitStack()
        folder = self.stack.enter_context(tempfile.TemporaryDirectory(prefix="tidemill-restored-"))
        self.store = ["--backup-store", f"file://{folder}/store"]
        return self

    def __exit__(self, *details):
        self.stack.__exit__(*details)

    def broker(self, *flags):
        return self.stack.push(Broker(partitions=1, flags=[*self.store, *flags]))

    def cluster(self):
        """Three initial members and a joiner. The first has no contact points, so the others have to find it."""
        cluster = self.stack.enter_context(Cluster(4, initial_size=3, partitions=1, flags=self.store, start=False))
        first, second = (broker.membership["--peer-addr"] for broker in cluster.brokers[:2])
        for broker, contacts in zip(cluster.brokers, [None, f"{first},{second}", f"{first},{second}", second]):
            broker.membership["--contact-points"] = contacts
        return cluster

    def restore(self, broker, *words):
        return broker.run("backup", "restore", *words, *self.store, "--data-dir", broker.data_dir)

    def restore_member(self, broker, *words):
        shape = ["--cluster-size", "3", "--replication-factor", "3"]
        return self.restore(broker, "1", *shape, "--node-id", str(broker.node), *words)

    def back_up_original(self, topic=None):
        """Makes backup 1 of a broker with one instance. Returns the broker, still running, and the key."""
        original = self.broker()
        original.start()
        original.run("deploy", PROCESS)
        key = create(original)
        if topic:
            create_topic(original, topic)
        original.run("backup", "create", "1")
        return original, key


def create(broker, topic=None):
    return int(broker.create(PROCESS.stem, {"type": "work"}, topic))


def create_topic(broker, name):
    """Returns the key of an instance in the new topic."""
    broker.run("topic", "create", name, "--partitions", "1", "--replication-factor", "1")
    broker.run("deploy", PROCESS, "--topic", name)
    return create(broker, name)


def expect_instances(broker, keys):
    broker.wait_until_ready()
    # A broker without replicas is ready before gossip has brought it the leaders.
    same([key for key in keys if not retry(UNAVAILABLE, broker.is_active, key)], [])
    check_history(broker, keys)


def wipe(broker):
    broker.kill()
    shutil.rmtree(broker.data_dir)


def cluster_id(broker):
    return tomllib.loads((broker.data_dir / "tidemill.toml").read_text())["cluster-id"]


@contextlib.contextmanager
def paused(brokers):
    for broker in brokers:
        broker.pause()
    yield
    for broker in brokers:
        broker.resume()


def expect_no_commands(broker):
    """It leaves enough time for a replica to elect itself."""
    time.sleep(1)
    expect(not accepts(broker, timeout=2), "a restored broker accepts commands without the other members")


@suite.check("a restored cluster replaces disks, ignores a repeated restore, adds a broker, and is restored again")
def members():
    with Site() as site:
        original, key = site.back_up_original(topic="single")
        original.kill()
        cluster = site.cluster()
        *brokers, fourth = cluster.brokers
        first, second, third = brokers
        for broker in brokers:
            warning = site.restore_member(broker).stderr
            expect("topic single keeps its replication factor of 1" in warning, warning)
            # Release 0.2 does not write this line.
            notes = broker.data_dir / "tidemill.toml"
            notes.write_text(notes.read_text().partition("\n")[2].replace("restored = true\n", ""))
        cluster.start(brokers)
        cluster.wait_until_healthy()
        keys = [key, create(second)]

        wipe(first)
        site.restore_member(first, "--copy", "1")
        with paused([second, third]):
            first.start()
            expect_no_commands(first)
        cluster.wait_until_healthy()
        keys.append(create(first))

        # It cannot learn the cluster id at its start, and has no contact point.
        wipe(first)
        with paused([second, third]):
            first.start()
        cluster.wait_until_healthy()
        expect(cluster_id(first) == cluster_id(second), "the empty directory has another cluster id")

        fourth.start()
        expect_instances(fourth, keys)
        second.run("cluster", "add-node", "--node", "3")
        second.run("cluster", "remove-node", "--node", "2")
        third.stop()
        keys.append(create(fourth))
        fourth.run("backup", "create")

        brokers = [first, second, fourth]
        for broker in brokers:
            wipe(broker)
            site.restore(broker, "--to", "latest", "--node-id", str(broker.node))
        cluster.start(brokers)
        cluster.wait_until_healthy()
        keys.append(create(fourth))
        expect_instances(fourth, keys)
        expect(len(set(keys)) == len(keys), f"a key was used twice: {keys}")


@suite.check("a restored partition waits for all its members, unless it is forced")
def missing_members():
    with Site() as site:
        original, key = site.back_up_original()
        original.kill()
        first = site.cluster().brokers[0]
        site.restore_member(first)
        first.start()
        expect_no_commands(first)
        first.stop()
        first.run("cluster", "force", "--data-dir", first.data_dir, "--lost", "1,2", "--yes")
        first.start()
        expect_instances(first, [key, create(first)])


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
            return first.get("/backups")["backups"]

        eventually("a backup of its own", lambda: [it["state"] for it in backups()] == ["complete"] * 2)
        later = create(first)
        expect_new(later, create_topic(first, "later"))
        now_ms = time.time() * 1000
        eventually("archived log", lambda: (backups()[-1]["logToMs"] or 0) > now_ms)
        first.kill()

        latest = restored("--to", "latest")
        expect_instances(latest, [key, later])
        expect_new(create(latest))
        again = restored("1")
        expect_new(create(again), create_topic(again, "later"))


def archiver(broker):
    """The status of the sink on the first partition."""
    return next(it for it in broker.get("/sinks")["sinks"] if it["sink"] == "backup-log" and it["partition"] == 1)


@suite.check("the sink backup-log can be paused but not removed, and archives the rest of every partition at shutdown")
def archiver_sink():
    with Site() as site:
        broker = site.broker("--backup-log")
        broker.start()
        broker.run("deploy", PROCESS)
        broker.run("backup", "create", "1")
        create_topic(broker, "later")
        keys = [create(broker)]
        eventually("archived log", lambda: broker.get("/backups")["backups"][0]["logToMs"])
        refused = broker.run("sinks", "remove", "backup-log", check=False)
        expect(refused.returncode and "cannot be removed" in refused.stderr, refused.stderr)

        broker.run("sinks", "pause", "backup-log")
        keys.append(create(broker))
        eventually("a growing lag", lambda: broker.metric("tidemill_backup_log_lag_seconds") >= 7)
        expect(archiver(broker)["state"] == "paused" and archiver(broker)["lagRecords"] > 0, archiver(broker))
        broker.run("sinks", "resume", "backup-log")
        eventually("the end of the lag", lambda: archiver(broker)["lagRecords"] == 0)

        keys.append(create(broker))
        # The marks are a second behind, to allow for clocks that differ.
        time.sleep(1.2)
        broker.stop()
        restored = site.broker()
        site.restore(restored, "--to", "latest")
        restored.start()
        expect_instances(restored, keys)


if __name__ == "__main__":
    sys.exit(suite.main())
