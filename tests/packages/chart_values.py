"""The Helm chart's values: the TOML of `settings`, the links between objects, refusals, and real processes on loopback."""

import base64
import contextlib
import hmac
import http.server
import json
import random
import re
import ssl
import subprocess
import sys
import threading
import tomllib

import yaml
from tests.packages.release.image import ENVIRONMENT, PRODUCTION

from tests.harness import (
    DISCONNECTED,
    PASSWORD,
    PROCESSES,
    TIDEMILL,
    TIMEOUT_SECONDS,
    Api,
    Authority,
    Http,
    Suite,
    add_user,
    basic,
    contains,
    eventually,
    expect,
    free_port,
    require,
    same,
    temporary_directory,
)
from tests.packages import chart
from tests.packages.kubelet import INDEX_LABEL, expanded

suite = Suite("chart-values")
NAME = "shop-tidemill"
ONE_BROKER = {"brokers": 1, "replicationFactor": 1, "partitions": 1, "peerTls": {"generate": False}}
OPEN = ONE_BROKER | {"settings": {"auth": "none"}}
TEXTS = [
    "", " ", "a.b", "sinks.a", 'say "hi"', "it's", "'''", '"""', "C:\\new\\u0041\\", "one\ntwo\r\n", "\n---\n", "\n[a]", "# no",
    "\t\b\f\0\x1b", "\x7f\x80\x85\x9f\xa0", "\u2028\u2029\ufeff\ufffe\uffff", "Größe 日本 🌊", "<no value> & {{ .Values }}",
    "%s %d", "a = 1", "true", "1000000", "2026-01-01", "null",
]
SCALARS = [*TEXTS, True, False, 0, -1, 1_000_000, 20_000_000_000, 2**53 - 1, 1 - 2**53, 0.5, -1234567.25, 1e-9]
MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"
  targetNamespace="t"><process id="order" isExecutable="true">
  <startEvent id="start"><extensionElements><zeebe:properties>
    <zeebe:property name="inbound.type" value="io.camunda:webhook:1"/>
    <zeebe:property name="inbound.context" value="orders"/>
    <zeebe:property name="resultExpression" value="={url: request.body.url}"/>
  </zeebe:properties></extensionElements></startEvent>
  <sequenceFlow id="flow" sourceRef="start" targetRef="call"/>
  <serviceTask id="call"><extensionElements><zeebe:taskDefinition type="io.camunda:http-json:1"/><zeebe:ioMapping>
    <zeebe:input target="method" source="POST"/>
    <zeebe:input target="url" source="=url"/>
    <zeebe:input target="body" source="={key: camunda.secrets.KEY}"/>
  </zeebe:ioMapping></extensionElements></serviceTask></process></definitions>"""


def helm(values, *arguments):
    command = [require("helm"), "template", "shop", chart.CHART, "--values", "-", "--kube-version", chart.KUBERNETES[0]]
    return subprocess.run([*command, *arguments], input=yaml.safe_dump(values), capture_output=True, text=True)


def render(values, *arguments):
    done = helm(values, *arguments)
    expect(done.returncode == 0, done.stderr)
    return {(it["kind"], it["metadata"]["name"]): it for it in chart.documents(done.stdout)}


def settings(objects):
    return tomllib.loads(objects["ConfigMap", NAME]["data"]["tidemill.toml"])


def selected(objects, labels):
    """The workloads whose pods have all of the labels."""
    workloads = [it for (kind, _), it in objects.items() if kind in ("StatefulSet", "Deployment")]
    return [it for it in workloads if labels.items() <= it["spec"]["template"]["metadata"]["labels"].items()]


def backend(objects, service, port):
    """The kind of workload and the container port behind a service's port, which is given by name or number."""
    spec = objects["Service", service]["spec"]
    (workload,) = selected(objects, spec["selector"])
    (target,) = (it["targetPort"] for it in spec["ports"] if port in (it["name"], it["port"]))
    (container,) = workload["spec"]["template"]["spec"]["containers"]
    (number,) = (it["containerPort"] for it in container["ports"] if it["name"] == target)
    return workload["kind"], number


def random_value(rng, depth):
    kind = rng.choice(["scalar", "list", "table", "table"]) if depth else "scalar"
    if kind == "list":
        return [random_value(rng, depth - 1) for _ in range(rng.randrange(4))]
    if kind == "table":
        return {key: random_value(rng, depth - 1) for key in rng.sample(TEXTS, rng.randrange(4))}
    return rng.choice(SCALARS)


