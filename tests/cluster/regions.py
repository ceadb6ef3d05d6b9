#!/usr/bin/env python3
"""Clusters lose a zone under load, with 35 ms between the zones. Runs the commands of the manual, and prints the times.

  regions.py [WORD...]
"""

import concurrent.futures
import contextlib
import json
import pathlib
import shutil
import sys
import tempfile
import time
import urllib.request

from growth import check_exactly_once, documented, factors, succeeds

# isort: split
from checks import Suite, expect
from cluster import Cluster, partition_of
from common import TIDEMILL
from load import Load
from members import members_of, refused, replicas_of, until
from partitions import MESSAGE_WAIT, Orders, partitions_of
from zoned_network import ZonedNamespaces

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
    with tempfile.TemporaryDirectory(prefix="tidemill-regions-") as folder:
        # With two shards, the coordinator also has to reach replicas on another thread.
        shards = [1, 1, 2, 2, 1]
        cluster = Cluster(pathlib.Path(folder), TIDEMILL, network, len(zones), 3, replicas, shards=shards)
        cluster.flags_of = {node: ["--zone", zone] for node, zone in enumerate(zones)}
        with cluster:
            try:
                yield cluster
            except AssertionError as error:
                raise AssertionError(f"{error}\n{cluster.logs()}") from error
        expect(network.delayed_count > 0, "the brokers bypassed the delay")


def until_settled(broker):
    until("the moves", lambda: not broker.get("/cluster")["moves"])
    broker.run(*WAIT)


def until_led_from_west(broker):
    until("leaders in the west", lambda: broker.seen() and set(broker.seen().values()) <= {0, 1})
    until_settled(broker)


def seconds_until_accepted(broker, began):
    """Probes over HTTP, because starting a command takes long on a busy machine."""

    def publishes(key):
        body, headers = json.dumps({"name": "probe", "correlationKey": key}).encode(), {"content-type": "application/json"}
        request = urllib.request.Request(f"http://{broker.http}/v2/messages/publication", body, headers)
        with urllib.request.urlopen(request, timeout=1) as response:
            return response.status == 200

    for key in {partition_of(key, broker.cluster.partitions): key for key in "abcdef"}.values():
        until("a command", lambda key=key: publishes(key))
    return time.monotonic() - began


def start_empty(broker):
    shutil.rmtree(broker.data)
    broker.cluster.flags_of[broker.node].append("--join")
    broker.start()


@suite.check("2+2 fails over from a disconnected zone, fences it, and fails back")
def two_zones():
    with zoned_cluster(TWO_ZONES, 4) as cluster:
        west, east = cluster.brokers[:2], cluster.brokers[2:]
        succeeds(east[0], *documented("failover.md", "cluster change"))
        until_led_from_west(east[0])
        before = replicas_of(east[0])
        refused(east[0], "no broker is in the zone 'south'", "cluster", "failover", "--lost-zone", "south")
        refused(east[0], "is responding", *FAIL_OVER)

        load = Load(cluster, 12, rate=20)
        load.until_it_works()
        cluster.network.disconnected = "west"
        refused(west[0], "is responding", *FAIL_OVER)
        plan = json.loads(succeeds(east[0], *PREVIEW, "--json").stdout)
        expect([(it["action"], it["survivors"]) for it in plan["partitions"]] == [("failOver", [2, 3])] * 3, plan)
        expect(not set(east[0].seen().values()) & {2, 3}, "a dry run has elected a leader")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            began, command = time.monotonic(), pool.submit(succeeds, east[0], *FAIL_OVER)
            seconds = seconds_until_accepted(east[1], began)
            command.result()
        until_settled(east[0])
        expect(replicas_of(east[0]) == {it["partition"]: it["to"] for it in plan["moves"]}, east[0].get("/cluster"))
        expect(not set(west[0].seen().values()) & {0, 1}, "the lost zone has a leader")
        until("the refusal", lambda: "is not reachable" in east[0].run(*FAIL_BACK, "--dry-run", check=False).stderr)
        succeeds(east[0], "topic", "create", "later", "--partitions", 1)

        # One broker returns with its old disk and has never stopped. The other one has an empty disk.
        west[1].kill()
        start_empty(west[1])
        cluster.network.disconnected = None
        until("the zone learns of its removal", lambda: members_of(west[0]) == [2, 3])
        refused(west[0], "all brokers of the cluster are in", "cluster", "failover", "--lost-zone", "east")
        second_load = Load(cluster, 5, brokers=east, rate=20)
        succeeds(east[0], *FAIL_BACK)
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
        succeeds(others[0], *documented("zones.md", "cluster change --replication-factor"))
        until_led_from_west(others[0])
        load = Load(cluster, 6, rate=20)
        load.until_it_works()
        cluster.network.disconnected, began = "west", time.monotonic()
        for broker in west:
            broker.kill()
        seconds = seconds_until_accepted(others[0], began)
        once = check_exactly_once(cluster, [load.finish()], others)
        return f"all partitions accepted commands {seconds:.1f} s after the loss; {once}"


