"""Real brokers cancel changes of the cluster that cannot finish.

  python -m tests.cluster.cancellation [WORD...]
"""

import sys

from tests.cluster.members import members_of, moves_of, replicas_of
from tests.cluster.partitions import MESSAGE_WAIT, Orders
from tests.harness import Cluster, Suite, contains, eventually, retry, same, temporary_directory

suite = Suite("cancellation")
CANCEL = ["cluster", "change", "--cancel"]
NOTHING = "there is nothing to cancel"


def wait_until_alive(broker, other):
    def states():
        return {it["nodeId"]: it["state"] for it in broker.get("/cluster")["brokers"]}

    eventually(f"broker {other.node} to be alive", lambda: states().get(other.node) == "ALIVE")


def change_and_kill(broker, absent, change):
    """Starts a change that needs `absent`, which is killed before it can take part."""

    def attempt():
        absent.resume()
        wait_until_alive(broker, absent)
        # Gossip reports the broker as alive for a moment longer. A request that misses that moment has no effect.
        absent.pause()
        broker.post("/cluster/change", change)

    retry({"HTTP 409": "is not reachable"}, attempt)
    absent.kill()


def wait_for_stage(broker, stage):
    def stages():
        return {it["stage"] for it in broker.get("/cluster")["growing"]}

    eventually(lambda: f"the stage {stage}, with {stages()}", lambda: stages() == {stage})


@suite.check("a change that waits for a dead broker is cancelled once, and a finished one stays")
def dead_broker():
    with Cluster(4, initial_size=3) as cluster:
        first, second, third, fourth = cluster.brokers
        contains(first.run(*CANCEL).stdout, NOTHING)
        first.fails("cannot be used with", *CANCEL, "--add", 3, code=2)
        first.fails("does not exist", *CANCEL, "--topic", "missing")
        first.run("deploy", MESSAGE_WAIT)
        orders, before = Orders(first), replicas_of(first)
        orders.add(20)

        fourth.start()
        change_and_kill(first, fourth, {"add": [3], "replicationFactor": 4})
        eventually("a move that waits for the broker", lambda: "broker 3" in moves_of(second).values())
        plan = second.json(*CANCEL, "--dry-run")
        same((plan["cancelled"], plan["brokers"], members_of(second)), (True, [0, 1, 2], [0, 1, 2, 3]))

        same(second.json(*CANCEL, "--no-wait")["cancelled"], True)
        same(second.json(*CANCEL)["cancelled"], False)
        for broker in (first, second, third):
            eventually("the previous placement", lambda it=broker: replicas_of(it) == before and not moves_of(it))
        same(members_of(third), [0, 1, 2])
        cluster.wait_until_healthy()
        contains(third.run(*CANCEL).stdout, NOTHING)

        fourth.start()
        first.run("cluster", "change", "--add", 3)
        contains(first.run(*CANCEL).stdout, NOTHING)
        same(members_of(first), [0, 1, 2, 3])
        return orders.check(cluster)


@suite.check("a growth is cancelled in each stage before messages move, and the topic can grow again")
def growth():
    with temporary_directory() as store, Cluster(partitions=2, replicas=1, flags=["--backup-store", f"file://{store}"]) as cluster:
        # The first two brokers have one partition each, and partition `p` is created on broker `(p - 1) % 3`.
        first, second, third = cluster.brokers
        first.run("deploy", MESSAGE_WAIT)
        orders = Orders(first)
        orders.add(40)

        def announce_without_second():
            """Adds a partition on the third broker. A temporary topic takes the two numbers before it."""
            first.run("topic", "create", "gap", "--partitions", 2)
            first.run("topic", "delete", "gap", "--yes")
            second.stop()
            first.run("cluster", "change", "--partitions", 3, "--no-wait")
            wait_for_stage(first, "ANNOUNCING")

        def copy_without_third():
            announce_without_second()
            third.stop()
            second.start()
            wait_for_stage(first, "COPYING")

        def cancel_and_check(number, absent):
            added = [it["partition"] for it in first.get("/cluster")["growing"]]
            same(first.json(*CANCEL, "--dry-run")["removedPartitions"], added)
            same(first.json(*CANCEL)["removedPartitions"], added)
            contains(first.run(*CANCEL).stdout, NOTHING)
            absent.start()
            cluster.wait_until_healthy()
            for broker in cluster.brokers:
                eventually("the previous partitions", lambda it=broker: it.topics()["default"] == [1, 2])
                paths = [broker.data_dir / "partitions" / str(partition) for partition in added]
                eventually("the removal of the files", lambda paths=paths: not any(path.exists() for path in paths))
            first.post("cluster-variables/global", {"name": f"v{number}", "value": number})
            first.post("signals/broadcast", {"signalName": "unused"})
            first.run("backup", "create", number)
            orders.add(10)

        change_and_kill(first, third, {"partitions": 3})
        wait_for_stage(first, "CREATING")
        cancel_and_check(1, third)
        announce_without_second()
        cancel_and_check(2, second)
        copy_without_third()
        cancel_and_check(3, third)

        copy_without_third()
        second.stop()
        third.start()
        wait_for_stage(first, "MOVING")
        first.fails(["cannot be cancelled", "MOVING"], *CANCEL)
        second.start()
        first.run("cluster", "change", "--partitions", 3)
        same(first.topics()["default"], [1, 2, 12])
        first.run("backup", "create", 4)
        return orders.check(cluster)


if __name__ == "__main__":
    sys.exit(suite.main())
