"""Compares the Kafka sink with a librdkafka producer that sends the same keys and values to the same server.

    ./test install/kafka install/suites
    target/tools/suites/bin/python -m bench.sinks.kafka

Both write to one topic with one partition, without compression, and wait for all in-sync replicas. The loader has its
messages in memory, and keeps several requests in flight. See common.py for the method.
"""

import contextlib
import importlib
import json
import pathlib
import sys
import time
from typing import Any

from . import common

confluent_kafka: Any = importlib.import_module("confluent_kafka")
kafka_server: Any = importlib.import_module("tests.sinks.kafka_server")

PRODUCER_SETTINGS = {
    "acks": "all",
    "linger.ms": 20,
    "batch.size": 768 << 10,
    "delivery.report.only.error": True,
    # The queue can hold the whole backlog.
    "queue.buffering.max.messages": 0,
    "queue.buffering.max.kbytes": 16 << 20,
}
TIMEOUT_SECONDS = 120


class Kafka(common.Target):
    instances = 30_000

    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        super().__init__(directory, stack)
        self.server = stack.enter_context(kafka_server.Server(directory, jvm=["-Xms1g", "-Xmx1g"]))

    def settings(self, run: str) -> common.Json:
        self.server.create(run, 1)
        return {"type": "kafka", "url": self.server.addresses["DIRECT"], "single-topic": run}

    def prepare(self, backlog: common.Backlog) -> None:
        lines = backlog.path.read_bytes().splitlines()
        self.messages = [(b'{"partitionId":1,"position":%d}' % json.loads(line)["position"], line) for line in lines]

    def bulk_load(self, run: str) -> float:
        self.server.create(run, 1)
        producer = confluent_kafka.Producer(self.server.client_settings | PRODUCER_SETTINGS)
        producer.list_topics(run, timeout=TIMEOUT_SECONDS)
        start = time.monotonic()
        for key, value in self.messages:
            producer.produce(run, value, key, 0)
        producer.flush(TIMEOUT_SECONDS)
        return time.monotonic() - start

    def clear(self, run: str) -> None:
        partition = confluent_kafka.TopicPartition(run, 0)
        offsets = self.server.admin.list_offsets({partition: confluent_kafka.admin.OffsetSpec.latest()})
        count = offsets[partition].result().offset
        if count != len(self.messages):
            raise SystemExit(f"{run} wrote {count} messages instead of {len(self.messages)}")
        self.server.admin.delete_topics([run])[run].result()


if __name__ == "__main__":
    sys.exit(common.main(Kafka, __doc__))
