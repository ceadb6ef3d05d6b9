"""Runs etcd and Kubernetes' API server on loopback."""

import contextlib
import http.client
import json
import secrets
import ssl
import subprocess

from tests.harness import eventually, free_address, require, temporary_directory
from tests.harness.certificates import openssl


@contextlib.contextmanager
def running(command, log_path):
    with log_path.open("w") as log, subprocess.Popen(list(map(str, command)), stdout=log, stderr=log) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def api_server():
    """Yields the path of a kubeconfig file, and a function that gets the object at a path."""
    require("etcd")
    require("kube-apiserver")
    with temporary_directory() as directory:
        etcd, peer, server = (free_address() for _ in range(3))
        (host, port), token, key = server.rsplit(":", 1), secrets.token_hex(), directory / "accounts.key"
        openssl("genrsa", "-out", key, 2048)
        (directory / "tokens").write_text(f"{token},admin,admin,system:masters\n")
        config = directory / "kubeconfig"
        config.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://{server}", "insecure-skip-tls-verify": True}}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        }))
        config.chmod(0o600)
        store = [
            "etcd", f"--data-dir={directory}/etcd", f"--listen-client-urls=http://{etcd}", f"--advertise-client-urls=http://{etcd}",
            f"--listen-peer-urls=http://{peer}",
        ]
        api = [
            "kube-apiserver", f"--etcd-servers=http://{etcd}", f"--bind-address={host}", f"--secure-port={port}",
            f"--advertise-address={host}", "--endpoint-reconciler-type=none", f"--cert-dir={directory}/certificates",
            f"--token-auth-file={directory}/tokens", "--service-cluster-ip-range=10.96.0.0/24", "--service-account-issuer=test",
            f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}",
        ]
        # The server signs its own certificate.
        tls = ssl.create_default_context()
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE

        def get(path):
            with contextlib.closing(http.client.HTTPSConnection(server, context=tls, timeout=30)) as connection:
                connection.request("GET", path, headers={"Authorization": f"Bearer {token}"})
                return json.load(connection.getresponse())

        def is_ready():
            with contextlib.suppress(OSError):
                return get("/api/v1/namespaces/default")["kind"] == "Namespace"

        with running(store, directory / "etcd.log"), running(api, directory / "api.log"):
            eventually(lambda: f"the API server: {(directory / 'api.log').read_text()[-2000:]}", is_ready)
            yield config, get
