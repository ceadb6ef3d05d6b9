"""A broker checks its certificates and its files, and reports only the redundancy that it has.

  python -m tests.cluster.self_checks [WORD...]

WORDs select checks by title.
"""

import json
import shutil
import sys
import time

from tests.cluster.metadata import PROCESS, create, wait_for_problems
from tests.harness import (
    TIMEOUT_SECONDS,
    Api,
    Authority,
    Broker,
    Cluster,
    Suite,
    contains,
    eventually,
    expect,
    free_address,
    is_listening,
    same,
    temporary_directory,
)
from tests.harness.certificates import openssl

suite = Suite("self-checks")
EXPIRY, DAMAGE = "tidemill_certificate_expiry_timestamp_seconds", 21


def survives(broker):
    return broker.get("/cluster")["partitions"][0]["survives"]["brokers"]


@suite.check("peer certificates are reloaded, an invalid one is ignored, and a dead broker is not counted")
def peer_certificates():
    with temporary_directory() as directory:
        flags = Authority(directory, "old").peer_flags()
        with Cluster(partitions=1, flags=flags) as cluster:
            first, _, third = cluster.brokers
            cluster.wait_until_healthy()
            expect(first.metric(EXPIRY, 'certificate="peer"') > time.time() + 86_400, "the metric")
            contains(first.run("status").stderr, "the peer TLS certificate expires at")
            eventually("the tolerance of three replicas", lambda: survives(first) == 1)

            flags[1].write_text("not a certificate")
            wait_for_problems(first, "certificates")
            first.fails("the previous ones remain in use", "status")
            third.kill()
            eventually("the tolerance of two replicas", lambda: survives(first) == 0)

            # The restarted broker trusts only the new authority.
            for old, new in zip(flags[1::2], Authority(directory, "new").peer_flags()[1::2], strict=True):
                shutil.copy(new, old)
            wait_for_problems(first)
            third.start()
            cluster.wait_until_healthy()


@suite.check("an expired client certificate replaces no valid one, and is a problem")
def expired_certificate():
    with temporary_directory() as directory:
        authority = Authority(directory, "ca")
        pem, key = authority.sign("server", "127.0.0.1", "IP")
        metrics = free_address()
        with Broker(partitions=1, flags=["--tls-cert", pem, "--tls-key", key, "--metrics-addr", metrics], start=False) as broker:
            broker.launch()
            observer = Api(metrics)
            eventually("the metric", lambda: is_listening(metrics) and observer.metric(EXPIRY, "client") > time.time() + 86_400)
            same(observer.metric("tidemill_problem", "certificates"), 0)
            request = openssl("req", "-new", "-key", key, "-subj", "/CN=server")
            signer = ["-CA", authority.pem, "-CAkey", authority.key, "-extfile", directory / "server.extensions"]
            expired = openssl("x509", "-req", *signer, "-days", 0, data=request)
            time.sleep(1)
            pem.write_bytes(expired)
            eventually("the problem", lambda: observer.metric("tidemill_problem", "certificates") == 1)
            expect(observer.metric(EXPIRY, "client") > time.time(), "the previous certificate is not in use")
            broker.stop()
            broker.launch()
            eventually("the problem", lambda: is_listening(metrics) and observer.metric("tidemill_problem", "certificates") == 1)
            expect(observer.metric(EXPIRY, "client") <= time.time(), "the metric")
            contains(broker.log(), "the client TLS certificate expire")


def replace(path):
    shutil.copy(path, path.with_name("copy"))
    path.with_name("copy").rename(path)


@suite.check("a broker exits if its files are deleted or replaced, and does not restart without its journal")
def lost_files():
    def delete_journal(data):
        for path in (data / "partitions/1/journal").iterdir():
            path.unlink()

    def replace_until_noticed(pattern):
        # The broker learns the identity of a file at its first check.
        def fault(data):
            eventually("the exit", lambda: [replace(path) for path in data.glob(pattern)] and not broker.is_running())

        return fault

    faults = [delete_journal, shutil.rmtree, replace_until_noticed("partitions/1/vote"), replace_until_noticed("*/1/*/*.segment")]
    for fault in faults:
        with Broker(partitions=1) as broker:
            broker.run("deploy", PROCESS)
            create(broker)
            fault(broker.data_dir)
            same(broker.process.wait(TIMEOUT_SECONDS), DAMAGE)
            contains(broker.log(), "was deleted or replaced")
            if fault is delete_journal:
                same([broker.fails_to_start("has lost entries", "restore a backup") for _ in range(2)], [DAMAGE] * 2)


@suite.check("compaction is no loss, and deleted snapshots are reported and written again")
def lost_snapshots():
    def is_compacted():
        broker.request("POST", "/v2/messages/publication", {"name": "filler", "correlationKey": "", "variables": {"x": "x" * 500_000}})
        return json.loads(broker.record_page(1, 0)[0])["position"] > 50

    with Broker(partitions=1, flags=["--history", "off", "--snapshot-log-bytes", "64K", "--log-retention-bytes", "0"]) as broker:
        broker.run("deploy", PROCESS)
        key = create(broker)
        eventually("the compaction", is_compacted, pause=0)
        expect("were deleted" not in broker.log(), "a false alarm")

        def is_reported():
            shutil.rmtree(broker.data_dir / "partitions/1/snapshots", ignore_errors=True)
            return "the snapshots of these partitions were deleted: 1" in broker.log()

        eventually("the report", is_reported)
        eventually("a new snapshot", lambda: create(broker) and list(broker.data_dir.glob("partitions/1/snapshots/*.snapshot")))
        wait_for_problems(broker)
        broker.stop()
        broker.start()
        expect(broker.is_active(key), "the instance is lost")


@suite.check("a cluster without --replication-factor warns that it has one replica")
def single_replica():
    with Cluster(2, partitions=1, replicas=1, start=False) as cluster:
        first, second = cluster.brokers
        cluster.start()
        cluster.wait_until_healthy()
        first.stop()
        del first.membership["--replication-factor"]
        first.start()
        cluster.wait_until_healthy()
        contains(first.run("status").stderr, "warning: the replication factor is 1")
        contains(first.log(), "the replication factor is 1")
        expect("replication factor is 1" not in second.run("status").stderr + second.log(), "it was chosen")


if __name__ == "__main__":
    sys.exit(suite.main())
