"""Brokers check their disks, clocks and links, and a cluster is bootstrapped once.

Usage: python -m tests.cluster.surroundings [WORD...]. The cut link needs root.
"""

import shutil
import socket
import sys
import time
import tomllib

from tests.harness import (
    PROCESSES,
    TIMEOUT_SECONDS,
    Broker,
    Cluster,
    Skipped,
    Suite,
    contains,
    eventually,
    expect,
    retry,
    same,
    temporary_directory,
    tidemill,
)
from tests.harness.cli import is_optimised
from tests.harness.clocks import SteppedClock
from tests.harness.errors import OUTAGE
from tests.harness.models import definitions, node
from tests.harness.networks import Namespaces, enter_private_network
from tests.harness.ports import free_address

suite = Suite("surroundings")
# A topic or a deployment has not reached the broker yet.
NOT_FOUND = {"NOT_FOUND": ""}
MODELS = {
    "task.bpmn": definitions("task", node("serviceTask", '<zeebe:taskDefinition type="work"/>')),
    "pause.bpmn": definitions(
        "pause", node("intermediateCatchEvent", "", "<timerEventDefinition><timeDuration>=duration(time)</timeDuration></timerEventDefinition>")
    ),
    "order.bpmn": definitions(
        "order",
        node("intermediateCatchEvent", "", '<messageEventDefinition messageRef="m"/>'),
        after='<message id="m" name="paid"><extensionElements><zeebe:subscription correlationKey="=id"/></extensionElements></message>',
    ),
}


def problems(broker):
    return {it["kind"]: it["message"] for it in (broker.health() or {}).get("problems", [])}


def wait_for_problem(kind, *brokers):
    eventually(f"the problem {kind}", lambda: all(kind in problems(broker) for broker in brokers))
    return problems(brokers[0])[kind]


def create(broker, count=1, process="task", **options):
    retry(OUTAGE | NOT_FOUND, broker.deploy, MODELS, topic=options.get("topic"))
    return [retry(OUTAGE | NOT_FOUND, broker.create, process, **options) for _ in range(count)]


def settle(broker):
    broker.run("status", "--wait", TIMEOUT_SECONDS)


def contact_points(cluster):
    return cluster.brokers[0].membership["--contact-points"]


def stepped(broker):
    if is_optimised():
        raise Skipped("a static binary loads no library")
    return SteppedClock(broker)


@suite.check("empty disks form a cluster only by a command, which changes nothing the second time")
def bootstrap():
    with Cluster(partitions=1, start=False, flags=["--await-bootstrap"]) as cluster:
        first, second, third = cluster.brokers
        command = ["cluster", "bootstrap", "--contact-points", contact_points(cluster)]
        cluster.start([first, second])
        first.fails("not all brokers have responded", *command, "--wait", 1)
        contains(wait_for_problem("bootstrap", first, second), "tidemill cluster bootstrap")
        cluster.start()
        created = first.json(*command)
        expect(created["created"], created)
        settle(first)
        (key,) = create(first)
        same(first.json(*command), {**created, "created": False})
        cluster.transfer(1, third)
        for broker in cluster.brokers:
            broker.kill()
        for broker in (first, second):
            shutil.rmtree(broker.data_dir)
        cluster.start([first, second])
        first.fails("must name all", *command[:-1], contact_points(cluster).rsplit(",", 1)[0], "--wait", 1)
        wait_for_problem("bootstrap", first, second)
        time.sleep(1)
        same([broker.health()["cluster_id"] for broker in (first, second)], [None, None])
        # The replacements respond, but have no data.
        cluster.start([third])
        eventually("the replacements", lambda: first.health()["cluster_id"] == created["clusterId"])
        third.stop()
        tidemill("cluster", "force", "--data-dir", third.data_dir, "--lost", "0,1", "--yes")
        cluster.start()
        settle(first)
        expect(first.is_active(key), "the instance is lost")


@suite.check("the list of processes counts each version, and warns if a partition is missing")
def process_counts():
    with Cluster(partitions=1) as cluster:
        first = cluster.brokers[0]
        first.run("topic", "create", "single", "--partitions", 3, "--replication-factor", 1)
        create(first, 3, topic="single")
        first.deploy({name: text + " " for name, text in MODELS.items()}, topic="single")

        def counts():
            listed = first.json("processes", "--all", "--topic", "single")["items"]
            return [(it["version"], it["runningInstances"]) for it in listed if it["processDefinitionId"] == "task"]

        eventually(lambda: str(counts()), lambda: counts() == [(2, 0), (1, 3)])
        cluster.brokers[2].stop()
        contains(first.run("processes", "--topic", "single").stderr, "are missing")