@suite.check("any nesting of settings gives TOML with the same values and types")
def toml():
    rng = random.Random(1)
    given = {f"random-{index}": random_value(rng, 5) for index in range(100)}
    given |= {"scalars": SCALARS, "keys": dict.fromkeys(TEXTS, 1), "a.b": {"c": {}}, "tables": [{"a": [{"b": {}}]}, {}]}
    found = settings(render(ONE_BROKER | {"settings": given}))
    for name, value in given.items():
        # Unlike ==, JSON distinguishes 1, 1.0 and true.
        same(json.dumps(found[name], sort_keys=True), json.dumps(value, sort_keys=True))
    nulls = {"a": None, "b": {"c": None, "d": [{"e": None}]}, "sinks.old.type": "file"}
    found = settings(render(ONE_BROKER | {"settings": nulls}, "--set", "settings.b.f=1000000"))
    same((found.get("a"), found["b"], found["sinks"]), (None, {"d": [{}], "f": 1_000_000}, {"old": {"type": "file"}}))


@suite.check("values of older charts, which lack the new keys, render as the defaults do")
def older_values():
    keys = ["webhooks", "connectors", "ingress", "envFrom", "podLabels", "podAnnotations"]
    older = OPEN | dict.fromkeys([*keys, "platformAssignsUser", "podSecurityContext", "backupKey"])
    same(render(older, "--is-upgrade"), render(OPEN, "--is-upgrade"))


@suite.check("ingresses, services and budgets select the right pods, which have their labels and IDs")
def links():
    inside, outside = (render(ONE_BROKER | chart.SWITCHES[it]) for it in ("sinks, webhooks and ingresses", "separate connectors"))

    def exposed(objects, name):
        ((path,),) = (rule["http"]["paths"] for rule in objects["Ingress", f"{NAME}-{name}"]["spec"]["rules"])
        return backend(objects, path["backend"]["service"]["name"], path["backend"]["service"]["port"]["name"])

    for name, port in {"http": 9600, "grpc": 26500, "webhooks": 8086}.items():
        same(exposed(inside, name), ("StatefulSet", port))
    for name, protocol in {"http": "HTTPS", "grpc": "GRPCS"}.items():
        same(inside["Ingress", f"{NAME}-{name}"]["metadata"]["annotations"]["nginx.ingress.kubernetes.io/backend-protocol"], protocol)
    same(exposed(outside, "webhooks"), ("Deployment", 8086))
    same(backend(outside, f"{NAME}-connectors", "metrics"), ("Deployment", 9601))
    for name, kind in {NAME: "StatefulSet", f"{NAME}-connectors": "Deployment"}.items():
        for owner in (kind, "PodDisruptionBudget", "ServiceMonitor"):
            same(selected(outside, outside[owner, name]["spec"]["selector"]["matchLabels"]), [outside[kind, name]])
        context = outside[kind, name]["spec"]["template"]["spec"]["securityContext"]
        expect(context["runAsNonRoot"] and not context.keys() & {"runAsUser", "runAsGroup", "fsGroup"}, context)
    same((settings(inside)["console-host"], settings(inside)["webhook-url"]), (["flows.example"], "https://hooks.example"))

    broker = inside["StatefulSet", NAME]["spec"]["template"]
    same(broker["metadata"]["annotations"]["limit"], "1000000")
    same([broker["spec"]["securityContext"][key] for key in ("runAsUser", "fsGroup")], [2000, 10001])
    connectors = outside["Deployment", f"{NAME}-connectors"]["spec"]["template"]
    expect("--webhook-url=https://hooks.example" in connectors["spec"]["containers"][0]["args"], connectors)
    account = outside["ServiceAccount", connectors["spec"]["serviceAccountName"]]
    same(account["metadata"]["annotations"], {"azure.workload.identity/client-id": "id"})
    for pod in (broker, connectors):
        same(pod["metadata"]["labels"]["azure.workload.identity/use"], "true")


