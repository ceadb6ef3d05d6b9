"""The targets that need no server of their own: a directory, and a webhook receiver."""

import base64
import http.server
import json
import os
import pathlib
import ssl
import threading

from standardwebhooks import Webhook as Verifier
from standardwebhooks import WebhookVerificationError

from tests.sinks.exports import Link


class Directory:
    name, deduplicates = "files", True

    def __init__(self, path, **settings):
        self.path, self.more = pathlib.Path(path), settings

    def settings(self):
        return {"type": "file", "path": str(self.path), **self.more}

    def files(self):
        return sorted(self.path.glob("*/*.jsonl"))

    def read(self):
        return [json.loads(line) for path in self.files() for line in path.read_bytes().split(b"\n")[:-1]]


class Receiver:
    """Verifies signatures with the reference library of Standard Webhooks. `respond` can override the response."""

    name, deduplicates = "webhook", False

    def __init__(self, directory, tls=None):
        self.secret = "whsec_" + base64.b64encode(os.urandom(24)).decode()
        self.secret_file = pathlib.Path(directory) / "webhook.secret"
        self.secret_file.write_text(self.secret + "\n")
        self.documents, self.requests, self.is_up = [], [], True
        self.respond = lambda body, size: None
        receiver = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                payload = self.rfile.read(int(self.headers["content-length"]))
                if not receiver.is_up:
                    self.close_connection = True
                    return
                status, headers = receiver.receive(payload, dict(self.headers))
                self.send_response(status)
                for name, value in (headers | {"content-length": "0"}).items():
                    self.send_header(name, value)
                self.end_headers()

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.handle_error = lambda *_: None
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        self.link = Link(self.server.server_port)
        self.url = f"{'https://localhost' if tls else 'http://127.0.0.1'}:{self.link.port}/hook"

    def receive(self, payload, headers):
        try:
            body = Verifier(self.secret).verify(payload, headers)
        except WebhookVerificationError:
            return 401, {}
        self.requests.append(headers)
        if response := self.respond(body, len(payload)):
            return response
        self.documents += body["data"]
        return 204, {}

    def settings(self):
        return {"type": "webhook", "url": self.url, "secret": {"file": str(self.secret_file)}}

    def kill(self):
        self.is_up = False
        self.link.cut()

    def start(self):
        self.is_up = True

    def read(self):
        return list(self.documents)
