"""Topics: created and listed, chosen by metadata and by tenant, and nothing of one ever seen in another.

  python -m tests.broker.topics [--io auto|uring|portable] [WORD...]

One broker with two partitions in the default topic; the checks build on each other. WORDs choose checks by title.
"""

import argparse
import contextlib
import json
import sys
import threading

import grpc

from tests.harness import (
    UNAVAILABLE,
    Broker,
    Refused,
    Suite,
    contains,
    eventually,
    expect,
    expect_refused,
    partition_for,
    partition_of,
)
from tests.harness.rpc import Client, protocol


class World:
    """The broker, and clients of its topics."""

    def __init__(self, broker):
        self.broker = broker
        self.instances = {}

    def client(self, topic=None, **metadata):
        return Client(self.broker.grpc, topic, [(name.replace("_", "-"), value) for name, value in metadata.items()])

    def topics(self):
        listed = self.broker.json("topic", "list")["items"]
        return {topic["name"]: topic for topic in listed}

    def partitions(self, topic):
        return self.topics()[topic]["partitions"]

    def create(self, *arguments):
        return self.broker.json("topic", "create", *arguments)

    def metadata_of(self, partition, topic):
        done = self.broker.run("records", "--partition", partition, "--topic", topic)
        return [json.loads(line) for line in done.stdout.splitlines()]


def jobs_in_background(client, job_type, wait_ms):
    found = []
    thread = threading.Thread(target=lambda: found.extend(client.activate(job_type, wait_ms=wait_ms)))
    thread.start()
    return thread, found


def expect_notification(world):
    """The poll ends before the broker would repeat it after ten seconds, so only a notification can deliver the job."""
    with world.client("orders") as orders, world.client() as default, world.client("orders") as other:
        waiting, taken = jobs_in_background(default, "shared", 3_000)
        polling, jobs = jobs_in_background(other, "shared", 9_000)
        eventually("both polls wait", lambda: world.broker.metric("tidemill_gateway_parked_polls") == 2)
        instance = orders.create("one_task", type="shared")
        polling.join(timeout=120)
        expect([job.processInstanceKey for job in jobs] == [instance], f"the topic's own poll got {jobs}")
        waiting.join(timeout=120)
        expect(not taken, f"a poll of the default topic got {taken}")
        orders.complete(jobs[0])


def created_and_listed(world):
    expect(list(world.topics()) == ["default"], f"{world.topics()}")
    orders = world.create("orders", "--partitions", "2", "--replication-factor", "1")
    acme = world.create("acme-topic", "--tenant", "acme")
    expect((orders["partitions"], acme["partitions"]) == ([3, 4], [5]), f"{orders} {acme}")
    expect(world.create("orders", "--partitions", "2") == orders, "the same again gave another topic")
    listed = world.topics()
    expect({name: topic["partitions"] for name, topic in listed.items()}
           == {"default": [1, 2], "orders": [3, 4], "acme-topic": [5]}, f"{listed}")
    expect(listed["acme-topic"]["tenant"] == "acme", f"{listed}")
    table = world.broker.run("topic", "list").stdout
    expect("orders" in table and "3 to 4" in table, table)


def wrong_topics_refused(world):
    world.broker.fails(["'orders'", "is there with 2 partition(s)"], "topic", "create", "orders", "--partitions", "3")
    world.broker.fails(["'default' is always there"], "topic", "create", "default")
    world.broker.fails(["1 to 64 letters"], "topic", "create", "a b")
    world.broker.fails(["beginning with a letter or digit"], "topic", "create", "--", "-a")
    world.broker.fails(["number of brokers (1), but was 2"], "topic", "create", "other", "--replication-factor", "2")
    world.broker.fails(["but was 0"], "topic", "create", "other", "--replication-factor", "0")
    world.broker.fails(["1 to 4095 partitions, not 0"], "topic", "create", "other", "--partitions", "0")
    world.broker.fails(["can hold at most"], "topic", "create", "other", "--partitions", "4000000000")
    world.broker.fails(["tenant 'acme'", "its topic is 'acme-topic'"], "topic", "create", "other", "--tenant", "acme")
    world.broker.fails(["invalid value 'best'"], "topic", "create", "other", "--placement", "best", code=2)
    expect(sorted(world.topics()) == ["acme-topic", "default", "orders"], f"{world.topics()}")


