"""Builds a container image without an engine. The archive is an OCI layout, and also has the manifest of Docker's classic store."""

import gzip
import hashlib
import io
import json
import pathlib
import tarfile
from dataclasses import dataclass

from .archive import add_tree, pack
from .facts import Release, fail

ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
USER = 10001
DATA = "var/lib/tidemill"
# Clients come from other containers. `tidemill start` refuses these addresses without authentication and TLS, or an opt-out,
# which only the operator may give.
ENVIRONMENT = {
    "PATH": "/usr/bin",
    "TIDEMILL_GRPC_ADDR": "0.0.0.0:26500",
    "TIDEMILL_HTTP_ADDR": "0.0.0.0:9600",
    "TIDEMILL_REST_ADDR": "0.0.0.0:8080",
}
MANIFEST = "application/vnd.oci.image.manifest.v1+json"
INDEX = "application/vnd.oci.image.index.v1+json"
# Mozilla's root certificates in Debian's ca-certificates package. The build machine's own bundle is not used, because it
# may contain private CAs.
MOZILLA_ROOTS = pathlib.Path("/usr/share/ca-certificates/mozilla")
MOZILLA_NOTICE = b"""# Mozilla's root certificates, subject to the Mozilla Public License 2.0: https://mozilla.org/MPL/2.0/
# Source: lib/ckfw/builtins/certdata.txt in https://hg.mozilla.org/projects/nss
"""
CA_BUNDLE = "etc/ssl/certs/ca-certificates.crt"


@dataclass(frozen=True)
class Variant:
    name: str
    command: str
    environment: dict[str, str]
    volumes: list[str]


PRODUCTION = Variant("tidemill", "start", {"TIDEMILL_DATA_DIR": f"/{DATA}"}, [f"/{DATA}"])
# Camunda Process Test passes no command, and its containers reach each other by name. The data is temporary, and the
# test profile keeps a test from calling the services in its models.
DEVELOPMENT = Variant("tidemill-dev", "dev", {"TIDEMILL_CONSOLE_HOST": "*", "TIDEMILL_TEST_PROFILE": "true"}, [])


def ca_bundle(given: pathlib.Path | None) -> bytes:
    """The certificates that the image trusts: those in the given PEM file, or Mozilla's."""
    if given:
        bundle = given.read_bytes()
    else:
        bundle = MOZILLA_NOTICE + b"\n".join(file.read_bytes() for file in sorted(MOZILLA_ROOTS.glob("*.crt")))
    if b"-----BEGIN CERTIFICATE-----" not in bundle:
        fail(f"no CA certificates for the image in {given or MOZILLA_ROOTS}; name a PEM file with --ca-bundle")
    return bundle


def layer(release: Release, tree: pathlib.Path, certificates: bytes) -> bytes:
    """The files: the binary, its licences, CA certificates, a user, and folders that the user may write to."""

    def add(archive: tarfile.TarFile, name: str, content: bytes | None, owner: int = 0, mode: int = 0o644):
        entry = tarfile.TarInfo(name)
        entry.uid = owner
        entry.mtime, entry.mode = release.time, mode
        entry.type, entry.size = (tarfile.DIRTYPE, 0) if content is None else (tarfile.REGTYPE, len(content))
        archive.addfile(entry, io.BytesIO(content or b""))

    def fill(archive: tarfile.TarFile):
        for folder in ["etc", "etc/ssl", "etc/ssl/certs", "usr", "usr/bin", "usr/share", "usr/share/doc", "var", "var/lib"]:
            add(archive, folder, None, mode=0o755)
        add(archive, "etc/passwd", f"root:x:0:0::/:\ntidemill:x:{USER}:{USER}::/{DATA}:\n".encode())
        add(archive, "etc/group", f"root:x:0:\ntidemill:x:{USER}:\n".encode())
        add(archive, CA_BUNDLE, certificates)
        add(archive, "tmp", None, mode=0o1777)
        # Engines run an arbitrary user ID with the group 0.
        add(archive, DATA, None, owner=USER, mode=0o770)
        add(archive, "usr/bin/tidemill", (tree / "usr/bin/tidemill").read_bytes(), mode=0o755)
        add_tree(archive, tree / "usr/share/doc", "usr/share/doc/", release.time)

    return pack(fill)


