"""A cluster that gets other brokers while it is under load: one more, then one less."""

import time

from tests.cluster.load import Load
from tests.cluster.records import ExactlyOnce
from tests.harness import eventually


def members_of(broker):
    return [it["nodeId"] for it in broker.get("/cluster")["brokers"] if it["member"]]


def replicas_of(broker):
    return {it["partition"]: it["replicas"] for it in broker.get("/cluster")["partitions"]}


def grow(cluster, options):
    """Three brokers get a fourth, during which the catalog's leader is killed; then the first one leaves."""
    cluster.wait_for_leaders()
    first, second, third, fourth = cluster.brokers
    second.fails("add another broker first", "cluster", "remove-node", "--node", 0)
    second.fails("broker 9 is not a member", "cluster", "remove-node", "--node", 9)
    second.fails("is not reachable; start it with --join", "cluster", "add-node", "--node", 3)
    load = Load(cluster, options.seconds, brokers=[second, third])
    fourth.start()
    alive = [{"nodeId": 3, "state": "ALIVE", "member": False}]

    def seen():
        return [{key: it[key] for key in alive[0]} for it in second.get("/cluster")["brokers"] if it["nodeId"] == 3]
    eventually("the fourth broker is heard of", lambda: seen() == alive)
    began = time.monotonic()
    second.run("cluster", "add-node", "--node", 3, "--no-wait")
    victim = cluster.brokers[second.leaders()[1]]
    victim.kill()
    victim.start()
    cluster.wait_for_leaders()
    # The same command waits for the remaining moves.
    third.run("cluster", "add-node", "--node", 3)
    added = time.monotonic() - began
    assert members_of(third) == [0, 1, 2, 3]
    assert replicas_of(third) == {1: [0, 1, 2], 2: [1, 2, 3], 3: [2, 3, 0]}, third.get("/cluster")
    began = time.monotonic()
    second.run("cluster", "remove-node", "--node", 0, timeout=180)
    removed = time.monotonic() - began
    eventually("all know it", lambda: all(members_of(it) == [1, 2, 3] for it in (second, third, fourth)))
    assert replicas_of(fourth) == {1: [1, 2, 3], 2: [2, 3, 1], 3: [3, 1, 2]}, fourth.get("/cluster")
    first.stop()
    report, keys = load.finish()
    left = [second, third, fourth]
    cluster.wait_for_leaders(brokers=left)
    once = ExactlyOnce(cluster, reader=2, brokers=left)
    once.add_acknowledged(keys)
    told = once.check()
    fourth.kill()
    fourth.membership["--cluster-size"] = 4
    fourth.start()
    eventually("it is back", lambda: members_of(fourth) == [1, 2, 3])
    cluster.wait_for_leaders(brokers=left)
    assert fourth.log_lines("ignoring --cluster-size 4"), "it says that its flags are not what counts"
    # What was founded with other brokers than the cluster has now goes on with those that it has.
    later = ["topic", "create", "later", "--partitions", 2, "--replication-factor", 3]
    second.run(*later)
    cluster.partitions += 2
    assert replicas_of(second)[5] == [2, 3, 1]
    cluster.wait_for_leaders(brokers=left)
    errors = (report.get("ledger") or report).get("errors") or {}
    return (f"added in {added:.1f} s, with a kill in between, removed in {removed:.1f} s; {told}; "
            f"errors told to clients: {sum(errors.values())}")


def moves_of(broker):
    return {it["partition"]: it["lacks"] for it in broker.get("/cluster")["moves"]}


def stuck(cluster, _options):
    """A broker of four is lost for good, and partitions with two copies their majority: all others move all the same."""
    cluster.wait_for_leaders()
    first, *others = cluster.brokers
    lost, new = others[2:]
    new.start()
    pairs = ["topic", "create", "pairs", "--partitions", 4, "--replication-factor", 2]
    first.run(*pairs)
    cluster.partitions += 4
    cluster.wait_for_leaders()
    assert replicas_of(first)[4] == [3, 0] and replicas_of(first)[7] == [2, 3], first.get("/cluster")
    lost.kill()
    eventually("nobody leads without a majority", lambda: {it for it, led in first.leaders().items() if led is None} == {4, 7})
    assert first.get("/health")["partitions_without_leader"] == [4, 7] and first.get("/health/ready")["ready"]
    began = time.monotonic()
    first.run("cluster", "add-node", "--node", 4, "--no-wait")
    first.fails("partition 4 is waiting for a leader", "cluster", "remove-node", "--node", 3, "--wait-seconds", 30)
    eventually("all others have moved", lambda: moves_of(first) == {4: "a leader", 7: "a leader"})
    took = time.monotonic() - began
    replicas = replicas_of(first)
    assert [it for it, those in replicas.items() if 3 in those] == [4, 7], replicas
    for broker in (*others[:2], new):
        broker.kill()
    eventually("nobody leads", lambda: set(first.leaders().values()) == {None})

    def dead():
        return [it["leads"] for it in first.get("/cluster")["brokers"] if it["state"] == "DEAD"]
    eventually("the others are known to be dead", lambda: len(dead()) == 4)
    assert set(dead()) == {0} and first.get("/health")["status"] == "DEGRADED", first.get("/health")
    first.get("/health/ready", 503)
    return f"five of seven partitions have left the lost broker after {took:.1f} s, two wait for a leader"
