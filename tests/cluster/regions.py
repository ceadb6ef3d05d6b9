"""Clusters lose a zone under load, with 35 ms between the zones. Runs the commands of the manual, and prints the times.

  python -m tests.cluster.regions [WORD...]
"""

import concurrent.futures
import contextlib
import shutil
import sys
import time

from tests.cluster.availability import seconds_until_accepted
from tests.cluster.growth import check_exactly_once, documented, factors
from tests.cluster.load import Load
from tests.cluster.members import members_of, replicas_of
from tests.cluster.partitions import MESSAGE_WAIT, Orders
from tests.cluster.zoned_network import ZonedNamespaces
from tests.harness import TIMEOUT_SECONDS, Cluster, Suite, eventually, expect
from tests.harness.networks import enter_private_network

suite = Suite("regions")
TWO_ZONES = ["west", "west", "east", "east"]
GROWTH_STAGES = ["CREATING", "ANNOUNCING", "COPYING", "MOVING", "SETTLING"]
PREVIEW = documented("failover.md", "cluster failover --dry-run")
FAIL_OVER = documented("failover.md", "cluster failover --lost-zone")
FAIL_BACK = documented("failover.md", "cluster failback")
WAIT = documented("failover.md", "status")


@contextlib.contextmanager
def zoned_cluster(zones, replicas):
    network = ZonedNamespaces(zones, delay_seconds=0.035)
    cluster = Cluster(len(zones), replicas=replicas, network=network)
    for broker, zone in zip(cluster.brokers, zones):
        broker.flags = ["--zone", zone]
    with cluster:
        yield cluster
    expect(network.delayed_count > 0, "the brokers bypassed the delay")


def until_settled(broker):
    eventually("the moves", lambda: not broker.get("/cluster")["moves"])
    broker.run(*WAIT)


def until_led_from_west(broker):
    eventually("leaders in the west", lambda: broker.leaders() and set(broker.leaders().values()) <= {0, 1})
    until_settled(broker)


def seconds_until_all_accept(broker, since):
    return max(seconds_until_accepted(broker, since, partition, timeout=1) for partition in range(1, broker.partitions + 1))


def start_empty(broker):
    shutil.rmtree(broker.data_dir)
    broker.flags.append("--join")
    broker.start()


@suite.check("2+2 fails over from a disconnected zone, fences it, and fails back")
def two_zones():
    with zoned_cluster(TWO_ZONES, 4) as cluster:
        west, east = cluster.brokers[:2], cluster.brokers[2:]
        east[0].run(*documented("failover.md", "cluster change"))
        until_led_from_west(east[0])
        before = replicas_of(east[0])
        east[0].fails("no broker is in the zone 'south'", "cluster", "failover", "--lost-zone", "south")
        east[0].fails("is responding", *FAIL_OVER)

        load = Load(cluster, 12, rate=20)
        load.wait_until_started()
        cluster.network.disconnected = "west"
        west[0].fails("is responding", *FAIL_OVER)
        plan = east[0].json(*PREVIEW)
        expect([(it["action"], it["survivors"]) for it in plan["partitions"]] == [("failOver", [2, 3])] * 3, plan)
        expect(not set(east[0].leaders().values()) & {2, 3}, "a dry run has elected a leader")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            began, command = time.monotonic(), pool.submit(east[0].run, *FAIL_OVER)
            seconds = seconds_until_all_accept(east[1], began)
            command.result()
        until_settled(east[0])
        expect(replicas_of(east[0]) == {it["partition"]: it["to"] for it in plan["moves"]}, east[0].get("/cluster"))
        expect(not set(west[0].leaders().values()) & {0, 1}, "the lost zone has a leader")
        east[0].fails("is not reachable", *FAIL_BACK, "--dry-run")
        east[0].run("topic", "create", "later", "--partitions", 1)

        # One broker returns with its old disk and has never stopped. The other one has an empty disk.
        west[1].kill()
        start_empty(west[1])
        cluster.network.disconnected = None
        eventually("the zone learns of its removal", lambda: members_of(west[0]) == [2, 3])
        west[0].fails("all brokers of the cluster are in", "cluster", "failover", "--lost-zone", "east")
        second_load = Load(cluster, 5, brokers=east, rate=20)
        east[0].run(*FAIL_BACK)
        until_led_from_west(east[0])
        expect(before.items() <= replicas_of(east[0]).items(), east[0].get("/cluster"))
        expect(factors(east[0]) == {"default": 4, "later": 4}, factors(east[0]))
        expect(west[0].log_lines("quarantining this replica's superseded data"), "the old disk was not fenced")
        expect(not any(broker.log_lines("superseded") for broker in east), "a survivor gave up its log")
        once = check_exactly_once(cluster, [load.finish(), second_load.finish()], east + west)
        return f"all partitions accepted commands {seconds:.1f} s after the start of the command; {once}"


