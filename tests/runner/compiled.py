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
    """The files and directories of packages from a registry. Their names end with the hash of a compilation unit."""
    packages = tomllib.loads((root / "Cargo.lock").read_text())["package"]
    external = {package["name"] for package in packages if "source" in package}
    units = (path.name.rpartition("-") for path in target.glob("debug/.fingerprint/*"))
    hashes = {unit for package, _, unit in units if package in external}
    for kind in (".fingerprint", "build", "deps"):
        yield from (path for path in target.glob(f"debug/{kind}/*") if path.stem.rpartition("-")[2] in hashes)


def versions(root: Path, target: Path) -> set[tuple[Path, int]]:
    return {(path.relative_to(target), path.stat().st_mtime_ns) for path in artifacts(root, target) if path.is_file()}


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
            copy = entry / path.relative_to(target)
            copy.parent.mkdir(parents=True, exist_ok=True)
            # Both keep the modification times, which Cargo compares between a unit and its dependencies.
            if path.is_dir():
                shutil.copytree(path, copy, symlinks=True)
            else:
                shutil.copy2(path, copy)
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
