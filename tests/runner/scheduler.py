"""Runs steps in parallel, in dependency order, without overloading the processor."""

import contextlib
import os
import queue
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from .step import ROOT, Result, Step, result_of

# The estimates of the steps are averages, so a little overcommitment keeps the cores busy.
OVERCOMMITMENT = 1.3
# The end of a failed step's log that is printed.
PRINTED_CHARACTERS_MAX = 20_000


class Scheduler:
    """Starts each step when its dependencies have passed and cores are free. Earlier steps go first."""

    def __init__(
        self, logs: Path, cores: float, is_verbose: bool = False, on_finish: Callable[[Step, Result], None] = lambda *_: None
    ) -> None:
        self.on_finish = on_finish
        self.logs, self.capacity, self.is_verbose = logs, cores * OVERCOMMITMENT, is_verbose
        self.results: dict[str, Result] = {}
        self.running: dict[str, tuple[Step, subprocess.Popen[bytes]]] = {}
        # The step, its exit code, and its wall and CPU time in seconds.
        self.finished: queue.Queue[tuple[Step, int, float, float]] = queue.Queue()
        self.started = time.monotonic()

    def run(self, steps: Sequence[Step]) -> dict[str, Result]:
        self.logs.mkdir(parents=True, exist_ok=True)
        pending = list(steps)
        try:
            while pending or self.running:
                count = len(pending)
                pending = [step for step in pending if not self.try_start(step)]
                if self.running:
                    self.finish(*self.finished.get())
                else:
                    assert len(pending) < count, f"unresolvable dependencies: {[step.name for step in pending]}"
        finally:
            for _, process in self.running.values():
                kill_group(process)
        return self.results

    def try_start(self, step: Step) -> bool:
        """Starts, skips or fails the step. Returns False if it has to wait."""
        if missing := step.missing():
            self.skip(step, f"needs {', '.join(missing)}")
            return True
        if any(name not in self.results for name in step.after):
            return False
        for name in step.after:
            if self.results[name].failed:
                self.results[step.name] = Result(failed=1, blocked_by=self.results[name].blocked_by or name)
                return True
            if self.results[name].skips:
                self.skip(step, self.results[name].skips[0].split(": ", 1)[-1])
                return True
        if any(step.is_exclusive or other.is_exclusive for other, _ in self.running.values()):
            return False
        busy = sum(other.cores for other, _ in self.running.values())
        # A step that uses all cores would be starved by smaller ones, so it counts as one core here.
        if self.running and busy + min(step.cores, 1) > self.capacity:
            return False
        self.start(step)
        return True

    def skip(self, step: Step, reason: str) -> None:
        self.report(step, Result(skips=[f"{step.name}: {reason}"]), reason)

    def log_of(self, step: Step) -> Path:
        return self.logs / f"{step.name.replace('/', '-')}.log"

    def start(self, step: Step) -> None:
        with self.log_of(step).open("wb") as log:
            try:
                process = subprocess.Popen(
                    step.command,
                    cwd=ROOT,
                    env={**os.environ, **step.environment},
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    # Not a new session: the kernel schedules sessions equally, which would defeat `nice`.
                    process_group=0,
                )
            except OSError as error:
                self.report(step, Result(failed=1), str(error))
                return
        if step.tier is None:
            print(f"{self.clock()} ...  {step.name} (log: {os.path.relpath(self.log_of(step))})", flush=True)
        self.running[step.name] = (step, process)
        threading.Thread(target=self.wait, args=(step, process), daemon=True).start()

    def wait(self, step: Step, process: subprocess.Popen[bytes]) -> None:
        started = time.monotonic()
        timeout = threading.Timer(step.seconds_max, kill_group, [process])
        timeout.daemon = True
        timeout.start()
        # The watchdog kills the step's process group when its pipe closes: after the step, so that a broker that a failed
        # suite left behind does not slow down the others, and also if the runner is killed.
        with subprocess.Popen(["/bin/sh", "-c", "read _; kill -KILL 0"], stdin=subprocess.PIPE, process_group=process.pid):
            _, status, usage = os.wait4(process.pid, 0)
        timeout.cancel()
        process.returncode = os.waitstatus_to_exitcode(status)
        self.finished.put((step, process.returncode, time.monotonic() - started, usage.ru_utime + usage.ru_stime))

    def finish(self, step: Step, exit_code: int, seconds: float, cpu_seconds: float) -> None:
        del self.running[step.name]
        output = self.log_of(step).read_text(errors="replace")
        result = result_of(step, exit_code, output)
        self.on_finish(step, result)
        if result.failed or self.is_verbose:
            print(f"--- {self.log_of(step)}\n{output[-PRINTED_CHARACTERS_MAX:].rstrip()}")
        notes = [f"{result.passed} passed"] if result.passed > 1 else []
        notes += [f"{result.failed} failed, exit code {exit_code}"] if result.failed else []
        notes += ["timed out"] if seconds >= step.seconds_max else []
        notes += [f"{len(result.skips)} skipped"] if result.skips else []
        self.report(step, result, ", ".join([*notes, f"{seconds:.0f} s, CPU {cpu_seconds:.0f} s"]))

    def report(self, step: Step, result: Result, note: str) -> None:
        self.results[step.name] = result
        verdict = "FAIL" if result.failed else "SKIP" if result.skips and not result.passed else "ok"
        print(f"{self.clock()} {verdict:4} {step.name} ({note})", flush=True)

    def clock(self) -> str:
        minutes, seconds = divmod(int(time.monotonic() - self.started), 60)
        return f"{minutes:3}:{seconds:02}"


def kill_group(process: subprocess.Popen[bytes]) -> None:
    """Kills a process and everything that it started."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
