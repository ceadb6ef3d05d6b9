#!/usr/bin/env python3
"""Replicated users and a console session, in a snapshot, in the log and in `identity.json`.

Run this file to record the archive: TEST_BINARY=PATH/tidemill tests/released/identity.py
"""

import json
import pathlib
import subprocess
import tempfile

from released import HERE, PASSWORD, USER, ArchivedBroker, unpack

from checks import eventually, expect  # isort: skip
from common import TIDEMILL  # isort: skip

ARCHIVE = "0.3-identity"
LISTS = ["users", "groups", "roles", "tenants", "mapping-rules", "authorizations"]
ENTRIES = """
[users.removed]
[users.ann]
name = "Änne"
groups = ["clerks"]
[groups.clerks]
roles = ["orders"]
tenants = ["acme"]
[roles.orders]
permissions = ["process:read@order-*"]
[tenants.acme]
name = "Acme"
[[claims]]
claim = "department"
value = "finance"
roles = ["orders"]
"""


def contents(broker):
    lists = {name: broker.request(f"/v2/{name}/search", {"page": {"limit": 1000}})["items"] for name in LISTS}
    # Later releases may change the built-in roles.
    lists["roles"] = [item for item in lists["roles"] if item["roleId"] == "orders"]
    lists["authorizations"] = [item["resourceId"] for item in lists["authorizations"] if item["ownerId"] == "orders"]
    return lists | {"assignments": broker.request("/users")["users"]}


def check():
    with tempfile.TemporaryDirectory(prefix="tidemill-released-") as directory:
        unpack(ARCHIVE, directory := pathlib.Path(directory))
        expected, users = json.loads((directory / "expected.json").read_text()), directory / "users.toml"
        # Only the base in identity.json shows that this is an edit.
        users.write_text(users.read_text().replace("Änne", "Anne"))
        expected["users"] = [user | {"name": "Anne"} if user["username"] == "ann" else user for user in expected["users"]]
        with ArchivedBroker(directory) as broker:
            eventually("the merge of the edit", lambda: "merged the users file" in broker.log())
            expect(broker.stop() == 0, broker.log())
            # Now everything must come from partition 1.
            (broker.data_dir / "identity.json").unlink()
            users.write_text("[users.removed]")
            broker.start()
            expect(contents(broker) == expected, contents(broker))


def record(directory):
    users = directory / "users.toml"
    users.write_text(ENTRIES)
    add = [TIDEMILL, "user", "add", USER, "--role", "admin", "--password-stdin", "--users-file", users]
    subprocess.run(add, input=PASSWORD, text=True, check=True)
    with ArchivedBroker(directory, flags=["--snapshot-log-bytes", str(1 << 20)]) as broker:
        broker.request("/console/session", {"name": USER, "password": PASSWORD})
        padding = {"name": "padding", "correlationKey": "", "timeToLive": 0, "variables": {"x": "x" * 100_000}}
        eventually(
            "a snapshot",
            lambda: broker.request("/v2/messages/publication", padding) and list(broker.data_dir.glob("partitions/1/**/*.snapshot")),
        )
        broker.request("/console/session", {"name": USER, "password": PASSWORD})
        broker.run("user", "remove", "removed")
        broker.run("user", "add", "late", "--role", "orders")
        (directory / "expected.json").write_text(json.dumps(contents(broker)))
        broker.kill()
    names = ["data", "users.toml", "expected.json"]
    subprocess.run(["tar", "-C", directory, "--sparse", "-cJf", HERE / f"{ARCHIVE}.tar.xz", *names], check=True)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="tidemill-released-") as folder:
        record(pathlib.Path(folder))
