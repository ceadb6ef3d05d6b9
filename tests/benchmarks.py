"""The scripts that measure Tidemill beside other systems, without those systems: turns, medians, ratios, arguments, and the
plan of the installation. Also the growth detector of the soak test, and the CPUs of the scaling curve."""

import importlib.machinery
import os
import pathlib
import random
import runpy
import signal
import subprocess
import sys
import tempfile
import time
import types

from bench import drift, in_turn, scaling
from bench.engines import programs
from tests.harness import ROOT, Suite, eventually, expect
from tests.harness.processes import EXITED_STATES, state_of

suite = Suite("benchmarks")
RATE = in_turn.Figure("rate", lambda result: result["rate"], more_is_better=True)
TIME = in_turn.Figure("time", lambda result: result.get("time"))


class Sleeper(in_turn.System):
    """A server with a child, and a client."""

    def __init__(self, name: str) -> None:
        super().__init__()
        self.name = name
        self.servers = [subprocess.Popen(["sh", "-c", "sleep 60 & trap 'kill $!' TERM; wait"], stdout=subprocess.DEVNULL)]
        self.clients = [subprocess.Popen(["sleep", "60"], stdout=subprocess.DEVNULL)]

    def states(self) -> set[str]:
        return {state_of(pid) for process in [*self.servers, *self.clients] for pid in in_turn.family(process.pid)}

    def until(self, is_still: bool) -> None:
        """All its processes, or none of them. The system takes a moment to stop one."""
        holds = (lambda: self.states() == {"T"}) if is_still else (lambda: "T" not in self.states())
        eventually(f"{self.name} {'stands still' if is_still else 'goes on'}", holds)


@suite.check("systems have their turns in an order that changes, and the others stand still")
def turns() -> None:
    systems = [Sleeper(name) for name in "abc"]
    try:
        seen = []
        for number, point, system in in_turn.rounds(systems, ["low", "high"], 3):
            seen.append(f"{number}{point[0]}{system.name}")
            for one in systems:
                one.until(is_still=one is not system)
        expect(seen == "0la 0lb 0lc 0ha 0hb 0hc 1lb 1lc 1la 1hb 1hc 1ha 2lc 2la 2lb 2hc 2ha 2hb".split(), str(seen))
    finally:
        for system in systems:
            system.end()
    left = [process for system in systems for process in [*system.servers, *system.clients] if process.poll() is None]
    expect(not left, f"still running: {left}")


@suite.check("a pause stops the child of a server that is forking")
def pause_during_fork() -> None:
    system = Sleeper("the server")
    forking = subprocess.Popen(["sh", "-c", "while :; do sleep 600 & kill -KILL $!; wait; done"], start_new_session=True)
    system.servers.append(forking)
    try:
        for _ in range(300):
            system.pause()
            eventually(lambda: f"the pause of all processes: {system.states()}", lambda: system.states() <= {"T"} | EXITED_STATES)
            system.go_on()
            time.sleep(random.random() / 1000)
    finally:
        os.killpg(forking.pid, signal.SIGKILL)
        system.end()


def results(name: str, rates: dict[int, float]) -> list[in_turn.Result]:
    return [{"system": name, "point": "p", "round": number, "rate": rate, "time": 1 / rate} for number, rate in rates.items()]


@suite.check("ratios are those of a round, and rounds that one of two lacks do not count")
def ratios() -> None:
    # The machine slows down by half each round. The medians alone would say 4.
    of_all = results("ours", {0: 400, 1: 200, 2: 100}) + results("theirs", {0: 100, 1: 50}) + results("slow", {2: 1})
    names = ["ours", "theirs", "slow", "absent"]
    for figure in (RATE, TIME):
        ours, theirs, slow, absent = in_turn.compare(of_all, "p", names, figure)
        expect(ours.ratio is None and absent is None, f"{ours}, {absent}")
        expect(abs(theirs.ratio - 4) < 1e-9 and abs(slow.ratio - 100) < 1e-9, f"{theirs}, {slow}")
    expect(in_turn.compare(of_all, "p", names, RATE)[0][:3] == (200, 100, 400), "median and range")
    expect(in_turn.ratio({0: 0, 1: 6}, {0: 3, 1: 2}, True) == 3, "a round without a figure counts")


