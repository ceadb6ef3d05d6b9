#!/usr/bin/env python3
"""Real brokers grow from one to a cluster, change their replication factors, and spread over zones.

  growth.py [WORD...]
"""

import contextlib
import json
import pathlib
import shlex
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "tests" / "broker"), str(ROOT / "tests" / "released")]

import released  # noqa: E402
from checks import Suite, eventually, expect  # noqa: E402
from cluster import Cluster  # noqa: E402
from common import PATIENCE_SECONDS, TIDEMILL  # noqa: E402
from load import Load  # noqa: E402
from members import members_of, refused, replicas_of, until  # noqa: E402
from networks import Loopback  # noqa: E402
from records import ExactlyOnce  # noqa: E402

suite = Suite("growth")


def documented(page, start):
    """The arguments of the command on a manual page that starts with these words."""
    lines = (ROOT / "docs/operate" / page).read_text().splitlines()
    return shlex.split(next(line for line in map(str.strip, lines) if line.startswith(f"tidemill {start}")))[1:]


@contextlib.contextmanager
def stopped_cluster(size, founders, partitions, replicas):
    with tempfile.TemporaryDirectory(prefix="tidemill-growth-") as folder:
        cluster = Cluster(pathlib.Path(folder), TIDEMILL, Loopback(), size, partitions, replicas, first=0)
        cluster.founders, cluster.flags_of = founders, {node: ["--join"] * (node >= founders) for node in range(size)}
        with cluster:
            try:
                yield cluster
            except AssertionError as error:
                raise AssertionError(f"{error}\n{cluster.logs()}") from error


def start_joiners(through, joiners):
    for broker in joiners:
        broker.start()
    wanted = {broker.node for broker in joiners}
    until("the new brokers", lambda: wanted <= {it["nodeId"] for it in through.get("/cluster")["brokers"]})


def succeeds(broker, *words, retry_on=""):
    """Repeats a command, as an operator would after a broker has failed. An error without `retry_on` fails the test."""
    results = []

    def is_final():
        results.append(broker.run(*words, check=False))
        return results[-1].returncode == 0 or retry_on not in results[-1].stderr

    until(str(words), is_final)
    expect(results[-1].returncode == 0, results[-1])
    return results[-1]


def add_joiners(broker, *words):
    """Runs a change that adds brokers. Gossip can briefly suspect one that has just started."""
    return succeeds(broker, *words, retry_on="is not reachable; start it")


def patch(broker, body, query=""):
    url, headers = f"http://{broker.http}/actuator/cluster{query}", {"content-type": "application/json"}
    request = urllib.request.Request(url, json.dumps(body).encode(), headers, method="PATCH")
    try:
        with urllib.request.urlopen(request, timeout=PATIENCE_SECONDS) as response:
            return response.status, json.load(response)
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def holders(topology):
    return {broker["id"]: [partition["id"] for partition in broker["partitions"]] for broker in topology}


def factors(broker):
    return {it["name"]: it["replicationFactor"] for it in broker.get("/topics")["topics"]}


def check_exactly_once(cluster, results, brokers):
    once = ExactlyOnce(cluster, reader=brokers[0].node, brokers=brokers)
    for _, keys in results:
        once.told_of(keys)
    return once.check()


