"""The Helm chart: what helm makes of it, and whether Kubernetes takes that with all switches on. See `validate_chart`."""

import pathlib
import subprocess
import sys
import tempfile

import yaml

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
CHART = ROOT / "packaging" / "chart"
HELM = "helm.sh/helm/v3/cmd/helm@v3.22.2"
# The oldest and the newest that people may have.
KUBERNETES = ["1.28", "1.37"]
SWITCHES = {
    "defaults": {},
    "logins and TLS": {
        "tls": {"secret": "tls"}, "peerTls": {"secret": "peers"}, "users": {"secret": "users"}, "backupKey": {"secret": "key"},
        "env": [{"name": "TIDEMILL_TOKEN", "valueFrom": {"secretKeyRef": {"name": "token", "key": "token"}}}],
    },
    "backups": {
        "serviceAccount": {"create": True, "annotations": {"eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/backups"}},
        "service": {"sessionAffinity": "ClientIP", "annotations": {"a": "b"}},
        "extraVolumes": [{"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}}],
        "extraVolumeMounts": [{"name": "backups", "mountPath": "/mnt/backups"}],
    },
    "open": {"settings": {"auth": "none", "peer-tls": False}},
    "restore": {
        "restore": {"backup": "7", "to": "latest", "copy": 2}, "settings": {"backup-store": "s3://backups/prod"},
        "users": {"secret": "users"}, "backupKey": {"secret": "key"},
    },
    "metrics": {"metrics": {"serviceMonitor": True, "alerts": True, "labels": {"release": "prometheus"}}},
    "a place of their own": {
        "brokers": 5, "partitions": 8, "settings": {"history": "full", "history-bytes": 20_000_000_000},
        "volume": {"size": "100Gi", "storageClass": "local"}, "image": {"pullSecrets": [{"name": "registry"}]},
        "nodeSelector": {"disk": "fast"}, "tolerations": [{"key": "brokers", "operator": "Exists"}],
    },
    "sinks, webhooks and ingresses": {
        "users": {"secret": "users"}, "envFrom": [{"secretRef": {"name": "sinks"}, "prefix": "SINK_"}],
        "settings": {"sinks": {"events": {"type": "kafka", "url": "kafka:9092", "password": {"env": "SINK_PASSWORD"}}}},
        "webhooks": {"enabled": True, "service": {"type": "LoadBalancer", "port": 80, "annotations": {"a": 1}}},
        "ingress": {
            "http": {"enabled": True, "host": "flows.example", "className": "proxy", "tlsSecret": "flows"},
            "grpc": {"enabled": True, "host": "grpc.example", "externalTls": True, "annotations": {"protocol": "GRPC"}},
            "webhooks": {"enabled": True, "host": "hooks.example", "tlsSecret": "hooks"},
        },
        "podLabels": {"azure.workload.identity/use": True}, "podAnnotations": {"limit": 1_000_000},
        "podSecurityContext": {"runAsUser": 2000, "supplementalGroups": [3000]},
    },
    "separate connectors": {
        "platformAssignsUser": True, "webhooks": {"enabled": True}, "metrics": {"serviceMonitor": True},
        "ingress": {"webhooks": {"enabled": True, "host": "hooks.example", "tlsSecret": "hooks"}},
        "connectors": {
            "enabled": True, "settings": {"connector-allow": ["api.example.com", "*.example.org"]},
            "env": [{"name": "TIDEMILL_USER", "value": "connectors"}], "envFrom": [{"secretRef": {"name": "login"}}],
            "serviceAccount": {"create": True, "annotations": {"azure.workload.identity/client-id": "id"}},
            "extraVolumes": [{"name": "secrets", "secret": {"secretName": "secrets"}}],
            "extraVolumeMounts": [{"name": "secrets", "mountPath": "/etc/tidemill/secrets"}],
            "podLabels": {"azure.workload.identity/use": True}, "podAnnotations": {"a": "b"},
            "nodeSelector": {"network": "outside"}, "tolerations": [{"key": "outside", "operator": "Exists"}],
        },
    },
}


def documents(text: str) -> list[dict]:
    return [document for document in yaml.safe_load_all(text) if document]


def run(*command) -> str:
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True)
    if done.returncode:
        sys.exit(f"{' '.join(map(str, command))} failed: {done.stdout}{done.stderr}")
    return done.stdout


def render(helm: str, chart: pathlib.Path, values: dict) -> str:
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        yaml.safe_dump(values, file)
        file.flush()
        return run(helm, "template", "tidemill", chart, "--values", file.name, "--kube-version", KUBERNETES[0])


def main():
    """Checks the chart as ./package packs it."""
    sys.path.insert(0, str(ROOT / "packaging"))
    import kubernetes_validate
    from release import chart
    from release.facts import Release

    with tempfile.TemporaryDirectory() as folder:
        release = Release.of(ROOT, pathlib.Path(folder))
        helm = release.tool("helm", HELM)
        release.begin()
        chart.make(release)
        (packed,) = release.out.glob("*.tgz")
        print(run(helm, "lint", "--strict", packed).strip())
        for name, values in SWITCHES.items():
            made = documents(render(helm, packed, values))
            # Objects of the Prometheus operator have no schema there.
            known = [it for it in made if not it["apiVersion"].startswith("monitoring.coreos.com/")]
            for document in known:
                for version in KUBERNETES:
                    kubernetes_validate.validate(document, version, strict=True)
            print(f"{name}: {len(known)} of {len(made)} objects are valid in Kubernetes {' and '.join(KUBERNETES)}")


if __name__ == "__main__":
    main()
