"""The cluster owns its authentication and its time zone, and empty brokers found no second cluster.

  python -m tests.cluster.security [WORD...]

WORDs select checks by title.
"""

import os
import ssl
import sys

from tests.cluster.metadata import PROCESS, wait_for_problems, wipe
from tests.harness import (
    PASSWORD,
    Authority,
    Broker,
    Cluster,
    Http,
    Refused,
    Suite,
    add_user,
    basic,
    contains,
    eventually,
    expect,
    is_listening,
    same,
    temporary_directory,
)
from tests.harness.certificates import P256

suite = Suite("security")
USERS = {"ann": "--role admin", "bob": "--role operator"}
SEARCH = ("POST", "/v2/variables/search", {})


def words(settings):
    return [word for setting in settings.items() for word in setting]


def status_of(broker, user=None, password=PASSWORD, tls=None, headers=None):
    """The status of a search; None without a response."""
    client = Http(broker.http, tls=tls)
    try:
        return client.request(*SEARCH, headers=(basic(user, password) if user else {}) | (headers or {})).status
    except (Refused, OSError):
        return None


@suite.check("a broker with each security setting left out in turn serves no more than before, also with an empty disk")
def left_out():
    with temporary_directory() as directory:
        authority, users = Authority(directory, "authority", P256), directory / "users.toml"
        for name, flags in USERS.items():
            add_user(users, name, *flags.split())
        certificate, key = authority.sign("broker", "localhost,IP:127.0.0.1")
        anonymous, stranger, ann = (ssl.create_default_context(cafile=authority.pem) for _ in range(3))
        stranger.load_cert_chain(*authority.sign("stranger", "stranger"))
        ann.load_cert_chain(*authority.sign("ann", "ann"))
        tls = {"--tls-cert": certificate, "--tls-key": key, "--tls-client-ca": authority.pem, "--tls-client-auth": "required"}
        peers = authority.peer_flags()
        settings = {"--auth": "basic", "--users-file": users, "--default-tenant-fallback": "false", **tls,
                    **dict(zip(peers[::2], peers[1::2], strict=True))}
        groups = [[name] for name in settings] + [["--auth", "--users-file"], list(tls), peers[::2], list(settings)]

        def served(broker):
            """Who gets the variable."""
            found = set()
            for name, context in {"plain": None, "anonymous": anonymous, "stranger": stranger}.items():
                for user in (None, "ann", "bob"):
                    client = Http(broker.http, tls=context)
                    try:
                        response = client.request(*SEARCH, headers=basic(user, PASSWORD) if user else {})
                    except (Refused, OSError):
                        continue
                    found |= {(name, user)} if "4711" in str(response) else set()
            return found

        with Cluster(partitions=1, flags=words(settings), start=False) as cluster:
            first, _, third = cluster.brokers
            for broker in cluster.brokers:
                broker.tls = ann
                broker.log_in("ann")
            cluster.start()
            cluster.wait_for_leaders()
            first.deploy({PROCESS.name: PROCESS.read_text()})
            first.create(PROCESS.stem, {"type": "work", "salary": 4711})
            before, started = {("stranger", "ann")}, 0
            eventually("the variable", lambda: served(third) == before)
            for is_wiped in (False, True):
                for group in groups:
                    third.kill()
                    if is_wiped:
                        wipe(third)
                    third.flags = words({name: value for name, value in settings.items() if name not in group})
                    third.launch()

                    def has_settled(group=group):
                        # Without TLS, it reaches no peer.
                        is_alone = "--peer-tls-ca" in group and len(group) > 1 and is_listening(third.http)
                        found = served(third)
                        expect(found <= before, f"without {group}, it serves {found}")
                        return found == before or not third.is_running() or is_alone

                    eventually(lambda it=group: f"a start or a refusal without {it}", has_settled, pause=0.01)
                    started += third.is_running()
                    if not third.is_running():
                        third.flags = words(settings)
                        third.start()
                    third.log_path.write_text("")
            return f"{started} of {2 * len(groups)} starts were accepted"


@suite.check("joined and restored brokers inherit passwords and the time zone, and only explicit values change them")
def inherited():
    def state(broker):
        broker.log_in("ann")
        return status_of(broker), status_of(broker, "ann"), broker.health().get("time_zone")

    with temporary_directory() as directory:
        store = ["--backup-store", f"file://{directory}"]
        with Cluster(2, initial_size=1, partitions=1, users=USERS, start=False, environment={"TZ": "Asia/Tokyo"}) as cluster:
            first, second = cluster.brokers
            first.flags += ["--accept-peers", *store]
            second.flags, second.environment = ["--join"], {"TZ": "UTC"}
            first.start()
            cluster.wait_for_leaders(brokers=[first])
            second.launch()
            eventually("the joined broker", lambda: expect(status_of(second) != 200, "it is open") or status_of(second) == 401)
            eventually("the users", lambda: state(second) == (401, 200, "Asia/Tokyo"))
            first.run("backup", "create", 1)
            for flags, problems in ((["--auth", "none"], ["settings"]), ([], [])):
                second.stop()
                second.flags = ["--join", *flags]
                second.start()
                wait_for_problems(first, *problems)
        with Broker(partitions=1, start=False, standalone=True, environment={"TZ": "UTC"}) as restored:
            restored.run("backup", "restore", 1, *store, "--data-dir", restored.data_dir)
            same(os.stat(restored.data_dir).st_mode & 0o007, 0)
            restored.launch()
            eventually("the restored broker", lambda: expect(status_of(restored) != 200, "it is open") or status_of(restored) == 401)
            eventually("the users", lambda: state(restored) == (401, 200, "Asia/Tokyo"))
            for flags in (["--auth", "none", "--time-zone", "+01:00"], []):
                zone = restored.health()["time_zone"]
                eventually("the stored values", lambda it=zone: it in (restored.data_dir / "tidemill.toml").read_text())
                restored.stop()
                restored.flags = flags
                restored.start()
                same(state(restored), (200, 200, "+01:00"))


