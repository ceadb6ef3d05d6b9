"""Documents: the API and its limits, durability, access, backups, a cluster and S3.

  python -m tests.broker.documents [WORD...]
"""

import datetime
import hashlib
import json
import os
import pathlib
import sys
import tempfile
import urllib.parse

from tests.broker.backup_manifests import incremental_backup
from tests.broker.backups import Bucket
from tests.harness import (
    Api,
    Broker,
    Cluster,
    Http,
    Suite,
    basic,
    contains,
    eventually,
    expect,
    form_part,
    multipart,
    same,
)

suite = Suite("documents")


class Documents(Api):
    def __init__(self, broker, user=None):
        super().__init__(broker.http, user and basic(user))
        self.broker = broker

    def submit(self, path, *parts):
        return self.request("POST", f"documents{path}", **multipart(*parts))

    def try_upload(self, content, query="", **metadata):
        return self.submit(query, form_part("file", content, "part.txt"), form_part("metadata", metadata))

    def upload(self, content, query="", **metadata):
        status, reference = self.try_upload(content, query, **metadata)
        expect(status == 201, f"{status}: {reference}")
        return reference

    def download(self, reference, **changed):
        return self.request("GET", path_of(reference | changed))

    def has(self, reference, content):
        response = self.download(reference)
        same((response.status, response.content), (200, content))

    def delete(self, reference):
        return self.request("DELETE", path_of(reference)).status


def path_of(reference, suffix=""):
    query = urllib.parse.urlencode({name: reference[name] for name in ("storeId", "contentHash")})
    return f"/v2/documents/{urllib.parse.quote(reference['documentId'], safe='')}{suffix}?{query}"


def after(seconds):
    return (datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=seconds)).isoformat()


def check_api(client):
    content, metadata = os.urandom(3000), {"contentType": "application/pdf", "fileName": 'ü "1"\r\n.pdf', "expiresAt": after(9999),
                                           "processDefinitionId": "order", "processInstanceKey": "7",
                                           "customProperties": {"long": 12345678901234567890123}}
    query = "?documentId=" + urllib.parse.quote("../a b/ü#1", safe="")
    reference = client.upload(content, query, **metadata)
    same(reference, {"camunda.document.type": "camunda", "storeId": "default", "documentId": "../a b/ü#1",
                     "contentHash": hashlib.sha256(content).hexdigest(), "metadata": metadata | {"size": 3000}})
    same(client.try_upload(b"other", query).status, 409)
    client.has(reference, content)
    same(client.download(reference).headers["content-type"], "application/pdf")
    for changed, status in [({"contentHash": ""}, 400), ({"contentHash": "0"}, 400), ({"storeId": "x"}, 400),
                            ({"documentId": "x"}, 404)]:
        same(client.download(reference, **changed).status, status)
    same([client.delete(reference), client.delete(reference), client.download(reference).status], [204, 404, 404])
    client.has(client.upload(b"", query, expiresAt="9999-12-31T23:59:59Z"), b"")
    for value in (b"[" * 64 + b"]" * 64, b"[" * 200 + b"]" * 200, b"1e999", b'"\\ud800"'):
        same(client.submit("", form_part("file", b""), form_part("metadata", b'{"customProperties": {"a": %s}}' % value)).status, 400)


def check_batches(client):
    names = [{"fileName": "a"}, {"fileName": "b"}]
    files = [form_part("files", b"1", "x"), form_part("files", b"22", "y")]
    with_headers = [form_part("files", content, "z", f"X-Document-Metadata: {json.dumps(name)}\r\n")
                    for content, name in zip([b"1", b"22"], names)]
    for parts, expected in [([*files, form_part("metadataList", names)], "ab"), (with_headers, "ab"), (files, "xy"),
                            ([*(form_part("metadataList", name) for name in names), *files], "ab")]:
        status, result = client.submit("/batch", *parts)
        same((status, result["failedDocuments"]), (201, []))
        same("".join(reference["metadata"]["fileName"] for reference in result["createdDocuments"]), expected)
        client.has(result["createdDocuments"][1], b"22")
    for parts in ([*files, form_part("metadataList", names[:1])], [*with_headers, form_part("metadataList", names)], files * 51,
                  [form_part("other", b"")], [*files, form_part("metadataList", b"[")], [files[0], form_part("metadataList", {"x": 1})]):
        same(client.submit("/batch", *parts).status, 400)
    expect("at most 100" in client.submit("/batch", *files, form_part("metadataList", [0] * 101)).body["detail"], "no limit of entries")
    status, result = client.submit("/batch", *files, form_part("metadataList", [{"expiresAt": after(-9)}, {}]))
    same((status, len(result["createdDocuments"])), (207, 1))
    same([(failure["fileName"], failure["status"]) for failure in result["failedDocuments"]], [("x", 400)])


