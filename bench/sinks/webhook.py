"""Compares the webhook sink with a program that posts the same batches, signed in advance, to the same receiver.

The receiver is a Python process that verifies each signature and parses each body. See common.py for the method.
"""

import base64
import collections
import contextlib
import hmac
import http.client
import http.server
import json
import multiprocessing
import os
import pathlib
import sys
import time
from collections.abc import Mapping
from email.message import Message

from . import common

KEY = os.urandom(24)


def signature(headers: Mapping[str, str] | Message, body: bytes) -> str:
    signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + body
    return "v1," + base64.b64encode(hmac.digest(KEY, signed, "sha256")).decode()


class Receiver(http.server.BaseHTTPRequestHandler):
    """Counts the records that are posted to each path. A GET request returns the count."""

    protocol_version = "HTTP/1.1"
    counts: collections.Counter[str] = collections.Counter()

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"]))
        is_valid = hmac.compare_digest(self.headers["webhook-signature"], signature(self.headers, body))
        self.counts[self.path] += len(json.loads(body)["data"]) if is_valid else 0
        self.respond(200 if is_valid else 401, b"")

    def do_GET(self) -> None:
        self.respond(200, str(self.counts[self.path]).encode())

    def respond(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *arguments: object) -> None:
        pass


class Webhook(common.Target):
    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        super().__init__(directory, stack)
        (directory / "secret").write_bytes(b"whsec_" + base64.b64encode(KEY))
        server = stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver))
        process = multiprocessing.get_context("fork").Process(target=server.serve_forever)
        process.start()
        stack.callback(process.kill)
        self.port = server.server_port
        self.connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port)))

    def settings(self, run: str) -> common.Json:
        secret = {"file": str(self.directory / "secret")}
        return {"type": "webhook", "url": f"http://127.0.0.1:{self.port}/{run}", "secret": secret}

    def prepare(self, backlog: common.Backlog) -> None:
        self.documents = backlog.documents
        self.requests = []
        # These are the sink's default limits.
        for number, batch in enumerate(backlog.batches(1000, 1 << 20)):
            body = b'{"type":"tidemill.records","data":[' + b",".join(batch) + b"]}"
            headers = {"webhook-id": f"msg_{number}", "webhook-timestamp": str(int(time.time()))}
            self.requests.append((body, headers | {"webhook-signature": signature(headers, body)}))

    def bulk_load(self, run: str) -> float:
        start = time.monotonic()
        for body, headers in self.requests:
            self.connection.request("POST", f"/{run}", body, headers)
            self.connection.getresponse().read()
        return time.monotonic() - start

    def clear(self, run: str) -> None:
        self.connection.request("GET", f"/{run}")
        count = int(self.connection.getresponse().read())
        if count != self.documents:
            raise SystemExit(f"{run} delivered {count} records instead of {self.documents}")


if __name__ == "__main__":
    sys.exit(common.main(Webhook, __doc__))
