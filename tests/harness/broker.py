"""A broker process with its own ports, data directory and log."""

import contextlib
import itertools
import json
import os
import signal
import ssl
import subprocess
import tempfile
import time
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Self

from . import launchers
from .api import Api
from .certificates import P256, Authority
from .checks import Skipped, contains, expect
from .cli import PASSWORD, add_user, inherited_environment, tidemill
from .errors import DISCONNECTED
from .follower import THROUGH_FOLLOWER, Leaders
from .http_client import basic
from .paths import TIDEMILL
from .ports import free_address
from .processes import pause_process, stat_of
from .waiting import TIMEOUT_SECONDS, eventually


class Broker(Api):
    """A broker and a client of it. `with` starts it, and finally kills it and adds its log to any exception.

    It has the default settings, except for `flags`. Its attributes can be changed between starts.
    TEST_LAUNCHER runs it under the systemd unit or in the image; see launchers.py. TEST_FOLLOWER adds two brokers that
    lead all partitions; see follower.py.

    partitions   None leaves the number to the broker
    directory    contains the data directory and the log; by default, a temporary one
    addresses    of gRPC, HTTP and REST
    prefix       a command that executes the broker, such as `ip netns exec NAME`
    environment  additional variables of the broker
    popen        additional options of `subprocess.Popen`
    users        enables basic authentication, with the flags of `user add` by name; this client is the first user
    tls          enables TLS for clients, with a certificate from `self.authority`
    start        whether `with` starts it
    standalone   whether it ignores TEST_FOLLOWER, because the test is about a single broker
    """

    process: subprocess.Popen[str]

    def __init__(self, *, partitions: int | None = 2, flags: Sequence[object] = (), io: str = "auto",
                 binary: str | Path = TIDEMILL, subcommand: str = "start", directory: Path | None = None,
                 data_dir: Path | None = None, addresses: Sequence[str] = (), prefix: Sequence[object] = (),
                 environment: Mapping[str, str] | None = None, popen: Mapping[str, Any] | None = None,
                 users: Mapping[str, str] | None = None, tls: bool = False, start: bool = True, standalone: bool = False) -> None:
        self.grpc, http, self.rest = addresses or [free_address() for _ in range(3)]
        super().__init__(http)
        self.temporary = tempfile.TemporaryDirectory(prefix="tidemill-test-")
        self.directory = directory or Path(self.temporary.name)
        self.data_dir, self.log_path = data_dir or self.directory / "data", self.directory / "broker.log"
        self.partitions, self.flags = partitions, [*flags, *([] if io == "auto" else ["--io", io])]
        self.binary, self.client_binary = binary, TIDEMILL
        self.subcommand, self.prefix, self.starts_on_entry = subcommand, prefix, start
        # A new broker waits until the directory of its backup store exists.
        self.creates_store = True
        # Most tests count the backups that they make themselves, so the automatic ones run only with their flags.
        self.has_automatic_backups = False
        self.environment, self.popen = dict(environment or {}), dict(popen or {})
        # A `Cluster` sets these. `membership` maps the cluster flags to their values.
        self.node = 0
        self.membership: dict[str, object] = {}
        self.may_follow = THROUGH_FOLLOWER and subcommand == "start" and not standalone
        self.followed: Leaders | None = None
        self.client_variables = dict(launchers.CLIENT_VARIABLES)
        self.spawned: list[subprocess.Popen[str]] = []
        self.users_file = self.directory / "users.toml"
        if users:
            for name, words in users.items():
                add_user(self.users_file, name, *words.split(), binary=binary)
            self.flags += ["--auth", "basic", "--users-file", self.users_file]
            self.log_in(next(iter(users)))
        if tls:
            self.authority = Authority(self.directory, "authority", P256)
            certificate, key = self.authority.sign("broker", "localhost,IP:127.0.0.1")
            self.flags += ["--tls-cert", certificate, "--tls-key", key]
            self.tls = ssl.create_default_context(cafile=self.authority.pem)
            self.client_variables["TIDEMILL_CA"] = str(self.authority.pem)

    def __enter__(self) -> Self:
        try:
            if self.starts_on_entry:
                self.start()
        except BaseException as error:
            self.close(error)
            raise
        return self

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        self.close(error)

    def close(self, error: BaseException | None = None) -> None:
        for process in [*self.spawned, *([self.process] if self.is_running() else [])]:
            process.kill()
            process.wait()
        if isinstance(error, Exception) and (log := self.log()):
            error.add_note(f"--- log of broker {self.node} at {self.http}\n{log[-3000:]}")
        for leader in self.followed.brokers if self.followed else []:
            leader.close(error)
        self.temporary.cleanup()

    def command(self) -> list[object]:
        settings: dict[str, object] = {"--grpc-addr": self.grpc, "--http-addr": self.http, **self.membership}
        # `tidemill dev` chooses these itself.
        if self.subcommand == "start":
            settings |= {"--data-dir": self.data_dir, "--partitions": self.partitions}
        words = [word for setting in settings.items() if setting[1] is not None for word in setting]
        return [*self.prefix, self.binary, self.subcommand, *words, *self.flags]

    def launch(self) -> None:
        """Starts the process without waiting."""
        expect(not self.is_running(), f"broker {self.node} is already running")
        # Release 0.1 would reject the flag --rest-addr.
        environment = inherited_environment() | {"TIDEMILL_REST_ADDR": self.rest} | self.environment
        flags = [str(it) for it in self.flags]
        for flag, value in itertools.pairwise(flags):
            if self.creates_store and flag == "--backup-store" and value.startswith(("file://", "/")) and not (self.data_dir / "tidemill.toml").exists():
                with contextlib.suppress(OSError):
                    Path(value.removeprefix("file://")).mkdir(parents=True, exist_ok=True)
        if "--backup-store" in flags and not self.has_automatic_backups and self.binary == TIDEMILL:
            environment = {"TIDEMILL_BACKUP_LOG": "false", "TIDEMILL_BACKUP_INTERVAL_SECONDS": "0"} | environment
        if not self.http.startswith(("127.", "localhost", "[::1]")):
            # The network is the test's own.
            choices = {"TIDEMILL_AUTH": "none", "TIDEMILL_TLS": "--tls-cert" in flags, "TIDEMILL_PEER_TLS": "--peer-tls-cert" in flags}
            environment = {name: str(value).lower() for name, value in choices.items()} | environment
        if launchers.KIND:
            if self.prefix or self.popen or self.binary != TIDEMILL:
                raise Skipped(f"the launcher `{launchers.KIND}` cannot apply a prefix, process options or another binary")
            self.process = launchers.launch(self.command()[1:], environment, self.log_path)
            return
        with open(self.log_path, "ab") as log:
            options: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, "env": environment}
            self.process = subprocess.Popen([str(word) for word in self.command()], **(options | self.popen))

    def start(self) -> float:
        """Starts the broker, and returns the seconds until it was ready.

        A cluster member or a standby cannot become ready by itself, so it only has to be live.
        """
        started, is_standby = time.monotonic(), "--standby-of" in self.flags
        if self.may_follow and not (self.membership or is_standby or (self.data_dir / "tidemill.toml").exists()):
            self.followed = Leaders(self, [Broker(binary=self.binary) for _ in range(2)])
        if self.followed:
            self.followed.start()
        self.launch()
        if self.membership or is_standby:
            self.wait_until_live()
        else:
            self.wait_until_ready()
        if self.followed:
            self.followed.settle()
        return time.monotonic() - started

    def health(self) -> Any:
        """The document of `/health`, or None if the broker is not live yet."""
        expect(self.is_running(), f"broker {self.node} has exited with code {self.process.returncode}")
        status, body = self.request("GET", "/health")
        expect(status in (200, 503), f"/health: {status} {body}")
        return body if status == 200 else None

    def wait_until_live(self) -> None:
        eventually(f"the start of broker {self.node}", self.health, retry_on=DISCONNECTED)

    def wait_until_ready(self, seconds: float = TIMEOUT_SECONDS) -> None:
        """Waits until all partitions are loaded and have a leader."""

        def is_ready() -> bool:
            health = self.health() or {}
            # An anonymous client of a broker with authentication gets only the status.
            is_led = health.get("status") == "UP" or health.get("partitions_without_leader") == []
            return is_led and not health.get("partitions_loading")

        eventually(f"the readiness of broker {self.node}", is_ready, seconds, retry_on=DISCONNECTED)

    def fails_to_start(self, *parts: str) -> int:
        """The broker must exit with an error that contains all parts. Returns the exit code."""
        offset = len(self.log())
        self.launch()
        expect(self.process.wait(TIMEOUT_SECONDS) != 0, "the broker has exited without an error")
        contains(self.log()[offset:], *parts)
        return self.process.returncode

    def is_running(self) -> bool:
        return hasattr(self, "process") and self.process.poll() is None

    def stop(self) -> None:
        """Sends SIGTERM, and expects a clean shutdown."""
        self.process.terminate()
        code = self.process.wait(TIMEOUT_SECONDS)
        expect(code == 0, f"broker {self.node} has exited with code {code} after SIGTERM")

    def kill(self) -> None:
        """Sends SIGKILL. The broker must not have failed by itself before."""
        self.process.kill()
        code = self.process.wait()
        expect(code in (0, -signal.SIGKILL), f"broker {self.node} had already exited with code {code}")

    def pause(self) -> None:
        pause_process(self.process.pid)

    def resume(self) -> None:
        self.process.send_signal(signal.SIGCONT)

    def log(self) -> str:
        """The output of all starts."""
        return self.log_path.read_text(errors="replace") if self.log_path.exists() else ""

    def log_lines(self, *parts: str) -> list[str]:
        return [line for line in self.log().splitlines() if all(part in line for part in parts)]

    def record_page(self, partition: int, position: int, topic: str = "default") -> list[str]:
        """Through a follower, a page is empty only if the leaders have no further records either."""
        read = partial(super().record_page, partition, position, topic)
        leaders = [it for it in self.followed.brokers if it.is_running()] if self.followed else []
        if any(Api(it.http, self.headers, self.tls).record_page(partition, position, topic) for it in leaders):
            return eventually(f"the replication of position {position} in partition {partition}", read)
        return read()

    def leader_metric(self, name: str, *labels: str) -> float:
        """Like `metric`, for one that only the leaders of partitions report."""
        return sum(broker.metric(name, *labels) for broker in (self.followed.brokers if self.followed else [self]))

    def resident_bytes(self, field: str = "VmRSS") -> int:
        return int(Path(f"/proc/{self.process.pid}/status").read_text().split(f"\n{field}:")[1].split()[0]) * 1024

    def cpu_seconds(self) -> float:
        fields = stat_of(self.process.pid)
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def log_in(self, user: str, password: str = PASSWORD) -> None:
        """Sets the user of later requests and subcommands."""
        self.headers |= basic(user, password)
        self.client_variables |= {"TIDEMILL_USER": user, "TIDEMILL_PASSWORD": password}

    def client_environment(self) -> dict[str, str]:
        """The variables with which subcommands find the broker and log in."""
        scheme = "https://" if self.tls else ""
        addresses = {"TIDEMILL_ADDRESS": scheme + self.grpc, "TIDEMILL_HTTP_ADDRESS": scheme + self.http}
        return inherited_environment() | addresses | self.client_variables

    def run(self, *words: object, environment: Mapping[str, str] | None = None, **options: Any) -> subprocess.CompletedProcess[str]:
        """Runs a subcommand against this broker, with additional variables and the options of `tidemill`."""
        if launchers.KIND:
            launchers.hand_over()
        return tidemill(*words, binary=self.client_binary, env={**self.client_environment(), **(environment or {})}, **options)

    def json(self, *words: object, **options: Any) -> Any:
        """The output of a subcommand with `--output json`, without its envelope."""
        return json.loads(self.run(*words, "--output=json", **options).stdout)["data"]

    def fails(self, parts: str | Sequence[str], *words: object, code: int = 1, **options: Any) -> subprocess.CompletedProcess[str]:
        """The subcommand must exit with `code`, and with a message that contains all parts."""
        done = self.run(*words, check=False, **options)
        expect(done.returncode == code and "panicked" not in done.stderr, f"expected exit code {code}: {done!s:.2000}")
        contains(done.stderr, *([parts] if isinstance(parts, str) else parts))
        return done

    def spawn(self, *words: object, environment: Mapping[str, str] | None = None, prefix: Sequence[object] = (),
              **options: Any) -> subprocess.Popen[str]:
        """Starts a subcommand in the background, with its output in pipes. `close` kills it."""
        command = [str(word) for word in (*prefix, self.client_binary, *words)]
        defaults: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        defaults["env"] = {**self.client_environment(), **(environment or {})}
        self.spawned.append(subprocess.Popen(command, text=True, **(defaults | options)))
        return self.spawned[-1]
