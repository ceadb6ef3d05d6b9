"""Opens the data of a 2+2 cluster of release 0.3 that has failed over. With --record, replaces the archive."""

import contextlib
import json
import sys
import tarfile

from tests.cluster.members import replicas_of
from tests.harness import Cluster, Suite, eventually, expect
from tests.released.released import HERE, unpack

ARCHIVE = "0.3-failover"
suite = Suite("released")


@contextlib.contextmanager
def two_zones():
    with Cluster(4, partitions=1, start=False) as cluster:
        for broker in cluster.brokers:
            broker.flags = ["--zone", "west" if broker.node < 2 else "east"]
        yield cluster, cluster.brokers[2]


def record():
    with two_zones() as (cluster, survivor):
        cluster.start()
        cluster.wait_for_leaders()
        survivor.run("cluster", "change", "--prefer-zones", "west")
        survivor.run("deploy", HERE.parent / "processes/one_task.bpmn")
        instances = [survivor.json("create", "one_task")]
        for broker in cluster.brokers[:2]:
            broker.kill()
        survivor.run("cluster", "failover", "--lost-zone", "west")
        instances.append(survivor.json("create", "one_task"))
        eventually("the moves", lambda: not survivor.get("/cluster")["moves"])
        for broker in cluster.brokers[2:]:
            broker.stop()
        keys = cluster.directory / "keys.json"
        keys.write_text(json.dumps([it["processInstanceKey"] for it in instances]))
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            for path in [keys, *(broker.data_dir for broker in cluster.brokers)]:
                # The addresses in members.toml belong to this run.
                archive.add(path, path.name, filter=lambda it: None if it.name.endswith("members.toml") else it)


@suite.check("a cluster that failed over in 0.3 fails back")
def fails_back():
    with two_zones() as (cluster, survivor):
        unpack(ARCHIVE, cluster.directory)
        cluster.start()
        survivor.wait_until_ready()
        survivor.run("cluster", "failback", "--zone", "west")
        expect(replicas_of(survivor) == {1: [0, 1, 2, 3]}, survivor.get("/cluster"))
        for key in json.loads((cluster.directory / "keys.json").read_text()):
            survivor.run("cancel", key)


if __name__ == "__main__":
    sys.exit(record() if sys.argv[1:] == ["--record"] else suite.main())
