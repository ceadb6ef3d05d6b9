"""Runs the acceptance cases, and repeats those whose broker could not bind its port.

python3 -m tests.runner.findings RUNNER BINARY PATH...

Their runner picks ephemeral ports and releases them before the broker starts, so an outgoing connection can take one first.
It also removes `TIDEMILL_*` from the environment, so a case whose preparation relies on an earlier default gets a script in
place of the binary.
"""

import errno
import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

# The operating system's text, which every message about a port contains.
PORT_TAKEN = os.strerror(errno.EADDRINUSE)
REPETITIONS_MAX = 3
# What the shell does before a command, and the cases that need it.
PREPARATIONS = {
    '[ "$1" != start ] || for word; do case $word in file://*) mkdir -p "${word#file://}";; esac; done': (
        "backup_without_hard_links", "broker_restored_again_loses_acknowledged", "idempotency_key_changes_with_restore",
        "no_log_backup_after_restore", "restored_cluster_takes_no_broker", "verify_passes_unrestorable_backup",
    ),
    '[ "$1" != start ] || export TIDEMILL_AUTH=none': ("proxy_plain_http",),
    '[ "$1" != start ] || export TIDEMILL_SECRETS_ENV_PREFIX=SECRET_': (
        "account_id_fails_sent_message", "masking_corrupts_download", "masking_corrupts_webhook_data",
    ),
    "export TIDEMILL_REPLACE_ORIGINAL=true": ("idempotency_key_changes_with_restore",),
}


def run(runner: str, binary: str, cases: list[Path]) -> list[str]:
    """The line of each case."""
    done = subprocess.run([sys.executable, runner, binary, *cases], stdout=subprocess.PIPE, text=True)
    lines = [line for line in done.stdout.splitlines() if line.startswith(("right ", "WRONG "))]
    if len(lines) != len(cases):
        raise SystemExit(f"{len(lines)} of {len(cases)} cases have a result:\n{done.stdout}")
    return lines


def run_prepared(runner: str, binary: str, cases: list[Path]) -> list[str]:
    """The line of each case, after its preparation."""
    lines: dict[Path, str] = {}
    program = shlex.quote(str(Path(binary).resolve()))
    groups: dict[str, list[Path]] = {}
    for case in cases:
        groups.setdefault("\n".join(text for text, names in PREPARATIONS.items() if case.stem in names), []).append(case)
    for preparation, group in groups.items():
        with tempfile.TemporaryDirectory() as directory:
            script = Path(directory, "tidemill")
            script.write_text(f'#!/bin/sh\n{preparation}\nexec {program} "$@"\n')
            script.chmod(0o755)
            lines.update(zip(group, run(runner, str(script) if preparation else binary, group), strict=True))
    return [lines[case] for case in cases]


def main(runner: str, binary: str, *names: str) -> int:
    paths = [case for path in map(Path, names) for case in (sorted(path.glob("*.py")) if path.is_dir() else [path])]
    cases = [path for path in paths if path.name != "run.py"]
    failed = 0
    for case, line in zip(cases, run_prepared(runner, binary, cases), strict=True):
        for _ in range(REPETITIONS_MAX):
            if line.startswith("WRONG") and PORT_TAKEN in line:
                (line,) = run_prepared(runner, binary, [case])
        print(line)
        failed += line.startswith("WRONG")
    print(f"{len(cases) - failed} passed, {failed} failed")
    return 1 if failed or not cases else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
