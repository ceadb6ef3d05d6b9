"""Opens a history with a hole, a removed mask, spill files that await an erasure, and a store with a named restore.

`--record BINARY` replaces the archive.
"""

import sys
import tarfile
from pathlib import Path

from tests.harness import PROCESSES, Broker, Suite, contains, eventually, expect, retry, same
from tests.history.sqlite_copy import query_copy
from tests.released.released import HERE, unpack
from tests.sinks.exports import add, wait_until_exported

ARCHIVE, TINY = "0.5-holes", {"TEST_TINY_HISTORY": "1"}
FLAGS = ["--history-days", 36_500, "--memory", "128M", "--snapshot-log-bytes", "4MiB", "--log-retention-bytes", "4MiB"]
suite = Suite("released")


def create(broker, **variables):
    return retry({"RESOURCE_EXHAUSTED": ""}, broker.create, "one_task", {"type": "work", **variables})


def fill(broker):
    return [create(broker, text="x" * 50_000) for _ in range(50)]


def markers(broker):
    return list(broker.data_dir.rglob("*.erase.rows"))


def holes(broker):
    return query_copy(broker.data_dir / "history/1/open.db", "SELECT name, number FROM mark WHERE name LIKE 'hole %'")


def restore(broker, directory):
    store = f"file://{broker.directory}/backups"
    return broker.run("backup", "restore", 1, "--once", "drill", "--backup-store", store, "--data-dir", directory).stdout


def record(binary):
    broker = Broker(binary=Path(binary).resolve(), partitions=1, flags=FLAGS, environment=TINY)
    broker.flags += ["--backup-store", f"file://{broker.directory}/backups"]
    with broker:
        broker.run("deploy", PROCESSES / "one_task.bpmn")
        broker.run("backup", "create", 1)
        restore(broker, broker.directory / "restored")
        keys = [create(broker, note="x" * 3_000) for _ in range(30)]
        for key in keys:
            broker.post(f"process-instances/{key}/cancellation")
        eventually("the spilling", lambda: fill(broker) and len(list(broker.data_dir.rglob("*.rows"))) >= 2)
        for _ in range(6):
            fill(broker)
        broker.stop()
        (broker.data_dir / "history/1/ended/000001.seg").unlink()
        broker.start()
        broker.run("config", "set", "history-mask", "card")
        create(broker, card="SECRET")
        broker.run("config", "unset", "history-mask", "--yes")
        eventually("the hole", lambda: holes(broker))
        broker.post(f"process-instances/{keys[-1]}/deletion", status=(200, 204))
        eventually("the markers", lambda: markers(broker))
        broker.stop()
        expect(markers(broker), "the erasure has finished")
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            archive.add(broker.data_dir, "data")
            archive.add(broker.directory / "backups", "backups")


@suite.check("the hole, the removed mask and the named restore are remembered, and the erasure ends")
def opens():
    broker = Broker(partitions=1, flags=FLAGS)
    unpack(ARCHIVE, broker.directory)
    before = holes(broker)
    expect(before and markers(broker), "the archive is incomplete")
    with broker:
        contains(restore(broker, broker.directory / "restored"), "nothing was restored")
        (broker.directory / "other/.snapshot").mkdir(parents=True)
        store = ["--backup-store", f"file://{broker.directory}/backups", "--data-dir", broker.directory / "other"]
        broker.fails("not empty", "backup", "restore", 1, "--once", "other", *store)
        add(broker, "out", {"type": "file", "path": "out", "value-types": ["variable"]})
        create(broker, card="plain")
        wait_until_exported(broker, "out", 1)
        exported = "".join(path.read_text() for path in broker.data_dir.glob("sinks/files/out/*/*.jsonl"))
        same((exported.count('"card"'), "plain" in exported, "SECRET" in exported), (2, True, False))
        expect(broker.search_page("process-instances", {})["page"]["completeSince"], "the loss is not reported")
        eventually("the erasure", lambda: fill(broker) and not markers(broker))
        broker.stop()
        same(holes(broker), before)


if __name__ == "__main__":
    sys.exit(record(*sys.argv[2:]) if sys.argv[1:2] == ["--record"] else suite.main())
