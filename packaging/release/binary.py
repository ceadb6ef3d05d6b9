"""Static binaries for each processor, made by ./build."""

import os
import pathlib
import struct
import subprocess

from .facts import Release, fail, run

# Names as in the names of the archives.
TARGETS = {"x86_64": "x86_64-unknown-linux-gnu", "aarch64": "aarch64-unknown-linux-gnu"}
# What a binary says of itself (e_machine).
MACHINES = {62: "x86_64", 183: "aarch64"}


def processor_of(file: pathlib.Path) -> str:
    """The processor that a binary is for."""
    if not file.is_file():
        fail(f"there is no {file}")
    with file.open("rb") as binary:
        head = binary.read(20)
    machine = struct.unpack_from("<H", head, 18)[0] if head[:4] == b"\x7fELF" else None
    if machine not in MACHINES:
        fail(f"{file} is no binary for any of {', '.join(sorted(TARGETS))}")
    return MACHINES[machine]


def build(release: Release, processor: str, profile: str, flags: list[str]) -> pathlib.Path:
    """Builds the binary, which says of which commit it is also where the source has no history."""
    target = TARGETS[processor]
    is_native = run("rustc", "-vV").split("host: ")[1].split()[0] == target
    command = [release.root / "build", profile, *([] if is_native else [target])]
    encoded = "\x1f".join([*os.environ.get("RUSTFLAGS", "").split(), *flags])
    environment = {**os.environ, "TIDEMILL_COMMIT": release.commit, "CARGO_ENCODED_RUSTFLAGS": encoded}
    if subprocess.run(command, env=environment).returncode != 0:
        fail(f"the build for {target} failed")
    folder = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", release.root / "target"))
    return folder / (profile if is_native else f"{target}/{profile}/packed") / "tidemill"
