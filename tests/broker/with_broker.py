"""Runs a command beside a fresh broker of two partitions, which the command finds by TIDEMILL_GATEWAY.

  python -m tests.broker.with_broker [--io auto|uring|portable] [--login] COMMAND...

With --login the broker wants TLS and a basic login: the command finds both in TIDEMILL_CA, _USER and _PASSWORD.

Exit code 0 when the command gave 0 and the broker ended in order at SIGTERM.
"""

import argparse
import os
import subprocess
import sys

from tests.harness import Broker


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--io", default="auto")
    parser.add_argument("--login", action="store_true")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    security = {"tls": True, "users": {"ann": "--role admin"}} if options.login else {}
    with Broker(io=options.io, **security) as broker:
        addresses = {"TIDEMILL_GATEWAY": broker.grpc, "TIDEMILL_REST": broker.rest}
        # The command may need the proxies of this machine to install a client.
        done = subprocess.run(options.command, env=os.environ | broker.client_environment() | addresses)
        broker.stop()
    return done.returncode


if __name__ == "__main__":
    sys.exit(main())
