"""The Helm chart as helm renders it, the image's files and the systemd unit, checked without a cluster or root."""

import base64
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

from tests.harness import ROOT, Broker, Skipped, Suite, expect, require, same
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


@suite.check("a new installation has peer TLS and zone spreading, and an upgrade does not enable TLS")
def secure_defaults():
    objects = render({})
    (constraint,) = pod(objects)["topologySpreadConstraints"]
    expect(constraint["topologyKey"] == "topology.kubernetes.io/zone", constraint)
    (name,) = [volume["secret"]["secretName"] for volume in pod(objects)["volumes"] if volume["name"] == "peer-tls"]
    with tempfile.TemporaryDirectory() as directory:
        for key, content in objects["Secret", name]["data"].items():
            pathlib.Path(directory, key).write_bytes(base64.b64decode(content))
        files = {key: path for key, path in settings({}).items() if key.startswith("peer-tls")}
        flags = [f"--{key}={directory}/{pathlib.Path(path).name}" for key, path in files.items()]
        with Broker(partitions=1, flags=flags) as broker:
            log = broker.log()
            expect("certificate for other brokers" in log and "no authority" not in log, log)
    for values, arguments in (({}, ["--is-upgrade"]), ({"peerTls": {"generate": False}}, [])):
        done = helm("template", values, *arguments, "shop")
        expect(done.returncode == 0 and "peer-tls" not in done.stdout, done.stdout + done.stderr)
    expect(all(kind != "Secret" for kind, _ in render({"peerTls": {"secret": "mine"}})), "a secret was generated")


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
