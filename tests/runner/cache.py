"""The user's cache of test tools and compiled dependencies, which all clones share.

An entry is the directory `NAME/KEY`, where the key is a digest of its inputs. It is valid once it has the file `MARKER`.
"""

import contextlib
import fcntl
import hashlib
import os
import shutil
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

MARKER = "installed"
# For each name. The least recently used entries are deleted.
ENTRIES_MAX = 3


def directory() -> Path:
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").absolute() / "tidemill-tests"


def digest(inputs: Iterable[str | Path]) -> str:
    """A path stands for the content of its file, so the result is the same in every clone."""
    total = hashlib.sha256()
    for item in inputs:
        total.update(hashlib.sha256(item.read_bytes() if isinstance(item, Path) else os.fsencode(item)).digest())
    return total.hexdigest()[:16]


@contextlib.contextmanager
def locked_entry(name: str, inputs: Iterable[str | Path]) -> Iterator[Path]:
    """The entry for these inputs, which may not exist. Other processes that ask for this name wait."""
    parent = directory() / name
    try:
        parent.mkdir(parents=True, exist_ok=True)
        lock = (parent / "lock").open("w")
    except OSError as error:
        sys.exit(f"error: cannot write to the cache ({error}). Set XDG_CACHE_HOME to a writable directory.")
    with lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield parent / digest(inputs)


def is_valid(entry: Path) -> bool:
    return (entry / MARKER).exists()


def remove(entry: Path) -> None:
    (entry / MARKER).unlink(missing_ok=True)
    if entry.exists():
        shutil.rmtree(entry)


def commit(entry: Path) -> None:
    """Marks a locked entry as valid and recently used, and evicts others of its name."""
    (entry / MARKER).touch()
    others = [path for path in entry.parent.iterdir() if path.is_dir() and path != entry]
    recent = sorted(filter(is_valid, others), key=lambda path: (path / MARKER).stat().st_mtime_ns, reverse=True)
    for path in set(others) - set(recent[: ENTRIES_MAX - 1]):
        remove(path)
