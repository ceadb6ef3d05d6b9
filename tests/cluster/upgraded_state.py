"""An upgrade from release 0.3 or later keeps sinks and their positions, users, backups and a running standby.

  python -m tests.cluster.upgraded_state OLD_BINARY [WORD...]
"""

import json
import shutil
import sys
import time
import tomllib

from tests.broker.standby import catch_up, command
from tests.cluster.metadata import SINGLE, wait_for_problems, wipe
from tests.cluster.upgrades import is_previous
from tests.harness import (
    OUTAGE,
    PROCESSES,
    TIDEMILL,
    Broker,
    Cluster,
    Suite,
    eventually,
    retry,
    same,
    temporary_directory,
)
from tests.released.released import finish_instances, unpack
from tests.sinks.exports import add, check_documents, expected_documents, statuses, wait_until_exported
from tests.sinks.targets import Receiver

suite = Suite("upgraded state")
PROCESS = PROCESSES / "one_task.bpmn"
USERS = {"ann": "--role admin"}


def upgrade_steps(cluster, old):
    """Replaces the brokers one at a time, or all at once for a release before 0.5. Yields when the cluster is healthy again."""
    for group in [[broker] for broker in cluster.brokers] if is_previous(old) else [cluster.brokers]:
        for broker in group:
            broker.stop()
            broker.binary = TIDEMILL
        cluster.start()
        cluster.wait_until_healthy()
        yield


@suite.check("sinks, users, backups and a standby survive the upgrade, a lost disk and a promotion")
def upgrade(old):
    keys = []

    def work():
        keys.append(retry(OUTAGE, first.create, PROCESS.stem, {"type": "work"}))
        wait_until_exported(first, "hook", 1)

    with temporary_directory() as directory:
        store, receiver = f"file://{directory}/store", Receiver(directory)
        flags = ["--sink-dir", directory, "--backup-store", store, "--backup-log"]
        standby = Broker(partitions=1, binary=old, users=USERS, flags=["--standby-of", store, "--sink-dir", directory, *SINGLE])
        with Cluster(partitions=1, binary=old, users=USERS, flags=flags) as cluster, standby:
            first, second, _ = cluster.brokers
            first.run("deploy", PROCESS)
            first.post("/users", {"name": "bob", "roles": ["reader"]}, (200, 201))
            add(first, "hook", receiver.settings() | {"on-lag": "backpressure"})
            first.run("backup", "create", 1)
            work()
            # Brokers share the position twice per second.
            time.sleep(2)
            exported = len(receiver.read())
            standby.stop()
            standby.binary = TIDEMILL
            standby.start()
            for _ in upgrade_steps(cluster, old):
                work()
            eventually("the import of the sink", lambda: any(it["value"].get("name") == "sinks" for it in first.records("METADATA")))
            wipe(second)
            second.start()
            cluster.wait_until_healthy()
            cluster.transfer(1, second)
            work()
            check_documents(receiver.read(), expected_documents(first.records()), deduplicates=False)
            same(receiver.read()[exported:].count(receiver.read()[0]), 0)
            first.run("backup", "verify", 1, "--backup-store", store)
            first.run("backup", "create", 2)
            catch_up([standby], backup_id=2)
            for broker in cluster.brokers:
                broker.kill()

            command([standby], "promote", "--force")
            same([key for key in keys if not standby.is_active(key)], [])
            same({user["name"] for user in standby.get("/users")["users"]}, {"ann", "bob"})
            key = int(standby.create(PROCESS.stem, {"type": "work"}))
            eventually(lambda: f"the export, with {statuses(standby, 'hook')}", lambda: any(it["key"] == key for it in receiver.read()))


@suite.check("masks survive an upgrade that omits their flag, and no problem is reported")
def masks(old):
    with Cluster(partitions=1, binary=old, flags=["--history-mask", "card"]) as cluster:
        first = cluster.brokers[0]
        first.run("deploy", PROCESS)
        for broker in cluster.brokers:
            broker.stop()
            broker.binary, broker.flags = TIDEMILL, []
            broker.start()
            cluster.wait_until_healthy()
            cluster.transfer(1, broker)
            retry(OUTAGE, broker.create, PROCESS.stem, {"type": "work", "card": "SECRET"})
            same({it["value"] for it in broker.search("variables") if it["name"] == "card"}, {'"***"'})
            same([it.health()["problems"] for it in cluster.brokers], [[]] * 3)


@suite.check("a cluster of 0.5 with an unfinished upgrade is refused, and can still finish it")
def unfinished(old):
    with Cluster(3, initial_size=1, partitions=2, binary=old, start=False) as cluster:
        first, second, third = cluster.brokers
        unpack("0.1", cluster.directory)
        first.data_dir, first.flags = cluster.directory / "data", ["--accept-peers"]
        cluster.start([first, second])
        cluster.wait_for_leaders()
        third.binary = TIDEMILL
        third.fails_to_start("tidemill cluster upgrade --finish")
        same(first.get("/cluster")["formats"]["inUse"], "0.1.0")
        first.run("cluster", "upgrade", "--finish")
        third.start()
        first.run("cluster", "change", "--add", "1,2", "--replication-factor", 3)
        finish_instances(third, json.loads((cluster.directory / "expected.json").read_text())["instances"])


