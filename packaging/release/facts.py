"""What all parts of a release share: version, commit, time, folders."""

import datetime
import os
import pathlib
import shutil
import subprocess
import sys
import tomllib
from dataclasses import dataclass
from typing import NoReturn


def fail(text: str) -> NoReturn:
    sys.exit(f"package: {text}")


def run(*command, **options) -> str:
    """Runs a command; its output. Fails with what it said."""
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, **options)
    if done.returncode != 0:
        fail(f"{command[0]} failed ({done.returncode}): {(done.stderr or done.stdout).strip()[-2000:]}")
    return done.stdout


@dataclass(frozen=True)
class Release:
    root: pathlib.Path
    out: pathlib.Path
    version: str
    commit: str
    # Seconds since 1970: that of the commit, so that the same commit gives the same files.
    time: int

    @staticmethod
    def of(root: pathlib.Path, out: pathlib.Path) -> Release:
        version = tomllib.loads((root / "Cargo.toml").read_text())["workspace"]["package"]["version"]
        commit, time = os.environ.get("TIDEMILL_COMMIT"), os.environ.get("SOURCE_DATE_EPOCH")
        if not (commit and time):
            known = run("git", "-C", root, "log", "-1", "--format=%h %ct", "--abbrev=12").split()
            commit, time = commit or known[0], time or known[1]
        return Release(root, out, version, commit, int(time))

    @property
    def date(self) -> str:
        return datetime.datetime.fromtimestamp(self.time, datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")

    @property
    def work(self) -> pathlib.Path:
        """For what is no part of the release."""
        return self.out / "work"

    def begin(self):
        """Removes what an earlier run has made."""
        shutil.rmtree(self.out, ignore_errors=True)
        self.work.mkdir(parents=True)

    def tool(self, name: str, module: str) -> str:
        """A program of Go: the one on the path, else installed beside the other tools."""
        found = shutil.which(name)
        own = self.root / "target" / "tools" / "bin" / name
        if found or own.exists():
            return found or str(own)
        if not shutil.which("go"):
            fail(f"{name} is missing; install it, or Go, with which it is built")
        print(f"installing {module}", file=sys.stderr)
        run("go", "install", module, env={**os.environ, "GOBIN": str(own.parent)})
        return str(own)
