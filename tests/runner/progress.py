"""Remembers the steps that have passed for the current tree, so that `./test release` can continue after an interruption."""

import contextlib
import os
import re
import shutil
import stat
import subprocess
from collections.abc import Iterable
from pathlib import Path

from . import cache
from .step import Result, Step, source_names

# Variables that change what is built or tested. A pass with `SEEDS=1` must not count for a full run.
SETTINGS = re.compile(
    r"(TEST|TIDEMILL|FUZZ|CARGO_PROFILE|CAMUNDA|ZEEBE|PYTEST)_.*|.*RUSTFLAGS|RUSTUP_TOOLCHAIN|PYTHONOPTIMIZE"
    r"|FIRST_SEED|SEEDS?|CASE|SCRIPT|MODELS|ONLY|FILES|PAGES"
)
# Combinations of files and settings. The progress of older ones is deleted.
TREES_MAX = 100


def modification_times(paths: Iterable[str | Path]) -> dict[str, int]:
    """Omits the paths that are not regular files."""
    times = {}
    for path in paths:
        with contextlib.suppress(OSError):
            if stat.S_ISREG((status := os.stat(path)).st_mode):
                times[str(path)] = status.st_mtime_ns
    return times


class Progress:
    """One file per passed step, in a directory that is named after everything that the steps read."""

    def __init__(self, directory: Path, root: Path, shared: Path) -> None:
        self.root, self.shared = root, shared
        self.versions = self.read_versions()
        inputs: list[str | Path] = [f"{name}={value}" for name, value in sorted(os.environ.items()) if SETTINGS.fullmatch(name)]
        for path in sorted(self.versions):
            inputs += [f"{path} {os.access(path, os.X_OK)}", Path(path)]
        self.directory = directory / cache.digest(inputs)
        # The modification times that the builds of this run have left.
        self.outputs: dict[str, int] = {}
        # The first file that was seen to change during this run.
        self.changed: str | None = None

    def read_versions(self) -> dict[str, int]:
        """The modification time of each input, or nothing if Git cannot tell sources from build output."""
        if not shutil.which("git") or not (self.root / ".git").exists():
            return {}
        try:
            names = [*source_names(root=self.root), os.environ.get("TEST_BINARY", "")]
        except subprocess.CalledProcessError:
            return {}
        names += [f"{parent}/{name}" for parent, _, files in os.walk(self.shared) for name in files if not name.endswith((".pyc", ".md"))]
        return modification_times(os.path.join(self.root, name) for name in names)

    def is_enabled(self) -> bool:
        return bool(self.versions)

    def path_of(self, step: Step) -> Path:
        return self.directory / step.name.replace("/", "+")

    def passed(self, step: Step) -> Result | None:
        """The result of the step's last run, if it passed without a skip."""
        try:
            return Result(passed=int(self.path_of(step).read_text()))
        except (OSError, ValueError):
            return None

    def forget(self, step: Step) -> None:
        self.path_of(step).unlink(missing_ok=True)

    def record(self, step: Step, result: Result) -> None:
        if result.failed:
            self.forget(step)
            return
        self.outputs |= modification_times(step.outputs)
        # Builds and installations decide for themselves whether they are current.
        if step.tier is None or not self.is_enabled() or self.changed:
            return
        current = self.read_versions() | modification_times(self.outputs)
        if differences := current.items() ^ (self.versions | self.outputs).items():
            self.changed = min(differences)[0]
            print(f"{self.changed} changed during this run, so further results are not remembered. Keep output in target/.", flush=True)
        elif not result.skips:
            self.directory.mkdir(parents=True, exist_ok=True)
            self.path_of(step).write_text(str(result.passed))
            for old in sorted(self.directory.parent.iterdir(), key=os.path.getmtime)[:-TREES_MAX]:
                shutil.rmtree(old, ignore_errors=True)
