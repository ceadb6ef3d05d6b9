"""Replays the polls of feature level 0.5: commands with a share of a response, and activations without variables.
`--record BINARY` replaces the archive."""

import shutil
import sys
import tarfile
from pathlib import Path

from tests.harness import Broker, Suite, same
from tests.harness.models import definitions
from tests.released.released import HERE, unpack
from tests.released.running import FLAGS, task

ARCHIVE = "0.5-polls"
suite = Suite("released")


def record(binary):
    with Broker(binary=Path(binary).resolve(), flags=FLAGS) as broker:
        broker.deploy({"p.bpmn": definitions("p", task("e"))})
        # The second poll knows the size of a job, so it sends concurrent requests to both partitions.
        for numbers in (range(1), range(1, 7)):
            for number in numbers:
                broker.create("p", {"n": number})
            broker.wait_for_jobs("e", len(numbers), timeout=10**13, worker="first")
        broker.stop()
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            archive.add(broker.data_dir, "data")


@suite.check("jobs that were polled at feature level 0.5 keep their worker and their variables")
def replays():
    broker = Broker(flags=FLAGS)
    unpack(ARCHIVE, broker.directory)
    for directory in (broker.data_dir / "history", *broker.data_dir.glob("partitions/*/snapshots")):
        shutil.rmtree(directory)
    with broker:
        same(sum(record["intent"] == "ACTIVATE" for record in broker.records("JOB_BATCH")), 3)
        same(broker.activate("e", requestTimeout=-1), [])
        for job in broker.search("jobs", worker="first"):
            broker.post(f"jobs/{job['jobKey']}/failure", {"retries": 1})
        same(sorted(job["variables"]["n"] for job in broker.wait_for_jobs("e", 7)), list(range(7)))


if __name__ == "__main__":
    sys.exit(record(sys.argv[2]) if sys.argv[1:2] == ["--record"] else suite.main())
