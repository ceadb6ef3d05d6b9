"""Compares the file sink with a program that copies the same JSON lines to a file on the same disk.

Both flush the file to the disk after every 4 MiB. See common.py for the method.
"""

import os
import shutil
import sys
import time

from . import common

CHUNK_BYTES = 4 << 20


class File(common.Target):
    instances = 50_000

    def settings(self, run: str) -> common.Json:
        return {"type": "file", "path": str(self.directory / run)}

    def prepare(self, backlog: common.Backlog) -> None:
        self.source = backlog.path

    def bulk_load(self, run: str) -> float:
        (self.directory / run).mkdir()
        start = time.monotonic()
        with self.source.open("rb") as source, (self.directory / run / "copy.jsonl").open("wb") as copy:
            while chunk := source.read(CHUNK_BYTES):
                copy.write(chunk)
                copy.flush()
                os.fdatasync(copy.fileno())
        return time.monotonic() - start

    def clear(self, run: str) -> None:
        size = sum(path.stat().st_size for path in (self.directory / run).rglob("*.jsonl"))
        if size != self.source.stat().st_size:
            raise SystemExit(f"{run} wrote {size} bytes instead of {self.source.stat().st_size}")
        shutil.rmtree(self.directory / run)


if __name__ == "__main__":
    sys.exit(common.main(File, __doc__))
