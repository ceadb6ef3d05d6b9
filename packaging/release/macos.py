"""Cross-compiles for macOS without Apple's SDK. Zig compiles the C code, links and signs.

The stubs in packaging/macos list the symbols that dependencies use from Apple's frameworks. If the linker reports another one,
add it there.
"""

import gzip
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from .archive import add_tree, pack
from .facts import Release, fail, run

PROCESSORS = ("aarch64", "x86_64")
VERSION_MIN = "11.0"
ZIG_VERSION = "0.17.1"
# The compilers pass these options for Apple's toolchain. Zig gets its target from the wrapper.
WRAPPER = """#!/usr/bin/env bash
arguments=()
while (($#)); do
  case $1 in
    -arch) shift ;;
    --target=* | -mmacosx-version-min=* | -liconv) ;;
    *) arguments+=("$1") ;;
  esac
  shift
done
exec {command} "${{arguments[@]}}"
"""


def install_tools(tools: Path, triple: str) -> None:
    if not shutil.which("rustup"):
        fail("the build for macOS needs rustup; to build only for Linux, use --target")
    run("rustup", "target", "add", triple)
    if not (tools / "installed").exists():
        shutil.rmtree(tools, ignore_errors=True)
        run(sys.executable, "-m", "pip", "install", "--no-compile", "--target", tools, f"ziglang=={ZIG_VERSION}")
        (tools / "installed").touch()


def wrapper(path: Path, *command: str | Path) -> str:
    script = WRAPPER.format(command=shlex.join(map(str, command)))
    if not path.exists() or path.read_text() != script:
        path.write_text(script)
        path.chmod(0o755)
    return str(path)


def build(release: Release, processor: str, profile: str) -> Path:
    target, tools = release.root / "target" / "macos", release.root / "target" / "tools" / "macos"
    triple, zig = f"{processor}-apple-darwin", tools / "ziglang" / "zig"
    install_tools(tools, triple)
    name, frameworks = triple.replace("-", "_"), release.root / "packaging" / "macos"
    compiler: list[str | Path] = [zig, "cc", "-target", f"{processor}-macos.{VERSION_MIN}", "-fno-sanitize=undefined"]
    environment = {
        **os.environ,
        "CARGO_TARGET_DIR": str(target),
        "CARGO_ENCODED_RUSTFLAGS": f"-Cstrip=symbols\x1f--remap-path-prefix={release.root}=/tidemill",
        "MACOSX_DEPLOYMENT_TARGET": VERSION_MIN,
        "TIDEMILL_COMMIT": release.commit,
        f"CC_{name}": wrapper(tools / f"cc-{processor}", *compiler),
        f"AR_{name}": wrapper(tools / "ar", zig, "ar"),
        f"CARGO_TARGET_{name.upper()}_LINKER": wrapper(tools / f"linker-{processor}-cc", *compiler, "-F", frameworks),
    }
    command = ["cargo", "build", "--locked", "--profile", profile, "-p", "tidemill", "--target", triple]
    if subprocess.run(command, cwd=release.root, env=environment).returncode != 0:
        fail(f"the build for {triple} failed")
    return target / triple / ("debug" if profile == "dev" else profile) / "tidemill"


def make_archive(release: Release, processor: str, binary: Path, licences: list[Path]) -> None:
    name = f"tidemill-{release.version}-macos-{processor}"
    tree = release.work / name
    (tree / "bin").mkdir(parents=True)
    shutil.copy(binary, tree / "bin" / "tidemill")
    for file in licences:
        shutil.copy(file, tree)
    content = pack(lambda archive: add_tree(archive, tree, f"{name}/", release.time))
    (release.out / f"{name}.tar.gz").write_bytes(gzip.compress(content, compresslevel=6, mtime=0))
