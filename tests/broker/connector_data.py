"""What passes through the REST connector and the webhook arrives intact, or fails with a reason. Python's codecs and its
JSON parser are the reference.

  python -m tests.broker.connector_data [--cases N] [--seed N] [WORD...]
"""

import argparse
import base64
import contextlib
import email
import email.policy
import functools
import gzip
import json
import pathlib
import random
import ssl
import sys
import tempfile
import urllib.parse
import zlib

from tests.broker.rest_connector import Mock, Tasks, model
from tests.broker.webhooks import starting
from tests.harness import Broker, Http, Suite, contains, eventually, expect, free_address, same
from tests.harness.certificates import openssl

suite, stack = Suite("connector_data"), contextlib.ExitStack()
case_count, seed = 60, 0
USER, PASSWORD, ACCOUNT = "shop", "pa55-word", "AC0123456789abcdef"
LOGIN = {"type": "basic", "username": "{{secrets.USER}}", "password": "{{secrets.PASSWORD}}"}
REST_LOGIN = {f"authentication.{name}": value for name, value in LOGIN.items()}
WEBHOOK_LOGIN = {f"inbound.auth.{name}": value for name, value in LOGIN.items()}
AUTHORIZATION = {"Authorization": "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()}
ALPHABETS = {
    "utf-8": "äß€東京😀\u2028\0", "utf-16": "äß東😀", "utf-16be": "ä東😀", "iso-8859-1": "äßÿÃ¶", "windows-1252": "€äœ",
    "iso-8859-15": "€äœ", "koi8-r": "дЖё", "shift_jis": "東京ソ表", "euc-kr": "한국", "gb18030": "中文😀", "us-ascii": "",
}
COMPRESSIONS = [
    ("identity", bytes), ("gzip", gzip.compress), ("deflate", zlib.compress), ("deflate", lambda it: zlib.compress(it, wbits=-15)),
    ("deflate, gzip", lambda it: gzip.compress(zlib.compress(it))),
]
webhook_address = free_address()


@functools.cache
def tasks():
    flags = ["--connectors", "rest,webhook", "--connector-allow", "loopback", "--webhook-addr", webhook_address]
    secrets = {"TIDEMILL_SECRET_USER": USER, "TIDEMILL_SECRET_PASSWORD": PASSWORD, "TIDEMILL_SECRET_ACCOUNT": ACCOUNT, "TIDEMILL_SECRET_STAGE": "prod"}
    return Tasks(stack.enter_context(Broker(flags=flags, environment=secrets)))


def text(rng, charset):
    """It starts with a letter, so that it is not JSON. The user name occurs in it like any other word."""
    pieces = [*ALPHABETS[charset], *'"&=%+<>/ \t\n\\', USER, "0", "17", "{{secrets.PASSWORD}}"]
    return "x" + "".join(rng.choices(pieces, k=rng.randrange(12)))


def value(rng, charset, depth=0):
    scalars = [None, True, text(rng, charset), USER, rng.randrange(-2**63, 2**63), rng.random() * 10 ** rng.randrange(-9, 9)]
    if depth and rng.random() < depth / 3:
        return rng.choice(scalars)
    items = [value(rng, charset, depth + 1) for _ in range(rng.randrange(4))]
    return items if rng.random() < 0.5 else {text(rng, charset): item for item in items}


def message(rng):
    """A Content-Type, the value that it carries, and its encoding."""
    charset = rng.choice(list(ALPHABETS))
    media_type, data = rng.choice([("text/plain", text(rng, charset)), ("application/json", value(rng, charset))])
    encoded = data if media_type == "text/plain" else json.dumps(data, ensure_ascii=rng.random() < 0.3)
    return f'{media_type}; charset="{rng.choice([charset, charset.upper()])}"', charset, data, encoded.encode(charset)


def binary(rng):
    return rng.randbytes(rng.randrange(3000)) + USER.encode() + rng.randbytes(rng.randrange(9))


@suite.check("random JSON, text and files pass through the REST connector in both directions")
def rest_property():
    rng, responses = random.Random(seed), []
    mock = Mock(lambda _: responses.pop())
    inputs = {"method": "POST", "url": mock.url, "body": "=sent", "headers": '={"Content-Type": type}', "storeResponse": "=store"}
    process = tasks().deploy_task(inputs | REST_LOGIN, {"resultVariable": "result"})
    for _ in range(case_count):
        (sent_type, charset, sent, _), (content_type, _, data, body) = message(rng), message(rng)
        coding, compress = rng.choice(COMPRESSIONS)
        responses.append((200, [("Content-Type", content_type), ("Content-Encoding", coding)], compress(body)))
        same(tasks().finish(process, {"sent": sent, "type": sent_type, "store": False})["result"]["body"], data)
        arrived = mock.requests[-1].body.decode(charset)
        same(arrived if sent_type.startswith("text") else json.loads(arrived), sent)
    for _ in range(case_count // 4):
        sent, content = binary(rng), binary(rng)
        responses.append((200, [], content))
        result = tasks().finish(process, {"sent": tasks().upload(sent), "type": "application/zip", "store": True})["result"]
        tasks().has(result["document"], content)
        same(mock.requests[-1].body, sent)


def deliver(context, body, content_type, status=200, method="POST"):
    headers = AUTHORIZATION | {"Content-Type": content_type}
    response = Http(webhook_address).call(method, f"/inbound/{context}", body, status, headers=headers)
    return response["variables"] if status == 200 and response else response


def deploy_webhook(context, expression):
    properties = {"resultExpression": expression, "synchronousResponse": "true", "inbound.responseExpression": "={body: correlation}"}
    tasks().deploy({"p.bpmn": starting(context, properties | WEBHOOK_LOGIN)})


def form(name, content):
    header = f'--b\r\nContent-Disposition: form-data; name="file"; filename="{name}"\r\n\r\n'
    return header.encode() + content + b"\r\n--b--\r\n", "multipart/form-data; boundary=b"


@suite.check("random JSON, text, forms and files pass through a webhook")
def webhook_property():
    rng = random.Random(seed)
    deploy_webhook("any", "={body: request.body, files: documents}")
    for _ in range(case_count):
        content_type, charset, data, body = message(rng)
        same(deliver("any", body, content_type)["body"], data)
        if not charset.startswith("utf-16"):
            fields = {text(rng, charset): text(rng, charset) for _ in range(3)}
            body = urllib.parse.urlencode(fields, encoding=charset).encode()
            same(deliver("any", body, f"application/x-www-form-urlencoded; charset={charset}")["body"], fields)
    for _ in range(case_count // 4):
        content = binary(rng)
        tasks().has(deliver("any", *form(f"{USER}.bin", content))["files"][0], content)
    same(deliver("any", b"[9400111899223197428490]", "application/json")["body"], ["9400111899223197428490"])
    deliver("any", b"city=K%F6ln", "application/x-www-form-urlencoded", 415)
    deliver("any?city=K%F6ln", b"", "text/plain", 400)


@suite.check("data that cannot be stored intact fails, unless the model does not use it")
def not_storable():
    for body, content_type, reason in [
        (json.dumps({"id": 7, "note": f"is {PASSWORD} right?"}).encode(), "application/json", "secret"),
        (json.dumps({"id": 7, PASSWORD: 1}).encode(), "application/json", "secret"),
        (b'{"id": 7, "note": "K\xf6ln"}', "application/json", "not valid text"),
        (rb'{"id": 7, "note": "\ud83d"}', "application/json", "not valid text"),
    ]:
        mock = Mock(lambda _, body=body, content_type=content_type: (200, [("Content-Type", content_type)], body))
        inputs = {"url": mock.url} | REST_LOGIN
        same(tasks().run(inputs, {"resultExpression": "={id: body.id}"})["id"], 7)
        for headers in ({"resultVariable": "r"}, {"resultExpression": "={r: upper case(string(body))}"},
                        {"errorExpression": '=if error = null then bpmnError("CAUGHT", "", {why: body}) else null'}):
            if "resultVariable" in headers and reason != "secret":
                result = tasks().run(inputs, headers)["r"]
                same(result["body"], {"id": 7, "note": None})
                contains(result["warning"], reason)
            else:
                contains(tasks().incident(inputs, headers), "cannot be stored", reason)
    file = Mock(lambda _: (200, [], b"PK" + PASSWORD.encode()))
    contains(tasks().incident({"url": file.url, "storeResponse": "true"} | REST_LOGIN), "cannot be stored", "secret")
    latin = {"method": "POST", "url": file.url, "body": "5 €", "headers": '={"Content-Type": "text/plain; charset=latin1"}'}
    contains(tasks().incident(latin), "'body'", "charset")

    deploy_webhook("all", "={body: request.body}")
    deploy_webhook("part", "={id: request.body.id}")
    order = json.dumps({"id": 7, "note": f"is {PASSWORD} right?"}).encode()
    contains(deliver("all", order, "application/json", 422)["detail"], "secret")
    contains(deliver("all", *form("a.txt", order), 422)["detail"], "secret")
    same(deliver("part", order, "application/json"), {"id": 7})
    for path in tasks().broker.data_dir.rglob("*"):
        with contextlib.suppress(FileNotFoundError, IsADirectoryError):
            expect(PASSWORD.encode() not in path.read_bytes().lower(), f"{path} has the password")


@suite.check("a binary response completes a task that uses only its status")
def binary_status():
    mock = Mock(lambda _: (201, [("Content-Type", "application/pdf")], b"%PDF\xff" + PASSWORD.encode() + b"\xfe" * 900_000))
    for more in ({}, {"documentReturnFormat.choice": "JSON"}, {"documentReturnFormat.choice": "TEXT"}):
        inputs = {"method": "POST", "url": mock.url} | REST_LOGIN | more
        variables = tasks().run(inputs, {"resultVariable": "r", "resultExpression": "={code: status}"})
        same((variables["code"], variables["r"]["status"], variables["r"]["body"]), (201, 201, None))
        contains(tasks().incident(inputs, {"resultExpression": "={start: substring(body, 1, 5)}"}), "cannot be stored")


@suite.check("a secret that the request carries as data is masked in the response, unless it is declared an identifier")
def account_ids():
    mock = Mock(lambda request: (201, [], {"uri": request.path, "sent": request.body.decode(),
                                          "header": request.headers["x-account"]}))
    for part, inputs, masked in [
        ("uri", {"url": mock.url + "/accounts/{{secrets.ACCOUNT}}.json"}, "/accounts/***.json"),
        ("uri", {"queryParameters.of": "{{secrets.ACCOUNT}}"}, "/?of=***"),
        ("uri", {"url": mock.url + "/{{secrets.STAGE}}/list"}, "/***/list"),
        ("sent", {"body": "for{{secrets.ACCOUNT}}"}, "for***"),
        ("header", {"headers": '={"X-Account": "{{secrets.ACCOUNT}}"}'}, "***"),
    ]:
        request = {"method": "POST", "url": mock.url} | REST_LOGIN | inputs
        variables = tasks().run(request, {"resultVariable": "r", "resultExpression": "=body"})
        same((variables[part], variables["r"]["body"][part]), (masked, masked))
        contains(variables["r"]["warning"], "secrets")
    same(list(tasks().records(ACCOUNT)), [])
    inputs = {"url": mock.url + "/{{secrets.STAGE}}/products"}
    contains(tasks().incident(inputs, {"resultVariable": "r"}), "cannot be stored")
    same(tasks().run(inputs, {"resultVariable": "r", "identifierSecrets": "OTHER, STAGE"})["r"]["body"]["uri"], "/prod/products")


def resolve(process, **variables):
    """Resolves the incident of a process, after setting local variables."""
    (incident,) = eventually("an incident", lambda: tasks().find("incidents", processDefinitionId=process, state="ACTIVE"))
    if variables:
        path = f"/v2/element-instances/{incident['elementInstanceKey']}/variables"
        tasks().call("PUT", path, {"variables": variables, "local": True})
    tasks().call("PATCH", f"/v2/jobs/{incident['jobKey']}", {"changeset": {"retries": 1}})
    tasks().post(f"/v2/incidents/{incident['incidentKey']}/resolution", {})
    return incident["errorMessage"]


@suite.check("a call that has succeeded is sent again only if the operator asks for it")
def not_repeated():
    leaking, whole = (201, [], {"id": 7, "note": f"is {PASSWORD} right?"}), {"resultVariable": "r"}
    for response, inputs, headers, body in [
        (leaking, {}, whole, {"id": 7, "note": "is *** right?"}),
        (leaking, {"method": "GET"}, whole, {"id": 7, "note": "is *** right?"}),
        (leaking, {}, whole | {"errorExpression": '=if error != null then jobError("again", {}, 5) else null'},
         {"id": 7, "note": "is *** right?"}),
        (leaking, {"storeResponse": "true"}, whole, None),
        ((201, [], b"<html>"), {"documentReturnFormat.choice": "JSON"}, whole, None),
        ((201, [], b"x" * 2_000_000), {}, whole, None),
        ((201, [("Content-Encoding", "gzip")], gzip.compress(bytes(80_000_000), 1)), {}, whole, None),
        ((201, [("Content-Encoding", "gzip")], b"broken"), {}, whole, None),
    ]:
        mock = Mock(lambda _, response=response: response)
        process = tasks().deploy_task({"method": "POST", "url": mock.url} | REST_LOGIN | inputs, headers)
        instance = tasks().start(process)
        contains(resolve(process), "does not repeat the call")
        eventually("the completion", lambda instance=instance: not tasks().is_running(instance))
        (variable,) = tasks().find("variables", processInstanceKey=instance["processInstanceKey"], name="r")
        result = json.loads(variable["value"])
        same((len(mock.requests), result["status"], result["body"]), (1, 201, body))

    mock = Mock(lambda _: (200, [], [1]))
    process = tasks().deploy_task({"method": "POST", "url": mock.url}, {"resultExpression": "=body"})
    tasks().start(process)
    contains(resolve(process), "must return a context")
    resolve(process, error=None)
    eventually("the requested repetition", lambda: len(mock.requests) > 1)
    resolve(process, body="corrected")
    eventually("the corrected request", lambda: mock.requests[-1].body == b"corrected")
    for header in ("resultExpression", "errorExpression"):
        contains(tasks().incident({"method": "POST", "url": mock.url}, {header: "={a:"}), header)
    same(len(mock.requests), 3)


@suite.check("no failure of the token endpoint looks like one of the service")
def token_errors():
    service, missing = Mock(), Mock(lambda _: (404, [], {}))
    closing = Mock(lambda _: (_ for _ in ()).throw(ConnectionAbortedError()))
    for provider in (missing, closing):
        login = {"type": "oauth-client-credentials-flow", "oauthTokenEndpoint": provider.url,
                 "clientId": "a", "clientSecret": "b"}
        inputs = {"url": service.url} | {f"authentication.{name}": value for name, value in login.items()}
        error = tasks().run(inputs, {"errorExpression": '=bpmnError("CAUGHT", "", {why: error})'})["caught"]
        same((error["code"], error["message"] == "Not Found"), ("OAUTH_TOKEN_ERROR", False))
    same(service.requests, [])


@suite.check("a deployment warns of the inputs and headers that the REST connector ignores")
def ignored():
    def warnings(inputs, headers=None, template=None):
        xml = model("ignoring", {"method": "POST", "url": '="http://127.0.0.1/" + id', "id": "7"} | inputs, headers)
        xml = xml.replace('<serviceTask id="call"', f'<serviceTask z:modelerTemplate="{template}" id="call"') if template else xml
        return tasks().deploy({"p.bpmn": xml}).get("warnings", [])

    same(warnings(REST_LOGIN | {"writeTimeoutInSeconds": "=0", "body.a": "1"}, {"elementTemplateId": "a"}), [])
    same(warnings({"operationGroup": "issues"}, template="io.camunda.connectors.GitHub.v1"), [])
    for name, more in {
        "writeTimeoutInSeconds": {}, "groupSetCookieHeaders": {}, "queryParams": {}, "body": {"method": "get"},
        "authentication.token": REST_LOGIN, "clientTls.keyStore": {}, "documentReturnFormat.encoding": {},
        "storeResponse": {"documentReturnFormat.choice": "JSON"},
    }.items():
        (warning,) = warnings(more | {name: "true"})
        contains(warning, f"input '{name}' is ignored")
    contains(warnings({}, {"Content-Type": "text/xml"})[0], "task header 'Content-Type' is ignored")


@suite.check("an API key that is sent as the user name is a credential")
def key_as_user_name():
    mock = Mock(lambda _: (200, [], {"key": PASSWORD}))
    login = REST_LOGIN | {"authentication.username": "{{secrets.PASSWORD}}", "authentication.password": "x"}
    contains(tasks().incident({"url": mock.url} | login, {"resultVariable": "r"}), "secret")


@suite.check("the idempotency key stays with the request, and changes with it")
def idempotency():
    mock = Mock(lambda _: (402, [], {}))
    inputs = {"method": "POST", "url": mock.url, "body": '={z: 1, a: "x"}', "headers": '={"Content-Type": "multipart/related"}'}
    process = tasks().deploy_task(inputs, retries=2)
    tasks().start(process)

    def retry(**variables):
        (incident,) = eventually("an incident", lambda: tasks().find("incidents", processDefinitionId=process, state="ACTIVE"))
        count, path = len(mock.requests), f"/v2/element-instances/{incident['elementInstanceKey']}/variables"
        tasks().call("PUT", path, {"variables": variables, "local": True})
        tasks().call("PATCH", f"/v2/jobs/{incident['jobKey']}", {"changeset": {"retries": 1}})
        tasks().post(f"/v2/incidents/{incident['incidentKey']}/resolution", {})
        eventually("another call", lambda: len(mock.requests) > count)

    retry(readTimeoutInSeconds=5)
    retry(body={"z": 2})
    retry(url=f"{mock.url}/other")
    keys = [request.headers["idempotency-key"] for request in mock.requests]
    same([keys.index(key) for key in keys], [0, 0, 0, 3, 4])
    same(len({request.body for request in mock.requests[:3]}), 1)
    header = f"Content-Type: {mock.requests[0].headers['content-type']}\r\n\r\n".encode()
    parsed = email.message_from_bytes(header + mock.requests[0].body, policy=email.policy.HTTP)
    same(parsed.get_content_type(), "multipart/related")
    same([part.get_content() for part in parsed.iter_parts()], ["1", "x"])


@suite.check("headers, cookies, Retry-After and self-signed certificates work as with curl")
def protocol():
    def respond(request):
        if request.path == "/start":
            return 302, [("Location", "/next"), ("Set-Cookie", "session=1; Path=/"), ("Set-Cookie", "other=1; Path=/x")], b""
        return 200, [("X-Long", "a\r\n b"), ("Content-Disposition", 'attachment; filename="a; b.pdf"')], b"1"

    mock = Mock(respond)
    inputs = {"url": f"{mock.url}/start", "followRedirects": "true", "headers": '={SOAPAction: "a", Cookie: "own=1"}'}
    result = tasks().run(inputs | {"storeResponse": "true"}, {"resultVariable": "r"})["r"]
    same((result["headers"]["X-Long"], result["document"]["metadata"]["fileName"]), ("a b", "a; b.pdf"))
    expect(all("SOAPAction" in list(request.headers) for request in mock.requests), "the spelling has changed")
    same(mock.requests[1].headers["cookie"], "own=1; session=1")
    tasks().run({"method": "DELETE", "url": mock.url}, variables={"body": "unrelated"})
    same(mock.requests[-1].body, b"")

    busy = Mock(lambda _: (429, [("Retry-After", "120")], b""))
    tasks().start(tasks().deploy_task({"url": busy.url}))
    eventually("the backoff", lambda: any(it["value"].get("retryBackoff") == 120_000 for it in tasks().records("120000")))
    same(len(busy.requests), 1)

    with tempfile.TemporaryDirectory() as folder:
        certificate, key = pathlib.Path(folder, "crt"), pathlib.Path(folder, "key")
        for options, code in ((["-subj", "/CN=127.0.0.1"], None), (["-subj", "/CN=other"], "SSL_HANDSHAKE_FAILED"),
                              (["-subj", "/CN=127.0.0.1", "-addext", "subjectAltName=DNS:other"], "SSL_HANDSHAKE_FAILED")):
            openssl("req", "-x509", "-newkey", "ed25519", "-nodes", *options, "-out", certificate, "-keyout", key)
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate, key)
            inputs = {"url": Mock(tls=context).url, "clientTls.trustedCertificate": "=pem"}
            result = tasks().run(inputs, {"errorExpression": "=ignoreError({code: error.code})"}, {"pem": certificate.read_text()})
            same(result["code"], code)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cases", type=int, default=case_count)
    parser.add_argument("--seed", type=int, default=seed)
    parser.add_argument("words", nargs="*")
    arguments = parser.parse_args()
    case_count, seed = arguments.cases, arguments.seed
    with stack:
        sys.exit(suite.main(only=arguments.words))
