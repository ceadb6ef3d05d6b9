#!/usr/bin/env python3
"""The history and the audit log outlive replaced disks, moved partitions and a restore.

  durability.py [WORD...]
"""

import json
import pathlib
import shutil
import sys
import tempfile
import urllib.error
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "broker"))

import audits
from checks import Suite, eventually, expect
from cluster import Cluster
from common import PATIENCE_SECONDS, ROOT, TIDEMILL
from lifecycle import files_with
from networks import Loopback

suite = Suite("history durability")
ENTITIES = ["process-definitions", "process-instances", "element-instances", "variables", "jobs"]
PARTITIONS = 2


def new_cluster(folder, **options):
    """The log is compacted early, so that it cannot restore a history."""
    flags = ["--history", "full", "--snapshot-log-bytes", 65536, "--log-retention-bytes", 0]
    flags += ["--auth", "basic", "--users-file", audits.users(TIDEMILL, folder), "--backup-store", f"file://{folder}/store"]
    cluster = Cluster(folder, TIDEMILL, Loopback(), partitions=PARTITIONS, flags=flags, **options)
    cluster.headers = audits.login("root")
    cluster.environment = {"TIDEMILL_USER": "root", "TIDEMILL_PASSWORD": audits.PASSWORD}
    return cluster


def post(broker, path, body):
    status, response = audits.ask(broker, "root", "POST", path, body)
    expect(status < 300, f"{path}: {status} {response}")
    return response


def work(brokers, count):
    """Starts instances, cancels most of them, and then fills the log."""
    for number in range(count):
        broker = brokers[number % len(brokers)]
        key = post(broker, "process-instances", {"processDefinitionId": "one_task", "variables": {"n": number, "type": "work"}})["processInstanceKey"]
        if number % 4:
            post(broker, f"process-instances/{key}/cancellation", {})
    for number in range(1_000):
        filler = {"name": "filler", "correlationKey": str(number), "variables": {"x": "x" * 500_000}}
        post(brokers[0], "messages/publication", filler)
        if number % 10 == 0 and all(map(has_compacted, brokers)):
            return
    raise AssertionError("the log is not compacted")


def erase(cluster):
    """Deletes an instance, and waits until no replica's files have its variable."""
    first, secret = cluster.brokers[0], "Erika Erased"
    created = post(first, "process-instances", {"processDefinitionId": "one_task", "variables": {"name": secret, "type": "work"}})
    post(first, f"process-instances/{created['processInstanceKey']}/cancellation", {})
    eventually("three copies", lambda: all(files_with(broker.data, secret) for broker in cluster.brokers))
    post(first, f"process-instances/{created['processInstanceKey']}/deletion", {})
    eventually("the erasure", lambda: not any(files_with(broker.data, secret) for broker in cluster.brokers))


def has_compacted(broker):
    def starts_at_1(partition):
        url = f"http://{broker.http}/records?partition={partition}&from=0&wait_ms=0"
        try:
            with urllib.request.urlopen(urllib.request.Request(url, headers=audits.login("root"))) as response:
                return json.loads(response.readline())["position"] == 1
        except urllib.error.HTTPError:
            # The partition is on another broker.
            return False

    return not any(map(starts_at_1, range(1, PARTITIONS + 1)))


def everything(broker):
    """All items, and the audit entries of the instances."""

    def complete(entity, filter):
        response = post(broker, f"{entity}/search", {"filter": filter, "page": {"limit": 10_000}})
        expect(response["page"].get("completeSince") is None, f"{entity}: {response['page']}")
        return not {"incompletePartitions", "missingPartitions", "missingBrokers"} & set(response["page"]) and response["items"]

    filters = dict.fromkeys(ENTITIES) | {"audit-logs": {"entityType": "PROCESS_INSTANCE"}}
    return {name: eventually(name, lambda name=name: complete(name, filters[name]), PATIENCE_SECONDS) for name in filters}


def check(cluster, expected, when):
    """Each broker leads all partitions in turn."""
    for broker in cluster.brokers:
        for partition in range(1, PARTITIONS + 1):
            eventually("the transfer", lambda broker=broker, partition=partition: leads(cluster, broker, partition))
        for name, items in everything(broker).items():
            expect(items == expected[name], f"{when}, on broker {broker.node}: {len(items)} of {len(expected[name])} {name}")


def leads(cluster, broker, partition):
    if cluster.until_led()[partition] == broker.node:
        return True
    broker.run("cluster", "transfer", "--partition", partition, "--to", broker.node, check=False)
    return False


@suite.check("all disks are replaced one after another, and then the cluster is restored")
def replaced():
    with tempfile.TemporaryDirectory(prefix="tidemill-history-") as folder, new_cluster(pathlib.Path(folder)) as cluster:
        first = cluster.brokers[0]
        first.run("deploy", ROOT / "tests" / "processes" / "one_task.bpmn")
        erase(cluster)
        work(cluster.brokers, 60)
        expected = everything(first)
        expect(len(expected["process-instances"]) == 60 and len(expected["audit-logs"]) >= 45, len(expected["audit-logs"]))
        for broker in cluster.brokers:
            everything(broker)
            broker.kill()
            shutil.rmtree(broker.data)
            broker.start()
            broker.run("status", "--wait", PATIENCE_SECONDS)
            expect(broker.log_lines("copying the history from"), f"the log sufficed for broker {broker.node}")
            check(cluster, expected, f"after disk {broker.node}")
        first.run("backup", "create", 1)
        first.run("backup", "verify", 1, "--backup-store", f"file://{folder}/store")
        post(first, "process-instances", {"processDefinitionId": "one_task"})
        for broker in cluster.brokers:
            broker.kill()
            shutil.rmtree(broker.data)
            broker.run("backup", "restore", 1, "--backup-store", f"file://{folder}/store", "--data-dir", broker.data, "--node-id", broker.node)
        for broker in cluster.brokers:
            broker.start()
        first.run("status", "--wait", PATIENCE_SECONDS)
        check(cluster, expected, "after the restore")


@suite.check("the only replica of a history moves with its partition")
def moved():
    with tempfile.TemporaryDirectory(prefix="tidemill-history-") as folder:
        cluster = new_cluster(pathlib.Path(folder), size=3, replicas=1, first=2)
        cluster.founders, cluster.flags_of = 2, {2: ["--join"]}
        with cluster:
            first, leaving, joining = cluster.brokers
            first.run("deploy", ROOT / "tests" / "processes" / "one_task.bpmn")
            work([first, leaving], 40)
            expected = everything(first)
            joining.start()
            eventually("the new broker", lambda: first.run("cluster", "add-node", "--node", 2, check=False).returncode == 0)
            first.run("cluster", "remove-node", "--node", 1)
            leaving.kill()
            expect(first.log_lines("copying the history from") + joining.log_lines("copying the history from"), "the log sufficed")
            expect(everything(joining) == expected, "the results differ")


if __name__ == "__main__":
    sys.exit(suite.main())
