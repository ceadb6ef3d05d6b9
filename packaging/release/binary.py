"""Static binaries for each processor, made by ./build."""

import os
import pathlib
import struct
import subprocess

from .facts import Release, fail, run

# Names as in the names of the archives.
TARGETS = {"x86_64": "x86_64-unknown-linux-gnu", "aarch64": "aarch64-unknown-linux-gnu"}
# The values of `e_machine` in an ELF header, and of `cputype` in a Mach-O header.
ELF_MACHINES = {62: "linux-x86_64", 183: "linux-aarch64"}
MACH_O_MACHINES = {0x01000007: "macos-x86_64", 0x0100000C: "macos-aarch64"}


def platform_of(file: pathlib.Path) -> str:
    """The operating system and the processor that a binary is for."""
    if not file.is_file():
        fail(f"{file} does not exist")
    with file.open("rb") as binary:
        magic, cpu_type, machine = struct.unpack("<4sI10xH", binary.read(20).ljust(20))
    platform = {b"\x7fELF": ELF_MACHINES.get(machine), b"\xcf\xfa\xed\xfe": MACH_O_MACHINES.get(cpu_type)}.get(magic)
    return platform or fail(f"{file} is not a binary for Linux or macOS on x86-64 or arm64")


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
