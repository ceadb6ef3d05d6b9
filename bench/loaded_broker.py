"""A Tidemill broker or cluster under `tidemill load`."""
from __future__ import annotations

import pathlib
import sys
import threading
import time
from collections.abc import Sequence

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path += [str(ROOT), str(ROOT / "bench")]
from in_turn import Failed, Result, System, measured  # noqa: E402

from tests.harness import Broker, Cluster  # noqa: E402

START_SECONDS_MAX = 600


class Loaded(System):
    """Brokers that `tidemill load` can reach at `address`."""

    address: str
    environment: dict[str, str] | None = None

    def wait_until_ready(self, broker: Broker) -> None:
        try:
            broker.wait_until_ready(START_SECONDS_MAX)
        except AssertionError as error:
            self.end()
            raise Failed(f"{self.name}: {error}: {broker.log()[-800:]}") from None

    def under_load(self, tool: str | pathlib.Path, *flags: object) -> Result:
        """The report of the load generator, with the CPU time and memory of the brokers."""
        command = [tool, "load", "--address", self.address, "--output=json", "--quiet", *flags]
        result = self.accounted(lambda: measured(command, environment=self.environment)[-1])
        return {**result, "started": result["ledger"]["acknowledged"]}


class LoadedBroker(Loaded):
    """A standalone broker. `options` are those of `Broker`."""

    def __init__(self, name: str, binary: str | pathlib.Path, folder: pathlib.Path, settings: Sequence[str] = (), **options) -> None:
        super().__init__()
        self.broker = broker = Broker(partitions=None, flags=settings, binary=binary, data_dir=folder / name, **options)
        broker.log_path = folder / f"{name}.log"
        self.name, self.environment = name, broker.client_variables
        self.address = broker.client_environment()["TIDEMILL_ADDRESS"]
        self.http, self.rest, self.data_dir = broker.http, broker.rest, broker.data_dir
        self.launch()
        self.wait_until_ready(broker)

    def launch(self) -> None:
        self.broker.launch()
        self.servers = [self.broker.process]


class LoadedCluster(Loaded):
    """One or more brokers, each with a replica of every partition."""

    def __init__(self, name: str, binary: str | pathlib.Path, folder: pathlib.Path, size: int, settings: Sequence[str]) -> None:
        super().__init__()
        (folder / name).mkdir(exist_ok=True)
        self.name, self.binary = name, binary
        self.brokers = Cluster(size, partitions=None, flags=settings, binary=binary, directory=folder / name).brokers
        try:
            for broker in self.brokers:
                broker.launch()
                self.servers.append(broker.process)
            self.go_on()
        except BaseException:
            self.end()
            raise
        self.address = ",".join(broker.grpc for broker in self.brokers)
        self.http = ",".join(broker.http for broker in self.brokers)

    def go_on(self) -> None:
        super().go_on()
        for broker in self.brokers:
            self.wait_until_ready(broker)

    def crash(self, node: int) -> None:
        """Kills a broker and restarts it."""
        self.brokers[node].kill()
        self.brokers[node].launch()
        self.servers[node] = self.brokers[node].process
        self.go_on()

    def with_verified_history(self, *flags: object) -> Result:
        """Like `under_load`, but the throughput includes the time until every replica has stored the history. The CPU
        time excludes the searches that verify it."""
        samples, done = [(time.monotonic(), self.cpu_seconds())], threading.Event()

        def sample() -> None:
            while not done.wait(0.1):
                samples.append((time.monotonic(), self.cpu_seconds()))

        threading.Thread(target=sample, daemon=True).start()
        try:
            result = self.under_load(self.binary, *flags, "--verify-history", self.http)
        finally:
            done.set()
        if not result["history"]:
            raise Failed("the history is incomplete")
        stored_at = time.monotonic() - result["history"]["verification_s"]
        cpu = next((cpu for at, cpu in samples if at >= stored_at), self.cpu_seconds())
        return {**result, "server_cpu_s": cpu - samples[0][1], "completed_per_s": result["history"]["stored_per_s"]}
