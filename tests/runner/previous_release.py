"""Runs suites of the previous release against the current binary, with that release's own runner and clients.

python3 -m tests.runner.previous_release BINARY STEP...
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

from .install import RELEASES
from .installers import check_out


class Correction(NamedTuple):
    """An intended change of behaviour, as the edit that one of the previous release's tests needs."""

    reason: str
    path: str
    old: str
    new: str


CORRECTIONS: list[Correction] = [
    Correction("2.16.1 has no wheel for Python 3.15", "tests/tools/suites/requirements.txt", "kafka==2.16.1", "kafka==2.16.2"),
    Correction("P-521 keys are supported", "tests/broker/protocols.py", "ec_paramgen_curve:P-521", "ec_paramgen_curve:secp256k1"),
]

# Scenarios whose outcome was corrected; see tests/records/corrected/README.md. Their current versions are used.
CORRECTED_SCENARIOS: list[str] = []


def main(binary: str, *steps: str) -> int:
    with tempfile.TemporaryDirectory(prefix="tidemill-previous-") as directory:
        source = Path(directory)
        check_out(list(RELEASES.values())[-1], source)
        for reason, path, old, new in CORRECTIONS:
            text = (source / path).read_text()
            assert text.count(old) == 1, f"the correction does not apply to {path}: {reason}"
            (source / path).write_text(text.replace(old, new))
        scenarios = [path for name in CORRECTED_SCENARIOS for path in (f"scenarios/{name}.json", f"corrected/{name}.jsonl")]
        # The normalisation leaves out the records and fields that were added, and the comparison the empty polls.
        for path in [*scenarios, "normalise.py", "compare.py"]:
            shutil.copy(Path(__file__).parents[1] / "records" / path, source / "tests" / "records" / path)
        # The current binary takes the place of that release's development build.
        (source / "build").write_text("#!/bin/sh\n")
        (source / "target" / "debug").mkdir(parents=True)
        (source / "target" / "debug" / "tidemill").symlink_to(Path(binary).resolve())
        settings = {"CARGO_TARGET_DIR": str(source / "target")}
        return subprocess.run([source / "test", *steps], cwd=source, env=os.environ | settings).returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
