"""A broker needs only its addresses and contact points, and the same command stays right after any loss of its disk.

  python -m tests.cluster.joining [WORD...]

WORDs select checks by title.
"""

import itertools
import socket
import sys

from tests.broker.standby import Site, catch_up, command, documented_clusters, expect_refusal
from tests.cluster.metadata import PROCESS, create, wipe
from tests.harness import DISCONNECTED, Cluster, Suite, eventually, expect, free_address, same

suite = Suite("joining")


def strip(broker, *flags):
    """Leaves a broker only its addresses, its contact points and these flags."""
    broker.partitions, broker.flags = None, list(flags)
    broker.membership = {flag: value for flag, value in broker.membership.items() if flag.endswith(("-addr", "-points"))}


def node_id(broker):
    return broker.get("/cluster")["nodeId"]


@suite.check("brokers that join at the same time get different node IDs, and their own again with a new disk")
def assigned():
    with Cluster(5, initial_size=3, partitions=5) as cluster:
        first, joiners = cluster.brokers[0], cluster.brokers[3:]
        strip(joiners[0])
        # This one has the configuration of an initial member, except for its node ID.
        del joiners[1].membership["--node-id"]
        first.run("deploy", PROCESS)
        keys = [create(first) for _ in range(5)]
        cluster.start(joiners)
        ids = [node_id(broker) for broker in joiners]
        same(sorted(ids), [3, 4])
        first.run("cluster", "change", "--add", "3,4", "--remove", "1,2")
        for broker in cluster.brokers[1:3]:
            broker.stop()
        for broker in joiners:
            cluster.wait_until_healthy()
            wipe(broker)
            broker.start()
        cluster.wait_until_healthy()
        joiners[0].stop()
        joiners[0].start()
        same([node_id(broker) for broker in joiners], ids)
        cluster.wait_until_healthy()
        first.stop()
        eventually("leaders", lambda: set(joiners[0].leaders().values()) <= set(ids))
        same([key for key in keys if not joiners[0].is_active(key)], [])


@suite.check("a broker waits for its contact points, refuses other settings, and needs a certificate for its node ID")
def refusals():
    with Cluster(2, initial_size=1, partitions=2, start=False) as cluster:
        first, joiner = cluster.brokers
        tls = cluster.directory / "tls"
        first.run("cluster", "certificates", tls, "--brokers", 3)

        def files(node):
            return ["--peer-tls-ca", tls / "ca.pem", "--peer-tls-cert", tls / f"broker-{node}.pem", "--peer-tls-key", tls / f"broker-{node}.key"]

        first.flags += ["--accept-peers", *files(0)]
        strip(joiner, "--join")
        joiner.launch()
        eventually("the reason", lambda: joiner.log_lines("waiting to join a cluster", "refused"))
        first.start()
        cluster.wait_for_leaders([first])
        eventually("the refusal without TLS", lambda: first.log_lines("refused a connection on the peer port"))
        joiner.stop()
        for flags, reason in (
            ([*files(1), "--cluster-name", "other"], "--cluster-name is 'other'"),
            ([*files(1), "--partitions", 8], "was created with '2'"),
            (files(2), "not valid for broker-1.peers.tidemill"),
        ):
            strip(joiner, "--join", *flags)
            joiner.fails_to_start(reason)
        expect(not joiner.data_dir.exists(), "a refused broker has created its data directory")
        strip(joiner, "--join", *files(1))
        joiner.start()
        first.run("cluster", "change", "--add", 1, "--replication-factor", 2)
        cluster.wait_until_healthy()


@suite.check("the first broker of a grown cluster does not change users as a standalone broker while it has no catalog")
def users():
    with Cluster(3, initial_size=1, partitions=1, users={"ann": "--role admin"}, start=False) as cluster:
        first, *others = cluster.brokers
        first.flags += ["--accept-peers"]
        cluster.start()
        cluster.wait_for_leaders()
        first.run("cluster", "change", "--add", "1,2", "--replication-factor", 3)
        for broker in others:
            broker.stop()
        wipe(first)
        before = first.users_file.read_text()
        first.flags += ["--join"]
        first.start()
        first.post("/users", {"name": "bob", "roles": ["reader"]}, 503)
        same(first.users_file.read_text(), before)
        cluster.start()
        cluster.wait_until_healthy()
        same([user["name"] for user in first.get("/users")["users"]], ["ann"])


@suite.check("without --join, a broker whose contact points never respond starts alone, as in release 0.3")
def alone():
    with Cluster(2, initial_size=1, start=False) as cluster, socket.socket() as silent:
        broker, (host, port) = cluster.brokers[1], str(cluster.brokers[0].membership["--peer-addr"]).split(":")
        silent.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        silent.bind((host, int(port)))
        silent.listen()
        strip(broker)
        broker.start()
        broker.wait_until_ready()
        same((node_id(broker), len(broker.log_lines("this broker starts alone"))), (0, 1))


@suite.check("a promoted broker that loses its disk rejoins its cluster, although it still has --standby-of")
def promoted():
    with Site() as site:
        primary, standby = documented_clusters(site)
        primary.start()
        primary.wait_until_healthy()
        primary.brokers[0].run("deploy", PROCESS)
        key, primary_id = create(primary.brokers[0]), primary.brokers[0].health()["cluster_id"]
        standby.start()
        catch_up(standby.brokers)
        for broker in primary.brokers:
            broker.kill()
        command(standby.brokers, "promote", "--force")
        standby.wait_until_healthy()
        first, *others = standby.brokers
        later = create(first)
        for broker in others:
            broker.stop()
        wipe(first)
        first.start()
        expect(first.health()["status"] in ("STANDBY", "DEGRADED") and "standby" in first.health(), first.health())
        standby.start()
        standby.wait_until_healthy()
        first.stop()
        first.start()
        standby.wait_until_healthy()
        standby.transfer(1, first)
        same([it for it in (key, later) if not first.is_active(it)], [])
        eventually("the ancestry", lambda: first.health()["cluster_ancestors"] == [primary_id], retry_on=DISCONNECTED)

        # A new broker shares the configuration, including --standby-of.
        added = site.broker(*first.flags, partitions=None)
        at = added.flags.index("--node-id")
        added.flags[at : at + 2] = ["--peer-addr", free_address()]
        added.start()
        eventually("the admission", lambda: added.request("GET", "/cluster").status == 200, retry_on=DISCONNECTED)
        same(node_id(added), 3)


@suite.check("a promoted single broker that loses its disk is not promoted to the older state again")
def promoted_alone():
    with Site() as site:
        primary = site.primary()
        primary.run("backup", "create", 1)
        standby = site.standby("--backup-store", f"{site.store}-dr")
        catch_up([standby])
        primary.kill()
        command([standby], "promote", "--force")

        def backup(number):
            standby.run("backup", "create", number)
            return standby.get("/backups")["backups"][-1]["beganMs"]

        # The restorable time allows for a second of clock skew.
        first_ms, numbers = backup(1), itertools.count(2)
        eventually("a later backup", lambda: backup(next(numbers)) > first_ms + 2000)
        wipe(standby)
        standby.start()
        eventually("the problem", lambda: any("already promoted" in it for it in standby.get("/standby")["problems"]))
        expect_refusal(command([standby], "promote", check=False), "already promoted")


if __name__ == "__main__":
    sys.exit(suite.main())
