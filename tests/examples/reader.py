"""Follows the code blocks of a Markdown page as a reader would, in a copy of the repository.

| Block                 | Action                                                                                   |
|-----------------------|------------------------------------------------------------------------------------------|
| sh                    | Runs each command. The working directory and variables carry over to the next one.       |
| LANGUAGE title="NAME" | Saves the file in the working directory.                                                 |
| python                | Runs the code as a worker, with Camunda's client installed.                              |
| text                  | Waits until the last command, or one that is still running, has printed these lines.     |

In a text block, `...` matches anything and a key matches any key. Any other kind of block is an error, so that nothing
is left untested by accident.
"""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.examples import api, dependencies
from tests.harness import TIDEMILL, TIMEOUT_SECONDS, eventually, expect, is_listening

BLOCK = re.compile(r"^( *)```([^\n]*)\n(.*?)^\1```$", re.MULTILINE | re.DOTALL)
FILE_BLOCK = re.compile(r'\w+ title="([\w./]+)"')
# The test run has already built the binary and its packages, and must not start itself again.
SKIPPED = re.compile(r"\./(build|demo|package|test)\b")
BROKER = re.compile(r"\S*tidemill (dev|start)\b")
# A reader leaves these running in a terminal of their own.
WORKER = re.compile(r"tidemill worker (?!.*--jobs)|\S*python \w+\.py|npm start|mvn spring-boot:run|go run ", re.DOTALL)
# A reader is slower than a worker. The test repeats these commands until they show what the page promises.
QUERY = re.compile(r"tidemill (search|instance|incidents|job-policy list)\b")
PLACEHOLDERS = {
    "TASK_KEY": ("user-tasks", "CREATED", "userTaskKey"),
    "INCIDENT_KEY": ("incidents", "ACTIVE", "incidentKey"),
}
KEY = re.compile(r"\d{16}")
COMMAND_SECONDS_MAX = 900


@dataclass
class Process:
    command: str
    popen: subprocess.Popen[bytes]
    log: Path

    def output(self) -> str:
        return self.log.read_text(errors="replace")


def section(markdown: str, heading: str) -> str:
    found = re.search(rf"^## {re.escape(heading)}\n(.*?)(?=^## |\Z)", markdown, re.MULTILINE | re.DOTALL)
    if not found:
        raise AssertionError(f"the page has no section {heading!r}")
    return found[1]


def commands_of(script: str) -> Iterator[str]:
    """Splits a block into commands. A command continues after a backslash and inside quotes."""
    command = ""
    for line in script.splitlines(keepends=True):
        command += line
        if line.endswith("\\\n"):
            continue
        try:
            words = shlex.split(command, comments=True)
        except ValueError:
            continue
        if words:
            yield command.strip()
        command = ""
    expect(not command, f"incomplete command: {command}")


def line_pattern(line: str) -> str:
    words = (
        ".*" if word == "..." else KEY.pattern if KEY.fullmatch(word) else re.escape(word) for word in line.split()
    )
    return r"[ \t]+".join(words)