@suite.check("invalid combinations are refused with the name of the value")
def refusals():
    webhooks, host = {"webhooks": {"enabled": True}}, {"enabled": True, "host": "a.example"}

    def connectors(**values):
        return {"connectors": {"enabled": True, "settings": {"connector-allow": ["public"]}} | values}

    for message, values in {
        "settings.a.b[1] is null": {"settings": {"a": {"b": [1, None]}}},
        "settings.memory is too large": {"settings": {"memory": 2**53 + 1}},
        "both `sinks.a.type` and `sinks`": {"settings": {"sinks.a.type": "file", "sinks": {"b": {"type": "file"}}}},
        "settings.webhook-addr cannot": webhooks | {"settings": {"webhook-addr": "127.0.0.1:1"}},
        "settings.connectors is `none`": webhooks | {"settings": {"connectors": ["none"]}},
        "settings.webhook-rate has no effect": webhooks | connectors() | {"settings": {"webhook-rate": 5}},
        "no connector to run": connectors(rest=False),
        "--reset-then-reuse-values": connectors(replicas=None),
        "connectors.settings.connector-allow": connectors(settings={}),
        "connectors.settings.connectors cannot": connectors(settings={"connectors": ["rest"]}),
        "connectors.settings.sinks is a table": connectors(settings={"sinks": {"a": 1}}),
        "need credentials": connectors() | {"users": {"secret": "users"}},
        "not in connectors.extraVolumes": connectors(extraVolumeMounts=[{"name": "tls", "mountPath": "/tls"}]),
        "replicas": {"replicas": 3},
        "brokers": {"brokers": 0},
        "size": {"volume": {"size": "20GB"}},
        "enabled": {"webhooks": {"enabled": "false"}},
        "secretName": {"tls": {"secretName": "tls"}},
        "restore needs restore.store": OPEN | {"restore": {"to": "latest"}},
        "restore has no effect": {"restore": {"store": "s3://backups"}},
        "partitions": {"partitions": 5000},
        "restore": {"restore": {"to": "yesterday", "store": "s3://backups"}},
        "set upgradePatienceSeconds": {"settings": {"stop-patience-seconds": 1}},
        "podLabels cannot contain": {"podLabels": {"app.kubernetes.io/name": "mine"}},
        "podAnnotations cannot contain": {"podAnnotations": {"checksum/settings": "mine"}},
        "ingress.enabled does not exist": {"ingress": {"enabled": True}},
        "ingress.http.host is required": {"ingress": {"http": {"enabled": True}}},
        "ingress.http.host must be": {"ingress": {"http": host | {"host": "https://a.example"}}},
        "set ingress.grpc.tlsSecret": {"ingress": {"grpc": host}},
        "settings.tls=false cannot": {"settings": {"tls": False}, "tls": {"secret": "tls"}},
        "settings.peer-tls must be true or false": {"settings": {"peer-tls": "false"}},
        "settings.peer-tls=true needs": {"settings": {"peer-tls": True}},
        "settings.secrets-env-prefix=SECRET_": {"envFrom": [{"secretRef": {"name": "secrets"}, "prefix": "SECRET_"}]},
        "has the users of its backup": {"restore": {"to": "latest", "store": "s3://backups"}},
        "requires webhooks.enabled": {"ingress": {"webhooks": host}},
        "need different hosts": {"ingress": {"http": host, "grpc": dict(host)}, "settings": {"auth": "none"}},
    }.items():
        done = helm(ONE_BROKER | values)
        expect(done.returncode != 0, f"accepted: {values}")
        contains(done.stderr, message)


class Receiver(http.server.BaseHTTPRequestHandler):
    """The target of the sink and of the REST connector."""

    def do_POST(self):
        self.server.requests.append((self.path, self.headers, self.rfile.read(int(self.headers["content-length"]))))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


