"""A standby follows a primary under load, and is promoted with everything up to the point that it reported.

  python -m tests.broker.standby [WORD...]

WORDs select checks by title. The cluster check runs the commands of docs/operate/standby.md.
"""

import contextlib
import itertools
import json
import pathlib
import shlex
import shutil
import signal
import sys
import tempfile
import time

from tests.broker.backups import PROCESS, Bucket, Traffic, backup, check_moment, in_topic, jobs_in
from tests.broker.restored_clusters import cluster_id
from tests.cluster.zoned_network import ZonedNamespaces
from tests.harness import (
    DISCONNECTED,
    ROOT,
    TIMEOUT_SECONDS,
    Broker,
    Cluster,
    Suite,
    check_history,
    eventually,
    expect,
    require,
    same,
    tidemill,
)
from tests.harness.networks import enter_private_network

suite = Suite("standby")
HOSTS = "dr0,dr1,dr2"


class TimedTraffic(Traffic):
    """Also records when each command was acknowledged."""

    def __init__(self, brokers):
        self.times = {}
        super().__init__(brokers, pause=0.15)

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

    def broker(self, *flags, partitions=2, **options):
        return self.push(Broker(partitions=partitions, flags=flags, **options))

    def primary(self, *flags, partitions=2):
        broker = self.broker("--backup-store", self.store, "--backup-log", *flags, partitions=partitions)
        broker.start()
        broker.run("deploy", PROCESS)
        return broker

    def standby(self, *flags, **options):
        broker = self.broker("--standby-of", self.store, *flags, **options)
        broker.start()
        return broker

    def traffic(self, *brokers):
        traffic = TimedTraffic(brokers)
        self.callback(traffic.end)
        return traffic


def restart(broker):
    broker.kill()
    broker.start()


def command(brokers, *words, check=True):
    addresses = ",".join(broker.http for broker in brokers)
    return brokers[0].run("standby", *words, "--brokers", addresses, check=check)


def result(done):
    return json.loads(done.stdout)["data"]


def expect_refusal(done, reason):
    expect(done.returncode == 1 and reason in done.stderr, f"expected '{reason}': {done.stdout}{done.stderr}")


def catch_up(brokers, *words, backup_id=None):
    """Waits until the standby has the present state, and returns the recovery point that it reports."""
    now_ms = time.time() * 1000

    def reached():
        point = result(command(brokers, "status", "--output=json", *words, check=False))["recoveryPoint"]
        return point and point["timeMs"] > now_ms and backup_id in (None, point["backup"]) and point

    return eventually("the standby to catch up", reached)


def documented(replacements):
    """The arguments of each command in the manual's page."""
    text = (ROOT / "docs/operate/standby.md").read_text().replace("\\\n", "").replace(" ...", "")
    for example, actual in replacements.items():
        text = text.replace(example, actual)
    return [shlex.split(line)[1:] for line in text.splitlines() if line.strip().startswith("tidemill ")]


def documented_clusters(site):
    """A primary and a standby with three brokers each, not started yet."""
    clusters = [site.enter_context(Cluster(start=False)) for _ in range(2)]
    names = {"s3://backups/prod": site.store, "s3://backups/dr": f"{site.store}-dr"}
    for number, cluster in enumerate(clusters):
        for broker in cluster.brokers:
            own = {HOSTS: broker.membership["--contact-points"], "--node-id 0": f"--node-id {broker.node}"}
            broker.flags, broker.has_automatic_backups = documented(names | own)[number][1:], True
            broker.membership = {flag: value for flag, value in broker.membership.items() if flag not in broker.flags}
    return clusters


