"""The options that an orchestrator uses: a stop that waits for the quorum, and a change to a number of brokers.

  python -m tests.cluster.orchestration [WORD...]
"""

import sys

from tests.harness import PROCESSES, TIMEOUT_SECONDS, Cluster, Suite, contains, eventually, expect, same

suite = Suite("orchestration")


@suite.check("a broker delays its stop only while that saves a quorum, and at most for its patience")
def patience():
    def ask_to_stop(broker):
        broker.process.terminate()
        eventually("the delay", lambda: broker.log_lines("delaying the shutdown"))

    with Cluster(partitions=2, flags=["--stop-patience-seconds", 3600]) as cluster:
        first, second, third = cluster.brokers
        cluster.wait_until_healthy()
        first.run("deploy", PROCESSES / "one_task.bpmn")
        third.stop()
        cluster.wait_for_leaders([first, second])
        ask_to_stop(second)
        key = second.create("one_task", {"type": "work"})
        third.flags = ["--stop-patience-seconds", 1]
        third.start()
        same(second.process.wait(TIMEOUT_SECONDS), 0)
        cluster.wait_for_leaders([first, third])
        expect(eventually("the instance", lambda: third.is_active(key), retry_on={"UNAVAILABLE": ""}), "the instance is lost")
        ask_to_stop(third)
        same((third.process.wait(TIMEOUT_SECONDS), len(third.log_lines("lose their quorum"))), (0, 1))
        first.stop()


@suite.check("`--brokers` grows and shrinks a cluster, and can be repeated")
def counts():
    with Cluster(initial_size=2, partitions=2, replicas=1) as cluster:
        first = cluster.brokers[0]
        cluster.start(cluster.brokers[2:])
        for count in (3, 3, 1, 1, 2):
            first.run("cluster", "change", "--brokers", count)
            same([it["nodeId"] for it in first.get("/cluster")["brokers"] if it["member"]], list(range(count)))
        first.fails("not reachable", "cluster", "change", "--brokers", 4)
        first.fails("--brokers", "cluster", "change", "--brokers", 0, code=2)
        for body in ({"brokerCount": 0}, {"brokerCount": 2**32 - 1}, {"brokerCount": 2, "remove": [1]}):
            contains(str(first.call("POST", "/cluster/change", body, 409)), "brokerCount must be")


@suite.check("`--min-replication-factor` raises each topic that is below it, and lowers none")
def minimum_factor():
    def factors_after(*words):
        first.run("cluster", "change", "--min-replication-factor", *words)
        return [len(it["replicas"]) for it in first.get("/cluster")["partitions"]]

    with Cluster(partitions=1, replicas=1) as cluster:
        first = cluster.brokers[0]
        cluster.wait_until_healthy()
        first.run("topic", "create", "payments", "--partitions", 1, "--replication-factor", 3)
        same(factors_after(2, "--topic", "payments"), [1, 3])
        same(factors_after(2), [2, 3])
        first.run("topic", "create", "scratch", "--partitions", 1, "--replication-factor", 1)
        same(factors_after(1), [2, 3, 1])
        same(factors_after(2), [2, 3, 2])
        same(factors_after(3, "--topic", "default"), [3, 3, 2])
        first.fails("must be between", "cluster", "change", "--min-replication-factor", 0)
        first.fails("fewer than the replication factor", "cluster", "change", "--min-replication-factor", 4)
        contains(str(first.call("POST", "/cluster/change", {"replicationFactor": 1, "minReplicationFactor": 2}, 409)), "combined")


if __name__ == "__main__":
    sys.exit(suite.main())
