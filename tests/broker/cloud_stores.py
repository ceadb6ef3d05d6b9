"""Backups and documents on Azure Blob Storage and Google Cloud Storage, against their emulators on loopback."""

import base64
import contextlib
import email.utils
import hmac
import http.client
import http.server
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import threading

from tests.broker.documents import Documents, check_api, path_of
from tests.harness import PROCESSES, Broker, Http, Suite, eventually, expect, free_address, is_listening, same, tidemill
from tests.harness.certificates import openssl
from tests.harness.cli import inherited_environment
from tests.runner.install import TOOLS

suite = Suite("cloud_stores")


@contextlib.contextmanager
def server(command, address, environment=None):
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env=os.environ | (environment or {})) as it:
        try:
            eventually("the emulator", lambda: is_listening(address))
            yield
        finally:
            it.kill()


def check_store(url, environment):
    """Returns the response to a request for a link."""
    backups, content = ["--backup-store", f"{url}/back%20ups"], os.urandom(3 << 20)
    with Broker(partitions=2, flags=[*backups, "--document-store", f"{url}/documents"], environment=environment) as broker:
        documents = Documents(broker)
        check_api(documents)
        reference = documents.upload(content, "?documentId=one", fileName="a.bin")
        same(documents.try_upload(b"other", "?documentId=one").status, 409)
        link = documents.request("POST", path_of(reference, "/links"), {"timeToLive": 60_000})
        expect("a.bin" in broker.run("document", "list").stdout, "the document is not listed")
        broker.run("deploy", PROCESSES / "one_task.bpmn")
        old = broker.json("backup", "create")["id"]
        key = broker.create("one_task", {"type": "a"})
        new = broker.json("backup", "create")["id"]
        expect("conditional" not in broker.log(), broker.log())
    variables = inherited_environment() | environment
    tidemill("backup", "delete", old, *backups, env=variables)
    tidemill("backup", "verify", new, *backups, env=variables)
    store = ["--document-store", f"{url}/restored"]
    restored = Broker(partitions=2, flags=store, environment=environment)
    tidemill("backup", "restore", new, *backups, *store, "--data-dir", restored.data_dir, env=variables)
    with restored:
        expect(restored.is_active(key), "the instance was not restored")
        Documents(restored).has(reference, content)
    expect("no credentials" in tidemill("backup", "list", *backups, check=False).stderr, "it looked for other credentials")
    return link


@suite.check("Azurite stores backups and documents")
def azure():
    address, key = free_address(), os.urandom(32)
    encoded = base64.b64encode(key).decode()
    command = [TOOLS / "azurite/node_modules/.bin/azurite-blob", "--inMemoryPersistence", "--disableTelemetry",
               "--blobHost", "127.0.0.1", "--blobPort", address.split(":")[1]]
    with server(command, address, {"AZURITE_ACCOUNTS": f"account:{encoded}"}):
        headers = {"x-ms-date": email.utils.formatdate(usegmt=True), "x-ms-version": "2021-08-06"}
        lines = ["PUT", *[""] * 11, *map(":".join, headers.items()), "/account/account/store", "restype:container"]
        signature = base64.b64encode(hmac.digest(key, "\n".join(lines).encode(), "sha256")).decode()
        Http(address).call("PUT", "/account/store?restype=container", headers=headers | {"Authorization": f"SharedKey account:{signature}"})
        environment = {"AZURE_STORAGE_ACCOUNT_NAME": "account", "AZURE_STORAGE_ACCOUNT_KEY": encoded,
                       "AZURE_STORAGE_ENDPOINT": f"http://{address}/account"}
        expect("download the document instead" in check_store("az://store", environment).text, "Azure has no links")


class XmlApi(http.server.BaseHTTPRequestHandler):
    """fake-gcs-server writes and deletes only through the JSON API, so these requests are translated."""

    def forward(self):
        method, path, (_, bucket, name) = self.command, self.path, (self.path + "/").split("/", 2)
        if method == "PUT":
            generation = self.headers["x-goog-if-generation-match"]
            condition = f"&ifGenerationMatch={generation}" if generation else ""
            method, path = "POST", f"/upload/storage/v1/b/{bucket}/o?uploadType=media&name={name[:-1]}{condition}"
        elif method == "DELETE":
            path = f"/storage/v1/b/{bucket}/o/{name[:-1]}"
        with contextlib.closing(http.client.HTTPConnection(self.server.emulator)) as connection:
            connection.request(method, path, self.rfile.read(int(self.headers["content-length"] or 0)))
            response = connection.getresponse()
            self.send_response(response.status)
            headers = {"etag": '"1"'} | {header.lower(): value for header, value in response.getheaders()}
            for header in headers.keys() - {"transfer-encoding"}:
                self.send_header(header, headers[header])
            self.end_headers()
            self.wfile.write(response.read())

    do_GET = do_HEAD = do_PUT = do_DELETE = forward  # noqa: N815

    def log_message(self, *_):
        pass


@suite.check("fake-gcs-server stores backups and documents")
def google():
    address = free_address()
    command = [TOOLS / "gcs/bin/fake-gcs-server", "-scheme", "http", "-host", "127.0.0.1", "-port", address.split(":")[1],
               "-backend", "memory", "-public-host", address]
    with server(command, address), tempfile.TemporaryDirectory() as folder:
        Http(address).post("/storage/v1/b", {"name": "store"})
        key = openssl("genpkey", "-algorithm", "rsa").decode()
        account = pathlib.Path(folder, "account.json")
        account.write_text(json.dumps({"type": "service_account", "private_key": key, "private_key_id": "1", "client_email": "a@b"}))
        adapter = http.server.ThreadingHTTPServer(("127.0.0.1", 0), XmlApi)
        adapter.emulator, url = address, f"http://127.0.0.1:{adapter.server_port}"
        threading.Thread(target=adapter.serve_forever, daemon=True).start()
        link = check_store("gs://store", {"GOOGLE_APPLICATION_CREDENTIALS": str(account), "GOOGLE_BASE_URL": url})
        expect("X-Goog-Signature=" in link.body["url"], link)


if __name__ == "__main__":
    sys.exit(suite.main())
