"""Several systems on one machine, measured in turn: while one is measured, the processes of the others stand still.

A shared machine changes its speed from minute to minute. So every system has its turn in each round, in an order that
changes from round to round, and ratios are those of one round: their median is what counts.
"""
from __future__ import annotations

import contextlib
import json
import os
import pathlib
import signal
import statistics
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
from tests.harness import eventually  # noqa: E402
from tests.harness.processes import pause_process, read_proc, stat_of, threads_of  # noqa: E402

Result = dict[str, Any]

# For a process to end in order.
END_SECONDS_MAX = 60


class Failed(SystemExit):
    """Why there is no figure. It ends the script unless it is caught."""


def family(pid: int) -> Iterator[int]:
    """A process and its descendants, parents first. Children are looked up after the caller had its parent."""
    yield pid
    for thread in threads_of(pid):
        for child in read_proc(pid, f"task/{thread}/children").split():
            yield from family(int(child))


class System:
    """What is measured: server processes, and clients that stay for several measurements. Both stand still between the
    turns; processor time and memory are those of the servers."""

    name = ""

    def __init__(self) -> None:
        self.servers: list[subprocess.Popen] = []
        self.clients: list[subprocess.Popen] = []

    def pids(self) -> Iterator[int]:
        for process in [*self.clients, *self.servers]:
            if process.poll() is None:
                yield from family(process.pid)

    def signal(self, number: int) -> None:
        for pid in self.pids():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def pause(self) -> None:
        # Each parent has stopped before its children are listed, so none of them is missed.
        for pid in self.pids():
            pause_process(pid)

    def go_on(self) -> None:
        self.signal(signal.SIGCONT)

    def cpu_seconds(self) -> float:
        """Of the servers with their descendants, also of those that have ended."""
        ticks = 0
        for server in self.servers:
            for pid in family(server.pid):
                ticks += sum(map(int, stat_of(pid)[11:15]))
        return ticks / os.sysconf("SC_CLK_TCK")

    def memory_mb(self) -> float:
        """Memory that processes share counts once."""
        lines = (line for server in self.servers for pid in family(server.pid)
                 for line in read_proc(pid, "smaps_rollup").splitlines())
        return round(sum(int(line.split()[1]) for line in lines if line.startswith("Pss:")) / 1024, 1)

    def accounted(self, load: Callable[[], Result]) -> Result:
        """What a load reports, with what the servers took for it."""
        before = self.cpu_seconds()
        result = load()
        return {**result, "server_cpu_s": self.cpu_seconds() - before, "server_memory_mb": self.memory_mb()}

    def end(self) -> None:
        """Clients first, then servers from the last to the first."""
        self.signal(signal.SIGCONT)
        for process in [*self.clients, *reversed(self.servers)]:
            process.terminate()
            try:
                process.wait(timeout=END_SECONDS_MAX)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


def rounds(systems: Sequence[System], points: Sequence[Any], count: int) -> Iterator[tuple[int, Any, System]]:
    """Gives (round, point, system) while it is the system's turn. All others stand still before, between and after."""
    for system in systems:
        system.pause()
    for number in range(count):
        first = number % len(systems)
        for point in points:
            for system in [*systems[first:], *systems[:first]]:
                system.go_on()
                try:
                    yield number, point, system
                finally:
                    system.pause()


def measured(command: Sequence[object], timeout: float = 600, attempts: int = 1, environment: dict[str, str] | None = None,
             ) -> list[Result]:
    """Runs a command and returns its JSON lines, each with the load of the machine meanwhile. A command without output is
    repeated, up to `attempts` runs."""
    words = [str(word) for word in command]
    name = f"{' '.join(words[:6])} ..."
    for left in reversed(range(attempts)):
        before = processor_seconds()
        try:
            done = subprocess.run(words, capture_output=True, text=True, timeout=timeout, env={**os.environ, **(environment or {})})
        except subprocess.TimeoutExpired:
            raise Failed(f"{name}: no end in {timeout:.0f} s") from None
        busy, whole = (after - start for after, start in zip(processor_seconds(), before))
        lines = [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]
        # Tidemill prints envelopes.
        lines = [result for line in lines if (result := line.get("data", line))]
        if done.returncode or not lines:
            said = done.stderr.strip()[-800:]
            if not lines and not left:
                raise Failed(f"{name}: {said}")
            print(f"caution: {name} ended with {done.returncode}: {said}", file=sys.stderr)
        if lines:
            break
    for line in lines:
        line["machine_busy"] = round(busy / max(whole, 1e-9), 3)
    return lines