@suite.check("one broker becomes five under load, and then three others, with generated certificates")
def one_to_five_to_three():
    with stopped_cluster(5, 1, 2, 1) as cluster:
        brokers, tls = cluster.brokers, cluster.folder / "tls"
        first = brokers[0]
        first.start()
        cluster.until_led()
        refused(first, "--accept-peers", "cluster", "change", "--add", 1)
        first.terminate()
        first.run("cluster", "certificates", tls, "--brokers", 3)
        before = {path: path.read_bytes() for path in tls.iterdir()}
        first.run("cluster", "certificates", tls, "--brokers", 5)
        expect(all(path.read_bytes() == content for path, content in before.items()), "a file was overwritten")
        expect(all(path.stat().st_mode & 0o077 == 0 for path in tls.glob("*.key")), "others can read a key")
        verify = ["openssl", "verify", "-x509_strict", "-CAfile", tls / "ca.pem", tls / "broker-4.pem"]
        subprocess.run(verify, check=True, capture_output=True)
        for node, flags in cluster.flags_of.items():
            flags += ["--peer-tls-ca", tls / "ca.pem", "--peer-tls-cert", tls / f"broker-{node}.pem"]
            flags += ["--peer-tls-key", tls / f"broker-{node}.key", *["--accept-peers"] * (node == 0)]
        first.start()
        cluster.until_led()

        load = Load(cluster, 6, brokers=[first], rate=20)
        load.until_it_works()
        refused(first, "--cluster-size 1 --partitions 2 --replication-factor 1", "cluster", "change", "--add", 1)
        refused(first, "fewer than the replication factor", "cluster", "change", "--replication-factor", 3)
        start_joiners(first, brokers[1:3])
        grow = documented("grow.md", "cluster change --add 1,2")
        plan = json.loads(add_joiners(first, *grow, "--dry-run", "--json").stdout)["moves"]
        expect(members_of(first) == [0] and len(plan) == 2, plan)
        add_joiners(first, *grow)
        expect(replicas_of(first) == {move["partition"]: move["to"] for move in plan}, first.get("/cluster"))
        results = [load.finish()]

        # From now on, the flag is not needed.
        cluster.flags_of[0].remove("--accept-peers")
        first.kill()
        first.start()
        cluster.until_led()
        start_joiners(brokers[1], brokers[3:])
        load = Load(cluster, 8, brokers=brokers[1:3], rate=20)
        load.until_it_works()
        status, response = patch(brokers[1], {"brokers": {"count": 5}})
        expect(status == 202, response)
        until("the moves", lambda: "pendingChange" not in brokers[1].get("/actuator/cluster"))
        until("the expected topology",
              lambda: holders(brokers[1].get("/actuator/cluster")["brokers"]) == holders(response["expectedTopology"]))
        shrink = ["cluster", "change", "--remove", "0,1"]
        brokers[2].run(*shrink, "--no-wait")
        victim = cluster.leader(1)
        victim.kill()
        victim.start()
        succeeds(brokers[2], *shrink)
        results.append(load.finish())
        for broker in brokers[:2]:
            broker.terminate()
        cluster.until_led()
        expect(replicas_of(brokers[2]) == {1: [2, 3, 4], 2: [3, 4, 2]}, brokers[2].get("/cluster"))
        return check_exactly_once(cluster, results, brokers[2:])


@suite.check("the replication factor of a topic goes up and down, and a backup of the result restores")
def replication_factors():
    with stopped_cluster(3, 1, 1, 1) as cluster:
        first, second, third = cluster.brokers
        (cluster.folder / "backups").mkdir()
        store = ["--backup-store", f"file://{cluster.folder}/backups"]
        cluster.flags, cluster.flags_of[0] = store, ["--accept-peers"]
        first.start()
        cluster.until_led()
        first.run("topic", "create", "orders", "--partitions", 1)
        first.run("deploy", ROOT / "tests/processes/one_task.bpmn", "--topic", "orders")
        key = json.loads(first.run("create", "one_task", "--topic", "orders", "--json").stdout)["processInstanceKey"]
        start_joiners(first, [second, third])
        add_joiners(first, "cluster", "change", "--add", "1,2", "--replication-factor", 3)
        until("the new factors", lambda: factors(third) == {"default": 3, "orders": 3})
        for name in ("orders", "later"):
            first.run("topic", "create", name, "--partitions", 1)
        expect(factors(first)["later"] == 3, "a new topic gets the factor of the default topic")

        for body, code, words in [({"partitions": {"count": 0}}, 409, "cannot be removed"), ({"broker": {}}, 400, "broker"),
                                  ({"partitions": {"replicationFactor": 0}}, 409, "between 1 and"),
                                  ({"brokers": {"count": 2, "add": [1]}}, 400, "combined")]:
            status, response = patch(first, body)
            expect(status == code and words in response, (body, status, response))
        status, response = patch(first, {"partitions": {"replicationFactor": 1}}, "?dryRun=true")
        expect(holders(response["expectedTopology"]) == {0: [1], 1: [2], 2: [3]} and factors(first)["default"] == 3, response)

        lower = documented("grow.md", "cluster change --topic orders")
        refused(first, "'none' does not exist", "cluster", "change", "--topic", "none", "--replication-factor", 1)
        second.kill()
        until("the failure is known", lambda: first.get("/cluster")["brokers"][1]["state"] != "ALIVE")
        refused(first, "on broker 1, which is not reachable", *lower)
        second.start()
        until("the warning", lambda: "0 broker(s) instead of 1" in first.run(*lower, "--dry-run", check=False).stderr)
        succeeds(first, *lower)
        expect(replicas_of(first) == {1: [0, 1, 2], 2: [1], 3: [2, 0, 1]}, first.get("/cluster"))
        first.run("backup", "create", 1)

        for broker in cluster.brokers:
            broker.kill()
            broker.data = cluster.folder / f"restored-{broker.node}"
            broker.run("backup", "restore", 1, *store, "--data-dir", broker.data, "--node-id", broker.node)
        for broker in cluster.brokers:
            broker.start()
        first.run("status", "--wait", 120)
        expect(factors(third) == {"default": 3, "orders": 1, "later": 3}, factors(third))
        succeeds(third, "cancel", key)


