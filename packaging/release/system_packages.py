"""The .deb and the .rpm."""

import os
import pathlib
import shutil

from .facts import Release, run

# The test machines cannot download a dependency of 2.49.2.
NFPM = "github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1"
# What Go calls a processor; nfpm translates it for each kind of package.
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


def make(release: Release, processor: str, tree: pathlib.Path):
    nfpm = release.tool("nfpm", NFPM)
    settings = release.work / "tidemill.toml"
    settings.parent.mkdir(exist_ok=True)
    shutil.copyfile(release.root / "packaging" / "system" / "tidemill.toml", settings)
    os.utime(settings, (release.time, release.time))
    environment = {
        **os.environ,
        "ARCH": ARCHITECTURES[processor],
        "VERSION": release.version,
        "TREE": os.path.relpath(tree, release.root),
        "SETTINGS": os.path.relpath(settings, release.root),
        "SOURCE_DATE_EPOCH": str(release.time),
    }
    for kind in ["deb", "rpm"]:
        command = [nfpm, "package", "--config", "packaging/system/nfpm.yaml", "--packager", kind, "--target", release.out]
        run(*command, cwd=release.root, env=environment)
