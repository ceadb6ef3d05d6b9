"""Users, roles and console sessions in clusters of three brokers, each with its own users file.

  python -m tests.cluster.identities [--kills 2] [--seed N] [--old PATH]

With --old, it tests only the upgrade from that binary of release 0.2.
"""

import argparse
import concurrent.futures
import copy
import pathlib
import random
import re
import subprocess
import sys
import tarfile
import tempfile
import threading
import time

from tests.harness import (
    DISCONNECTED,
    ROOT,
    TIDEMILL,
    UNAVAILABLE,
    Api,
    Cluster,
    Refused,
    Suite,
    basic,
    default_seed,
    eventually,
    expect,
    retry,
)

NOT_APPLIED = UNAVAILABLE | {"DISCONNECTED": "ConnectionRefused"}
# The administrator in the users file that release 0.2 has written.
ADMIN = ("keeper", "password-of-the-archive")
with tarfile.open(ROOT / "tests" / "released" / "0.2.tar.xz") as archive:
    USERS_FILE = archive.extractfile("./users.toml").read().decode()


def client(broker, login):
    """The Host header is that of a load balancer, so that a session is valid on every broker."""
    return Api(broker.http, {"host": "localhost", **login})


def await_status(brokers, login, status):
    """Waits until all brokers accept or refuse a login, and returns the seconds that it took."""
    started = time.monotonic()
    for broker in brokers:
        eventually(
            f"status {status} from broker {broker.node} for {login}",
            lambda broker=broker: client(broker, login).request("GET", "/v2/authentication/me").status == status,
        )
    return time.monotonic() - started


def sign_in(broker, name, password):
    response = client(broker, {}).request("POST", "/console/session", {"name": name, "password": password})
    expect(response.status == 204, f"{name} cannot sign in: {response}")
    return {"cookie": response.headers["set-cookie"].split(";")[0]}


def user_command(broker, *words, password="", login=ADMIN):
    environment = {"TIDEMILL_USER": login[0], "TIDEMILL_PASSWORD": login[1]}
    return broker.run("user", *words, *["--password-stdin"] * bool(password), input=password, environment=environment).stdout


def users_of(broker):
    users = broker.get("/users")["users"]
    return {user["name"]: {kind: set(user[kind]) for kind in ("roles", "groups", "tenants")} for user in users}


def await_user(brokers, name):
    for broker in brokers:
        eventually(f"the user {name}", lambda broker=broker: "username" in broker.get(f"users/{name}", (200, 404)))


def new_cluster(files, **options):
    cluster = Cluster(partitions=1, environment={"TIDEMILL_DEFAULT_TENANT_FALLBACK": "true"}, **options)
    for broker, text in zip(cluster.brokers, files):
        broker.users_file = cluster.directory / f"users-{broker.node}.toml"
        broker.users_file.write_text(text)
        broker.flags += ["--auth", "basic", "--users-file", broker.users_file]
        broker.log_in(*ADMIN)
    return cluster


def revocations(cluster):
    a, b, c = brokers = cluster.brokers
    user_command(a, "add", "ann", "--role", "reader", password="planted first")
    await_user(brokers, "ann")
    expect("ann" in user_command(b, "list"), "the new user is not listed")
    first, second = sign_in(b, "ann", "planted first"), sign_in(c, "ann", "planted first")
    for login in (first, second, basic("ann", "planted first")):
        await_status(brokers, login, 200)
    client(a, first).call("POST", "/console/logout")
    logout = await_status(brokers, first, 401)
    await_status(brokers, second, 200)

    for current, new, expected in [("a wrong guess", "planted second", 403), ("planted first", "short", 400)]:
        response = client(a, second).request("PUT", "/v2/authentication/me/password", {"currentPassword": current, "newPassword": new})
        expect(response.status == expected, response)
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
        """Sends a request to random brokers until its outcome is known. A duplicate shows that an attempt took effect."""
        expected = [200, 201, 204] if is_valid else [404, 409]

        def attempt():
            try:
                self.random.choice(self.cluster.brokers).call(method, path, body, expected)
            except Refused as error:
                if not error.matches(NOT_APPLIED):
                    expected.append(404 if method == "DELETE" else 409)
                raise

        retry(NOT_APPLIED | DISCONNECTED | {"DEADLINE_EXCEEDED": ""}, attempt)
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
    cluster.brokers[0].call("POST", "/users", {"name": "shared", "tenants": []})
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
                cluster.wait_for_leaders()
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
    salts = set(re.findall(r"\$argon2id\$[^$]+\$[^$]+\$([^$]+)", (leader.data_dir / "identity.json").read_text()))
    expect(len(salts) == 2, salts)
    leader.run("publish", "the-last-record", "--correlation-key", "x")

    def exported():
        text = "".join(path.read_text() for path in cluster.directory.glob("broker-*/sinks/files/out/*/*.jsonl"))
        return "the-last-record" in text and text

    outputs = {"the sink": eventually("the export", exported), "records": leader.run("records").stdout}
    expect(all("SESSION_STORED" in text for text in outputs.values()), "the records of the login are missing")
    for path in ["/users", "/v2/users/bob", "/audit", "/metrics", "/health", "/records?partition=1"]:
        outputs[path] = leader.call("GET", path)
    outputs["audit log"] = leader.call("POST", "/v2/audit-logs/search", {"page": {"limit": 1000}})
    for name, text in outputs.items():
        expect(not any(secret in str(text) for secret in [*salts, cookie, "planted"]), f"{name} contains a secret")

    def files_with(*texts):
        command = ["grep", "-rlsF", *(f"-e{text}" for text in texts), "."]
        return subprocess.run(command, cwd=cluster.directory, capture_output=True, text=True, check=False).stdout.split()

    expect(not (found := files_with("planted", cookie)), f"{found} contain a password or a cookie")
    found = files_with(*salts)
    expect(any("/journal/" in path for path in found), "the search does not even find the hashes in the journal")
    expect(all(re.search(r"/users-|/identity\.|/partitions/1/", path) for path in found), f"{found} contain hashes")
    for name in ("identity.json", "partitions"):
        expect((leader.data_dir / name).stat().st_mode & 0o007 == 0, f"every user can read {name}")


