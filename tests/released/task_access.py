"""Task permissions in stored data. As a program, it replaces the archive."""

import pathlib
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

from tests.broker.task_permissions import LISTENER, MODEL
from tests.harness import PASSWORD as OTHERS_PASSWORD
from tests.harness import add_user, same
from tests.released.released import HERE, PASSWORD, USER, archived_broker, unpack

ARCHIVE = "0.4-tasks"
ENTRIES = """
[groups.former]
tenants = ["acme"]
[roles.approver]
permissions = ["task:read@expense[candidateUsers]", "task:complete@expense[candidateUsers]"]
"""


def add(broker, name, role, *groups):
    broker.post("/users", {"name": name, "password": OTHERS_PASSWORD, "roles": [role], "groups": list(groups)})
    return broker.client(name)


def create_task(broker, user):
    instance = broker.create("expense", {"assignee": "", "groups": [], "users": [user]})
    return f"user-tasks/{broker.find('user-tasks', processInstanceKey=instance)[0]['userTaskKey']}"


def record(directory):
    """One completion waits for its listener, one was forbidden, and a group with tenants was deleted."""
    (directory / "users.toml").write_text(ENTRIES)
    add_user(directory / "users.toml", USER, "--role", "admin", password=PASSWORD)
    with archived_broker(directory) as broker, ThreadPoolExecutor() as pool:
        broker.deploy({"expense.bpmn": MODEL.format(id="expense", more=LISTENER)})
        ann, _ = add(broker, "ann", "approver"), add(broker, "bob", "clerk")
        broker.call("DELETE", "groups/former")
        ann.post(f"{create_task(broker, 'bob')}/completion", {}, 403)
        pool.submit(ann.request, "POST", f"{create_task(broker, 'ann')}/completion", {})
        broker.find("user-tasks", state="COMPLETING")
        broker.kill()
    subprocess.run(["tar", "-C", directory, "--sparse", "-cJf", HERE / f"{ARCHIVE}.tar.xz", "data", "users.toml"], check=True)


def check():
    with tempfile.TemporaryDirectory(prefix="tidemill-released-") as directory:
        unpack(ARCHIVE, directory := pathlib.Path(directory))
        with archived_broker(directory) as broker:
            broker.post(f"jobs/{broker.wait_for_jobs('completing')[0]['jobKey']}/completion", {})
            same(broker.wait_for_jobs("pay-expense")[0]["variables"]["approver"], "ann")
            (task,) = broker.client("ann").search("user-tasks")
            same(task["customHeaders"]["io.tidemill:completedBy"], "ann")
            same([task["state"] for task in broker.client("bob").search("user-tasks")], ["CREATED"])
            same(add(broker, "cy", "reader", "former").get("authentication/me")["tenants"], [])


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="tidemill-released-") as folder:
        record(pathlib.Path(folder))