@suite.check("brokers of 0.5 with an unfinished upgrade that start after an upgraded one are refused, and keep their formats")
def unreachable(old):
    with Cluster(3, initial_size=1, partitions=2, binary=old, start=False) as cluster:
        first, second, third = cluster.brokers
        unpack("0.1", cluster.directory)
        first.data_dir, first.flags = cluster.directory / "data", ["--accept-peers"]
        cluster.start()
        cluster.wait_for_leaders()
        eventually("the third broker", lambda: third.log_lines("joined an existing cluster"))
        for broker in cluster.brokers:
            broker.stop()
        third.binary = TIDEMILL
        third.start()
        cluster.start([first, second])
        eventually("the refusal", lambda: third.log_lines("refusing a broker that runs an older release"))
        time.sleep(3)
        same([it.get("/cluster")["formats"]["inUse"] for it in (first, second)], ["0.1.0"] * 2)
        # Without its peers, the upgraded broker cannot tell whether the cluster needs a login.
        third.get("/cluster", 503)
        third.stop()
        third.binary = old
        third.fails_to_start("needs Tidemill 0.6.0")
        third.binary = TIDEMILL
        for broker in (first, second):
            broker.stop()
            broker.binary = TIDEMILL
        cluster.start()
        cluster.wait_for_leaders()
        eventually("the formats", lambda: [it["formats"] for it in first.get("/cluster")["brokers"]] == ["0.5.0"] * 3)
        finish_instances(first, json.loads((cluster.directory / "expected.json").read_text())["instances"])


@suite.check("an upgraded broker without a replica of partition 1 serves while the others run 0.5")
def without_catalog(old):
    with Cluster(3, replicas=1, binary=old) as cluster:
        cluster.wait_for_leaders()
        cluster.brokers[0].run("deploy", PROCESS)
        for broker in reversed(cluster.brokers):
            broker.stop()
            broker.binary = TIDEMILL
            broker.start()
            cluster.wait_for_leaders()
            retry(OUTAGE, broker.create, PROCESS.stem)


@suite.check("a stale spare broker does not finish a rolling upgrade, whether or not it reaches a peer at its start")
def stale(old):
    for is_alone in (False, True):
        with Cluster(3, initial_size=1, partitions=2, binary=old, start=False) as cluster:
            first, second, spare = cluster.brokers
            unpack("0.1", cluster.directory)
            first.data_dir, first.flags = cluster.directory / "data", ["--accept-peers"]
            cluster.start()
            eventually("the spare", lambda it=spare: it.log_lines("joined an existing cluster"))
            spare.stop()
            first.run("cluster", "upgrade", "--finish")
            first.run("cluster", "change", "--add", 1, "--replication-factor", 2)
            first.stop()
            first.binary = spare.binary = TIDEMILL
            second.stop() if is_alone else first.start()
            spare.start()
            cluster.start()
            eventually("the spare", lambda it=first: [row["state"] for row in it.get("/cluster")["brokers"]] == ["ALIVE"] * 3)
            time.sleep(3)
            same([it.get("/cluster")["formats"]["inUse"] for it in (first, spare)], ["0.5.0"] * 2)


@suite.check("clusters with the same name get different IDs, and then refuse each other's disks and stores")
def identities(old):
    def upgrade_all(cluster):
        identity = tomllib.loads((cluster.brokers[0].data_dir / "tidemill.toml").read_text())
        before = f"{identity['cluster-id']:016x}"
        list(upgrade_steps(cluster, old))

        def new_id():
            ids = {broker.health()["cluster_id"] for broker in cluster.brokers}
            return len(ids) == 1 and before not in ids and ids.pop()

        return before, eventually("a new ID on all brokers", new_id)

    with temporary_directory() as directory:
        flags = ["--backup-store", f"file://{directory}/store"]
        with Cluster(partitions=1, binary=old, flags=flags) as cluster, Cluster(partitions=1, binary=old, flags=flags) as other:
            first, _, third = cluster.brokers
            first.run("deploy", PROCESS)
            key, leftovers = first.create(PROCESS.stem, {"type": "work"}), [directory / "not-upgraded", directory / "upgraded"]
            other.brokers[2].stop()
            shutil.copytree(other.brokers[2].data_dir, leftovers[0])
            other.brokers[2].start()
            other.wait_until_healthy()
            (name_id, own_id), (other_name_id, other_id) = upgrade_all(cluster), upgrade_all(other)
            same((name_id == other_name_id, own_id == other_id), (True, False))
            first.run("backup", "create", 1)
            other.brokers[0].fails(f"belongs to cluster {own_id}", "backup", "create", 2)
            for broker in other.brokers:
                broker.stop()
            other.brokers[2].data_dir.rename(leftovers[1])

            for leftover, leftover_id in zip(leftovers, (name_id, other_id), strict=True):
                wipe(third)
                leftover.rename(third.data_dir)
                third.start()
                wait_for_problems(first, "foreign-brokers")
                eventually("the report", lambda it=leftover_id: it in first.health()["problems"][0]["message"])
                same(third.health()["cluster_id"], leftover_id)
            wipe(third)
            third.start()
            cluster.wait_until_healthy()
            cluster.transfer(1, third)
            same((third.health()["cluster_id"], third.is_active(key)), (own_id, True))


if __name__ == "__main__":
    sys.exit(suite.main(sys.argv[1], only=sys.argv[2:]))
