"""Runs etcd, and Kubernetes' API server and controllers, on loopback."""

import contextlib
import http.client
import json
import secrets
import ssl
import subprocess

from tests.harness import eventually, free_port, require
from tests.harness.certificates import openssl

CONTROLLERS = [
    "statefulset", "job", "deployment", "replicaset", "endpointslice", "disruption", "garbagecollector", "serviceaccount",
    "pvc-protection",
]
GROUPS = {"statefulsets": "apis/apps/v1", "jobs": "apis/batch/v1", "endpointslices": "apis/discovery.k8s.io/v1"}


@contextlib.contextmanager
def running(command, log_path):
    require(command[0])
    with log_path.open("w") as log, subprocess.Popen(list(map(str, command)), stdout=log, stderr=log) as process:
        try:
            yield process
        finally:
            process.kill()


class ApiServer(contextlib.ExitStack):
    """`config` is the path of a kubeconfig file. All objects are in the namespace `default`."""

    def __init__(self, directory, is_ipv6):
        super().__init__()
        self.directory, self.is_ipv6, self.config = directory, is_ipv6, directory / "kubeconfig"
        self.token, self.port = secrets.token_hex(), free_port()
        self.host = "::1" if is_ipv6 else "127.0.0.1"
        # The server signs its own certificate.
        self.tls = ssl.create_default_context()
        self.tls.check_hostname, self.tls.verify_mode = False, ssl.CERT_NONE

    def start(self):
        directory, key = self.directory, self.directory / "accounts.key"
        etcd, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
        openssl("genrsa", "-out", key, 2048)
        (directory / "tokens").write_text(f"{self.token},admin,admin,system:masters\n")
        server = f"https://{'[::1]' if self.is_ipv6 else self.host}:{self.port}"
        self.config.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": server, "insecure-skip-tls-verify": True}}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        }))
        self.config.chmod(0o600)
        store = [
            "etcd", f"--data-dir={directory}/etcd", f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}",
            f"--listen-peer-urls={peer}",
        ]
        api = [
            "kube-apiserver", f"--etcd-servers={etcd}", f"--bind-address={self.host}", f"--secure-port={self.port}",
            f"--advertise-address={self.host}", "--endpoint-reconciler-type=none", f"--cert-dir={directory}/certificates",
            f"--token-auth-file={directory}/tokens", "--service-account-issuer=test", f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            f"--service-cluster-ip-range={'fd96::/112' if self.is_ipv6 else '10.96.0.0/24'}",
        ]
        manager = [
            "kube-controller-manager", f"--kubeconfig={self.config}", f"--controllers={','.join(CONTROLLERS)}",
            "--leader-elect=false", "--secure-port=0",
        ]
        self.enter_context(running(store, directory / "etcd.log"))
        self.enter_context(running(api, directory / "api.log"))
        eventually(lambda: (directory / "api.log").read_text()[-2000:], self.is_ready)
        self.enter_context(running(manager, directory / "controllers.log"))
        eventually("the controllers", lambda: self.get("serviceaccounts/default"))
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.call("PATCH", "/api/v1/namespaces/default", {"metadata": {"labels": labels}})

    def is_ready(self):
        with contextlib.suppress(OSError):
            return self.get("/api/v1/namespaces/default")

    def call(self, method, path, body=None):
        """A relative path starts with the plural of a kind. Returns None if the object does not exist."""
        if not path.startswith("/"):
            path = f"/{GROUPS.get(path.split('/')[0], 'api/v1')}/namespaces/default/{path}"
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with contextlib.closing(http.client.HTTPSConnection(self.host, self.port, context=self.tls, timeout=60)) as connection:
            connection.request(method, path, body and json.dumps(body), {"Authorization": f"Bearer {self.token}", "Content-Type": kind})
            response = connection.getresponse()
            content = json.load(response)
        if response.status >= 400 and response.status != 404:
            raise OSError(f"{method} {path}: {content}")
        return None if response.status == 404 else content

    def get(self, path):
        return self.call("GET", path)
