"""Programs of the systems that Tidemill is measured beside: where each one is found, and what can fetch it."""
from __future__ import annotations

import os
import pathlib
import shutil
import subprocess
from collections.abc import Callable, Sequence
from typing import NamedTuple

HERE = pathlib.Path(__file__).resolve().parent
FOLDER = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", HERE.parents[1] / "target")).resolve() / "peers"
# Each of them installs packages of conda-forge.
CONDA = ["micromamba", "mamba", "conda"]
# Debian keeps it out of PATH, in a folder for each version.
DEBIAN_POSTGRES = "usr/lib/postgresql/*/bin/postgres"
# `go install` refuses 1.33.0, because its go.mod has replace directives.
TEMPORAL_VERSION = "v1.32.4"

Which = Callable[[str], str | None]


class Program(NamedTuple):
    """Something that a system needs."""

    name: str
    # What can fetch it: "go" and "mvn" from source and libraries named in this folder, "conda" from conda-forge.
    tool: str
    package: str
    # What to do where the tool is absent.
    advice: str
    # Part of this folder: it is built anew, and never found elsewhere.
    is_ours: bool = False


PROGRAMS = {
    program.name: program
    for program in [
        Program("load", "go", ".", "install Go 1.27 or newer", is_ours=True),
        Program("etcd", "go", "go.etcd.io/etcd/server/v3", "install Go, or etcd (Debian: etcd-server)"),
        Program("nats-server", "go", "github.com/nats-io/nats-server/v2", "install Go, or nats-server"),
        Program("java", "conda", "openjdk>=25", "install Java 25 or newer"),
        Program("classes", "mvn", "pom.xml", "install Maven 3.10 or newer", is_ours=True),
        Program("postgres", "conda", "postgresql", "install PostgreSQL (Debian: postgresql)"),
        Program("temporal-server", "go", f"go.temporal.io/server/cmd/server@{TEMPORAL_VERSION}", "install Go"),
        Program("temporal-sql-tool", "go", f"go.temporal.io/server/cmd/tools/sql@{TEMPORAL_VERSION}", "install Go"),
    ]
}


def own_place(program: Program, folder: pathlib.Path) -> pathlib.Path:
    """Where the program is when it was fetched."""
    places = {
        "go": folder / "bin" / program.name,
        "mvn": folder / "java" / "target" / program.name,
        "conda": folder / "conda" / program.name / "bin" / program.name,
    }
    return places[program.tool]


def find(name: str, folder: pathlib.Path, which: Which = shutil.which, root: str = "/") -> pathlib.Path | None:
    """An installed program comes before one that was fetched."""
    program = PROGRAMS[name]
    if not program.is_ours and (installed := which(name)):
        return pathlib.Path(installed).resolve()
    if name == "postgres" and (versions := sorted(pathlib.Path(root).glob(DEBIAN_POSTGRES))):
        return versions[-1]
    place = own_place(program, folder)
    return place if place.exists() else None


class Step(NamedTuple):
    """What the installation does about a program: nothing where it is found, or where no tool can fetch it."""

    program: Program
    found: pathlib.Path | None
    tool: str | None

    def text(self) -> str:
        if self.found:
            return f"{self.program.name}: {self.found}"
        if self.tool:
            return f"{self.program.name}: by {self.tool} ({self.program.package})"
        return f"{self.program.name}: cannot be had; {self.program.advice}"


def plan(folder: pathlib.Path, which: Which = shutil.which, root: str = "/") -> list[Step]:
    steps = []
    for program in PROGRAMS.values():
        found = None if program.is_ours else find(program.name, folder, which, root)
        tools = CONDA if program.tool == "conda" else [program.tool]
        tool = None if found else next((tool for tool in tools if which(tool)), None)
        steps.append(Step(program, found, tool))
    return steps


def command(step: Step, folder: pathlib.Path) -> tuple[Sequence[object], pathlib.Path]:
    """What fetches a program, and the folder where it runs."""
    place = own_place(step.program, folder)
    if step.tool == "go" and "@" in step.program.package:
        # It is built with its own versions of all dependencies.
        return ["go", "install", "-trimpath", "-ldflags=-s -w", step.program.package], folder
    if step.tool == "go":
        return ["go", "build", "-trimpath", "-ldflags=-s -w", "-o", place, step.program.package], HERE / "go"
    if step.tool == "mvn":
        return ["mvn", "-q", "-B", "package"], folder / "java"
    channel = ["--override-channels", "-c", "conda-forge"]
    return [step.tool, "create", "-y", "-q", "-p", place.parents[1], *channel, step.program.package], folder


def fetch(step: Step, folder: pathlib.Path) -> bool:
    """Whether the program is there now."""
    if step.tool == "mvn":
        # Maven writes beside its sources.
        shutil.copytree(HERE / "java", folder / "java", dirs_exist_ok=True)
    words, where = command(step, folder)
    done = subprocess.run([str(word) for word in words], cwd=where,
                          env={**os.environ, "GOBIN": str(folder / "bin"), "CGO_ENABLED": "0"})
    if words[:2] == ["go", "install"] and done.returncode == 0:
        built = folder / "bin" / step.program.package.split("@")[0].rsplit("/", 1)[1]
        built.rename(own_place(step.program, folder))
    return done.returncode == 0 and own_place(step.program, folder).exists()
