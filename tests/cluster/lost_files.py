"""Brokers whose files are lost or changed, whose disks were replaced, or whose partition 1 is unavailable.

Usage: python -m tests.cluster.lost_files [WORD...]
"""

import http.server
import os
import shutil
import sys
import threading
import time

from tests.analysis.models import END, START, bpmn, task
from tests.broker.rest_connector import connectors, model
from tests.harness import (
    DISCONNECTED,
    OUTAGE,
    RESOURCE_EXHAUSTED,
    TIMEOUT_SECONDS,
    Broker,
    Cluster,
    Refused,
    Suite,
    contains,
    eventually,
    expect,
    retry,
    same,
    tidemill,
)

suite = Suite("lost_files")
WAITING = {"p.bpmn": bpmn(START, task("a"), END, flows="start a end")}
DATA_DIRECTORY, DAMAGE, PAGE = 11, 21, 4096


def newest_segment(broker):
    """The last file of the journal that has entries, and the length of its content."""
    paths = sorted((broker.data_dir / "partitions/1/journal").glob("*.segment"))
    return [(path, used) for path in paths if (used := len(path.read_bytes().rstrip(b"\0")))][-1]


def zero_end(path, used):
    with open(path, "r+b") as file:
        file.seek(used // PAGE // 2 * PAGE)
        file.write(bytes(used // 2 + 2 * PAGE))


DAMAGES = {"is missing": lambda path, _: path.unlink(), "is truncated": lambda path, used: os.truncate(path, used // 2), "were committed": zero_end}


@suite.check("a single broker refuses a short log until its files return or a recovery is forced")
def sole_replica():
    for evidence, damage in DAMAGES.items():
        with Broker(partitions=1, standalone=True) as broker:
            broker.deploy(WAITING)
            early = broker.create("p")
            broker.stop()
            broker.start()
            late = [broker.create("p") for _ in range(20)]
            # Only zeros need the commit index, which a stop stores.
            broker.stop() if damage is zero_end else broker.kill()
            path, used = newest_segment(broker)
            content = path.read_bytes()
            damage(path, used)
            for _ in range(2):
                same(broker.fails_to_start(evidence, "restore a backup", "tidemill cluster force"), DAMAGE)
            shutil.copytree(broker.data_dir, broker.directory / "short")
            path.write_bytes(content)
            broker.start()
            same([key for key in late if not broker.is_active(key)], [])
            broker.stop()

            shutil.rmtree(broker.data_dir)
            shutil.move(broker.directory / "short", broker.data_dir)
            contains(tidemill("cluster", "force", "--data-dir", broker.data_dir).stdout, "Nothing has been changed", "--yes")
            tidemill("cluster", "force", "--data-dir", broker.data_dir, "--yes")
            broker.start()
            expect(int(retry(OUTAGE, broker.create, "p")) > int(late[-1]), "a key was reused")
            expect(broker.is_active(early) and not broker.is_active(late[-1]), "the intact part of the log remains")
            broker.stop()
            broker.start()


@suite.check("a group whose replicas have all lost their newest segment does not reuse keys")
def no_intact_replica():
    with Cluster(partitions=1) as cluster:
        first = cluster.brokers[0]
        first.deploy(WAITING)
        for broker in cluster.brokers:
            broker.kill()
        cluster.start()
        cluster.wait_until_healthy()
        lost = [int(retry(OUTAGE, first.create, "p")) for _ in range(5)]
        cluster.wait_until_healthy()
        for broker in cluster.brokers:
            broker.kill()
        for broker in cluster.brokers:
            newest_segment(broker)[0].unlink()
        cluster.start()
        expect(int(retry(OUTAGE, first.create, "p")) > max(lost), "a key was reused")
        expect(not any(first.is_active(key) for key in lost), "the instances were in the lost segment")


@suite.check("a discarded log of partition 1 does not delete a later topic of the same name")
def discarded_catalog():
    with Cluster(partitions=1) as cluster:
        first, second, survivor = cluster.brokers
        partition, old = second.data_dir / "partitions/1", cluster.directory / "old"
        first.deploy(WAITING)
        cluster.wait_until_healthy()
        survivor.kill()
        retry(OUTAGE, first.deploy, WAITING)
        first.run("topic", "create", "orders")
        first.run("topic", "delete", "orders", "--yes", "--force")
        eventually("the deletion", lambda: second.log_lines("moved the files of a deleted topic"))
        second.stop()
        first.kill()
        partition.rename(old)
        for broker in (first, second):
            shutil.rmtree(broker.data_dir)
            broker.flags = [*broker.flags, "--join"]
        tidemill("cluster", "force", "--data-dir", survivor.data_dir, "--lost", "0,1", "--yes")
        cluster.start()
        survivor.run("status", "--wait", TIMEOUT_SECONDS)
        survivor.run("topic", "create", "orders")
        retry(OUTAGE, survivor.deploy, WAITING, topic="orders")
        key = retry(OUTAGE, survivor.create, "p", topic="orders")
        survivor.run("status", "--wait", TIMEOUT_SECONDS)
        # This is the state of a broker that has replaced its catalog, and has restarted before it moved its log aside.
        second.stop()
        shutil.rmtree(partition)
        old.rename(partition)
        second.start()
        same(list(second.data_dir.glob("deleted/*")), [])
        survivor.run("status", "--wait", TIMEOUT_SECONDS)
        cluster.transfer(1, second)
        survivor.run("status", "--wait", TIMEOUT_SECONDS)
        same([path for broker in cluster.brokers for path in broker.data_dir.glob("deleted/*")], [])
        expect(retry(OUTAGE, survivor.is_active, key), "the instance is lost")


@suite.check("a single broker refuses a partition 1 that is older than its topics")
def old_catalog():
    with Broker(partitions=1, standalone=True) as broker:
        partition, old = broker.data_dir / "partitions/1", broker.directory / "old"
        broker.deploy(WAITING)
        broker.stop()
        shutil.copytree(partition, old)
        broker.start()
        broker.run("topic", "create", "pay", "--partitions", 1)
        broker.stop()
        shutil.rmtree(partition)
        old.rename(partition)
        same(broker.fails_to_start("has topics from term", "tidemill cluster force"), DAMAGE)
        (partition / "vote").unlink()
        same(broker.fails_to_start("has topics from term", "tidemill cluster force"), DAMAGE)
        tidemill("cluster", "force", "--data-dir", broker.data_dir, "--yes")
        broker.start()

        def is_reported():
            return any("creation was lost: pay" in it["message"] for it in (broker.health() or {}).get("problems", []))

        # The broker restarts itself to forget the topic.
        eventually("the report", is_reported, retry_on=DISCONNECTED)


@suite.check("a forced recovery with the reports of two survivors continues from the longer log")
def two_survivors():
    with Cluster(5, partitions=1) as cluster:
        first, second, third, longer, shorter = cluster.brokers
        first.deploy(WAITING)
        cluster.wait_until_healthy()
        # Each of the other three is then part of the quorum.
        second.kill()
        shorter.kill()
        key = retry(OUTAGE, first.create, "p")
        for broker in (first, third, longer):
            broker.kill()

        def force(broker, *flags):
            return tidemill("cluster", "force", "--data-dir", broker.data_dir, "--lost", "0,1,2", *flags, check=False)

        for broker in (longer, shorter):
            (broker.directory / "report.json").write_text(force(broker, "--output=json").stdout)
        contains(force(shorter, "--yes").stderr, "--survivor")
        for broker, other in ((longer, shorter), (shorter, longer)):
            same(force(broker, "--yes", "--survivor", other.directory / "report.json").returncode, 0)
        cluster.start([longer, shorter])
        expect(retry(OUTAGE, shorter.is_active, key), "the instance is lost")


@suite.check("a forced recovery continues from a snapshot that is newer than the remaining log")
def snapshot_after_the_log():
    with Broker(partitions=1, standalone=True, flags=["--snapshot-log-bytes", "1M"]) as broker:
        broker.deploy(WAITING)
        broker.stop()
        broker.start()
        first = broker.create("p")

        def has_snapshot():
            broker.create("p", {"text": os.urandom(50_000).hex()})
            return list((broker.data_dir / "partitions/1/snapshots").glob("*.snapshot"))

        eventually("a snapshot", has_snapshot)
        broker.kill()
        for path in sorted((broker.data_dir / "partitions/1/journal").glob("*.segment"))[1:]:
            path.unlink()
        same(broker.fails_to_start("restore a backup", "tidemill cluster force"), DAMAGE)
        tidemill("cluster", "force", "--data-dir", broker.data_dir, "--yes")
        for _ in range(2):
            broker.start()
            retry(OUTAGE, broker.create, "p")
            expect(broker.is_active(first), "the snapshot has the instance")
            broker.stop()


@suite.check("a changed or missing identity is refused, unless its checksum was removed")
def identity():
    with Broker(partitions=3, standalone=True) as broker:
        broker.stop()
        path = broker.data_dir / "tidemill.toml"
        text = path.read_text()
        path.write_text(text.replace("partitions = 3", "partitions = 2"))
        same(broker.fails_to_start("tidemill.toml", "checksum"), DATA_DIRECTORY)
        path.unlink()
        same([broker.fails_to_start("tidemill.toml is missing") for _ in range(2)], [DATA_DIRECTORY] * 2)
        path.write_text(text.partition("\n")[2])
        broker.start()
        contains(path.read_text().partition("\n")[0], "checksum")


@suite.check("a broker that was replaced while it was paused stops when it resumes")
def replaced_while_paused():
    with Cluster(partitions=1) as cluster:
        first, _, paused = cluster.brokers
        cluster.wait_until_healthy()
        eventually("the epoch", lambda: "[epochs.peers.2]" in (first.data_dir / "tidemill.toml").read_text())
        with Cluster(partitions=1, start=False) as other:
            replacement = other.brokers[2]
            replacement.membership["--contact-points"] = paused.membership["--contact-points"]
            paused.pause()
            replacement.start()
            eventually("the replacement's vote", lambda: first.run("status", check=False).returncode == 0)
            paused.resume()
            same(paused.process.wait(TIMEOUT_SECONDS), DATA_DIRECTORY)
            contains(paused.log(), "has replaced this one")
            replacement.stop()
            replacement.start()
            first.run("status", "--wait", TIMEOUT_SECONDS)


class Service(http.server.ThreadingHTTPServer):
    """Counts its calls, and the most that were open at once."""

    def __init__(self):
        service, self.lock, self.count, self.open, self.peak = self, threading.Lock(), 0, 0, 0

        class Call(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                with service.lock:
                    service.open += 1
                    service.peak = max(service.peak, service.open)
                time.sleep(0.1)
                with service.lock:
                    service.open, service.count = service.open - 1, service.count + 1
                self.send_response(204)
                self.end_headers()

            def log_message(self, *_):
                pass

        super().__init__(("127.0.0.1", 0), Call)
        threading.Thread(target=self.serve_forever, daemon=True).start()


@suite.check("the connector's limit per host holds before, during and after an outage of partition 1")
def connector_without_partition_1():
    service = Service()
    with Cluster(partitions=1, replicas=1, flags=connectors("loopback", "--connector-host-concurrency", 2)) as cluster:
        first, second, _ = cluster.brokers
        second.run("topic", "create", "shop", "--replication-factor", 3)
        inputs = {"method": "GET", "url": f"http://127.0.0.1:{service.server_port}/", "authentication.type": "noAuth"}
        retry(OUTAGE, second.deploy, {"p.bpmn": model("p", inputs)}, topic="shop")

        def call(count):
            service.peak, expected = 0, service.count + count
            for _ in range(count):
                retry(OUTAGE, second.create, "p", topic="shop")
            eventually("the calls", lambda: service.count >= expected)
            same(service.peak, 2)

        call(12)
        first.stop()
        call(12)
        first.start()
        cluster.wait_until_healthy()
        call(12)


@suite.check("expired messages that wait for a lost partition have a quota, and leave when it returns")
def held_messages():
    with Cluster(2, partitions=1, replicas=1, flags=["--memory", "160M"]) as cluster:
        healthy, lost = cluster.brokers
        healthy.run("topic", "create", "events", "--partitions", 2, "--replication-factor", 1)
        healthy.deploy(WAITING)

        def publish(key):
            body = {"name": "reading", "correlationKey": key, "variables": {"text": "x" * 500_000}}
            return int(healthy.post("messages/publication", body, topic="events")["messageKey"]) >> 51

        keys = {retry(OUTAGE, publish, f"k{number}"): f"k{number}" for number in range(8)}
        key = next(key for partition, key in keys.items() if cluster.leader(partition) is healthy)
        lost.stop()

        def is_refused():
            try:
                publish(key)
            except Refused as refused:
                expect(refused.code in RESOURCE_EXHAUSTED, refused)
                contains(refused.message, "expired messages")
                return True
            return False

        eventually("a refusal", is_refused)
        healthy.create("p")
        lost.start()
        eventually("the end of the refusals", lambda: not is_refused())


if __name__ == "__main__":
    sys.exit(suite.main(only=sys.argv[1:]))
