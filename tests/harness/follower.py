"""With TEST_FOLLOWER=1, a standalone `Broker` becomes the third broker of a cluster, and leads no partition.

It restarts once, which hands its partitions over. A preferred zone then keeps the leaders of later topics away from it.
"""

import os
from typing import TYPE_CHECKING

from .checks import expect
from .errors import DISCONNECTED, UNAVAILABLE
from .ports import free_address
from .waiting import eventually, retry

if TYPE_CHECKING:
    from .broker import Broker

THROUGH_FOLLOWER = os.environ.get("TEST_FOLLOWER") == "1"
# Each broker needs its own values of these flags.
ADDRESS_FLAGS = ("--metrics-addr", "--webhook-addr")


class Leaders:
    """The other two brokers. They have the settings of the follower, and restart with it only if those have changed."""

    def __init__(self, follower: Broker, brokers: list[Broker]) -> None:
        self.follower, self.brokers = follower, brokers
        self.settings: object = None
        peers = [free_address() for _ in range(3)]
        for node, broker in enumerate([*brokers, follower]):
            broker.node, broker.partitions = node, follower.partitions or 2
            broker.membership = {
                "--node-id": node, "--cluster-size": 3, "--replication-factor": 3, "--peer-addr": peers[node],
                "--contact-points": ",".join(peers), "--zone": "follower" if broker is follower else "leaders",
                "--document-store": None if "--document-store" in follower.flags else follower.directory / "documents",
                # An election on a busy machine would abort commands, and could make the follower a leader.
                "--election-timeout-ms": 10_000,
            }

    def start(self) -> None:
        """Starts the cluster, and stops the follower again."""
        follower = self.follower
        settings = (list(follower.flags), dict(follower.environment))
        if settings == self.settings:
            return
        self.settings = settings
        for broker in self.brokers:
            if broker.is_running():
                broker.stop()
        for broker in self.brokers:
            pairs = zip([None, *follower.flags], follower.flags)
            broker.flags = [free_address() if flag in ADDRESS_FLAGS else word for flag, word in pairs]
            broker.environment, broker.headers, broker.tls = follower.environment, follower.headers, follower.tls
            broker.launch()
        follower.launch()
        self.wait_until_healthy()
        follower.stop()
        for broker in self.brokers:
            retry(UNAVAILABLE, broker.get, "/health/ready")

    def wait_until_healthy(self) -> None:
        def is_healthy() -> bool:
            return all((broker.health() or {}).get("status") == "UP" for broker in (*self.brokers, self.follower))

        eventually("a healthy cluster", is_healthy, retry_on=DISCONNECTED)

    def settle(self) -> None:
        """Waits until the follower is back. A client without credentials cannot set the preferred zone."""
        follower = self.follower
        self.wait_until_healthy()
        if follower.request("GET", "/cluster").status == 200:
            # The change is refused until the cluster has recorded the zones.
            eventually("the preferred zone", lambda: follower.request("POST", "/cluster/change", {"preferredZones": ["leaders"]}).status < 300)
            expect(follower.node not in follower.leaders().values(), "the follower leads a partition")