@suite.check("2+2+1 continues by itself")
def three_zones():
    with zoned_cluster([*TWO_ZONES, "north"], 5) as cluster:
        west, others = cluster.brokers[:2], cluster.brokers[2:]
        others[0].run(*documented("zones.md", "cluster change --replication-factor"))
        until_led_from_west(others[0])
        load = Load(cluster, 6, rate=20)
        load.wait_until_started()
        cluster.network.disconnected, began = "west", time.monotonic()
        for broker in west:
            broker.kill()
        seconds = seconds_until_all_accept(others[0], began)
        once = check_exactly_once(cluster, [load.finish()], others)
        return f"all partitions accepted commands {seconds:.1f} s after the loss; {once}"


def fail_over_during_growth(stage):
    with zoned_cluster(TWO_ZONES, 4) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        west, east = cluster.brokers[:2], cluster.brokers[2:]
        east[0].run(*documented("failover.md", "cluster change"))
        until_led_from_west(east[0])
        east[0].run("deploy", MESSAGE_WAIT)
        orders = Orders(east[0])
        orders.add(40)
        growth = pool.submit(east[0].run, "cluster", "change", "--partitions", 4)
        # A busy machine may miss a stage, so the result names the one that was hit.
        seen = []

        def has_reached_stage():
            seen[:] = [it["stage"] for it in west[0].get("/cluster")["growing"]]
            return growth.done() or set(seen) & set(GROWTH_STAGES[GROWTH_STAGES.index(stage) :])

        eventually(f"the stage {stage}", has_reached_stage, pause=0.005)
        cluster.network.disconnected = "west"
        for broker in west:
            broker.kill()
        # A partition that has not been bootstrapped waits for the lost zone. The others continue.
        east[0].run(*FAIL_OVER, "--skip-unsafe")
        orders.add(10)
        if stage == "CREATING":
            cluster.network.disconnected = None
            cluster.start(west)
            east[0].run(*FAIL_BACK)
        growth.result()
        expect(east[0].topics()["default"] == [1, 2, 3, 4], east[0].get("/topics"))
        return f"lost at {seen}: {orders.check()}"


@suite.check("a topic finishes its growth after a failover")
def growth_continues():
    return "; ".join(fail_over_during_growth(stage) for stage in ("CREATING", "COPYING", "MOVING"))


@suite.check("unsafe failovers are refused, and the command outlasts a crash of its broker")
def refusals_and_crashes():
    with zoned_cluster(TWO_ZONES, 4) as cluster:
        west, east = cluster.brokers[:2], cluster.brokers[2:]
        east[0].run(*documented("failover.md", "cluster change"))
        east[0].run("topic", "create", "uneven", "--partitions", 1, "--replication-factor", 3)
        until_led_from_west(east[0])
        results = [Load(cluster, 2, rate=20).finish()]
        for broker in [*west, east[1]]:
            broker.kill()
        east[0].fails("broker 3 is not responding", *FAIL_OVER, "--skip-unsafe")
        disk = east[1].data_dir.rename(cluster.directory / "disk")
        east[1].data_dir.mkdir()
        start_empty(east[1])
        east[0].fails("broker 3 has lost its disk", *FAIL_OVER)
        east[1].kill()
        east[1].data_dir = disk
        east[1].flags.remove("--join")
        east[1].start()
        expected = "partition 4 could lose acknowledged commands: a majority of its voters"
        east[0].fails(expected, *FAIL_OVER)

        command = east[0].spawn(*FAIL_OVER, "--skip-unsafe")
        eventually("a leader", lambda: any(broker.log_lines("failing over to these brokers") for broker in east))
        east[0].kill()
        east[0].start()
        command.communicate(timeout=TIMEOUT_SECONDS)
        # The manual says to repeat a failover that was interrupted.
        if command.returncode:
            east[0].run(*FAIL_OVER, "--skip-unsafe")
        results.append(Load(cluster, 2, brokers=east, rate=20).finish())
        expect(east[0].leaders()[4] not in (2, 3), "the unsafe partition has a leader")
        cluster.start(west)
        east[0].run(*FAIL_BACK)
        until_led_from_west(east[0])
        expect(factors(east[0]) == {"default": 4, "uneven": 3}, factors(east[0]))
        return check_exactly_once(cluster, results, east + west)


if __name__ == "__main__":
    enter_private_network()
    sys.exit(suite.main())
