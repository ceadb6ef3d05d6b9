"""Health covers all topics, and leadership leaves a broker whose disk is full.

Usage: python -m tests.cluster.health [WORD...]. The full disk needs root and loop devices.
"""

import sys

from tests.broker.small_disk import SmallDisk
from tests.harness import TIMEOUT_SECONDS, Cluster, Suite, contains, eventually, expect

suite = Suite("health")


@suite.check("status and /health cover all topics")
def all_topics():
    with Cluster(partitions=1, replicas=1) as cluster:
        first = cluster.leader()
        first.run("topic", "create", "single", "--partitions", 3, "--replication-factor", 1)
        first.run("topic", "create", "triple", "--replication-factor", 3)
        contains(first.run("status", "--wait", TIMEOUT_SECONDS).stdout, "triple")
        status = first.json("status")
        replicas = [(topic["name"], len(topic["partitions"])) for topic in status["topics"]]
        expect(replicas == [("default", 1), ("single", 3), ("triple", 3)], status)
        expect([replica["partition"] for replica in status["partitions"]] == [1], status)
        first.run("status", "--topic", "triple")

        victim = cluster.others(first)[0]
        victim.kill()
        complaints = ["topic single: 1 of 3 partitions", "topic triple: fewer than 3 replicas"]

        def names_both_topics():
            done = first.run("status", check=False)
            return done.returncode != 0 and all(complaint in done.stderr for complaint in complaints)

        eventually("a failure of status", names_both_topics)
        health = first.get("/health")
        expect(health["status"] == "DEGRADED" and health["partitions_without_leader"], health)
        first.run("status", "--topic", "default")
        victim.start()
        victim.run("status", "--wait", TIMEOUT_SECONDS)


@suite.check("a broker with a full disk hands over and cannot take over until it has space")
def full_disk():
    with SmallDisk() as disk, Cluster(partitions=1, start=False) as cluster:
        full, other = cluster.brokers[:2]
        full.data_dir = disk.path / "data"
        cluster.start()
        cluster.wait_until_healthy()
        other.run("topic", "create", "second")
        transfers = [["cluster", "transfer", "--partition", partition, "--to", 0] for partition in (1, 2)]
        for transfer in transfers:
            other.run(*transfer)
        disk.ballast(leave_bytes=16 << 20)
        eventually("the report", lambda: other.get("/health")["brokers_with_full_disk"] == [0])
        eventually("the transfer of leadership", lambda: 0 not in cluster.wait_for_leaders().values())
        for topic in ["default", "second"]:
            full.run("publish", "probe", "--correlation-key", "a", "--topic", topic)
        expect(other.get("/health")["status"] == "DEGRADED", "the full disk is not reported")
        expect("disk of broker 0 is nearly full" in other.run("status", check=False).stderr, "status has no warning")
        for broker in (full, other):
            expect("nearly full" in broker.run(*transfers[0], check=False).stderr, "the transfer was not refused")
        other.run("cluster", "rebalance")
        expect(0 not in cluster.wait_for_leaders().values(), "rebalance chose the broker with the full disk")
        disk.clear()
        cluster.wait_until_healthy()
        for transfer in transfers:
            other.run(*transfer)


if __name__ == "__main__":
    sys.exit(suite.main())