def a_topic_has_its_own_processes(world):
    with world.client("orders") as orders, world.client() as default, world.client("nowhere") as nowhere:
        orders.deploy("one_task", "message_wait")
        expect_refused("NOT_FOUND", "one_task", default.create, "one_task")
        expect_refused("NOT_FOUND", "'nowhere'", nowhere.create, "one_task")
        expect_refused("NOT_FOUND", "'nowhere'", nowhere.activate, "t")
        keys = [orders.create("one_task", type="first") for _ in range(8)]
        expect({partition_of(key) for key in keys} == {3, 4}, f"{[partition_of(key) for key in keys]}")
        default.deploy("one_task", "message_wait")
        expect(partition_of(default.create("one_task", type="mine")) in (1, 2), "an instance on a wrong partition")
        for job in orders.activate("first"):
            orders.complete(job)
    # A definition's key finds its topic.
    with world.client("orders") as orders, world.client() as default:
        key = orders.deploy("straight").deployments[0].process.processDefinitionKey
        request = protocol.CreateProcessInstanceRequest(processDefinitionKey=key)
        created = default.call("CreateProcessInstance", request)
        expect(partition_of(created.processInstanceKey) in (3, 4), "the key did not find its topic")


def jobs_stay_in_their_topic(world):
    expect_notification(world)
    with world.client("orders") as orders, world.client() as default:
        # And the other way round.
        default.create("one_task", type="shared")
        expect(not orders.activate("shared"), "a poll of the topic got a job of the default topic")
        (job,) = default.activate("shared")
        default.complete(job)


def read_stream(client, got):
    """Keeps what a job stream brings until it is cancelled."""
    request = protocol.StreamActivatedJobsRequest(type="streamed", worker="w", timeout=600_000)
    call = client.stub.StreamActivatedJobs(request, metadata=client.metadata)

    def read():
        with contextlib.suppress(grpc.RpcError):
            for job in call:
                got.append(job)

    thread = threading.Thread(target=read)
    thread.start()
    return call, thread


def streams_stay_in_their_topic(world):
    with world.client("orders") as orders, world.client() as default:
        of_orders, of_default, instances = [], [], set()
        readers = [read_stream(orders, of_orders), read_stream(default, of_default)]

        def have_streamed():
            # Jobs from before the stream's opening are for those who poll.
            instances.add(orders.create("one_task", type="streamed"))
            return len(of_orders) >= 8

        eventually("jobs by the stream", have_streamed)
        for call, thread in readers:
            call.cancel()
            thread.join(timeout=60)
        expect({job.processInstanceKey for job in of_orders} <= instances, "jobs of other instances")
        expect(not of_default, f"a stream of the default topic got {len(of_default)} jobs")
        for job in of_orders:
            orders.complete(job)


def messages_hash_within_the_topic(world):
    with world.client("orders") as orders, world.client() as default:
        keys = [f"order-{number}" for number in range(12)]
        instances = {key: orders.create("message_wait", order=key) for key in keys}
        elsewhere = {key: default.create("message_wait", order=key) for key in keys}
        name = message_name(world)
        used = set()
        for key in keys:
            message = orders.publish(name, key, ttl_ms=60_000)
            used.add(partition_of(message))
            expect(partition_of(message) == 2 + partition_for(key, 2), f"{key} went to {partition_of(message)}")
        expect(used == {3, 4}, f"messages went to {used}")

        def ended(key):
            return not is_active(orders, instances[key])
        eventually("messages reach the topic's instances", lambda: all(ended(key) for key in keys))
        expect(all(is_active(default, key) for key in elsewhere.values()),
               "a message of one topic reached an instance of another")
        for key in elsewhere.values():
            default.cancel(key)


def message_name(world):
    """Of the process message_wait, as its subscriptions say."""
    for partition in world.partitions("orders"):
        for record in world.metadata_of(partition, "orders"):
            if record["valueType"] == "PROCESS_MESSAGE_SUBSCRIPTION":
                return record["value"]["messageName"]
    raise AssertionError("nothing waits for a message")


def is_active(client, instance):
    try:
        client.call("SetVariables", protocol.SetVariablesRequest(elementInstanceKey=instance, variables="{}"))
        return True
    except Refused as refused:
        expect(refused.code == "NOT_FOUND", f"{refused}")
        return False


