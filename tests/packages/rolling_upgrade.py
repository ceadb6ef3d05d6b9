"""Upgrades a cluster as Kubernetes does with the chart's StatefulSet: the last broker first, each one when the one before
is ready. Clients work all the time; nothing that they were told may be lost or happen twice.

  python -m tests.packages.rolling_upgrade [--before OLD/tidemill]

Needs root and `ip`, for a network of its own.
"""

import argparse
import pathlib
import random
import signal
import subprocess
import sys
import types

from tests.cluster.load import Load
from tests.cluster.records import ExactlyOnce
from tests.harness import TIDEMILL, Authority, Cluster, Suite, same
from tests.packages import chart
from tests.packages.pods import SEARCH, WITH_NAMES, NameServer, Network, Pod


class StatefulSet(Cluster):
    """What the chart makes with its defaults, as far as brokers and their clients see it."""

    def create_brokers(self, options):
        folder, network = self.directory, self.network
        documents = chart.rendered()
        (self.stateful_set,) = (it for it in documents if it["kind"] == "StatefulSet")
        (settings,) = (it for it in documents if it["kind"] == "ConfigMap")
        (self.job,) = (it for it in documents if it["kind"] == "Job")
        services = {it["metadata"]["name"]: it["spec"] for it in documents if it["kind"] == "Service"}
        self.set_name = self.stateful_set["spec"]["serviceName"]
        (self.service_name,) = services.keys() - {self.set_name}
        # Brokers have to find each other before they are ready.
        assert services[self.set_name]["publishNotReadyAddresses"], services
        self.resolver = folder / "resolv.conf"
        self.resolver.write_text(f"nameserver {network.net}.1\nsearch {SEARCH}\noptions ndots:5\n")
        # The stored rendering omits the generated keys.
        authority = Authority(folder, "authority")
        (folder / "peer-tls").mkdir()
        files = authority.peer_flags()[1::2]
        for name, path in zip(("tls.crt", "tls.key", "ca.crt"), files, strict=True):
            (folder / "peer-tls" / name).write_bytes(pathlib.Path(path).read_bytes())
        same(self.stateful_set["spec"]["replicas"], self.size)
        self.partitions = int(settings["data"]["tidemill.toml"].split("partitions = ")[1].split()[0])
        return [Pod(network, node, self.stateful_set, settings, folder) for node in range(self.size)]

    def look_up(self, host):
        """Each pod has a name; that of the service stands for any one that is ready."""
        if host == self.service_name:
            ready = [pod for pod in self.brokers if not pod.is_leaving and pod.passes("readinessProbe")]
            return [self.network.address(random.choice(ready).node)] if ready else []
        return [self.network.address(pod.node) for pod in self.brokers if host == f"{pod.name}.{self.set_name}"]

    def bootstrap(self, prefix):
        """Runs the command of the chart's job."""
        (container,) = self.job["spec"]["template"]["spec"]["containers"]
        words = [word.replace("/etc/tidemill", str(self.directory)) for word in container["args"]]
        subprocess.run([*prefix, TIDEMILL, *words], check=True, timeout=120, stdout=subprocess.DEVNULL)

    def upgrade(self, binary):
        for pod in reversed(self.brokers):
            pod.stop()
            pod.binary = binary
            pod.start()


def run(options):
    """The clients connect to the service, as the notes of the chart say."""
    size = 3
    with StatefulSet(size, network=Network(size), start=False) as cluster:
        names = NameServer(f"{cluster.network.net}.1", cluster.look_up)
        try:
            prefix = ["unshare", "--mount", "/bin/sh", "-euc", WITH_NAMES, "-", str(cluster.resolver)]
            for pod in cluster.brokers:
                if options.before:
                    # Earlier releases bootstrap by themselves, and do not know the setting.
                    settings = pod.root / "etc/tidemill/tidemill.toml"
                    settings.write_text(settings.read_text().replace("await-bootstrap = true", ""))
                pod.binary = options.before or TIDEMILL
                pod.launch()
            if not options.before:
                cluster.bootstrap(prefix)
            for pod in cluster.brokers:
                pod.wait_until_ready()
            service = types.SimpleNamespace(grpc=f"{cluster.service_name}:26500")
            load = Load(cluster, 3600, brokers=[service] * size, prefix=prefix)
            load.wait_until_started()
            cluster.upgrade(TIDEMILL)
            load.process.send_signal(signal.SIGINT)
            report, keys = load.finish()
            ledger = report["ledger"]
            assert ledger["exactly_once"], ledger
            once = ExactlyOnce(cluster)
            once.add_acknowledged(keys)
            return f"{size} brokers replaced; {once.check()}; {sum(ledger['errors'].values())} errors told"
        finally:
            names.shutdown()
            names.server_close()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--before", help="the binary to come from [default: the same]")
    # What was started ends in any case.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    suite = Suite("chart")
    suite.one("rolling upgrade", run, parser.parse_args())
    sys.exit(suite.tally())
