"""Compares the otlp sink with a program that posts the same requests, encoded in advance, to the same receiver.

The receiver is a Python process that decodes each request and stores its spans and their attributes in an in-memory SQLite
database. It needs the package opentelemetry-proto, which target/tools/suites has. See common.py for the method.
"""

import contextlib
import http.client
import http.server
import importlib
import json
import multiprocessing
import pathlib
import sqlite3
import sys
import time
from typing import Any

from . import common

service: Any = importlib.import_module("opentelemetry.proto.collector.trace.v1.trace_service_pb2")


class Receiver(http.server.BaseHTTPRequestHandler):
    """A DELETE request removes all spans and returns their number."""

    protocol_version = "HTTP/1.1"
    database: sqlite3.Connection
    # The requests of the run `warmup` are saved here for the bulk loader.
    directory: pathlib.Path

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"]))
        if self.path == "/warmup":
            (self.directory / f"{time.monotonic_ns():020}.otlp").write_bytes(body)
        (resource,) = service.ExportTraceServiceRequest.FromString(body).resource_spans
        rows = [
            (
                span.trace_id,
                span.span_id,
                span.name,
                span.start_time_unix_nano,
                span.end_time_unix_nano,
                json.dumps({it.key: it.value.string_value or it.value.int_value for it in span.attributes}),
            )
            for span in resource.scope_spans[0].spans
        ]
        with self.database:
            self.database.executemany("INSERT OR REPLACE INTO span VALUES (?, ?, ?, ?, ?, ?)", rows)
        self.respond(b"")

    def do_DELETE(self) -> None:
        with self.database:
            count = self.database.execute("DELETE FROM span").rowcount
        self.respond(str(count).encode())

    def respond(self, body: bytes) -> None:
        self.send_response(200)
        self.send_header("content-type", "application/x-protobuf")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *arguments: object) -> None:
        pass


def serve(server: http.server.HTTPServer, directory: pathlib.Path) -> None:
    Receiver.directory, Receiver.database = directory, sqlite3.connect(":memory:", check_same_thread=False)
    Receiver.database.execute("CREATE TABLE span (trace, id, name, started, ended, attributes, PRIMARY KEY (trace, id))")
    server.serve_forever()


class Otlp(common.Target):
    instances = 50_000

    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        super().__init__(directory, stack)
        server = stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver))
        process = multiprocessing.get_context("fork").Process(target=serve, args=(server, directory))
        process.start()
        stack.callback(process.kill)
        self.port = server.server_port
        self.connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port)))

    def settings(self, run: str) -> common.Json:
        return {"type": "otlp", "url": f"http://127.0.0.1:{self.port}/{run}"}

    def prepare(self, backlog: common.Backlog) -> None:
        self.requests = [path.read_bytes() for path in sorted(self.directory.glob("*.otlp"))]
        with backlog.path.open("rb") as lines:
            self.spans = sum(b'"intent":"ELEMENT_COMPLETED"' in line for line in lines)

    def bulk_load(self, run: str) -> float:
        start = time.monotonic()
        for body in self.requests:
            self.connection.request("POST", f"/{run}", body, {"content-type": "application/x-protobuf"})
            self.connection.getresponse().read()
        return time.monotonic() - start

    def clear(self, run: str) -> None:
        self.connection.request("DELETE", "/")
        count = int(self.connection.getresponse().read())
        if count != self.spans:
            raise SystemExit(f"{run} delivered {count} spans instead of {self.spans}")


if __name__ == "__main__":
    sys.exit(common.main(Otlp, __doc__))