@suite.check("a search finds a write that the followers have committed before the leader's slow flush")
def slow_leader():
    with Cluster(partitions=1, start=False) as cluster:
        first = cluster.brokers[0]
        first.flags += ["--io", "portable"]
        first.prefix = ["strace", "-D", "-f", "--seccomp-bpf", "-o", "/dev/null", "-e", "trace=fdatasync"]
        first.prefix += ["-e", "inject=fdatasync:delay_enter=100000"]
        cluster.start()
        first.run("status", "--wait", TIMEOUT_SECONDS)
        cluster.transfer(1, first)
        first.run("deploy", PROCESSES / "straight.bpmn")
        for count in range(1, 11):
            first.create("straight")
            same(len(first.search("process-instances")), count)


@suite.check("the backup of a changed cluster is restored to one isolated broker")
def isolated_restore():
    with temporary_directory() as store, Cluster(partitions=3, flags=["--backup-store", store.as_uri()]) as cluster:
        second = cluster.brokers[1]
        keys = create(second, 6)
        second.run("topic", "create", "other", "--partitions", 2)
        second.run("cluster", "change", "--remove", 0, "--replication-factor", 2)
        second.run("cluster", "change", "--partitions", 4)
        keys += create(second, 8)
        second.run("backup", "create", 1)
        with Broker(partitions=3, start=False, flags=["--backup-store", store.as_uri()]) as copy:
            restored = second.json("backup", "restore", 1, "--backup-store", store.as_uri(), "--data-dir", copy.data_dir, "--isolated")
            same(restored["withData"], [1, 2, 3, 4, 5, 6])
            for topic, partitions in (("third", 5), ("fourth", 6)):
                copy.start()
                settle(copy)
                copy.run("cluster", "change", "--partitions", partitions, "--wait-seconds", 30)
                same([key for key in keys if not copy.is_active(key)], [])
                keys += create(copy, 4)
                copy.run("topic", "create", topic)
                copy.fails("store", "backup", "create", 2)
                copy.stop()
            same([line for line in copy.log_lines("ERROR") if "no backup store" not in line], [])


@suite.check("a copy of a disk is refused while its original runs, and can be isolated")
def copied_disk():
    with socket.create_server(("127.0.0.1", 0)) as receiver, Cluster(partitions=2) as cluster:
        first, _, original = cluster.brokers
        keys = create(first, 4)
        first.run("sinks", "add", "hook", "--type", "webhook", "--url", f"http://127.0.0.1:{receiver.getsockname()[1]}/")
        settle(first)
        original.stop()
        store = cluster.directory / "store"
        store.mkdir()
        copy = Broker(partitions=2, start=False, flags=["--backup-store", f"file://{store}", "--backup-log"])
        with copy:
            shutil.copytree(original.data_dir, copy.data_dir)
            original.start()
            cluster.wait_until_healthy()
            peer = free_address()
            copy.membership = {**original.membership, "--peer-addr": peer, "--advertised-peer-addr": peer}
            copy.fails_to_start("another process is running as broker 2", "cluster isolate")
            same([problems(broker) for broker in cluster.brokers], [{}, {}, {}])

            first.fails("--yes", "cluster", "isolate", "--data-dir", copy.data_dir)
            first.fails("in use", "cluster", "isolate", "--data-dir", original.data_dir, "--yes")
            same(first.json("cluster", "isolate", "--data-dir", copy.data_dir, "--yes")["missingPartitions"], [])
            trace = cluster.directory / "trace"
            shutil.rmtree(store)
            store.mkdir()
            copy.prefix, copy.flags = ["strace", "-D", "-f", "-o", trace, "-e", "trace=connect"], [*copy.flags, "--io", "portable"]
            copy.start()
            (own,) = create(copy)
            same([key for key in keys if not copy.is_active(key)], [])
            time.sleep(2)
            copy.stop()
            same([line for line in trace.read_text().splitlines() if "AF_INET" in line and "htons(9)" not in line], [])
            same(list(store.iterdir()), [])
            expect(not first.is_active(own), "the copy has reached its original")


@suite.check("a rolled-back disk does not help a lagging replica to lead, and catches up without a report")
def rolled_back_disk():
    with Cluster(partitions=2) as cluster:
        current, old, lagging = cluster.brokers
        create(current)
        settle(current)
        old.stop()
        shutil.copytree(old.data_dir, cluster.directory / "copy")
        old.start()
        settle(current)
        time.sleep(1)
        lagging.stop()
        keys = create(current, 6)
        current.kill()
        old.kill()
        shutil.rmtree(old.data_dir)
        shutil.copytree(cluster.directory / "copy", old.data_dir)
        cluster.start([old, lagging])
        eventually("the detection", lambda: old.log_lines("this data directory is an old copy"))
        time.sleep(4)
        same(set(lagging.leaders().values()) - {None}, set())
        cluster.start()
        cluster.wait_until_healthy()
        same([key for key in keys if not old.is_active(key)], [])


