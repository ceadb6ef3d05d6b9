"""The Helm chart as helm renders it, the image's files and the systemd unit, checked without a cluster or root."""

import gzip
import hashlib
import io
import json
import pathlib
import re
import ssl
import subprocess
import sys
import tarfile
import tempfile
import tomllib

from tests.packages.release.facts import Release

from tests.harness import ROOT, Skipped, Suite, contains, expect, require, same
from tests.packages import chart
from tests.packages.release import image

suite = Suite("deployment")
OIDC = {"oidc-issuer": "https://login.invalid", "oidc-audience": ["tidemill"]}


def helm(verb, values, *arguments):
    require("helm")
    command = ["helm", verb, *arguments, str(chart.CHART), "--values", "-", "--kube-version", chart.KUBERNETES[0]]
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True)


def render(values, *arguments):
    """The objects of the release `shop` in the namespace `prod`, by kind and name."""
    done = helm("template", values, *arguments, "--namespace", "prod", "shop")
    expect(done.returncode == 0, done.stderr)
    return {(it["kind"], it["metadata"]["name"]): it for it in chart.documents(done.stdout)}


def settings(values):
    return tomllib.loads(render(values)["ConfigMap", "shop-tidemill"]["data"]["tidemill.toml"])


def pod(objects):
    return objects["StatefulSet", "shop-tidemill"]["spec"]["template"]["spec"]


@suite.check("the chart passes helm lint")
def lint():
    for name, values in chart.SWITCHES.items():
        # The alerts are added when the chart is packed.
        if name != "metrics":
            done = helm("lint", values, "--strict")
            expect(done.returncode == 0, f"{name}: {done.stdout}{done.stderr}")


@suite.check("the chart writes each setting once")
def settings_are_unique():
    users = {"users": {"secret": "users"}}
    expect(settings(users)["auth"] == "basic", "a users file alone means passwords")
    for given in (OIDC, {**OIDC, "auth": "oidc"}):
        made = settings({**users, "settings": given})
        expect(made["auth"] == "oidc" and "users-file" in made, made)
    secrets = {name: {"secret": "s"} for name in ("users", "tls", "peerTls")}
    for name in settings(secrets):
        if name in ("partitions", "cluster-size", "replication-factor"):
            done = helm("template", {"settings": {name: 5}})
            expect(done.returncode != 0 and f"settings.{name} cannot be used" in done.stderr, done.stderr)
        else:
            expect(settings({**secrets, "settings": {name: "mine"}})[name] == "mine", name)
    given = {"history-bytes": 20_000_000_000, "memory": "2Gi", "backup-log": False}
    expect(given.items() <= settings({"settings": given}).items(), "values keep their types")


@suite.check("`pods` is refused at the first install, unless the cluster exists")
def first_install():
    done = helm("template", {"pods": 5})
    expect(done.returncode != 0 and "no pod would bootstrap" in done.stderr, done.stderr)
    same(render({"pods": 5, "settings": {"join": True}})["StatefulSet", "shop-tidemill"]["spec"]["replicas"], 5)


@suite.check("more replicas than brokers are refused")
def too_many_replicas():
    expect("replicationFactor is 3, but cannot exceed brokers" in helm("template", {"brokers": 2}).stderr, "it was rendered")


@suite.check("volumes, service account and session affinity reach their objects")
def extras():
    values = chart.SWITCHES["backups"]
    objects = render(values)
    spec = pod(objects)
    expect(values["extraVolumes"][0] in spec["volumes"], spec["volumes"])
    expect(values["extraVolumeMounts"][0] in spec["containers"][0]["volumeMounts"], spec["containers"])
    account = objects["ServiceAccount", spec["serviceAccountName"]]
    expect(account["metadata"]["annotations"] == values["serviceAccount"]["annotations"], account)
    expect(objects["Service", "shop-tidemill"]["spec"]["sessionAffinity"] == "ClientIP", "no affinity")
    existing = render({"serviceAccount": {"name": "mine"}})
    expect(pod(existing)["serviceAccountName"] == "mine" and ("ServiceAccount", "mine") not in existing, "an account")
    for values in ({}, {"serviceAccount": None}):
        expect("serviceAccountName" not in pod(render(values)), "the default account is used")


def generated(objects):
    return {name.removeprefix("shop-tidemill-") for kind, name in objects if kind == "Secret"}


def opt_outs(objects):
    return {it["name"] for it in pod(objects)["containers"][0]["env"] if it.get("value") == "false"}


@suite.check("a secret is generated unless the values name one or waive it, and only a waiver reaches the broker")
def secrets():
    users = {"users", "admin", "worker"}
    everything = users | {"tls", "peer-tls", "backup-key"}
    for values, omitted, variables in (
        ({}, set(), set()),
        ({name: {"secret": "mine"} for name in ("tls", "peerTls", "users", "backupKey")}, everything, set()),
        ({"settings": OIDC}, users, set()),
        ({"settings": {"tls-client-ca": "/ca.crt", "tls-client-auth": "required"}}, users, set()),
        ({"settings": {"auth": "none"}}, users | {"tls"}, set()),
        ({"settings": {"auth": "none", "tls": True}}, users, set()),
        ({"settings": {"tls": False}}, {"tls"}, {"TIDEMILL_TLS"}),
        ({"settings": {"peer-tls": False}}, {"peer-tls"}, {"TIDEMILL_PEER_TLS"}),
        ({"peerTls": {"generate": False}}, {"peer-tls"}, {"TIDEMILL_PEER_TLS"}),
        ({"backupKey": {"generate": False}}, {"backup-key"}, set()),
        ({"settings": {"standby-of": "s3://backups/prod"}}, {"backup-key"}, set()),
    ):
        objects = render(values)
        same((values, generated(objects), opt_outs(objects)), (values, everything - omitted, variables))
    # A broker of 0.5 reads the new file if it restarts during the upgrade.
    same(settings({"settings": {"tls": False, "peer-tls": False}}).keys() & {"tls", "peer-tls"}, set())