def make(release: Release, trees: dict[str, pathlib.Path], certificates: bytes, variant: Variant):
    blobs: dict[str, bytes] = {}

    def put(content: bytes, media_type: str) -> dict:
        digest = hashlib.sha256(content).hexdigest()
        blobs[digest] = content
        return {"mediaType": media_type, "digest": f"sha256:{digest}", "size": len(content)}

    def put_json(document: dict, media_type: str) -> dict:
        return put(json.dumps(document, sort_keys=True, separators=(",", ":")).encode(), media_type)

    labels = {
        "org.opencontainers.image.title": variant.name,
        "org.opencontainers.image.version": release.version,
        "org.opencontainers.image.revision": release.commit,
        "org.opencontainers.image.created": release.date,
        "org.opencontainers.image.licenses": "Apache-2.0",
    }
    manifests = []
    classic: list[dict] = []
    reference = f"localhost/{variant.name}:{release.version}"
    for processor, tree in sorted(trees.items()):
        files = layer(release, tree, certificates)
        platform = {"architecture": ARCHITECTURES[processor], "os": "linux"}
        config = {
            **platform,
            "created": release.date,
            "config": {
                "User": f"{USER}:{USER}",
                "Env": [f"{name}={value}" for name, value in (ENVIRONMENT | variant.environment).items()],
                "Entrypoint": ["/usr/bin/tidemill"],
                "Cmd": [variant.command],
                "ExposedPorts": {f"{port}/tcp": {} for port in (8080, 9600, 26500, 26502)},
                "Volumes": {volume: {} for volume in variant.volumes},
                "WorkingDir": f"/{DATA}",
                "StopSignal": "SIGTERM",
                "Labels": labels,
            },
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(files).hexdigest()}"]},
            "history": [{"created": release.date, "created_by": "./package"}],
        }
        manifest: dict = {
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": put_json(config, "application/vnd.oci.image.config.v1+json"),
            "layers": [put(gzip.compress(files, compresslevel=6, mtime=0), "application/vnd.oci.image.layer.v1.tar+gzip")],
            "annotations": labels,
        }
        manifests.append({**put_json(manifest, MANIFEST), "platform": platform})
        # In the classic store, a tag has only one architecture.
        tags = [f"{reference}-{platform['architecture']}", *([reference] if processor == max(trees) else [])]
        config_path, *layers = (f"blobs/{it['digest'].replace(':', '/')}" for it in (manifest["config"], *manifest["layers"]))
        classic.append({"Config": config_path, "RepoTags": tags, "Layers": layers})
    images = put_json({"schemaVersion": 2, "mediaType": INDEX, "manifests": manifests}, INDEX)
    name = {"org.opencontainers.image.ref.name": release.version}
    # Docker and Podman name a loaded image after this annotation.
    name["io.containerd.image.name"] = reference
    index = {"schemaVersion": 2, "mediaType": INDEX, "manifests": [{**images, "annotations": name}]}
    layout = {"oci-layout": json.dumps({"imageLayoutVersion": "1.0.0"}).encode(), "index.json": json.dumps(index).encode()}
    layout["manifest.json"] = json.dumps(classic).encode()
    layout |= {f"blobs/sha256/{digest}": content for digest, content in sorted(blobs.items())}

    def fill(archive: tarfile.TarFile):
        for file, content in layout.items():
            entry = tarfile.TarInfo(file)
            entry.size, entry.mtime, entry.mode = len(content), release.time, 0o644
            archive.addfile(entry, io.BytesIO(content))

    (release.out / f"{variant.name}-{release.version}-image.tar").write_bytes(pack(fill))