def fail_over_during_growth(stage):
    with zoned_cluster(TWO_ZONES, 4) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        west, east = cluster.brokers[:2], cluster.brokers[2:]
        succeeds(east[0], *documented("failover.md", "cluster change"))
        until_led_from_west(east[0])
        east[0].run("deploy", MESSAGE_WAIT)
        orders = Orders(east[0])
        orders.add(40)
        growth = pool.submit(succeeds, east[0], "cluster", "change", "--partitions", 4)
        # A busy machine may miss a stage, so the result names the one that was hit.
        seen = []
        while not growth.done() and not set(seen) & set(GROWTH_STAGES[GROWTH_STAGES.index(stage) :]):
            seen = [it["stage"] for it in west[0].get("/cluster")["growing"]]
        cluster.network.disconnected = "west"
        for broker in west:
            broker.kill()
        # A partition that has not been bootstrapped waits for the lost zone. The others continue.
        succeeds(east[0], *FAIL_OVER, "--skip-unsafe")
        orders.add(10)
        if stage == "CREATING":
            cluster.network.disconnected = None
            for broker in west:
                broker.start()
            succeeds(east[0], *FAIL_BACK)
        growth.result()
        expect(partitions_of(east[0], "default") == [1, 2, 3, 4], east[0].get("/topics"))
        return f"lost at {seen}: {orders.check()}"


@suite.check("a topic finishes its growth after a failover")
def growth_continues():
    return "; ".join(fail_over_during_growth(stage) for stage in ("CREATING", "COPYING", "MOVING"))


@suite.check("unsafe failovers are refused, and the command outlasts a crash of its broker")
def refusals_and_crashes():
    with zoned_cluster(TWO_ZONES, 4) as cluster:
        west, east = cluster.brokers[:2], cluster.brokers[2:]
        succeeds(east[0], *documented("failover.md", "cluster change"))
        succeeds(east[0], "topic", "create", "uneven", "--partitions", 1, "--replication-factor", 3)
        until_led_from_west(east[0])
        results = [Load(cluster, 2, rate=20).finish()]
        for broker in [*west, east[1]]:
            broker.kill()
        refused(east[0], "broker 3 is not responding", *FAIL_OVER, "--skip-unsafe")
        disk = east[1].data.rename(cluster.folder / "disk")
        east[1].data.mkdir()
        start_empty(east[1])
        until("the refusal", lambda: "broker 3 has lost its disk" in east[0].run(*FAIL_OVER, check=False).stderr)
        east[1].kill()
        east[1].data = disk
        cluster.flags_of[3].remove("--join")
        east[1].start()
        expected = "partition 4 could lose acknowledged commands: a majority of its voters"
        until("the refusal", lambda: expected in east[0].run(*FAIL_OVER, check=False).stderr)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            command = pool.submit(succeeds, east[0], *FAIL_OVER, "--skip-unsafe")
            until("a leader", lambda: any(broker.log_lines("failing over to these brokers") for broker in east))
            east[0].kill()
            east[0].start()
            command.result()
        results.append(Load(cluster, 2, brokers=east, rate=20).finish())
        expect(east[0].seen()[4] not in (2, 3), "the unsafe partition has a leader")
        for broker in west:
            broker.start()
        succeeds(east[0], *FAIL_BACK)
        until_led_from_west(east[0])
        expect(factors(east[0]) == {"default": 4, "uneven": 3}, factors(east[0]))
        return check_exactly_once(cluster, results, east + west)


if __name__ == "__main__":
    sys.exit(suite.main())
