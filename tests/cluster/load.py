"""`tidemill load` in the background, with a check that the results of its clients are linearizable."""

import json
import time

from tests.harness import LAB, eventually, tidemill


class Load:
    def __init__(self, cluster, seconds, brokers=None, rate=None, prefix=()):
        """`prefix` is a command that executes the load generator."""
        stamp, brokers = time.monotonic_ns(), brokers or cluster.brokers
        self.ledger, self.history = cluster.directory / f"ledger-{stamp}", cluster.directory / f"history-{stamp}"
        self.client = cluster.brokers[0]
        pace = ["--concurrency", 16] if rate is None else ["--concurrency", 512, "--mode", "open", "--rate", rate]
        # With short timeouts, the work of a failed broker is resumed during the run.
        self.process = self.client.spawn(
            "load", "--address", ",".join(broker.grpc for broker in brokers), "--duration", seconds, "--warmup", 1, *pace,
            "--connections", len(brokers), "--workers", len(brokers), "--job-timeout", 5, "--request-timeout", 10,
            "--output=json", "--quiet", "--ledger", self.ledger, "--history", self.history, prefix=prefix)

    def wait_until_started(self):
        """Waits until the process is deployed and requests are recorded."""
        eventually("the load", lambda: self.process.poll() is not None or self.history.exists() and self.history.stat().st_size)

    def finish(self):
        """Waits for the end. Returns the report, and the keys of the acknowledged instances and jobs."""
        output, errors = self.process.communicate(timeout=600)
        report = output.strip() and json.loads(output)["data"]
        assert report, f"the load generator printed no report: {output}{errors}"
        keys = read_ledger(self.ledger)
        assert keys["instance"], f"no instance was acknowledged: {report}"
        tidemill("sim", "--check-history", self.history, "--jobs-end-by-completion", binary=LAB)
        return report, keys


def read_ledger(*paths):
    keys = {"instance": set(), "job": set()}
    for path in paths:
        for kind, key in map(str.split, path.read_text().splitlines()):
            keys[kind].add(int(key))
    return keys
