"""Pausing a process."""

import contextlib
import os
import signal
from pathlib import Path

from .waiting import eventually

# Stopped, or exited. A thread in an uninterruptible sleep (D) can still be in the middle of a fork.
INACTIVE_STATES = {"T", "t", "Z", "X"}


def threads_of(pid: int) -> list[str]:
    """The IDs of the threads of a process, or none if it has exited."""
    try:
        return os.listdir(f"/proc/{pid}/task")
    except (FileNotFoundError, ProcessLookupError):
        return []


def is_active(pid: int) -> bool:
    for thread in threads_of(pid):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            stat = Path(f"/proc/{pid}/task/{thread}/stat").read_text(errors="replace")
            if stat.rpartition(")")[2].split()[0] not in INACTIVE_STATES:
                return True
    return False


def pause_process(pid: int) -> None:
    """Sends SIGSTOP and waits for its delivery. Until then, the process can still respond to a request or finish a fork."""
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGSTOP)
    eventually(f"the pause of process {pid}", lambda: not is_active(pid), pause=0.001)
