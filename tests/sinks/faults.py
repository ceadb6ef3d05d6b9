"""The file and webhook sinks under random faults, and when the new leader lacks the log.

  python -m tests.sinks.faults [--rounds N] [--seed N] [WORD...]
"""

import argparse
import shutil
import sys
import tempfile

from tests.harness import PROCESSES, TIMEOUT_SECONDS, Cluster, Suite, eventually, expect
from tests.sinks.exports import (
    add,
    check_documents,
    create,
    expected_documents,
    statuses,
    survive_faults,
    wait_until_exported,
)
from tests.sinks.targets import Directory, Receiver

suite = Suite("sink faults")


@suite.check("no record is lost under random faults, and the files have no duplicates")
def random_faults():
    with tempfile.TemporaryDirectory() as directory:
        targets = [Directory(f"{directory}/out", **{"rotate-bytes": 200_000}), Receiver(directory)]
        return survive_faults(targets, options.rounds, options.seed, ["--sink-dir", directory])


@suite.check("a new leader continues from the replicated position, and reads log that it lacks from another replica")
def failover():

    def fill(broker):
        """Writes log until a snapshot would allow its compaction."""
        for _ in range(10):
            broker.post("/v2/messages/publication", {"name": "filler", "variables": {"x": "x" * 500_000}})

    def first_position(broker):
        cluster.brokers[0].post("/v2/messages/publication", {"name": "filler"})
        return next(broker.records(), {}).get("position")

    with tempfile.TemporaryDirectory() as directory:
        receiver = Receiver(directory)
        # The log must be compacted, so that a new replica gets a snapshot.
        flags = ["--sink-dir", directory, "--snapshot-log-bytes", 65536, "--log-retention-bytes", 0]
        with Cluster(partitions=1, flags=flags) as cluster:
            first, second, third = cluster.brokers
            add(second, "hook", receiver.settings() | {"on-lag": "backpressure", "value-types": ["process-instance"]})
            first.run("deploy", PROCESSES / "straight.bpmn")
            for broker in cluster.brokers:
                cluster.transfer(1, broker)
                create(broker)
                eventually("the new leader exports", lambda it=broker: [row["broker"] for row in statuses(first, "hook")] == [it.node])
                wait_until_exported(first, "hook", 1)
            records = list(third.records())
            # A new replica gets a snapshot only if the leader's log is incomplete.
            eventually("compaction", lambda: fill(first) or first_position(first) > records[-1]["position"])
            wait_until_exported(first, "hook", 1)
            expect(first.request("POST", "/sinks/hook/pause").status == 200, "pause")
            eventually("the pause reaches the leader", lambda: statuses(third, "hook")[0]["state"] == "paused")
            cluster.transfer(1, first)
            count = len(receiver.read())
            create(first, marker="not yet exported")
            records += [it for it in first.records() if it["valueType"] == "PROCESS_INSTANCE"]
            third.kill()
            shutil.rmtree(third.data_dir)
            for _ in range(5):
                fill(first)
                offset = len(third.log())
                third.start()
                eventually("the new replica rejoins", lambda offset=offset: "has rejoined its group" in third.log()[offset:])
                start = eventually("its first record", lambda: first_position(third))
                if start > records[-1]["position"]:
                    break
                third.kill()
                shutil.rmtree(third.data_dir)
            else:
                raise AssertionError("the new replica got the whole log")
            cluster.transfer(1, third)
            eventually("the new replica learns the sink", lambda: [row["state"] for row in statuses(third, "hook")] == ["paused"])
            eventually("a replica that lacks unexported records is unhealthy",
                       lambda: [it["broker"] for it in third.health()["replicas_not_following"]] == [third.node])
            expect(len(receiver.read()) == count, "the pause holds on every leader")
            expect(third.request("POST", "/sinks/hook/resume").status == 200, "resume")
            wait_until_exported(third, "hook", 1)
            expect([(row["broker"], row["skippedRecords"]) for row in statuses(first, "hook")] == [(2, 0)], statuses(first, "hook"))
            expected = expected_documents(records, lambda it: (it["recordType"], it["valueType"]) == ("EVENT", "PROCESS_INSTANCE"))
            check_documents(receiver.read(), expected)
            first.run("status", "--wait", TIMEOUT_SECONDS)

            second.kill()
            expect(first.request("POST", "/sinks/hook/remove").status == 200, "remove")
            second.start()
            eventually("the removal reaches a broker that was down", lambda: not statuses(second, "hook"))
            expect(not statuses(first, "hook"), "it stays removed")


parser = argparse.ArgumentParser()
parser.add_argument("--rounds", type=int, default=8)
parser.add_argument("--seed", type=int, default=1)
parser.add_argument("words", nargs="*")
options = parser.parse_args()
sys.exit(suite.main(only=options.words))
