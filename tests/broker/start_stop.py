"""Starting, stopping and restarting a broker, and what it says when it cannot.

  python -m tests.broker.start_stop [--io auto|uring|portable] [refused] [restart] [machine] [scarcity] [supervised]
"""

import argparse
import pathlib
import sys
import tempfile

from tests.broker import machine_limits, scarcity, start_refused, stop_restart, supervised
from tests.harness import Suite


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--io", default="auto")
    parser.add_argument("parts", nargs="*", default=["refused", "restart", "machine", "scarcity", "supervised"])
    options = parser.parse_args()
    suite = Suite(f"start_stop {options.io}")
    if "refused" in options.parts:
        start_refused.add(suite)
    if "restart" in options.parts:
        stop_restart.add(suite, options.io)
    if "machine" in options.parts:
        machine_limits.add(suite, options.io)
    if "scarcity" in options.parts:
        with tempfile.TemporaryDirectory(prefix="tidemill-scarce-") as folder:
            scarcity.add(suite, options.io, pathlib.Path(folder))
    if "supervised" in options.parts:
        supervised.add(suite)
    return suite.tally()


if __name__ == "__main__":
    sys.exit(main())
