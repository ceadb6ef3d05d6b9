"""Submitted start forms, `form:start` and `job:work` in stored data. As a program, it replaces the archive."""

import subprocess

from tests.broker.clerks import deploy, events, resources, submit, task_of
from tests.harness import add_user, same, temporary_directory
from tests.released.released import HERE, PASSWORD, USER, archived_broker, unpack
from tests.released.task_access import add

ARCHIVE = "0.4-forms"


def record(directory):
    """One submission was accepted and one forbidden. The task was assigned and updated."""
    (directory / "users.toml").write_text('[roles.narrow]\npermissions = ["form:start@expense", "job:work"]\n')
    add_user(directory / "users.toml", USER, "--role", "admin", password=PASSWORD)
    with archived_broker(directory) as broker:
        definition, bob = deploy(broker, resources("expense")), add(broker, "bob", "narrow")
        submit(bob, definition, 403, approved=True)
        task = task_of(broker, submit(bob, definition, amount=5))
        broker.post(f"{task}/assignment", {"assignee": "ann"})
        broker.call("PATCH", task, {"changeset": {"priority": 1}})
        # Reading the history flushes the audit log.
        events(broker, task)
        broker.kill()
    subprocess.run(["tar", "-C", directory, "--sparse", "-cJf", HERE / f"{ARCHIVE}.tar.xz", "data", "users.toml"], check=True)


def check():
    with temporary_directory() as directory:
        unpack(ARCHIVE, directory)
        with archived_broker(directory) as broker:
            same([record["value"]["startedBy"] for record in broker.records('"formSubmission":true')], ["bob"] * 4)
            task = task_of(broker, broker.find("process-instances")[0])
            same(events(broker, task)[1:], [("ASSIGNED", USER, "ann"), ("UPDATED", USER, None, "priority")])
            broker.post(f"{task}/completion", {})
            same(broker.client("bob").wait_for_jobs("pay-expense")[0]["variables"], {"amount": 5, "employee": "bob", "approver": USER})


if __name__ == "__main__":
    with temporary_directory() as folder:
        record(folder)
