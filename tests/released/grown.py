#!/usr/bin/env python3
"""Opens the data of a broker of release 0.3 that has added partitions and deleted a topic. Its log has compact entries.
With --record, replaces the archive."""

import contextlib
import json
import sys
import tarfile

from released import HERE, unpack

sys.path.append(str(HERE.parent / "cluster"))
from checks import Suite, expect  # noqa: E402
from growth import stopped_cluster, succeeds  # noqa: E402
from partitions import MESSAGE_WAIT, Orders, partitions_of, post  # noqa: E402

ARCHIVE, ORDER_COUNT = "0.3-grown", 40
VARIABLES = {"order": "large", "items": [{"sku": f"SKU-{number**3}", "price": number / 4} for number in range(200)]}
suite = Suite("released")


@contextlib.contextmanager
def one_broker():
    with stopped_cluster(1, 1, 1, 1) as cluster:
        yield cluster, cluster.brokers[0]


def record():
    with one_broker() as (cluster, broker):
        cluster.mend()
        succeeds(broker, "topic", "create", "deleted")
        succeeds(broker, "deploy", MESSAGE_WAIT)
        Orders(broker).add(ORDER_COUNT)
        post(broker, "/v2/process-instances", {"processDefinitionId": "message_wait", "variables": VARIABLES})
        succeeds(broker, "cluster", "change", "--partitions", 3)
        succeeds(broker, "topic", "delete", "deleted", "--yes")
        broker.kill()
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            archive.add(broker.data, broker.data.name)


@suite.check("a topic that grew in 0.3 has its messages, subscriptions and variables")
def continues():
    with one_broker() as (cluster, broker):
        unpack(ARCHIVE, cluster.folder)
        broker.start()
        broker.run("status", "--wait", 120)
        expect(partitions_of(broker, "default") == [1, 3, 4] and not partitions_of(broker, "deleted"), "the topics")
        values = [json.loads(line)["value"] for line in broker.run("records", "--partition", 1).stdout.splitlines()]
        expect([json.loads(it["value"]) for it in values if it.get("name") == "items"] == [VARIABLES["items"]], "the items")
        expect(sum(it.get("variables") == VARIABLES for it in values) == 2, "the creation command and its event")
        orders = Orders(broker)
        orders.count, orders.open = ORDER_COUNT, range(1, ORDER_COUNT + 1)
        return orders.check()


if __name__ == "__main__":
    sys.exit(record() if sys.argv[1:] == ["--record"] else suite.main())
