"""Backup stores that misbehave: a bucket that throttles or drops connections, a filesystem without hard links, lost objects.

The bucket is a small in-process imitation of S3 that can inject faults. backups.py uses an independent one.
"""

import base64
import contextlib
import hashlib
import http.server
import json
import os
import pathlib
import re
import shutil
import ssl
import sys
import tempfile
import threading
import urllib.parse
from unittest import mock
from xml.sax.saxutils import escape

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.broker.safe_defaults import random_text, wait_until_archived
from tests.harness import PROCESSES, TIMEOUT_SECONDS, Broker, Suite, eventually, expect, require, same, tidemill
from tests.harness.certificates import server_certificate

suite = Suite("backup_stores")
# Faults besides HTTP status codes: the connection is closed before or after the request takes effect.
DROP_REQUEST, DROP_RESPONSE = "drop the request", "drop the response"


class Handler(http.server.BaseHTTPRequestHandler):
    def serve(self):
        url = urllib.parse.urlsplit(self.path)
        key = urllib.parse.unquote(url.path).removeprefix("/bucket").removeprefix("/")
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        with self.server.lock:
            self.server.requests.append((self.command, key))
            fault = self.server.next_fault(self.command, key)
            if fault == DROP_REQUEST:
                return
            if isinstance(fault, int):
                status, content = fault, b"<Error/>"
            else:
                status, content = self.apply(key, dict(urllib.parse.parse_qsl(url.query)), body)
        if fault == DROP_RESPONSE:
            return
        self.send_response(status)
        self.send_header("content-length", str(len(content)))
        self.send_header("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT")
        self.send_header("etag", '"1"')
        self.send_header("connection", "close")
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)

    def apply(self, key, query, body):
        objects = self.server.objects
        if not (key or query.get("prefix", "")).startswith(self.server.allowed_prefix) and self.command != "POST":
            return 403, b"<Error/>"
        if self.command == "GET" and key in self.server.archived:
            return 403, b"<Error><Code>InvalidObjectState</Code></Error>"
        if self.command == "POST" and self.server.is_write_once:
            return 403, b"<Error/>"
        if self.command == "PUT":
            if not self.is_signed_with_checksum(body):
                return 400, b"<Error/>"
            if self.headers.get("if-none-match") == "*" and key in objects:
                return 412, b"<Error/>"
            if self.server.is_write_once and key in objects:
                return 403, b"<Error/>"
            self.server.archived.discard(key)
            objects[key] = body
            return 200, b""
        if self.command == "POST":
            names = re.findall(r"<Key>(.*?)</Key>", body.decode())
            for name in names:
                objects.pop(name, None)
            deleted = "".join(f"<Deleted><Key>{name}</Key></Deleted>" for name in names)
            return 200, f"<DeleteResult>{deleted}</DeleteResult>".encode()
        if "list-type" in query:
            rows = [
                f"<Contents><Key>{escape(name)}</Key><Size>{len(objects[name])}</Size>"
                "<LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
                for name in sorted(objects)
                if name.startswith(query.get("prefix", "")) and name > query.get("start-after", "")
            ]
            return 200, f"<ListBucketResult>{''.join(rows)}</ListBucketResult>".encode()
        return (200, objects[key]) if key in objects else (404, b"<Error/>")

    def is_signed_with_checksum(self, body):
        """What S3 requires under Object Lock. botocore computes the signature."""
        names, signature = re.search(r"SignedHeaders=(.*), Signature=(.*)", self.headers["authorization"]).groups()
        request = AWSRequest("PUT", f"http://{self.headers['host']}{self.path}", {it: self.headers[it] for it in names.split(";")})
        request.context["timestamp"] = self.headers["x-amz-date"]
        signer = S3SigV4Auth(Credentials("test", "test"), "s3", "us-east-1")
        expected = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
        return signature == expected and request.headers["content-md5"] == base64.b64encode(hashlib.md5(body).digest()).decode()

    do_GET = do_HEAD = do_PUT = do_POST = serve

    def log_message(self, *_):
        pass


