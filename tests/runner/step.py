"""A step of a test run, and the interpretation of its output."""

import enum
import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
# Corpora and recorded cases that cannot be published with the project. A skip for their absence says "needs ../shared".
SHARED, SHARED_NAME = ROOT.parent / "shared", "../shared"
# The requirement of the steps that check out an earlier release.
GIT_HISTORY = "the full Git history"

# The summary lines of the Python suites, of ../shared's runner and of Rust test programs.
TALLY = re.compile(r"^(?:[^:\n]*: )?(\d+) passed, (\d+) failed(?:, (\d+) skipped)?", re.MULTILINE)
RUST_TALLY = re.compile(r"^test result: \w+\. (\d+) passed; (\d+) failed;()", re.MULTILINE)
SKIP_LINE = re.compile(r"^SKIP (.*)", re.MULTILINE)
# The simulator prints this for each seed that fails.
FAILED_SEED = re.compile(r"^ *again: (.*)", re.MULTILINE)
# A failed check, the exception at the end of a Python traceback, a compiler error, or a panic with its message.
CAUSE = re.compile(r"^(?:FAIL |WRONG |[\w.]*(?:Error|Refused|Expired)\b|error\b|thread .* panicked at .*\n).{0,300}", re.M)
CAUSES_MAX = 4


class Tier(enum.IntEnum):
    """Each tier includes the ones before it."""

    QUICK = 1
    ALL = 2
    RELEASE = 3


@dataclass(frozen=True)
class Step:
    """One command. It passes if it exits with 0 and reports no failure."""

    # `./test NAME` selects the step, and so does any prefix that ends before a slash.
    name: str
    # None for a build or an installation, which runs only when another step depends on it.
    tier: Tier | None
    command: Sequence[str | Path]
    after: Sequence[str] = ()
    # Programs on the PATH, paths, "root" or GIT_HISTORY. If one is missing, the step and its dependents are skipped.
    needs: Sequence[str | Path] = ()
    # The number of cores that it keeps busy on average.
    cores: float = 1.0
    environment: Mapping[str, str] = field(default_factory=dict)
    seconds_max: int = 1800
    # It uses the optimized binary, unless TEST_BINARY selects another one.
    prefers_optimised: bool = False
    # No other step runs at the same time.
    is_exclusive: bool = False
    # Files that a build leaves for later steps. Nothing else may replace them during the run.
    outputs: Sequence[Path] = ()

    def matches(self, prefix: str) -> bool:
        return f"{self.name}/".startswith(f"{prefix.rstrip('/')}/")

    def missing(self) -> list[str]:
        """The requirements that this machine does not meet. A command with a path in SHARED requires that directory."""
        if not SHARED.exists() and any(Path(word).is_relative_to(SHARED) for word in self.command):
            return [SHARED_NAME]
        return [str(need) for need in self.needs if not is_available(need)]


def with_dependencies(steps: Sequence[Step], names: set[str]) -> list[Step]:
    by_name = {step.name: step for step in steps}
    while added := {name for selected in names for name in by_name[selected].after} - names:
        names = names | added
    return [step for step in steps if step.name in names]


def source_names(*directories: str, root: Path = ROOT) -> list[str]:
    """The tracked files, even deleted ones, and the new files that Git does not ignore. The paths are relative to `root`."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", *directories]
    return os.fsdecode(subprocess.check_output(command, cwd=root)).split("\0")[:-1]


def is_available(need: str | Path) -> bool:
    if isinstance(need, Path):
        return need.exists()
    if need == GIT_HISTORY:
        query = ["git", "rev-parse", "--is-shallow-repository"]
        return is_available("git") and subprocess.run(query, cwd=ROOT, capture_output=True).stdout.strip() == b"false"
    return os.geteuid() == 0 if need == "root" else shutil.which(need) is not None


@dataclass
class Result:
    """The counts of a finished step."""

    passed: int = 0
    failed: int = 0
    # One description per skipped test.
    skips: list[str] = field(default_factory=list)
    # Command lines that reproduce the simulator's failures.
    failed_seeds: list[str] = field(default_factory=list)
    # Excerpts from the output of a failed step.
    causes: list[str] = field(default_factory=list)
    # The failed dependency that kept the step from running.
    blocked_by: str | None = None


def result_of(step: Step, exit_code: int, output: str) -> Result:
    """Adds up the tallies in a step's output. A check without a tally counts as one test."""
    tallies = TALLY.findall(output) + RUST_TALLY.findall(output)
    passed, failed, skipped = (sum(int(tally[column] or 0) for tally in tallies) for column in range(3))
    skips = SKIP_LINE.findall(output)
    skips += [f"{step.name}: see its log"] * (skipped - len(skips))
    ran_nothing = bool(tallies) and not (passed or failed or skips)
    if (exit_code != 0 or ran_nothing) and not failed:
        failed = 1
    if not tallies and not failed and not skips and step.tier is not None:
        passed = 1
    if not failed:
        return Result(passed, failed, skips)
    # The last one has the advice of a failed build or installation.
    causes = CAUSE.findall(output)
    del causes[CAUSES_MAX - 1 : -1]
    return Result(passed, failed, skips, FAILED_SEED.findall(output), causes)
