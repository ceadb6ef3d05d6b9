"""The networks of clusters: loopback, or one network namespace per broker, connected by a bridge.

    namespace of broker N: eth0 10.A.B.(N + 2) ── veth ── bridge 10.A.B.1 in the namespace of this process

To cut a link in one direction, the sender gets an unused hardware address for the receiver, so its packets are dropped
silently. Clients are on the bridge, and still reach every broker.

The bridge must not be in the host's namespace: when an address or a link changes there, Chromium cancels its requests, also those
to the loopback interface, and a concurrent test of the console fails. Call `enter_private_network` when the program starts.
"""

import itertools
import os
import random
import shutil
import subprocess
import sys
from collections.abc import Sequence
from typing import Self

from .checks import Skipped, require
from .ports import free_address

UNUSED_HARDWARE_ADDRESS = "02:00:00:00:00:99"
IN_PRIVATE_NETWORK = "TEST_IN_PRIVATE_NETWORK"


class Loopback:
    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    def addresses(self, node: int) -> list[str]:
        """The gRPC, HTTP, REST and peer addresses of a broker."""
        return [free_address() for _ in range(4)]

    def advertised(self, peer: str) -> str:
        """The address at which other brokers reach a peer address."""
        return peer

    def prefix(self, node: int) -> list[str]:
        """The command that executes a program on a broker's host."""
        return []

    def repair(self) -> None:
        """Restores all links."""


def ip(*words: object, check: bool = True) -> None:
    done = subprocess.run([require("ip"), *map(str, words)], capture_output=True, text=True)
    if check and done.returncode:
        raise OSError(f"ip {' '.join(map(str, words))}: {done.stderr.strip()}")


def enter_private_network(setup: str = "ip link set lo up", needs_root: bool = True) -> None:
    """Runs this program again in a new network namespace. Returns only inside it, or if none can be created."""
    is_root = os.geteuid() == 0
    if IN_PRIVATE_NETWORK in os.environ or not shutil.which("unshare") or (needs_root and not is_root):
        return
    shell = ["unshare", "-n" if is_root else "-rn", "sh", "-c"]
    if subprocess.run([*shell, setup]).returncode == 0:
        command = [*shell, f'{setup} && exec "$@"', "sh", sys.executable, *sys.orig_argv[1:]]
        os.execvpe("unshare", command, {**os.environ, IN_PRIVATE_NETWORK: "1"})


class Namespaces(Loopback):
    """Outside of `enter_private_network`, it skips the check."""

    def __init__(self, size: int) -> None:
        self.size = size
        self.cleanups: list[tuple[str, ...]] = []
        self.cuts: set[tuple[int, int]] = set()
        # Concurrent runs need different names and addresses. Interface names are limited to 15 bytes.
        self.tag = f"tm{os.getpid() % 100_000}"
        self.net = f"10.{random.randint(64, 127)}.{random.randint(0, 255)}"
        self.bridge = f"{self.tag}b"

    def __enter__(self) -> Self:
        if IN_PRIVATE_NETWORK not in os.environ:
            raise Skipped("network namespaces need root, `ip`, `unshare` and a call of `enter_private_network`")
        try:
            ip("link", "add", self.bridge, "type", "bridge")
            self.cleanups.append(("link", "del", self.bridge))
            ip("addr", "add", f"{self.net}.1/24", "dev", self.bridge)
            ip("link", "set", self.bridge, "up")
            for node in range(self.size):
                self.add(node)
        except OSError as error:
            self.__exit__()
            raise Skipped(f"network namespaces are not possible: {error}") from None
        return self

    def add(self, node: int) -> None:
        space, veth = f"{self.tag}n{node}", f"{self.tag}v{node}"
        ip("netns", "add", space)
        self.cleanups.append(("netns", "del", space))
        ip("link", "add", veth, "type", "veth", "peer", "name", "eth0", "netns", space)
        self.cleanups.append(("link", "del", veth))
        ip("link", "set", veth, "master", self.bridge, "up")
        ip("-n", space, "addr", "add", f"{self.address(node)}/24", "dev", "eth0")
        ip("-n", space, "link", "set", "eth0", "up")
        ip("-n", space, "link", "set", "lo", "up")

    def __exit__(self, *_: object) -> None:
        while self.cleanups:
            ip(*self.cleanups.pop(), check=False)

    def address(self, node: int) -> str:
        return f"{self.net}.{node + 2}"

    def addresses(self, node: int) -> list[str]:
        return [f"{self.address(node)}:{port}" for port in (26500, 9600, 8080, 26502)]

    def prefix(self, node: int) -> list[str]:
        return ["ip", "netns", "exec", f"{self.tag}n{node}"]

    def cut(self, sender: int, receiver: int) -> None:
        ip("-n", f"{self.tag}n{sender}", "neigh", "replace", self.address(receiver), "lladdr", UNUSED_HARDWARE_ADDRESS,
           "nud", "permanent", "dev", "eth0")
        self.cuts.add((sender, receiver))

    def isolate(self, inside: Sequence[int], outside: Sequence[int], sending: bool = True, receiving: bool = True) -> None:
        """Cuts the links between two groups, in one direction (as seen from inside) or both."""
        for one, other in itertools.product(inside, outside):
            if sending:
                self.cut(one, other)
            if receiving:
                self.cut(other, one)

    def repair(self) -> None:
        for sender, receiver in self.cuts:
            ip("-n", f"{self.tag}n{sender}", "neigh", "del", self.address(receiver), "dev", "eth0", check=False)
        self.cuts.clear()