class Bucket(http.server.ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects, self.lock, self.allowed_prefix, self.connection_count = {}, threading.Lock(), "", 0
        # Faults for the next requests, by method and key.
        self.faults = {}
        self.tls, self.requests = None, []
        # The keys in an archive class, and whether it refuses to replace and delete, as Google's does without that permission.
        self.archived, self.is_write_once = set(), False

    def next_fault(self, method, key):
        pending = self.faults.get((method, key))
        return pending.pop(0) if pending else None

    def get_request(self):
        connection, address = super().get_request()
        self.connection_count += 1
        return (self.tls.wrap_socket(connection, server_side=True) if self.tls else connection), address


@contextlib.contextmanager
def bucket(scheme="http"):
    """A bucket that child processes find through their environment."""
    with Bucket() as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "SSL_"))}
        environment |= {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test", "AWS_REGION": "us-east-1"}
        environment |= {"NO_PROXY": "127.0.0.1", "no_proxy": "127.0.0.1"}
        environment["AWS_ENDPOINT_URL"] = f"{scheme}://127.0.0.1:{server.server_port}"
        try:
            with mock.patch.dict(os.environ, environment, clear=True):
                yield server
        finally:
            server.shutdown()


def backup(*arguments):
    return tidemill("backup", *arguments, check=False)


@suite.check("S3 requests are retried, conditional puts and deletes included")
def retries():
    store = ["--backup-store", "s3://bucket/p"]
    with bucket() as s3, Broker(partitions=1, flags=store) as broker:
        s3.faults = {
            ("PUT", "p/tidemill-backups"): [DROP_REQUEST, 409],
            ("PUT", "p/lock"): [409, DROP_RESPONSE],
            ("POST", ""): [DROP_REQUEST],
        }
        broker.run("backup", "create", "1")
        eventually("the release of the lock", lambda: "p/lock" not in s3.objects)
        expect(not any(s3.faults.values()), f"faults that were not injected: {s3.faults}")
        # Another process must recognize its own lock: only a broker takes back a lock that has its name.
        s3.faults = {("GET", "p/tidemill-backups"): [503] * 9, ("PUT", "p/lock"): [DROP_RESPONSE]}
        broker.run("backup", "delete", "1", *store, "--yes")
        expect(not any(s3.faults.values()), f"faults that were not injected: {s3.faults}")


@suite.check("an untrusted certificate is not retried, and SSL_CERT_FILE names a private CA")
def certificates():
    with tempfile.TemporaryDirectory() as directory, bucket("https") as s3:
        ca, certificate, key = server_certificate(directory, "127.0.0.1", "IP")
        s3.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        s3.tls.load_cert_chain(certificate, key)
        done = backup("list", "--backup-store", "s3://bucket")
        expect(done.returncode == 1 and s3.connection_count == 1, f"{s3.connection_count} attempts: {done.stderr}")
        os.environ["SSL_CERT_FILE"] = ca
        done = backup("list", "--backup-store", "s3://bucket")
        expect(done.returncode == 0, done.stderr)


@suite.check("S3 prefixes are encoded once, and stores of release 0.2 are still found")
def prefixes():
    prefix, doubly_encoded = "my backups/zürich~1/", "my%2520backups/z%25C3%25BCrich%7E1/"
    with bucket() as s3, Broker(partitions=1, flags=["--backup-store", f"s3://bucket/{prefix}"]) as broker:
        s3.allowed_prefix = prefix
        broker.run("backup", "create", "1")
        eventually("the release of the lock", lambda: f"{prefix}lock" not in s3.objects)
        expect(f"{prefix}backups/1/complete" in s3.objects, list(s3.objects))
        broker.run("backup", "verify", "1", "--backup-store", "s3://bucket/my%20backups/z%C3%BCrich~1")
        with s3.lock:
            s3.objects = {key.replace(prefix, doubly_encoded): content for key, content in s3.objects.items()}
            s3.allowed_prefix = ""
        broker.run("backup", "verify", "1", *broker.flags)
        broker.run("backup", "create", "2")
        expect(all(key.startswith(doubly_encoded) for key in list(s3.objects)), list(s3.objects))


@suite.check("the requests for a deletion do not grow with the number of backups")
def deletion():
    counts = []
    with bucket() as s3:
        for count in (7, 14):
            store = ["--backup-store", f"s3://bucket/{count}"]
            with Broker(partitions=2, flags=store) as broker:
                for number in range(1, count + 1):
                    start_backup(broker, number)
                eventually("the release of the lock", lambda: not any(key.endswith("/lock") for key in list(s3.objects)))
            s3.requests.clear()
            tidemill("backup", "delete", 1, *store)
            counts.append(len(s3.requests))
        same(counts[0], counts[1])


def start_backup(broker, number):
    body = {"backupId": number}
    eventually("the start of a backup", lambda: broker.request("POST", "/actuator/backups", body).status == 202, pause=0.05)


@suite.check("backups need no permission to delete, and a deletion names the missing permission")
def without_deletions():
    store = ["--backup-store", "s3://bucket/p"]
    with bucket() as s3, Broker(partitions=1, flags=store) as broker:
        s3.faults = {("POST", ""): [403] * 1000}
        s3.objects["p/backups/9/begun"] = b"left by an interrupted backup"
        for number in (1, 2):
            start_backup(broker, number)
        eventually("the second backup", lambda: "p/backups/2/complete" in s3.objects)
        broker.run("backup", "verify", 2, *store)
        eventually("the refusal", lambda: "permission to delete" in backup("delete", 1, *store).stderr)


@suite.check("a directory store needs no hard links")
def without_hard_links():
    require("strace")
    for error in ("EOPNOTSUPP", "EPERM", "ENOSYS"):
        with tempfile.TemporaryDirectory() as directory:
            store = ["--backup-store", f"{directory}/store"]
            # With -D the broker stays the direct child, and strace ends with it.
            strace = ["strace", "-D", "-f", "--seccomp-bpf", "-o", f"{directory}/trace", "-e", "trace=/^link(at)?$"]
            strace += ["-e", f"inject=/^link(at)?$:error={error}"]
            with Broker(partitions=1, flags=store, prefix=strace) as broker:
                broker.run("backup", "create", "1")
                broker.run("backup", "verify", "1", *store)
                for copy in (1, 2):
                    place = ["--data-dir", f"{directory}/copy-{copy}", "--cluster-size", "3", "--output=json"]
                    restore = broker.spawn("backup", "restore", 1, *store, *place, prefix=strace)
                    output, errors = restore.communicate(timeout=TIMEOUT_SECONDS)
                    expect(restore.returncode == 0 and json.loads(output)["data"]["copy"] == copy, output + errors)


@suite.check("verify fails for each corrupt or missing object that a restore needs")
def every_object():
    with tempfile.TemporaryDirectory() as directory:
        root = pathlib.Path(directory) / "store"
        store = ["--backup-store", str(root)]
        # The backup must contain a snapshot.
        with Broker(partitions=1, flags=[*store, "--backup-log", "--snapshot-log-bytes", "64KiB"]) as broker:
            process = str(PROCESSES / "one_task.bpmn")
            broker.run("deploy", process)
            broker.run("create", "one_task", "--variables", json.dumps({"type": "work", "padding": "x" * 100_000}))
            eventually("a snapshot", lambda: list(broker.data_dir.rglob("*.snapshot")))
            broker.run("backup", "create", "1")
            broker.run("topic", "create", "later", "--partitions", "1")
            broker.run("deploy", process, "--topic", "later")

            def is_archived():
                return any(root.glob("log/*/2/*[0-9]")) and "log up to" in backup("verify", "1", *store).stdout

            eventually("the topic's log in the store", is_archived, pause=0.5)
            broker.stop()
        verified = backup("verify", "1", *store)
        expect("log up to" in verified.stdout, verified.stdout + verified.stderr)
        paths = [path for path in root.rglob("*") if path.is_file()]
        for path in paths:
            original = path.read_bytes()
            for fault in ("corrupt", "missing"):
                if fault == "corrupt":
                    path.write_bytes(original[:-1] + bytes([original[-1] ^ 1]))
                else:
                    path.unlink()
                if backup("verify", "1", *store).returncode == 0:
                    for wanted in (["1"], ["--to", "latest"]):
                        done = backup("restore", *wanted, *store, "--data-dir", f"{directory}/restored")
                        expect(done.returncode == 0, f"{path} is {fault}, and verify passes: {done.stderr}")
                        shutil.rmtree(f"{directory}/restored")
                path.write_bytes(original)
        shutil.copytree(root / "backups" / "1", root / "backups" / "2")
        (root / "backups" / "2" / "complete").write_bytes(b"garbage")
        done = backup("restore", "--to", "latest", *store, "--data-dir", f"{directory}/restored")
        expect(done.returncode == 0 and "backup 2 is ignored" in done.stderr, done.stderr)
        return f"{len(paths)} objects"


def automatic(store):
    broker = Broker(partitions=1, flags=store)
    broker.has_automatic_backups = True
    return broker


@suite.check("a bucket that replaces and deletes nothing gets backups and the log, also after a restart")
def write_once():
    store = ["--backup-store", "s3://bucket/p"]
    with bucket() as s3, automatic(store) as broker:
        broker.run("deploy", PROCESSES / "one_task.bpmn")
        wait_until_archived(broker)
        s3.is_write_once, keys = True, []
        for _ in range(2):
            broker.run("backup", "create")
            broker.stop()
            broker.start()
            keys.append(broker.create("one_task", {"type": "work"}))
            wait_until_archived(broker)
        broker.run("status")
        broker.kill()
        copy = Broker(partitions=1)
        tidemill("backup", "restore", "--to", "latest", *store, "--data-dir", copy.data_dir)
        with copy:
            expect(all(map(copy.is_active, keys)), "an instance is missing")


@suite.check("chunks that become unreadable after their check are uploaded again")
def archive_class():
    store = ["--backup-store", "s3://bucket/p"]
    with bucket() as s3, automatic(store) as broker:
        broker.run("deploy", PROCESSES / "one_task.bpmn")
        for _ in range(150):
            broker.create("one_task", {"type": "work", "text": random_text()})
        broker.run("backup", "create", 1)
        chunks = {name for name in s3.objects if "/chunks/" in name}
        eventually("the check", lambda: sum(("GET", name) in s3.requests for name in chunks) > len(chunks) // 2)
        s3.archived |= chunks
        # It fails if a check finds one of its chunks unreadable meanwhile.
        broker.run("backup", "create", 2, check=False)

        def is_repaired():
            newest = max(broker.json("backup", "list")["items"], key=lambda it: it["beganMs"] or 0)
            return backup("verify", newest["id"], *store).returncode == 0 and broker.run("status", check=False).returncode == 0

        eventually("the repair", is_repaired)
        return f"{len(chunks)} chunks"


if __name__ == "__main__":
    sys.exit(suite.main())
