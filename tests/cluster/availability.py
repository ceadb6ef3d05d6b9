"""Probes that show whether a partition accepts commands. Each probe is a new message, so none is a retry."""

import itertools
import time

from tests.harness import OUTAGE, Refused, eventually, partition_for


def publish_probe(broker, partition=1, timeout=30):
    keys = (f"probe-{number}" for number in itertools.count())
    key = next(key for key in keys if partition_for(key, broker.partitions) == partition)
    broker.post("messages/publication", {"name": "probe", "correlationKey": key}, timeout=timeout, retry_on={})


def accepts(broker, partition=1, timeout=30):
    try:
        publish_probe(broker, partition, timeout)
    except Refused as refused:
        if not refused.matches(OUTAGE) or not broker.is_running():
            raise
        return False
    return True


def seconds_until_accepted(broker, since, partition=1, timeout=30):
    eventually(f"a command for partition {partition}", lambda: accepts(broker, partition, timeout), pause=0.02)
    return time.monotonic() - since
