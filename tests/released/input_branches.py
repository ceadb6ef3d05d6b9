"""Opens jobs of release 0.3 that record the branches of their input mappings. As a program, it replaces the archive."""

import tarfile

from tests.broker.rest_connector import Tasks
from tests.harness import Broker, same
from tests.released.released import HERE, unpack

ARCHIVE = "0.3-branches"
PLACEHOLDER = "camunda.secrets.KEY"


def record():
    source = f"=if n < 2 then (if n = 0 then {PLACEHOLDER} else own) else if n = 2 then {PLACEHOLDER} else own"
    with Broker(partitions=1) as broker:
        tasks = Tasks(broker)
        process_id = tasks.deploy_task({"key": source}, job_type="work")
        for number in range(4):
            tasks.start(process_id, {"n": number, "own": PLACEHOLDER})
        broker.stop()
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            archive.add(broker.data_dir, "data")


def check():
    broker = Broker(partitions=1, environment={"TIDEMILL_SECRETS_ENV_PREFIX": "SECRET_", "SECRET_KEY": "value"})
    unpack(ARCHIVE, broker.data_dir.parent)
    with broker:
        jobs = broker.activate("work", 4)
    same([job["variables"]["key"] for job in jobs], ["value", PLACEHOLDER] * 2)


if __name__ == "__main__":
    record()
