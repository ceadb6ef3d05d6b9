"""`tidemill status` passes only if the replicas confirm their health now, and if nothing was lost or left pinned.

  python -m tests.cluster.status [WORD...]
  python -m tests.cluster.status --old BINARY
"""

import shutil
import sys

from tests.cluster.metadata import wait_for_problems
from tests.harness import (
    PROCESSES,
    TIDEMILL,
    TIMEOUT_SECONDS,
    Broker,
    Cluster,
    Suite,
    contains,
    eventually,
    expect,
    same,
    temporary_directory,
)

suite = Suite("status")


def settle(cluster):
    for broker in cluster.brokers:
        broker.run("status", "--wait", TIMEOUT_SECONDS)


def fails_at_once(broker):
    """The first request after a failure must notice it, whether gossip has or not."""
    broker.fails("partitions", "status", "--wait", 0)


@suite.check("status fails through each broker as soon as a follower or a leader is killed or paused")
def failures():
    with Cluster(partitions=1) as cluster:
        for is_leader, fail in [(False, Broker.kill), (True, Broker.kill), (False, Broker.pause), (True, Broker.pause)]:
            settle(cluster)
            leader = cluster.leader()
            victim = leader if is_leader else cluster.others(leader)[0]
            fail(victim)
            waiting = [it.spawn("status") for it in cluster.others(victim)]
            same([it.wait(TIMEOUT_SECONDS) for it in waiting], [1, 1])
            cluster.repair()


@suite.check("status passes after a replacement only when the new replicas can keep the log by themselves")
def replacement():
    with Cluster(partitions=2) as cluster:
        settle(cluster)
        first = cluster.brokers[0]
        first.run("deploy", PROCESSES / "one_task.bpmn")
        keys = [first.create("one_task", {"type": "work", "text": "x" * 100_000}) for _ in range(20)]
        for broker in cluster.brokers:
            asked = cluster.others(broker)[0]
            broker.kill()
            shutil.rmtree(broker.data_dir)
            fails_at_once(asked)
            broker.launch()
            asked.run("status", "--wait", TIMEOUT_SECONDS)
        settle(cluster)
        expect(all(first.is_active(key) for key in keys), "an instance is lost")


def mixed_releases(previous):
    with Cluster(start=False) as cluster:
        for broker in cluster.brokers:
            broker.binary = previous
        cluster.start()
        settle(cluster)
        upgraded, older, _ = cluster.brokers
        upgraded.stop()
        upgraded.binary = TIDEMILL
        upgraded.start()
        for fail in (Broker.kill, Broker.pause):
            settle(cluster)
            fail(older)
            fails_at_once(upgraded)
            cluster.repair()
        settle(cluster)


@suite.check("a broker does not stop just after another one was killed, if that costs the quorum")
def patience():
    with Cluster(partitions=1, flags=["--stop-patience-seconds", 3600]) as cluster:
        settle(cluster)
        killed, stopped = cluster.others(cluster.leader())
        killed.kill()
        stopped.process.terminate()
        eventually("the delay", lambda: stopped.log_lines("delaying the shutdown"))
        killed.start()
        same(stopped.process.wait(TIMEOUT_SECONDS), 0)


@suite.check("a stop logs the outcome of each leadership transfer once")
def transfers():
    with Cluster(partitions=3) as cluster:
        settle(cluster)
        leader = cluster.leader()
        for broker in cluster.others(leader):
            broker.pause()
        leader.stop()
        outcomes = leader.log_lines("leadership transfer")
        expect(len(outcomes) <= 3, f"{len(outcomes)} lines")


@suite.check("a pinned or shifted clock is a problem without --controlled-clock, until it is reset")
def clocks():
    with Broker(standalone=True) as broker:
        for path, body in [("pin", {"epochMilli": 4_000_000_000_000}), ("add", {"offsetMilli": 3_600_000})]:
            broker.stop()
            broker.flags = ["--controlled-clock"]
            broker.start()
            broker.post(f"/actuator/clock/{path}", body)
            broker.run("status")
            broker.stop()
            broker.flags = []
            broker.start()
            broker.fails(["pinned or shifted", "reset-clock"], "status")
            broker.run("cluster", "reset-clock")
            wait_for_problems(broker)


def backup_ids(broker):
    return [it["backupId"] for it in broker.get("/actuator/backups")]


@suite.check("a store that has lost its backups is a problem, and is not begun again until that is acknowledged")
def lost_store():
    with temporary_directory() as directory, Broker(start=False, standalone=True) as broker:
        store, volume = directory / "store", directory / "volume"
        broker.flags = ["--backup-store", f"file://{store}"]
        broker.start()
        broker.run("backup", "create")
        broker.stop()
        store.rename(volume)
        store.mkdir()
        broker.flags += ["--backup-interval-seconds", 3600]
        broker.start()
        broker.fails(["has lost the backups", "acknowledge-loss"], "status", "--wait", 30)
        wait_for_problems(broker, "backups")
        broker.fails(["has lost the backups", "acknowledge-loss"], "status")
        broker.fails("has lost the backups", "backup", "create")
        same(list(store.iterdir()), [])

        volume.rename(store)
        wait_for_problems(broker)
        shutil.rmtree(store / "backups")
        wait_for_problems(broker, "backups")
        contains(broker.run("cluster", "acknowledge-loss").stdout, "has lost the backups")
        eventually("a new backup", lambda: broker.health()["backups"]["last_backup"])
        broker.run("status")


@suite.check("deleting all backups or choosing another store is no loss")
def deliberate_changes():
    with temporary_directory() as directory, Broker(start=False, standalone=True) as broker:
        for name in ("first", "second"):
            broker.flags = ["--backup-store", f"file://{directory / name}"]
            broker.start()
            for _ in range(2):
                broker.run("backup", "create")
                broker.run("backup", "delete", *backup_ids(broker), "--yes")
                broker.run("status")
            broker.stop()


if __name__ == "__main__":
    if sys.argv[1:2] == ["--old"]:
        suite.one("status confirms the brokers of release 0.5", mixed_releases, sys.argv[2])
        sys.exit(suite.tally())
    sys.exit(suite.main())
