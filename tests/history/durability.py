"""The history and the audit log outlive replaced disks, moved partitions and a restore.

  python -m tests.history.durability [WORD...]
"""

import shutil
import sys

from tests.harness import PROCESSES, TIMEOUT_SECONDS, Cluster, Suite, add_user, eventually, expect, same
from tests.history.files import files_with

suite = Suite("history durability")
ENTITIES = ["process-definitions", "process-instances", "element-instances", "variables", "jobs"]
PARTITIONS = 2


def new_cluster(**options):
    """The log is compacted early, so that it cannot restore a history. The audit log needs a login."""
    cluster = Cluster(partitions=PARTITIONS, flags=["--snapshot-log-bytes", 65536, "--log-retention-bytes", 0], **options)
    users = cluster.directory / "users.toml"
    add_user(users, "root", "--role", "admin")
    for broker in cluster.brokers:
        broker.flags += ["--auth", "basic", "--users-file", users, "--backup-store", f"file://{cluster.directory}/store"]
        broker.log_in("root")
    return cluster


def work(brokers, count):
    """Starts instances, cancels most of them, and then fills the log."""
    for number in range(count):
        broker = brokers[number % len(brokers)]
        key = broker.create("one_task", {"n": number, "type": "work"})
        if number % 4:
            broker.post(f"process-instances/{key}/cancellation", {})
    for number in range(1_000):
        filler = {"name": "filler", "correlationKey": str(number), "variables": {"x": "x" * 500_000}}
        brokers[0].post("messages/publication", filler)
        if number % 10 == 0 and all(map(has_compacted, brokers)):
            return
    raise AssertionError("the log is not compacted")


def erase(cluster):
    """Deletes an instance, and waits until no replica's files have its variable."""
    first, secret = cluster.brokers[0], "Erika Erased"
    created = first.post("process-instances", {"processDefinitionId": "one_task", "variables": {"name": secret, "type": "work"}})
    first.post(f"process-instances/{created['processInstanceKey']}/cancellation", {})
    eventually("three copies", lambda: all(files_with(broker.data_dir, secret) for broker in cluster.brokers))
    first.post(f"process-instances/{created['processInstanceKey']}/deletion", {})
    eventually("the erasure", lambda: not any(files_with(broker.data_dir, secret) for broker in cluster.brokers))


def has_compacted(broker):
    local = [row["partition"] for row in broker.get("/cluster")["partitions"] if broker.node in row["replicas"]]
    return all(next(broker.records(partition=partition), {}).get("position") != 1 for partition in local)


def everything(broker):
    """All items, and the audit entries of the instances."""

    def complete(entity, filter):
        response = broker.post(f"{entity}/search", {"filter": filter, "page": {"limit": 10_000}})
        expect(response["page"].get("completeSince") is None, f"{entity}: {response['page']}")
        return not {"incompletePartitions", "missingPartitions", "missingBrokers"} & set(response["page"]) and response["items"]

    filters = dict.fromkeys(ENTITIES) | {"audit-logs": {"entityType": "PROCESS_INSTANCE"}}
    return {name: eventually(name, lambda name=name: complete(name, filters[name])) for name in filters}


def check(cluster, expected, when):
    """Each broker leads all partitions in turn."""
    for broker in cluster.brokers:
        for partition in range(1, PARTITIONS + 1):
            cluster.transfer(partition, broker)
        for name, items in everything(broker).items():
            expect(items == expected[name], f"{when}, on broker {broker.node}: {len(items)} of {len(expected[name])} {name}")


@suite.check("all disks are replaced one after another, and then the cluster is restored")
def replaced():
    with new_cluster() as cluster:
        first = cluster.brokers[0]
        first.run("deploy", PROCESSES / "one_task.bpmn")
        erase(cluster)
        work(cluster.brokers, 60)
        expected = everything(first)
        expect(len(expected["process-instances"]) == 60 and len(expected["audit-logs"]) >= 45, len(expected["audit-logs"]))
        for broker in cluster.brokers:
            everything(broker)
            broker.kill()
            shutil.rmtree(broker.data_dir)
            broker.start()
            broker.run("status", "--wait", TIMEOUT_SECONDS)
            expect(broker.log_lines("copying the history from"), f"the log sufficed for broker {broker.node}")
            check(cluster, expected, f"after disk {broker.node}")
            same(broker.metric("tidemill_sink_skipped_records_total"), 0)
            same(broker.log_lines("before the sink read them"), [])
        first.run("backup", "create", 1)
        first.run("backup", "verify", 1, "--backup-store", f"file://{cluster.directory}/store")
        first.post("process-instances", {"processDefinitionId": "one_task"})
        for broker in cluster.brokers:
            broker.kill()
            shutil.rmtree(broker.data_dir)
            broker.run("backup", "restore", 1, "--backup-store", f"file://{cluster.directory}/store",
                       "--data-dir", broker.data_dir, "--node-id", broker.node)
        cluster.start()
        first.run("status", "--wait", TIMEOUT_SECONDS)
        check(cluster, expected, "after the restore")


@suite.check("records count as skipped if no replica has their history")
def skipped():
    with new_cluster(start=False) as cluster:
        first = cluster.brokers[0]
        for broker in cluster.brokers:
            broker.flags += ["--history", "off"]
        cluster.start()
        cluster.wait_until_healthy()
        first.run("deploy", PROCESSES / "one_task.bpmn")
        work(cluster.brokers, 4)
        for broker in cluster.brokers:
            broker.stop()
            broker.flags[-1] = "full"
        cluster.start()
        for broker in cluster.brokers:
            eventually("the gap", lambda broker=broker: broker.metric("tidemill_sink_skipped_records_total") > 0)
            expect(broker.log_lines("before the sink read them"), "the gap is not logged")


@suite.check("the only replica of a history moves with its partition")
def moved():
    with new_cluster(initial_size=2, replicas=1) as cluster:
        first, leaving, joining = cluster.brokers
        first.run("deploy", PROCESSES / "one_task.bpmn")
        work([first, leaving], 40)
        expected = everything(first)
        joining.start()
        first.run("cluster", "add-node", "--node", 2)
        first.run("cluster", "remove-node", "--node", 1)
        leaving.kill()
        expect(first.log_lines("copying the history from") + joining.log_lines("copying the history from"), "the log sufficed")
        expect(everything(joining) == expected, "the results differ")


if __name__ == "__main__":
    sys.exit(suite.main())