@suite.check("a broker without flags stores documents, and keeps them through kill -9")
def standalone():
    with Broker(partitions=1, standalone=True) as broker:
        client = Documents(broker)
        check_api(client)
        check_batches(client)
        for content_type in ("text/html", "image/svg+xml", "text/javascript", "text/xml", "image/png;a=b,text/html", "a\nb"):
            headers = client.download(client.upload(b"<p>", contentType=content_type)).headers
            same((headers["content-type"], headers["x-content-type-options"]), ("application/octet-stream", "nosniff"))
            expect("sandbox" in headers["content-security-policy"] and "attachment" in headers["content-disposition"], headers)
        large = os.urandom(10 << 20)
        reference = client.upload(large)
        same([client.try_upload(large + b"1").status, client.try_upload(b"", expiresAt="soon").status], [413, 400])
        same(client.request("POST", path_of(reference, "/links")).status, 400)
        broker.kill()
        broker.start()
        client.has(reference, large)
        (stored,) = [path for path in (broker.data_dir / "documents").glob("*/*") if path.stat().st_size == len(large)]
        stored.write_bytes(b"corrupt")
        same([client.download(reference).status, client.delete(reference)], [500, 204])

        file, copy = broker.directory / "a.pdf", broker.directory / "copy"
        file.write_bytes(large[:999])
        text = broker.run("document", "upload", file, "--id", "from-cli").stdout
        broker.run("document", "download", text, copy)
        envelope = broker.run("document", "upload", file, "--output", "json").stdout
        broker.run("document", "delete", envelope, "--yes")
        same((copy.read_bytes(), json.loads(text)["metadata"]["contentType"]), (large[:999], "application/pdf"))
        same(client.submit("/batch", *[form_part("files", b"", "many")] * 100).status, 201)
        listed = broker.run("document", "list").stdout
        same((listed.count("from-cli"), listed.count("many")), (1, 100))
        broker.run("document", "delete", "from-cli", "--yes")
        same(client.download(json.loads(text)).status, 404)


@suite.check("deletion, expiry and a purge free the quota")
def quota():
    with Broker(partitions=1, flags=["--document-store-bytes", "1000", "--document-days", "2", "--allow-purge"]) as broker:
        client, content = Documents(broker), b"x" * 600
        first = client.upload(content)
        expect(after(86_400) < first["metadata"]["expiresAt"] < after(3 * 86_400), first)
        same([client.try_upload(content).status, client.delete(first)], [507, 204])
        brief = client.upload(content, expiresAt=after(3))["documentId"]
        eventually("the expiry", lambda: client.download(first, documentId=brief).status == 404)
        last = client.upload(content)["documentId"]
        same(client.request("POST", "/actuator/cluster/purge?dryRun=true").status, 202)
        client.has(first | {"documentId": last}, content)
        same(client.request("POST", "/actuator/cluster/purge").status, 202)
        same(list((broker.data_dir / "documents").glob("*/*")), [])
        client.upload(content)


