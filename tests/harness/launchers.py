"""Runs a broker under the systemd unit or in the container image, instead of as a child of the suite.

`tests.packages.restricted` prepares a directory, and sets TEST_LAUNCHER to `unit:DIRECTORY` or `image:DIRECTORY`:

    shared/       the suite's temporary directory, which the brokers' user owns and sees at the same path
    systemd.pid   unit: the host's ID of a running systemd that has the unit
    config.json   image: the runtime configuration, without arguments

Brokers share the suite's network. Subcommands still run outside, as root.
"""

import contextlib
import json
import os
import signal
import subprocess
import tempfile
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from .checks import expect, same
from .paths import TARGET
from .processes import read_proc
from .waiting import eventually

KIND, _, DIRECTORY = os.environ.get("TEST_LAUNCHER", "").partition(":")
SHARED = Path(DIRECTORY, "shared")
PROGRAM = "/usr/bin/tidemill"
RUNC = TARGET / "tools" / "runc" / "bin" / "runc"
# They name directories of the host.
HOST_VARIABLES = ("PATH", "HOME", "TMPDIR")
# Inside the container, `tidemill doctor` would find that io_uring is denied.
CLIENT_VARIABLES = {"TIDEMILL_IO": "portable"} if KIND == "image" else {}
# The suite decides when a broker starts again. No restriction is changed, except for one writable directory.
DROP_IN = """[Service]
ExecStart=
ExecStart={command}
Environment={variables}
ReadWritePaths={shared}
Restart=no
StandardOutput=append:{log}
ExecStopPost=+/bin/sh -c 'echo $$EXIT_STATUS >/run/%n.status'
"""
# systemd reports either an exit code or the name of a signal.
SUPERVISE_UNIT = """systemctl start --wait --quiet "$1" 2>/dev/null; read -r status <"/run/$1.status" || exit 127
case $status in [A-Z]*) exit $((128 + $(kill -l "$status")));; *) exit "$status";; esac"""


class Supervised:
    """The part of `subprocess.Popen` that suites use. The supervisor exits with the broker's code, or 128 plus its signal."""

    def __init__(self, command: Sequence[object], log: Path, find_pid: Callable[[], int | None]) -> None:
        with open(log, "ab") as output:
            self.supervisor = subprocess.Popen([str(word) for word in command], stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        self.pid = 0

        def has_started() -> bool:
            pid = find_pid()
            # Until it executes the program, the process does not have all of its restrictions.
            if pid and read_proc(pid, "cmdline").startswith(PROGRAM):
                self.pid = pid
            return bool(self.pid) or self.poll() is not None

        eventually("the launch of the broker", has_started, pause=0.005)

    @property
    def returncode(self) -> int | None:
        code = self.supervisor.returncode
        return 128 - code if code is not None and code > 128 else code

    def poll(self) -> int | None:
        self.supervisor.poll()
        return self.returncode

    def wait(self, timeout: float | None = None) -> int | None:
        self.supervisor.wait(timeout)
        return self.returncode

    def send_signal(self, number: int) -> None:
        if self.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)


def status_of(pid: int) -> dict[str, str]:
    """The fields of /proc/PID/status, or none if the process has exited."""
    return {name: value.strip() for name, _, value in (line.partition(":") for line in read_proc(pid, "status").splitlines())}


def check_restricted(pid: int, user: int) -> None:
    """Checks the restrictions that both launchers have, unless the broker has already exited."""
    try:
        mounts, status = read_proc(pid, "mounts"), status_of(pid)
    except OSError:  # A zombie has no mounts.
        return
    if mounts and status:
        same([status["Uid"].split(), status["NoNewPrivs"], status["Seccomp"], int(status["CapBnd"], 16)], [[str(user)] * 4, "1", "2", 0])
        options = [line.split()[3] for line in mounts.splitlines() if line.split()[1] == "/"][-1]
        expect(user != 0 and "ro" in options.split(","), f"user {user} has a root with the options {options}")


def hand_over() -> None:
    """Gives the brokers' user the files that the suite has created as root. Those of running brokers can vanish."""
    owner = SHARED.stat()
    for parent, directories, files in os.walk(SHARED):
        for name in (*directories, *files):
            with contextlib.suppress(FileNotFoundError):
                if os.lstat(f"{parent}/{name}").st_uid != owner.st_uid:
                    os.lchown(f"{parent}/{name}", owner.st_uid, owner.st_gid)


def in_systemd(directory: Path) -> list[str]:
    """The prefix of a command that runs next to systemd, as root."""
    return ["nsenter", "--mount", "--pid", "--target", (directory / "systemd.pid").read_text()]


def under_unit(directory: Path, name: str, command: Sequence[str], variables: Mapping[str, str], log: Path) -> Supervised:
    """Starts a copy of the unit file, with a drop-in."""
    systemd, unit = int((directory / "systemd.pid").read_text()), f"{name}.service"
    root = Path(f"/proc/{systemd}/root")

    def quoted(words: Sequence[str]) -> str:
        return " ".join(json.dumps(word, ensure_ascii=False) for word in words).replace("%", "%%")

    units = root / "run/systemd/system"
    (units / f"{unit}.d").mkdir(parents=True)
    (units / f"{unit}.d/test.conf").write_text(DROP_IN.format(
        command=quoted(command).replace("$", "$$"), variables=quoted([f"{key}={value}" for key, value in variables.items()]),
        shared=SHARED, log=log,
    ))
    (units / unit).write_text((root / "usr/lib/systemd/system/tidemill.service").read_text())

    def find_pid() -> int | None:
        children = map(int, read_proc(systemd, f"task/{systemd}/children").split())
        return next((pid for pid in children if f"/{unit}\n" in read_proc(pid, "cgroup")), None)

    return Supervised([*in_systemd(directory), "bash", "-c", SUPERVISE_UNIT, "-", unit], log, find_pid)


def in_image(directory: Path, name: str, command: Sequence[str], variables: Mapping[str, str], log: Path) -> Supervised:
    config, bundle = json.loads((directory / "config.json").read_text()), directory / name
    process, pid_file = config["process"], bundle / "pid"
    merged = dict(entry.split("=", 1) for entry in process["env"]) | dict(variables)
    process |= {"args": command, "env": [f"{key}={value}" for key, value in merged.items()]}
    # A relative path keeps the container within the limits of the test run.
    config["linux"]["cgroupsPath"] = name
    (bundle / "config.json").write_text(json.dumps(config))
    runc = [RUNC, "--root", directory / "runc", "run", "--bundle", bundle, "--pid-file", pid_file, name]
    return Supervised(runc, log, lambda: int(pid_file.read_text()) if pid_file.exists() else None)


def launch(arguments: Sequence[object], environment: Mapping[str, str], log: Path) -> Any:
    """Starts the packaged binary with the selected launcher, and returns a substitute for `subprocess.Popen`."""
    # The directories also count the launches.
    name = Path(tempfile.mkdtemp(prefix="tidemill-broker-", dir=DIRECTORY)).name
    variables = {key: value for key, value in environment.items() if key not in HOST_VARIABLES}
    launcher = {"unit": under_unit, "image": in_image}[KIND]
    hand_over()
    process = launcher(Path(DIRECTORY), name, [PROGRAM, *map(str, arguments)], variables, log)
    check_restricted(process.pid, SHARED.stat().st_uid)
    return process
