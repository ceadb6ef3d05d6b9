"""Histories that have lost instances which their logs cannot restore, and the reports of that.

  python -m tests.history.losses [WORD...]
"""

import shutil
import sys

from tests.cluster.metadata import wait_for_problems
from tests.harness import PROCESSES, TIMEOUT_SECONDS, Broker, Cluster, Suite, contains, eventually, expect, same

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
        for broker in cluster.brokers:
            wait_for_problems(broker)


def restart(broker, change=lambda: None):
    broker.stop()
    change()
    broker.start()


def expect_no_loss(broker):
    """A search waits for the history, and an acknowledgement lists what was found."""
    finished(broker)
    restart(broker)
    finished(broker)
    same((broker.json("cluster", "acknowledge-loss")["acknowledged"], broker.health()["problems"]), ([], []))


def acknowledge(broker, text):
    wait_for_problems(broker, "history-loss")
    broker.fails([text, "acknowledge-loss"], "status")
    restart(broker)
    wait_for_problems(broker, "history-loss")
    contains(broker.run("cluster", "acknowledge-loss").stdout, text)
    broker.run("status")
    expect_no_loss(broker)


@suite.check("each lost file is a problem until it is acknowledged")
def lost_files():
    with Broker(**OPTIONS, standalone=True) as broker:
        fill([broker])
        folder = broker.data_dir / "history/1"
        for lose in (segment(broker, 1).unlink, (folder / "open.db").unlink, lambda: shutil.rmtree(folder)):
            restart(broker, lose)
            acknowledge(broker, "has a gap or a corrupt file")


@suite.check("a history that is turned on later, or again, has no loss")
def turned_on():
    with Broker(**OPTIONS, standalone=True, start=False) as broker:
        flags = broker.flags
        for _ in range(2):
            broker.flags = [*flags, "--history", "off"]
            broker.start()
            broker.run("deploy", PROCESSES / "one_task.bpmn")
            broker.create("one_task", {"type": "work"})
            compact([broker])
            broker.flags = [*flags, "--history", "full"]
            restart(broker)
            expect(broker.search_page("process-instances", {})["page"]["completeSince"], "there is no gap")
            expect_no_loss(broker)
            eventually("the end of the exception", lambda: not (broker.data_dir / "history/off").exists())
            broker.stop()


@suite.check("a history that is ahead of its log is a problem")
def ahead():
    with Broker(partitions=1, standalone=True) as broker:
        broker.run("deploy", PROCESSES / "one_task.bpmn")
        earlier = broker.directory / "earlier"
        restart(broker, lambda: shutil.copytree(broker.data_dir, earlier, ignore=shutil.ignore_patterns("history")))
        for _ in range(20):
            broker.create("one_task", {"type": "work"})
        same(len(broker.search("process-instances")), 20)
        broker.stop()
        shutil.move(broker.data_dir / "history", earlier)
        shutil.rmtree(broker.data_dir)
        earlier.rename(broker.data_dir)
        broker.start()
        acknowledge(broker, "was ahead of the log")


@suite.check("all brokers report a loss that no replica can repair, but not a log that is copied again")
def shared_loss():
    with Cluster(**OPTIONS) as cluster:
        keys = fill(cluster.brokers)
        first, second, third = cluster.brokers
        restart(third, lambda: shutil.rmtree(third.data_dir / "partitions/1"))
        first.run("status", "--wait", TIMEOUT_SECONDS)
        cluster.transfer(1, third)
        same((finished(third), third.json("cluster", "acknowledge-loss")["acknowledged"]), (sorted(keys), []))
        for broker in cluster.brokers:
            broker.stop()
        for broker in cluster.brokers:
            segment(broker, 1).unlink()
        cluster.start()
        for broker in cluster.brokers:
            wait_for_problems(broker, "history-loss")

        def is_acknowledged():
            second.run("cluster", "acknowledge-loss")
            return not any(it.health()["problems"] for it in cluster.brokers)

        eventually("the end of the reports", is_acknowledged)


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
        wait_for_problems(former, "leftover-history", "history-loss")
        former.run("cluster", "acknowledge-loss")
        shutil.rmtree(former.data_dir / "history/1")
        wait_for_problems(former)


if __name__ == "__main__":
    sys.exit(suite.main())
