"""Replicas that have lost segments which their logs cannot restore.

  python -m tests.history.losses [WORD...]
"""

import shutil
import sys

from tests.cluster.metadata import wait_for_problems
from tests.harness import PROCESSES, Broker, Cluster, Suite, eventually, expect, same

suite = Suite("history losses")
OPTIONS = {
    "partitions": 1, "flags": ["--snapshot-log-bytes", "1MiB", "--log-retention-bytes", "1MiB"], "environment": {"TEST_TINY_HISTORY": "1"},
}


def segment(broker, number):
    return broker.data_dir / f"history/1/ended/{number:06}.seg"


def fill(brokers):
    """Returns the keys of finished instances that fill several segments. The logs no longer have them."""
    first, keys = brokers[0], []
    first.run("deploy", PROCESSES / "one_task.bpmn")
    while not segment(first, 5).exists():
        keys.append(first.create("one_task", {"type": "work", "note": "x" * 3_000}))
        first.post(f"process-instances/{keys[-1]}/cancellation")
        first.search("process-instances", processInstanceKey=keys[-1])
    compact(brokers)
    return keys


def compact(brokers):
    def is_compacted():
        brokers[0].create("one_task", {"type": "work", "text": "x" * 500_000})
        return all(next(it.records())["position"] > last for it in brokers)

    last = max(record["position"] for record in brokers[0].records())
    eventually("the compaction", is_compacted, pause=0.1)


def finished(broker):
    return sorted(it["processInstanceKey"] for it in broker.search("process-instances", state="TERMINATED"))


@suite.check("replicas with different losses repair each other")
def different_losses():
    with Cluster(**OPTIONS) as cluster:
        keys = fill(cluster.brokers)
        for number, broker in enumerate(cluster.brokers):
            broker.stop()
            segment(broker, number + 1).unlink()
        cluster.start()
        for number, broker in enumerate(cluster.brokers):
            eventually("the repair", segment(broker, number + 1).exists)
            cluster.wait_until_healthy()
            cluster.transfer(1, broker)
            same((finished(broker), broker.search_page("process-instances", {})["page"]["completeSince"]), (sorted(keys), None))


@suite.check("a deletion of an instance that is only in a quarantined file responds with 404, and removes the file")
def quarantined():
    with Broker(**OPTIONS) as broker:
        keys = fill([broker])
        broker.stop()
        segment(broker, 0).write_bytes(segment(broker, 0).read_bytes()[:200])
        broker.start()
        damaged = segment(broker, 0).with_suffix(".seg.damaged")
        eventually("the loss", lambda: not broker.search_page("process-instances", {})["page"].get("incompletePartitions"))
        expect(damaged.exists() and keys[0] not in finished(broker), "the segment is not quarantined")
        broker.post(f"process-instances/{keys[0]}/deletion", status=404)
        eventually("the erasure", lambda: not damaged.exists())


@suite.check("a history that has moved away is kept and reported while its replicas lack a part of it")
def leftover():
    with Cluster(2, replicas=1, **OPTIONS) as cluster:
        owner, former = cluster.brokers
        fill([owner])
        owner.stop()
        shutil.copytree(owner.data_dir / "history/1", cluster.directory / "earlier")
        owner.start()
        cluster.wait_until_healthy()
        compact([owner])
        owner.stop()
        segment(owner, 1).unlink()
        owner.start()
        eventually("the loss", lambda: owner.log_lines("is lost"))
        shutil.move(cluster.directory / "earlier", former.data_dir / "history/1")
        wait_for_problems(former, "leftover-history")
        shutil.rmtree(former.data_dir / "history/1")
        wait_for_problems(former)


if __name__ == "__main__":
    sys.exit(suite.main())
