"""Opens a directory and backup stores that were written with a wrong clock, after a rollback, and with a corrupt chunk.

`--record` replaces the archive.
"""

import shutil
import sys
import tarfile
import time

from tests.broker.standby import Site
from tests.cluster.recoverability import wait_until_restorable
from tests.cluster.surroundings import create, problems, wait_for_problem
from tests.harness import Suite, contains, eventually, expect, same, tidemill
from tests.harness.clocks import SteppedClock
from tests.released.released import HERE, unpack

ARCHIVE, FLAGS = "0.5-clock-errors", ["--history-days", 36_500]
ERROR_SECONDS = 80 * 365 * 86_400
suite = Suite("released")


def start(site, store, *flags, **options):
    broker = site.broker(*FLAGS, "--backup-store", f"file://{site.folder}/{store}", *flags, partitions=1, **options)
    clock = SteppedClock(broker) if sys.argv[1:] == ["--record"] else None
    broker.start()
    return broker, clock


def restore(site, store, *words):
    broker = site.broker(*FLAGS, partitions=1)
    broker.run("backup", "restore", *words, "--backup-store", f"file://{site.folder}/{store}", "--data-dir", broker.data_dir)
    broker.start()
    return broker


def record_clock_error(site):
    broker, clock = start(site, "clock", "--backup-log")
    create(broker)
    broker.run("backup", "create", 1)
    clock.set_error(ERROR_SECONDS)
    create(broker, process="pause", variables={"time": "PT2S"})
    broker.wait_for_jobs("work", timeout=2_000)
    broker.kill()
    shutil.copytree(broker.data_dir, site.folder / "ahead")
    clock.set_error(0)
    broker.start()
    wait_for_problem("log-ahead", broker)
    eventually("the evidence", lambda: list(site.folder.glob("clock/**/ahead-*")))
    broker.run("cluster", "reset-clock")
    create(broker)
    wait_until_restorable(broker)
    broker.stop()
    expect(list(site.folder.glob("clock/**/reset-*")), "the reset is not archived")


def record_lineage(site):
    """Backup 8 has an earlier position than backup 7, and the cluster of backup 9 is restored from it."""
    broker, _ = start(site, "lineage")
    create(broker)
    broker.stop()
    shutil.copytree(broker.data_dir, site.folder / "old")
    broker.start()
    create(broker, 5)
    for number in range(1, 8):
        broker.run("backup", "create", number)
    broker.run("backup", "delete", 1)
    broker.stop()
    broker, _ = start(site, "lineage", data_dir=site.folder / "old")
    broker.run("backup", "create", 8)
    broker.stop()
    shutil.copytree(site.folder / "lineage", site.folder / "rollback")
    child = restore(site, "lineage", 8)
    child.stop()
    child, _ = start(site, "lineage", data_dir=child.data_dir)
    create(child)
    child.run("backup", "create", 9)
    child.stop()
    expect(list(site.folder.glob("lineage/**/child-*")) and list(site.folder.glob("lineage/**/uncollected")), "an object is missing")


def record_corruption(site):
    broker, _ = start(site, "corrupt")
    broker.run("backup", "create", 1)
    broker.stop()
    for chunk in site.folder.glob("corrupt/chunks/*/*"):
        chunk.write_bytes(bytes(chunk.stat().st_size))
    broker.start()
    # The broker repairs the store soon afterwards.
    while not list(site.folder.glob("corrupt/chunks/*/*.corrupt")):
        time.sleep(0.001)
    broker.kill()


def record():
    with Site() as site:
        record_clock_error(site)
        record_lineage(site)
        record_corruption(site)
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            for name in ("ahead", "clock", "rollback", "lineage", "corrupt"):
                archive.add(site.folder / name, name)


@suite.check("a reset restarts the stored timer and job timeout of a log that is ahead")
def ahead():
    with Site() as site:
        unpack(ARCHIVE, site.folder)
        broker = site.broker(*FLAGS, partitions=1, data_dir=site.folder / "ahead")
        stored_ms = int((broker.data_dir / "steady-time").read_text())
        broker.start()
        wait_for_problem("log-ahead", broker)
        broker.run("cluster", "reset-clock")
        broker.wait_for_jobs("work")
        expect(0 <= int((broker.data_dir / "steady-time").read_text()) - stored_ms < 2 * 3_600_000, "the stored time is ignored")
        eventually("the timer", lambda: any(it["valueType"] == "TIMER" and it["intent"] == "TRIGGERED" for it in broker.records(partition=1)))
        same(problems(broker), {})


@suite.check("`latest` follows a clock reset, a rollback and a restore")
def latest():
    with Site() as site:
        unpack(ARCHIVE, site.folder)
        for store, count in {"clock": 2, "rollback": 1, "lineage": 2}.items():
            broker = restore(site, store, "--to", "latest")
            created = [it for it in broker.records(partition=1) if it["valueType"] == "JOB" and it["intent"] == "CREATED"]
            same((store, len(created)), (store, count))
            broker.kill()


@suite.check("flagged chunks fail their backup, and earlier deletions count towards a collection")
def flags():
    with Site() as site:
        unpack(ARCHIVE, site.folder)
        contains(tidemill("backup", "list", "--backup-store", f"file://{site.folder}/corrupt").stdout, "failed", "corrupt")
        tidemill("backup", "delete", 2, "--backup-store", f"file://{site.folder}/rollback", "--yes")
        same(list(site.folder.glob("rollback/**/uncollected")), [])


if __name__ == "__main__":
    sys.exit(record() if sys.argv[1:] == ["--record"] else suite.main())
