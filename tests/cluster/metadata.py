"""A cluster is founded once, and its settings and sinks survive whatever its replicated log survives.

  python -m tests.cluster.metadata [WORD...]

WORDs select checks by title.
"""

import shutil
import sys
import tarfile
import time

from tests.broker.documents import Documents
from tests.cluster.partitions import MESSAGE_WAIT
from tests.harness import (
    PASSWORD,
    PROCESSES,
    UNAVAILABLE,
    Broker,
    Cluster,
    Suite,
    contains,
    eventually,
    expect,
    free_address,
    same,
    temporary_directory,
)
from tests.sinks.exports import add, statuses, wait_until_exported
from tests.sinks.targets import Directory

suite = Suite("metadata")
PROCESS = PROCESSES / "one_task.bpmn"
SINGLE = ["--cluster-size", 1, "--replication-factor", 1]
INTERVAL, RETENTION = "backup-interval-seconds", "backup-retention-seconds"
OFFSET = "=string(now().time offset)"
ZONE_PROCESS = f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"
  targetNamespace="test"><process id="zone" isExecutable="true"><startEvent id="start"><extensionElements><zeebe:ioMapping>
  <zeebe:output source="{OFFSET}" target="offset"/></zeebe:ioMapping></extensionElements></startEvent></process></definitions>"""


def create(broker, topic=None):
    return int(broker.create(PROCESS.stem, {"type": "work"}, topic))


def wipe(*brokers):
    for broker in brokers:
        broker.kill()
        shutil.rmtree(broker.data_dir)


def wait_for_problems(broker, *kinds):
    def found():
        return [problem["kind"] for problem in broker.health()["problems"]]

    eventually(lambda: f"the problems {kinds}, with {broker.health()['problems']}", lambda: found() == list(kinds))


def sink_names(broker):
    return {status["sink"] for status in broker.get("/sinks")["sinks"]} - {"history", "backup-log"}


def backup_ids(broker):
    return sorted(backup["id"] for backup in broker.get("/backups")["backups"])


@suite.check("a leftover volume is refused and reported, and an empty one joins")
def foreign_volume():
    with Cluster(partitions=1) as cluster:
        first, second, third = cluster.brokers
        earlier_id, leftover = first.health()["cluster_id"], cluster.directory / "leftover"
        for broker in cluster.brokers:
            broker.kill()
        third.data_dir.rename(leftover)
        for broker in (first, second):
            shutil.rmtree(broker.data_dir)
        cluster.start()
        cluster.wait_until_healthy()
        cluster_id = first.health()["cluster_id"]
        expect(cluster_id != earlier_id, "two bootstraps have the same ID")
        first.run("deploy", PROCESS)
        key = create(first)

        wipe(third)
        leftover.rename(third.data_dir)
        third.start()
        wait_for_problems(first, "foreign-brokers")
        first.fails([earlier_id, "are refused: 2"], "status")
        same(first.metric("tidemill_problem", 'kind="foreign-brokers"'), 1)

        wipe(third)
        third.start()
        cluster.wait_until_healthy()
        same({broker.health()["cluster_id"] for broker in cluster.brokers}, {cluster_id})
        expect(third.is_active(key), "the instance is lost")


@suite.check("any majority starts a topic, and an empty disk never bootstraps it again")
def topics():
    with Cluster(partitions=1) as cluster:
        first = cluster.brokers[0]
        first.run("topic", "create", "single", "--partitions", 3, "--replication-factor", 1)
        for absent in cluster.brokers:
            absent.stop()
            present, name = cluster.others(absent)[0], f"without-{absent.node}"
            present.run("topic", "create", name, "--partitions", 1)
            present.run("deploy", PROCESS, "--topic", name)
            create(present, name)
            absent.start()
            cluster.wait_until_healthy()
        lost = [partition for partition in first.topics()["single"] if first.leaders()[partition] == 0]
        wipe(first)
        first.start()
        wait_for_problems(first, "lost-partitions")
        eventually("the replicated partitions", lambda: first.health()["partitions_without_leader"] == lost)
        first.run("topic", "delete", "single", "--yes", "--force")
        cluster.wait_until_healthy()


@suite.check("a backup store keeps an empty majority from bootstrapping a new cluster")
def empty_majority():
    with temporary_directory() as store, Cluster(partitions=1, flags=["--backup-store", f"file://{store}"]) as cluster:
        *lost, survivor = cluster.brokers
        cluster.transfer(1, survivor)
        survivor.run("deploy", PROCESS)
        key = create(survivor)
        survivor.run("backup", "create", 1)
        survivor.kill()
        wipe(*lost)
        cluster.start(lost)
        wait_for_problems(lost[0], "bootstrap")
        same((lost[0].health()["cluster_id"], lost[0].request("GET", "/config").status), (None, 503))
        survivor.run("cluster", "force", "--data-dir", survivor.data_dir, "--lost", "0,1", "--yes")
        survivor.start()
        cluster.wait_until_healthy()
        expect(lost[0].is_active(key), "the instance is lost")


@suite.check("different settings are reported, and an override needs a quorum and survives disks")
def settings():
    with temporary_directory() as store, Cluster(partitions=1, flags=["--backup-store", f"file://{store}"], start=False) as cluster:
        first, second, third = cluster.brokers
        third.flags += [f"--{RETENTION}", 1]
        cluster.start()
        cluster.wait_for_leaders()
        cluster.transfer(1, third)
        wait_for_problems(first, "settings")
        first.fails(RETENTION, "status")
        for backup in (1, 2, 3):
            first.run("backup", "create", backup)
        # The leader checks for expired backups once per second.
        time.sleep(3)
        first.fails("cannot be changed", "config", "set", "partitions", 2)
        first.fails("number of seconds", "config", "set", RETENTION, "soon")
        same(backup_ids(first), [1, 2, 3])

        contains(first.run("config", "set", RETENTION, 1, "--dry-run").stdout, "would delete 2 backup(s)")
        same((backup_ids(first), first.json("config")["cluster"]), ([1, 2, 3], {}))
        first.run("config", "set", RETENTION, 86_400)
        first.fails(["2 backup(s)", "--yes"], "config", "set", RETENTION, 1)
        contains(first.run("config", "set", RETENTION, 1, "--yes").stderr, "deleting 2 backup(s)")
        eventually("the deletion of expired backups", lambda: backup_ids(first) == [3])
        first.run("config", "set", RETENTION, 0)
        second.run("config", "set", INTERVAL, 1)
        eventually("a scheduled backup", lambda: (third.health()["backups"]["last_backup"] or 0) > 3)
        second.run("config", "unset", INTERVAL)
        wipe(second)
        second.start()
        cluster.wait_until_healthy()
        same(second.json("config")["cluster"], {RETENTION: 0})

        second.kill()
        third.kill()
        first.fails("partition 1", "config", "set", RETENTION, 5)


@suite.check("overrides change the time zone, the uniqueness of business IDs and log archiving on all brokers, also after a restart")
def overrides():
    def offsets(broker):
        """The offset of the time zone in the gateway and in each partition."""
        request = {"processDefinitionId": "zone", "awaitCompletion": True}
        results = {broker.post("/v2/process-instances", request)["variables"]["offset"] for _ in range(3)}
        return results | {broker.post("/v2/expression/evaluation", {"expression": OFFSET})["result"]}

    def is_unique(broker, name):
        request = {"processDefinitionId": PROCESS.stem, "variables": {"type": "work"}, "businessId": name}
        return sorted(broker.request("POST", "/v2/process-instances", request).status for _ in range(4)) == [200, 409, 409, 409]

    def archives(broker):
        return any(status["sink"] == "backup-log" and status["broker"] == broker.node for status in broker.get("/sinks")["sinks"])

    with temporary_directory() as store, Cluster(flags=["--backup-store", f"file://{store}", "--time-zone", "UTC"]) as cluster:
        first, second, third = cluster.brokers
        first.run("deploy", PROCESS)
        first.deploy({"zone.bpmn": ZONE_PROCESS})
        first.fails("Europe/Berlin", "config", "set", "time-zone", "Mars/Olympus")
        first.fails("true or false", "config", "set", "backup-log", "1")
        expect(not is_unique(first, "before") and not archives(first), "the defaults have changed")
        for name, value in (("time-zone", "-05:00"), ("unique-business-ids", "true"), ("backup-log", "true")):
            second.run("config", "set", name, value)
        eventually("the archivers", lambda: all(archives(broker) for broker in cluster.brokers))
        first.run("backup", "create", 1)
        wipe(third)
        third.start()
        cluster.wait_until_healthy()
        for broker in cluster.brokers:
            broker.kill()
        # Without a quorum, it has only its own copy of the overrides.
        third.start()
        same((third.health()["time_zone"], archives(third)), ("-05:00", True))
        cluster.start()
        cluster.wait_until_healthy()
        for broker in cluster.brokers:
            cluster.transfer(1, broker)
            expect(is_unique(broker, f"after-{broker.node}"), f"broker {broker.node} has created duplicates")
            same(offsets(broker), {"-PT5H"})
        now_ms = time.time() * 1000
        eventually("the archived log", lambda: (first.health()["backups"]["restorable_ms"] or 0) > now_ms)
        for name in ("time-zone", "unique-business-ids", "backup-log"):
            first.run("config", "unset", name)
        eventually("the end of archiving", lambda: not any(archives(broker) for broker in cluster.brokers))
        same((offsets(second), is_unique(second, "unset")), ({"P0D"}, False))


@suite.check("backup and document stores are shared by a cluster and its restored copies, and refuse other clusters")
def stores():
    with temporary_directory() as directory:
        backups, documents = (["--backup-store", f"file://{directory}/backups"], ["--document-store", f"file://{directory}/documents"])
        foreign = ["--backup-store", f"file://{directory}/other-backups", "--document-store", f"file://{directory}/other-documents"]
        with Broker(partitions=1, flags=backups + documents) as original, Broker(partitions=1, flags=foreign) as other:
            reference, original_id = Documents(original).upload(b"invoice"), original.health()["cluster_id"]
            original.run("backup", "create", 1)
            Documents(other).upload(b"other")
            other.run("backup", "create", 1)
            other.stop()
            other.flags = backups + documents
            other.start()
            wait_for_problems(other, "document-store")
            same([Documents(other).download(reference).status, Documents(other).try_upload(b"new").status], [409, 409])
            other.fails(f"belongs to cluster {original_id}", "backup", "create", 2)
            Documents(original).has(reference, b"invoice")
        ancestors = [original_id]
        for backup in (1, 2):
            with Broker(partitions=1, flags=backups + documents, start=False) as restored:
                restore = ["backup", "restore", backup, *backups, "--data-dir", restored.data_dir]
                restored.fails("other-documents belongs to cluster", *restore, *foreign[2:])
                restored.run(*restore, *documents)
                restored.start()
                Documents(restored).has(reference, b"invoice")
                same(restored.health()["cluster_ancestors"], ancestors)
                ancestors.insert(0, restored.health()["cluster_id"])
                restored.run("backup", "create", backup + 1)
                restored.stop()
                restored.flags = foreign[:2] + documents
                restored.start()
                restored.fails("belongs to cluster", "backup", "create", 9)


@suite.check("an unusable store fails the status only if the cluster relies on it")
def unusable_store():
    with temporary_directory() as directory, Broker(partitions=1, start=False) as broker:
        store, key = ["--backup-store", f"file://{directory}/store"], directory / "key"
        broker.run("backup", "new-key", key)
        broker.flags = [*store, "--backup-key-file", key]
        broker.start()
        broker.run("backup", "create", 1)
        eventually("the backup in the status", lambda: broker.json("status")["backups"]["lastBackup"] == 1)
        broker.stop()
        broker.flags = store
        broker.start()
        broker.run("status")
        broker.run("config", "set", INTERVAL, 3600)
        wait_for_problems(broker, "backups")
        broker.fails("encrypted", "status")
        same(broker.health()["status"], "UP")


@suite.check("a removed sink stays removed, and a restored one is paused until it is resumed or replaced")
def sinks():
    with temporary_directory() as directory:
        flags = ["--backup-store", f"file://{directory}/store", "--sink-dir", directory]
        targets = {name: Directory(f"{directory}/{name}") for name in ("removed", "resumed", "replaced", "new")}
        with Cluster(partitions=1, flags=flags) as cluster:
            first, second, third = cluster.brokers
            for name in ("removed", "resumed", "replaced"):
                add(first, name, targets[name].settings())
            third.stop()
            second.run("sinks", "remove", "removed", "--yes")
            third.start()
            # The broker may or may not know of the removal yet.
            third.run("sinks", "resume", "removed", check=False)
            cluster.wait_until_healthy()
            eventually("the removal", lambda: all(sink_names(broker) == {"resumed", "replaced"} for broker in cluster.brokers))
            first.run("deploy", PROCESS)
            first.run("backup", "create", 1)

        with Broker(partitions=1, flags=flags, start=False) as restored:
            restored.run("backup", "restore", 1, *flags[:2], *SINGLE, "--data-dir", restored.data_dir)
            restored.start()
            eventually("the restored sinks", lambda: sink_names(restored) == {"resumed", "replaced"})
            key = create(restored)
            same([status["state"] for name in ("resumed", "replaced") for status in statuses(restored, name)], ["paused"] * 2)
            restored.run("sinks", "resume", "resumed")
            add(restored, "replaced", targets["new"].settings())
            for name in ("resumed", "replaced"):
                wait_until_exported(restored, name, 1)
        same({name for name, target in targets.items() if any(it["key"] == key for it in target.read())}, {"resumed", "new"})


@suite.check("every broker shows an archiver that fails on another one")
def failing_archiver():
    with temporary_directory() as store, Cluster(partitions=1, flags=["--backup-store", f"file://{store}", "--backup-log"]) as cluster:
        leader, other, _ = cluster.brokers
        cluster.transfer(1, leader)

        def archivers(field):
            return [(it["broker"], it["state"]) for it in other.get("/sinks")[field] if it["sink"] == "backup-log"]

        # It fails because the store has no backup.
        eventually(lambda: f"the failure, with {archivers('peerSinks')}", lambda: archivers("peerSinks") == [(leader.node, "failing")])
        # It may have been the leader before the transfer.
        eventually(lambda: f"the standby, with {archivers('sinks')}", lambda: archivers("sinks") == [(other.node, "standby")])
        contains(other.run("sinks").stdout, "the store has no backup")
        contains(other.run("status", check=False).stderr, "backup-log failing")


@suite.check("positions are not reused by a forced recovery or by repeated restores, and the history continues")
def positions():
    with temporary_directory() as directory:
        flags, target = ["--backup-store", f"file://{directory}/store", "--sink-dir", directory], Directory(f"{directory}/out")
        used = []

        def work(broker):
            """Correlates a message, whose row in the history has a key that is derived from its position."""
            key = broker.create("message_wait", {"order": str(len(used))})
            broker.post("/v2/messages/correlation", {"name": "payment", "correlationKey": str(len(used))})
            same(len(broker.find("correlated-message-subscriptions", processInstanceKey=key)), 1)
            positions = [record["position"] for record in broker.records(key)]
            expect(min(positions) > max(used, default=0), f"{positions} after {used}")
            used.append(max(positions))
            return int(key)

        with Cluster(partitions=1, flags=flags) as cluster:
            *lost, survivor = cluster.brokers
            cluster.transfer(1, survivor)
            survivor.run("deploy", MESSAGE_WAIT)
            add(survivor, "out", target.settings() | {"on-lag": "backpressure"})
            work(survivor)
            survivor.run("backup", "create", 1)
            survivor.stop()
            work(cluster.leader())
            wipe(*lost)
            survivor.run("cluster", "force", "--data-dir", survivor.data_dir, "--lost", "0,1", "--yes")
            cluster.start([survivor, *lost])
            cluster.wait_until_healthy()
            key = work(survivor)
            wait_until_exported(survivor, "out", 1)
            expect(any(it["key"] == key for it in target.read()), "the new instance was not exported")
            same([status["skippedRecords"] for status in statuses(survivor, "out")], [0])
            cluster.transfer(1, lost[0])
            work(lost[0])
            lost[0].run("backup", "create", 2)
        for backup in (2, 1, 1):
            with Broker(partitions=1, flags=flags, start=False) as restored:
                restored.run("backup", "restore", backup, *flags[:2], *SINGLE, "--data-dir", restored.data_dir)
                restored.start()
                work(restored)
                restored.kill()
                restored.start()
                work(restored)


@suite.check("a topic that is created again after a restore or a forced recovery reuses neither keys nor positions")
def recreated_topic():
    used = [(0, 0)]

    def work(broker):
        broker.run("topic", "create", "orders", "--partitions", 1)
        same(broker.topics()["orders"], [2])
        broker.run("deploy", PROCESS, "--topic", "orders")
        key = create(broker, "orders")
        # The broker's own replica may be a follower.
        positions = eventually("the records", lambda: [record["position"] for record in broker.records(str(key), topic="orders")])
        expect(key > used[-1][0] and min(positions) > used[-1][1], f"{key} at {positions} after {used}")
        used.append((key, max(positions)))

    with temporary_directory() as store:
        flags = ["--backup-store", f"file://{store}"]
        with Cluster(partitions=1, flags=flags) as cluster:
            *lost, survivor = cluster.brokers
            cluster.transfer(1, survivor)
            survivor.run("backup", "create", 1)
            survivor.stop()
            work(cluster.leader())
            wipe(*lost)
            survivor.run("cluster", "force", "--data-dir", survivor.data_dir, "--lost", "0,1", "--yes")
            cluster.start([survivor, *lost])
            cluster.wait_until_healthy()
            work(lost[0])
        for _ in range(2):
            with Broker(partitions=1, flags=flags, start=False) as restored:
                restored.run("backup", "restore", 1, *flags, *SINGLE, "--data-dir", restored.data_dir)
                restored.start()
                work(restored)


@suite.check("a topic that is unavailable while the global listeners change gets them without another request")
def global_listeners():
    def listeners(topic):
        return [listener["id"] for listener in first.search("global-task-listeners", topic)]

    with Cluster(2, partitions=1, replicas=1) as cluster:
        first, second = cluster.brokers
        first.run("topic", "create", "orders", "--partitions", 1)
        same(first.leaders()[2], second.node)
        first.run("listeners", "add", "old", "--type", "old", "--events", "all")
        same(listeners("orders"), ["old"])
        second.kill()
        for words in (["add", "new", "--type", "new", "--events", "all"], ["remove", "old"]):
            expect(first.run("listeners", *words, check=False).returncode != 0, "an incomplete change was confirmed")
        first.kill()
        cluster.start()
        cluster.wait_until_healthy()
        eventually("the listeners in the topic", lambda: listeners("orders") == ["new"], retry_on=UNAVAILABLE)
        first.run("topic", "create", "later", "--partitions", 2)
        same(listeners("later"), ["new"])


@suite.check("a diagnostics bundle has no variables or secrets, and can be written while the broker is down")
def bundle():
    def contents(name):
        broker.run("doctor", "--bundle", broker.directory / name, "--data-dir", broker.data_dir)
        with tarfile.open(broker.directory / name) as archive:
            return {it.name.removeprefix("tidemill-bundle/"): archive.extractfile(it).read().decode() for it in archive}

    with temporary_directory() as store, Broker(users={"ann": "--role admin"}, flags=["--backup-store", f"file://{store}"]) as broker:
        broker.run("deploy", PROCESS)
        broker.create(PROCESS.stem, {"type": "work", "card": "planted"})
        add(broker, "hook", {"type": "webhook", "url": f"http://{free_address()}/planted"})
        eventually("a failure of the sink", lambda: any(status["reason"] for status in statuses(broker, "hook")))
        files = contents("running.tar.gz")
        same(files["missing.txt"], "")
        contains(files["health.json"], broker.health()["cluster_id"])
        contains(files["sinks.json"], "failing")
        contains(files["data/files.txt"], "partitions/1/journal")
        same([name for name, text in files.items() if "planted" in text or PASSWORD in text], [])
        broker.fails("cannot write", "doctor", "--bundle", broker.directory / "running.tar.gz")
        broker.kill()
        files = contents("stopped.tar.gz")
        contains(files["missing.txt"], "health.json")
        contains(files["data/tidemill.toml"], "cluster-id")


if __name__ == "__main__":
    sys.exit(suite.main())
