"""Checks that the test runner reports every kind of failure."""

import contextlib
import io
import pathlib
import sys
import tempfile

from tests.harness import Suite, expect
from tests.runner.main import matching, summarize
from tests.runner.scheduler import Scheduler
from tests.runner.step import Step, Tier, with_dependencies
from tests.runner.steps import all_steps

suite = Suite("runner")


def shell(script, name="step", **fields):
    return Step(name, Tier.QUICK, ["sh", "-c", script], **fields)


def run(*steps, is_ci=False, has_shared=True):
    """The exit code and the output lines of a run."""
    output = io.StringIO()
    with tempfile.TemporaryDirectory() as logs, contextlib.redirect_stdout(output):
        results = Scheduler(pathlib.Path(logs), cores=2).run(steps)
        code = summarize(results, {step.name for step in steps}, is_ci, has_shared)
    return code, output.getvalue().splitlines()


def check(steps, code, totals, is_ci=False, has_shared=True):
    found, lines = run(*steps, is_ci=is_ci, has_shared=has_shared)
    expect((found, lines[-1]) == (code, totals), repr((found, lines)))


@suite.check("tallies are added up")
def tallies():
    rust = shell("echo 'test result: ok. 4 passed; 0 failed; 1 ignored'", "rust")
    check(
        [shell("echo 'a: 2 passed, 0 failed, 0 skipped'"), rust, shell("true", "plain")],
        0,
        "7 passed, 0 failed, 0 skipped",
    )


@suite.check("an exit code, a tally, an empty run, a timeout and a missing script each fail the run")
def failures():
    check([shell("echo 'a: 2 passed, 0 failed, 0 skipped'; exit 3")], 1, "2 passed, 1 failed, 0 skipped")
    check([shell("echo 'a: 2 passed, 5 failed, 0 skipped'")], 1, "2 passed, 5 failed, 0 skipped")
    check([shell("echo 'test result: ok. 0 passed; 0 failed;'")], 1, "0 passed, 1 failed, 0 skipped")
    check([shell("sleep 600", seconds_max=0)], 1, "0 passed, 1 failed, 0 skipped")
    check([Step("step", Tier.QUICK, ["tests/no-such-script"])], 1, "0 passed, 1 failed, 0 skipped")


@suite.check("the summary repeats the cause of each failure")
def causes():
    _, lines = run(shell("echo 'PASS a: one'; echo 'FAIL a: two'; echo '  File x'; echo 'KeyError: 7'; exit 1"))
    expect(lines[-4:-1] == ["FAIL step", "    FAIL a: two", "    KeyError: 7"], lines)


@suite.check("a step does not run after its dependency has failed")
def dependencies():
    check([shell("true", after=["first"]), shell("false", "first")], 1, "0 passed, 2 failed, 0 skipped")


@suite.check("skips are counted, and fail the run in CI")
def skips():
    steps = [
        shell("false", "tool", needs=["no-such-program"]),
        shell("false", "dependent", after=["tool"]),
        shell("echo 'SKIP a test: no corpus'; echo 'test result: ok. 1 passed; 0 failed;'", "rust"),
        shell("echo 'a: 1 passed, 0 failed, 2 skipped'"),
    ]
    check(steps, 0, "2 passed, 0 failed, 5 skipped")
    check(steps, 1, "2 passed, 5 failed, 0 skipped", is_ci=True)


@suite.check("CI accepts a skip for the optional test data only if that data is absent")
def optional_data():
    corpus = shell("echo 'SKIP a test: needs ../shared/conformance'")
    check([corpus], 0, "0 passed, 0 failed, 1 skipped", is_ci=True, has_shared=False)
    check([corpus], 1, "0 passed, 1 failed, 0 skipped", is_ci=True)
    check([shell("true", needs=["no-such-program"])], 1, "0 passed, 1 failed, 0 skipped", is_ci=True, has_shared=False)


@suite.check("`all` has the crash tests and the stored data, and no random seed")
def gate():
    steps = all_steps()
    names = matching(steps, ["all"])
    expect(matching(steps, ["kills", "crash", "compat"]) <= names, "a crash or compatibility step is only in the release tier")
    random = {step.name for step in steps if "--fresh" in step.command or "random" in step.environment.values()}
    expect(random and not random & names, random & names)


@suite.check("an exclusive step runs alone")
def exclusive():
    for alone in ("first", "second"):
        with tempfile.TemporaryDirectory() as directory:
            script = f"mkdir {directory}/lock && sleep 0.1 && rmdir {directory}/lock"
            code, lines = run(*(shell(script, name, cores=0.1, is_exclusive=name == alone) for name in ("first", "second")))
            expect(code == 0, repr(lines))


@suite.check("a failed seed is printed last")
def seeds():
    code, lines = run(shell("echo '  again: tidemill-lab sim --seed 7'; exit 1"), shell("true", "other"))
    expect((code, lines[-1]) == (1, "tidemill-lab sim --seed 7"), repr(lines))


@suite.check("step names are unique, and `all` needs no optimised build")
def tiers():
    steps = all_steps()
    expect(len({step.name for step in steps}) == len(steps), "two steps have the same name")
    names = {step.name for step in with_dependencies(steps, matching(steps, ["all"]))}
    expect("build" in names and "release-build" not in names, names)
    used = with_dependencies(steps, matching(steps, ["release"]))
    expect(used == steps, f"never run: {[step.name for step in steps if step not in used]}")


sys.exit(suite.main())
