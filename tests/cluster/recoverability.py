"""`status`, the metrics and the backup commands show what can be recovered, and raise no false alarms.

  python -m tests.cluster.recoverability [WORD...]

WORDs select checks by title.
"""

import os
import pty
import sys
import tarfile
import time

from tests.broker.standby import Site, catch_up, command
from tests.harness import (
    PROCESSES,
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
from tests.sinks.exports import add, statuses

suite = Suite("recoverability")
PROCESS = PROCESSES / "one_task.bpmn"


def status(broker, *words):
    return broker.run("status", *words, check=False)


def backup_ids(broker):
    return [backup["id"] for backup in broker.get("/backups")["backups"]]


def wait_until_restorable(broker):
    """Waits until the broker reports that the present state can be restored."""
    now = time.time()
    eventually("the restorable time", lambda: broker.metric("tidemill_backup_restorable_timestamp_seconds") > now)


def on_terminal(broker, answer, *words):
    """Runs a subcommand whose input is a terminal."""
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, f"{answer}\n".encode())
        return broker.run(*words, stdin=terminal, input=None, check=False)
    finally:
        os.close(keyboard)
        os.close(terminal)


@suite.check("the status of a standby broker shows whether it can be promoted")
def standby_status():
    with Site() as site:
        primary, standby = site.primary(), site.standby()
        wrong = site.standby(partitions=5, users={"reader": "--role reader"})
        standby.fails("has not copied a complete backup", "status")
        primary.run("backup", "create", 7)
        point = catch_up([standby])
        done = standby.run("status")
        contains(done.stdout, "RECOVERY POINT", "following")
        contains(done.stderr, "can be promoted")
        report = standby.json("status")
        expect(report["promotable"] and report["recoveryPoint"]["timeMs"] >= point["timeMs"], report)
        standby.fails("has not been promoted", "status", "--wait", 1)

        eventually("the problem", lambda: "--partitions is 5" in status(wrong).stderr)
        wrong.fails("not ready for a promotion", "status")
        wrong.fails("password", "status", environment={"TIDEMILL_PASSWORD": "not the password"})

        primary.kill()
        primary.fails("cannot connect", "status")
        command([standby], "promote", "--force")
        contains(standby.run("status", "--wait", 60).stdout, "LEADER")


@suite.check("after a change of brokers, a standby and a restore name the members, and nothing logs a false warning")
def changed_members():
    with Site() as site, Cluster(2, initial_size=1, partitions=1, flags=["--backup-store", site.store, "--accept-peers"]) as cluster:
        first, second = cluster.brokers
        second.start()
        first.run("cluster", "change", "--add", 1, "--replication-factor", 2)
        same(first.log_lines("another cluster") + second.log_lines("another cluster"), [])
        first.run("backup", "create", 1)
        standby = site.standby(partitions=1)
        eventually("the number of brokers", lambda: standby.metric("tidemill_standby_required_brokers") == 2)
        contains(status(standby).stderr, "needs the brokers [0, 1]")

        first.run("cluster", "change", "--remove", 1, "--replication-factor", 1)
        first.run("backup", "create", 2)
        restore = ["backup", "restore", 2, "--backup-store", site.store, "--data-dir"]
        contains(first.run(*restore, site.folder / "removed", "--node-id", 1).stderr, "not a member", "the brokers [0]")
        restored = site.broker(partitions=1)
        same(first.run(*restore, restored.data_dir).stderr, "")
        restored.start()
        eventually("the end of the recovery", lambda: restored.log_lines("recovery is complete"))
        same(restored.log_lines("forced recovery"), [])


@suite.check("a failing sink fails the status, and a paused one causes a warning")
def sinks():
    with Cluster(partitions=1) as cluster:
        leader = cluster.leader()
        follower = cluster.others(leader)[0]
        cluster.wait_until_healthy()
        contains(follower.run("status").stderr, "no --backup-store", "history running")
        leader.run("deploy", PROCESS)
        add(leader, "hook", {"type": "webhook", "url": f"http://{free_address()}/"})
        leader.create(PROCESS.stem, {"type": "work"})
        eventually("the failure", lambda: any(it["state"] == "failing" for it in statuses(follower, "hook")))
        follower.fails("sink hook is failing on partition(s) 1", "status")
        contains(follower.run("status", "--wait", 60).stderr, "problem: sink hook is failing")
        eventually("the metric", lambda: leader.metric("tidemill_sink_stopped", 'sink="hook"') == 1)
        follower.run("sinks", "pause", "hook")
        eventually("the pause", lambda: "warning: sink hook is paused" in status(follower).stderr)
        follower.run("status")


@suite.check("deleting the only backup needs a confirmation on a terminal, and a schedule replaces it")
def only_backup():
    with Site() as site:
        broker = site.primary(partitions=1)
        for backup in (1, 2):
            broker.run("backup", "create", backup)
        contains(broker.run("backup", "list").stdout, "CLUSTER ID", broker.health()["cluster_id"])
        same(on_terminal(broker, "n", "backup", "delete", 1).returncode, 0)
        same(on_terminal(broker, "n", "backup", "delete", 2).returncode, 1)
        same(backup_ids(broker), [2])
        same(on_terminal(broker, "y", "backup", "delete", 2, "--backup-store", site.store).returncode, 0)
        broker.run("backup", "create", 3)
        same(on_terminal(broker, "n", "backup", "delete", 3, "--yes").returncode, 0)

        broker.run("config", "set", "backup-interval-seconds", 3600)
        eventually("the scheduled backup", lambda: backup_ids(broker))
        wait_until_restorable(broker)
        (scheduled,) = backup_ids(broker)
        contains(broker.run("status").stderr, f"the last one is {scheduled}", "can be restored to")
        contains(broker.run("backup", "delete", scheduled).stderr, "warning", "the only complete backup")
        eventually("another scheduled backup", lambda: backup_ids(broker))
        broker.run("deploy", PROCESS)
        key = broker.create(PROCESS.stem, {"type": "work"})
        wait_until_restorable(broker)
        restored = site.broker(partitions=1)
        broker.run("backup", "restore", "--to", "latest", "--backup-store", site.store, "--data-dir", restored.data_dir)
        restored.start()
        expect(restored.is_active(key), "the instance is lost")


@suite.check("a diagnostics bundle is written while the broker hangs")
def hanging_broker():
    with temporary_directory() as directory, Broker() as broker:
        broker.pause()
        broker.run("doctor", "--bundle", directory / "bundle.tar.gz", "--data-dir", broker.data_dir, timeout=120)
        with tarfile.open(directory / "bundle.tar.gz") as archive:
            contains(archive.extractfile("tidemill-bundle/missing.txt").read().decode(), "health.json", "metrics.txt", "timed out")


if __name__ == "__main__":
    sys.exit(suite.main())