def keys_belong_to_their_topic(world):
    with world.client("orders") as orders, world.client() as any_topic, world.client("acme-topic") as other, \
            world.client("default") as default:
        instance = orders.create("one_task", type="kept")
        for client in (other, default):
            expect_refused("NOT_FOUND", ["does not belong to that topic", str(instance)], client.cancel, instance)
        (job,) = orders.activate("kept")
        expect_refused("NOT_FOUND", "does not belong to that topic", default.complete, job)
        any_topic.complete(job)
        eventually("the instance ended", lambda: not is_active(any_topic, instance))


def a_tenant_has_its_topic(world):
    def request(tenant, **more):
        return protocol.CreateProcessInstanceRequest(bpmnProcessId="one_task", version=-1, tenantId=tenant,
                                                     variables=json.dumps({"type": "acme-job"}), **more)

    def activation(*tenants):
        return protocol.ActivateJobsRequest(type="acme-job", worker="w", timeout=60_000, maxJobsToActivate=10,
                                            requestTimeout=-1, tenantIds=tenants)

    with world.client() as client, world.client("orders") as orders, world.client("acme-topic") as named:
        deployed = client.deploy("one_task", tenant="acme")
        tenants = {deployed.tenantId, deployed.deployments[0].process.tenantId}
        expect(tenants == {"acme"} and partition_of(deployed.key) == 5, f"{deployed}")
        created = client.call("CreateProcessInstance", request("acme"))
        expect((created.tenantId, partition_of(created.processInstanceKey)) == ("acme", 5), f"{created}")
        expect_refused("INVALID_ARGUMENT", ["'abc'", "multi-tenancy is disabled"], client.call,
                   "CreateProcessInstance", request("abc"))
        expect_refused("INVALID_ARGUMENT", "several", orders.call, "CreateProcessInstance", request("acme"))
        expect_refused("INVALID_ARGUMENT", "several", orders.call, "ActivateJobs", activation("acme", "<default>"))
        expect_refused("INVALID_ARGUMENT", ["'abc'", "multi-tenancy is disabled"], client.call, "ActivateJobs",
                   activation("abc"))
        expect(not [job for part in client.call("ActivateJobs", activation()) for job in part.jobs],
               "the default tenant got a job of a tenant's topic")
        (job,) = [job for part in client.call("ActivateJobs", activation("acme")) for job in part.jobs]
        expect((job.tenantId, job.processInstanceKey) == ("acme", created.processInstanceKey), f"{job}")
        client.complete(job)
        message = protocol.PublishMessageRequest(name="m", correlationKey="k", tenantId="acme")
        published = client.call("PublishMessage", message)
        expect((published.tenantId, partition_of(published.key)) == ("acme", 5), f"{published}")
        # The topic's name does as well, with and without its tenant.
        for tenant in ("", "<default>", "acme"):
            expect(partition_of(named.call("CreateProcessInstance", request(tenant)).processInstanceKey) == 5, tenant)


def records_stay_in_their_topic(world):
    world.broker.fails(["'default' has no partition 3"], "records", "--partition", "3")
    world.broker.fails(["'orders' has no partition 1"], "records", "--partition", "1", "--topic", "orders")
    world.broker.fails(["'nowhere'"], "records", "--partition", "1", "--topic", "nowhere")
    counts = {}
    for topic, described in world.topics().items():
        for partition in described["partitions"]:
            found = world.metadata_of(partition, topic)
            strays = [r for r in found if r["partitionId"] != partition]
            foreign = [r for r in found if r["key"] > 0 and partition_of(r["key"]) not in described["partitions"]]
            expect(not strays and not foreign, f"{topic}: {(strays + foreign)[:1]}")
            counts[partition] = len(found)
    expect(all(counts.values()), f"{counts}")
    catalog = [r["value"]["name"] for r in world.metadata_of(1, "default")
               if (r["valueType"], r["intent"]) == ("TOPIC", "CREATED")]
    expect(catalog == ["orders", "acme-topic"], f"{catalog}")
    contains(world.broker.get("/metrics"), 'topic="orders"', 'topic="default"')


