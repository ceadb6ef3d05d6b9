"""Reads a database that a running broker has locked."""

import contextlib
import pathlib
import sqlite3
import tempfile

from tests.harness import eventually


def read_files(path):
    files = {}
    for name in (path.name, f"{path.name}-wal", f"{path.name}-journal"):
        with contextlib.suppress(FileNotFoundError):
            files[name] = path.with_name(name).read_bytes()
    return files


def query_copy(path, sql):
    """Queries a consistent copy. A database that has been removed, or has no tables yet, has no rows."""
    files = {}

    def is_stable():
        nonlocal files
        files = read_files(path)
        return files == read_files(path)

    eventually(f"a consistent copy of {path}", is_stable)
    with tempfile.TemporaryDirectory(prefix="tidemill-sqlite-") as directory:
        for name, data in files.items():
            pathlib.Path(directory, name).write_bytes(data)
        with contextlib.closing(sqlite3.connect(pathlib.Path(directory, path.name))) as database:
            return database.execute(sql).fetchall() if database.execute("PRAGMA schema_version").fetchone()[0] else []


def expired_segment_count(broker):
    """The number of segments that retention has removed from all partitions, as of their last checkpoints."""
    sql = "SELECT number FROM mark WHERE name = 'first_segment'"
    return sum(number for path in broker.data_dir.glob("history/*/open.db") for (number,) in query_copy(path, sql))
