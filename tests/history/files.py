"""Reads the files of a history without the broker's code."""

import contextlib
import re
import zlib
from compression import zstd

from tests.history.sqlite_copy import query_copy

ZSTD_MAGIC = b"\x28\xb5\x2f\xfd"


def contents(path):
    """The bytes of a file, and everything that is compressed in it."""
    parts = [path.read_bytes()]
    if path.name == "open.db":
        # A value can span pages.
        for (table,) in query_copy(path, "SELECT name FROM sqlite_schema WHERE type = 'table' AND name LIKE 'redo%'"):
            parts += [value for row in query_copy(path, f"SELECT * FROM {table}") for value in row if isinstance(value, bytes)]
    elif path.parent.name == "ended" and path.suffix == ".db":
        parts += [zlib.decompress(data) for (data,) in query_copy(path, "SELECT data FROM chunk")]
    for part in parts:
        yield part
        for frame in re.finditer(re.escape(ZSTD_MAGIC), part):
            with contextlib.suppress(zstd.ZstdError):
                yield zstd.ZstdDecompressor().decompress(part[frame.start():])


def files_with(data_dir, text):
    """The names of the files that contain a text, compressed or not."""
    found = []
    for path in (data_dir / "history").rglob("*"):
        with contextlib.suppress(FileNotFoundError, IsADirectoryError):
            found += [path.name] * any(text.encode() in part for part in contents(path))
    return found
