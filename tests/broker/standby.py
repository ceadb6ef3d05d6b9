#!/usr/bin/env python3
"""A standby follows a primary under load, and is promoted with everything up to the point that it reported.

standby.py [WORD...]

WORDs select checks by title. The cluster check runs the commands of docs/operate/standby.md.
"""

import contextlib
import itertools
import json
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time

from backups import PROCESS, Bucket, Traffic, backup, check_moment, in_topic, jobs_in
from checks import Skipped, Suite, expect
from common import PATIENCE_SECONDS, ROOT, TIDEMILL, Broker
from ports import free_address
from restored_clusters import LIGHT, cluster_id, request, wait_for, wait_until_healthy

sys.path.append(str(ROOT / "tests" / "cluster"))
from zoned_network import ZonedNamespaces

suite = Suite("standby")
HOSTS = "dr0,dr1,dr2"


class TimedTraffic(Traffic):
    """Also records when each command was acknowledged."""

    def __init__(self, brokers):
        self.times = {}
        super().__init__([broker.http for broker in brokers], pause=0.15)

    def create(self, client, order):
        super().create(client, order)
        self.times["created", order] = time.time()

    def publish(self, client, order):
        super().publish(client, order)
        self.times["published", order] = time.time()

    def check(self, broker, point):
        """The broker has each command that was acknowledged before a recovery point exactly once, and no later one."""
        moment = point["timeMs"] / 1000
        created = {order: key for order, key in self.created.items() if self.times["created", order] < moment}
        published = {order for order in self.published if self.times["published", order] < moment}
        expect(any(self.begun[order] > point["backupMs"] / 1000 for order in created), "the log was not needed")
        return check_moment(broker, self, moment, (created, published))


class Site(contextlib.ExitStack):
    """A temporary directory, and the processes and threads that end with it."""

    def __init__(self):
        super().__init__()
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="tidemill-standby-")))
        self.store = f"file://{self.folder}/store"

    def broker(self, *flags, partitions=2):
        return self.push(Broker(partitions=partitions, flags=[*LIGHT, *map(str, flags)]))

    def primary(self, *flags, partitions=2):
        broker = self.broker("--backup-store", self.store, "--backup-log", *flags, partitions=partitions)
        broker.start()
        broker.run("deploy", str(PROCESS))
        return broker

    def standby(self, *flags, partitions=2):
        return launched(self.broker("--standby-of", self.store, *flags, partitions=partitions))

    def traffic(self, *brokers):
        traffic = TimedTraffic(brokers)
        self.callback(traffic.end)
        return traffic


def launched(broker):
    def responds():
        expect(broker.process.poll() is None, broker.log())
        return request(broker, "GET", "/health")

    broker.launch()
    wait_for("the start", responds)
    return broker


def restart(broker):
    broker.kill()
    launched(broker)


def command(brokers, *words, check=True):
    addresses = ",".join(broker.http for broker in brokers)
    return brokers[0].run("standby", *words, "--brokers", addresses, check=check)


def result(done):
    return json.loads(done.stdout)


def expect_refusal(done, reason):
    expect(done.returncode == 1 and reason in done.stderr, f"expected '{reason}': {done.stdout}{done.stderr}")


def expect_failed_start(broker, reason):
    broker.launch()
    expect(broker.process.wait(timeout=PATIENCE_SECONDS) != 0 and reason in broker.log(), broker.log())


def catch_up(brokers, *words, backup_id=None):
    """Waits until the standby has the present state, and returns the recovery point that it reports."""
    now_ms = time.time() * 1000

    def reached():
        point = result(command(brokers, "status", "--json", *words, check=False))["recoveryPoint"]
        return point and point["timeMs"] > now_ms and backup_id in (None, point["backup"]) and point

    return wait_for("the standby to catch up", reached)


def metric(broker, name):
    lines = broker.get("/metrics")[1].splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith(f"tidemill_standby_{name} "))


