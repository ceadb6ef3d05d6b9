#!/usr/bin/env python3
"""Users, roles and console sessions in clusters of three brokers, each with its own users file.

    tests/cluster/identities.py [--kills 2] [--seed N] [--old PATH]

With --old, it tests only the upgrade from that binary of release 0.2.
"""

import argparse
import base64
import concurrent.futures
import copy
import http.client
import json
import os
import pathlib
import random
import re
import subprocess
import sys
import tarfile
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "broker"))
sys.dont_write_bytecode = True

from checks import Suite, eventually, expect  # noqa: E402
from cluster import Cluster  # noqa: E402
from common import PATIENCE_SECONDS, ROOT, TIDEMILL  # noqa: E402
from networks import Loopback  # noqa: E402

# The administrator in the users file that release 0.2 has written.
ADMIN = ("keeper", "password-of-the-archive")
with tarfile.open(ROOT / "tests" / "released" / "0.2.tar.xz") as archive:
    USERS_FILE = archive.extractfile("./users.toml").read().decode()


def basic(name, password):
    return {"authorization": "Basic " + base64.b64encode(f"{name}:{password}".encode()).decode()}


def request(broker, method, path, body=None, login=None):
    """Returns the status (0 without a response), the body and the cookie. The Host header is that of a load balancer."""
    headers = {"host": "localhost", "content-type": "application/json", **(basic(*ADMIN) if login is None else login)}
    connection = http.client.HTTPConnection(broker.http, timeout=PATIENCE_SECONDS)
    try:
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, response.read().decode(), response.getheader("set-cookie", "").split(";")[0]
    except (OSError, http.client.HTTPException) as error:
        return 0, str(error), ""
    finally:
        connection.close()


def succeed(broker, method, path, body=None, login=None):
    status, text, _ = request(broker, method, path, body, login)
    expect(200 <= status < 300, f"broker {broker.node}: {method} {path}: {status} {text}")
    return text


def await_status(brokers, login, status):
    """Waits until all brokers accept or refuse a login, and returns the seconds that it took."""
    started = time.monotonic()
    for broker in brokers:
        eventually(
            f"status {status} from broker {broker.node} for {login}",
            lambda broker=broker: request(broker, "GET", "/v2/authentication/me", login=login)[0] == status,
        )
    return time.monotonic() - started


def sign_in(broker, name, password):
    status, text, cookie = request(broker, "POST", "/console/session", {"name": name, "password": password}, {})
    expect(status == 204, f"{name} cannot sign in: {status} {text}")
    return {"cookie": cookie}


def user_command(broker, *words, password=None, login=ADMIN):
    environment = os.environ | {"TIDEMILL_ADDRESS": broker.grpc, "TIDEMILL_HTTP_ADDRESS": broker.http}
    environment |= {"TIDEMILL_USER": login[0], "TIDEMILL_PASSWORD": login[1]}
    command = [TIDEMILL, "user", *words, *(["--password-stdin"] if password else [])]
    done = subprocess.run(command, input=password, env=environment, capture_output=True, text=True, check=False)
    expect(done.returncode == 0, f"{words}: {done.stderr}")
    return done.stdout


def users_of(broker):
    users = json.loads(succeed(broker, "GET", "/users"))["users"]
    return {user["name"]: {kind: set(user[kind]) for kind in ("roles", "groups", "tenants")} for user in users}


def file_of(broker):
    return broker.cluster.folder / f"users-{broker.node}.toml"


def await_user(brokers, name):
    for broker in brokers:
        eventually(f"the user {name}", lambda broker=broker: request(broker, "GET", f"/v2/users/{name}")[0] == 200)


def new_cluster(folder, files, **options):
    folder.mkdir()
    flags = ["--auth", "basic", *options.pop("flags", [])]
    cluster = Cluster(folder, TIDEMILL, Loopback(), partitions=1, flags=flags, **options)
    for node, text in enumerate(files):
        (folder / f"users-{node}.toml").write_text(text)
        cluster.flags_of[node] = ["--users-file", folder / f"users-{node}.toml"]
    cluster.headers, cluster.environment = basic(*ADMIN), {"TIDEMILL_USER": ADMIN[0], "TIDEMILL_PASSWORD": ADMIN[1]}
    return cluster


