"""Runs the pods of a StatefulSet without Kubernetes, as it would: each has a root with nothing but the image and its
volumes, an address that changes with each start, and finds the others by the names of a DNS server.

    network namespace of pod N: eth0 ── veth ── bridge, where the DNS server and the clients are
"""

import os
import re
import shutil
import signal
import socketserver
import subprocess
import threading
import time

import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset
from tests.packages.release.image import DATA, ENVIRONMENT, USER

from tests.harness import Broker, Http, Refused, eventually
from tests.harness.networks import Namespaces, ip

DOMAIN = "default.svc.cluster.local"
# The search list that the kubelet writes into resolv.conf.
SEARCH = f"{DOMAIN} svc.cluster.local cluster.local"
# Container runtimes deny io_uring with the profile that the chart asks for.
RUNTIME = {"TIDEMILL_IO": "portable"}
INDEX_LABEL = "apps.kubernetes.io/pod-index"
# $1 is the root; the rest is for `env -i`.
IN_ROOT = 'mount -t proc proc "$1/proc"; shift; exec env -i "$@"'
# $1 is the file with the DNS server; the rest is the command.
WITH_NAMES = 'mount --bind "$1" /etc/resolv.conf; shift; exec "$@"'


class Network(Namespaces):
    """Gives a pod another address with each start."""

    def __init__(self, size):
        super().__init__(size)
        self.moves = [0] * size

    def address(self, node):
        return f"{self.net}.{node + 2 + self.size * self.moves[node]}"

    def move(self, node):
        space = f"{self.tag}n{node}"
        ip("-n", space, "addr", "del", f"{self.address(node)}/24", "dev", "eth0")
        self.moves[node] += 1
        ip("-n", space, "addr", "add", f"{self.address(node)}/24", "dev", "eth0")


class NameServer(socketserver.ThreadingUDPServer):
    """A DNS server; `look_up` gives the addresses of a name within the domain."""

    def __init__(self, address, look_up):
        super().__init__((address, 53), self.answer)
        self.look_up = look_up
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def answer(self, request, client, _):
        data, socket = request
        question = dns.message.from_wire(data)
        response, name = dns.message.make_response(question), question.question[0].name.to_text()
        host = name.removesuffix(f".{DOMAIN}.")
        found = self.look_up(host) if host != name else []
        if not found:
            response.set_rcode(dns.rcode.NXDOMAIN)
        elif question.question[0].rdtype == dns.rdatatype.A:
            response.answer.append(dns.rrset.from_text(name, 5, "IN", "A", *found))
        socket.sendto(response.to_wire(), client)


class Pod(Broker):
    """One container of a pod, from its first start to the removal of its volume."""

    def __init__(self, network, node, stateful_set, settings, folder):
        super().__init__()
        self.network, self.node, self.folder = network, node, folder
        self.spec = stateful_set["spec"]["template"]["spec"]
        (self.container,) = self.spec["containers"]
        self.name = f"{stateful_set['metadata']['name']}-{node}"
        self.root, self.log_path = folder / self.name, folder / f"{self.name}.log"
        self.is_leaving = False
        self.mount(settings)

    def mount(self, settings):
        """The files of the image and of volumes; the binary comes with each start."""
        for place in ("proc", "tmp", "etc", "usr/bin", DATA):
            (self.root / place).mkdir(parents=True)
        os.chown(self.root / DATA, USER, USER)
        for path in (self.root, self.root / "tmp"):
            path.chmod(0o777)
        shutil.copy(self.folder / "resolv.conf", self.root / "etc")
        mounts = {mount["name"]: mount for mount in self.container["volumeMounts"]}
        assert mounts["data"]["mountPath"] == f"/{DATA}", mounts
        place = self.root / mounts["settings"]["mountPath"].lstrip("/")
        place.parent.mkdir()
        place.write_text(settings["data"][mounts["settings"]["subPath"]])
        shutil.copytree(self.folder / "peer-tls", self.root / mounts["peer-tls"]["mountPath"].lstrip("/"))

    def variables(self):
        """Of the image, then that of the chart, whose values may name earlier ones."""
        fields = {"metadata.name": self.name, f"metadata.labels['{INDEX_LABEL}']": str(self.node)}
        found = {**ENVIRONMENT, **RUNTIME}
        for variable in self.container["env"]:
            value = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            found[variable["name"]] = expanded(value, found)
        return found

    def in_container(self, *words):
        """As the container's user in its root and network."""
        environment = self.variables()
        inside = [shutil.which("chroot"), f"--userspec={USER}:{USER}", self.root, "/usr/bin/tidemill",
                  *(expanded(word, environment) for word in words)]
        variables = [f"{name}={value}" for name, value in environment.items()]
        script = ["unshare", "--mount", "/bin/sh", "-euc", IN_ROOT, "-", self.root, *variables, *inside]
        return [*self.network.prefix(self.node), *map(str, script)]

    def command(self):
        return self.in_container(*self.container["args"])

    def launch(self):
        """Each start has a new address, and copies `self.binary` into the image."""
        self.network.move(self.node)
        self.grpc, self.http, self.rest, _ = self.network.addresses(self.node)
        (self.root / "usr/bin/tidemill").unlink(missing_ok=True)
        shutil.copy(self.binary, self.root / "usr/bin/tidemill")
        super().launch()
        self.is_leaving = False

    def stop(self):
        """Leaves the service, runs what the chart wants before a stop, and is asked to end: within the time for both."""
        self.is_leaving, began = True, time.monotonic()
        program, *words = self.container["lifecycle"]["preStop"]["exec"]["command"]
        assert program == "/usr/bin/tidemill", program
        asked = subprocess.run(self.in_container(*words), capture_output=True, text=True)
        assert asked.returncode == 0, f"{self.name} may not stop: {asked.stdout}{asked.stderr}"
        self.process.send_signal(signal.SIGTERM)
        code = self.process.wait(self.spec["terminationGracePeriodSeconds"] - (time.monotonic() - began))
        assert code == 0, f"{self.name} ended with {code}"

    def passes(self, probe):
        """Whether the broker passes a probe of the chart now."""
        asked = self.container[probe]["httpGet"]
        (port,) = (it["containerPort"] for it in self.container["ports"] if it["name"] == asked["port"])
        try:
            client = Http(f"{self.network.address(self.node)}:{port}")
            return client.request("GET", asked["path"], timeout=self.container[probe].get("timeoutSeconds", 1)).status < 400
        except Refused:  # For the kubelet, no response is a failed probe.
            return False

    def wait_until_ready(self):
        """Each probe must pass before the kubelet would restart the pod. A failing readiness probe causes no restart."""
        for name in ("startupProbe", "readinessProbe", "livenessProbe"):
            probe = self.container[name]
            attempts = 300 if name == "readinessProbe" else probe.get("failureThreshold", 3)
            eventually(f"the {name} of {self.name}", lambda name=name: not self.is_running() or self.passes(name),
                       seconds=attempts * probe["periodSeconds"])
            assert self.is_running(), f"{self.name} has exited with code {self.process.returncode}"


def expanded(text, environment):
    """With the values of variables that it names, as Kubernetes does it."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: environment[found[1]] if found[1] else "$", text)