def documented(replacements):
    """The arguments of each command in the manual's page."""
    text = (ROOT / "docs/operate/standby.md").read_text().replace("\\\n", "").replace(" ...", "")
    for example, actual in replacements.items():
        text = text.replace(example, actual)
    return [shlex.split(line)[1:] for line in text.splitlines() if line.strip().startswith("tidemill ")]


def documented_clusters(site):
    """A primary and a standby with three brokers each, not started yet."""
    clusters = [], []
    for number, brokers in enumerate(clusters):
        peers = [free_address() for _ in range(3)]
        for node, peer in enumerate(peers):
            shape = f"--node-id {node} --cluster-size 3 --replication-factor 3 --contact-points {','.join(peers)}"
            names = {"s3://backups/prod": site.store, "s3://backups/dr": f"{site.store}-dr", HOSTS: ",".join(peers)}
            flags = documented({**names, "--node-id 0": f"--node-id {node}"})[number][1:]
            brokers.append(site.broker(*flags, *([] if number else shape.split()), "--peer-addr", peer, partitions=3))
            brokers[-1].node = node
    return clusters


@suite.check("a cluster is promoted at one cut with the commands of the manual, despite kills")
def cluster():
    with Site() as site:
        primary, standby = documented_clusters(site)
        _, _, status, dry_run, promote, force = documented({HOSTS: ",".join(broker.http for broker in standby)})
        run = standby[0].run
        for broker in standby:
            launched(broker)
        expect_refusal(run(*force, check=False), "has not copied a complete backup")
        for broker in primary:
            launched(broker)
        wait_until_healthy(primary)
        primary[0].run("deploy", str(PROCESS))
        traffic = site.traffic(*primary)
        wait_for("the scheduled backup", lambda: run(*status, check=False).returncode == 0)
        in_topic(primary[0], "later")
        for broker in [primary[2], *standby]:
            traffic.until(len(traffic.created) + 10)
            restart(broker)
        catch_up(standby)
        expect("4 partition(s)" in run(*dry_run).stdout, "the plan lacks the new topic")
        expect_refusal(command(standby[:2], "promote", "--force", check=False), "consists of brokers [0, 1, 2]")
        expect_refusal(command(primary, "promote", check=False), "is not a standby")

        # One broker misses the last pieces, and then the store is lost together with the primary.
        reported = result(run(*status, "--json"))
        standby[1].kill()
        expect(run(*force, check=False).returncode == 1, "a promotion without one of the brokers")
        ahead = catch_up(standby[::2])
        for broker in primary:
            broker.kill()
        traffic.end()
        (site.folder / "store").rename(site.folder / "lost")
        launched(standby[1])
        expect_refusal(run(*promote, check=False), "cannot confirm that the primary has stopped")

        # A coordinator fails after it has reached the first broker, which then crashes too.
        plan = result(run(*dry_run, "--json"))
        point = plan["recoveryPoint"]
        expect(reported["recoveryPoint"]["timeMs"] <= point["timeMs"] < ahead["timeMs"], f"{reported} {point} {ahead}")
        request(standby[0], "PUT", "/standby/promotion", {"point": point, "copy": 5000, "layout": plan["layout"]})
        restart(standby[0])
        wait_for("the restore", lambda: (request(standby[0], "GET", "/standby") or {}).get("phase") == "starting")
        expect_refusal(run(*status, check=False), "only some brokers were promoted")
        run(*promote, "--wait", "0", check=False)
        for broker in standby[1:]:
            broker.kill()
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        resumed = site.enter_context(subprocess.Popen([TIDEMILL, *promote, "--json"], **pipes))
        site.callback(resumed.kill)
        expect("waiting for all brokers" in resumed.stderr.readline(), "the command did not wait for the brokers")
        for broker in standby[1:]:
            launched(broker)
        output, errors = resumed.communicate(timeout=PATIENCE_SECONDS)
        expect(resumed.returncode == 0, errors)
        done = json.loads(output)
        expect(done["resumed"] and done["recoveryPoint"] == point, done)
        wait_until_healthy(standby)
        expect(len({cluster_id(broker) for broker in [*standby, primary[0]]}) == 2, "the cluster IDs are wrong")
        expect(jobs_in(standby[0], "later") == 1, "the instance in the new topic is missing")
        wait_for("a backup of the new cluster", lambda: list(site.folder.glob("store-dr/backups/*/complete")))
        return f"lag {reported['lagMs']} ms; {traffic.check(standby[0], point)}"