@suite.check("without access to Kubernetes, generated secrets are immutable, and an upgrade names the values to add")
def rendered_secrets():
    same({it.get("immutable") for (kind, _), it in render({}).items() if kind == "Secret"}, {True})
    contains(helm("template", {}, "--is-upgrade").stderr, "settings.auth=none", "settings.tls=false", "settings.peer-tls=false")
    same(generated(render(chart.SWITCHES["open"], "--is-upgrade")), set())


@suite.check("a store with the chart's key enables the retention")
def backups():
    def of_backups(given, **values):
        return {name: value for name, value in settings({"settings": given, **values}).items() if name.startswith("backup-")}

    store = {"backup-store": "s3://backups/prod"}
    defaults = {"backup-retention-seconds": 7 * 86_400}
    defaults |= store | {"backup-key-file": "/etc/tidemill/backup-key/backup.key"}
    same(of_backups({}), {})
    same(of_backups(store), defaults)
    same(of_backups(store | {"backup-log": False}, backupKey={"secret": "mine"}), defaults | {"backup-log": False})
    same(of_backups(store, backupKey={"generate": False}), store)
    same(of_backups(store | {"backup-key-file": "/key"}), store | {"backup-key-file": "/key"})


@suite.check("pods are spread across zones by default")
def zones():
    (constraint,) = pod(render({}))["topologySpreadConstraints"]
    same(constraint["topologyKey"], "topology.kubernetes.io/zone")


@suite.check("the image has CA certificates where the broker looks for them")
def image_certificates():
    if not image.MOZILLA_ROOTS.is_dir():
        raise Skipped("Debian's ca-certificates package is missing")
    with tempfile.TemporaryDirectory() as directory:
        tree = pathlib.Path(directory)
        for name in ("usr/bin", "usr/share/doc"):
            (tree / name).mkdir(parents=True)
        (tree / "usr/bin/tidemill").touch()
        layer = image.layer(Release(ROOT, tree, "0.0.0", "", 0), tree, image.ca_bundle(None))
        with tarfile.open(fileobj=io.BytesIO(layer)) as files:
            (tree / "bundle").write_bytes(files.extractfile("etc/ssl/certs/ca-certificates.crt").read())
        roots = ssl.create_default_context(cafile=tree / "bundle").get_ca_certs()
    expect(any("Amazon Root CA 1" in str(root["subject"]) for root in roots), "S3's root certificate is missing")


@suite.check("the image archive describes each architecture to Docker's classic store")
def classic_image():
    with tempfile.TemporaryDirectory() as directory:
        out = pathlib.Path(directory)
        trees = {processor: out / processor for processor in image.ARCHITECTURES}
        for processor, tree in trees.items():
            for name in ("usr/bin", "usr/share/doc"):
                (tree / name).mkdir(parents=True)
            (tree / "usr/bin/tidemill").write_text(processor)
        image.make(Release(ROOT, out, "1.0.0", "", 0), trees, b"", image.PRODUCTION)
        found = {}
        with tarfile.open(out / "tidemill-1.0.0-image.tar") as archive:
            for entry in json.load(archive.extractfile("manifest.json")):
                config = json.load(archive.extractfile(entry["Config"]))
                (layer,) = (gzip.decompress(archive.extractfile(name).read()) for name in entry["Layers"])
                same(config["rootfs"]["diff_ids"], [f"sha256:{hashlib.sha256(layer).hexdigest()}"])
                with tarfile.open(fileobj=io.BytesIO(layer)) as files:
                    data = files.getmember(image.DATA)
                    same((data.uid, data.gid, data.mode), (image.USER, 0, 0o770))
                    found |= dict.fromkeys(entry["RepoTags"], files.extractfile("usr/bin/tidemill").read().decode())
    name = "localhost/tidemill:1.0.0"
    same(found, {name: "x86_64", f"{name}-amd64": "x86_64", f"{name}-arm64": "aarch64"})


@suite.check("the systemd unit allows the backup directories that the manual suggests")
def writable_paths():
    system = ROOT / "packaging" / "system"
    writable = re.findall(r"(?m)^ReadWritePaths=-(\S+)$", (system / "tidemill.service").read_text())
    pages = [*(ROOT / "docs" / "operate").glob("*.md"), system / "tidemill.toml"]
    suggested = {path for page in pages for path in re.findall(r"file://(/[a-z][\w/-]*)", page.read_text())}
    expect(suggested and suggested <= set(writable), f"suggested: {suggested}, writable: {writable}")


if __name__ == "__main__":
    sys.exit(suite.main())