@suite.check("a cluster is promoted at one cut with the commands of the manual, despite kills")
def cluster():
    with Site() as site:
        primary_cluster, standby_cluster = documented_clusters(site)
        primary, standby = primary_cluster.brokers, standby_cluster.brokers
        _, _, status, dry_run, promote, force = documented({HOSTS: ",".join(broker.http for broker in standby)})
        run = standby[0].run
        standby_cluster.start()
        expect_refusal(run(*force, check=False), "has not copied a complete backup")
        primary_cluster.start()
        primary_cluster.wait_until_healthy()
        primary[0].run("deploy", PROCESS)
        traffic = site.traffic(*primary)
        eventually("the scheduled backup", lambda: result(run(*status, "--output=json", check=False))["recoveryPoint"])
        run(*status)
        in_topic(primary[0], "later")
        for broker in [primary[2], *standby]:
            traffic.until(len(traffic.created) + 10)
            restart(broker)
        catch_up(standby)
        expect("4 partition(s)" in run(*dry_run).stdout, "the plan lacks the new topic")
        expect_refusal(command(standby[:2], "promote", "--force", check=False), "consists of brokers [0, 1, 2]")
        expect_refusal(command(primary, "promote", check=False), "is not a standby")

        # One broker misses the last pieces, and then the store is lost together with the primary.
        reported = result(run(*status, "--output=json"))
        standby[1].kill()
        expect(run(*force, check=False).returncode == 1, "a promotion without one of the brokers")
        ahead = catch_up(standby[::2])
        for broker in primary:
            broker.kill()
        traffic.end()
        (site.folder / "store").rename(site.folder / "lost")
        standby[1].start()
        expect_refusal(run(*promote, check=False), "cannot confirm that the primary has stopped")

        # A coordinator fails after it has reached the first broker, which then crashes too.
        plan = result(run(*dry_run, "--output=json"))
        point = plan["recoveryPoint"]
        expect(reported["recoveryPoint"]["timeMs"] <= point["timeMs"] < ahead["timeMs"], f"{reported} {point} {ahead}")
        standby[0].call("PUT", "/standby/promotion", {"point": point, "copy": 5000, "layout": plan["layout"]})
        restart(standby[0])
        # The broker reopens its ports during a promotion.
        eventually("the restore", lambda: standby[0].get("/standby")["phase"] == "starting", retry_on=DISCONNECTED)
        expect_refusal(run(*status, check=False), "only some brokers were promoted")
        run(*promote, "--wait", "0", check=False)
        for broker in standby[1:]:
            broker.kill()
        resumed = standby[0].spawn(*promote, "--output=json")
        expect("waiting for all brokers" in resumed.stderr.readline(), "the command did not wait for the brokers")
        standby_cluster.start()
        output, errors = resumed.communicate(timeout=TIMEOUT_SECONDS)
        expect(resumed.returncode == 0, errors)
        done = json.loads(output)["data"]
        expect(done["resumed"] and done["recoveryPoint"] == point, done)
        standby_cluster.wait_until_healthy()
        expect(len({cluster_id(broker) for broker in [*standby, primary[0]]}) == 2, "the cluster IDs are wrong")
        expect(jobs_in(standby[0], "later") == 1, "the instance in the new topic is missing")
        eventually("a backup of the new cluster", lambda: list(site.folder.glob("store-dr/backups/*/complete")))
        return f"lag {reported['lagMs']} ms; {traffic.check(standby[0], point)}"


@suite.check("a single broker is passive, survives pruning, waits for the primary to stop, and keeps history and documents")
def single():
    with Site() as site:
        key, config, exported = site.folder / "key", site.folder / "standby.toml", site.folder / "exported"
        tidemill("backup", "new-key", key)
        config.write_text(f'[sinks.archive]\ntype = "file"\npath = "{exported}"\nmin-free-bytes = "1MiB"\n')
        # The second backup must start from a snapshot.
        common = ["--backup-key-file", key, "--snapshot-log-bytes", 65536]
        primary = site.primary(*common)
        traffic, first = site.traffic(primary), backup(primary)["id"]
        standby = site.standby(*common, "--config", config)
        catch_up([standby])
        same(standby.get("/health")["status"], "STANDBY")
        expect([standby.request("GET", path).status for path in ("/health/ready", "/v2/topology")] == [503, 503], "it serves clients")
        expect(standby.run("activate", "work", check=False).returncode, "it serves workers")
        standby.stop()

        traffic.until(len(traffic.created) + 150)
        (site.folder / "reference").write_text(primary.run("document", "upload", PROCESS).stdout)
        second = backup(primary)["id"]
        primary.run("backup", "delete", first)
        standby.start()
        expect_refusal(command([standby], "promote", check=False), "the primary may still be running")
        reported = catch_up([standby], backup_id=second)
        primary.kill()
        traffic.end()
        expect(not exported.exists() and [it.name for it in standby.data_dir.iterdir()] == ["standby"], "it is active")
        point = result(command([standby], "promote", "--output=json"))["recoveryPoint"]
        expect(point["timeMs"] >= reported["timeMs"], f"{point} is before {reported}")

        keys = {key for order, key in traffic.created.items() if traffic.times["created", order] * 1000 < point["timeMs"]}
        check_history(standby, keys)
        standby.run("document", "download", f"@{site.folder}/reference", site.folder / "copy")
        expect((site.folder / "copy").read_bytes() == PROCESS.read_bytes(), "the document differs")
        eventually("the export", exported.exists)
        eventually("the removal of the mirror", lambda: not (standby.data_dir / "standby/store").exists())
        return f"{len(keys)} instances in the history"


