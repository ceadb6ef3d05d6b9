"""A Tidemill broker or cluster under `tidemill load`."""
from __future__ import annotations

import os
import pathlib
import socket
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Sequence

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.append(str(ROOT / "tests" / "broker"))
from in_turn import Failed, Result, System, measured, until  # noqa: E402
from ports import free_address  # noqa: E402


def listens(address: str) -> bool:
    host, port = address.rsplit(":", 1)
    try:
        socket.create_connection((host, int(port)), timeout=1).close()
    except OSError:
        return False
    return True


class Loaded(System):
    """Brokers that `tidemill load` can reach at `address`."""

    address: str
    environment: dict[str, str] | None = None

    def under_load(self, tool: str | pathlib.Path, *flags: object) -> Result:
        """The report of the load generator, with the CPU time and memory of the brokers."""
        command = [tool, "load", "--address", self.address, "--json", "--quiet", *flags]
        result = self.accounted(lambda: measured(command, environment=self.environment)[-1])
        return {**result, "started": result["ledger"]["acknowledged"]}


class LoadedBroker(Loaded):
    """A broker with a data directory and ports of its own."""

    def __init__(self, name: str, binary: str | pathlib.Path, folder: pathlib.Path, settings: Sequence[str] = (),
                 scheme: str = "", environment: dict[str, str] | None = None, prefix: Sequence[str] = ()) -> None:
        super().__init__()
        self.name, self.environment = name, environment or {}
        grpc, self.http, self.rest = free_address(), free_address(), free_address()
        self.address = scheme + grpc
        self.data_dir, self.log_path = folder / name, folder / f"{name}.log"
        self.command = [*prefix, binary, "start", "--data-dir", self.data_dir, "--grpc-addr", grpc, "--http-addr", self.http, *settings]
        process = self.launch()
        try:
            until(lambda: listens(grpc), name, process)
        except Failed as failed:
            self.end()
            raise Failed(f"{failed}: {self.log_path.read_text(errors='replace')[-800:]}") from None

    def launch(self) -> subprocess.Popen:
        """Starts its process, for the first time or after the last one has ended."""
        with open(self.log_path, "ab") as log:
            # Release 0.1 has no REST address, and no flag for it.
            process = subprocess.Popen([str(word) for word in self.command], stdout=log, stderr=log, stdin=subprocess.DEVNULL,
                                       env={**os.environ, "TIDEMILL_REST_ADDR": self.rest})
        self.servers = [process]
        return process

    def is_ready(self) -> bool:
        try:
            urllib.request.urlopen(f"http://{self.http}/health/ready", timeout=5).close()
        except OSError:
            return False
        return True


class LoadedCluster(Loaded):
    """One or more brokers, each with a replica of every partition."""

    def __init__(self, name: str, binary: str | pathlib.Path, folder: pathlib.Path, size: int, settings: Sequence[str]) -> None:
        super().__init__()
        self.name, self.binary, self.brokers = name, binary, []
        peers = [free_address() for _ in range(size)]
        try:
            for node, peer in enumerate(peers):
                member = ["--node-id", node, "--cluster-size", size, "--replication-factor", size, "--peer-addr", peer,
                          "--contact-points", ",".join(peers)] if size > 1 else []
                self.brokers.append(LoadedBroker(f"{name}-{node}", binary, folder, [*settings, *member]))
                self.servers += self.brokers[-1].servers
            self.go_on()
        except BaseException:
            self.end()
            raise
        self.address = ",".join(broker.address for broker in self.brokers)
        self.http = ",".join(broker.http for broker in self.brokers)

    def go_on(self) -> None:
        super().go_on()
        for broker in self.brokers:
            until(broker.is_ready, broker.name, broker.servers[0])

    def crash(self, node: int) -> None:
        """Kills a broker and restarts it."""
        self.servers[node].kill()
        self.servers[node].wait()
        self.servers[node] = self.brokers[node].launch()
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