def purge_and_back_up(cluster, backup):
    broker = cluster.brokers[1]
    broker.call("DELETE", "/v2/users/former")
    backup["users"], backup["session"] = users_of(broker), sign_in(broker, *ADMIN)
    broker.call("POST", "/actuator/cluster/purge")
    expect(users_of(broker) == backup["users"], "the purge has changed the users")
    backup["id"] = broker.json("backup", "create")["id"]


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
        refused = pool.submit(running.request, "DELETE", "/v2/users/bob")
        await_status([restarted], basic("bob", "planted fourth"), 200)
        expect(users_of(restarted) == users, "the local copy differs")
        user_command(restarted, "add", "rescue", "--role", "admin", "--users-file", restarted.users_file, password="let me in")
        await_user([restarted], "rescue")
        await_status([restarted], sign_in(restarted, "rescue", "let me in"), 200)
        expect(refused.result().status == 503, refused.result())
    await_status([running], session, 200)
    expect(client(running, session).request("POST", "/console/logout").status == 202, "the logout is not reported as pending")
    await_status([running], session, 401)

    leader.start()
    await_user(cluster.brokers, "rescue")
    await_status(cluster.brokers, basic("rescue", "let me in"), 200)
    await_status(cluster.brokers, session, 401)
    expect(users_of(leader).keys() == {*users, "rescue"}, "a refused change has taken effect")


def upgrade(old):
    with new_cluster([USERS_FILE] * 3, start=False) as cluster:
        a, b, c = cluster.brokers

        def run(binary):
            for broker in cluster.running():
                broker.stop()
            for broker in cluster.brokers:
                broker.binary = binary
            cluster.start()
            cluster.wait_for_leaders()

        run(old)
        user_command(a, "add", "ann", "--role", "reader", "--users-file", a.users_file, password="a password")
        run(TIDEMILL)
        await_user(cluster.brokers, "ann")
        await_status(cluster.brokers, sign_in(b, "ann", "a password"), 200)
        c.call("DELETE", "/v2/users/ann")
        await_status(cluster.brokers, basic("ann", "a password"), 401)


def main(suite, folder, options):
    store, backup, first_file = ["--backup-store", f"file://{folder}/store"], {}, USERS_FILE + "[users.former]\n"
    # The most likely place for a leaked secret is the debug log. One check expects a short password to be refused.
    flags = [*store, "--allow-purge", "--log", "debug", "--password-min-length", 8]
    with new_cluster([first_file] * 3, flags=flags) as cluster:
        suite.one("logouts, password changes and deletions reach all brokers", revocations, cluster)
        suite.one("no output contains a password, hash or cookie", secrecy, cluster)
        suite.one(f"concurrent edits match a model, seed {options.seed}", random_edits, cluster, options.kills, options.seed)
        suite.one("a purge keeps the users", purge_and_back_up, cluster, backup)
    second = new_cluster(["", first_file, first_file], replicas=1)
    for node in range(3):
        shape = ["--node-id", node, "--cluster-size", 3, "--replication-factor", 1]
        cluster.brokers[0].run("backup", "restore", backup["id"], *store, "--data-dir", second.brokers[node].data_dir, *shape)
    with second:
        suite.one("a backup restores users and sessions, despite empty and outdated files", restored, second, backup)
        suite.one("brokers without a replica authenticate during an outage", outage, second)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kills", type=int, default=2)
    parser.add_argument("--seed", type=int, default=default_seed())
    parser.add_argument("--old")
    arguments, checks = parser.parse_args(), Suite("identities")
    with tempfile.TemporaryDirectory(prefix="tidemill-identities-") as directory:
        if arguments.old:
            checks.one("the users files of all brokers are merged", upgrade, arguments.old)
        else:
            main(checks, pathlib.Path(directory), arguments)
    sys.exit(checks.tally())
