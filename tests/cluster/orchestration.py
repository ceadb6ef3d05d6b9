"""The options that an orchestrator uses: a stop that waits for the quorum, and a change to a number of brokers.

  python -m tests.cluster.orchestration [WORD...]
"""

import sys

from tests.harness import PROCESSES, TIMEOUT_SECONDS, Cluster, Suite, eventually, expect, same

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
        for minimum in (2, 1):
            first.run("cluster", "change", "--min-replication-factor", minimum)
            same(first.get("/cluster")["replicationFactor"], 2)
        first.fails("not reachable", "cluster", "change", "--brokers", 4)
        first.fails("--brokers", "cluster", "change", "--brokers", 0, code=2)


if __name__ == "__main__":
    sys.exit(suite.main())
