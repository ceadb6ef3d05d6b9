"""Opens the data of a broker of release 0.3 that has added partitions and deleted a topic. Its log has compact entries.
With --record, replaces the archive."""

import json
import sys
import tarfile

from tests.cluster.partitions import MESSAGE_WAIT, Orders
from tests.harness import Broker, Suite, expect, same
from tests.released.released import HERE, unpack

ARCHIVE, ORDER_COUNT = "0.3-grown", 40
VARIABLES = {"order": "large", "items": [{"sku": f"SKU-{number**3}", "price": number / 4} for number in range(200)]}
suite = Suite("released")


def record():
    with Broker(partitions=1) as broker:
        broker.run("topic", "create", "deleted")
        broker.run("deploy", MESSAGE_WAIT)
        Orders(broker).add(ORDER_COUNT)
        broker.create("message_wait", VARIABLES)
        broker.run("cluster", "change", "--partitions", 3)
        broker.run("topic", "delete", "deleted", "--yes")
        broker.kill()
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            archive.add(broker.data_dir, "broker-0")


@suite.check("a topic that grew in 0.3 has its messages, subscriptions and variables")
def continues():
    with Broker(partitions=1, start=False) as broker:
        unpack(ARCHIVE, broker.directory)
        broker.data_dir = broker.directory / "broker-0"
        broker.start()
        broker.run("status", "--wait", 120)
        same(broker.topics(), {"default": [1, 3, 4]})
        values = [json.loads(line)["value"] for line in broker.run("records", "--partition", 1).stdout.splitlines()]
        expect([json.loads(it["value"]) for it in values if it.get("name") == "items"] == [VARIABLES["items"]], "the items")
        expect(sum(it.get("variables") == VARIABLES for it in values) == 2, "the creation command and its event")
        orders = Orders(broker)
        orders.count, orders.open = ORDER_COUNT, range(1, ORDER_COUNT + 1)
        return orders.check()


if __name__ == "__main__":
    sys.exit(record() if sys.argv[1:] == ["--record"] else suite.main())
