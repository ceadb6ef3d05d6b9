"""Idempotent creation over REST, gRPC and the command line."""

import concurrent.futures
import json
import sys

from tests.broker.job_policies import model
from tests.harness import Broker, Suite, contains, eventually, expect, expect_refused, partition_of, same
from tests.harness.rpc import Client, protocol

suite = Suite("idempotency")


def create(api, key, status=200, process="p", **fields):
    return api.post("process-instances", {"processDefinitionId": process, **fields}, status, headers={"Idempotency-Key": key})


def create_by_grpc(broker, key, **variables):
    with Client(broker.grpc, metadata=[("idempotency-key", key)]) as client:
        return str(client.create("p", **variables))


@suite.check("all protocols return the same instance, after its end and after a crash")
def protocols():
    with Broker(partitions=3) as broker, concurrent.futures.ThreadPoolExecutor(8) as pool:
        broker.deploy(model())
        variables = {"a": 1, "b": [2.5, {"c": None}]}
        first, *others = pool.map(lambda _: create(broker, "k", variables=variables), range(16))
        same(others, [first] * 15)
        broker.run("worker", "work", "--jobs", 1)
        broker.kill()
        broker.start()
        broker.deploy(model(job_type="newer"))
        key = first["processInstanceKey"]
        same(create(broker, '"k"', variables=dict(reversed(variables.items()))), first)
        same(create_by_grpc(broker, "k", **variables), key)
        contains(broker.run("create", "p", "--idempotency-key", "k", "--variables", json.dumps(variables)).stdout, key)
        contains(create(broker, "k", 400, variables={"a": 2})["detail"], "already used for a different request")
        expect_refused("INVALID_ARGUMENT", "different request", create_by_grpc, broker, "k")
        for invalid in ("", "x" * 257, "ü"):
            contains(create(broker, invalid, 400)["detail"], "'Idempotency-Key' must have one value of 1 to 256")
        same(len(broker.search("process-instances")), 1)
        same({partition_of(create_by_grpc(broker, f"key-{number}")) for number in range(9)}, {1, 2, 3})


@suite.check("a client that stopped waiting for the result gets it with a repetition")
def awaited():
    with Broker() as broker, Client(broker.grpc, metadata=[("idempotency-key", "k")]) as client:
        broker.deploy(model())
        create(broker, "k", 504, awaitCompletion=True, requestTimeout=100)
        broker.run("worker", "work", "--jobs", 1, "--variables", '{"total": 5}')
        result = create(broker, "k", awaitCompletion=True)
        same(result["variables"], {"total": 5})
        request = protocol.CreateProcessInstanceWithResultRequest(request={"bpmnProcessId": "p", "version": -1})
        same(str(client.call("CreateProcessInstanceWithResult", request).processInstanceKey), result["processInstanceKey"])


@suite.check("a business ID serves as the key, and keys expire after the configured time")
def business_ids():
    with Broker(partitions=3) as broker:
        broker.deploy(model(properties={"idempotentBusinessId": "true"}))
        first = [broker.create("p", businessId=f"A-{number}") for number in range(6)]
        broker.run("worker", "work", "--jobs", 6)
        same([broker.create("p", businessId=f"A-{number}") for number in range(6)], first)
        same([create(broker, "other" + key, businessId=f"A-{number}")["processInstanceKey"] for number, key in enumerate(first)], first)
        broker.post("process-instances", {"processDefinitionId": "p", "businessId": "A-0", "variables": {"a": 1}}, 400)
        broker.run("config", "set", "idempotency-seconds", 1)
        eventually("the expiry", lambda: broker.create("p", businessId="A-0") != first[0])
        broker.fails("idempotency-seconds", "config", "set", "idempotency-seconds", 0)


@suite.check("keys belong to a topic, stay valid when it grows, and grant no access")
def topics():
    with Broker(users={"root": "--role admin", "reader": "--role reader", "worker": "--role worker"}) as broker:
        broker.run("topic", "create", "other")
        other = broker.client("root", "other")
        for api in (broker, other):
            api.deploy(model())
        expect(create(broker, "k") != create(other, "k"), "two topics share a key")
        create(broker.client("reader"), "k", 403)
        contains(create(broker.client("worker"), "k", 400)["detail"], "by another user")
        first = [create(other, f"old-{number}") for number in range(10)]
        broker.run("cluster", "change", "--topic", "other", "--partitions", 4)
        added = [create(other, f"new-{number}") for number in range(40)]
        same([create(other, f"old-{number}") for number in range(10)], first)
        same([create(other, f"new-{number}") for number in range(40)], added)
        same(len({partition_of(it["processInstanceKey"]) for it in added}), 4)


if __name__ == "__main__":
    sys.exit(suite.main())
