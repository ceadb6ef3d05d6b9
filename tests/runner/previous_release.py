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
    Correction("a change of a policy also returns its jobs", "tests/broker/job_policies.py",
               'same(changed, {"type"', 'same({name: changed[name] for name in ("type", "settings")}, {"type"'),
    Correction("`limit` is a setting", "tests/broker/job_policies.py", "'limit' is not a setting", "the job limit '1' does not exist"),
    Correction("an update at an element propagates, as in Camunda", "tests/analysis/offline.py",
               'elementSelector=A, variables={"local": 1})', 'elementSelector=A, variables={"local": 1}, createLocalVariables=True)'),
    Correction("Camunda's clients cannot parse other wait states", "tests/broker/stuck.py",
               '"element-instances/wait-states", **conditions)',
               '"element-instances/wait-states", **{"waitStateType": {"$exists": True}} | conditions)'),
    Correction("Camunda's clients cannot parse other wait states", "tests/broker/camunda_surface.py",
               "waits(processInstanceKey=root)", 'waits(processInstanceKey=root, waitStateType={"$exists": True})'),
    Correction("the variables of polled jobs are logged on request", "tests/records/check.py",
               "Broker(partitions=1, io=io)", 'Broker(partitions=1, io=io, flags=["--log-job-variables"])'),
    Correction("a result variable omits a body that cannot be stored", "tests/broker/rest_connector.py",
               '{"resultVariable": "r"}), "not valid text")', '{"resultExpression": "={r: body}"}), "not valid text")'),
    Correction("a result variable omits a body that cannot be stored", "tests/broker/connector_data.py",
               'for headers in ({"resultVariable": "r"}, ', "for headers in ("),
    Correction("a form is kept until its last task has ended", "tests/broker/clerks.py",
               '"deleted" in ann.post(f"{other}/completion"', '"editable" in ann.post(f"{other}/completion"'),
    Correction("a backup also sends the changed files of the history", "tests/broker/backups.py",
               'first["sentBytes"] / 2,', 'first["bytes"] / 2,'),
    Correction("the OpenAPI document also has the management routes", "tests/broker/bad_rest.py",
               "if method in operations:", 'if method in operations and path.startswith("/v2/"):'),
    Correction("every error has a reason", "tests/broker/jobs.py", '("UNSPECIFIED", job', '("INVALID_STATE", job'),
    Correction("one parser reads all bodies", "tests/sinks/basics.py", '([], "table")', '([], "object")'),
    Correction("job limits are new, and have names", "tests/broker/bad_rest.py",
               "global-task-listeners|job-policies|", "global-task-listeners|job-limits|job-policies|"),
    Correction("a body that is not used needs no parsing", "tests/broker/rest_connector.py",
               '{"url": f"{mock.url}/text", "documentReturnFormat.choice": "JSON"})',
               '{"url": f"{mock.url}/large", "documentReturnFormat.choice": "JSON"}, {"resultExpression": "={id: body.id}"})'),
]

# Scenarios whose outcome was corrected; see tests/records/corrected/README.md. Their current versions are used.
CORRECTED_SCENARIOS = ["listener_again", "messages_for_boundary", "messages_for_gateway", "multi_large", "multi_numbers_sequential"]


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
