"""Subcommands of `tidemill`. `Broker.run` points them at a broker."""

import os
import re
import subprocess
from pathlib import Path
from typing import Any

from .errors import ABORTED, BACKPRESSURE, Refused
from .paths import TIDEMILL
from .waiting import retry

PASSWORD = "a long enough password"
# Subcommands that send a single command to which backpressure applies. Their text output has no error code.
SINGLE_COMMANDS = ("create", "publish")


def inherited_environment() -> dict[str, str]:
    """The variables of this process without its proxies, because tests use only servers that they have started."""
    return {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}


def tidemill(*words: object, check: bool = True, binary: str | Path = TIDEMILL, **options: Any) -> subprocess.CompletedProcess[str]:
    """Runs a subcommand with the options of `subprocess.run`. With `check`, a failure raises `Refused`.

    The error has the code that `--output json` reports, or UNKNOWN without that flag.
    """
    arguments = [str(word) for word in words]
    defaults: dict[str, Any] = {"env": inherited_environment(), "input": "", "timeout": 600}
    defaults |= {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}

    def attempt() -> subprocess.CompletedProcess[str]:
        done = subprocess.run([binary, *arguments], text=True, **(defaults | options))
        if check and done.returncode:
            reported = re.search(r'"error": ?{"code": ?"(\w+)".*', done.stdout or "")
            code, message = (reported[1], reported[0]) if reported else ("UNKNOWN", done.stderr)
            if not reported and words[0] in SINGLE_COMMANDS and re.search(BACKPRESSURE["RESOURCE_EXHAUSTED"], message):
                code = "RESOURCE_EXHAUSTED"
            if not reported and "leader changed before the command was committed" in message:
                code = "ABORTED"
            raise Refused(code, message, f"tidemill {' '.join(arguments)}")
        return done

    # A busy machine can cause an election at any time. Repeating a deployment creates no further version.
    return retry(BACKPRESSURE | ABORTED if words[:1] == ("deploy",) else BACKPRESSURE, attempt)


def is_optimised() -> bool:
    return "development and tests only" not in tidemill("--version").stdout


def add_user(users_file: Path, name: str, *flags: str, password: str = PASSWORD, binary: str | Path = TIDEMILL) -> None:
    tidemill("user", "add", name, *flags, "--users-file", users_file, "--password-stdin", input=password, binary=binary)
