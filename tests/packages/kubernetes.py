"""Runs the chart on Kubernetes' API server and controllers, with `kubelet.py` as its only node. It needs root.

  python -m tests.packages.kubernetes [WORD...]
"""

import base64
import contextlib
import json
import os
import re
import signal
import ssl
import subprocess
import sys
import time
import tomllib
import types
import urllib.parse

from tests.cluster.load import Load
from tests.harness import (
    PASSWORD,
    PROCESSES,
    ROOT,
    TIDEMILL,
    Api,
    Broker,
    Skipped,
    Suite,
    add_user,
    basic,
    contains,
    eventually,
    expect,
    require,
    same,
    temporary_directory,
)
from tests.packages.api_server import ApiServer
from tests.packages.chart import CHART, documents, render
from tests.packages.kubelet import Node
from tests.runner.install import RELEASES, TOOLS

suite = Suite("kubernetes")
# The arguments are the command. Pods get their own network namespaces inside this one.
ISOLATED = 'ip link set lo up; mkdir -p /run/netns; mount -t tmpfs tmpfs /run/netns; exec env TEST_IS_ISOLATED=1 "$@"'
IMAGES = {"tidemill:0.0.0": TIDEMILL, "tidemill:0.5": TOOLS / "release-0.5" / "tidemill"}
SMALL = {"resources": {"limits": {"memory": "1Gi"}}, "settings": {"memory": "512MiB"}}
OPEN = {"settings": {"auth": "none"}}
BACKUPS = {
    "extraVolumes": [{"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}}],
    "extraVolumeMounts": [{"name": "backups", "mountPath": "/mnt/backups"}],
    "settings": {"backup-store": "file:///mnt/backups"},
}


class Release:
    """The Helm release `tidemill`, and the instances that its clients have seen acknowledged."""

    def __init__(self, node):
        self.node, self.api, self.directory = node, node.api, node.directory
        self.values, self.instances, self.headers, self.variables = {}, set(), {}, {}
        self.base, self.tls = [SMALL, OPEN], None

    def helm(self, *words, values=(), error=None, waits=True, timeout="5m"):
        command = [require("helm"), "--kubeconfig", self.api.config, *words, "--timeout", timeout, *(["--wait"] if waits else [])]
        for number, content in enumerate(values):
            (self.directory / f"values-{number}").write_text(json.dumps(content))
            command += ["--values", self.directory / f"values-{number}"]
        done = subprocess.run(command, capture_output=True, text=True)
        expect(bool(done.returncode) == bool(error), done.stdout + done.stderr)
        contains(done.stderr, error or "")
        return done.stderr

    def install(self, *values, chart=CHART):
        self.values = [*self.base, *values]
        self.helm("install", "tidemill", chart, values=self.values)
        if admin := self.secrets().get("tidemill-admin"):
            (self.directory / "ca.crt").write_text(admin["ca.crt"])
            self.headers, self.tls = basic("admin", admin["TIDEMILL_PASSWORD"]), ssl.create_default_context(cadata=admin["ca.crt"])
            self.variables = admin | {"TIDEMILL_CA": self.directory / "ca.crt"}
        self.run("status", "--wait", 120)

    def secrets(self):
        """The content of the chart's secrets by name."""
        found = self.api.get("secrets?labelSelector=app.kubernetes.io/name=tidemill")["items"]
        return {it["metadata"]["name"]: {key: base64.b64decode(text).decode() for key, text in it["data"].items()} for it in found}

    def settings(self):
        return tomllib.loads(self.api.get("configmaps/tidemill")["data"]["tidemill.toml"])

    def install_earlier(self, version, *values):
        """Installs the chart of an earlier release, with the binary of 0.5."""
        archive = subprocess.run(["git", "archive", RELEASES[version], "packaging/chart"], cwd=ROOT, capture_output=True, check=True)
        subprocess.run(["tar", "--extract", "--directory", self.directory], input=archive.stdout, check=True)
        self.install({"image": {"tag": "0.5"}}, *values, chart=self.directory / "packaging/chart")

    def upgrade(self, **values):
        self.values.append(values)
        self.helm("upgrade", "tidemill", CHART, values=self.values)
        self.run("status", "--wait", 120)

    def refuses(self, error, *words, **values):
        before = self.api.get("statefulsets/tidemill")["spec"]
        message = self.helm(*(words or ["upgrade", "tidemill", CHART]), values=[] if words else [*self.values, values], error=error)
        same(self.api.get("statefulsets/tidemill")["spec"], before)
        return message

    def uninstall(self):
        self.helm("uninstall", "tidemill")
        eventually("the end of the pods", lambda: not self.api.get("pods")["items"])

    def run(self, *words):
        host = "https://tidemill" if self.tls else "http://tidemill"
        address = ["--address", f"{host}:26500", "--http-address", f"{host}:9600"]
        done = subprocess.run([TIDEMILL, *map(str, words), *address], env=self.variables, capture_output=True, text=True)
        expect(done.returncode == 0, done.stdout + done.stderr)
        return done.stdout

    def client(self, host="tidemill"):
        return Api(f"{host}:9600", self.headers, self.tls)

    def create(self):
        self.run("deploy", PROCESSES / "one_task.bpmn")
        keys = {int(self.client().create("one_task", {"type": "work"})) for _ in range(9)}
        self.instances |= keys
        return keys

    def found(self):
        keys, page = set(), {"limit": 5_000}
        while items := (response := self.client().post("process-instances/search", {"page": page}))["items"]:
            keys |= {int(it["processInstanceKey"]) for it in items}
            page["after"] = response["page"]["endCursor"]
        return keys

    def expect_size(self, count, factor):
        """Also checks that each acknowledged instance exists."""
        cluster = self.client().get("/cluster")
        same([it["nodeId"] for it in cluster["brokers"] if it["member"]], list(range(count)))
        same({len(it["replicas"]) for it in cluster["partitions"]}, {factor})
        eventually(f"{count} pods", lambda: self.api.get("statefulsets/tidemill")["status"]["replicas"] == count)
        eventually(lambda: f"the instances {sorted(self.instances - self.found())[:5]}", lambda: self.instances <= self.found())

    def factors(self):
        return [len(it["replicas"]) for it in self.client().get("/cluster")["partitions"]]

    def fail_resize(self, **values):
        """The upgrade applies the values, but its job changes nothing."""
        failing = {"resizeJob": {"env": [{"name": "TIDEMILL_TOPIC", "value": "missing"}]}}
        self.helm("upgrade", "tidemill", CHART, values=[*self.values, values, failing], error="post-upgrade", timeout="20s")
        self.api.call("DELETE", "jobs/tidemill-resize", {"propagationPolicy": "Foreground"})

    def delete_claim(self, number):
        self.api.call("DELETE", f"persistentvolumeclaims/data-tidemill-{number}")

    def lose_volume(self, number):
        name = f"tidemill-{number}"
        before = self.node.pod(name)
        data = before.volume("data")
        self.delete_claim(number)
        self.api.call("DELETE", f"pods/{name}")
        before.is_deleted.set()
        before.process.kill()
        eventually("the new pod", lambda: self.node.pod(name) is not before and self.node.pod(name).status == ("Running", True))
        self.run("status", "--wait", 120)
        expect(self.node.pod(name).volume("data") != data, "the pod has its old volume")

    def reinstall(self, count, *values):
        self.uninstall()
        self.helm("install", "tidemill", CHART, values=[*self.base, *values], error="volumes")
        for number in range(count):
            self.delete_claim(number)
        eventually("the deletion", lambda: len(self.api.get("persistentvolumeclaims")["items"]) == 1)
        self.install(*values)

    @contextlib.contextmanager
    def load(self):
        """Each acknowledged instance must complete exactly once."""
        with contextlib.closing(Broker()) as client:
            cluster = types.SimpleNamespace(directory=self.directory, brokers=[client])
            load = Load(cluster, 3600, brokers=[types.SimpleNamespace(grpc="tidemill:26500")] * 2, rate=10)
            load.wait_until_started()
            yield
            load.process.send_signal(signal.SIGINT)
            report, keys = load.finish()
        expect(report["ledger"]["exactly_once"], report["ledger"])
        self.instances |= keys["instance"]


@contextlib.contextmanager
def kubernetes(is_ipv6=False):
    if "TEST_IS_ISOLATED" not in os.environ:
        raise Skipped("network namespaces need root")
    with temporary_directory() as directory, ApiServer(directory, is_ipv6) as api, Node(api, IMAGES) as node:
        api.start()
        node.start()
        claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
        api.call("POST", "persistentvolumeclaims", {"metadata": {"name": "backups"}, "spec": claim})
        try:
            yield Release(node)
        except Exception as error:
            error.add_note(node.logs())
            raise


@suite.check("generated secrets protect a release, and stay the same through a resize, a reinstallation and a restore")
def generated():
    with kubernetes() as release:
        release.base, api = [SMALL], release.api
        release.install()
        release.create()
        secrets = release.secrets()
        same(sorted(secrets), [f"tidemill-{it}" for it in ("admin", "backup-key", "peer-tls", "tls", "users", "worker")])
        address = secrets["tidemill-worker"]["CAMUNDA_REST_ADDRESS"].removeprefix("https://")
        Api(address, {}, release.tls).get("topology", status=401)
        Api(address, basic("worker", secrets["tidemill-worker"]["CAMUNDA_BASIC_AUTH_PASSWORD"]), release.tls).get("topology")
        release.refuses("cannot be turned on or off", settings={"peer-tls": False})

        release.upgrade(**BACKUPS, brokers=2, replicationFactor=2)
        release.expect_size(2, 2)
        same(release.secrets(), secrets)
        since_ms = time.time() * 1000 + 1000
        eventually("the archived log", lambda: (release.client().get("/health")["backups"]["restorable_ms"] or 0) > since_ms)
        release.reinstall(3, BACKUPS, {"pods": 2, "restore": {"to": "latest"}})
        release.expect_size(2, 2)
        same(release.secrets(), secrets)
        api.call("DELETE", "secrets/tidemill-backup-key")
        release.refuses("tidemill-backup-key, which has been deleted", pods=2, replicationFactor=2)


@suite.check("Kubernetes refuses the secrets of a second rendering")
def rendered_twice():
    with kubernetes() as release:
        first, second = ([it for it in documents(render(require("helm"), CHART, {})) if it["kind"] == "Secret"] for _ in range(2))
        expect(first, "no secret was rendered")
        for old, new in zip(first, second, strict=True):
            release.api.call("POST", "secrets", old)
            path = f"secrets/{old['metadata']['name']}"
            with contextlib.suppress(OSError):
                release.api.call("PUT", path, new)
            same((new["data"] != old["data"], release.api.get(path)["data"]), (True, old["data"]))


@suite.check("an open release of 0.5 upgrades under load only with explicit values, and a reinstallation secures it")
def open_release():
    with kubernetes() as release:
        release.base = [SMALL]
        release.install_earlier("0.5", BACKUPS, {"peerTls": {"generate": False}})
        release.run("backup", "create")
        # As in a release that was installed before the chart generated certificates.
        release.values.append({"peerTls": {"generate": True}})
        contains(release.refuses("settings.auth=none", image={"tag": ""}), "settings.peer-tls=false")
        release.refuses("cannot be turned on or off", **OPEN, peerTls={"secret": "peers"})
        with release.load():
            release.upgrade(image={"tag": ""}, settings={"auth": "none", "peer-tls": False})
            same([it for it in release.node.exits if it[1] == "tidemill"], [(f"tidemill-{number}", "tidemill", 0) for number in (2, 1, 0)])
            release.run("cluster", "upgrade", "--finish")
        same(release.secrets(), {})
        release.uninstall()
        release.install(BACKUPS)
        release.expect_size(3, 3)
        Api("tidemill:8080", {}, release.tls).get("topology", status=401)
        # The store has no key, and nobody has asked to delete its backups.
        same([name for name in release.settings() if name.startswith("backup-")], ["backup-store"])
        release.run("backup", "create")


@suite.check("a release with the chart of 0.4 upgrades in place under load, and survives a lost volume")
def upgrade():
    with kubernetes() as release:
        release.install_earlier("0.4")
        keys = release.api.get("secrets/tidemill-peer-tls")["data"]
        with release.load():
            release.upgrade(image={"tag": ""})
            same(release.node.exits, [(f"tidemill-{number}", "tidemill", 0) for number in (2, 1, 0)])
            release.run("cluster", "upgrade", "--finish")
            release.lose_volume(1)
        release.expect_size(3, 3)
        same(release.api.get("secrets/tidemill-peer-tls")["data"], keys)
        release.refuses("partitions must stay 3", partitions=30)
        release.refuses("cannot exceed brokers", brokers=2)
        release.refuses("restore cannot be set", restore={"to": "latest", "store": "file:///mnt/backups"})


@suite.check("a release is resized only when no rollback to the chart of 0.4 is possible")
def old_revisions():
    with kubernetes() as release:
        grown = {"brokers": 3, "replicationFactor": 3}
        release.install_earlier("0.4", {"brokers": 1, "replicationFactor": 1, "partitions": 1, "settings": {"accept-peers": True}})
        release.create()
        release.refuses("first upgrade without changing", **grown)
        release.upgrade(image={"tag": ""})
        release.refuses("version<2", **grown)
        # Revision 3 is a copy of the one from 0.4.
        for revision in ("1", "2"):
            release.helm("rollback", "tidemill", revision)
            release.refuses("first upgrade without changing", **grown)
        release.upgrade()
        release.upgrade()
        release.run("cluster", "upgrade", "--finish")
        release.api.call("DELETE", "secrets/sh.helm.release.v1.tidemill.v1")
        selector = re.search(r"kubectl delete secret --namespace default --selector '(.*?)'", release.refuses("version<5", pods=3))[1]
        release.api.call("DELETE", f"secrets?labelSelector={urllib.parse.quote(selector)}")
        release.upgrade(**grown)
        for revision in ("1", "3"):
            release.refuses(f"no {revision} version", "rollback", "tidemill", revision)
        release.expect_size(3, 3)
        release.upgrade(brokers=1, replicationFactor=1)
        release.expect_size(1, 1)


@suite.check("only a lower replicationFactor lowers a topic, and only a changed one raises the other topics")
def factors():
    with kubernetes() as release:
        release.install({"replicationFactor": 1, "partitions": 1})
        release.run("topic", "create", "payments", "--partitions", 1, "--replication-factor", 3)
        release.run("topic", "create", "scratch", "--partitions", 1)
        release.fail_resize(replicationFactor=2)
        release.upgrade()
        same(release.factors(), [1, 3, 1])
        release.upgrade(replicationFactor=2)
        same(release.factors(), [2, 3, 2])
        release.fail_resize(replicationFactor=1)
        release.upgrade()
        same(release.factors(), [2, 3, 2])
        for topic in ("default", "scratch"):
            release.run("cluster", "change", "--topic", topic, "--replication-factor", 1)
        release.upgrade(brokers=4)
        same(release.factors(), [2, 3, 1])
        release.fail_resize(replicationFactor=1)
        release.upgrade(replicationFactor=1)
        same(release.factors(), [1, 1, 1])


@suite.check("on IPv6, one broker grows to three, shrinks and grows again under load, and is restored")
def scaling():
    with kubernetes(is_ipv6=True) as release:
        initial = {"brokers": 1, "replicationFactor": 1}
        release.install(BACKUPS, initial)
        release.refuses("no peer port", brokers=3)
        with release.load():
            release.upgrade(settings={"accept-peers": True})
            for count in (3, 1, 3):
                release.upgrade(brokers=count, replicationFactor=count)
                release.expect_size(count, count)
            release.refuses("not-1-brokers-with-1-replicas", "rollback", "tidemill")
            # A revision of the same size is accepted, although the cluster had another one in between.
            release.helm("rollback", "tidemill", "3")
        release.uninstall()
        release.helm("install", "tidemill", CHART, values=[OPEN, BACKUPS, initial], error="belong to a release with brokers=3")
        release.install(BACKUPS)
        release.lose_volume(2)
        release.expect_size(3, 3)
        release.run("backup", "create", 90_000_000_000_000)
        kept, later = set(release.instances), release.create()
        release.reinstall(3, BACKUPS, initial, {"pods": 3, "restore": {"backup": 90_000_000_000_000}})
        release.instances = kept
        release.expect_size(3, 3)
        same(release.found() & later, set())


@suite.check("with passwords, a pod waits for its quorum, a restore happens once, and a resize needs credentials")
def secured():
    with kubernetes() as release:
        node, api, users = release.node, release.api, release.directory / "users.toml"
        add_user(users, "admin", "--role", "admin")
        release.headers, release.variables = basic("admin"), {"TIDEMILL_USER": "admin", "TIDEMILL_PASSWORD": PASSWORD}
        api.call("POST", "secrets", {"metadata": {"name": "users"}, "data": {"users.toml": base64.b64encode(users.read_bytes()).decode()}})
        api.call("POST", "secrets", {"metadata": {"name": "login"}, "stringData": release.variables})
        values = [BACKUPS, {"users": {"secret": "users"}, "settings": {"auth": "basic", "tls": False}}]
        release.install(*values)

        frozen, needed = node.pod("tidemill-2").process, node.pod("tidemill-1")
        frozen.send_signal(signal.SIGSTOP)
        eventually("the failure", lambda: release.client("tidemill-1.tidemill-brokers").get("/cluster")["brokers"][2]["state"] == "DEAD")
        api.call("DELETE", "pods/tidemill-1")
        eventually("the delay", lambda: "delaying the shutdown" in (needed.directory / "log").read_text())
        time.sleep(3)
        release.create()
        same(needed.process.poll(), None)
        # The liveness probe ends the frozen broker.
        eventually("both stops", lambda: ("tidemill-1", "tidemill", 0) in node.exits, seconds=200)
        same(node.exits[-2:], [("tidemill-2", "tidemill", -signal.SIGKILL), ("tidemill-1", "tidemill", 0)])
        release.run("status", "--wait", 120)

        release.run("backup", "create")
        release.create()
        since_ms = time.time() * 1000 + 1000
        eventually("the archived log", lambda: (release.client().get("/health")["backups"]["restorable_ms"] or 0) > since_ms)
        release.reinstall(3, *values, {"restore": {"to": "latest"}})
        release.create()
        release.lose_volume(0)
        contains((node.pod("tidemill-0").directory / "log").read_text(), "nothing was restored")
        release.expect_size(3, 3)
        release.refuses("restore cannot be set or changed", restore={"to": "2027-01-01T00:00:00Z"})

        release.refuses("resizeJob.env", brokers=2, replicationFactor=2)
        wrong = [{"name": "TIDEMILL_USER", "value": "admin"}, {"name": "TIDEMILL_PASSWORD", "value": "wrong"}]
        release.refuses("pre-upgrade", brokers=2, replicationFactor=2, resizeJob={"env": wrong})
        # As if the job had succeeded after Helm's timeout.
        release.run("cluster", "change", "--brokers", 2, "--replication-factor", 2)
        release.upgrade(resizeJob={"envFrom": [{"secretRef": {"name": "login"}}]})
        release.expect_size(3, 3)
        release.upgrade(brokers=4)
        release.expect_size(4, 3)
        release.uninstall()
        release.helm("install", "tidemill", CHART, values=release.values, error="restore needs new volumes")


@suite.check("a failed installation and an interrupted resize are completed later, and other topics keep their factors")
def repairs():
    with kubernetes() as release:
        api, small = release.api, {"brokers": 2, "replicationFactor": 1, "partitions": 1}
        release.values = [*release.base, small]
        release.helm("install", "tidemill", CHART, values=[*release.values, {"tolerations": [{"operator": "Exist"}]}], error="Exist")
        release.helm("upgrade", "tidemill", CHART, values=[*release.values, {"settings": {"histroy-days": 1}}], waits=False)
        eventually("the failures", lambda: ("tidemill-0", "tidemill", 10) in release.node.exits)
        release.refuses("has not been created", brokers=3)
        release.helm("upgrade", "tidemill", CHART, values=release.values, waits=False)
        for number in range(2):
            api.call("DELETE", f"pods/tidemill-{number}")
        release.upgrade()
        release.create()
        release.fail_resize(replicationFactor=2)
        release.uninstall()
        release.install(small, {"replicationFactor": 2})
        release.expect_size(2, 2)
        release.upgrade(replicationFactor=1)
        release.run("topic", "create", "payments", "--partitions", 1, "--replication-factor", 2)
        for count in (3, 2):
            release.upgrade(brokers=count)
            same(release.factors(), [1, 2])
        # The topic prevents this, and the release must stay usable.
        release.refuses("pre-upgrade", brokers=1)
        release.helm("rollback", "tidemill")


if __name__ == "__main__":
    if os.geteuid() == 0 and "TEST_IS_ISOLATED" not in os.environ:
        os.execvp("unshare", ["unshare", "--net", "--mount", "sh", "-euc", ISOLATED, "-", *sys.orig_argv])
    sys.exit(suite.main())
