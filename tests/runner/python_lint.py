"""Runs ruff on every Python file, and mypy on those that are not tests. Scripts without an extension count.

python3 -m tests.runner.python_lint ruff | mypy
"""

import subprocess
import sys
from pathlib import Path

from .install import LINTERS
from .step import ROOT, TARGET, source_names

UNTYPED = Path(__file__).with_name("untyped.txt")


def is_python(path: Path) -> bool:
    if not path.is_file():
        return False
    if path.suffix:
        return path.suffix == ".py"
    with path.open("rb") as file:
        first_line = file.readline(100)
    return first_line.startswith(b"#!") and b"python" in first_line


def python_files() -> list[str]:
    return [name for name in source_names() if is_python(ROOT / name)]


def is_source(name: str) -> bool:
    """The examples and the fixture are type-checked by their own suite, which has their libraries. The gRPC stubs are not installed here."""
    is_library = name.startswith(("tests/runner/", "tests/harness/")) and name != "tests/harness/rpc.py"
    return is_library or not {"tests", "examples", "fixtures"} & set(Path(name).parts)


def ruff() -> int:
    return subprocess.run([LINTERS / "bin" / "ruff", "check", "--no-cache", *python_files()], cwd=ROOT).returncode


def mypy() -> int:
    exempt = set(UNTYPED.read_text().splitlines())
    files = [name for name in python_files() if is_source(name) and name not in exempt]
    options = ["--strict", "--scripts-are-modules", "--explicit-package-bases", "--follow-imports=silent"]
    command: list[str | Path] = [LINTERS / "bin" / "mypy", *options, "--cache-dir", TARGET / "mypy", *files]
    return subprocess.run(command, cwd=ROOT).returncode


if __name__ == "__main__":
    sys.exit({"ruff": ruff, "mypy": mypy}[sys.argv[1]]())
