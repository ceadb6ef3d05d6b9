"""Reading the state of a process from /proc, and pausing a process."""

import contextlib
import os
import signal
from pathlib import Path

from .waiting import eventually

EXITED_STATES = {"Z", "X"}
# A thread in an uninterruptible sleep (D) is active, because it can be in the middle of a fork.
INACTIVE_STATES = {"T", "t"} | EXITED_STATES


def read_proc(pid: int, name: str) -> str:
    """A file of a process, or empty text if it has exited."""
    try:
        return Path(f"/proc/{pid}/{name}").read_text(encoding="ascii", errors="replace")
    except (FileNotFoundError, ProcessLookupError):
        return ""


def stat_of(pid: int, name: str = "stat") -> list[str]:
    """The fields of a `stat` file after the command name, or none if the process has exited."""
    return read_proc(pid, name).rpartition(")")[2].split()


def state_of(pid: int, name: str = "stat") -> str:
    """The state letter of proc(5), which is X if the process no longer exists."""
    fields = stat_of(pid, name)
    return fields[0] if fields else "X"


def threads_of(pid: int) -> list[str]:
    """The IDs of the threads of a process, or none if it has exited."""
    try:
        return os.listdir(f"/proc/{pid}/task")
    except (FileNotFoundError, ProcessLookupError):
        return []


def pause_process(pid: int) -> None:
    """Sends SIGSTOP and waits for its delivery. Until then, the process can still respond to a request or finish a fork."""

    def has_stopped() -> bool:
        return all(state_of(pid, f"task/{thread}/stat") in INACTIVE_STATES for thread in threads_of(pid))

    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGSTOP)
    eventually(f"the pause of process {pid}", has_stopped, pause=0.001)