class Loopback(contextlib.ExitStack):
    """Runs rendered containers as local processes. It changes only their paths, ports and the names of services."""

    def __init__(self):
        super().__init__()
        self.directory = self.enter_context(temporary_directory())
        self.objects, self.secrets, self.ports = {}, {}, {}
        server = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver))
        self.requests = server.requests = []
        self.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        self.callback(server.shutdown)

    def install(self, values):
        self.objects = render(values)
        for (kind, name), it in self.objects.items():
            if kind == "Secret":
                self.secrets[name] = {key: base64.b64decode(value).decode() for key, value in it["data"].items()}

    def address(self, pod, port):
        if (pod, port) not in self.ports:
            self.ports[pod, port] = free_port()
        return f"127.0.0.1:{self.ports[pod, port]}"

    def service(self, name, port):
        """The address of the service's first pod."""
        kind, number = backend(self.objects, name, port)
        return self.address(f"{kind}-0", number)

    def localized(self, pod, text):
        text = re.sub(r"/(etc|var/lib)/tidemill", lambda found: f"{self.directory / pod}{found[0]}", text)
        text = re.sub(r"(?:0\.0\.0\.0|\[::]):(\d+)", lambda found: self.address(pod, int(found[1])), text)
        text = re.sub(rf"{NAME}-(\d)\.[\w.-]+:(\d+)", lambda found: self.address(f"StatefulSet-{found[1]}", int(found[2])), text)
        return re.sub(rf"(?<=//)(?:{NAME}|{NAME}\.default\.svc|localhost):(\d+)", lambda found: self.service(NAME, int(found[1])), text)

    def mount(self, pod, volume, mount):
        if "configMap" in volume:
            files = self.objects["ConfigMap", volume["configMap"]["name"]]["data"]
        else:
            files = self.secrets[volume["secret"]["secretName"]]
        target = self.directory / pod / mount["mountPath"].lstrip("/")
        paths = {target: mount["subPath"]} if "subPath" in mount else {target / name: name for name in files}
        for path, name in paths.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.touch(0o600)
            path.write_text(self.localized(pod, files[name]))
        return target

    def environment(self, container, index):
        fields = {"metadata.name": f"{NAME}-{index}", f"metadata.labels['{INDEX_LABEL}']": str(index)}
        found = ENVIRONMENT | PRODUCTION.environment
        for source in container.get("envFrom", []):
            found |= {source.get("prefix", "") + name: it for name, it in self.secrets[source["secretRef"]["name"]].items()}
        for variable in container.get("env", []):
            value = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            found[variable["name"]] = expanded(value, found)
        return found

    def spawn(self, kind, index=0):
        """Starts a pod of a workload, and returns its container and process."""
        pod = f"{kind}-{index}"
        (spec,) = (it["spec"]["template"]["spec"] for key, it in self.objects.items() if key[0] == kind)
        (container,) = spec["containers"]
        for mount in container.get("volumeMounts", []):
            if mount["name"] != "data":
                self.mount(pod, next(it for it in spec["volumes"] if it["name"] == mount["name"]), mount)
        environment = self.environment(container, index)
        words = [self.localized(pod, expanded(word, environment)) for word in container["args"]]
        environment = {name: self.localized(pod, value) for name, value in environment.items()}
        log = self.directory / f"{pod}.log"
        with log.open("w") as output:
            process = subprocess.Popen([TIDEMILL, *words], env=environment, stdout=output, stderr=output)

        @self.push
        def stop(_kind, error, _traceback):
            process.kill()
            process.wait(TIMEOUT_SECONDS)
            if error:
                error.add_note(f"--- log of {pod}\n{log.read_text()[-3000:]}")

        return container, process

    def start(self, kind, index=0):
        """Starts a pod of a workload, and returns a function that tells whether it passes a probe."""
        container, process = self.spawn(kind, index)

        def passes(probe):
            expect(process.poll() is None, f"the {kind} has exited with code {process.returncode}")
            request = container[probe]["httpGet"]
            (port,) = (it["containerPort"] for it in container["ports"] if it["name"] == request["port"])
            return Http(self.address(f"{kind}-{index}", port)).request("GET", request["path"]).status < 400

        eventually(f"the start of the {kind}", lambda: passes("startupProbe"), retry_on=DISCONNECTED)
        return passes

    def client(self, user):
        """Mounts a generated user's secret, and returns its directory and variables."""
        name = f"{NAME}-{user}"
        directory = self.mount("client", {"secret": {"secretName": name}}, {"mountPath": f"/etc/tidemill/{user}"})
        return directory, {key: self.localized("client", value) for key, value in self.secrets[name].items()}

    def received(self, path, part=b""):
        """Waits for a request to the receiver, and returns its headers and body."""
        return eventually(f"a request to {path}", lambda: [it[1:] for it in self.requests if it[0] == path and part in it[2]])[0]

    def order(self):
        """Sends a webhook through its service, and returns the secret with which the REST connector then calls."""
        Http(self.service(f"{NAME}-webhooks", "webhooks")).post("/inbound/orders", {"url": f"{self.url}/call"})
        return json.loads(self.received("/call")[1])["key"]


def secret_volumes(*names):
    return {
        "extraVolumes": [{"name": name, "secret": {"secretName": name}} for name in names],
        "extraVolumeMounts": [{"name": name, "mountPath": f"/etc/tidemill/{name}"} for name in names],
    }


