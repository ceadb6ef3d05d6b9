"""Secrets: their delivery to workers and connectors, and a search for their values in everything that the broker writes.

  python -m tests.broker.secret_store [WORD...]
"""

import base64
import json
import os
import pathlib
import sys
import tempfile
import urllib.parse
from xml.sax.saxutils import quoteattr

from tests.broker.rest_connector import Mock, Tasks
from tests.harness import (
    TIMEOUT_SECONDS,
    Api,
    Broker,
    Cluster,
    Http,
    Suite,
    contains,
    eventually,
    expect,
    free_address,
    same,
)
from tests.harness.rpc import Client, protocol

# Every planted value contains this. It does not compress, and it is the same in JSON and in a URL.
MARKER = os.urandom(12).hex()
FROM_FILE, FROM_VARIABLE, OF_TENANT = (f'{MARKER} "{kind}"/+' for kind in ("file", "variable", "tenant"))
suite = Suite("secret_store")


def with_start_properties(process_id, properties):
    entries = "".join(f"<z:property name={quoteattr(name)} value={quoteattr(value)}/>" for name, value in properties.items())
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:z="http://camunda.org/schema/zeebe/1.0"
      id="d" targetNamespace="t"><process id="{process_id}" isExecutable="true"><startEvent id="start">
      <extensionElements><z:properties>{entries}</z:properties></extensionElements></startEvent></process></definitions>"""


class Models(Tasks):
    """Keeps all responses."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.responses = []

    def request(self, *arguments, **options):
        response = super().request(*arguments, **options)
        self.responses.append(response.text)
        return response


class Setup:
    """A broker with secrets, a history, sinks, a backup store and the most detailed log."""

    def __init__(self):
        self.broker, self.webhooks, self.sink = Broker(), free_address(), Mock()
        self.outside = tempfile.TemporaryDirectory()
        self.secrets, self.directory = pathlib.Path(self.outside.name), self.broker.directory
        (self.secrets / "acme").mkdir()
        (self.secrets / "FILE").write_text(FROM_FILE + "\n")
        (self.secrets / "acme" / "FILE").write_text(OF_TENANT)
        (self.directory / "backups").mkdir()
        (self.directory / "broker.toml").write_text(
            f'secrets-dir = "{self.secrets}"\n'
            f'[sinks.files]\ntype = "file"\npath = "{self.directory}/export"\nmin-free-bytes = 0\n'
            f'[sinks.hook]\ntype = "webhook"\nurl = "{self.sink.url}"\n'
        )
        self.broker.flags = [
            *("--config", str(self.directory / "broker.toml"), "--log", "trace"),
            *("--backup-store", f"file://{self.directory}/backups", "--backup-log"),
            *("--connectors", "rest,webhook", "--connector-allow", "loopback", "--webhook-addr", self.webhooks),
        ]
        self.broker.environment = {"TIDEMILL_SECRET_MY_VARIABLE": FROM_VARIABLE, "TIDEMILL_SECRET_acme__OWN": OF_TENANT}
        self.models, self.acme = Models(self.broker), Models(self.broker)
        self.acme.headers = {"tidemill-topic": "acme"}

    def activate(self, job_type, models=None, **more):
        """The jobs of a poll over REST. This is the one response that may contain a secret."""
        models = models or self.models
        return Api(models.http, models.headers).activate(job_type, 200, **more)

    def incident_of(self, instance, models=None):
        key, models = instance["processInstanceKey"], models or self.models
        return models.find("incidents", processInstanceKey=key)[0]


setup: Setup


def open_stream(client, job_type):
    request = protocol.StreamActivatedJobsRequest(type=job_type, worker="w", timeout=600_000)
    stream = client.stub.StreamActivatedJobs(request, timeout=TIMEOUT_SECONDS)
    setup.broker.wait_for_stream(job_type)
    return stream


