"""Replicated users and a console session, in a snapshot, in the log and in `identity.json`.

Run this file to record the archive: TEST_BINARY=PATH/tidemill python -m tests.released.identity
"""

import json
import pathlib
import subprocess
import tempfile

from tests.harness import add_user, eventually, expect
from tests.released.released import HERE, PASSWORD, USER, archived_broker, unpack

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
    lists = {name: broker.search(name) for name in LISTS}
    # Later releases may change the built-in roles.
    lists["roles"] = [item for item in lists["roles"] if item["roleId"] == "orders"]
    lists["authorizations"] = [item["resourceId"] for item in lists["authorizations"] if item["ownerId"] == "orders"]
    # Later releases may add fields.
    fields = ("name", "hasPassword", "groups", "roles", "tenants")
    return lists | {"assignments": [{field: user[field] for field in fields} for user in broker.get("/users")["users"]]}


def check():
    with tempfile.TemporaryDirectory(prefix="tidemill-released-") as directory:
        unpack(ARCHIVE, directory := pathlib.Path(directory))
        expected, users = json.loads((directory / "expected.json").read_text()), directory / "users.toml"
        # Only the base in identity.json shows that this is an edit.
        users.write_text(users.read_text().replace("Änne", "Anne"))
        expected["users"] = [user | {"name": "Anne"} if user["username"] == "ann" else user for user in expected["users"]]
        with archived_broker(directory) as broker:
            eventually("the merge of the edit", lambda: "merged the users file" in broker.log())
            broker.stop()
            # Now everything must come from partition 1.
            (broker.data_dir / "identity.json").unlink()
            users.write_text("[users.removed]")
            broker.start()
            expect(contents(broker) == expected, contents(broker))


def record(directory):
    users = directory / "users.toml"
    users.write_text(ENTRIES)
    add_user(users, USER, "--role", "admin", password=PASSWORD)
    # The archive must contain a snapshot, and stay small.
    with archived_broker(directory, flags=["--snapshot-log-bytes", str(1 << 20)]) as broker:
        broker.post("/console/session", {"name": USER, "password": PASSWORD})
        padding = {"name": "padding", "correlationKey": "", "timeToLive": 0, "variables": {"x": "x" * 100_000}}
        eventually(
            "a snapshot",
            lambda: broker.post("/v2/messages/publication", padding) and list(broker.data_dir.glob("partitions/1/**/*.snapshot")),
        )
        broker.post("/console/session", {"name": USER, "password": PASSWORD})
        broker.run("user", "remove", "removed")
        broker.run("user", "add", "late", "--role", "orders")
        (directory / "expected.json").write_text(json.dumps(contents(broker)))
        broker.kill()
    names = ["data", "users.toml", "expected.json"]
    subprocess.run(["tar", "-C", directory, "--sparse", "-cJf", HERE / f"{ARCHIVE}.tar.xz", *names], check=True)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="tidemill-released-") as folder:
        record(pathlib.Path(folder))
