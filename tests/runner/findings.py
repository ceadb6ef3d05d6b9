"""Runs the acceptance cases, and repeats those whose broker could not bind its port.

python3 -m tests.runner.findings RUNNER BINARY PATH...

Their runner picks ephemeral ports and releases them before the broker starts, so an outgoing connection can take one first.
"""

import errno
import os
import subprocess
import sys
from pathlib import Path

# The operating system's text, which every message about a port contains.
PORT_TAKEN = os.strerror(errno.EADDRINUSE)
REPETITIONS_MAX = 3


def run(runner: str, binary: str, cases: list[Path]) -> list[str]:
    """The line of each case."""
    done = subprocess.run([sys.executable, runner, binary, *cases], stdout=subprocess.PIPE, text=True)
    lines = [line for line in done.stdout.splitlines() if line.startswith(("right ", "WRONG "))]
    if len(lines) != len(cases):
        raise SystemExit(f"{len(lines)} of {len(cases)} cases have a result:\n{done.stdout}")
    return lines


def main(runner: str, binary: str, *names: str) -> int:
    paths = [case for path in map(Path, names) for case in (sorted(path.glob("*.py")) if path.is_dir() else [path])]
    cases = [path for path in paths if path.name != "run.py"]
    failed = 0
    for case, line in zip(cases, run(runner, binary, cases), strict=True):
        for _ in range(REPETITIONS_MAX):
            if line.startswith("WRONG") and PORT_TAKEN in line:
                (line,) = run(runner, binary, [case])
        print(line)
        failed += line.startswith("WRONG")
    print(f"{len(cases) - failed} passed, {failed} failed")
    return 1 if failed or not cases else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