@suite.check("documents need permissions, belong to a tenant, and are audited")
def access():
    users = {"root": "--role admin", "eye": "--role reader --tenant <default>", "acme": "--role operator --tenant acme"}
    with Broker(partitions=1, users=users) as broker:
        broker.run("topic", "create", "billing", "--tenant", "acme")
        root, eye, acme = (Documents(broker, name) for name in ("root", "eye", "acme"))
        shared, own = root.upload(b"default", "?documentId=a"), acme.upload(b"acme", "?documentId=a")
        same(own["storeId"], "tenant-acme")
        eye.has(shared, b"default")
        root.has(own, b"acme")
        same([Documents(broker).download(shared).status, eye.try_upload(b"").status, eye.delete(shared)], [401, 403, 403])
        same([eye.download(own).status, acme.download(shared).status, acme.delete(shared)], [400, 400, 400])
        same(acme.request("GET", "/documents").body["documents"], [own])
        for flags, stores in [([], [shared, own]), (["--topic", "billing"], [own]), (["--topic", "default"], [shared])]:
            listed = broker.json("document", "list", *flags)["items"]
            same(sorted(item["storeId"] for item in listed), sorted(item["storeId"] for item in stores))
        same(acme.delete(own), 204)
        root.has(shared, b"default")

        def audited():
            items = root.search("audit-logs", entityKey="a", actorId="acme", result="SUCCESS")
            return sorted((item["operationType"], item["tenantId"]) for item in items)

        eventually("the audit entries", lambda: audited() == [("CREATE", "acme"), ("DELETE", "acme")])


@suite.check("all brokers of a cluster serve a document, and backups restore it")
def cluster():
    with tempfile.TemporaryDirectory() as folder:
        backups, shared = ["--backup-store", f"{folder}/backups"], ["--document-store", f"{folder}/documents"]
        three = Cluster(partitions=1, flags=backups)
        for member in three.brokers[:2]:
            member.flags += shared
        with three:
            first, second, third = (Documents(broker) for broker in three.brokers)
            same(third.try_upload(b"").status, 409)
            contains(first.try_upload(b"").text, "broker 2 has not registered")
            third.broker.kill()
            third.broker.flags += shared
            third.broker.start()
            three.wait_for_leaders()
            contents = [os.urandom(size) for size in (0, 10, 3 << 20)]
            # These IDs fall into different groups. A backup sends a group again if one of its documents has changed.
            references = [first.upload(content, f"?documentId={len(content)}") for content in contents]
            backup = second.broker.json("backup", "create")
            same(third.delete(references[1]), 204)
            contents[1] = b"later"
            deleted, references[1] = references[1], first.upload(contents[1], "?documentId=later")
            backup = incremental_backup(second.broker, pathlib.Path(folder, "backups"), backup)
            expect(backup["sentBytes"] < 3 << 20 < backup["bytes"], f"the second backup is not incremental: {backup}")
            first.broker.kill()
            for reference, content in zip(references, contents):
                third.has(reference, content)
        broker = Broker(partitions=1)
        restore = ["backup", "restore", str(backup["id"]), *backups, "--data-dir", str(broker.data_dir)]
        expect("--document-store" in broker.run(*restore, check=False).stderr, "a cluster was restored without its documents")
        broker.run("backup", "verify", backup["id"], *backups)
        broker.run(*restore, "--cluster-size", "1")
        with broker:
            for reference, content in zip(references, contents):
                Documents(broker).has(reference, content)
            same(Documents(broker).download(deleted).status, 404)


@suite.check("a bucket stores documents and provides links")
def bucket():
    with Bucket() as server, Broker(partitions=1, flags=["--document-store", "s3://backups/some%20documents"]) as broker:
        client = Documents(broker)
        check_api(client)
        reference = client.upload(b"<p>linked", contentType="text/html", fileName="a b.html")
        status, link = client.request("POST", path_of(reference, "/links"), {"timeToLive": 600_000})
        expect(status == 201 and after(0) < link["expiresAt"] < after(601), link)
        url = urllib.parse.urlsplit(link["url"])
        query = dict(urllib.parse.parse_qsl(url.query))
        same((url.netloc, query["X-Amz-Expires"]), (server.address, "600"))
        # S3 turns these into response headers, but moto does not.
        same((query["response-content-type"], query["response-content-disposition"]),
             ("application/octet-stream", "attachment; filename*=UTF-8''a%20b.html"))
        same(Http(server.address).get(f"{url.path}?{url.query}"), "<p>linked")
        same(client.request("POST", path_of(reference, "/links"), {"timeToLive": 0}).status, 400)
        expect("a b.html" in broker.run("document", "list").stdout, "it is not listed")


if __name__ == "__main__":
    sys.exit(suite.main())
