"""Builds and runs the Rust test programs.

All commands select the same settings and features as `./build dev`, so nothing is compiled twice. The programs run without Cargo,
which would wait for its lock while another step builds.

  python3 -m tests.runner.cargo build
  python3 -m tests.runner.cargo run CRATE [--lib | --test TARGET] [ARGUMENT...]
"""

import json
import subprocess
import sys
import tomllib
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from .step import ROOT, TARGET

SETTINGS = ["--locked", "--config", ".cargo/scripts.toml"]
FEATURES = ["--features", "tidemill/sabotage,tidemill-lab/sabotage"]
WORKSPACE = ["--workspace", *FEATURES]
PROGRAMS = TARGET / "test-programs.json"


class Program(NamedTuple):
    """A compiled test program."""

    crate: str
    # The Cargo arguments that select it, such as ["--test", "replicas"].
    selector: list[str]
    path: str


def crates() -> dict[str, Path]:
    """The directories of the crates, by their last component. Fuzz targets have no tests."""
    members = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["members"]
    return {Path(member).name: ROOT / member for member in members if not member.endswith("/fuzz")}


def build(arguments: Sequence[str]) -> list[Program]:
    command = ["cargo", "test", "--no-run", *SETTINGS, "--message-format", "json-render-diagnostics", *arguments]
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True)
    if done.returncode:
        sys.exit(done.returncode)
    programs = []
    for message in map(json.loads, done.stdout.splitlines()):
        if message.get("executable") and message["profile"]["test"]:
            (kind,), name = message["target"]["kind"], message["target"]["name"]
            selector = ["--lib"] if kind == "lib" else [f"--{kind}", name]
            programs.append(Program(Path(message["manifest_path"]).parent.name, selector, message["executable"]))
    return programs


def split_selector(arguments: Sequence[str]) -> tuple[list[str], list[str]]:
    """Splits a leading `--lib`, `--test TARGET` or `--bin TARGET` from the arguments for the test program."""
    count = {"--lib": 1, "--test": 2, "--bin": 2}.get(arguments[0], 0) if arguments else 0
    return list(arguments[:count]), list(arguments[count:])


def run(programs: Sequence[Program], crate: str, arguments: Sequence[str]) -> int:
    selector, arguments = split_selector(arguments)
    chosen = [program for program in programs if program.crate == crate and selector in ([], program.selector)]
    if not chosen:
        sys.exit(f"test: {crate} has no test program {' '.join(selector)}")
    listings = (subprocess.run([program.path, "--list", *arguments], capture_output=True) for program in chosen)
    if arguments and all(listing.stdout.startswith(b"0 tests") for listing in listings):
        sys.exit(f"test: no test of {crate} matches {' '.join(arguments)}")
    codes = [
        subprocess.run([program.path, "--quiet", *arguments], cwd=crates()[crate]).returncode for program in chosen
    ]
    return 1 if any(codes) else 0


def selectors_of(crate: str) -> list[str]:
    """The Cargo arguments that select the crate's test programs and no others."""
    command = ["cargo", "metadata", "--no-deps", "--format-version", "1"]
    packages = json.loads(subprocess.check_output(command, cwd=ROOT))["packages"]
    (package,) = (package for package in packages if Path(package["manifest_path"]).parent == crates()[crate])
    targets = [(target["kind"][0], target["name"]) for target in package["targets"] if target["test"]]
    return [word for kind, name in targets for word in (["--lib"] if kind == "lib" else [f"--{kind}", name])]


def test_one_crate(arguments: Sequence[str]) -> int:
    """Builds only the given crate's test programs, and runs them."""
    crate = arguments[0].removeprefix("tidemill-") if arguments else ""
    if crate not in crates():
        sys.exit(f"test: -p needs one of these crates: {', '.join(sorted(crates()))}")
    packages = ["-p", "tidemill", "-p", "tidemill-lab", *FEATURES, *([] if crate in ("cli", "lab") else ["-p", f"tidemill-{crate}"])]
    selectors = split_selector(arguments[1:])[0] or selectors_of(crate)
    return run(build([*packages, *selectors]), crate, arguments[1:])


if __name__ == "__main__":
    if sys.argv[1] == "build":
        PROGRAMS.write_text(json.dumps(build([*WORKSPACE, "--exclude", "*-fuzz", "--tests"])))
    else:
        sys.exit(run([Program(*fields) for fields in json.loads(PROGRAMS.read_text())], sys.argv[2], sys.argv[3:]))