@suite.check("a single broker is passive, survives pruning, waits for the primary to stop, and keeps history and documents")
def single():
    with Site() as site:
        key, config, exported = site.folder / "key", site.folder / "standby.toml", site.folder / "exported"
        subprocess.run([TIDEMILL, "backup", "new-key", key], check=True, capture_output=True)
        config.write_text(f'[sinks.archive]\ntype = "file"\npath = "{exported}"\nmin-free-bytes = "1MiB"\n')
        common = ["--backup-key-file", key, "--history", "full", "--snapshot-log-bytes", 65536]
        primary = site.primary(*common)
        traffic, first = site.traffic(primary), backup(primary)["id"]
        standby = site.standby(*common, "--config", config)
        catch_up([standby])
        expect(request(standby, "GET", "/health")["status"] == "STANDBY", standby.get("/health"))
        expect([standby.get(path)[0] for path in ("/health/ready", "/v2/topology")] == [503, 503], "it serves clients")
        expect(standby.run("activate", "work", check=False).returncode, "it serves workers")
        expect(standby.stop() == 0, standby.log())

        traffic.until(len(traffic.created) + 150)
        (site.folder / "reference").write_text(primary.run("document", "upload", str(PROCESS)).stdout)
        second = backup(primary)["id"]
        primary.run("backup", "delete", str(first))
        launched(standby)
        expect_refusal(command([standby], "promote", check=False), "the primary may still be running")
        reported = catch_up([standby], backup_id=second)
        primary.kill()
        traffic.end()
        expect(not exported.exists() and [it.name for it in standby.data_dir.iterdir()] == ["standby"], "it is active")
        point = result(command([standby], "promote", "--json"))["recoveryPoint"]
        expect(point["timeMs"] >= reported["timeMs"], f"{point} is before {reported}")

        def searchable():
            found = request(standby, "POST", "/v2/process-instances/search", {"page": {"limit": 10000}})
            return [int(item["processInstanceKey"]) for item in (found or {}).get("items", [])]

        keys = {key for order, key in traffic.created.items() if traffic.times["created", order] * 1000 < point["timeMs"]}
        wait_for("the complete history", lambda: keys <= set(searchable()))
        standby.run("document", "download", f"@{site.folder}/reference", str(site.folder / "copy"))
        expect((site.folder / "copy").read_bytes() == PROCESS.read_bytes(), "the document differs")
        wait_for("the export", exported.exists)
        wait_for("the removal of the mirror", lambda: not (standby.data_dir / "standby/store").exists())
        return f"{len(keys)} instances in the history"


def is_killed_during_promotion(standby, trace, flush_count):
    """Starts a broker that is killed when one of its threads calls fsync for this time."""
    standby.command = lambda: [
        *["strace", "-D", "-f", "-o", trace, "-e", "trace=fsync", "-e", f"inject=fsync:signal=KILL:when={flush_count}"],
        *Broker.command(standby),
    ]
    standby.launch()
    del standby.command
    while standby.process.poll() is None:
        phase = (request(standby, "GET", "/standby") or {}).get("phase")
        if phase == "promoted":
            return False
        if phase == "following":
            command([standby], "promote", "--force", "--wait", "0", check=False)
        time.sleep(0.02)
    expect(standby.process.returncode == -signal.SIGKILL, standby.log())
    return True