def revocations(cluster):
    a, b, c = brokers = cluster.brokers
    user_command(a, "add", "ann", "--role", "reader", password="planted first")
    await_user(brokers, "ann")
    expect("ann" in user_command(b, "list"), "the new user is not listed")
    first, second = sign_in(b, "ann", "planted first"), sign_in(c, "ann", "planted first")
    for login in (first, second, basic("ann", "planted first")):
        await_status(brokers, login, 200)
    succeed(a, "DELETE", "/console/session", login=first)
    logout = await_status(brokers, first, 401)
    await_status(brokers, second, 200)

    for current, new, expected in [("a wrong guess", "planted second", 403), ("planted first", "short", 400)]:
        response = request(a, "PUT", "/v2/authentication/me/password", {"currentPassword": current, "newPassword": new}, second)
        expect(response[0] == expected, response)
    user_command(c, "change-password", password="planted second", login=("ann", "planted first"))
    change = await_status(brokers, second, 401)
    await_status(brokers, basic("ann", "planted first"), 401)
    sign_in(a, "ann", "planted second")

    user_command(b, "set-password", "ann", password="planted third")
    third = sign_in(a, "ann", "planted third")
    await_status(brokers, third, 200)
    user_command(b, "remove", "ann")
    deletion = await_status(brokers, third, 401)
    await_status(brokers, basic("ann", "planted third"), 401)
    return f"all brokers followed a logout in {logout:.2f} s, a password in {change:.2f} s, a deletion in {deletion:.2f} s"


class Editor:
    """Edits its own users, role, group and tenant, and assigns them to a user that all editors share. The editors do not
    depend on each other, so a dictionary predicts every response."""

    ID_FIELDS = {"roles": "roleId", "groups": "groupId", "tenants": "tenantId"}

    def __init__(self, cluster, name, seed):
        self.cluster, self.name, self.random = cluster, name, random.Random(f"{seed}-{name}")
        self.users, self.defined, self.count = {"shared": self.new_user()}, set(), 0

    def new_user(self):
        return {kind: set() for kind in self.ID_FIELDS}

    def send(self, method, path, is_valid, body=None):
        """Repeats a request on random brokers until its outcome is known."""
        deadline, may_be_applied = time.monotonic() + PATIENCE_SECONDS, False
        while (response := request(self.random.choice(self.cluster.brokers), method, path, body))[0] in (0, 503, 504):
            expect(time.monotonic() < deadline, response)
            may_be_applied |= response[0] != 503 and "refused" not in response[1]
            time.sleep(0.02)
        repeated = [404 if method == "DELETE" else 409] if may_be_applied else []
        expected = [200, 201, 204, *repeated] if is_valid else [404, 409]
        expect(response[0] in expected, f"{method} {path} {body}: {response} instead of {expected}")
        self.count += is_valid
        return is_valid

    def step(self):
        kind, choice = self.random.choice(list(self.ID_FIELDS)), self.random.random()
        user = f"{self.name}-{self.random.randrange(3)}"
        if choice < 0.15:
            if self.send("POST", "/users", user not in self.users, {"name": user, "tenants": []}):
                self.users[user] = self.new_user()
        elif choice < 0.22:
            self.send("DELETE", f"/v2/users/{user}", self.users.pop(user, None) is not None)
        elif choice < 0.4:
            self.send("POST", f"/v2/{kind}", kind not in self.defined, {self.ID_FIELDS[kind]: self.name, "name": "x"})
            self.defined.add(kind)
        elif choice < 0.45:
            self.send("DELETE", f"/v2/{kind}/{self.name}", kind in self.defined)
            self.defined.discard(kind)
            for lists in self.users.values():
                lists[kind].clear()
        else:
            user = self.random.choice([user, "shared"])
            assigned = self.users.get(user, self.new_user())[kind]
            is_valid = user in self.users and kind in self.defined
            if self.send("DELETE" if assigned else "PUT", f"/v2/{kind}/{self.name}/users/{user}", is_valid):
                assigned ^= {self.name}

    def run(self, stop):
        while not stop.is_set():
            self.step()