@suite.check("the table has a row for each figure, and names what is missing")
def tables() -> None:
    of_all = results("ours", {0: 12_000.4, 1: 14_000}) + results("theirs", {0: 1.5, 1: 1.75})
    rows = in_turn.table(of_all, ["p", "q"], ["ours", "theirs"], [RATE]).splitlines()
    expect(rows[0] == "| point | figure | ours | theirs | ratio |", rows[0])
    expect(rows[2] == "| p | rate | 13,000 (12,000 to 14,000) | 1.62 (1.5 to 1.75) | 8,000 |", rows[2])
    expect(rows[3] == "| q | rate | - | - | - |", rows[3])


@suite.check("README's table has what was measured, and leaves out what has nothing beside it")
def headlines() -> None:
    loader = importlib.machinery.SourceFileLoader("engines_run", str(ROOT / "bench/engines/run"))
    module = types.ModuleType(loader.name)
    module.__file__ = loader.path
    loader.exec_module(module)
    cell = {"median": 1234.5}
    found = {"one_task": {"instances/s": {"tidemill": cell, "operaton": {"median": 12.34}, "temporal": cell}},
             "events": {"events/s": {"tidemill": cell}}, "open": {"p50 ms": {"tidemill": None, "operaton": cell}}}
    rows = module.headlines(found).splitlines()
    expect(rows[2:] == ["| one-task instances a second, 64 in flight | 1,234 | Operaton on PostgreSQL 12.3, Temporal on PostgreSQL 1,234 |"], str(rows))


@suite.check("a load without figures is told with its reason")
def failures() -> None:
    for command, reason in ((["sh", "-c", "echo broken >&2; exit 3"], "broken"), (["sleep", "60"], "no end")):
        try:
            in_turn.measured(command, timeout=0.5)
            expect(False, f"{command} has figures")
        except in_turn.Failed as failed:
            expect(reason in str(failed), str(failed))
    (line,) = in_turn.measured(["sh", "-c", "echo noise; echo '{\"rate\": 2}'"])
    expect(line["rate"] == 2 and 0 <= line["machine_busy"] <= 1, str(line))


@suite.check("what is installed is used, the rest is fetched, and what no tool can fetch is named")
def plans() -> None:
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)

        def plan(*tools: str) -> dict[str, programs.Step]:
            steps = programs.plan(folder / "peers", {tool: f"/usr/bin/{tool}" for tool in tools}.get, name)
            return {step.program.name: step for step in steps}

        bare = plan()
        expect(all("cannot be had" in step.text() for step in bare.values()), str(bare))
        some = plan("go", "etcd", "mamba", "conda")
        expect(some["load"].tool == some["nats-server"].tool == "go" and some["etcd"].tool is None, str(some))
        expect(some["postgres"].tool == "mamba" and some["classes"].tool is None, str(some))
        words, _ = programs.command(some["postgres"], folder)
        expect(words[0] == "mamba" and words[-1] == "postgresql" and "conda-forge" in words, str(words))
        # Debian's PostgreSQL is not in PATH.
        for version in (15, 17):
            (folder / f"usr/lib/postgresql/{version}/bin").mkdir(parents=True)
            (folder / f"usr/lib/postgresql/{version}/bin/postgres").touch()
        expect("17" in str(plan("conda")["postgres"].found), str(plan("conda")["postgres"]))
        # What was fetched is found, but built anew where its source is here.
        for program in ("load", "nats-server"):
            place = programs.own_place(programs.PROGRAMS[program], folder / "peers")
            place.parent.mkdir(parents=True, exist_ok=True)
            place.touch()
        again = plan("go")
        expect(again["nats-server"].found is not None and again["load"].tool == "go", str(again))


@suite.check("arguments that fit nothing are refused before anything starts")
def arguments() -> None:
    binary = ["--tidemill", sys.executable]
    for words, reason in ((["one_tsk"], "one_task"), (["--rounds", "0", *binary], "positive"),
                          (["--tidemill", "/nowhere"], "./build")):
        done = subprocess.run([sys.executable, ROOT / "bench/engines/run", *words], capture_output=True, text=True)
        expect(done.returncode == 2 and reason in done.stderr, f"{words}: {done.returncode}, {done.stderr}")


@suite.check("the files of the repository that the benchmark scripts name exist")
def paths() -> None:
    listed = subprocess.check_output(["git", "grep", "-ohE", 'ROOT / "[^"{]+"', "bench"], cwd=ROOT, text=True)
    named = {line.split('"')[1] for line in listed.splitlines()}
    missing = [path for path in named if not path.startswith(("target", ".cache")) and not (ROOT / path).exists()]
    expect(named and not missing, missing)


