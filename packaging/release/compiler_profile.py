"""Generates the profile for profile-guided optimization from the current source."""

import gzip
import hashlib
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from . import binary
from .facts import Release, fail, run

# A profile is valid only for the architecture on which it was recorded.
PROCESSOR = platform.machine()


def find_profdata(release: Release) -> Path:
    """Finds or installs llvm-profdata. It must belong to the compiler's version of LLVM."""
    if given := os.environ.get("LLVM_PROFDATA"):
        return Path(given)
    libraries = Path(run("rustc", "--print", "target-libdir", cwd=release.root).strip())
    version = run("rustc", "-vV", cwd=release.root).split("LLVM version: ")[1].split(".")[0]
    prefix = release.root / "target" / "tools" / f"llvm-{version}"
    conda = ["create", "-y", "-q", "-p", str(prefix), "--override-channels", "-c", "conda-forge", f"llvm-tools={version}"]
    installers = [[], ["micromamba", *conda], ["rustup", "component", "add", "llvm-tools"]]
    for command in installers:
        if command and shutil.which(command[0]):
            subprocess.run(command, cwd=release.root)
        for directory in (libraries.parent, prefix):
            if (program := directory / "bin" / "llvm-profdata").exists():
                return program
    sys.exit(f"package: cannot install llvm-profdata {version}; set LLVM_PROFDATA to its path")


def generate(release: Release, cargo_profile: str) -> bytes:
    """Builds an instrumented binary, runs the workload on it, and returns the compressed profile."""
    profdata = find_profdata(release)
    print("Building an instrumented binary for the compiler profile", file=sys.stderr)
    flags = ["-Cprofile-generate", "-Cllvm-args=-vp-counters-per-site=4"]
    instrumented = binary.build(release, PROCESSOR, cargo_profile, flags)
    print("Running the workload for the compiler profile", file=sys.stderr)
    with tempfile.TemporaryDirectory(prefix="tidemill-profile-") as directory:
        environment = {**os.environ, "LLVM_PROFILE_FILE": f"{directory}/%4m.profraw"}
        run(sys.executable, "-m", "bench.profile_workload", instrumented, cwd=release.root, env=environment)
        merged = Path(directory, "merged.profdata")
        run(profdata, "merge", "-sparse", "-o", merged, *sorted(Path(directory).glob("*.profraw")))
        return gzip.compress(merged.read_bytes(), mtime=0)


def read(path: Path) -> bytes:
    try:
        profile = path.read_bytes()
        gzip.decompress(profile)
    except (OSError, EOFError) as error:
        fail(f"cannot read the compiler profile {path}: {error}")
    return profile


def compiler_flags(release: Release, profile: bytes) -> list[str]:
    """The file is named after its content, so that Cargo rebuilds exactly when the profile has changed."""
    path = release.root / "target" / "profiles" / f"{hashlib.sha256(profile).hexdigest()}.profdata"
    content = gzip.decompress(profile)
    if not path.exists() or path.read_bytes() != content:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
    return [f"-Cprofile-use={path}"]


def publish(release: Release, profile: bytes) -> None:
    """The profile is part of the release, because the binary cannot be reproduced without it."""
    (release.out / f"tidemill-{release.version}-{PROCESSOR}.profdata.gz").write_bytes(profile)