@suite.check("a restore to a time after passwords were enabled never serves without them")
def enabled_after_backup():
    with temporary_directory() as directory:
        store = ["--backup-store", f"file://{directory}"]
        with Broker(partitions=1, flags=[*store, "--backup-log"], standalone=True) as broker:
            broker.run("backup", "create", 1)
            broker.stop()
            add_user(broker.users_file, "ann", "--role", "admin")
            broker.flags += ["--auth", "basic", "--users-file", broker.users_file]
            broker.log_in("ann")
            broker.start()
            eventually("the stored method", lambda: len(list(broker.records("inherited-settings"))) >= 4)
            broker.run("deploy", PROCESS)
            broker.stop()
            broker.data_dir, broker.flags = broker.directory / "restored", []
            broker.run("backup", "restore", "--to", "latest", *store, "--data-dir", broker.data_dir)
            broker.launch()

            def is_protected():
                status = status_of(broker)
                expect(status != 200, "it is open")
                return status == 401

            eventually("the inherited method", is_protected, pause=0.01)


@suite.check("once one broker requires passwords, the others serve no clients until their restart")
def enabled():
    with Cluster(partitions=1) as cluster:
        first, second, third = cluster.brokers
        add_user(cluster.directory / "users.toml", "ann", "--role", "admin")
        same((status_of(second), status_of(second, headers={"x-forwarded-for": "192.0.2.1"})), (200, 403))
        first.stop()
        first.flags = ["--auth", "basic", "--users-file", cluster.directory / "users.toml"]
        first.log_in("ann")
        first.start()
        wait_for_problems(second, "settings")
        same((status_of(second), second.request("GET", "/health/ready").status), (503, 503))
        wait_for_problems(first, "settings")
        second.fails("restart it", "publish", "message")
        for broker in (second, third):
            eventually("the stored method", lambda it=broker: 'auth = "basic"' in (it.data_dir / "tidemill.toml").read_text())
            broker.stop()
            broker.start()
            eventually("the login", lambda it=broker: (status_of(it), status_of(it, "ann")) == (401, 200))
        wait_for_problems(first)


@suite.check("three brokers keep three replicas, and an empty disk finds a cluster that has one")
def factor():
    for given, expected in ((None, 3), (1, 1)):
        with Cluster(partitions=1, start=False) as cluster:
            for broker in cluster.brokers:
                broker.membership["--replication-factor"] = given
            cluster.start()
            cluster.wait_for_leaders()
            first, _, third = cluster.brokers
            wipe(third)
            third.membership["--replication-factor"] = None
            third.launch()
            eventually("the join", lambda it=third: it.log_lines("joined an existing cluster"))
            cluster.wait_until_healthy()
            same({it.get("topology")["replicationFactor"] for it in (first, third)}, {expected})


@suite.check("empty brokers wait for a backup store that cannot be read, and go on when it appears")
def missing_store():
    for size in (1, 3):
        with Cluster(size, partitions=1, start=False) as cluster:
            store, first = cluster.directory / "mount/store", cluster.brokers[0]
            for broker in cluster.brokers:
                broker.flags, broker.creates_store = ["--backup-store", f"file://{store}"], False
                broker.launch()
            eventually("the reason", lambda it=first: it.log_lines("the directory does not exist"))
            same((store.parent.exists(), first.log_lines("bootstrapped a new cluster"), status_of(first) == 200), (False, [], False))
            store.mkdir(parents=True)
            eventually("the cluster", lambda it=first: status_of(it) == 200)


@suite.check("workers with an old password do not lock out those with the new one, but guesses do")
def rotation():
    with Broker(users=USERS) as broker:
        same(status_of(broker, "bob", "the new password"), 401)
        broker.call("PUT", "/users/bob/password", {"password": "the new password"})
        same({status_of(broker, "bob") for _ in range(200)}, {401})
        same(status_of(broker, "bob", "the new password"), 200)
        same({status_of(broker, "bob", f"guess {number}") for number in range(6)}, {401})
        response = Http(broker.http).request(*SEARCH, headers=basic("bob", "another guess"))
        contains(str(response), "too many failed logins")


@suite.check("a second tenant ends the fallback, and an invalid users file is a problem until it is corrected")
def least_access():
    with Broker(partitions=1, users=USERS) as broker:
        broker.run("deploy", PROCESS)
        broker.create(PROCESS.stem, {"type": "work", "salary": 4711})

        def reads():
            return "4711" in str(Http(broker.http).request(*SEARCH, headers=basic("bob", PASSWORD)))

        expect(reads(), "the only tenant needs no assignment")
        broker.run("topic", "create", "acme", "--tenant", "acme")
        eventually("the end of the fallback", lambda: not reads())
        broker.run("topic", "delete", "acme", "--yes")
        broker.stop()
        broker.start()
        expect(not reads(), "those who have lost the tenant must not gain the default one")
        text = broker.users_file.read_text()
        same(broker.health()["problems"], [])
        for edited, problems in ((text + "[users.new\n", ["users-file"]), (text, [])):
            (broker.directory / "edited").write_text(edited)
            (broker.directory / "edited").replace(broker.users_file)
            wait_for_problems(broker, *problems)


if __name__ == "__main__":
    sys.exit(suite.main())
