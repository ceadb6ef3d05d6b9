"""Network namespaces in zones that are far apart.

Packets between zones are routed through TUN devices and a thread that delays them, because many kernels lack netem.
Brokers of one zone, and the clients, use the bridge without a delay.
"""

import collections
import contextlib
import fcntl
import os
import select
import socket
import struct
import threading
import time

from tests.harness import Skipped
from tests.harness.networks import Namespaces, ip

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
MTU = 9000
PACKETS_IN_FLIGHT_MAX = 10_000


class ZonedNamespaces(Namespaces):
    """`zones` has the zone of each broker. The delay applies in each direction."""

    def __init__(self, zones, delay_seconds):
        super().__init__(len(zones))
        self.zones, self.delay_seconds = zones, delay_seconds
        # Packets from and to this zone are dropped.
        self.disconnected = None
        self.devices, self.delayed_count = [], 0
        self.stopping, self.thread = threading.Event(), threading.Thread(target=self.relay, daemon=True)

    def __enter__(self):
        if not os.path.exists("/dev/net/tun"):
            raise Skipped("delays between zones need /dev/net/tun")
        super().__enter__()
        self.thread.start()
        return self

    def add(self, node):
        super().add(node)
        space, name = f"{self.tag}n{node}", f"{self.tag}t{node}"
        self.devices.append(os.open("/dev/net/tun", os.O_RDWR))
        fcntl.ioctl(self.devices[node], TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
        ip("link", "set", name, "netns", space)
        ip("-n", space, "link", "set", name, "mtu", MTU, "up")
        for other, zone in enumerate(self.zones):
            if zone != self.zones[node]:
                ip("-n", space, "route", "add", self.address(other), "dev", name, "src", self.address(node))

    def relay(self):
        nodes = {socket.inet_aton(self.address(node)): node for node in range(self.size)}
        in_flight = collections.deque(maxlen=PACKETS_IN_FLIGHT_MAX)
        while not self.stopping.is_set():
            timeout = max(0, in_flight[0][0] - time.monotonic()) if in_flight else 0.1
            for device in select.select(self.devices, [], [], timeout)[0]:
                packet = os.read(device, MTU)
                sender, receiver = self.devices.index(device), nodes.get(packet[16:20])
                if receiver is not None and self.disconnected not in (self.zones[sender], self.zones[receiver]):
                    in_flight.append((time.monotonic() + self.delay_seconds, receiver, packet))
            while in_flight and in_flight[0][0] <= time.monotonic():
                _, receiver, packet = in_flight.popleft()
                self.delayed_count += 1
                # TCP repeats a packet that the kernel refuses.
                with contextlib.suppress(OSError):
                    os.write(self.devices[receiver], packet)

    def __exit__(self, *_):
        self.stopping.set()
        if self.thread.is_alive():
            self.thread.join()
        while self.devices:
            os.close(self.devices.pop())
        super().__exit__()
