"""The workload from which `./package` generates its compiler profile.

python3 -m bench.profile_workload BINARY
"""

import subprocess
import sys
from pathlib import Path

from tests.harness import ROOT, Broker, tidemill

ONE_TASK = ["--duration", "10"]
LOADS = [
    ONE_TASK,
    ["--duration", "15", "--workload", "order"],
    ["--duration", "3", "--worker-mode", "poll"],
    ["--duration", "3", "--mode", "open", "--rate", "50"],
    ["--duration", "5", "--create-only"],
]


def exercise(binary: Path) -> None:
    """Each broker is stopped gracefully, because a process writes its counters when it exits."""
    with Broker(partitions=1, binary=binary) as broker:
        for flags in [["--duration", "3", "--verify-history", broker.http], *LOADS]:
            broker.run("load", *flags)
        broker.run("load", "--duration", "3", "--rest", broker.rest)
        broker.stop()
    # Spilled instances and checkpoints. Without a worker, the load generator reports that no instance has completed.
    with Broker(partitions=1, binary=binary, flags=["--memory", "256M"]) as broker:
        waiting = ["--bpmn", ROOT / "samples/order.bpmn", "--create-only", "--worker-mode", "none", "--concurrency", "512"]
        broker.run("load", *waiting, "--duration", "20", check=False)
        broker.run("load", *ONE_TASK)
        broker.stop()
    tidemill("bench", "order", "--brokers", 3, "--in-flight", 64, "--rates", 50, binary=binary)
    connector = [ROOT / "bench/rest_connector.py", "--binary", binary, "--rounds", "1", "--ratio-min", "0"]
    subprocess.run([sys.executable, *map(str, connector)], check=True, stdout=subprocess.DEVNULL)


if __name__ == "__main__":
    exercise(Path(sys.argv[1]).resolve())
