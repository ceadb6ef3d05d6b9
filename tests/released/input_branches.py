#!/usr/bin/env python3
"""Opens jobs of release 0.3 that record the branches of their input mappings. As a program, it replaces the archive."""

import tarfile

from released import HERE, unpack

from common import Broker  # isort: skip
from documents import same  # isort: skip
from rest_connector import Tasks, with_environment  # isort: skip

ARCHIVE = "0.3-branches"
PLACEHOLDER = "camunda.secrets.KEY"


def record():
    source = f"=if n < 2 then (if n = 0 then {PLACEHOLDER} else own) else if n = 2 then {PLACEHOLDER} else own"
    with Broker(partitions=1, flags=["--history", "off"]) as broker:
        tasks = Tasks(broker)
        process_id = tasks.deploy({"key": source}, job_type="work")
        for number in range(4):
            tasks.start(process_id, {"n": number, "own": PLACEHOLDER})
        broker.stop()
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            archive.add(broker.data_dir, "data")


def check():
    broker = with_environment(Broker(partitions=1), SECRET_KEY="value")
    unpack(ARCHIVE, broker.data_dir.parent)
    with broker:
        poll = {"type": "work", "timeout": 60_000, "maxJobsToActivate": 4}
        jobs = Tasks(broker).json("POST", "/v2/jobs/activation", poll)[1]["jobs"]
    same([job["variables"]["key"] for job in jobs], ["value", PLACEHOLDER] * 2)


if __name__ == "__main__":
    record()
