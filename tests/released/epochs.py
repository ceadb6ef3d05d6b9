"""Opens a cluster whose directories have epochs. `--record BINARY` replaces the archive."""

import shutil
import sys
import tarfile
import time
from pathlib import Path

from tests.harness import PROCESSES, TIMEOUT_SECONDS, Cluster, Suite, eventually, same
from tests.released.released import HERE, unpack

ARCHIVE, FLAGS = "0.5-epochs", ["--history-days", 36_500]
suite = Suite("released")


def record(binary):
    with Cluster(partitions=1, binary=Path(binary).resolve(), flags=FLAGS) as cluster:
        first, _, third = cluster.brokers
        first.run("status", "--wait", TIMEOUT_SECONDS)
        first.run("deploy", PROCESSES / "one_task.bpmn")
        third.stop()
        shutil.copytree(third.data_dir, cluster.directory / "old-copy")
        third.start()
        first.run("status", "--wait", TIMEOUT_SECONDS)
        first.create("one_task", {"type": "work"})
        time.sleep(1)
        for broker in cluster.brokers:
            broker.stop()
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            for name in ("broker-0", "broker-1", "broker-2", "old-copy"):
                archive.add(cluster.directory / name, name)


@suite.check("stored epochs accept the current disks, and recognize an old copy")
def opens():
    for is_rolled_back in (False, True):
        cluster = Cluster(partitions=1, flags=FLAGS)
        unpack(ARCHIVE, cluster.directory)
        third = cluster.brokers[2]
        if is_rolled_back:
            shutil.rmtree(third.data_dir)
            (cluster.directory / "old-copy").rename(third.data_dir)
        with cluster:
            cluster.wait_until_healthy()
            eventually("the instance", lambda third=third: len(third.search("process-instances")) == 1)
            same([bool(broker.log_lines("data directory is an old copy")) for broker in cluster.brokers], [False, False, is_rolled_back])


if __name__ == "__main__":
    sys.exit(record(*sys.argv[2:]) if sys.argv[1:2] == ["--record"] else suite.main())
