"""The REST connector, against HTTP servers on loopback that this suite starts.

  python -m tests.broker.rest_connector [--kills N] [--models N] [WORD...]
"""

import argparse
import base64
import collections
import contextlib
import email
import email.policy
import gzip
import http.server
import itertools
import json
import os
import pathlib
import random
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
from xml.sax.saxutils import quoteattr

from tests.broker import tainted_inputs
from tests.broker.documents import Documents
from tests.harness import (
    PASSWORD,
    TIMEOUT_SECONDS,
    Api,
    Authority,
    Broker,
    Cluster,
    Refused,
    Suite,
    contains,
    default_seed,
    eventually,
    expect,
    free_address,
    same,
    tidemill,
)
from tests.harness.cli import inherited_environment

suite = Suite("rest_connector")
JOB_TYPE = "io.camunda:http-json:1"
TOKEN = "s3cret-t0ken-value"
Request = collections.namedtuple("Request", "method path headers body")
numbers = itertools.count()
USERS = {"root": "--role admin", "runtime": "--role worker --role reader --tenant acme"}
kill_count = 3
model_count = 24


class Mock(http.server.ThreadingHTTPServer):
    """Records requests. `respond` returns a status, a list of headers and a body."""

    request_queue_size = 256

    def __init__(self, respond=None, tls=None):
        super().__init__(("127.0.0.1", 0), Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.respond, self.requests = respond or (lambda _: (200, [], {"ok": True})), []
        self.address = f"127.0.0.1:{self.server_port}"
        self.url = f"http{'s' if tls else ''}://{self.address}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, client_address):
        if not isinstance(sys.exception(), OSError):
            super().handle_error(request, client_address)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def answer(self):
        request = Request(self.command, self.path, self.headers, self.rfile.read(int(self.headers["content-length"] or 0)))
        self.server.requests.append(request)
        status, headers, body = self.server.respond(request)
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        for name, value in [*headers, ("Content-Length", len(body))]:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = answer  # noqa: N815

    def do_CONNECT(self):  # noqa: N802
        """Tunnels to the one server that the test has named."""
        self.server.requests.append(Request(self.command, self.path, self.headers, b""))
        with socket.create_connection(self.server.upstream) as upstream:
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            threading.Thread(target=copy, args=(upstream, self.connection), daemon=True).start()
            copy(self.connection, upstream)

    def log_message(self, *_):
        pass


def copy(source, target):
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)