@suite.check("a worker gets camunda.secrets over REST, gRPC and a stream, but only where the model has them")
def workers():
    inputs = {
        "auth.token": '="Bearer " + camunda.secrets.FILE + "x" + note',
        "copy": "={token: auth.token, note: note, list: [1.5, camunda.secrets.`my-variable`]}",
        "old": "{{secrets.FILE}}",
    }
    note, models = "camunda.secrets.FILE", setup.models
    token = f"Bearer {FROM_FILE}x{note}"
    expected = {"auth": {"token": token}, "copy": {"token": token, "note": note, "list": [1.5, FROM_VARIABLE]},
                "old": "{{secrets.FILE}}", "note": note, "method": "GET"}
    process_id = models.deploy_task(inputs, {"own": "header"}, job_type="work")
    with Client(setup.broker.grpc) as client:
        instance = models.start(process_id, {"note": note})
        (job,) = setup.activate("work")
        same((job["variables"], job["customHeaders"]), (expected, {"own": "header"}))
        models.post(f"jobs/{job['jobKey']}/failure", {"retries": 2})
        same([it["variables"] for it in setup.activate("work", fetchVariable=["auth"])], [{"auth": expected["auth"]}])
        models.post(f"jobs/{job['jobKey']}/failure", {"retries": 1})
        (polled,) = client.activate("work")
        stream = open_stream(client, "work")
        models.start(process_id, {"note": note})
        for job in (polled, next(stream)):
            same((json.loads(job.variables), json.loads(job.customHeaders)), (expected, {"own": "header"}))
        client.complete(polled)
    key = instance["processInstanceKey"]
    stored = eventually("the variable", lambda: models.search("variables", name="auth", processInstanceKey=key))
    same(json.loads(stored[0]["value"]), {"token": f"Bearer camunda.secrets.FILEx{note}"})


@suite.check("a worker gets a secret only if its branch was taken")
def branches():
    process_id = setup.models.deploy_task({"key": "=if own = null then camunda.secrets.FILE else own"}, job_type="branch")
    for own, expected in [(None, FROM_FILE), ("camunda.secrets.FILE", "camunda.secrets.FILE")]:
        setup.models.start(process_id, {"own": own})
        (job,) = setup.activate("branch", fetchVariable=["key"])
        same((job["variables"], job["customHeaders"]), ({"key": expected}, {}))


@suite.check("a missing secret raises an incident, and new values apply without a restart")
def missing():
    models = setup.models
    broken, intact = (models.deploy_task({"key": f"=camunda.secrets.{name}"}, job_type="late") for name in ("LATE", "FILE"))
    instance = models.start(broken)
    for _ in range(3):
        models.start(intact)
    same([job["variables"]["key"] for job in setup.activate("late", withLease=True)], [FROM_FILE] * 3)
    incident = setup.incident_of(instance)
    contains(incident["errorMessage"], "'LATE'", "'key'", "TIDEMILL_SECRET_LATE")
    expect(setup.broker.metric("tidemill_gateway_secret_failures_total") > 0, "the failure was not counted")
    (setup.secrets / "LATE").write_text(f"{MARKER}-1")
    setup.broker.run("resolve", incident["incidentKey"])
    same([job["variables"]["key"] for job in setup.activate("late", withLease=True)], [f"{MARKER}-1"])
    (setup.secrets / "LATE").write_text(f"{MARKER}-2")
    models.start(broken)
    same([job["variables"]["key"] for job in setup.activate("late")], [f"{MARKER}-2"])


@suite.check("a stream continues after more failed jobs than it has credit")
def failed_pushes():
    models, count = setup.models, 300
    process_id = models.deploy_task({"key": "=if ok then camunda.secrets.FILE else camunda.secrets.NONE"}, job_type="pushed")
    with Client(setup.broker.grpc) as client:
        stream = open_stream(client, "pushed")
        before = setup.broker.metric("tidemill_gateway_secret_failures_total")
        for _ in range(count):
            client.create(process_id, ok=False)
        eventually("the failures", lambda: setup.broker.metric("tidemill_gateway_secret_failures_total") == before + count)
        client.create(process_id, ok=True)
        same(json.loads(next(stream).variables)["key"], FROM_FILE)


@suite.check("large secrets do not make a gRPC message exceed its limit")
def large():
    (setup.secrets / "LARGE").write_text("x" * 60_000)
    process_id = setup.models.deploy_task({"keys": "=for i in 1..12 return camunda.secrets.LARGE"}, job_type="large")
    waiting = {int(setup.models.start(process_id)["processInstanceKey"]) for _ in range(14)}
    request = protocol.ActivateJobsRequest(type="large", timeout=600_000, maxJobsToActivate=99, requestTimeout=30_000)
    with Client(setup.broker.grpc) as client:
        while waiting:
            messages = client.call("ActivateJobs", request)
            expect(messages and all(it.ByteSize() <= 4 << 20 for it in messages), f"{[it.ByteSize() for it in messages]}")
            waiting -= {job.processInstanceKey for message in messages for job in message.jobs}
    instance = setup.models.start(setup.models.deploy_task({"keys": "=for i in 1..20 return camunda.secrets.LARGE"}, job_type="large"))
    same(setup.activate("large"), [])
    contains(setup.incident_of(instance)["errorMessage"], "limited to 1048576 bytes")


