#!/usr/bin/env python3
"""Opens the data of a 2+2 cluster of release 0.3 that has failed over. With --record, replaces the archive."""

import contextlib
import json
import sys
import tarfile

from released import HERE, unpack

sys.path.append(str(HERE.parent / "cluster"))
from checks import Suite, expect  # noqa: E402
from growth import stopped_cluster, succeeds  # noqa: E402
from members import replicas_of, until  # noqa: E402

ARCHIVE = "0.3-failover"
suite = Suite("released")


@contextlib.contextmanager
def two_zones():
    with stopped_cluster(4, 4, 1, 4) as cluster:
        cluster.flags_of = {node: ["--zone", "west" if node < 2 else "east"] for node in range(4)}
        yield cluster, cluster.brokers[2]


def record():
    with two_zones() as (cluster, survivor):
        cluster.mend()
        succeeds(survivor, "cluster", "change", "--prefer-zones", "west")
        succeeds(survivor, "deploy", HERE.parent / "processes/one_task.bpmn")
        instances = [succeeds(survivor, "create", "one_task", "--json")]
        for broker in cluster.brokers[:2]:
            broker.kill()
        survivor.run("cluster", "failover", "--lost-zone", "west")
        instances.append(succeeds(survivor, "create", "one_task", "--json"))
        until("the moves", lambda: not survivor.get("/cluster")["moves"])
        for broker in cluster.brokers[2:]:
            broker.terminate()
        keys = cluster.folder / "keys.json"
        keys.write_text(json.dumps([json.loads(it.stdout)["processInstanceKey"] for it in instances]))
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            for path in [keys, *(broker.data for broker in cluster.brokers)]:
                # The addresses in members.toml belong to this run.
                archive.add(path, path.name, filter=lambda it: None if it.name.endswith("members.toml") else it)


@suite.check("a cluster that failed over in 0.3 fails back")
def fails_back():
    with two_zones() as (cluster, survivor):
        unpack(ARCHIVE, cluster.folder)
        cluster.mend()
        succeeds(survivor, "cluster", "failback", "--zone", "west")
        expect(replicas_of(survivor) == {1: [0, 1, 2, 3]}, survivor.get("/cluster"))
        for key in json.loads((cluster.folder / "keys.json").read_text()):
            succeeds(survivor, "cancel", key)


if __name__ == "__main__":
    sys.exit(record() if sys.argv[1:] == ["--record"] else suite.main())
