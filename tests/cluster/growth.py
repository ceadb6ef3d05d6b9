"""Real brokers grow from one to a cluster, change their replication factors, and spread over zones.

  python -m tests.cluster.growth [WORD...]
"""

import json
import shlex
import subprocess
import sys

from tests.cluster.availability import publish_probe
from tests.cluster.load import Load
from tests.cluster.members import members_of, replicas_of
from tests.cluster.records import ExactlyOnce
from tests.harness import PROCESSES, ROOT, Cluster, Suite, check_history, contains, eventually, expect
from tests.released import released

suite = Suite("growth")


def documented(page, start):
    """The arguments of the command on a manual page that starts with these words."""
    lines = (ROOT / "docs/operate" / page).read_text().splitlines()
    return shlex.split(next(line for line in map(str.strip, lines) if line.startswith(f"tidemill {start}")))[1:]


def holders(topology):
    return {broker["id"]: [partition["id"] for partition in broker["partitions"]] for broker in topology}


def factors(broker):
    return {it["name"]: it["replicationFactor"] for it in broker.get("/topics")["topics"]}


def check_exactly_once(cluster, results, brokers):
    once = ExactlyOnce(cluster, reader=brokers[0].node, brokers=brokers)
    for _, keys in results:
        once.add_acknowledged(keys)
    return once.check()


@suite.check("one broker becomes five under load, and then three others, with generated certificates")
def one_to_five_to_three():
    with Cluster(5, initial_size=1, partitions=2, start=False) as cluster:
        brokers, tls = cluster.brokers, cluster.directory / "tls"
        first = brokers[0]
        first.start()
        cluster.wait_for_leaders()
        first.fails("--accept-peers", "cluster", "change", "--add", 1)
        first.stop()
        first.run("cluster", "certificates", tls, "--brokers", 3)
        before = {path: path.read_bytes() for path in tls.iterdir()}
        first.run("cluster", "certificates", tls, "--brokers", 5)
        expect(all(path.read_bytes() == content for path, content in before.items()), "a file was overwritten")
        expect(all(path.stat().st_mode & 0o077 == 0 for path in tls.glob("*.key")), "others can read a key")
        verify = ["openssl", "verify", "-x509_strict", "-CAfile", tls / "ca.pem", tls / "broker-4.pem"]
        subprocess.run(verify, check=True, capture_output=True)
        for node, broker in enumerate(brokers):
            broker.flags += ["--peer-tls-ca", tls / "ca.pem", "--peer-tls-cert", tls / f"broker-{node}.pem"]
            broker.flags += ["--peer-tls-key", tls / f"broker-{node}.key", *["--accept-peers"] * (node == 0)]
        first.start()
        cluster.wait_for_leaders()

        load = Load(cluster, 6, brokers=[first], rate=20)
        load.wait_until_started()
        first.fails("--join --node-id 1 and --contact-points", "cluster", "change", "--add", 1)
        first.fails("fewer than the replication factor", "cluster", "change", "--replication-factor", 3)
        cluster.start(brokers[1:3])
        grow = documented("grow.md", "cluster change --add 1,2")
        plan = first.json(*grow, "--dry-run")["moves"]
        expect(members_of(first) == [0] and len(plan) == 2, plan)
        first.run(*grow)
        expect(replicas_of(first) == {move["partition"]: move["to"] for move in plan}, first.get("/cluster"))
        results = [load.finish()]

        # From now on, the flag is not needed.
        first.flags.remove("--accept-peers")
        first.kill()
        first.start()
        cluster.wait_for_leaders()
        cluster.start(brokers[3:])
        load = Load(cluster, 8, brokers=brokers[1:3], rate=20)
        load.wait_until_started()
        status, response = brokers[1].request("PATCH", "/actuator/cluster", {"brokers": {"count": 5}})
        expect(status == 202, response)
        eventually("the moves", lambda: "pendingChange" not in brokers[1].get("/actuator/cluster"))
        eventually("the expected topology",
              lambda: holders(brokers[1].get("/actuator/cluster")["brokers"]) == holders(response["expectedTopology"]))
        shrink = ["cluster", "change", "--remove", "0,1"]
        brokers[2].run(*shrink, "--no-wait")
        victim = cluster.leader(1)
        victim.kill()
        victim.start()
        cluster.wait_for_leaders()
        # The same command waits for the remaining moves.
        brokers[2].run(*shrink)
        results.append(load.finish())
        for broker in brokers[:2]:
            broker.stop()
        cluster.wait_for_leaders()
        expect(replicas_of(brokers[2]) == {1: [2, 3, 4], 2: [3, 4, 2]}, brokers[2].get("/cluster"))
        return check_exactly_once(cluster, results, brokers[2:])


