"""Other replicated logs as three processes on loopback: etcd, and NATS JetStream with a flush for each write."""
from __future__ import annotations

import argparse
import json
import pathlib
import subprocess
import urllib.request
from collections.abc import Sequence

import measuring
import programs
from in_turn import Result, System, until

from tests.harness import free_address

NUMBERS = (1, 2, 3)


class ReplicatedLog(System):
    """A cluster of three servers, and the load program that appends to it."""

    # Programs of bench/engines/programs.py.
    needs: Sequence[str] = ()

    def __init__(self, folder: pathlib.Path, options: argparse.Namespace) -> None:
        super().__init__()
        self.options, self.folder = options, folder / self.name
        self.program, self.load_program = (programs.find(name, options.peers) for name in self.needs)
        # Addresses for clients, for the other servers, and for questions about health.
        self.clients_at, self.peers_at, self.health_at = ([free_address() for _ in NUMBERS] for _ in range(3))
        try:
            for number in NUMBERS:
                (self.folder / f"n{number}").mkdir(parents=True)
                with open(self.folder / f"n{number}.log", "wb") as log:
                    command = [str(word) for word in self.command(number)]
                    self.servers.append(subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL))
            until(self.is_ready, f"{self.name} in {self.folder}", self.servers[0])
        except BaseException:
            self.end()
            raise

    def command(self, number: int) -> Sequence[object]:
        raise NotImplementedError

    def is_ready(self) -> bool:
        """Whether every server finds itself healthy, which takes a leader."""
        return all(self.is_healthy(address) for address in self.health_at)

    def is_healthy(self, address: str) -> bool:
        try:
            with urllib.request.urlopen(f"http://{address}/{self.health_path}", timeout=1) as answer:
                return self.health in json.loads(answer.read()).items()
        except (OSError, ValueError):
            return False

    def go_on(self) -> None:
        super().go_on()
        if all(server.poll() is None for server in self.servers):
            until(self.is_ready, self.name)

    def load(self, _mode: str, in_flight: int, warmup: float, seconds: float) -> Result:
        command = [self.load_program, self.name, "-addresses", ",".join(self.clients_at), "-amount", in_flight,
                   "-bytes", self.options.bytes, "-seconds", seconds, "-warmup", warmup]
        return self.accounted(lambda: measuring.measured(self.options, command, attempts=3)[-1])


class Etcd(ReplicatedLog):
    name, needs = "etcd", ("etcd", "load")
    health_path, health = "health", ("health", "true")

    def command(self, number: int) -> Sequence[object]:
        cluster = ",".join(f"n{other}=http://{address}" for other, address in zip(NUMBERS, self.peers_at))
        peer, client, metrics = (f"http://{addresses[number - 1]}" for addresses in
                                 (self.peers_at, self.clients_at, self.health_at))
        return [self.program, "--name", f"n{number}", "--data-dir", self.folder / f"n{number}",
                "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--listen-client-urls", client,
                "--advertise-client-urls", client, "--listen-metrics-urls", metrics, "--initial-cluster", cluster,
                "--quota-backend-bytes", 8 << 30, "--log-level", "error"]


class Nats(ReplicatedLog):
    name, needs = "nats", ("nats-server", "load")
    health_path, health = "healthz", ("status", "ok")

    def command(self, number: int) -> Sequence[object]:
        settings = {
            "server_name": f"n{number}", "listen": self.clients_at[number - 1], "http": self.health_at[number - 1],
            "jetstream": {"store_dir": str(self.folder / f"n{number}"), "sync_interval": "always"},
            "cluster": {"name": "log", "listen": self.peers_at[number - 1],
                        "routes": [f"nats://{address}" for address in self.peers_at]},
        }
        file = self.folder / f"n{number}.conf"
        # Its format includes JSON.
        file.write_text(json.dumps(settings), encoding="utf-8")
        return [self.program, "-c", file]


def available(options: argparse.Namespace) -> list[type[ReplicatedLog]]:
    """Those that are installed; the others are named."""
    found = []
    for kind in (Etcd, Nats):
        missing = [name for name in kind.needs if not programs.find(name, options.peers)]
        if missing:
            print(f"skipped: {kind.name} without {' and '.join(missing)}: see bench/engines/install", flush=True)
        else:
            found.append(kind)
    return found
