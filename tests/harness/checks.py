"""Named checks. A suite prints one line per check, and ends with the totals, which the runner adds up.

A check passes if it returns, and its result is printed as a note. With CI=true, a skipped check fails.
"""

import collections
import os
import random
import shutil
import sys
import time
import traceback
from collections.abc import Callable, Sequence

Check = Callable[..., object]


class Skipped(Exception):
    """The reason why a check cannot run on this machine."""


class Suite:
    def __init__(self, name: str) -> None:
        self.name = name
        self.checks: list[tuple[str, Check]] = []
        self.counts: collections.Counter[str] = collections.Counter()

    def check(self, title: str) -> Callable[[Check], Check]:
        """A decorator that registers a check for `main`."""

        def register(function: Check) -> Check:
            self.checks.append((title, function))
            return function

        return register

    def one(self, title: str, function: Check, *arguments: object) -> bool:
        """Runs a check now, and returns whether it passed."""
        started = time.monotonic()
        try:
            result, note = "PASS", function(*arguments)
        except Skipped as reason:
            result, note = ("FAIL" if os.environ.get("CI") == "true" else "SKIP"), f"skipped: {reason}"
        except Exception:  # One failure must not hide the other checks.
            result, note = "FAIL", traceback.format_exc()
        self.counts[result] += 1
        seconds = time.monotonic() - started
        print(f"{result} {self.name}: {title} ({seconds:.1f} s)" + (f": {note}" if note else ""), flush=True)
        return result == "PASS"

    def tally(self) -> int:
        """Prints the totals, and returns the exit code."""
        counts = self.counts
        print(f"{self.name}: {counts['PASS']} passed, {counts['FAIL']} failed, {counts['SKIP']} skipped", flush=True)
        return 1 if counts["FAIL"] else 0

    def main(self, *arguments: object, only: Sequence[str] | None = None) -> int:
        """Calls the registered checks with `arguments`. The words of `only`, or of the command line, select by title."""
        words = sys.argv[1:] if only is None else only
        for title, function in self.checks:
            if not words or any(word in title for word in words):
                self.one(title, function, *arguments)
        return self.tally()


def expect(condition: object, message: object) -> None:
    if not condition:
        raise AssertionError(message)


def same(found: object, expected: object) -> None:
    if found != expected:
        raise AssertionError(f"expected {expected!r:.2000}, but found {found!r:.2000}")


def contains(text: str, *parts: str) -> None:
    for part in parts:
        expect(part in text, f"{part!r} is not in: {text:.2000}")


def default_seed() -> int:
    """The value of TEST_SEED, which is 1 by default and can be "random"."""
    chosen = os.environ.get("TEST_SEED", "1")
    if chosen == "random":
        chosen = os.environ["TEST_SEED"] = str(random.randrange(1 << 32))
        print(f"TEST_SEED={chosen} repeats this run", flush=True)
    return int(chosen)


def require(program: str) -> str:
    """Returns the path of a program, or skips the check."""
    path = shutil.which(program) or shutil.which(program, path="/usr/sbin")
    if not path:
        raise Skipped(f"`{program}` is missing")
    return path