def lose_commands_with_unknown_copy(cluster, restarts):
    """Rolls a disk back to a state that the lagging broker accepts, so that these two elect a leader."""
    current, old, lagging = cluster.brokers
    cluster.transfer(1, current)
    create(current)
    lagging.stop()
    create(current)
    time.sleep(1)
    old.pause()
    shutil.copytree(old.data_dir, cluster.directory / "copy")
    old.resume()
    if restarts:
        old.stop()
        old.start()
        time.sleep(1)
    create(current, 3)
    current.kill()
    old.kill()
    shutil.rmtree(old.data_dir)
    shutil.copytree(cluster.directory / "copy", old.data_dir)
    cluster.start([old, lagging])
    create(lagging)


@suite.check("a leader that was killed right after its last commits reports that an unrecognized copy has lost them")
def unknown_copy():
    with Cluster(partitions=1) as cluster:
        lose_commands_with_unknown_copy(cluster, restarts=False)
        cluster.start()
        contains(wait_for_problem("data-loss", *cluster.brokers), "partition 1")


@suite.check("a copy that is recognized only after the log was compacted is reported")
def unknown_copy_and_compaction():
    with Cluster(partitions=1, flags=["--snapshot-log-bytes", "1MiB", "--log-retention-bytes", "1MiB"]) as cluster:
        lose_commands_with_unknown_copy(cluster, restarts=True)
        time.sleep(5)

        def is_compacted(broker):
            create(broker, variables={"text": "x" * 500_000})
            return next(iter(broker.records()))["position"] > 200

        eventually("the compaction", lambda: all(map(is_compacted, cluster.brokers[1:])), pause=0.05)
        cluster.start()
        contains(wait_for_problem("data-loss", *cluster.brokers), "partition 1")


@suite.check("a forced recovery probes the lost brokers, and one that returns drops its topics and reports the loss")
def returning_disk():
    with Cluster(partitions=1) as cluster:
        wiped, returning, survivor = cluster.brokers
        create(survivor)
        settle(survivor)
        survivor.stop()
        force = ["cluster", "force", "--data-dir", survivor.data_dir, "--lost", "0,1", "--yes"]
        survivor.fails("is declared lost, but responds", *force)
        create(returning)
        returning.run("topic", "create", "lost")
        lost = create(returning, 2) + create(returning, 2, topic="lost")
        wiped.kill()
        returning.stop()
        shutil.rmtree(wiped.data_dir)
        tidemill(*force)
        cluster.start([survivor, wiped])
        create(survivor)
        eventually("the replacement", lambda: wiped.health()["ready"])
        survivor.run("topic", "create", "new")
        keys = create(survivor, 3, topic="new")
        returning.start()
        eventually("both losses", lambda: all(word in problems(survivor).get("data-loss", "") for word in ("partition 1", "topics")))
        eventually("the new topic", lambda: set(returning.topics()) == {"default", "new"}, retry_on=OUTAGE)
        same(len(list((returning.data_dir / "deleted").glob("*-2/partition/journal"))), 1)
        for broker in cluster.brokers:
            broker.stop()
        cluster.start()
        wait_for_problem("data-loss", *cluster.brokers)
        same(len(retry(OUTAGE, survivor.json, "cluster", "acknowledge-loss")["acknowledged"]), 2)
        settle(survivor)
        for partition in (1, 2):
            cluster.transfer(partition, returning)
        same([key for key in keys if not survivor.is_active(key)], [])
        found = {it["processInstanceKey"] for it in returning.search("process-instances")}
        same(found & set(lost[:2]), set())


@suite.check("the files of a deleted topic are kept for the grace period")
def grace_period():
    with Broker(partitions=1) as broker:
        broker.run("topic", "create", "orders")
        create(broker, topic="orders")
        broker.run("topic", "delete", "orders", "--yes", "--force")
        eventually("the move", lambda: list(broker.data_dir.glob("deleted/*-2/partition/journal/*")))
        broker.stop()
        broker.start()
        time.sleep(1)
        expect(list(broker.data_dir.glob("deleted/*-2/partition")) and not (broker.data_dir / "partitions/2").exists(), "not kept")
        broker.stop()
        broker.flags += ["--deleted-topic-hours", 0]
        broker.start()
        eventually("the removal", lambda: not list(broker.data_dir.glob("deleted/*")))


