"""Runs plain Cargo commands in a copy of the sources, without the scripts' settings and without the optional test data."""

import json
import os
import shutil
import subprocess
import sys

from tests.examples.dependencies import source_files
from tests.harness import ROOT, TARGET, Suite, contains, expect, same, tidemill
from tests.runner.step import SHARED_NAME

suite = Suite("plain cargo")
COPY = TARGET / "plain-cargo" / "tidemill"
ENVIRONMENT = {name: value for name, value in os.environ.items() if name not in ("CI", "CARGO_TARGET_DIR", "CARGO_INCREMENTAL")}


def cargo(*arguments, **options):
    """Yields the lines of the command's output, and fails if the command does."""
    command = ["cargo", *arguments, "--locked"]
    with subprocess.Popen(command, cwd=COPY, env=ENVIRONMENT, text=True, stdout=subprocess.PIPE, **options) as process:
        yield from process.stdout
    expect(process.returncode == 0, f"{' '.join(command)} failed with exit code {process.returncode}")


def compiled_libraries(*arguments):
    """Maps each library that the command compiles to its profile."""
    output = cargo(*arguments, "--message-format", "json-render-diagnostics")
    compiled = [it for it in map(json.loads, output) if it.get("fresh") is False]
    return {it["target"]["name"]: it["profile"] for it in compiled if not it["executable"]}


@suite.check("cargo build makes a binary with debug information and debug assertions")
def build():
    engine = compiled_libraries("build")["tidemill_engine"]
    expect(engine["debuginfo"] and engine["debug_assertions"], engine)
    contains(tidemill("--version", binary=COPY / "target/debug/tidemill").stdout, "tidemill ")


@suite.check("cargo test compiles no library again, and passes")
def test():
    libraries = compiled_libraries("test", "--no-run")
    for line in cargo("test", "--no-fail-fast", "--quiet", stderr=subprocess.STDOUT):
        # The copy has no optional test data on purpose, so the runner must not count these skips.
        if not (line.startswith("SKIP ") and f": needs {SHARED_NAME}" in line):
            print(line, end="", flush=True)
    same(libraries, {})


@suite.check("an edit reuses most object files of its crate")
def edit():
    def objects():
        return {(path.name, path.stat().st_mtime_ns) for path in COPY.glob("target/debug/incremental/tidemill_engine-*/*/*.o")}

    before = objects()
    with open(COPY / "workflow/engine/src/lib.rs", "a") as source:
        source.write("\n/// An edit.\npub fn edited() {}\n")
    expect("tidemill_engine" in compiled_libraries("build"), "the engine was not compiled")
    expect(len(objects() - before) < len(before) / 10, f"{len(objects() - before)} of {len(before)} object files are new")


shutil.rmtree(COPY, ignore_errors=True)
for path in source_files():
    copy = COPY / path.relative_to(ROOT)
    copy.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(path, copy)
if suite.main():
    sys.exit(1)
shutil.rmtree(COPY)