def topology_shows_one_topic(world):
    with world.client() as default, world.client("orders") as orders:
        for client, partitions in [(default, {1, 2}), (orders, {3, 4})]:
            topology = client.call("Topology", protocol.TopologyRequest())
            shown = {partition.partitionId for broker in topology.brokers for partition in broker.partitions}
            expect((shown, topology.partitionsCount) == (partitions, 2), f"{topology}")


def placement_is_a_policy(world):
    world.create("by-key", "--partitions", "3", "--placement", "by-key")
    world.create("least", "--partitions", "3", "--placement", "least-loaded")
    first = world.partitions("by-key")[0]
    with world.client("by-key") as client:
        client.deploy("one_task")
    for key in ("customer-1", "customer-2", "x"):
        with world.client("by-key", tidemill_placement_key=key) as client:
            placed = {partition_of(client.create("one_task", type="p")) for _ in range(4)}
            expect(placed == {first - 1 + partition_for(key, 3)}, f"{key}: {placed}")
    with world.client("by-key") as client, world.client("least") as least:
        placed = {partition_of(client.create("one_task", type="p")) for _ in range(12)}
        expect(placed == set(world.partitions("by-key")), f"without a key not in turn: {placed}")
        least.deploy("one_task")
        placed = {partition_of(least.create("one_task", type="p")) for _ in range(6)}
        expect(placed <= set(world.partitions("least")), f"{placed}")


def a_restart_keeps_all(world):
    before = world.topics()
    with world.client("orders") as orders:
        instance = orders.create("one_task", type="kept-over")
        counts = {partition: len(world.metadata_of(partition, "orders")) for partition in (3, 4)}
    for how in ("kill", "stop"):
        getattr(world.broker, how)()
        world.broker.start()
        eventually(f"all topics after {how}", lambda: world.topics() == before)
    with world.client("orders") as orders, world.client() as default:
        for partition, count in counts.items():
            expect(len(world.metadata_of(partition, "orders")) >= count, f"records of partition {partition} are gone")
        created = orders.create("one_task")
        expect(partition_of(created) in (3, 4), "a wrong partition")
        expect(not default.activate("kept-over"), "a job in a wrong topic")
        (job,) = orders.activate("kept-over", wait_ms=30_000)
        expect(job.processInstanceKey == instance, f"{job}")
        orders.complete(job)
    last = max(partition for topic in before.values() for partition in topic["partitions"])
    expect(world.create("later")["partitions"] == [last + 1], "numbers were given twice")


def the_catalog_brings_lost_topics_back(world):
    """As after a crash between the decision and its first trace outside of the log."""
    before = world.topics()
    with world.client("orders") as orders:
        instance = orders.create("one_task", type="found-again")
    world.broker.kill()
    (world.broker.data_dir / "topics.toml").unlink()
    world.broker.start()
    eventually("all topics are there", lambda: world.topics() == before)
    with world.client("orders") as orders:
        (job,) = eventually("the job is there", lambda: orders.activate("found-again"), retry_on=UNAVAILABLE)
        expect(job.processInstanceKey == instance, f"{job}")
        orders.complete(job)


CHECKS = [
    ("topics are created and listed", created_and_listed),
    ("what cannot be a topic is refused", wrong_topics_refused),
    ("a topic has its own processes", a_topic_has_its_own_processes),
    ("polls get jobs of their topic only, at once", jobs_stay_in_their_topic),
    ("streams get jobs of their topic only", streams_stay_in_their_topic),
    ("messages hash within the topic", messages_hash_within_the_topic),
    ("keys are found without a topic, and not in another", keys_belong_to_their_topic),
    ("a tenant has its topic", a_tenant_has_its_topic),
    ("records stay in their topic", records_stay_in_their_topic),
    ("Topology shows one topic", topology_shows_one_topic),
    ("placement is a policy", placement_is_a_policy),
    ("a restart keeps all", a_restart_keeps_all),
    ("the catalog brings lost topics back", the_catalog_brings_lost_topics_back),
]


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--io", default="auto")
    parser.add_argument("words", nargs="*")
    options = parser.parse_args()
    suite = Suite(f"topics {options.io}")
    with Broker(io=options.io) as broker:
        world = World(broker)
        for title, check in CHECKS:
            if not options.words or any(word in title for word in options.words):
                suite.one(title, check, world)
        expect(broker.is_running(), f"the broker ended:\n{broker.log()}")
    return suite.tally()


if __name__ == "__main__":
    sys.exit(main())