def random_edits(cluster, kills, seed):
    succeed(cluster.brokers[0], "POST", "/users", {"name": "shared", "tenants": []})
    expected, choices, stop = users_of(cluster.brokers[0]), random.Random(seed), threading.Event()
    editors = [Editor(cluster, f"editor{number}", seed) for number in range(4)]
    with concurrent.futures.ThreadPoolExecutor(len(editors)) as pool:
        futures = [pool.submit(editor.run, stop) for editor in editors]

        def await_progress():
            goal = sum(editor.count for editor in editors) + 30
            eventually("30 changes", lambda: any(it.done() for it in futures) or sum(it.count for it in editors) >= goal)

        try:
            for number in range(kills):
                await_progress()
                victim = choices.choice(cluster.brokers) if number % 2 else cluster.leader()
                victim.kill()
                await_progress()
                victim.start()
                cluster.until_led()
        finally:
            stop.set()
    for editor, future in zip(editors, futures):
        future.result()
        for user, lists in editor.users.items():
            for kind, ids in lists.items():
                expected.setdefault(user, copy.deepcopy(lists))[kind] |= ids
    for broker in cluster.brokers:
        eventually(f"{expected} on broker {broker.node}", lambda broker=broker: users_of(broker) == expected)
    return f"{sum(editor.count for editor in editors)} changes, {kills} kills"


def secrecy(cluster):
    leader = cluster.leader()
    leader.run("sinks", "add", "files", "--type", "file", "--path", "out")
    user_command(leader, "add", "bob", "--role", "reader", password="planted fourth")
    cookie = sign_in(leader, "bob", "planted fourth")["cookie"].split("=")[1]
    salts = set(re.findall(r"\$argon2id\$[^$]+\$[^$]+\$([^$]+)", (leader.data / "identity.json").read_text()))
    expect(len(salts) == 2, salts)
    leader.run("publish", "the-last-record", "--correlation-key", "x")

    def exported():
        text = "".join(path.read_text() for path in cluster.folder.glob("broker-*/sinks/files/out/*/*.jsonl"))
        return "the-last-record" in text and text

    outputs = {"the sink": eventually("the export", exported), "records": leader.run("records").stdout}
    expect(all("SESSION_STORED" in text for text in outputs.values()), "the records of the login are missing")
    for path in ["/users", "/v2/users/bob", "/audit", "/metrics", "/health", "/records?partition=1"]:
        outputs[path] = succeed(leader, "GET", path)
    outputs["audit log"] = succeed(leader, "POST", "/v2/audit-logs/search", {"page": {"limit": 1000}})
    for name, text in outputs.items():
        expect(not any(secret in text for secret in [*salts, cookie, "planted"]), f"{name} contains a secret")

    def files_with(*texts):
        command = ["grep", "-rlsF", *(f"-e{text}" for text in texts), "."]
        return subprocess.run(command, cwd=cluster.folder, capture_output=True, text=True, check=False).stdout.split()

    expect(not (found := files_with("planted", cookie)), f"{found} contain a password or a cookie")
    found = files_with(*salts)
    expect(any("/journal/" in path for path in found), "the search does not even find the hashes in the journal")
    expect(all(re.search(r"/users-|/identity\.|/partitions/1/", path) for path in found), f"{found} contain hashes")
    for name in ("identity.json", "partitions"):
        expect((leader.data / name).stat().st_mode & 0o007 == 0, f"every user can read {name}")


def purge_and_back_up(cluster, backup):
    broker = cluster.brokers[1]
    succeed(broker, "DELETE", "/v2/users/former")
    backup["users"], backup["session"] = users_of(broker), sign_in(broker, *ADMIN)
    succeed(broker, "POST", "/actuator/cluster/purge")
    expect(users_of(broker) == backup["users"], "the purge has changed the users")
    backup["id"] = json.loads(broker.run("backup", "create", "--json").stdout)["id"]


def restored(cluster, backup):
    for broker in cluster.brokers:
        eventually("the users of the backup", lambda broker=broker: users_of(broker) == backup["users"])
    await_status(cluster.brokers, backup["session"], 200)
    await_status(cluster.brokers, basic("bob", "planted fourth"), 200)