class Reader:
    """A context manager that stops the page's programs and deletes their files on exit."""

    def __init__(self, *, binary_on_path: bool = True, own_home: bool = False) -> None:
        self.temporary = tempfile.TemporaryDirectory(prefix="tidemill-")
        self.directory = Path(self.temporary.name)
        self.repository, self.home = self.directory / "repository", self.directory / "home"
        self.state = self.directory / "shell-state"
        self.foreground: list[Process] = []
        self.background: list[Process] = []

        dependencies.copy_sources(self.repository)
        binaries = self.repository / "target" / "debug"
        for directory in (binaries, self.home):
            directory.mkdir(parents=True)
        (binaries / "tidemill").symlink_to(TIDEMILL.resolve())
        (self.repository / "target" / "packages").symlink_to(dependencies.PACKAGES)
        # Maven looks for this directory above the project.
        (self.directory / ".mvn").mkdir()
        (self.directory / ".mvn" / "maven.config").write_text(f"--offline\n--batch-mode\n-Dmaven.repo.local={self.home}/.m2/repository\n")
        dependencies.link_maven_repository(self.home / ".m2" / "repository")
        self.state.write_text(f"cd {shlex.quote(str(self.repository))}\n")

        # The pages rely on defaults, so settings for brokers, clients and proxies must not be inherited.
        inherited = re.compile(r"(?!TIDEMILL_|CAMUNDA_|ZEEBE_|.*_PROXY$)", re.IGNORECASE)
        self.environment = {name: value for name, value in os.environ.items() if inherited.match(name)}
        self.environment |= dependencies.TOOL_SETTINGS | dependencies.OFFLINE_SETTINGS
        self.environment |= {"TMPDIR": str(self.directory), "PYTHONUNBUFFERED": "1"}
        self.environment.pop("PYTHONDONTWRITEBYTECODE", None)
        if binary_on_path:
            self.environment["PATH"] = f"{binaries}:{os.environ['PATH']}"
        if own_home:
            self.environment |= {"HOME": str(self.home), "XDG_CACHE_HOME": str(self.home / ".cache")}

    def __enter__(self) -> Reader:
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        if failure:
            for process in self.foreground[-5:] + self.background:
                print(f"$ {process.command}\n{process.output()[-6000:]}")
        self.stop()
        self.temporary.cleanup()

    def stop(self) -> None:
        """Ends the programs in all terminals."""
        for process in reversed(self.foreground + self.background):
            if process.popen.poll() is None:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.popen.pid, signal.SIGKILL)
                process.popen.wait()
        self.foreground, self.background = self.foreground + self.background, []
        eventually("the broker's exit", lambda: not any(map(is_listening, api.DEFAULT_ADDRESSES)))

    def follow(self, markdown: str) -> None:
        blocks = BLOCK.findall(markdown)
        expect(blocks and 2 * len(blocks) == markdown.count("```"), "the page's code blocks were not recognized")
        for _, kind, content in blocks:
            if kind == "sh":
                for command in commands_of(content):
                    self.enter(self.fill_placeholders(command))
            elif kind == "text":
                self.expect_output(content)
            elif kind == "python":
                self.save("page_worker.py", content)
                self.start(f"{shlex.quote(str(dependencies.VENV))}/bin/python page_worker.py")
            elif file := FILE_BLOCK.fullmatch(kind):
                self.save(file[1], content)
            else:
                raise AssertionError(f"cannot test a block of kind {kind!r}")
        self.expect_running()

    def enter(self, command: str) -> None:
        if BROKER.match(command):
            self.start(command)
            eventually("the broker's start", self.is_broker_listening)
            if "--auth" in command:
                eventually("the broker's readiness", lambda: api.broker.request("GET", "/health/ready").status == 200)
            else:
                self.run(f"{shlex.quote(str(TIDEMILL.resolve()))} status --wait {TIMEOUT_SECONDS}")
        elif WORKER.match(command):
            self.start(command)
        elif not SKIPPED.match(command):
            self.run(command)

    def run(self, command: str) -> str:
        """Runs a command to its end, and returns its output."""
        process = self.spawn(command, f"\n{{ export -p; printf 'cd %q\\n' \"$PWD\"; }} >{shlex.quote(str(self.state))}")
        self.foreground.append(process)
        code = process.popen.wait(COMMAND_SECONDS_MAX)
        expect(code == 0, f"`{command}` exited with {code}")
        return process.output()

    def start(self, command: str) -> None:
        self.background.append(self.spawn(command))

    def spawn(self, command: str, epilogue: str = "") -> Process:
        script = f"set -aeuo pipefail\n{self.state.read_text()}{command}{epilogue}"
        log = self.directory / f"{len(self.foreground) + len(self.background)}.log"
        with log.open("wb") as output:
            popen = subprocess.Popen(
                ["bash", "-c", script],
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                process_group=0,
            )
        return Process(command, popen, log)

    def save(self, name: str, content: str) -> None:
        path = Path(self.run("pwd").strip()) / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content)

    def transcript(self) -> str:
        return "\n".join(process.output() for process in self.foreground + self.background)

    def expect_running(self) -> None:
        for process in self.background:
            expect(process.popen.poll() is None, f"`{process.command}` exited with {process.popen.returncode}")

    def is_broker_listening(self) -> bool:
        self.expect_running()
        return all(map(is_listening, api.DEFAULT_ADDRESSES))

    def fill_placeholders(self, command: str) -> str:
        for placeholder, (resource, state, field) in PLACEHOLDERS.items():
            if placeholder in command:
                key = api.broker.find(resource, state=state)[0][field]
                shown = re.search(rf"^{key}\b", self.transcript(), re.MULTILINE)
                expect(shown, f"no earlier command shows {placeholder} in its first column")
                command = command.replace(placeholder, key)
        return command

    def expect_output(self, text: str) -> None:
        patterns = [line_pattern(line) for line in text.splitlines() if line.strip()]
        last_command = self.foreground[-1].command

        def is_printed() -> bool:
            self.expect_running()
            for process in [self.foreground[-1], *self.background]:
                if all(re.search(pattern, process.output()) for pattern in patterns):
                    return True
            if QUERY.match(last_command):
                self.run(last_command)
            return False

        eventually(f"the output {text!r}", is_printed, pause=0.25)