def is_killed_during_promotion(standby, trace, flush_count):
    """Starts a broker that is killed when one of its threads calls fsync for this time."""
    standby.prefix = ["strace", "-D", "-f", "-o", trace, "-e", "trace=fsync", "-e", f"inject=fsync:signal=KILL:when={flush_count}"]
    standby.launch()
    standby.prefix = []

    def wait_for_phase(*phases):
        def reached():
            phase = standby.get("/standby")["phase"] if standby.is_running() else "killed"
            return phase in ("killed", *phases) and phase

        return eventually(f"one of the phases {phases}", reached, retry_on=DISCONNECTED)

    if wait_for_phase("following", "promoted") == "following":
        # The kill can interrupt the command.
        command([standby], "promote", "--force", "--wait", 0, check=False)
    if wait_for_phase("promoted") == "promoted":
        return False
    same(standby.process.returncode, -signal.SIGKILL)
    return True


@suite.check("a promotion survives a kill at each flush and a corrupt mirror, and wrong settings are refused")
def crashes():
    require("strace")
    with Site() as site:
        primary = site.primary(partitions=1)
        backup(primary)
        traffic = site.traffic(primary)
        standby, wrong = site.standby(partitions=1), site.standby(partitions=5)
        secured = site.standby(partitions=1, users={"reader": "--role reader", "admin": "--role admin"})
        traffic.until(20)
        traffic.end()
        catch_up([standby])
        catch_up([secured], "--user", "reader")
        primary.kill()

        eventually("a problem", lambda: wrong.metric("tidemill_standby_initialized") and wrong.metric("tidemill_standby_problems"))
        expect_refusal(command([wrong], "promote", "--force", check=False), "--partitions is 5")
        wrong.kill()
        wrong.flags = []
        wrong.fails_to_start("belongs to a standby")
        restore = ["backup", "restore", "--to", "latest", "--backup-store", site.store, "--data-dir", str(wrong.data_dir)]
        expect_refusal(wrong.run(*restore, check=False), "belongs to a standby")
        primary.flags = ["--standby-of", site.store]
        primary.fails_to_start("a standby needs an empty one")

        secured.client().get("/standby", 401)
        expect_refusal(command([secured], "promote", "--force", "--user", "reader", check=False), "system:change")
        for chunk in secured.data_dir.glob("standby/store/chunks/*/*"):
            chunk.write_bytes(b"garbage")
        command([secured], "promote", "--force", "--user", "admin")
        expect("cannot restore from the mirror" in secured.log(), secured.log())

        standby.kill()
        shutil.rmtree(site.folder / "store")
        trace = str(site.folder / "trace")
        count = next(count for count in itertools.count(1) if not is_killed_during_promotion(standby, trace, count))
        expect(count > 10, f"only {count} flushes")
        standby.kill()
        standby.start()
        standby.wait_until_ready()
        return f"{count - 1} kills; {traffic.check(standby, standby.get('/standby')['promotion']['point'])}"


@suite.check("a standby follows a bucket 35 ms away, and is promoted after the loss of that zone")
def bucket():
    network = ZonedNamespaces(["west", "east"], delay_seconds=0.035)
    with network, Bucket(f"{network.address(0)}:9000", network.prefix(0)), Site() as site:
        site.store = "s3://backups/prod"
        primary = site.primary()
        backup(primary)
        traffic, standby = site.traffic(primary), site.standby(addresses=network.addresses(1)[:3], prefix=network.prefix(1))
        traffic.until(20)
        reported = catch_up([standby])
        lag_seconds = standby.metric("tidemill_standby_lag_seconds")
        expect(network.delayed_count > 0, "the standby bypassed the delay")
        network.disconnected = "west"
        eventually("a growing lag", lambda: standby.metric("tidemill_standby_lag_seconds") > 8)
        primary.kill()
        traffic.end()
        started = time.monotonic()
        point = result(command([standby], "promote", "--force", "--output=json"))["recoveryPoint"]
        seconds = time.monotonic() - started
        expect(point["timeMs"] >= reported["timeMs"], f"{point} is before {reported}")
        return f"lag {lag_seconds:.1f} s; promoted in {seconds:.1f} s; {traffic.check(standby, point)}"


if __name__ == "__main__":
    enter_private_network()
    sys.exit(suite.main())
