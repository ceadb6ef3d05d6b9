"""The binary under test, shared models and temporary directories."""

import contextlib
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
TIDEMILL = Path(os.environ.get("TEST_BINARY", TARGET / "debug" / "tidemill")).absolute()
LAB = Path(os.environ.get("TEST_LAB", TARGET / "debug" / "tidemill-lab")).absolute()
PROCESSES = ROOT / "tests" / "processes"
ORDER = ROOT / "samples" / "order.bpmn"


@contextlib.contextmanager
def temporary_directory() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="tidemill-test-") as name:
        yield Path(name)
