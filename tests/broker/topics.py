#!/usr/bin/env python3
"""Topics: created and listed, chosen by metadata and by tenant, and nothing of one ever seen in another.

  topics.py [--io auto|uring|portable] [WORD...]

One broker with two partitions in the default topic; the checks build on each other. WORDs choose checks by title.
"""

import argparse
import contextlib
import json
import sys
import threading
import time

import grpc
from calls import Client, is_refused, partition_of, protocol
from checks import Refused, Suite, eventually, expect
from common import Broker

TOPIC = "tidemill-topic"
PLACEMENT_KEY = "tidemill-placement-key"


class World:
    """The broker, and clients of its topics."""

    def __init__(self, broker):
        self.broker = broker
        self.instances = {}

    def client(self, topic=None, **metadata):
        pairs = [(TOPIC, topic)] if topic else []
        return Client(self.broker.grpc, metadata=pairs + [(name.replace("_", "-"), value)
                                                          for name, value in metadata.items()])

    def topics(self):
        listed = json.loads(self.broker.run("topic", "list", "--json").stdout)["topics"]
        return {topic["name"]: topic for topic in listed}

    def partitions(self, topic):
        return self.topics()[topic]["partitions"]

    def create(self, *arguments):
        """The topic as the command tells it; where its partitions take long to serve, the same command waits on."""

        def created():
            done = self.broker.run("topic", "create", *arguments, "--json", check=False)
            expect(not done.returncode or "is not ready yet" in done.stderr, done.stderr)
            return json.loads(done.stdout) if not done.returncode else None

        return eventually(f"the topic {arguments[0]}", created)

    def refused(self, words, *arguments):
        done = self.broker.run(*arguments, check=False)
        expect(done.returncode != 0, f"{' '.join(arguments)} did what it should not: {done.stdout:.300}")
        for word in words:
            expect(word in done.stderr, f"'{word}' is not in: {done.stderr:.600}")

    def metadata_of(self, partition, topic):
        done = self.broker.run("records", "--partition", str(partition), "--topic", topic)
        return [json.loads(line) for line in done.stdout.splitlines()]


def jobs_in_background(client, job_type, wait_ms):
    found = []
    thread = threading.Thread(target=lambda: found.extend(client.activate(job_type, wait_ms=wait_ms)))
    thread.start()
    return thread, found


def is_woken_at_once(world):
    """Whether a poll of the topic gets its job by a notice, not when it asks again by itself after ten seconds."""
    with world.client("orders") as orders, world.client() as default, world.client("orders") as other:
        waiting, taken = jobs_in_background(default, "shared", 3_000)
        polling, jobs = jobs_in_background(other, "shared", 60_000)
        eventually("both polls wait", lambda: world.broker.metric("tidemill_gateway_parked_polls") == 2)
        began = time.monotonic()
        instance = orders.create("one_task", type="shared")
        polling.join(timeout=120)
        seconds = time.monotonic() - began
        expect([job.processInstanceKey for job in jobs] == [instance], f"the topic's own poll got {jobs}")
        waiting.join(timeout=120)
        expect(not taken, f"a poll of the default topic got {taken}")
        orders.complete(jobs[0])
        return seconds < 5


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
    world.refused(["'orders'", "is there with 2 partition(s)"], "topic", "create", "orders", "--partitions", "3")
    world.refused(["'default' is always there"], "topic", "create", "default")
    world.refused(["1 to 64 letters"], "topic", "create", "a b")
    world.refused(["beginning with a letter or digit"], "topic", "create", "--", "-a")
    world.refused(["number of brokers (1), but was 2"], "topic", "create", "other", "--replication-factor", "2")
    world.refused(["but was 0"], "topic", "create", "other", "--replication-factor", "0")
    world.refused(["1 to 4095 partitions, not 0"], "topic", "create", "other", "--partitions", "0")
    world.refused(["can hold at most"], "topic", "create", "other", "--partitions", "4000000000")
    world.refused(["tenant 'acme'", "its topic is 'acme-topic'"], "topic", "create", "other", "--tenant", "acme")
    world.refused(["invalid value 'best'"], "topic", "create", "other", "--placement", "best")
    expect(sorted(world.topics()) == ["acme-topic", "default", "orders"], f"{world.topics()}")