@suite.check("a binary that does not start ends the run with what it said")
def no_start() -> None:
    with tempfile.TemporaryDirectory() as name:
        binary = pathlib.Path(name) / "tidemill"
        binary.write_text("#!/bin/sh\necho no such flag >&2; exit 7\n")
        binary.chmod(0o755)
        words = ["--tidemill", binary, "--peers", name, "--rounds", "1", "open"]
        done = subprocess.run([sys.executable, ROOT / "bench/engines/run", *words], capture_output=True, text=True,
                              env={**os.environ, "PATH": "/nowhere"})
        expect(done.returncode == 1 and "code 7" in done.stderr and "no such flag" in done.stderr, done.stderr)
        expect("skipped: temporal without temporal-server and" in done.stderr, done.stderr)


@suite.check("the soak test distinguishes leaks from bounded series")
def growth() -> None:
    # Values by minute, over 90 minutes.
    bounded = {
        "constant": lambda t: 200,
        "slow warm-up": lambda t: 400 - 300 * 0.5 ** (t / 12),
        "retention limit": lambda t: 10 * min(t, 45),
        "one late step": lambda t: 200 + 100 * (t > 62),
        "spike at the end": lambda t: 200 + 900 * (t > 86),
        "shrinking": lambda t: 400 - t,
        **{f"sawtooth of {period}": lambda t, period=period: 200 + 300 * (t % period) / period for period in range(2, 40)},
    }
    leaking = {
        "linear": lambda t: 200 + t,
        "after a warm-up": lambda t: 20 * min(t, 10) + t,
        "late start": lambda t: 200 + 3 * max(t - 40, 0),
        "stairs": lambda t: 200 + 30 * (t // 8),
        "square root": lambda t: 40 * t**0.5,
        "below a sawtooth": lambda t: 200 + 60 * (t % 5) + 1.5 * t,
    }
    for seed in range(5):
        noise = random.Random(seed)
        for name, curve in (bounded | leaking).items():
            values = [curve(sample / 12) + noise.gauss(0, 8) for sample in range(90 * 12)]
            expect(drift.is_unbounded(values, noise=4) == (name in leaking), f"{name}, seed {seed}")
    expect(drift.is_unbounded([80 + minute // 4 for minute in range(90)], noise=2), "one descriptor per backup")
    expect(not drift.is_unbounded([minute / 100 for minute in range(90)], noise=2), "growth within the noise")


@suite.check("a leak fails the soak test, and its page names the resource")
def verdicts() -> None:
    soak = runpy.run_path(str(ROOT / "bench/soak"))
    with tempfile.TemporaryDirectory() as name:
        for leaking in (None, *soak["NOISE"]):
            findings = soak["Findings"](pathlib.Path(name) / "report.html", {})
            for minute in range(90):
                findings.start -= 60
                for chart in soak["NOISE"]:
                    findings.record(chart, "broker 0", 100 + 2 * minute * (chart == leaking))
            findings.write(verdict := findings.judge())
            expect(verdict == ("failed" if leaking else "passed"), f"{leaking}: {verdict}")
            expect(not leaking or f"{leaking}, broker 0: unbounded growth" in findings.page.read_text(), "the page")
        for line, expected in (("history", "passed"), ("partitions", "failed")):
            findings = soak["Findings"](pathlib.Path(name) / "report.html", {}, soak["GROWING_BY_DEFAULT"])
            findings.charts = {chart: {} for chart in soak["NOISE"]}
            for minute in range(90):
                findings.start -= 60
                findings.record(soak["DISK"], line, 100 + 2 * minute)
            expect(findings.judge() == expected, f"a growing {line} directory with the default retention")


@suite.check("the scaling curve ends at the last core, and clients have their own cores while enough remain")
def cores() -> None:
    expect([scaling.core_counts(count) for count in (1, 4, 6)] == [[1], [1, 2, 4], [1, 2, 4, 6]], "counts")
    cpus = [0, 2, 4, 6, 8, 10]
    expect(scaling.split(cpus, 4) == ([0, 2, 4, 6], [8, 10]), "separate cores")
    expect(scaling.split(cpus, 5) == (cpus[:5], cpus), "shared cores")


if __name__ == "__main__":
    sys.exit(suite.main())
