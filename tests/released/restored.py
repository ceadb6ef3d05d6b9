"""Opens the data of a restored broker of release 0.4. It has a lineage, metadata entries and a jump of positions.
With --record, replaces the archive."""

import json
import sys
import tarfile

from tests.harness import PROCESSES, Broker, Suite, eventually, expect, same
from tests.released.released import HERE, unpack

ARCHIVE, RETENTION = "0.4-restored", "backup-retention-seconds"
PROCESS = PROCESSES / "one_task.bpmn"
suite = Suite("released")


def create(broker, topic):
    broker.run("deploy", PROCESS, "--topic", topic)
    return broker.create(PROCESS.stem, {"type": "work"}, topic)


def record():
    with Broker(partitions=1, start=False) as broker:
        store = ["--backup-store", f"file://{broker.directory}/backups"]
        broker.flags += store
        broker.start()
        broker.run("topic", "create", "before", "--partitions", 1)
        broker.run("sinks", "add", "inherited", "--type", "file", "--path", "inherited")
        broker.run("config", "set", RETENTION, 4_000_000_000)
        keys = {topic: create(broker, topic) for topic in ("default", "before")}
        broker.run("backup", "create", 1)
        parent_id = broker.health()["cluster_id"]
        broker.kill()
        broker.data_dir = broker.directory / "restored"
        broker.run("backup", "restore", 1, *store, "--data-dir", broker.data_dir)
        broker.start()
        broker.run("topic", "create", "after", "--partitions", 1)
        broker.run("sinks", "add", "own", "--type", "file", "--path", "own")
        keys["after"] = create(broker, "after")
        broker.run("backup", "create", 2)
        expected = {"keys": keys, "cluster_id": broker.health()["cluster_id"], "parent_id": parent_id}
        broker.kill()
        (broker.directory / "expected.json").write_text(json.dumps(expected))
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            for name in ("restored", "backups", "expected.json"):
                archive.add(broker.directory / name, name)


def check(broker, keys, states):
    def sink_states():
        return {it["sink"]: it["state"] for it in broker.get("/sinks")["sinks"] if it["sink"] != "history"}

    broker.start()
    broker.run("status", "--wait", 120)
    same({topic: broker.wait_for_jobs("work", topic=topic)[0]["processInstanceKey"] for topic in keys}, keys)
    same(broker.json("config")["cluster"], {RETENTION: 4_000_000_000})
    eventually(lambda: f"the sinks, with {sink_states()}", lambda: sink_states() == states)
    positions = [record["position"] for record in broker.records(partition=1)]
    expect(positions == sorted(set(positions)) and positions[0] == 1 and positions[-1] > 2**40, positions)


@suite.check("a restored broker of 0.4 and its backup have their instances, settings and sinks")
def continues():
    with Broker(partitions=1, start=False) as broker:
        unpack(ARCHIVE, broker.directory)
        expected = json.loads((broker.directory / "expected.json").read_text())
        broker.data_dir = broker.directory / "restored"
        check(broker, expected["keys"], {"inherited": "paused", "own": "running"})
        same(broker.health()["cluster_id"], expected["cluster_id"])
        broker.kill()
        broker.data_dir = broker.directory / "again"
        broker.run("backup", "restore", 2, "--backup-store", f"file://{broker.directory}/backups", "--data-dir", broker.data_dir)
        check(broker, expected["keys"], {"inherited": "paused", "own": "paused"})
        same(broker.health()["cluster_ancestors"], [expected["cluster_id"], expected["parent_id"]])


if __name__ == "__main__":
    sys.exit(record() if sys.argv[1:] == ["--record"] else suite.main())
