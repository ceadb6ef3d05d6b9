"""Installs and upgrades the chart on Kubernetes' API server. No controller runs, so no pod starts."""

import subprocess
import sys

from tests.harness import ROOT, Suite, contains, expect, require, same, temporary_directory
from tests.packages.api_server import api_server
from tests.packages.chart import CHART
from tests.runner.install import RELEASES

suite = Suite("chart upgrades")


@suite.check("a release of this chart or of 0.4 upgrades in place, and refuses other initial settings")
def upgrades():
    require("helm")
    with api_server() as (config, get), temporary_directory() as directory:

        def run(*words):
            return subprocess.run(["helm", "--kubeconfig", config, *words], capture_output=True, text=True)

        def helm(*words):
            done = run(*words)
            expect(done.returncode == 0, done.stderr)

        def stored(kind, name):
            return get(f"{'/api/v1' if kind == 'secret' else '/apis/apps/v1'}/namespaces/default/{kind}s/{name}")

        archive = subprocess.run(["git", "archive", RELEASES["0.4"], "packaging/chart"], cwd=ROOT, capture_output=True, check=True)
        subprocess.run(["tar", "--extract", "--directory", directory], input=archive.stdout, check=True)
        values = ["--set", "brokers=2,replicationFactor=1"]
        for name, chart in {"tidemill-new": CHART, "tidemill-old": directory / "packaging/chart"}.items():
            helm("install", name, chart, *values)
            before, keys = stored("statefulset", name), stored("secret", f"{name}-peer-tls")["data"]
            for value, initial, other in (("brokers", 2, 3), ("replicationFactor", 1, 2), ("partitions", 3, 30)):
                refused = run("upgrade", name, CHART, *values, "--set", f"{value}={other}")
                contains(refused.stderr, f"{value} must stay {initial}")
            same(stored("statefulset", name), before)
            helm("upgrade", name, CHART, *values, "--set", "pods=3")
            after = stored("statefulset", name)
            same((after["metadata"]["uid"], after["spec"]["replicas"]), (before["metadata"]["uid"], 3))
            same(stored("secret", f"{name}-peer-tls")["data"], keys)


if __name__ == "__main__":
    sys.exit(suite.main())
