"""`status`, the metrics and the backup commands show what can be recovered, and raise no false alarms.

  python -m tests.cluster.recoverability [WORD...]

WORDs select checks by title.
"""

import os
import pty
import struct
import subprocess
import sys
import tarfile
import time

from tests.broker.small_disk import SmallDisk
from tests.broker.standby import Site, catch_up, command
from tests.harness import (
    PROCESSES,
    Broker,
    Cluster,
    Skipped,
    Suite,
    contains,
    eventually,
    expect,
    free_address,
    require,
    same,
    temporary_directory,
)
from tests.sinks.exports import add, statuses

suite = Suite("recoverability")
PROCESS = PROCESSES / "one_task.bpmn"
# Adds the seconds in the file $CLOCK_OFFSET to the wall clock of a dynamically linked program.
CLOCK_LIBRARY = """
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
static volatile long long *offset;
__attribute__((constructor)) static void map(void) {
    offset = mmap(0, 8, PROT_READ, MAP_SHARED, open(getenv("CLOCK_OFFSET"), O_RDONLY), 0);
}
int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (clock == CLOCK_REALTIME && offset) time->tv_sec += *offset;
    return result;
}
"""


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
        standby = site.standby()
        wrong = site.standby(partitions=5, users={"reader": "--role reader"})
        standby.fails("has not copied a complete backup", "status")
        primary = site.primary()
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
        same(first.run(*restore, restored.data_dir, "--replace-original").stderr, "")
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
        # The broker may have made a first backup for the log archive before these.
        for automatic in set(backup_ids(broker)) - {1, 2}:
            broker.run("backup", "delete", automatic)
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
        broker.fails(["--yes", "the only complete backup"], "backup", "delete", scheduled)
        same(backup_ids(broker), [scheduled])
        broker.run("backup", "delete", scheduled, "--yes")
        eventually("another scheduled backup", lambda: backup_ids(broker))
        broker.run("deploy", PROCESS)
        key = broker.create(PROCESS.stem, {"type": "work"})
        wait_until_restorable(broker)
        restored = site.broker(partitions=1)
        broker.run("backup", "restore", "--to", "latest", "--backup-store", site.store, "--data-dir", restored.data_dir)
        restored.start()
        expect(restored.is_active(key), "the instance is lost")


def restore_latest(site, *words):
    broker = site.broker(partitions=1)
    broker.run("backup", "restore", *words, "--to", "latest", "--backup-store", site.store, "--data-dir", broker.data_dir)
    return broker


@suite.check("lost and corrupt chunks are reported and repaired")
def scrubbing():
    with Site() as site:
        broker = site.broker("--backup-store", site.store, partitions=1)
        broker.start()
        broker.run("backup", "create", 1)
        broker.stop()
        for chunk in site.folder.glob("store/chunks/*/*"):
            chunk.unlink()
        contains(broker.run("backup", "list", "--backup-store", site.store).stdout, "failed", "is missing")
        broker.start()
        repair = eventually("the repair", lambda: broker.health()["backups"]["last_backup"])
        expect(repair != 1 and broker.log_lines("backup 1 is unusable"), broker.log())

        for chunk in site.folder.glob("store/chunks/*/*"):
            chunk.write_bytes(bytes(chunk.stat().st_size))
        second = eventually("another repair", lambda: [it for it in backup_ids(broker) if it > repair])[0]
        eventually("its end", lambda: broker.health()["backups"]["last_backup"] == second)
        broker.run("backup", "verify", second, "--backup-store", site.store)
        eventually("the end of the problem", lambda: not broker.health()["problems"])


@suite.check("a drill that writes to the store of production is reported, and `latest` needs a choice")
def drill():
    with Site() as site:
        production = site.primary(partitions=1)
        production.run("deploy", PROCESS)
        production.run("backup", "create", 1)
        copy = restore_latest(site)
        copy.flags = ["--backup-store", site.store]
        copy.start()
        copy.run("backup", "create", 2)
        copy_id = copy.health()["cluster_id"]
        copy.stop()
        key = production.create(PROCESS.stem, {"type": "work"})
        wait_until_restorable(production)
        production.fails(f"cluster {copy_id} also writes", "status")
        production.stop()
        refused = ["backup", "restore", "--to", "latest", "--backup-store", site.store, "--data-dir", site.folder / "refused"]
        production.fails(["have forked", copy_id], *refused)
        restored = restore_latest(site, 1)
        restored.start()
        expect(restored.is_active(key), "the instance is lost")


@suite.check("a clock that is ten years ahead for a moment neither stops nor deletes backups")
def clock_error():
    require("cc")
    with Site() as site, open(site.folder / "offset", "wb", buffering=0) as offset:
        library = site.folder / "clock.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, "-x", "c", "-"], input=CLOCK_LIBRARY, text=True, check=True)

        def set_clock(seconds):
            os.pwrite(offset.fileno(), struct.pack("q", seconds), 0)

        set_clock(0)
        flags = ["--backup-store", site.store, "--backup-log", "--backup-interval-seconds", 3600, "--backup-retention-seconds", 600]
        broker = site.broker(*flags, partitions=1, environment={"LD_PRELOAD": str(library), "CLOCK_OFFSET": offset.name})
        broker.start()
        with open(f"/proc/{broker.process.pid}/maps") as maps:
            if "clock.so" not in maps.read():
                raise Skipped("needs a dynamically linked broker")
        broker.run("deploy", PROCESS)

        def next_backup(previous):
            return eventually("a backup", lambda: {broker.health()["backups"]["last_backup"]} - {previous, None}).pop()

        first = next_backup(None)
        set_clock(10 * 365 * 86_400)
        misdated = next_backup(first)
        keys = [broker.create(PROCESS.stem, {"type": "work"})]
        # Retention is checked once per second.
        time.sleep(2)
        set_clock(0)
        later = next_backup(misdated)
        same(backup_ids(broker), [first, later, misdated])
        keys.append(broker.create(PROCESS.stem, {"type": "work"}))
        time.sleep(1.2)
        broker.stop()
        restored = restore_latest(site)
        restored.start()
        same([key for key in keys if not restored.is_active(key)], [])


@suite.check("a backup works on a nearly full disk, and names a full one")
def full_disk():
    with SmallDisk() as disk, Site() as site:
        broker = site.broker("--backup-store", site.store, partitions=1, data_dir=disk.path / "data")
        broker.start()
        disk.ballast(leave_bytes=8 << 20)
        eventually("the report of the full disk", lambda: broker.health()["disk_nearly_full"])
        broker.run("backup", "create", 1)

        def refusal():
            disk.ballast(leave_bytes=0)
            return broker.run("backup", "create", check=False).stderr

        eventually("the reason", lambda: "the disks of the brokers [0] are full" in refusal())


@suite.check("a diagnostics bundle is written while the broker hangs")
def hanging_broker():
    with temporary_directory() as directory, Broker() as broker:
        broker.pause()
        broker.run("doctor", "--bundle", directory / "bundle.tar.gz", "--data-dir", broker.data_dir, timeout=120)
        with tarfile.open(directory / "bundle.tar.gz") as archive:
            contains(archive.extractfile("tidemill-bundle/missing.txt").read().decode(), "health.json", "metrics.txt", "timed out")


if __name__ == "__main__":
    sys.exit(suite.main())