@suite.check("a tenant has only its own secrets")
def tenants():
    acme = setup.acme
    acme.start(acme.deploy_task({"keys": "=[camunda.secrets.FILE, camunda.secrets.OWN]"}, job_type="tenant"))
    same([job["variables"]["keys"] for job in setup.activate("tenant", acme)], [[OF_TENANT, OF_TENANT]])
    mock = Mock()
    acme.run({"url": mock.url, "headers.key": "{{secrets.FILE}}"})
    same(mock.requests[0].headers["key"], OF_TENANT)
    for models, name in ((acme, "MY_VARIABLE"), (setup.models, "acme__OWN")):
        instance = models.start(models.deploy_task({"key": f"=camunda.secrets.{name}"}, job_type="tenant"))
        same(setup.activate("tenant", models), [])
        contains(setup.incident_of(instance, models)["errorMessage"], name, "does not exist")
    contains(setup.models.incident({"url": mock.url, "headers.key": "{{secrets.acme/FILE}}"}), "acme/FILE")
    same(acme.post("secrets/list"), {"references": ["camunda.secrets.FILE", "camunda.secrets.OWN"]})
    listed = set(setup.models.post("secrets/list", {})["references"])
    expect({"camunda.secrets.FILE", "camunda.secrets.MY_VARIABLE"} <= listed and "acme" not in str(listed), f"{listed}")
    acme.post("secrets/resolve", {"references": ["camunda.secrets.FILE"]}, 501)


@suite.check("the REST connector sends secrets to a service that repeats them, and then fails in various ways")
def rest():
    def echo(request):
        status = int(request.path[1:4])
        headers = [("Echo", request.headers["authorization"] or ""), ("Location", f"ftp://127.0.0.1{request.path}")]
        return status, headers, {"path": request.path, "headers": dict(request.headers), "body": request.body.decode()}

    mock, models, forged = Mock(echo), setup.models, "{{secrets.FILE}} secrets.FILE camunda.secrets.FILE"

    def inputs(status, **more):
        return {"method": "POST", "url": f"{mock.url}/{status}", "queryParameters.key": "secrets.FILE",
                "body": '={a: "{{ secrets.my-variable }}", b: camunda.secrets.FILE, note: note}', "authentication.type": "basic",
                "authentication.username": "user", "authentication.password": "{{secrets.FILE}}"} | more

    contains(models.incident(inputs(200), {"resultVariable": "all"}, {"note": forged}), "cannot be stored")
    (request,) = mock.requests
    same(json.loads(request.body), {"a": FROM_VARIABLE, "b": FROM_FILE, "note": forged})
    same(urllib.parse.parse_qs(urllib.parse.urlsplit(request.path).query), {"key": [FROM_FILE]})
    same(base64.b64decode(request.headers["authorization"].split()[1]).decode(), f"user:{FROM_FILE}")
    contains(models.incident(inputs(200, storeResponse="true")), "cannot be stored")
    contains(models.run(inputs(200), {"resultExpression": "={echo: headers.Echo}"})["echo"], "***")
    models.run(inputs(500), {"errorExpression": '=bpmnError("CAUGHT", error.message, {why: error})'})
    models.incident(inputs(200), {"errorExpression": "=jobError(string(response), response)"})
    models.incident(inputs(200), {"resultExpression": "=assert(response, false, string(response))"})
    models.incident(inputs(200), {"resultExpression": "=response.body.body"})
    oauth = {"authentication.type": "oauth-client-credentials-flow", "authentication.clientId": "id",
             "authentication.clientSecret": "{{secrets.FILE}}", "authentication.clientAuthentication": "credentialsBody"}
    closing = Mock(lambda _: (_ for _ in ()).throw(ConnectionAbortedError()))
    for failing in [
        inputs(401),
        inputs(302, followRedirects="true"),
        inputs(200, url=closing.url + "/{{secrets.FILE}}"),
        inputs(200, url=closing.url.replace("http", "https") + "/{{secrets.FILE}}", connectionTimeoutInSeconds="1"),
        inputs(200, **oauth, **{"authentication.oauthTokenEndpoint": f"{mock.url}/400"}),
        inputs(200, **oauth, **{"authentication.oauthTokenEndpoint": f"{mock.url}/200"}),
        *(inputs(200, **{field: "{{secrets.FILE}}"}) for field in ("url", "method", "headers", "readTimeoutInSeconds",
                                                                   "authentication.type", "clientTls.trustedCertificate")),
    ]:
        models.incident(failing, retries=1)