@suite.check("the replication factor of a topic goes up and down, and a backup of the result restores")
def replication_factors():
    with Cluster(3, initial_size=1, partitions=1, start=False) as cluster:
        first, second, third = cluster.brokers
        (cluster.directory / "backups").mkdir()
        store = ["--backup-store", f"file://{cluster.directory}/backups"]
        for broker in cluster.brokers:
            broker.flags += store
        first.flags.append("--accept-peers")
        first.start()
        cluster.wait_for_leaders()
        first.run("topic", "create", "orders", "--partitions", 1)
        first.run("deploy", PROCESSES / "one_task.bpmn", "--topic", "orders")
        key = first.json("create", "one_task", "--topic", "orders")["processInstanceKey"]
        cluster.start([second, third])
        first.run("cluster", "change", "--add", "1,2", "--replication-factor", 3)
        eventually("the new factors", lambda: factors(third) == {"default": 3, "orders": 3})
        for name in ("orders", "later"):
            first.run("topic", "create", name, "--partitions", 1)
        expect(factors(first)["later"] == 3, "a new topic gets the factor of the default topic")

        for body, code, words in [({"partitions": {"count": 0}}, 409, "cannot be removed"), ({"broker": {}}, 400, "broker"),
                                  ({"partitions": {"replicationFactor": 0}}, 409, "between 1 and"),
                                  ({"brokers": {"count": 2, "add": [1]}}, 400, "combined")]:
            status, response = first.request("PATCH", "/actuator/cluster", body)
            expect(status == code and words in str(response), (body, status, response))
        status, response = first.request("PATCH", "/actuator/cluster?dryRun=true", {"partitions": {"replicationFactor": 1}})
        expect(holders(response["expectedTopology"]) == {0: [1], 1: [2], 2: [3]} and factors(first)["default"] == 3, response)

        lower = documented("grow.md", "cluster change --topic orders")
        first.fails("'none' does not exist", "cluster", "change", "--topic", "none", "--replication-factor", 1)
        second.kill()
        eventually("the failure is known", lambda: first.get("/cluster")["brokers"][1]["state"] != "ALIVE")
        first.fails("on broker 1, which is not reachable", *lower)
        second.start()
        contains(first.run(*lower, "--dry-run").stderr, "0 broker(s) instead of 1")
        first.run(*lower)
        expect(replicas_of(first) == {1: [0, 1, 2], 2: [1], 3: [2, 0, 1]}, first.get("/cluster"))
        first.run("backup", "create", 1)

        for broker in cluster.brokers:
            broker.kill()
            broker.data_dir = cluster.directory / f"restored-{broker.node}"
            broker.run("backup", "restore", 1, *store, "--data-dir", broker.data_dir, "--node-id", broker.node)
        cluster.start()
        first.run("status", "--wait", 120)
        expect(factors(third) == {"default": 3, "orders": 1, "later": 3}, factors(third))
        check_history(third.client(topic="orders"), [key])
        third.run("cancel", key)


def founder_without_join(founders):
    with Cluster(3, initial_size=founders, partitions=1, replicas=1, start=False) as cluster:
        first, second, third = cluster.brokers
        first.flags = ["--accept-peers"]
        cluster.start()
        cluster.wait_for_leaders()
        first.run("deploy", PROCESSES / "one_task.bpmn")
        key = first.json("create", "one_task")["processInstanceKey"]
        first.run("cluster", "change", "--add", "1,2", "--replication-factor", 3)
        first.kill()
        first.data_dir = cluster.directory / "empty"
        first.start()
        eventually("the restored replica", lambda: "has rejoined its group" in first.log())
        first.run("status", "--wait", 120)
        second.kill()
        cluster.wait_for_leaders()
        check_history(first, [key])
        first.run("cancel", key)


