"""Reads a database that a running broker has locked."""

import contextlib
import pathlib
import sqlite3
import tempfile

from tests.harness import eventually


def read_files(path):
    files = {}
    for name in (path.name, f"{path.name}-wal"):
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
            return database.execute(sql).fetchall() if database.execute("PRAGMA user_version").fetchone()[0] else []
