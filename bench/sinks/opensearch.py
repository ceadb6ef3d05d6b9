"""Compares the opensearch sink with a loader that posts prepared bulk requests to the same OpenSearch server.

    python3 -m bench.sinks.opensearch [--tidemill BINARY] [--instances N] [--rounds N] [--seconds N] [--out FILE]

Both write the same documents under the same templates, with one request of 1,000 documents at a time. The sink's time
includes the installation of its templates. Install the server with `./test install/opensearch`.
"""

import contextlib
import http.client
import importlib
import json
import pathlib
import sys
import time
from typing import Any

from . import common

# This module has no type annotations.
opensearch_server: Any = importlib.import_module("tests.sinks.opensearch_server")

# The types of a one-task instance's events that the sink exports by default.
VALUE_TYPES = ["PROCESS_INSTANCE", "PROCESS_INSTANCE_CREATION", "JOB", "VARIABLE"]
BATCH_RECORDS = 1000


class OpenSearch(common.Target):
    instances = 2_000

    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        super().__init__(directory, stack)
        self.server = stack.enter_context(opensearch_server.Server(["-Xms1g", "-Xmx1g"]))
        self.requests: list[bytes] = []
        self.document_count = 0

    def settings(self, run: str) -> common.Json:
        """All runs use the same prefix, because each one deletes its indices."""
        return {"type": "opensearch", "url": self.server.url, "prefix": "bench", "value-types": VALUE_TYPES}

    def prepare(self, backlog: common.Backlog) -> None:
        day = time.strftime("%Y-%m-%d", time.gmtime())
        with backlog.path.open("rb") as file:
            documents = (document for document in map(json.loads, file) if document["valueType"] in VALUE_TYPES)
            lines = [opensearch_server.bulk_lines("bench", document, day) for document in documents]
        self.requests = [b"".join(lines[start : start + BATCH_RECORDS]) for start in range(0, len(lines), BATCH_RECORDS)]
        self.document_count = len(lines)

    def bulk_load(self, run: str) -> float:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.port)) as connection:
            start = time.monotonic()
            for body in self.requests:
                connection.request("POST", "/_bulk?filter_path=errors", body, {"content-type": "application/x-ndjson"})
                if (response := json.load(connection.getresponse())) != {"errors": False}:
                    raise SystemExit(f"a bulk request failed: {response}")
            return time.monotonic() - start

    def clear(self, run: str) -> None:
        self.server.call("POST", "/bench_*/_refresh")
        count = self.server.call("GET", "/bench_*/_count")["count"]
        if count != self.document_count:
            raise SystemExit(f"{run} wrote {count} documents instead of {self.document_count}")
        self.server.call("DELETE", "/bench_*")


if __name__ == "__main__":
    sys.exit(common.main(OpenSearch, __doc__))