def founder_without_join(founders):
    with stopped_cluster(3, founders, 1, 1) as cluster:
        first, second, third = cluster.brokers
        cluster.flags_of[0] = ["--accept-peers"]
        first.start()
        start_joiners(first, [second, third])
        cluster.until_led()
        first.run("deploy", ROOT / "tests/processes/one_task.bpmn")
        key = json.loads(first.run("create", "one_task", "--json").stdout)["processInstanceKey"]
        succeeds(first, "cluster", "change", "--add", "1,2", "--replication-factor", 3)
        first.kill()
        first.data = cluster.folder / "empty"
        first.start()
        until("the restored replica", lambda: "has rejoined its group" in first.log_path.read_text())
        first.run("status", "--wait", 120)
        second.kill()
        succeeds(first, "cancel", key)


for count in (1, 3):
    suite.check(f"one of {count} founder(s) loses its disk after a change, and rejoins without --join")(
        lambda count=count: founder_without_join(count))


@suite.check("a founder that has rejoined with --join takes part in founding a new topic")
def founder_with_join():
    with stopped_cluster(3, 3, 1, 3) as cluster:
        first, second, _ = cluster.brokers
        for broker in cluster.brokers:
            broker.start()
        first.run("status", "--wait", 120)
        first.kill()
        first.data, cluster.flags_of[0] = cluster.folder / "empty", ["--join"]
        first.start()
        succeeds(second, "topic", "create", "orders", "--partitions", 1)
        succeeds(second, "deploy", ROOT / "tests/processes/one_task.bpmn", "--topic", "orders")


def archive_grows(release):
    """The instances of an earlier release complete on the new brokers, after the original one has left."""
    with stopped_cluster(3, 1, 2, 1) as cluster:
        first, second, third = cluster.brokers
        released.unpack(release, cluster.folder)
        expected = json.loads((cluster.folder / "expected.json").read_text())
        first.data, cluster.flags_of[0] = cluster.folder / "data", ["--accept-peers"]
        first.start()
        cluster.until_led()
        start_joiners(first, [second, third])
        change = ["cluster", "change", "--add", "1,2", "--remove", 0, "--replication-factor", 2]
        refused(first, "cluster upgrade --finish", *change)
        succeeds(first, "cluster", "upgrade", "--finish")
        succeeds(first, *change)
        first.terminate()
        cluster.until_led()
        client = released.ArchivedBroker(cluster.folder / "nothing")
        client.grpc, client.http = second.grpc, second.http
        released.finish_instances(client, expected["instances"])


for release in ("0.1", "0.2"):
    suite.check(f"a data directory of {release} grows")(lambda release=release: archive_grows(release))


@suite.check("a 2+2+1 cluster survives the loss of a zone, and its leaders return")
def zones():
    names = ["west", "west", "east", "east", "north"]
    with stopped_cluster(5, 5, 3, 3) as cluster:
        brokers = cluster.brokers
        for broker in brokers:
            cluster.flags_of[broker.node] = ["--zone", names[broker.node]]
            broker.start()
        witness = brokers[4]

        def is_spread():
            spread = all(len({names[node] for node in nodes}) == 3 for nodes in replicas_of(witness).values())
            return spread and not witness.get("/cluster")["moves"]

        def leader_zones():
            return {None if node is None else names[node] for node in witness.seen().values()}

        until("one replica in each zone", is_spread)
        refused(witness, "no broker is in the zone 'south'", "cluster", "change", "--prefer-zones", "south")
        succeeds(witness, *documented("zones.md", "cluster change --replication-factor"))
        plan = json.loads(witness.run(*documented("zones.md", "cluster plan"), "--json").stdout)["partitions"]
        for planned, actual in zip(plan, witness.get("/cluster")["partitions"], strict=True):
            expect([planned["leader"], *planned["followers"]] == actual["replicas"], (planned, actual))
            expect(planned["survives"] == actual["survives"] == {"brokers": 2, "criticalZones": []}, actual)
        expect(witness.run("cluster", "status").stdout.count("2 broker(s) or any zone") == 3, "the status")
        until("leaders in the west", lambda: leader_zones() == {"west"})

        load = Load(cluster, 6, brokers=brokers[2:], rate=20)
        load.until_it_works()
        for broker in brokers[:2]:
            broker.kill()
        until("leaders in the east", lambda: leader_zones() == {"east"})
        for partition in range(1, 4):
            eventually("a command", lambda partition=partition: witness.accepts(partition))
        results = [load.finish()]
        for broker in brokers[:2]:
            broker.start()
        until("leaders in the west again", lambda: leader_zones() == {"west"})
        return check_exactly_once(cluster, results, brokers)


if __name__ == "__main__":
    sys.exit(suite.main())
