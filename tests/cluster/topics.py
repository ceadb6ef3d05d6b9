"""Topics on three brokers as processes on loopback, with one copy of the catalog only.

  python -m tests.cluster.topics

Brokers have 2, 1 and 2 shards; the default topic has two partitions with one copy each, so that one broker holds
nothing of it and hears of topics from the others. Checked: a topic created at that broker is known and led
everywhere, with replicas where they belong; load in it is done exactly once; a broker that was down at a creation
makes up for it, with the same records as the others; kills keep everything; repetition creates nothing more; what
three brokers cannot hold is refused. Exit code 0 only when all held.
"""

import json

from tests.harness import PROCESSES, Cluster, eventually

# Replicas must find each other although the brokers assign them to different shards.
SHARDS = [2, 1, 2]
PROCESS = PROCESSES / "straight.bpmn"


def topics(broker):
    return {topic["name"]: topic["partitions"] for topic in broker.json("topic", "list")["items"]}


def records(broker, topic, partition):
    return broker.run("records", "--topic", topic, "--partition", partition).stdout.splitlines()


def led(brokers, partitions):
    """Whether these brokers agree on a leader of each of the partitions."""
    told = []
    for broker in brokers:
        rows = broker.json("cluster", "status")["partitions"]
        told.append({row["partition"]: row["leader"] for row in rows if row["partition"] in partitions})
    return all(view == told[0] and len(view) == len(partitions) and None not in view.values() for view in told)


def check_load(brokers, topic):
    addresses = ",".join(broker.grpc for broker in brokers)
    done = brokers[0].run("load", "--address", addresses, "--topic", topic, "--duration", 3, "--warmup", 1,
                          "--concurrency", 8, "--quiet", "--output=json")
    ledger = json.loads(done.stdout)["data"]["ledger"]
    assert ledger["acknowledged"] > 0, f"nothing acknowledged: {ledger}"
    return ledger["acknowledged"]


def same_records(brokers, topic, partitions):
    for partition in partitions:
        def alike(partition=partition):
            copies = [records(broker, topic, partition) for broker in brokers]
            return copies[0] and all(copy == copies[0] for copy in copies)
        eventually(f"the same records of partition {partition} everywhere", alike)


def check(brokers):
    first, second, third = brokers
    eventually("a broker without a copy of the catalog sees it led",
               lambda: topics(third) and led(brokers, {1, 2}))
    create = ["topic", "create", "orders", "--partitions", 3, "--replication-factor", 3]
    created = third.json(*create)["partitions"]
    assert created == [3, 4, 5], created
    eventually("all know it", lambda: all(topics(broker).get("orders") == created for broker in brokers))
    eventually("all its partitions are led", lambda: led(brokers, set(created)))
    replicas = {row["partition"]: row["replicas"] for row in first.json("cluster", "status")["partitions"]}
    assert replicas == {1: [0], 2: [1], 3: [2, 0, 1], 4: [0, 1, 2], 5: [1, 2, 0]}, replicas
    print(f"created; {check_load(brokers, 'orders')} instances of load acknowledged and done once", flush=True)
    same_records(brokers, "orders", created)

    # Not one of those that a group waits for when it is founded.
    third.stop()
    late = first.json("topic", "create", "late", "--partitions", 2, "--replication-factor", 3)["partitions"]
    assert late == [6, 7], late
    first.run("deploy", PROCESS, "--topic", "late")
    third.start()
    eventually("the one that was down knows it", lambda: topics(third).get("late") == late)
    same_records(brokers, "late", late)
    print("a broker that was down at a creation has made up for it", flush=True)

    for victim in (first, third):
        victim.kill()
        victim.start()
    everything = set(range(1, 8))
    eventually("all is led after kills", lambda: all(topics(broker).get("late") == late for broker in brokers)
               and led(brokers, everything))
    assert second.json(*create)["partitions"] == created
    for words, told in [(["late", "--partitions", 3], "is there with 2"), (["more", "--replication-factor", 4], "but was 4")]:
        second.fails(told, "topic", "create", *words)
    print(f"killed and back; {check_load(brokers, 'late')} instances of load acknowledged and done once", flush=True)
    same_records(brokers, "late", late)


if __name__ == "__main__":
    cluster = Cluster(partitions=2, replicas=1)
    for member, count in zip(cluster.brokers, SHARDS):
        member.flags = ["--shards", count]
    with cluster:
        check(cluster.brokers)