def model(process_id, inputs, headers=None, retries=3, job_type=JOB_TYPE, extensions=""):
    """One task. A BPMN error with the code `CAUGHT` ends the instance with the variable `caught`."""
    inputs = "".join(f"<z:input source={quoteattr(source)} target={quoteattr(target)}/>" for target, source in inputs.items())
    headers = "".join(f"<z:header key={quoteattr(key)} value={quoteattr(value)}/>" for key, value in (headers or {}).items())
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:z="http://camunda.org/schema/zeebe/1.0"
      id="d" targetNamespace="t"><error id="e" errorCode="CAUGHT"/><process id="{process_id}" isExecutable="true">
      <startEvent id="start"/><sequenceFlow id="f" sourceRef="start" targetRef="call"/>
      <serviceTask id="call"><extensionElements><z:taskDefinition type="{job_type}" retries="{retries}"/>{extensions}
        <z:ioMapping>{inputs}</z:ioMapping><z:taskHeaders>{headers}</z:taskHeaders></extensionElements></serviceTask>
      <boundaryEvent id="error" attachedToRef="call"><extensionElements><z:ioMapping><z:output source="=why" target="caught"/>
        </z:ioMapping></extensionElements><outgoing>g</outgoing><errorEventDefinition errorRef="e"/></boundaryEvent>
      <sequenceFlow id="g" sourceRef="error" targetRef="end"/><endEvent id="end"/></process></definitions>"""


class Tasks(Documents):
    """Deploys and runs processes with one connector task."""

    def deploy_task(self, inputs, headers=None, **options):
        process_id = f"p{next(numbers)}"
        self.deploy({f"{process_id}.bpmn": model(process_id, {"method": "GET"} | inputs, headers, **options)})
        return process_id

    def start(self, process_id, variables=None, **more):
        body = {"processDefinitionId": process_id, "variables": variables or {}} | more
        try:
            return self.post("process-instances", body, 200)
        except Refused as refused:
            refused.add_note(f"incidents: {self.incidents()}")
            raise

    def finish(self, process_id, variables=None):
        return self.start(process_id, variables, awaitCompletion=True, requestTimeout=60_000)["variables"]

    def run(self, inputs, headers=None, variables=None, **options):
        """The variables of the completed instance."""
        return self.finish(self.deploy_task(inputs, headers, **options), variables)

    def incidents(self):
        return [item["incident"] for item in self.get("/query/incidents")]

    def incident(self, inputs, headers=None, variables=None, **options):
        """The message of the incident."""
        process_id = self.deploy_task(inputs, headers, **options)
        self.start(process_id, variables)
        found = eventually("an incident", lambda: [it for it in self.incidents() if it["bpmnProcessId"] == process_id])
        return found[0]["errorMessage"]

    def is_running(self, instance):
        return self.is_active(instance["processInstanceKey"])


def connectors(allowed="loopback", *more):
    return ["--connectors", "rest", "--connector-allow", allowed, *more]


def check_requests(tasks):
    mock = Mock()
    for method in ("get", "POST", "PUT", "PATCH", "DELETE"):
        tasks.run({"method": method, "url": f"{mock.url}/a b/%2F?x=1", "body": "={a: 1, b: null, c: [{d: null}]}",
                   "queryParameters": '={q: "a&b c", n: [1, 2], no: null}', "headers": '={"X-Count": 7, "Content-Length": 1}',
                   "ignoreNullValues": "true", "connectionTimeoutInSeconds": "20", "authentication.type": "noAuth"})
        request = mock.requests[-1]
        same((request.method, request.path), (method.upper(), "/a%20b/%2F?x=1&n=1&n=2&q=a%26b%20c"))
        has_body = method != "get"
        same(request.body, b'{"a":1,"c":[{}]}' if has_body else b"")
        same((request.headers["x-count"], request.headers["content-type"]), ("7", "application/json" if has_body else None))
    same(len({request.headers["idempotency-key"] for request in mock.requests}), 5)
    post = {"method": "POST", "url": mock.url}
    tasks.run(post | {"body": '={a: "x y&z", b: [1, 2]}', "headers": '={"content-type": "application/x-www-form-urlencoded"}'})
    same(urllib.parse.parse_qs(mock.requests[-1].body.decode()), {"a": ["x y&z"], "b": ["1", "2"]})
    tasks.run(post | {"body": "<a>ü</a>", "headers": '{"Content-Type": "text/xml", "Idempotency-Key": "mine"}'})
    same((mock.requests[-1].body.decode(), mock.requests[-1].headers.get_all("idempotency-key")), ("<a>ü</a>", ["mine"]))
    tasks.run(post)
    same(mock.requests[-1].headers["content-length"], "0")


def check_results(tasks):
    responses = {"/json": (201, [("X-RateLimit-ID", "1"), ("set-cookie", "a"), ("set-cookie", "b")], {"n": 2}),
                 "/text": (200, [], "grüß".encode("latin-1")), "/empty": (200, [], b" "),
                 "/gzip": (200, [("Content-Encoding", "gzip")], gzip.compress(b"[1]")),
                 "/moved": (302, [("Location", "/json")], b""), "/loop": (307, [("Location", "/loop")], b""),
                 "/large": (200, [], b"x" * (1600 << 10)), "/huge": (200, [], b"x" * (3 << 20)),
                 "/bomb": (200, [("Content-Encoding", "gzip")], gzip.compress(b"x" * (3 << 20)))}
    mock = Mock(lambda request: responses[request.path])

    def result(path, inputs=None):
        return tasks.run({"url": mock.url + path} | (inputs or {}), {"resultVariable": "r"})["r"]

    expression = '={a: body.n, b: response.status, id: headers.`X-RateLimit-ID`, hidden: mine}'
    found = tasks.run({"url": f"{mock.url}/json"}, {"resultVariable": "r", "resultExpression": expression}, {"mine": 1})
    same([found[name] for name in ("a", "b", "id", "hidden")], [2, 201, "1", None])
    same([found["r"]["reason"], found["r"]["document"], found["r"]["headers"]["set-cookie"]], ["Created", None, ["a", "b"]])
    same(tasks.run({"url": f"{mock.url}/json"}), {})
    same([result("/empty")["body"], result("/gzip")["body"]], [None, [1]])
    contains(tasks.incident({"url": f"{mock.url}/text"}, {"resultExpression": "={r: body}"}), "not valid text")
    same([result("/text")[name] for name in ("status", "body")], [200, None])
    same(result("/text", {"documentReturnFormat.choice": "TEXT", "documentReturnFormat.encoding": "ISO-8859-1"})["body"], "grüß")
    same([result("/moved")["status"], result("/moved", {"followRedirects": "=true"})["status"]], [302, 201])
    contains(tasks.incident({"url": f"{mock.url}/loop", "followRedirects": "true"}, retries=1), "more than 10 times")
    as_json = {"url": f"{mock.url}/large", "documentReturnFormat.choice": "JSON"}
    contains(tasks.incident(as_json, {"resultExpression": "={id: body.id}"}), "not valid JSON")
    contains(tasks.incident({"url": f"{mock.url}/large"}, {"resultVariable": "r"}), "limit is 1572864")
    same(tasks.run({"url": f"{mock.url}/large"}, {"resultExpression": "={n: string length(body)}"}), {"n": 1600 << 10})
    for path in ("/huge", "/bomb"):
        contains(tasks.incident({"url": mock.url + path}), "larger than 2097152 bytes")


def check_authentication(tasks):
    issued, revoked = itertools.count(1), set()
    issuer = Mock(lambda _: (200, [], {"access_token": f"access-{next(issued)}", "expires_in": 3600}))
    mock = Mock(lambda request: (401 if request.headers["authorization"] in revoked else 200, [], b""))

    def sent(**fields):
        tasks.run({"url": mock.url} | {f"authentication.{name}": value for name, value in fields.items()}, retries=1)
        return mock.requests[-1]

    same(sent(type="basic", username="ann", password="p:ü").headers["authorization"], "Basic YW5uOnA6w7w=")
    same(sent(type="bearer", token="{{secrets.TOKEN}}").headers["authorization"], f"Bearer {TOKEN}")
    same(sent(type="apiKey", apiKeyLocation="headers", name="X-Key", value="=camunda.secrets.TOKEN").headers["x-key"], TOKEN)
    same(sent(type="apiKey", apiKeyLocation="query", name="key", value="a&b").path, "/?key=a%26b")
    oauth = {"type": "oauth-client-credentials-flow", "oauthTokenEndpoint": issuer.url, "clientId": "id", "clientSecret": "pw"}
    for expected in ("Bearer access-1", "Bearer access-1", "Bearer access-2"):
        same(sent(**oauth, clientAuthentication="credentialsBody", scopes="a b", audience="x").headers["authorization"], expected)
        revoked.update(["Bearer access-1"] if len(mock.requests) == 6 else [])
    same(issuer.requests[0].body, b"grant_type=client_credentials&client_id=id&client_secret=pw&audience=x&scope=a+b")
    sent(**oauth, clientAuthentication="basicAuthHeader")
    same((issuer.requests[-1].headers["authorization"], issuer.requests[-1].body), ("Basic aWQ6cHc=", b"grant_type=client_credentials"))
    same(sent(**oauth | {"type": "oauth-refresh-token"}, refreshToken="r").headers["authorization"], "Bearer access-4")
    contains(issuer.requests[-1].body.decode(), "grant_type=refresh_token&refresh_token=r&")
    stored = '={authentication: {type: "bearer", token: "stored"}}'
    tasks.run({"url": mock.url, "authentication.type": "noAuth", "authenticationConfiguration": stored})
    same(mock.requests[-1].headers["authorization"], "Bearer stored")


def check_errors(tasks):
    mock = Mock(lambda request: (int(request.path[1:]), [("X-Why", "h")], {"why": "b"}))
    url = {"url": f"{mock.url}/404"}
    contains(tasks.incident(url, {"retryBackoff": "PT0.1S"}), "status 404 Not Found")
    same((len(mock.requests), len({request.headers["idempotency-key"] for request in mock.requests})), (3, 1))
    throw = '=if error.code = "404" then bpmnError("CAUGHT", error.message, {why: error.variables.response.body.why}) else null'
    same(tasks.run(url, {"errorExpression": throw})["caught"], "b")
    same(tasks.run({"url": f"{mock.url}/200"}, {"errorExpression": throw, "resultExpression": "={s: status}"}), {"s": 200})
    contains(tasks.incident({"url": f"{mock.url}/200"}, {"errorExpression": '=jobError("bad " + body.why)'}), "bad b")
    count_down = '=if job.retries > 1 then jobError("again", {}, job.retries - 2, @"PT0.1S") else ignoreError({left: job.retries})'
    same(tasks.run(url, {"errorExpression": count_down}, retries=5), {"left": 1})
    failures = [it["value"] for it in tasks.broker.records("FAILED") if it["valueType"] == "JOB" and it["intent"] == "FAILED"]
    same([it["retries"] for it in failures if "404" in it["errorMessage"] and it["retryBackoff"] == 100], [2, 1, 0])
    same([(it["retries"], it["retryBackoff"]) for it in failures if it["errorMessage"] == "again"], [(3, 100), (1, 100)])

    code, release = {"errorExpression": "=ignoreError({code: error.code})"}, threading.Event()
    silent = Mock(lambda _: release.wait(TIMEOUT_SECONDS) and (200, [], b""))
    same(tasks.run({"url": silent.url, "readTimeoutInSeconds": "0.1"}, code), {"code": "408"})
    release.set()
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        same(tasks.run({"url": f"http://127.0.0.1:{closed.getsockname()[1]}"}, code), {"code": "408"})
    same(tasks.run({"url": Mock(lambda _: (200, [("bad name", "1")], b"")).url}, code), {"code": "500"})


def check_invalid_input(tasks):
    mock = Mock()
    for inputs, headers, field in [
        ({"url": "=missing"}, {}, "'url'"), ({"url": "file:///x"}, {}, "'url'"), ({"method": "FETCH"}, {}, "'method'"),
        ({"headers": "=[1]"}, {}, "'headers'"), ({"headers": '={"a b": 1}'}, {}, "'headers.a b'"),
        ({"readTimeoutInSeconds": "-1"}, {}, "'readTimeoutInSeconds'"), ({"followRedirects": "2"}, {}, "'followRedirects'"),
        ({"authentication.type": "bearer"}, {}, "'authentication.token'"), ({"authentication.type": "x"}, {}, "'authentication.type'"),
        ({"clientTls.trustedCertificate": "x"}, {}, "'clientTls.trustedCertificate'"), ({}, {"retryBackoff": "30s"}, "'retryBackoff'"),
        ({"headers": '={a: "{{secrets.NONE}}"}'}, {}, "'NONE'"), ({"body": '={"camunda.function.type": "x"}'}, {}, "'body'"),
    ]:
        contains(tasks.incident({"url": mock.url} | inputs, headers), field)
    same(mock.requests, [])
    for name in ("resultExpression", "errorExpression"):
        contains(tasks.incident({"url": mock.url}, {name: "=status"}), f"'{name}'")
    same(len(mock.requests), 2)


def check_data(tasks):
    mock = Mock(lambda request: (200, [], {"echo": request.headers["authorization"]}))
    inputs = {"method": "POST", "url": f'="{mock.url}/orders/" + id + "?q=" + q', "authentication.type": "bearer",
              "authentication.token": "{{secrets.TOKEN}}", "body": '={key: "{{secrets.TOKEN}}", note: note}'}
    variables = {"id": "1?admin=1#", "q": "a&b={{secrets.TOKEN}}", "note": "{{secrets.TOKEN}}", "headers": {"X-Added": "1"},
                 "skipEncoding": True}
    same(tasks.run(inputs, {"resultExpression": "=body"}, variables)["echo"], "Bearer ***")
    (request,) = mock.requests
    url = urllib.parse.urlsplit(request.path)
    same((urllib.parse.unquote(url.path), urllib.parse.parse_qs(url.query)), ("/orders/1?admin=1#", {"q": [variables["q"]]}))
    same((json.loads(request.body), request.headers["x-added"]), ({"key": TOKEN, "note": "{{secrets.TOKEN}}"}, None))
    contains(tasks.incident({"url": mock.url, "headers": "={a: text}"}, variables={"text": "1\r\nb: 2"}), "'headers.a'")
    same(len(mock.requests), 1)
    tasks.run({"url": mock.url, "headers.Accept": "a/b"}, variables=variables)
    same([mock.requests[-1].headers[name] for name in ("accept", "x-added")], ["a/b", None])
    tasks.run({"url": f'="{mock.url}/" + camunda.secrets.QUERY + q'}, variables={"q": "1&b", "camunda": {"secrets": {"QUERY": "?a"}}})
    same(mock.requests[-1].path, "/?key=1%26b")
    oauth = f'={{type: "oauth-refresh-token", oauthTokenEndpoint: "{mock.url}/" + id, clientId: "a", refreshToken: "b"}}'
    tasks.incident({"url": mock.url, "authentication": oauth}, variables=variables, retries=1)
    same(mock.requests[-1].path, "/1%3Fadmin=1%23")
    for name in ("headers", "queryParameters"):
        contains(tasks.incident({"url": mock.url, name: r'="{\"a\": " + n + "}"'}, variables={"n": '1, "b": 2'}), f"'{name}'")


def check_branches(tasks):
    mock, placeholder = Mock(), "{{secrets.TOKEN}}"
    # The mapping for `key` hides the variable that its condition has read.
    inputs = {"url": f'="{mock.url}/?a=" + a + (if b != null then "&b=" + b else "")',
              "key": f'=if key = null then "{placeholder}" else key', "headers": "={key: key}"}
    process_id = tasks.deploy_task(inputs)
    for variables, expected in [({"a": "1", "b": "x"}, ("/?a=1&b=x", TOKEN)),
                                ({"a": "1&b=x", "key": placeholder}, ("/?a=1%26b%3Dx", placeholder))]:
        tasks.finish(process_id, variables)
        same((mock.requests[-1].path, mock.requests[-1].headers["key"]), expected)
    # After a start listener, the job has no record of the branches.
    listener = '<z:executionListeners><z:executionListener eventType="start" type="before"/></z:executionListeners>'
    process_id = tasks.deploy_task(inputs, extensions=listener)
    for variables, field in [({"a": "1&b=x", "key": "k"}, "'url'"), ({"a": "1", "key": placeholder}, "'headers.key'")]:
        tasks.start(process_id, variables)
        (job,) = tasks.wait_for_jobs("before")
        same(job["customHeaders"], {})
        tasks.post(f"jobs/{job['jobKey']}/completion", {})
        eventually("the incident", lambda field=field: any(
            it["bpmnProcessId"] == process_id and field in it["errorMessage"] for it in tasks.incidents()))
    same(len(mock.requests), 2)


def check_generated(tasks):
    """A request has exactly the secrets and separators that the model wrote, or it is not sent."""
    mock, counts = Mock(), collections.Counter()
    for seed in range(model_count):
        rng, is_url, has_functions = random.Random(seed), seed % 2 == 0, seed % 4 >= 2
        texts = ["&b=", "&c=1", "/x", ""] if is_url else ["{{secrets.TOKEN}}", "camunda.secrets.TOKEN", "-"]
        inputs, expression = tainted_inputs.mappings(rng, texts, has_functions)
        if is_url:
            inputs["url"] = f'="{mock.url}/?a=" + {expression.source}'
        else:
            inputs |= {"url": mock.url, "method": "POST", "body": f"={{text: {expression.source}}}"}
        process_id = tasks.deploy_task(inputs, {"errorExpression": "=ignoreError({refusal: error.message})"})
        for is_ordinary in [True] * 2 + [False] * 6:
            variables = (tainted_inputs.ordinary_variables(rng) if is_ordinary
                         else tainted_inputs.imitating_variables(rng, expression, texts))
            if (pieces := expression.evaluate(variables)) is None:
                continue
            mock.requests.clear()
            refusal = tasks.finish(process_id, variables)["refusal"]
            case = f"seed {seed}: {inputs} with {variables}: {refusal or mock.requests}"
            counts["refused" if refusal else "sent"] += 1
            if refusal:
                expect(not mock.requests and ("'url'" if is_url else "'body.text'") in refusal, case)
                expect(has_functions or not is_ordinary, case)
            elif is_url:
                expected = "".join(text.replace("&", "\n") if is_model else text for text, is_model in pieces)
                expect([urllib.parse.unquote(it) for it in mock.requests[0].path[4:].split("&")] == expected.split("\n"), case)
            else:
                expected = "".join(TOKEN if is_model and "TOKEN" in text else text for text, is_model in pieces)
                expect(json.loads(mock.requests[0].body) == {"text": expected}, case)
    return f"{counts['sent']} requests sent, {counts['refused']} refused"


def check_documents(tasks):
    content = os.urandom(300_000)
    mock = Mock(lambda _: (200, [("Content-Type", "image/png"), ("Content-Disposition", 'attachment; filename="../a.png"')], content))
    for choice in ({"storeResponse": "=true"}, {"documentReturnFormat.choice": "DOCUMENT"}):
        result = tasks.run({"url": mock.url} | choice, {"resultVariable": "r"})["r"]
        reference = result["document"]
        same((result["body"], reference["metadata"]["fileName"], reference["metadata"]["contentType"]), (None, "a.png", "image/png"))
        tasks.has(reference, content)
    post, variables = {"method": "POST", "url": mock.url, "body": '={file: file, note: "ü"}'}, {"file": reference}
    tasks.run(post, variables=variables)
    same(base64.b64decode(json.loads(mock.requests[-1].body)["file"]), content)
    tasks.run(post | {"body": "=file"}, variables=variables)
    same((mock.requests[-1].body, mock.requests[-1].headers["content-type"]), (content, "image/png"))
    tasks.run(post | {"headers": '={"Content-Type": "multipart/form-data"}'}, variables=variables)
    header = f"Content-Type: {mock.requests[-1].headers['content-type']}\r\n\r\n".encode()
    parts = email.message_from_bytes(header + mock.requests[-1].body, policy=email.policy.HTTP).iter_parts()
    same([(it.get_filename(), it.get_payload(decode=True)) for it in parts], [("a.png", content), (None, "ü".encode())])
    contains(tasks.incident(post, variables={"file": reference | {"documentId": "none"}}), "'body'", "404")


def tls_mock(folder, name="127.0.0.1", kind="IP", asks_client=False):
    authority = Authority(pathlib.Path(folder), "ca")
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=authority.pem)
    context.load_cert_chain(*authority.sign("server", name, kind))
    context.verify_mode = ssl.CERT_REQUIRED if asks_client else ssl.CERT_NONE
    return Mock(tls=context), authority


def check_tls(tasks):
    with tempfile.TemporaryDirectory() as folder:
        mock, authority = tls_mock(folder, asks_client=True)
        certificate, key = (path.read_text() for path in authority.sign("client", "client"))
        variables = {"ca": authority.pem.read_text(), "certificate": certificate, "key": key}
    code = {"errorExpression": "=ignoreError({code: error.code})"}
    trusting = {"url": mock.url, "clientTls.trustedCertificate": "=ca"}
    mutual = trusting | {"clientTls.clientCertificate": "=certificate", "clientTls.clientPrivateKey": "=key"}
    same(tasks.run(mutual, code, variables)["code"], None)
    # These must not reuse the authenticated connection.
    same(tasks.run({"url": mock.url}, code)["code"], "SSL_HANDSHAKE_FAILED")
    expect(tasks.run(trusting, code, variables)["code"], "a call without a client certificate succeeded")
    same(len(mock.requests), 1)
    moved = Mock(lambda _: (302, [("Location", mock.url)], b""))
    redirected = mutual | {"url": moved.url, "followRedirects": "true"}
    expect(tasks.run(redirected, code, variables)["code"], "the client certificate followed a redirect")
    same((len(moved.requests), len(mock.requests)), (1, 1))

    def encrypted(*options, password="pass word"):
        command = ["openssl", "pkcs8", "-topk8", "-passout", "pass:pass word", *options]
        text = subprocess.run(command, input=key, capture_output=True, text=True, check=True).stdout
        return {"inputs": mutual | {"clientTls.privateKeyPassword": password}, "variables": variables | {"key": text}}

    for options in (["-v2", "aes256"], ["-v2", "des3", "-v2prf", "hmacWithSHA1"], ["-scrypt", "-scrypt_N", "16"]):
        tasks.run(**encrypted(*options))
    for password in ("wrong", "=null"):
        contains(tasks.incident(**encrypted(password=password)), "'clientTls.privateKeyPassword'")
    contains(tasks.incident(**encrypted("-scrypt", "-scrypt_p", "3")), "too long")
    contains(tasks.incident(**encrypted("-v1", "PBE-SHA1-3DES")), "'clientTls.clientPrivateKey'", "openssl pkcs8")
    same(len(mock.requests), 4)


def check_slow_call(tasks):
    def renewals():
        return sum(it["intent"] == "TIMEOUT_UPDATED" for it in tasks.broker.records("TIMEOUT_UPDATED"))

    before, release = renewals(), threading.Event()
    mock = Mock(lambda _: release.wait(TIMEOUT_SECONDS) and (200, [], b""))
    instance = tasks.start(tasks.deploy_task({"url": mock.url, "readTimeoutInSeconds": "0"}, {"jobTimeout": "PT1S"}))
    eventually("renewals beyond the job's timeout", lambda: renewals() >= before + 5, pause=0.5)
    release.set()
    eventually("the completion", lambda: not tasks.is_running(instance))
    same(len(mock.requests), 1)


def check_hanging_destination(tasks):
    """More jobs hang than the worker can hold. Nothing ends them until the other calls have finished."""
    release = threading.Event()
    hanging, healthy = Mock(lambda _: release.wait(10 * TIMEOUT_SECONDS) and (200, [], b"")), Mock()
    stuck, quick = (tasks.deploy_task({"url": mock.url, "readTimeoutInSeconds": "0"}, retries=1) for mock in (hanging, healthy))
    instances = [tasks.start(stuck) for _ in range(40)]
    for _ in range(10):
        tasks.finish(quick)
    same(len(hanging.requests), 4)
    release.set()
    eventually("the completion of the deferred jobs", lambda: not any(map(tasks.is_running, instances)), pause=0.3)
    same(len({request.headers["idempotency-key"] for request in hanging.requests}), 40)
    contains(tasks.broker.get("/metrics"), 'tidemill_connector_rest_jobs_total{outcome="deferred"}')


def in_one_broker(words):
    checks = [
        ("methods, parameters and bodies", check_requests), ("results and their limits", check_results),
        ("authentication types", check_authentication), ("retries and error expressions", check_errors),
        ("invalid input names its field", check_invalid_input), ("variables stay data", check_data),
        ("a variable cannot imitate a branch", check_branches), ("generated inputs agree with taint tracking", check_generated),
        ("documents", check_documents), ("TLS and client certificates", check_tls),
        ("a slow call keeps its job", check_slow_call), ("a hanging destination blocks no other", check_hanging_destination),
    ]
    checks = [check for check in checks if not words or any(word in check[0] for word in words)]
    # The checks of hanging destinations and large responses must reach these limits.
    flags = connectors("loopback", "--connector-concurrency", "16", "--connector-host-concurrency", "4",
                       "--connector-response-bytes", "2M")
    if checks:
        with Broker(flags=flags, environment={"TIDEMILL_SECRET_TOKEN": TOKEN, "TIDEMILL_SECRET_QUERY": "?key="}) as broker:
            for title, function in checks:
                suite.one(title, function, Tasks(broker))


@suite.check("only allowed destinations are called")
def destinations():
    forbidden, other = Mock(), Mock()
    allowed = Mock(lambda request: (307, [("Location", (other if "other" in request.path else forbidden).url)], b""))
    with Broker(partitions=1, flags=connectors(f"{allowed.address},localhost:1,{other.url}")) as broker:
        tasks = Tasks(broker)
        oauth = {"authentication": f'={{type: "oauth-client-credentials-flow", oauthTokenEndpoint: "{forbidden.url}", '
                                   'clientId: "a", clientSecret: "b"}'}
        for inputs in ({"url": forbidden.url}, {"url": f"http://localhost:{forbidden.server_port}"},
                       {"url": allowed.url, "followRedirects": "true"}, {"url": other.url} | oauth):
            contains(tasks.incident(inputs), f":{forbidden.server_port}", "not allowed", "--connector-allow")
        same((forbidden.requests, other.requests), ([], []))
        tasks.run({"url": f"{allowed.url}/other", "followRedirects": "true", "headers": '={Authorization: "a", "X-Key": "b"}'})
        same([other.requests[0].headers[name] for name in ("authorization", "x-key", "host")], [None, None, other.address])


@suite.check("credentials and requests stay with their host")
def containment():
    mock = Mock(lambda request: (404 if "hooks" in request.path else 200, [], f"Cannot GET {request.path}".encode()))
    moved = Mock(lambda _: (307, [("Location", mock.url)], b""))
    secrets = {"TIDEMILL_SECRET_BASE": mock.url, "TIDEMILL_SECRET_API": f"{mock.url}/api/", "TIDEMILL_SECRET_HOOK": f"{mock.url}/hooks/t0ken?key=k3y"}
    with Broker(partitions=1, flags=connectors("loopback,listed.test"), environment=secrets) as broker:
        tasks = Tasks(broker)
        cleaned = {"url": f'="{mock.url}/" + replace(id, "#", "")'}
        contains(tasks.incident(cleaned, variables={"id": "1?admin=true"}), "'url'", "queryParameters")
        for base in ('"{{secrets.BASE}}"', "camunda.secrets.BASE"):
            contains(tasks.incident({"url": f"={base} + path"}, variables={"path": "@" + moved.address}), "change the host")
        contains(tasks.incident({"url": mock.url, "headers.Host": "other.test"}), "Host header", "--connector-allow")
        post = {"method": "POST", "url": moved.url, "body": "password", "followRedirects": "true"}
        contains(tasks.incident(post, retries=1), "request body")
        same(mock.requests, [])
        tasks.run(cleaned, variables={"id": "#1"})
        tasks.run({"url": f'=replace("{mock.url}/ID?a=1", "ID", id)'}, variables={"id": "2"})
        tasks.run({"url": "=camunda.secrets.BASE + path", "headers.Host": mock.address}, variables={"path": "/3"})
        found = tasks.run({"url": '="{{secrets.API}}" + id', "headers.Host": "listed.test"}, {"resultVariable": "r"}, {"id": "4"})
        same([it.path for it in mock.requests], ["/1", "/2?a=1", "/3", "/api/4"])
        same((found["r"]["body"], mock.requests[-1].headers["host"]), ("Cannot GET /api/4", "listed.test"))
        quoted = {"errorExpression": "=ignoreError({text: error.variables.response.body})"}
        same(tasks.run({"url": "{{secrets.HOOK}}"}, quoted), {"text": "Cannot GET ***?***"})


@suite.check("large bodies of one destination block no other")
def large_bodies():
    release, content = threading.Event(), b"x" * 300_000
    hanging = Mock(lambda _: release.wait(10 * TIMEOUT_SECONDS) and (200, [], b""))
    healthy = Mock(lambda request: (200, [("Content-Encoding", "gzip")], gzip.compress(request.body or content)))
    with Broker(partitions=1, flags=connectors()) as broker:
        tasks = Tasks(broker)
        variables = tasks.run({"url": healthy.url, "storeResponse": "true"}, {"resultExpression": "={file: document}"})
        post = {"method": "POST", "body": "=file", "readTimeoutInSeconds": "0"}
        stuck = tasks.deploy_task(post | {"url": hanging.url})
        instances = [tasks.start(stuck, variables) for _ in range(17)]
        eventually("the uploads", lambda: len(hanging.requests) >= 4)
        found = tasks.run(post | {"url": healthy.url}, {"resultExpression": "={n: string length(body)}"}, variables)
        same(found["n"], len(content))
        same(len(hanging.requests), 4)
        release.set()
        eventually("the completion of the uploads", lambda: not any(map(tasks.is_running, instances)), pause=0.3)


@suite.check("calls go through the proxy of the environment")
def proxies():
    with tempfile.TemporaryDirectory() as folder:
        (secure, authority), plain, proxy = tls_mock(folder), Mock(), Mock()
        proxy.upstream, url = secure.server_address, f"http://ann:p%40@{proxy.address}"
        broker = Broker(partitions=1, flags=connectors(f"{secure.address},{plain.address}"))
        broker.environment = {"http_proxy": url, "https_proxy": url, "SSL_CERT_FILE": str(authority.pem)}
        with broker:
            tasks = Tasks(broker)
            for mock in (plain, secure):
                tasks.run({"url": f"{mock.url}/a"})
            contains(tasks.incident({"url": proxy.url}), "not allowed")
    same([(it.method, it.path, it.headers["proxy-authorization"]) for it in proxy.requests],
         [("GET", f"{plain.url}/a", "Basic YW5uOnBA"), ("CONNECT", secure.address, "Basic YW5uOnBA")])
    same((plain.requests, [(it.path, it.headers["proxy-authorization"]) for it in secure.requests]), ([], [("/a", None)]))


def in_tenant(broker, folder):
    """Creates a topic for the tenant `acme`, whose secret differs from that of the default tenant."""
    pathlib.Path(folder, "secrets/acme").mkdir(parents=True, exist_ok=True)
    pathlib.Path(folder, "secrets/TOKEN").write_text("of-the-default-tenant")
    pathlib.Path(folder, "secrets/acme/TOKEN").write_text(TOKEN)
    broker.run("topic", "create", "billing", "--tenant", "acme")
    tasks = Tasks(broker, "root")
    tasks.headers["tidemill-topic"] = "billing"
    return tasks


def check_tenant(tasks):
    mock = Mock()
    inputs = {"url": mock.url, "headers": '={"X-Key": "{{secrets.TOKEN}}"}', "storeResponse": "true"}
    same(tasks.run(inputs, {"resultExpression": "={store: document.storeId}"}), {"store": "tenant-acme"})
    same(mock.requests[0].headers["x-key"], TOKEN)


@suite.check("a new topic of a tenant, with authentication")
def tenants():
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "secrets").mkdir()
        with Broker(partitions=1, users=USERS, flags=connectors("loopback", "--secrets-dir", f"{folder}/secrets")) as broker:
            tasks = in_tenant(broker, folder)
            check_tenant(tasks)
            eventually("the audit entry of the upload",
                       lambda: "tidemill-connectors" in str(tasks.search("audit-logs")))


@suite.check("connectors are off by default, and run as a separate process")
def separate_process():
    with tempfile.TemporaryDirectory() as folder, Broker(partitions=1, users=USERS) as broker:
        tasks, mock, metrics = in_tenant(broker, folder), Mock(), free_address()
        root = Tasks(broker, "root")
        root.start(root.deploy_task({"url": mock.url}))
        environment = inherited_environment() | {"TIDEMILL_USER": "runtime", "TIDEMILL_PASSWORD": PASSWORD}
        command = ["connectors", "--address", broker.http, "--secrets-dir", f"{folder}/secrets"]
        allow = ["--connector-allow", "loopback"]
        for flags, changed, words in [([], {}, "--connector-allow"), (["--connector-allow", "a/b"], {}, "'a/b'"),
                                      ([*allow, "--topic", "default"], {}, "'default'"),
                                      (allow, {"TIDEMILL_PASSWORD": "wrong"}, "password")]:
            done = tidemill(*command, *flags, env=environment | changed, check=False)
            expect(done.returncode and words in done.stderr, f"{flags}: {done.stderr}")
        process = broker.spawn(*command, *allow, "--metrics-addr", metrics, env=environment, stderr=subprocess.DEVNULL)
        check_tenant(tasks)
        broker.kill()
        Api(metrics).get("/health/ready", 503)
        broker.start()
        check_tenant(tasks)
        eventually("the metric", lambda: Api(metrics).metric("tidemill_connector_rest_jobs_total", '"completed"') == 2)
        process.terminate()
        same(process.wait(TIMEOUT_SECONDS), 0)
        # Neither the broker nor the other tenant's process has taken the default tenant's job.
        same((len(root.activate(JOB_TYPE)), mock.requests), (1, []))


@suite.check("every instance completes after kills, and repeated calls have the same key")
def kills():
    running = threading.Event()

    def respond(request):
        # The first call of each instance is still open when the broker is killed.
        if request.path.endswith("-0") and sum(it.path == request.path for it in mock.requests) == 1:
            running.set()
            time.sleep(TIMEOUT_SECONDS)
        time.sleep(rng.random() / 50)
        return 200, [], b""

    mock, instances, rng = Mock(respond), [], random.Random(default_seed())
    with Broker(flags=connectors()) as broker:
        tasks = Tasks(broker)
        process_id = tasks.deploy_task({"method": "POST", "url": f'="{mock.url}/" + id'}, {"jobTimeout": "PT1S"}, retries=1)
        for kill in range(kill_count):
            running.clear()
            instances.append(tasks.start(process_id, {"id": f"{kill}-0"}))
            expect(running.wait(TIMEOUT_SECONDS), "no call arrived")
            instances += [tasks.start(process_id, {"id": f"{kill}-{number}"}) for number in range(1, 10)]
            time.sleep(rng.random() / 20)
            broker.kill()
            broker.start()
        eventually("the completion of all instances", lambda: not any(map(tasks.is_running, instances)), pause=0.5)
    keys = collections.defaultdict(set)
    for request in mock.requests:
        keys[request.path].add(request.headers["idempotency-key"])
    same((len(keys), len(set.union(*keys.values())), {len(it) for it in keys.values()}), (len(instances), len(instances), {1}))
    expect(len(mock.requests) >= len(instances) + kill_count, "no call was repeated")
    return f"{kill_count} kills, {len(instances)} instances, {len(mock.requests)} calls"


@suite.check("in a cluster, another broker repeats an interrupted call with the same key")
def cluster():
    mock = Mock(lambda _: time.sleep(TIMEOUT_SECONDS * (len(mock.requests) == 1)) or (200, [], b""))
    with Cluster(partitions=1, flags=connectors()) as three:
        tasks = Tasks(three.brokers[0])
        instance = tasks.start(tasks.deploy_task({"url": mock.url, "readTimeoutInSeconds": "0"}, {"jobTimeout": "PT2S"}))
        eventually("the call", lambda: mock.requests)
        (caller,) = [it for it in three.brokers if it.metric("tidemill_connector_rest_calls") == 1]
        caller.kill()
        three.wait_for_leaders()
        survivor = Tasks(next(it for it in three.brokers if it is not caller))
        eventually("the completion", lambda: not survivor.is_running(instance), pause=0.3)
    same((len(mock.requests) > 1, len({request.headers["idempotency-key"] for request in mock.requests})), (True, 1))


def main():
    global kill_count, model_count
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kills", type=int, default=kill_count)
    parser.add_argument("--models", type=int, default=model_count)
    parser.add_argument("words", nargs="*")
    arguments = parser.parse_args()
    kill_count, model_count = arguments.kills, arguments.models
    in_one_broker(arguments.words)
    return suite.main(only=arguments.words)


if __name__ == "__main__":
    sys.exit(main())
