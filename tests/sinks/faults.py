#!/usr/bin/env python3
"""The file and webhook sinks under random faults, and when the new leader lacks the log.

  faults.py [--rounds N] [--seed N] [WORD...]
"""

import argparse
import contextlib
import pathlib
import shutil
import sys
import tempfile

from harness import (
    PROCESSES,
    add,
    call,
    check_documents,
    create,
    expected_documents,
    log_records,
    statuses,
    survive_faults,
    wait_until_exported,
)
from targets import Directory, Receiver

from checks import Suite, eventually, expect  # isort: skip
from cluster import Cluster  # isort: skip
from common import PATIENCE_SECONDS, TIDEMILL  # isort: skip
from networks import Loopback  # isort: skip

suite = Suite("sink faults")


@suite.check("no record is lost under random faults, and the files have no duplicates")
def random_faults():
    with tempfile.TemporaryDirectory() as directory:
        targets = [Directory(f"{directory}/out", **{"rotate-bytes": 200_000}), Receiver(directory)]
        return survive_faults(targets, options.rounds, options.seed, ["--sink-dir", directory])


@suite.check("a new leader continues from the replicated position, and reads log that it lacks from another replica")
def failover():
    def lead(broker):
        def leads():
            call(broker, f"/cluster/transfer?partition=1&to={broker.node}")
            return cluster.leader() is broker

        eventually("the transfer", leads, pause=0.3)

    def fill(broker):
        """Writes log until a snapshot would allow its compaction."""
        for _ in range(10):
            call(broker, "/v2/messages/publication", {"name": "filler", "variables": {"x": "x" * 500_000}})

    def first_position(broker):
        call(cluster.brokers[0], "/v2/messages/publication", {"name": "filler"})
        with contextlib.suppress(OSError, StopIteration):
            return next(log_records(broker, 1))["position"]

    with tempfile.TemporaryDirectory() as directory:
        receiver = Receiver(directory)
        flags = ["--sink-dir", directory, "--snapshot-log-bytes", 65536, "--log-retention-bytes", 0]
        with Cluster(pathlib.Path(directory), TIDEMILL, Loopback(), 3, 1, flags=flags) as cluster:
            first, second, third = cluster.brokers
            add(second, "hook", receiver.settings() | {"on-lag": "backpressure", "value-types": ["process-instance"]})
            first.run("deploy", PROCESSES / "straight.bpmn")
            for broker in cluster.brokers:
                lead(broker)
                create(broker)
                eventually("the new leader exports", lambda it=broker: [row["broker"] for row in statuses(first, "hook")] == [it.node])
                wait_until_exported(first, "hook", 1)
            records = list(log_records(third, 1))
            # A new replica gets a snapshot only if the leader's log is incomplete.
            eventually("compaction", lambda: fill(first) or first_position(first) > records[-1]["position"])
            wait_until_exported(first, "hook", 1)
            expect(call(first, "/sinks/hook/pause")[0] == 200, "pause")
            eventually("the pause reaches the leader", lambda: statuses(third, "hook")[0]["state"] == "paused")
            lead(first)
            count = len(receiver.read())
            create(first, marker="not yet exported")
            records += [it for it in log_records(first, 1) if it["valueType"] == "PROCESS_INSTANCE"]
            third.kill()
            shutil.rmtree(third.data)
            for _ in range(5):
                fill(first)
                third.start()
                eventually("the new replica is up", third.seen)
                start = eventually("its first record", lambda: first_position(third))
                if start > records[-1]["position"]:
                    break
                third.kill()
                shutil.rmtree(third.data)
            else:
                raise AssertionError("the new replica got the whole log")
            lead(third)
            eventually("the new replica learns the sink", lambda: [row["state"] for row in statuses(third, "hook")] == ["paused"])
            expect(len(receiver.read()) == count, "the pause holds on every leader")
            expect(call(third, "/sinks/hook/resume")[0] == 200, "resume")
            wait_until_exported(third, "hook", 1)
            expect([(row["broker"], row["skippedRecords"]) for row in statuses(first, "hook")] == [(2, 0)], cluster.logs())
            expected = expected_documents(records, lambda it: (it["recordType"], it["valueType"]) == ("EVENT", "PROCESS_INSTANCE"))
            check_documents(receiver.read(), expected)
            first.run("status", "--wait", PATIENCE_SECONDS)

            second.kill()
            expect(call(first, "/sinks/hook/remove")[0] == 200, "remove")
            second.start()
            eventually("the removal reaches a broker that was down", lambda: second.seen() and not statuses(second, "hook"))
            expect(not statuses(first, "hook"), "it stays removed")


parser = argparse.ArgumentParser()
parser.add_argument("--rounds", type=int, default=8)
parser.add_argument("--seed", type=int, default=1)
parser.add_argument("words", nargs="*")
options = parser.parse_args()
sys.exit(suite.main(options.words))
