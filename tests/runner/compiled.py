"""Copies compiled dependencies between the target directory and the user's cache.

The project's own crates are never cached. Cargo judges them by the modification times of their sources, so it could mistake
another clone's build for a current one. Cargo still checks the features and flags of each restored dependency.
"""

import contextlib
import shutil
import subprocess
import tomllib
from collections.abc import Iterator
from pathlib import Path

from . import cache

NAME = "compiled-dependencies"


def inputs(root: Path) -> list[str | Path]:
    compilers = [subprocess.check_output(command, cwd=root, text=True) for command in (["rustc", "-vV"], ["cc", "--version"])]
    return [*compilers, root / "Cargo.lock", root / "Cargo.toml", *sorted(root.glob(".cargo/*.toml"))]


def artifacts(root: Path, target: Path) -> Iterator[Path]:
    """The directories of packages from a registry."""
    packages = tomllib.loads((root / "Cargo.lock").read_text())["package"]
    external = {package["name"] for package in packages if "source" in package}
    return (path for path in target.glob("debug/build/*") if path.name in external)


def versions(root: Path, target: Path) -> set[tuple[Path, int]]:
    outputs = (path for package in artifacts(root, target) for path in package.glob("*/out/*"))
    return {(path.relative_to(target), path.stat().st_mtime_ns) for path in outputs if path.is_file()}


@contextlib.contextmanager
def optional_entry(root: Path) -> Iterator[Path]:
    """The tests do not depend on this entry, so an I/O error only discards it."""
    with cache.locked_entry(NAME, inputs(root)) as entry:
        try:
            yield entry
        except OSError as error:
            print(f"warning: discarding {entry}: {error!s:.300}", flush=True)
            cache.remove(entry)


def save(root: Path, target: Path) -> None:
    with optional_entry(root) as entry:
        if versions(root, target) <= (versions(root, entry) if cache.is_valid(entry) else set()):
            return
        cache.remove(entry)
        for path in artifacts(root, target):
            # It keeps the modification times, which Cargo compares between a unit and its dependencies.
            shutil.copytree(path, entry / path.relative_to(target), symlinks=True)
        cache.commit(entry)


def restore(root: Path, target: Path) -> None:
    """Leaves an existing build as it is."""
    with optional_entry(root) as entry:
        if not cache.is_valid(entry) or (target / "debug").exists():
            return
        partial = target / "debug.partial"
        shutil.rmtree(partial, ignore_errors=True)
        shutil.copytree(entry / "debug", partial, symlinks=True)
        partial.rename(target / "debug")
        cache.commit(entry)
        print(f"Restored the compiled dependencies from {entry}.", flush=True)
