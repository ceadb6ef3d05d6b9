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
    same(render(ONE_BROKER | dict.fromkeys([*keys, "platformAssignsUser", "podSecurityContext"])), render(ONE_BROKER))


@suite.check("ingresses, services and budgets select the right pods, which have their labels and IDs")
def links():
    inside, outside = (render(ONE_BROKER | chart.SWITCHES[it]) for it in ("sinks, webhooks and ingresses", "separate connectors"))

    def exposed(objects, name):
        ((path,),) = (rule["http"]["paths"] for rule in objects["Ingress", f"{NAME}-{name}"]["spec"]["rules"])
        return backend(objects, path["backend"]["service"]["name"], path["backend"]["service"]["port"]["name"])

    for name, port in {"http": 9600, "grpc": 26500, "webhooks": 8086}.items():
        same(exposed(inside, name), ("StatefulSet", port))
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
        "restore needs restore.store": {"restore": {"to": "latest"}},
        "restore has no effect": {"restore": {"store": "s3://backups"}},
        "partitions": {"partitions": 5000},
        "restore": {"restore": {"to": "yesterday", "store": "s3://backups"}},
        "set upgradePatienceSeconds": {"settings": {"stop-patience-seconds": 1}},
        "podLabels cannot contain": {"podLabels": {"app.kubernetes.io/name": "mine"}},
        "podAnnotations cannot contain": {"podAnnotations": {"checksum/settings": "mine"}},
        "ingress.enabled does not exist": {"ingress": {"enabled": True}},
        "ingress.http.host is required": {"ingress": {"http": {"enabled": True}}},
        "ingress.http.host must be": {"ingress": {"http": host | {"host": "https://a.example"}}},
        "without authentication": {"ingress": {"grpc": host}},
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

    def address(self, kind, port):
        if (kind, port) not in self.ports:
            self.ports[kind, port] = free_port()
        return f"127.0.0.1:{self.ports[kind, port]}"

    def service(self, name, port):
        return self.address(*backend(self.objects, name, port))

    def localized(self, kind, text):
        text = re.sub(r"/(etc|var/lib)/tidemill", lambda found: f"{self.directory / kind}{found[0]}", text)
        text = re.sub(rf"(0\.0\.0\.0|\[::]|{NAME}-0\.[\w.-]+):(\d+)", lambda found: self.address(kind, int(found[2])), text)
        return re.sub(rf"(?<=//)({NAME}):(\d+)", lambda found: self.service(found[1], int(found[2])), text)

    def mount(self, kind, volume, mount):
        if "configMap" in volume:
            files = self.objects["ConfigMap", volume["configMap"]["name"]]["data"]
            files = {name: self.localized(kind, text) for name, text in files.items()}
        else:
            files = self.secrets[volume["secret"]["secretName"]]
        target = self.directory / kind / mount["mountPath"].lstrip("/")
        paths = {target: mount["subPath"]} if "subPath" in mount else {target / name: name for name in files}
        for path, name in paths.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(files[name])

    def environment(self, container):
        fields = {"metadata.name": f"{NAME}-0", f"metadata.labels['{INDEX_LABEL}']": "0"}
        found = ENVIRONMENT | PRODUCTION.environment
        for source in container.get("envFrom", []):
            found |= {source.get("prefix", "") + name: it for name, it in self.secrets[source["secretRef"]["name"]].items()}
        for variable in container.get("env", []):
            value = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            found[variable["name"]] = expanded(value, found)
        return found

    def start(self, kind):
        """Starts the pod of a workload, and returns a function that tells whether it passes a probe."""
        (spec,) = (it["spec"]["template"]["spec"] for key, it in self.objects.items() if key[0] == kind)
        (container,) = spec["containers"]
        for mount in container.get("volumeMounts", []):
            if mount["name"] != "data":
                self.mount(kind, next(it for it in spec["volumes"] if it["name"] == mount["name"]), mount)
        environment = self.environment(container)
        words = [self.localized(kind, expanded(word, environment)) for word in container["args"]]
        environment = {name: self.localized(kind, value) for name, value in environment.items()}
        log = self.directory / f"{kind}.log"
        with log.open("w") as output:
            process = subprocess.Popen([TIDEMILL, *words], env=environment, stdout=output, stderr=output)

        @self.push
        def stop(_kind, error, _traceback):
            process.kill()
            process.wait(TIMEOUT_SECONDS)
            if error:
                error.add_note(f"--- log of the {kind}\n{log.read_text()[-3000:]}")

        def passes(probe):
            expect(process.poll() is None, f"the {kind} has exited with code {process.returncode}")
            request = container[probe]["httpGet"]
            (port,) = (it["containerPort"] for it in container["ports"] if it["name"] == request["port"])
            return Http(self.address(kind, port)).request("GET", request["path"]).status < 400

        eventually(f"the start of the {kind}", lambda: passes("startupProbe"), retry_on=DISCONNECTED)
        return passes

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
            "variables": {"SINK_TOKEN": "Bearer sink", "SECRET_KEY": "of the broker"},
        }
        sink = {
            "type": "webhook", "url": f"{pods.url}/sink", "value-types": ["process-instance"], "batch-bytes": 1_000_000,
            "secret": {"file": "/etc/tidemill/sink/signing"}, "authorization": {"env": "SINK_TOKEN"},
        }
        pods.objects = render(ONE_BROKER | secret_volumes("sink") | {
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
        pods.objects = render(ONE_BROKER | {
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


if __name__ == "__main__":
    sys.exit(suite.main())
