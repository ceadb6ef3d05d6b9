"""Opens the data of each release, and runs its instances to completion."""

import json
import pathlib
import sys
import tempfile

from tests.harness import Suite
from tests.released import identity, input_branches, newer, open_call, start_forms, task_access
from tests.released.released import (
    RELEASES,
    archived_broker,
    backup_flags,
    check_data,
    check_searches,
    finish_instances,
    unpack,
)


def data_opens(release):
    with tempfile.TemporaryDirectory(prefix="tidemill-released-") as directory:
        unpack(release, directory)
        check_data(pathlib.Path(directory))


def backup_restores(release):
    with tempfile.TemporaryDirectory(prefix="tidemill-released-") as directory:
        directory = pathlib.Path(directory)
        unpack(release, directory)
        expected = json.loads((directory / "expected.json").read_text())
        broker = archived_broker(directory, "restored")
        broker.run("backup", "restore", expected["backup"], *backup_flags(directory), "--data-dir", broker.data_dir)
        with broker:
            if release != "0.2":
                # A restored broker releases the jobs that were activated.
                for job in expected["searches"]["jobs"]:
                    if job["deadline"] and job["state"] == "CREATED":
                        del job["lastUpdateTime"]
                check_searches(broker, expected["searches"])
            finish_instances(broker, expected["instances"], expected.get("traced", ()))
            for topic, stored in expected.get("newer", {}).items():
                newer.finish(broker, topic, stored)


suite = Suite("released")
for release in RELEASES:
    suite.one(f"the data directory of {release} opens", data_opens, release)
    if release != "0.1":
        suite.one(f"the backup of {release} restores", backup_restores, release)
suite.one("the replicated users of 0.3 open", identity.check)
suite.one("the recorded input branches of 0.3 apply", input_branches.check)
suite.one("an open call of 0.3 keeps its idempotency key", open_call.check)
suite.one("the task permissions of 0.4 open", task_access.check)
suite.one("the start forms of 0.4 open", start_forms.check)
sys.exit(suite.tally())