@suite.check("a leader whose clock jumps fires no timer early, hands over, and is reported")
def wrong_clock():
    with Cluster(partitions=1, start=False) as cluster:
        wrong, other, _ = cluster.brokers
        clock = stepped(wrong)
        cluster.start()
        settle(wrong)
        cluster.transfer(1, wrong)
        (hour,) = create(wrong, process="pause", variables={"time": "PT1H"})
        for seconds in (7_200, -7_200):
            clock.set_error(seconds)
            create(wrong)
            contains(wait_for_problem("clock", other, wrong), ": 0;")
            eventually("another leader", lambda: other.leaders()[1] not in (0, None))
            (short,) = create(other, process="pause", variables={"time": "PT1S"})
            eventually("the timer", lambda short=short: not other.is_active(short))
            clock.set_error(0)
            cluster.wait_until_healthy()
            cluster.transfer(1, wrong)
        expect(other.is_active(hour), "the timer has fired early")


@suite.check("a log that is ahead returns with its clock, or is reported until it is reset")
def log_ahead():
    broker = Broker(partitions=2)
    clock = stepped(broker)
    with broker:

        def fires():
            keys = create(broker, 2, process="pause", variables={"time": "PT1S"})
            eventually("the timers", lambda: not any(map(broker.is_active, keys)))

        fires()
        clock.set_error(7_200)
        misdated = create(broker, 2, process="pause", variables={"time": "PT3S"})
        clock.set_error(0)
        eventually("the reset of each partition", lambda: broker.log_lines("setting its time back partition=2"))
        eventually("the timers from the error", lambda: not any(map(broker.is_active, misdated)))
        fires()
        clock.set_error(7_200)
        create(broker, 2)
        broker.stop()
        clock.set_error(0)
        broker.start()
        eventually("the report", lambda: ": 1,2; correct the clock" in problems(broker).get("log-ahead", ""))
        broker.run("cluster", "reset-clock")
        settle(broker)
        fires()
        broker.kill()
        broker.start()
        fires()
        same(problems(broker), {})


@suite.check("a clock that is ahead for a moment expires no history or deleted topic, also if the broker starts with it")
def expiry():
    broker = Broker(partitions=1, flags=["--history-days", 1])
    clock = stepped(broker)
    with broker:
        broker.run("topic", "create", "gone", "--partitions", 1)
        broker.run("topic", "delete", "gone", "--yes")
        eventually("the deletion", lambda: list(broker.data_dir.glob("deleted/*")))
        broker.run("cancel", *create(broker))
        clock.set_error(40 * 86_400)
        for count in (2, 3, 4):
            broker.run("cancel", *create(broker))
            # Retention runs once per second.
            time.sleep(2)
            same((len(broker.search("process-instances")), len(list(broker.data_dir.glob("deleted/*")))), (count, 1))
            broker.stop()
            broker.start()


@suite.check("a cut link is relayed, and messages wait for the subscriptions that it has delayed")
def cut_link():
    with Cluster(partitions=2, network=Namespaces(3)) as cluster:
        first, second, third = cluster.brokers
        settle(third)
        create(third, 2)
        cluster.transfer(1, first)
        cluster.transfer(2, second)
        cluster.network.cut(0, 1)
        orders = {f"order-{number * number // 3}-{number}": "" for number in range(12)}
        for name in orders:
            orders[name] = third.create("order", {"id": name})
            third.post("messages/publication", {"name": "paid", "correlationKey": name, "timeToLive": 500})
        contains(wait_for_problem("links", first, second), ": 1;")
        eventually("all payments", lambda: not any(map(third.is_active, orders.values())))
        for broker in (first, second):
            keys = create(broker, 4)
            same(len({int(key) >> 51 for key in keys}), 2)
            same([it["processInstanceKey"] for key in keys for it in broker.search("process-instances", processInstanceKey=key)], keys)
        # An expired message does not reach a subscription that was created after its deadline.
        third.post("messages/publication", {"name": "paid", "correlationKey": "late", "timeToLive": 1})
        late = [third.create("order", {"id": "late"}) for _ in range(2)]
        cluster.network.repair()
        cluster.wait_until_healthy()
        same([key for key in late if not third.is_active(key)], [])


@suite.check("a peer that has seen a restarted broker remembers its start, however soon it stops")
def remembered_start():
    def epochs(broker):
        return tomllib.loads((broker.data_dir / "tidemill.toml").read_text())["epochs"]

    with Cluster(partitions=1) as cluster:
        _, restarted, witness = cluster.brokers
        for _ in range(3):
            cluster.wait_until_healthy()
            restarted.stop()
            eventually("the absence", lambda: witness.get("/cluster")["brokers"][1]["state"] != "ALIVE")
            restarted.launch()
            eventually("the return", lambda: witness.get("/cluster")["brokers"][1]["state"] == "ALIVE", pause=0.005)
            witness.stop()
            same(epochs(witness)["peers"]["1"]["token"], epochs(restarted)["own"]["starts"][-1][0])
            witness.start()


if __name__ == "__main__":
    enter_private_network()
    sys.exit(suite.main())