@suite.check("a rendered broker receives a webhook, and exports to a sink with secrets from a volume and the environment")
def broker_with_sink():
    with Loopback() as pods:
        key = b"the key that signs the requests"
        pods.secrets = {
            "sink": {"signing": "whsec_" + base64.b64encode(key).decode()},
            "variables": {"SINK_TOKEN": "Bearer sink", "TIDEMILL_SECRET_KEY": "of the broker"},
        }
        sink = {
            "type": "webhook", "url": f"{pods.url}/sink", "value-types": ["process-instance"], "batch-bytes": 1_000_000,
            "secret": {"file": "/etc/tidemill/sink/signing"}, "authorization": {"env": "SINK_TOKEN"},
        }
        pods.install(ONE_BROKER | secret_volumes("sink") | {
            "settings": {"sinks": {"orders": sink}, "connectors": ["rest"], "connector-allow": ["loopback"], "auth": "none"},
            "webhooks": {"enabled": True}, "envFrom": [{"secretRef": {"name": "variables"}}],
            "ingress": {"http": {"enabled": True, "host": "flows.example"}},
        })
        passes = pods.start("StatefulSet")
        eventually("a ready broker", lambda: passes("readinessProbe"))
        api = Api(pods.service(NAME, "http"))
        api.deploy({"order.bpmn": MODEL})
        same(pods.order(), "of the broker")
        headers, body = pods.received("/sink", b'"order"')
        same(headers["authorization"], "Bearer sink")
        signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + body
        same(headers["webhook-signature"], "v1," + base64.b64encode(hmac.digest(key, signed, "sha256")).decode())
        for host, status in {"flows.example": 200, "other.example": 403}.items():
            api.post("process-instances/search", {}, status, headers={"host": host, "origin": f"http://{host}"})


@suite.check("rendered connectors start before a broker with TLS and passwords, and serve a webhook and a REST job")
def separate_connectors():
    with Loopback() as pods:
        authority, users = Authority(pods.directory, "authority"), pods.directory / "users.toml"
        certificate, key = authority.sign("broker", "127.0.0.1", "IP")
        add_user(users, "admin", "--role", "admin")
        add_user(users, "connectors", "--role", "worker", "--role", "reader")
        pods.secrets = {
            "tls": {"tls.crt": certificate.read_text(), "tls.key": key.read_text()},
            "users": {"users.toml": users.read_text()},
            "login": {"TIDEMILL_USER": "connectors", "TIDEMILL_PASSWORD": PASSWORD},
            "ca": {"ca.crt": authority.pem.read_text()},
            "secrets": {"KEY": "of the connectors"},
        }
        flags = {"connector-allow": ["loopback", "api.example.com"], "webhook-body-bytes": 1_000_000}
        flags |= {"webhook-url": "https://hooks.example/$(NOT_A_VARIABLE)"}
        flags |= {"ca": "/etc/tidemill/ca/ca.crt", "secrets-dir": "/etc/tidemill/secrets"}
        connectors = {"enabled": True, "settings": flags, "envFrom": [{"secretRef": {"name": "login"}}]}
        pods.install(ONE_BROKER | {
            "tls": {"secret": "tls"}, "users": {"secret": "users"}, "settings": {"time-zone": "-03:00"},
            "webhooks": {"enabled": True}, "connectors": connectors | secret_volumes("ca", "secrets"),
        })
        expect("connectors" not in settings(pods.objects), "the brokers run connectors too")
        passes = pods.start("Deployment")
        same((passes("livenessProbe"), passes("readinessProbe")), (True, False))
        broker_passes = pods.start("StatefulSet")
        eventually("ready pods", lambda: broker_passes("readinessProbe") and passes("readinessProbe"))
        api = Api(pods.service(NAME, "http"), basic("admin"), ssl.create_default_context(cafile=authority.pem))
        api.deploy({"order.bpmn": MODEL})
        contains(api.deploy({"clash.bpmn": MODEL.replace('id="order"', 'id="clash"')}, 400)["detail"], "orders")
        same(pods.order(), "of the connectors")


def run(*words, variables=None, directory=None):
    return subprocess.run([TIDEMILL, *map(str, words)], env=variables or {}, cwd=directory, capture_output=True, text=True)


