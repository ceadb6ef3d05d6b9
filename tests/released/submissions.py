"""Opens a log with a submission, an exclusion, a draining form and the position of a removed mask.

`--record` replaces the archive.
"""

import sys
import tarfile

from tests.broker.submissions import ANN, body, excluding, resources
from tests.harness import Suite, add_user, eventually, same, temporary_directory
from tests.released.released import HERE, PASSWORD, USER, archived_broker, unpack
from tests.released.task_access import add

ARCHIVE, SUBMISSION = "0.5-submissions", body({"order.n": 1}, {"order.id": 7})
suite = Suite("released")


def task(broker, state):
    return f"user-tasks/{broker.find('user-tasks', state=state)[0]['userTaskKey']}"


def record(directory):
    add_user(directory / "users.toml", USER, "--role", "admin", password=PASSWORD)
    with archived_broker(directory) as broker:
        ann = add(broker, "ann", "clerk")
        broker.deploy(resources("review", ANN + excluding("bob"), {"type": "number", "key": "order.n", "validate": {"max": 5}}))
        broker.run("config", "set", "history-mask", "card")
        broker.create("review", {"order": {"id": 7}, "card": "SECRET"})
        ann.post(f"{task(broker, 'CREATED')}/submission", SUBMISSION)
        broker.run("config", "unset", "history-mask", "--yes")
        eventually("the removal", lambda: broker.create("review", {"order": {"id": 7}, "card": "plain"}) and list(broker.records("plain")))
        broker.post(f"resources/{broker.get(task(broker, 'CREATED'))['formKey']}/deletion", {})
        broker.stop()
    with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
        for name in ("data", "users.toml"):
            archive.add(directory / name, name)


@suite.check("the submission, the exclusion, the deleted form and the removed mask still apply")
def opens():
    with temporary_directory() as directory:
        unpack(ARCHIVE, directory)
        with archived_broker(directory) as broker:
            same(broker.get(f"{task(broker, 'COMPLETED')}/submission"), SUBMISSION)
            same([bool(list(broker.records(it))) for it in ("SECRET", "plain")], [False, True])
            path = task(broker, "CREATED")
            broker.post(f"{path}/assignment", {"assignee": "bob"}, 403)
            broker.client("ann").post(f"{path}/submission", body({"order.n": 6}), 400)
            broker.client("ann").post(f"{path}/submission", SUBMISSION)


@suite.check("a clerk submits to a task of release 0.4")
def earlier_task():
    with temporary_directory() as directory:
        unpack("0.4-forms", directory)
        with archived_broker(directory) as broker:
            ann, path = add(broker, "ann", "clerk"), task(broker, "CREATED")
            add(broker, "cy", "clerk").post(f"{path}/submission", body({}, {"amount": 6}), 403)
            ann.post(f"{path}/submission", body({"approved": False}, {"amount": 6}), 409)
            ann.post(f"{path}/submission", body({"approved": False}, {"amount": 5}))
            same(broker.wait_for_jobs("pay-expense")[0]["variables"]["approved"], False)


if __name__ == "__main__":
    with temporary_directory() as folder:
        sys.exit(record(folder) if sys.argv[1:] == ["--record"] else suite.main())
