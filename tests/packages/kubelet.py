"""A stand-in for the scheduler, the kubelet, the volume provisioner, the cluster's DNS and kube-proxy.

Each pod has its own network namespace and address. Its containers run as their user in a read-only root that has only the
binary, random devices and the volumes. The name of a service resolves to its ready pods. The process needs its own network namespace.
"""

import base64
import contextlib
import datetime
import http.client
import itertools
import random
import re
import shutil
import socket
import socketserver
import subprocess
import threading
import time
import traceback
from pathlib import Path

import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset
from tests.packages.release.image import ENVIRONMENT, PRODUCTION

from tests.harness.networks import ip

DOMAIN = "default.svc.cluster.local"
INDEX_LABEL = "apps.kubernetes.io/pod-index"
NODE = "node"
# Container runtimes deny io_uring with the profile that the chart asks for.
RUNTIME = {"TIDEMILL_IO": "portable"}
# The arguments are the root, pairs of a source and a mount point, `--`, and the command.
IN_ROOT = """root=$1; shift; mount --bind "$root" "$root"; mount -o remount,bind,ro "$root"; mount -t proc proc "$root/proc"
while [ "$1" != -- ]; do mount --bind "$1" "$root$2"; shift 2; done; shift; exec env -i "$@"
"""


def expanded(text, environment):
    """Replaces references to variables, as Kubernetes does."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: environment[found[1]] if found[1] else "$", text)


def now():
    return datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


class Pod(threading.Thread):
    """Runs a pod with one container until its object is deleted."""

    def __init__(self, node, pod, number):
        super().__init__(daemon=True)
        self.node, self.api, self.object, self.spec = node, node.api, pod, pod["spec"]
        self.name, self.space = pod["metadata"]["name"], f"pod{number}"
        self.address, self.directory = node.address(number), node.directory / f"{self.name}-{number}"
        (self.container,) = self.spec["containers"]
        self.is_deleted, self.process, self.status, self.exit_code = threading.Event(), None, None, None

    def run(self):
        try:
            self.api.call("POST", f"pods/{self.name}/binding", {"metadata": {"name": self.name}, "target": {"name": NODE}})
            self.directory.mkdir()
            ip("netns", "add", self.space)
            ip("link", "add", self.space, "master", "bridge0", "up", "type", "veth", "peer", "name", "eth0", "netns", self.space)
            ip("-n", self.space, "addr", "add", *self.node.network(self.address), "dev", "eth0")
            for link in ("eth0", "lo"):
                ip("-n", self.space, "link", "set", link, "up")
            self.report("Pending")
            for container in [*self.spec.get("initContainers", []), self.container]:
                self.run_container(container)
            self.report("Succeeded" if self.exit_code == 0 else "Failed")
            ip("netns", "del", self.space)
            self.is_deleted.wait()
            options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self.object["metadata"]["uid"]}}
            self.api.call("DELETE", f"pods/{self.name}", options)
        except OSError:
            self.node.errors.append(traceback.format_exc())

    def run_container(self, container):
        policy = self.spec["restartPolicy"]
        while not self.is_deleted.is_set():
            self.process = self.spawn(container, container["args"])
            if container is self.container:
                self.supervise()
            self.exit_code = self.process.wait()
            self.node.exits.append((self.name, container["name"], self.exit_code))
            if policy == "Never" or self.exit_code == 0 and (policy == "OnFailure" or container is not self.container):
                return
            self.is_deleted.wait(2)

    def report(self, phase, is_ready=False):
        if self.status != (phase, is_ready):
            self.status = phase, is_ready
            ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now()}
            status = {"phase": phase, "podIP": self.address, "podIPs": [{"ip": self.address}], "conditions": [ready]}
            self.api.call("PATCH", f"pods/{self.name}/status", {"status": status})

    def passes(self, name):
        if not (probe := self.container.get(name)):
            return True
        (port,) = (it["containerPort"] for it in self.container["ports"] if it["name"] == probe["httpGet"]["port"])
        with contextlib.closing(http.client.HTTPConnection(self.address, port, timeout=probe["timeoutSeconds"])) as connection:
            try:
                connection.request("GET", probe["httpGet"]["path"])
                return connection.getresponse().status < 400
            except (OSError, http.client.HTTPException):
                return False

    def supervise(self):
        """Probes the container until it exits or must be stopped."""
        liveness, has_started, alive_at = self.container.get("livenessProbe"), False, time.monotonic()
        grace_seconds = self.spec["terminationGracePeriodSeconds"]
        while self.process.poll() is None and not self.is_deleted.wait(0.5):
            has_started = has_started or self.passes("startupProbe")
            self.report("Running", has_started and self.passes("readinessProbe"))
            if not has_started or self.passes("livenessProbe"):
                alive_at = time.monotonic()
            elif time.monotonic() - alive_at > liveness["periodSeconds"] * liveness["failureThreshold"]:
                grace_seconds = liveness.get("terminationGracePeriodSeconds", grace_seconds)
                break
        deadline = time.monotonic() + grace_seconds
        hook = self.container.get("lifecycle", {}).get("preStop", {}).get("exec")
        with contextlib.suppress(subprocess.TimeoutExpired):
            if hook and self.process.poll() is None:
                self.spawn(self.container, hook["command"][1:]).wait(grace_seconds)
            self.process.terminate()
            self.process.wait(deadline - time.monotonic())
        self.process.kill()
        self.report("Running")

    def files(self, plural, name):
        data = self.api.get(f"{plural}/{name}")["data"]
        return {key: base64.b64decode(text) if plural == "secrets" else text.encode() for key, text in data.items()}

    def volume(self, name):
        """The directory of a volume."""
        (volume,) = (it for it in self.spec["volumes"] if it["name"] == name)
        if claim := volume.get("persistentVolumeClaim"):
            uid = self.api.get(f"persistentvolumeclaims/{claim['claimName']}")["metadata"]["uid"]
            path, files = self.node.directory / f"volume-{uid}", {}
            (path / "lost+found").mkdir(parents=True, exist_ok=True)
            path.chmod(0o777)
        elif (path := self.directory / name).exists() or "projected" in volume:
            files = {}
        elif "secret" in volume:
            files = self.files("secrets", volume["secret"]["secretName"])
        else:
            files = self.files("configmaps", volume["configMap"]["name"])
        path.mkdir(exist_ok=True)
        for key, content in files.items():
            (path / key).write_bytes(content)
        return path

    def environment(self, container):
        index = self.object["metadata"]["labels"].get(INDEX_LABEL)
        fields = {"metadata.name": self.name, f"metadata.labels['{INDEX_LABEL}']": index}
        found = ENVIRONMENT | PRODUCTION.environment | RUNTIME
        for source in container.get("envFrom", []):
            found |= {name: value.decode() for name, value in self.files("secrets", source["secretRef"]["name"]).items()}
        for variable in container.get("env", []):
            value = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            found[variable["name"]] = expanded(value, found)
        return found

    def spawn(self, container, words):
        root, environment = self.directory / "root", self.environment(container)
        binary = self.node.images[container["image"]]
        mounts = {"/usr/bin/tidemill": binary, "/etc/resolv.conf": self.node.resolv_conf}
        mounts |= {path: Path(path) for path in ("/dev/random", "/dev/urandom")}
        # A development build is not static.
        if subprocess.run(["ldd", binary], capture_output=True, text=True).stdout.count("libc.so"):
            mounts |= {str(path): path for path in map(Path, ("/lib", "/lib64")) if path.exists()}
        for mount in container.get("volumeMounts", []):
            mounts[mount["mountPath"]] = self.volume(mount["name"]) / mount.get("subPath", "")
        (root / "proc").mkdir(parents=True, exist_ok=True)
        for target, source in mounts.items():
            path = root / target.lstrip("/")
            (path if source.is_dir() else path.parent).mkdir(parents=True, exist_ok=True)
            if not path.exists():
                path.touch()
        context = self.spec["securityContext"]
        command = [
            "ip", "netns", "exec", self.space, "sh", "-euc", IN_ROOT, "-", root,
            *itertools.chain.from_iterable((source, target) for target, source in mounts.items()), "--",
            *(f"{name}={value}" for name, value in environment.items()),
            shutil.which("chroot"), f"--userspec={context['runAsUser']}:{context['runAsGroup']}", root, "/usr/bin/tidemill",
            *(expanded(word, environment) for word in words),
        ]
        with (self.directory / "log").open("a") as log:
            return subprocess.Popen(list(map(str, command)), stdout=log, stderr=log)


class Node(contextlib.ExitStack):
    """`images` has the binary of each image. `exits` lists the pod, the container and the exit code of each exit."""

    def __init__(self, api, images):
        super().__init__()
        self.api, self.images, self.directory = api, images, api.directory
        self.resolv_conf = self.directory / "resolv.conf"
        self.pods, self.slices, self.exits, self.errors, self.is_stopped = {}, [], [], [], threading.Event()

    def address(self, number):
        return f"fd44::{number:x}" if self.api.is_ipv6 else f"10.244.0.{number}"

    def network(self, address):
        return [f"{address}/64", "nodad"] if self.api.is_ipv6 else [f"{address}/24"]

    def start(self):
        # Without a fixed hardware address, the bridge would change it as pods come and go.
        ip("link", "add", "bridge0", "address", "02:00:00:00:00:01", "up", "type", "bridge")
        ip("addr", "add", *self.network(self.address(1)), "dev", "bridge0")
        self.resolv_conf.write_text(f"nameserver {self.address(1)}\nsearch {DOMAIN} svc.cluster.local cluster.local\noptions ndots:5\n")
        subprocess.run(["mount", "--bind", self.resolv_conf, "/etc/resolv.conf"], check=True)

        class Server(socketserver.UDPServer):
            address_family = socket.AF_INET6 if self.api.is_ipv6 else socket.AF_INET

        names = self.enter_context(Server((self.address(1), 53), self.answer))
        self.api.call("POST", "/api/v1/nodes", {"metadata": {"name": NODE}})
        watch = threading.Thread(target=self.watch, daemon=True)
        watch.start()
        threading.Thread(target=names.serve_forever, daemon=True).start()
        self.callback(self.stop, names, watch)

    def stop(self, names, watch):
        self.is_stopped.set()
        watch.join()
        for pod in self.pods.values():
            pod.is_deleted.set()
            if pod.process:
                pod.process.kill()
        for pod in self.pods.values():
            pod.join(30)
        names.shutdown()
        subprocess.run(["umount", "/etc/resolv.conf"], check=True)
        ip("link", "del", "bridge0")

    def watch(self):
        while not self.is_stopped.wait(0.3):
            self.slices = self.api.get("endpointslices")["items"]
            current = {pod["metadata"]["uid"]: pod for pod in self.api.get("pods")["items"]}
            for uid in current.keys() - self.pods.keys():
                pod = Pod(self, current[uid], len(self.pods) + 2)
                self.pods = self.pods | {uid: pod}
                pod.start()
            for uid, pod in self.pods.items():
                if uid not in current or "deletionTimestamp" in current[uid]["metadata"]:
                    pod.is_deleted.set()

    def pod(self, name):
        """The newest pod with this name."""
        return [pod for pod in self.pods.values() if pod.name == name][-1]

    def look_up(self, host):
        for it in self.slices:
            service = it["metadata"]["labels"]["kubernetes.io/service-name"]
            for endpoint in it["endpoints"] or []:
                if endpoint["conditions"]["ready"] and host in (service, f"{endpoint.get('hostname')}.{service}"):
                    yield from endpoint["addresses"]

    def answer(self, request, client, _):
        query = dns.message.from_wire(request[0])
        response, (question,) = dns.message.make_response(query), query.question
        found = list(self.look_up(question.name.to_text().removesuffix(f".{DOMAIN}.")))
        kind = dns.rdatatype.AAAA if self.api.is_ipv6 else dns.rdatatype.A
        if not found:
            response.set_rcode(dns.rcode.NXDOMAIN)
        elif question.rdtype == kind:
            response.answer.append(dns.rrset.from_text(question.name, 5, "IN", kind, random.choice(found)))
        request[1].sendto(response.to_wire(), client)

    def logs(self):
        paths = [pod.directory / "log" for pod in self.pods.values()][-6:]
        return "\n".join([*self.errors, *(f"--- {it.parent.name}\n{it.read_text()[-2500:]}" for it in paths if it.exists())])