for count in (1, 3):
    suite.check(f"one of {count} founder(s) loses its disk after a change, and rejoins without --join")(
        lambda count=count: founder_without_join(count))


@suite.check("a founder that has rejoined with --join takes part in bootstrapping a new topic")
def founder_with_join():
    with Cluster(3, partitions=1, start=False) as cluster:
        first, second, _ = cluster.brokers
        cluster.start()
        first.run("status", "--wait", 120)
        first.kill()
        first.data_dir, first.flags = cluster.directory / "empty", ["--join"]
        first.start()
        cluster.wait_for_leaders()
        second.run("topic", "create", "orders", "--partitions", 1)
        second.run("deploy", PROCESSES / "one_task.bpmn", "--topic", "orders")


def archive_grows(release):
    """The instances of an earlier release complete on the new brokers, after the original one has left."""
    with Cluster(3, initial_size=1, partitions=2, start=False) as cluster:
        first, second, third = cluster.brokers
        released.unpack(release, cluster.directory)
        expected = json.loads((cluster.directory / "expected.json").read_text())
        first.data_dir, first.flags = cluster.directory / "data", ["--accept-peers"]
        first.start()
        cluster.wait_for_leaders()
        cluster.start([second, third])
        change = ["cluster", "change", "--add", "1,2", "--remove", 0, "--replication-factor", 2]
        first.run(*change)
        first.stop()
        cluster.wait_for_leaders()
        released.finish_instances(second, expected["instances"])


for release in ("0.1", "0.2"):
    suite.check(f"a data directory of {release} grows")(lambda release=release: archive_grows(release))


@suite.check("a 2+2+1 cluster survives the loss of a zone, and its leaders return")
def zones():
    names = ["west", "west", "east", "east", "north"]
    with Cluster(5, partitions=3, replicas=3, start=False) as cluster:
        brokers = cluster.brokers
        for broker in brokers:
            broker.flags = ["--zone", names[broker.node]]
        cluster.start()
        witness = brokers[4]

        def is_spread():
            spread = all(len({names[node] for node in nodes}) == 3 for nodes in replicas_of(witness).values())
            return spread and not witness.get("/cluster")["moves"]

        def leader_zones():
            return {None if node is None else names[node] for node in witness.leaders().values()}

        eventually("one replica in each zone", is_spread)
        witness.fails("no broker is in the zone 'south'", "cluster", "change", "--prefer-zones", "south")
        witness.run(*documented("zones.md", "cluster change --replication-factor"))
        eventually("working replicas", lambda: not any(it["notFollowing"] for it in witness.get("/cluster")["partitions"]))
        plan = witness.json(*documented("zones.md", "cluster plan"))["partitions"]
        for planned, actual in zip(plan, witness.get("/cluster")["partitions"], strict=True):
            expect([planned["leader"], *planned["followers"]] == actual["replicas"], (planned, actual))
            expect(planned["survives"] == actual["survives"] == {"brokers": 2, "criticalZones": []}, actual)
        expect(witness.run("cluster", "status").stdout.count("2 broker(s) or any zone") == 3, "the status")
        eventually("leaders in the west", lambda: leader_zones() == {"west"})

        load = Load(cluster, 6, brokers=brokers[2:], rate=20)
        load.wait_until_started()
        for broker in brokers[:2]:
            broker.kill()
        eventually("leaders in the east", lambda: leader_zones() == {"east"})
        for partition in range(1, 4):
            publish_probe(witness, partition)
        results = [load.finish()]
        cluster.start()
        eventually("leaders in the west again", lambda: leader_zones() == {"west"})
        return check_exactly_once(cluster, results, brokers)


if __name__ == "__main__":
    sys.exit(suite.main())
