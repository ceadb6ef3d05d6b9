"""Runs a tier of tests, some steps, or the tests of one crate.

  ./test                  one build, all crates' tests with few seeds, and a real client against a real broker
  ./test all              adds linters, all clients, clusters, crashes, the simulator and compatibility; CI runs this
  ./test release          adds slow steps, the browser, fuzzing, the optimized build, packages and upgrades from earlier releases
  ./test STEP...          these steps, or those that start with "STEP/"; `./test release --list` prints all names
  ./test -p CRATE [NAME]  the tests of one crate (engine, gateway, cli, ...) whose names contain NAME

`./test release` omits the steps that have already passed for the current files, so it continues after an interruption.

A step that needs something this machine lacks is skipped and listed. With CI=true, a skip is a failure,
unless the optional test data in ../shared is absent. The logs are in target/test-logs.
"""

import argparse
import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence

from . import cargo, compiled
from .install import TOOLS
from .progress import Progress
from .scheduler import Scheduler
from .step import ROOT, SHARED, SHARED_NAME, TARGET, Result, Step, Tier, with_dependencies
from .steps import all_steps, optimised

TIERS = {tier.name.lower(): tier for tier in Tier} | {"ci": Tier.ALL}
# Suites find these programs on the PATH.
PROGRAM_DIRECTORIES = [TOOLS / name / "bin" for name in ("helm", "etcd", "kubernetes", "promtool")]


def matching(steps: Sequence[Step], words: Sequence[str]) -> set[str]:
    """The names of the steps that tiers, names and prefixes select."""
    names: set[str] = set()
    for word in words:
        if word in TIERS:
            found = [step for step in steps if step.tier is not None and step.tier <= TIERS[word]]
        else:
            found = [step for step in steps if step.matches(word)]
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
        if result.failed and not result.blocked_by:
            blocked = sum(other.blocked_by == name for other in results.values())
            print(f"FAIL {name}" + (f" (dependent steps that did not run: {blocked})" if blocked else ""), *result.causes, sep="\n    ")
    failed, skipped = failed + len(forbidden), len(skips) - len(forbidden)
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    if seeds := [seed for result in results.values() for seed in result.failed_seeds]:
        print("\nThe simulator found a fault. Fix it, and add its line to tests/seeds:", *seeds, sep="\n")
    return 1 if failed else 0


def earlier_results(progress: Progress, checks: Sequence[Step]) -> dict[str, Result]:
    results = {step.name: result for step in checks if (result := progress.passed(step))}
    if not progress.is_enabled():
        print("Git cannot list the files of this directory, so this run cannot be resumed.", flush=True)
    elif results:
        print(f"{len(results)} of {len(checks)} steps have already passed for these files. --restart runs them again.", flush=True)
    return results


def main(steps: Sequence[Step]) -> int:
    parser = argparse.ArgumentParser("./test", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("selection", nargs="*", default=["quick"], metavar="TIER|STEP")
    parser.add_argument("--except", dest="excluded", nargs="+", default=[], metavar="TIER|STEP", help="omit these")
    parser.add_argument("--resume", action="store_true", help="omit the steps that have passed, as `release` always does")
    parser.add_argument("--restart", action="store_true", help="forget that the selected steps have passed")
    parser.add_argument("--cache-dependencies", action="store_true", help="keep compiled dependencies in the user's cache")
    parser.add_argument("--list", action="store_true", help="print the selected steps instead of running them")
    parser.add_argument("--verbose", action="store_true", help="also print the output of steps that pass")
    is_for_crate = sys.argv[1:2] == ["-p"]
    options = parser.parse_intermixed_args([] if is_for_crate else ["--help"] if sys.argv[1:] == ["help"] else None)
    if not options.list and subprocess.run([ROOT / "build", "fetch"]).returncode:
        return 1
    # Installers may need a proxy, but clients must reach the brokers directly.
    direct = [os.environ.get("no_proxy") or os.environ.get("NO_PROXY"), "127.0.0.1", "localhost"]
    os.environ["no_proxy"] = os.environ["NO_PROXY"] = "*" if "*" in direct else ",".join(filter(None, direct))
    if is_for_crate:
        return cargo.test_one_crate(sys.argv[2:])

    if "TEST_BINARY" not in os.environ:
        steps = [optimised(step) if step.prefers_optimised else step for step in steps]
    names = matching(steps, options.selection) - matching(steps, options.excluded)
    if not names:
        sys.exit("test: --except leaves no step to run")
    checks = [step for step in steps if step.name in names]
    progress = Progress(TARGET / "test-progress", ROOT, SHARED)
    if options.list:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
        for step in checks:
            print(f"{step.tier.name.lower() if step.tier else 'setup':8} {step.name}{' (passed)' if progress.passed(step) else ''}")
        return 0
    if options.restart:
        for step in checks:
            progress.forget(step)
    resumes = options.resume or "release" in options.selection
    results = earlier_results(progress, checks) if resumes else {}
    os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
    os.environ["PATH"] = os.pathsep.join([*map(str, PROGRAM_DIRECTORIES), os.environ["PATH"]])
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, lambda received, _: sys.exit(128 + received))
    scheduler = Scheduler(TARGET / "test-logs", len(os.sched_getaffinity(0)), options.verbose, progress.record)
    if options.cache_dependencies:
        compiled.restore(ROOT, TARGET)
    # A step that has passed runs again if a remaining one depends on it, because that one may read its output.
    results |= scheduler.run(with_dependencies(steps, names - results.keys()))
    if resumes and progress.changed:
        results["unchanged files"] = Result(failed=1, causes=[f"{progress.changed} changed during this run. Run the command again."])
    # A corrupt dependency may be the cause of a failed build.
    if options.cache_dependencies and not any(result.failed for name, result in results.items() if name.startswith("build")):
        compiled.save(ROOT, TARGET)
    return summarize(results, names, os.environ.get("CI") == "true", SHARED.exists())


if __name__ == "__main__":
    sys.exit(main(all_steps()))
