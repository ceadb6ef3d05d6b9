"""Compares the PostgreSQL sink with psql, which loads the same rows into the same tables and indexes.

The loader reads files in COPY's binary format, and commits once. See common.py for the method.
"""

import contextlib
import importlib
import pathlib
import sys
import time
from typing import Any

from . import common

# This module has no type annotations.
postgres_server: Any = importlib.import_module("tests.sinks.postgres_server")


class Postgres(common.Target):
    instances = 100_000
    history = "full"

    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        super().__init__(directory, stack)
        self.server = stack.enter_context(postgres_server.Server())

    def settings(self, run: str) -> common.Json:
        return {"type": "postgres", "url": f"postgres://postgres@127.0.0.1:{self.server.port}/postgres", "schema": run}

    def prepare(self, backlog: common.Backlog) -> None:
        sql = self.server.sql
        self.tables = sql("SELECT relname FROM pg_class WHERE relnamespace = 'warmup'::regnamespace AND relkind = 'p'").split()
        for table in self.tables:
            sql(f"\\copy (TABLE warmup.{table}) TO '{self.directory / table}' (FORMAT binary)")
        self.count = sql("SELECT count(*) FROM warmup.process_instances")
        sql("ALTER SCHEMA warmup RENAME TO template")

    def bulk_load(self, run: str) -> float:
        # The sink's time includes creating its tables, so the loader's does too.
        script = [f"BEGIN; CREATE SCHEMA {run};"]
        for table in self.tables:
            script += [
                f"CREATE TABLE {run}.{table} (LIKE template.{table} INCLUDING ALL) PARTITION BY RANGE (day);",
                f"CREATE TABLE {run}.{table}_all PARTITION OF {run}.{table} DEFAULT;",
                f"\\copy {run}.{table} FROM '{self.directory / table}' (FORMAT binary)",
            ]
        start = time.monotonic()
        self.server.sql("\n".join([*script, "COMMIT;"]))
        return time.monotonic() - start

    def clear(self, run: str) -> None:
        if run == "warmup":
            return
        count = self.server.sql(f"SELECT count(*) FROM {run}.process_instances")
        if count != self.count:
            raise SystemExit(f"{run} wrote {count} instances instead of {self.count}")
        self.server.sql(f"DROP SCHEMA {run} CASCADE; CHECKPOINT")


if __name__ == "__main__":
    sys.exit(common.main(Postgres, __doc__))
