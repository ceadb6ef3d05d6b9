"""Cross-compiles for macOS without optimization, packs the binary, and inspects what cannot be run here.

  python -m tests.packages.macos aarch64 | x86_64
"""

import struct
import subprocess
import sys
import zipfile

from tests.harness import ROOT, Skipped, Suite, expect, same, temporary_directory

CPU_TYPES = {"aarch64": 0x0100000C, "x86_64": 0x01000007}
LOAD_DYLIB, CODE_SIGNATURE, BUILD_VERSION = 0xC, 0x1D, 0x32
EXECUTABLE, TWO_LEVEL_NAMESPACE = 2, 0x80


def load_commands(binary):
    position = 32
    for _ in range(struct.unpack_from("<I", binary, 16)[0]):
        kind, size = struct.unpack_from("<II", binary, position)
        yield kind, binary[position : position + size]
        position += size


def check(processor):
    if subprocess.run(["rustup", "target", "add", f"{processor}-apple-darwin"]).returncode:
        raise Skipped("needs Rust's standard library for macOS, which rustup could not download")
    with temporary_directory() as out:
        options = ["--target", f"macos-{processor}", "--profile", "dev", "--only", "python", "--only", "node"]
        subprocess.run([ROOT / "package", *options, "--out", out / "packages"], check=True)
        (wheel,) = out.glob("packages/*-macosx_11_0_*.whl")
        same(len(list(out.glob("packages/*-npm-darwin-*.tgz"))), 1)
        with zipfile.ZipFile(wheel) as files:
            (entry,) = (it for it in files.infolist() if it.filename.endswith("/scripts/tidemill"))
            binary = files.read(entry)
    _, cpu_type, _, file_type, _, _, flags = struct.unpack_from("<7I", binary)
    same((cpu_type, file_type, flags & TWO_LEVEL_NAMESPACE), (CPU_TYPES[processor], EXECUTABLE, TWO_LEVEL_NAMESPACE))
    commands = list(load_commands(binary))
    libraries = [body[24:].rstrip(b"\0").decode() for kind, body in commands if kind == LOAD_DYLIB]
    expect(libraries and all(it.startswith(("/usr/lib/", "/System/Library/Frameworks/")) for it in libraries), libraries)
    same([struct.unpack_from("<II", body, 8) for kind, body in commands if kind == BUILD_VERSION], [(1, 11 << 16)])
    expect(processor != "aarch64" or CODE_SIGNATURE in dict(commands), "macOS runs only signed code on arm64")


if __name__ == "__main__":
    suite = Suite("macos")
    suite.one("the binary needs only the libraries of macOS 11", check, sys.argv[1])
    sys.exit(suite.tally())