@suite.check("a webhook checks a secret, and stores the whole request")
def webhook():
    properties = {"inbound.type": "io.camunda:webhook:1", "resultVariable": "all"}
    properties["inbound.responseExpression"] = "={body: request}"
    kinds = {
        "key": ({"type": "APIKEY", "apiKey": "=camunda.secrets.FILE", "apiKeyLocator": "=request.headers.authorization"},
                FROM_FILE),
        "basic": ({"type": "BASIC", "username": "u", "password": "{{secrets.FILE}}"},
                  "Basic " + base64.b64encode(f"u:{FROM_FILE}".encode()).decode()),
    }
    for name, (auth, header) in kinds.items():
        own = {"inbound.context": name} | {f"inbound.auth.{key}": value for key, value in auth.items()}
        setup.models.deploy({"process.bpmn": with_start_properties(f"webhook-{name}", properties | own)})
        path, body = f"/inbound/{name}?key={urllib.parse.quote(FROM_FILE)}", json.dumps({"key": FROM_FILE})
        for value, expected in ((header, 200), (header[:-2], 401)):
            headers = {"authorization": value, "content-type": "application/json"}
            response = Http(setup.webhooks).request("POST", path, body, headers)
            setup.models.responses.append(response.text)
            same(response.status, expected)


@suite.check("in a cluster, the broker that hands out a job resolves its secrets, whichever broker leads")
def cluster():
    flags = ["--secrets-dir", str(setup.secrets)]
    with Cluster(partitions=1, flags=flags) as three:
        for count, broker in enumerate(three.brokers, 1):
            models = Tasks(broker)
            for name in ("NONE", "FILE"):
                models.start(models.deploy_task({"key": f"=camunda.secrets.{name}"}, job_type="any"))
            same([job["variables"]["key"] for job in setup.activate("any", models)], [FROM_FILE])
            eventually("the incident", lambda it=models, count=count: len(it.incidents()) == count)


def forms(marker):
    """The marker as it is, and in Base64 at each of the three possible offsets."""
    return [marker.encode()] + [base64.b64encode(b"." * offset + marker.encode())[4:-4] for offset in range(3)]


def everything_written():
    """Names and contents. Compressed data is read through the API, and the backup is also restored."""
    broker, models = setup.broker, setup.models
    broker.run("backup", "create", "1")
    resources = ("process-instances", "element-instances", "variables", "jobs", "incidents", "message-subscriptions")
    for resource in resources:
        body = {"page": {"limit": 10_000}}
        yield resource, json.dumps(models.post(f"{resource}/search?truncateValues=false", body)).encode()
    for path in ("/metrics", "/health", "/query/incidents", "/actuator/jobstreams"):
        yield path, broker.request("GET", path).text.encode()
    yield "records", json.dumps(list(broker.records())).encode()
    yield "responses", "".join(models.responses + setup.acme.responses).encode()
    yield "webhook sink", b"".join(request.body for request in setup.sink.requests)
    broker.stop()
    store, restored = f"file://{setup.directory}/backups", str(setup.directory / "restored")
    broker.run("backup", "restore", "1", "--backup-store", store, "--data-dir", restored, "--node-id", "0")
    for path in setup.directory.rglob("*"):
        if path.is_file():
            yield str(path.relative_to(setup.directory)), path.read_bytes()


@suite.check("no file, response or log contains the value of a secret")
def leaks():
    # An ordinary variable shows that the search can find a value in each place.
    control = os.urandom(12).hex()
    setup.models.start(setup.models.deploy_task({"key": "=camunda.secrets.FILE"}, job_type="control"), {"control": control})
    same(setup.activate("control")[0]["variables"]["key"], FROM_FILE)
    eventually("the history", lambda: setup.models.search("variables", name="control"))
    eventually("the webhook sink", lambda: any(control.encode() in request.body for request in setup.sink.requests))
    eventually("the file sink", lambda: any(control in path.read_text() for path in setup.directory.glob("export/*/*.jsonl")))
    leaked, controls, count = [], set(), 0
    for name, content in everything_written():
        count += len(content)
        leaked += [(name, content[max(at - 150, 0) : at + 60]) for form in forms(MARKER) if (at := content.find(form)) >= 0]
        if control.encode() in content:
            controls.add(name.split("/")[0])
    expect(not leaked, f"{leaked}")
    expect(controls >= {"variables", "records", "responses", "webhook sink", "data", "export", "restored"}, f"{controls}")
    return f"{count >> 20} MiB searched"


def main():
    global setup
    setup = Setup()
    with setup.outside, setup.broker as broker:
        broker.run("topic", "create", "acme", "--tenant", "acme", "--partitions", 1)
        return suite.main()


if __name__ == "__main__":
    sys.exit(main())
