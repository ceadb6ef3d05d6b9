"""Opens the data of a cluster of release 0.4. It has an assigned node ID, registered settings, an override, a cancelled
change, a cancelled growth, global listeners in two topics, and a claimed document store. With --record, replaces the archive."""

import json
import sys
import tarfile

from tests.broker.documents import Documents
from tests.cluster.cancellation import CANCEL, change_and_kill, wait_for_stage
from tests.cluster.joining import strip
from tests.cluster.members import members_of
from tests.harness import PROCESSES, Cluster, Suite, contains, same
from tests.released.released import HERE, unpack

ARCHIVE, PROCESS = "0.4-joined", PROCESSES / "one_task.bpmn"
suite = Suite("released")


def configure(cluster):
    first, *others = cluster.brokers
    store = ["--document-store", f"file://{cluster.directory}/documents", "--time-zone", "UTC"]
    first.flags += ["--accept-peers", *store]
    for broker in others:
        strip(broker, *store)


def record():
    with Cluster(3, initial_size=1, partitions=1, start=False) as cluster:
        configure(cluster)
        first, second, third = cluster.brokers
        for broker in cluster.brokers:
            broker.start()
        first.run("cluster", "change", "--add", 1, "--replication-factor", 2)
        first.run("config", "set", "time-zone", "Europe/Berlin")
        first.run("listeners", "add", "audit", "--type", "audit", "--events", "all")
        first.run("topic", "create", "orders", "--partitions", 1)
        first.run("deploy", PROCESS)
        expected = {"key": first.create(PROCESS.stem, {"type": "work"}), "document": Documents(first).upload(b"invoice")}
        change_and_kill(first, third, {"add": [2], "replicationFactor": 3, "partitions": 2})
        wait_for_stage(first, "CREATING")
        first.run(*CANCEL)
        cluster.wait_until_healthy()
        first.kill()
        second.kill()
        (cluster.directory / "expected.json").write_text(json.dumps(expected))
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            for name in ("broker-0", "broker-1", "documents", "expected.json"):
                # The other brokers' addresses are not valid later.
                archive.add(cluster.directory / name, name, filter=lambda it: None if it.name.endswith("members.toml") else it)


@suite.check("a cluster of 0.4 has its members, settings, listeners and documents, and assigns an unused node ID")
def continues():
    with Cluster(3, initial_size=1, partitions=1, start=False) as cluster:
        configure(cluster)
        unpack(ARCHIVE, cluster.directory)
        expected = json.loads((cluster.directory / "expected.json").read_text())
        first, second, third = cluster.brokers
        cluster.start([first, second])
        cluster.wait_until_healthy()
        same((members_of(first), first.topics()), ([0, 1], {"default": [1], "orders": [2]}))
        contains(first.run(*CANCEL).stdout, "nothing to cancel")
        same(second.health()["time_zone"], "Europe/Berlin")
        same([it["id"] for it in second.search("global-task-listeners", "orders")], ["audit"])
        same(second.wait_for_jobs("work")[0]["processInstanceKey"], expected["key"])
        Documents(second).has(expected["document"], b"invoice")
        third.start()
        same(third.get("/cluster")["nodeId"], 3)


if __name__ == "__main__":
    sys.exit(record() if sys.argv[1:] == ["--record"] else suite.main())
