"""Bad requests, bad bytes, bad clients: each is answered as by Zeebe, and the broker goes on.

  python -m tests.broker.bad_input [--io auto|uring|portable] [rest] [requests] [bytes] [clients]

Starts a broker of two partitions. Some instances wait through it all, new ones are run through in between; in
the end each of them has completed exactly once, also after a restart.
"""

import argparse
import sys

from tests.broker import bad_bytes, bad_clients, bad_requests, bad_rest
from tests.broker.probe import Probe
from tests.harness import Broker, Suite
from tests.harness.rpc import Client


def restart(broker):
    broker.stop()
    broker.start()


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--io", default="auto")
    parser.add_argument("parts", nargs="*", default=["rest", "requests", "bytes", "clients"])
    options = parser.parse_args()
    suite = Suite(f"bad_input {options.io}")
    # Without the flag, the clock's routes refuse a request before they validate it.
    with Broker(io=options.io, flags=["--controlled-clock"]) as broker:
        probe = Probe(broker)
        if "rest" in options.parts:
            bad_rest.add(suite, broker)
            suite.one("the broker serves after bad requests by REST", probe.check)
        if "requests" in options.parts:
            with Client(broker.grpc) as client:
                bad_requests.add(suite, client)
            suite.one("the broker serves after bad requests", probe.check)
        if "bytes" in options.parts:
            bad_bytes.add(suite, broker, probe)
        if "clients" in options.parts:
            bad_clients.add(suite, broker, probe)
        suite.one("a restart after all of it", restart, broker)
        suite.one("the broker serves after the restart", probe.check)
        suite.one("nothing is lost and nothing happened twice", probe.check_nothing_lost)
    return suite.tally()


if __name__ == "__main__":
    sys.exit(main())