def a_topic_has_its_own_processes(world):
    with world.client("orders") as orders, world.client() as default, world.client("nowhere") as nowhere:
        orders.deploy("one_task", "message_wait")
        is_refused("NOT_FOUND", "one_task", default.create, "one_task")
        is_refused("NOT_FOUND", "'nowhere'", nowhere.create, "one_task")
        is_refused("NOT_FOUND", "'nowhere'", nowhere.activate, "t")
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
    # A machine that stands still may be late once.
    expect(any(is_woken_at_once(world) for _ in range(3)), "the topic's own poll is not told of a job")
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
            expect(partition_of(message) == 3 + java_hash(key) % 2, f"{key} went to {partition_of(message)}")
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


def java_hash(text):
    value = 0
    for byte in text.encode():
        value = (31 * value + byte) & 0xFFFFFFFF
    return abs(value - (1 << 32) if value >> 31 else value)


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
            is_refused("NOT_FOUND", ["does not belong to that topic", str(instance)], client.cancel, instance)
        (job,) = orders.activate("kept")
        is_refused("NOT_FOUND", "does not belong to that topic", default.complete, job)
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
        content = client_process("one_task")
        deployed = client.call("DeployResource", protocol.DeployResourceRequest(resources=[content],
                                                                                tenantId="acme"))
        tenants = {deployed.tenantId, deployed.deployments[0].process.tenantId}
        expect(tenants == {"acme"} and partition_of(deployed.key) == 5, f"{deployed}")
        created = client.call("CreateProcessInstance", request("acme"))
        expect((created.tenantId, partition_of(created.processInstanceKey)) == ("acme", 5), f"{created}")
        is_refused("INVALID_ARGUMENT", ["'abc'", "multi-tenancy is disabled"], client.call,
                   "CreateProcessInstance", request("abc"))
        is_refused("INVALID_ARGUMENT", "several", orders.call, "CreateProcessInstance", request("acme"))
        is_refused("INVALID_ARGUMENT", "several", orders.call, "ActivateJobs", activation("acme", "<default>"))
        is_refused("INVALID_ARGUMENT", ["'abc'", "multi-tenancy is disabled"], client.call, "ActivateJobs",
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


def client_process(name):
    from calls import PROCESSES
    return protocol.Resource(name=f"{name}.bpmn", content=(PROCESSES / f"{name}.bpmn").read_bytes())


def records_stay_in_their_topic(world):
    world.refused(["'default' has no partition 3"], "records", "--partition", "3")
    world.refused(["'orders' has no partition 1"], "records", "--partition", "1", "--topic", "orders")
    world.refused(["'nowhere'"], "records", "--partition", "1", "--topic", "nowhere")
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
    code, text = world.broker.get("/metrics")
    expect(code == 200 and 'topic="orders"' in text and 'topic="default"' in text, "metrics name no topics")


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
            expect(placed == {first + java_hash(key) % 3}, f"{key}: {placed}")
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
        created = eventually("a new instance", lambda: retry(orders.create, "one_task"))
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
        (job,) = eventually("the job is there", lambda: retry(orders.activate, "found-again"))
        expect(job.processInstanceKey == instance, f"{job}")
        orders.complete(job)


def retry(function, *arguments):
    try:
        return function(*arguments)
    except Refused as refused:
        expect(refused.code in ("UNAVAILABLE", "NOT_FOUND", "RESOURCE_EXHAUSTED"), f"{refused}")
        return None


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
        expect(broker.process.poll() is None, f"the broker ended:\n{broker.log()}")
    return suite.tally()


if __name__ == "__main__":
    sys.exit(main())