@suite.check("a promotion survives a kill at each flush and a corrupt mirror, and wrong settings are refused")
def crashes():
    if not shutil.which("strace"):
        raise Skipped("strace is missing")
    with Site() as site:
        primary = site.primary(partitions=1)
        backup(primary)
        traffic, users = site.traffic(primary), site.folder / "users.toml"
        for name in ("reader", "admin"):
            add = [TIDEMILL, "user", "add", name, "--role", name, "--users-file", users, "--password-stdin"]
            subprocess.run(add, input=b"a long test password", check=True, capture_output=True)
        standby, wrong = site.standby(partitions=1), site.standby(partitions=5)
        secured = site.standby("--auth", "basic", "--users-file", users, partitions=1)
        secured.environment = lambda: {**Broker.environment(secured), "TIDEMILL_PASSWORD": "a long test password"}
        traffic.until(20)
        traffic.end()
        catch_up([standby])
        catch_up([secured], "--user", "reader")
        primary.kill()

        wait_for("a problem", lambda: metric(wrong, "initialized") and metric(wrong, "problems"))
        expect_refusal(command([wrong], "promote", "--force", check=False), "--partitions is 5")
        wrong.kill()
        wrong.flags = []
        expect_failed_start(wrong, "belongs to a standby")
        restore = ["backup", "restore", "--to", "latest", "--backup-store", site.store, "--data-dir", str(wrong.data_dir)]
        expect_refusal(wrong.run(*restore, check=False), "belongs to a standby")
        primary.flags = ["--standby-of", site.store]
        expect_failed_start(primary, "a standby needs an empty one")

        expect(secured.get("/standby")[0] == 401, "the status needs no login")
        expect_refusal(command([secured], "promote", "--force", "--user", "reader", check=False), "system:change")
        for chunk in secured.data_dir.glob("standby/store/chunks/*/*"):
            chunk.write_bytes(b"garbage")
        command([secured], "promote", "--force", "--user", "admin")
        expect("cannot restore from the mirror" in secured.log_path.read_text(), secured.log())

        standby.kill()
        shutil.rmtree(site.folder / "store")
        trace = str(site.folder / "trace")
        count = next(count for count in itertools.count(1) if not is_killed_during_promotion(standby, trace, count))
        expect(count > 10, f"only {count} flushes")
        standby.kill()
        standby.start()
        return f"{count - 1} kills; {traffic.check(standby, request(standby, 'GET', '/standby')['promotion']['point'])}"


@suite.check("a standby follows a bucket 35 ms away, and is promoted after the loss of that zone")
def bucket():
    network = ZonedNamespaces(["west", "east"], delay_seconds=0.035)
    with network, Bucket(f"{network.address(0)}:9000", network.command(0, [])), Site() as site:
        site.store = "s3://backups/prod"
        primary = site.primary()
        backup(primary)
        traffic, standby = site.traffic(primary), site.broker("--standby-of", site.store)
        standby.grpc, standby.http, standby.rest = network.addresses(1)
        standby.command = lambda: network.command(1, Broker.command(standby))
        launched(standby)
        traffic.until(20)
        reported = catch_up([standby])
        lag_seconds = metric(standby, "lag_seconds")
        expect(network.delayed_count > 0, "the standby bypassed the delay")
        network.disconnected = "west"
        wait_for("a growing lag", lambda: metric(standby, "lag_seconds") > 8)
        primary.kill()
        traffic.end()
        started = time.monotonic()
        point = result(command([standby], "promote", "--force", "--json"))["recoveryPoint"]
        seconds = time.monotonic() - started
        expect(point["timeMs"] >= reported["timeMs"], f"{point} is before {reported}")
        return f"lag {lag_seconds:.1f} s; promoted in {seconds:.1f} s; {traffic.check(standby, point)}"


if __name__ == "__main__":
    sys.exit(suite.main())
