"""Runs a tier of tests, some steps, or the tests of one crate.

  ./test                  one build, all crates' tests with few seeds, and a real client against a real broker
  ./test all              adds linters, all clients, the browser, clusters, the simulator, loom and compatibility
  ./test release          adds slow steps, fuzzing, the optimised build, packages and upgrades from earlier releases
  ./test ci               `all`, and the share of `release` that the current commit selects
  ./test STEP...          these steps, or those that start with "STEP/"; `./test release --list` prints all names
  ./test -p CRATE [NAME]  the tests of one crate (engine, gateway, cli, ...) whose names contain NAME

A step that needs something this machine lacks is skipped and listed. With CI=true, a skip is a failure,
unless the optional test data in ../shared is absent. The logs are in target/test-logs.
"""

import argparse
import os
import shutil
import signal
import sys
from collections.abc import Mapping, Sequence

from . import cargo, rotation
from .install import PROGRAM_DIRECTORIES
from .scheduler import Scheduler
from .step import SHARED, SHARED_NAME, TARGET, Result, Step, Tier, with_dependencies
from .steps import all_steps, optimised

TIERS = {tier.name.lower(): tier for tier in Tier}


def matching(steps: Sequence[Step], words: Sequence[str]) -> set[str]:
    """The names of the steps that tiers, names and prefixes select."""
    names: set[str] = set()
    for word in words:
        if word in TIERS:
            found = [step for step in steps if step.tier is not None and step.tier <= TIERS[word]]
        else:
            found = [step for step in steps if f"{step.name}/".startswith(f"{word}/")]
        if not found:
            sys.exit(f"test: no tier or step is called {word}; see ./test release --list")
        names.update(step.name for step in found)
    return names


def summarize(results: Mapping[str, Result], checks: set[str], is_ci: bool, has_shared: bool) -> int:
    """Prints the skips, the failures, the totals and finally the failed seeds. Returns the exit code."""
    skips = [skip for name, result in results.items() if name in checks for skip in result.skips]
    passed = sum(result.passed for result in results.values())
    failed = sum(result.failed for result in results.values())
    forbidden = [skip for skip in skips if is_ci and (has_shared or f": needs {SHARED_NAME}" not in skip)]
    print()
    for skip in skips:
        print(f"{'FAIL (skipped in CI)' if skip in forbidden else 'SKIP'} {skip}")
    for name, result in results.items():
        if result.failed:
            print(f"FAIL {name}", *result.causes, sep="\n    ")
    failed, skipped = failed + len(forbidden), len(skips) - len(forbidden)
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    if seeds := [seed for result in results.values() for seed in result.failed_seeds]:
        print("\nThe simulator found a fault. Fix it, and add its line to tests/seeds:", *seeds, sep="\n")
    return 1 if failed else 0


def main() -> int:
    parser = argparse.ArgumentParser("./test", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("selection", nargs="*", default=["quick"], metavar="TIER|STEP")
    parser.add_argument("--except", dest="excluded", nargs="+", default=[], metavar="TIER|STEP", help="omit these")
    parser.add_argument("--rotation", type=int, metavar="N", help="for `ci`: select the share by N instead of the commit")
    parser.add_argument("--list", action="store_true", help="print the selected steps instead of running them")
    parser.add_argument("--verbose", action="store_true", help="also print the output of steps that pass")
    parser.add_argument("-p", dest="crate", nargs=argparse.REMAINDER, help="CRATE [--lib | --test TARGET] [NAME]")
    options = parser.parse_args(["--help"] if sys.argv[1:] == ["help"] else None)
    if not shutil.which("cargo"):
        sys.exit("test: cargo is missing; install Rust first (rustup.rs)")
    if options.crate is not None:
        return cargo.test_one_crate(options.crate)

    steps = all_steps()
    checks = matching(steps, ["all" if word == "ci" else word for word in options.selection])
    if "ci" in options.selection:
        number = rotation.number_of_commit() if options.rotation is None else options.rotation
        share = rotation.runnable(steps, rotation.select(steps, number))
        print(f"./test ci --rotation {number} adds: {' '.join(share)}", flush=True)
        checks |= set(share)
        os.environ.setdefault("FUZZ_SEED", str(number))
    elif "TEST_BINARY" not in os.environ:
        steps = [optimised(step) if step.prefers_optimised else step for step in steps]
    checks -= matching(steps, options.excluded)
    if options.list:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
        for step in steps:
            if step.name in checks and step.tier is not None:
                print(f"{step.tier.name.lower():8} {step.name}")
        return 0
    os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
    (TARGET / "tools").mkdir(parents=True, exist_ok=True)
    os.environ["PATH"] = os.pathsep.join([os.environ["PATH"], *map(str, PROGRAM_DIRECTORIES)])
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    scheduler = Scheduler(TARGET / "test-logs", len(os.sched_getaffinity(0)), options.verbose)
    results = scheduler.run(with_dependencies(steps, checks))
    return summarize(results, checks, os.environ.get("CI") == "true", SHARED.exists())