def outage(cluster):
    """Partition 1 has a single replica."""
    leader = cluster.leader()
    restarted, running = cluster.others(leader)
    users, session = users_of(restarted), sign_in(running, *ADMIN)
    leader.kill()
    restarted.kill()
    restarted.start()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        refused = pool.submit(request, running, "DELETE", "/v2/users/bob")
        await_status([restarted], basic("bob", "planted fourth"), 200)
        expect(users_of(restarted) == users, "the local copy differs")
        user_command(restarted, "add", "rescue", "--role", "admin", "--users-file", file_of(restarted), password="let me in")
        await_user([restarted], "rescue")
        await_status([restarted], sign_in(restarted, "rescue", "let me in"), 200)
        expect(refused.result()[0] == 503, refused.result())
    await_status([running], session, 200)
    expect(request(running, "DELETE", "/console/session", login=session)[0] == 202, "the logout is not reported as pending")
    await_status([running], session, 401)

    leader.start()
    await_user(cluster.brokers, "rescue")
    await_status(cluster.brokers, basic("rescue", "let me in"), 200)
    await_status(cluster.brokers, session, 401)
    expect(users_of(leader).keys() == {*users, "rescue"}, "a refused change has taken effect")


def upgrade(folder, old):
    with new_cluster(folder / "upgrade", [USERS_FILE] * 3, first=0) as cluster:
        a, b, c = cluster.brokers

        def run(binary, *brokers):
            for broker in brokers:
                expect(not broker.is_running() or broker.terminate() == 0, cluster.logs())
                broker.tidemill = binary
                broker.start()
            cluster.until_led()

        run(old, a, b, c)
        run(TIDEMILL, a, b)
        user_command(a, "add", "ann", "--role", "reader", "--users-file", file_of(a), password="a password")
        await_user([a], "ann")
        await_status([a], sign_in(a, "ann", "a password"), 200)
        expect(request(a, "DELETE", "/v2/users/ann")[0] == 501 and "ann" not in users_of(b), "users are replicated too early")
        run(old, a)
        run(TIDEMILL, a, c)
        eventually("the end of the upgrade", lambda: a.run("cluster", "upgrade", "--finish", check=False).returncode == 0)
        await_user(cluster.brokers, "ann")
        await_status(cluster.brokers, sign_in(b, "ann", "a password"), 200)
        succeed(c, "DELETE", "/v2/users/ann")
        await_status(cluster.brokers, basic("ann", "a password"), 401)


def main(suite, folder, options):
    store, backup, first_file = ["--backup-store", f"file://{folder}/store"], {}, USERS_FILE + "[users.former]\n"
    flags = [*store, "--allow-purge", "--history", "full", "--log", "debug"]
    with new_cluster(folder / "first", [first_file] * 3, flags=flags) as cluster:
        suite.one("logouts, password changes and deletions reach all brokers", revocations, cluster)
        suite.one("no output contains a password, hash or cookie", secrecy, cluster)
        suite.one(f"concurrent edits match a model, seed {options.seed}", random_edits, cluster, options.kills, options.seed)
        suite.one("a purge keeps the users", purge_and_back_up, cluster, backup)
    second = new_cluster(folder / "restored", ["", first_file, first_file], replicas=1)
    for node in range(3):
        shape = ["--node-id", node, "--cluster-size", 3, "--replication-factor", 1]
        cluster.brokers[0].run("backup", "restore", backup["id"], *store, "--data-dir", second.folder / f"broker-{node}", *shape)
    with second:
        suite.one("a backup restores users and sessions, despite empty and outdated files", restored, second, backup)
        suite.one("brokers without a replica authenticate during an outage", outage, second)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kills", type=int, default=2)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--old")
    arguments, checks = parser.parse_args(), Suite("identities")
    with tempfile.TemporaryDirectory(prefix="tidemill-identities-") as directory:
        if arguments.old:
            checks.one("users files work in a mixed cluster, and are merged afterwards", upgrade, pathlib.Path(directory), arguments.old)
        else:
            main(checks, pathlib.Path(directory), arguments)
    sys.exit(checks.tally())