@suite.check("without values, three brokers serve the generated users over TLS, and refuse everyone else")
def defaults():
    with Loopback() as pods:
        pods.install({})
        probes = [pods.start("StatefulSet", index) for index in range(3)]
        # The job's command must fail for a stranger, who has no certificate or one of another installation.
        peers = ",".join(pods.address(f"StatefulSet-{index}", 26502) for index in range(3))
        own = pods.mount("stranger", {"secret": {"secretName": f"{NAME}-peer-tls"}}, {"mountPath": "/own"})
        for key, value in render({})["Secret", f"{NAME}-peer-tls"]["data"].items():
            (pods.directory / key).write_bytes(base64.b64decode(value))
        foreign = [f"--peer-tls-cert={pods.directory}/tls.crt", f"--peer-tls-key={pods.directory}/tls.key", f"--peer-tls-ca={own}/ca.crt"]
        for flags, reason in (([], "pass --peer-tls-cert"), (foreign, "received fatal alert")):
            contains(run("cluster", "bootstrap", "--wait=2", f"--contact-points={peers}", *flags).stderr, "nothing was changed", reason)
        same([passes("readinessProbe") for passes in probes], [False] * 3)
        same(pods.spawn("Job")[1].wait(TIMEOUT_SECONDS), 0)
        eventually("ready brokers", lambda: all(passes("readinessProbe") for passes in probes))

        directory, admin = pods.client("admin")
        for words in (["status", "--wait", TIMEOUT_SECONDS], ["deploy", PROCESSES / "one_task.bpmn"]):
            done = run(*words, variables={"TIDEMILL_PROFILE": "profile.toml"}, directory=directory)
            expect(done.returncode == 0, done.stdout + done.stderr)
        _, variables = pods.client("worker")
        tls = ssl.create_default_context(cafile=variables["CAMUNDA_CA_CERTIFICATE_PATH"])
        api = Api(pods.service(NAME, "http"), basic("admin", admin["TIDEMILL_PASSWORD"]), tls)
        same([len(it["replicas"]) for it in api.get("/cluster")["partitions"]], [3, 3, 3])
        api.create("one_task", {"type": "work"})
        done = run("worker", "work", "--jobs", 1, variables=variables)
        expect(done.returncode == 0, done.stdout + done.stderr)

        address = variables["CAMUNDA_REST_ADDRESS"].removeprefix("https://")
        login = basic(variables["CAMUNDA_BASIC_AUTH_USERNAME"], variables["CAMUNDA_BASIC_AUTH_PASSWORD"])
        activation = {"type": "work", "maxJobsToActivate": 1, "timeout": 1000, "requestTimeout": -1}
        Api(address, login, tls).post("jobs/activation", activation, 200)
        Api(address, login, tls).get("/users", status=403)
        for headers in ({}, basic("admin", variables["CAMUNDA_BASIC_AUTH_PASSWORD"])):
            Api(address, headers, tls).post("jobs/activation", activation, 401)
        grpc, http = (pods.service(NAME, port) for port in ("grpc", "http"))
        trust = {"TIDEMILL_CA": variables["TIDEMILL_CA"]}
        for scheme, credentials, error in (("https", variables, ""), ("https", trust, "authentication is required"), ("http", variables, "if the broker uses TLS")):
            addresses = [f"--address={scheme}://{grpc}", f"--http-address={scheme}://{http}"]
            done = run("publish", "ping", "--correlation-key", 1, *addresses, variables=credentials)
            expect(bool(done.returncode) == bool(error) and error in done.stderr, done.stdout + done.stderr)


@suite.check("with generated secrets, separate connectors sign in, and a store gets encrypted backups")
def generated_connectors():
    with Loopback() as pods:
        store = pods.directory / "store"
        store.mkdir()
        connectors = {"enabled": True, "settings": {"connector-allow": ["loopback"]}, "env": [{"name": "TIDEMILL_SECRET_KEY", "value": "key"}]}
        pods.install(ONE_BROKER | {"webhooks": {"enabled": True}, "connectors": connectors, "settings": {"backup-store": store.as_uri()}})
        probes = [pods.start("StatefulSet"), pods.start("Deployment")]
        eventually("ready pods", lambda: all(passes("readinessProbe") for passes in probes))
        _, admin = pods.client("admin")
        api = Api(pods.service(NAME, "http"), basic("admin", admin["TIDEMILL_PASSWORD"]), ssl.create_default_context(cadata=admin["ca.crt"]))
        api.deploy({"order.bpmn": MODEL})
        same(pods.order(), "key")
        eventually("a backup and its archived log", lambda: api.get("/health")["backups"]["restorable_ms"])
        key = pods.directory / "backup.key"
        key.write_text(pods.secrets[f"{NAME}-backup-key"]["backup.key"])
        restore = ["backup", "restore", "--to=latest", f"--backup-store={store.as_uri()}", f"--data-dir={pods.directory}/restored"]
        contains(run(*restore).stderr, "encrypted")
        done = run(*restore, f"--backup-key-file={key}")
        expect(done.returncode == 0, done.stdout + done.stderr)


if __name__ == "__main__":
    sys.exit(suite.main())