def processor_seconds() -> tuple[float, float]:
    """The busy and the total time of all processors since boot, in seconds."""
    fields = [int(field) for field in pathlib.Path("/proc/stat").read_text(encoding="ascii").split("\n", 1)[0].split()[1:9]]
    ticks = os.sysconf("SC_CLK_TCK")
    return (sum(fields) - fields[3] - fields[4]) / ticks, sum(fields) / ticks


def until(is_ready: Callable[[], object], what: str, process: subprocess.Popen | None = None, seconds: float = 180) -> None:
    """Waits for a system to be ready, as long as its process runs."""

    def check() -> object:
        if process is not None and process.poll() is not None:
            raise Failed(f"{what} ended with code {process.returncode}")
        return is_ready()

    try:
        eventually(f"the start of {what}", check, seconds, pause=0.1)
    except AssertionError as error:
        raise Failed(str(error)) from None


class Figure(NamedTuple):
    """A figure of a result, and which of two is better."""

    title: str
    read: Callable[[Result], float | None]
    more_is_better: bool = False


def cpu_us_each(result: Result) -> float | None:
    """Over warm-up and measurement alike."""
    return result["server_cpu_s"] * 1e6 / result["started"] if result["started"] else None


def figures(operations: str) -> list[Figure]:
    """Those of all loads: reports have the keys in the data of `tidemill load --output json`, and how many operations were started."""
    return [
        Figure(f"{operations}/s", lambda result: result["completed_per_s"], more_is_better=True),
        # Without any operation in time there is no latency, and some report 0.
        Figure("p50 ms", lambda result: result["latency_ms"].get("p50") or None),
        Figure("p99 ms", lambda result: result["latency_ms"].get("p99") or None),
        Figure("server CPU us each", cpu_us_each),
        Figure("server memory MB", lambda result: result["server_memory_mb"]),
    ]


class Cell(NamedTuple):
    """A figure of one system at one point over all rounds, and how many times better the first system is."""

    median: float
    low: float
    high: float
    ratio: float | None

    def text(self) -> str:
        return f"{number(self.median)} ({number(self.low)} to {number(self.high)})"


def number(value: float) -> str:
    """With three digits at least, and never as a power of ten."""
    return f"{value:,.0f}" if abs(value) >= 1000 else f"{value:.3g}"


def spread(values: Sequence[float]) -> str:
    return Cell(statistics.median(values), min(values), max(values), None).text()


def ratio(ours: dict[int, float], theirs: dict[int, float], more_is_better: bool) -> float | None:
    """The median of the ratios in rounds that both have; more than 1 is better for ours."""
    pairs = [(ours[number], theirs[number]) for number in ours.keys() & theirs.keys()]
    ratios = [one / other if more_is_better else other / one for one, other in pairs if one and other]
    return statistics.median(ratios) if ratios else None


def compare(results: Sequence[Result], point: object, names: Sequence[str], figure: Figure) -> list[Cell | None]:
    """A cell for each system; the first one has no ratio."""
    columns: list[dict[int, float]] = []
    for name in names:
        of_system = [result for result in results if (result["point"], result["system"]) == (point, name)]
        values = {result["round"]: figure.read(result) for result in of_system}
        columns.append({number: value for number, value in values.items() if value is not None})
    cells: list[Cell | None] = []
    for at, column in enumerate(columns):
        values = column.values()
        times = ratio(columns[0], column, figure.more_is_better) if at else None
        cells.append(Cell(statistics.median(values), min(values), max(values), times) if values else None)
    return cells


def table(results: Sequence[Result], points: Sequence[object], names: Sequence[str], figures: Sequence[Figure]) -> str:
    """Markdown with medians, ranges, and for all systems but the first one the ratio to it."""
    heads = ["point", "figure", names[0], *(head for name in names[1:] for head in (name, "ratio"))]
    rows = [heads, ["---"] * len(heads)]
    for point in points:
        for figure in figures:
            row = [str(point), figure.title]
            for at, cell in enumerate(compare(results, point, names, figure)):
                row.append(cell.text() if cell else "-")
                if at:
                    row.append(number(cell.ratio) if cell and cell.ratio else "-")
            rows.append(row)
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)
