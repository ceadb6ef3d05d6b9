"""One broker of Tidemill under `tidemill load`."""
from __future__ import annotations

import os
import pathlib
import socket
import subprocess
import sys
from collections.abc import Sequence

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.append(str(ROOT / "tests" / "broker"))
from in_turn import Failed, Result, System, measured, until  # noqa: E402
from ports import free_address  # noqa: E402


def listens(address: str) -> bool:
    host, port = address.rsplit(":", 1)
    try:
        socket.create_connection((host, int(port)), timeout=1).close()
    except OSError:
        return False
    return True


class LoadedBroker(System):
    """A broker with a data directory and ports of its own."""

    def __init__(self, name: str, binary: str | pathlib.Path, folder: pathlib.Path, settings: Sequence[str] = (),
                 scheme: str = "", environment: dict[str, str] | None = None) -> None:
        super().__init__()
        self.name, self.environment = name, environment or {}
        grpc, self.http, self.rest = free_address(), free_address(), free_address()
        self.address = scheme + grpc
        self.data_dir, self.log_path = folder / name, folder / f"{name}.log"
        self.command = [binary, "start", "--data-dir", self.data_dir, "--grpc-addr", grpc, "--http-addr", self.http, *settings]
        process = self.launch()
        try:
            until(lambda: listens(grpc), name, process)
        except Failed as failed:
            self.end()
            raise Failed(f"{failed}: {self.log_path.read_text(errors='replace')[-800:]}") from None

    def launch(self) -> subprocess.Popen:
        """Starts its process, for the first time or after the last one has ended."""
        with open(self.log_path, "ab") as log:
            # Release 0.1 has no REST address, and no flag for it.
            process = subprocess.Popen([str(word) for word in self.command], stdout=log, stderr=log, stdin=subprocess.DEVNULL,
                                       env={**os.environ, "TIDEMILL_REST_ADDR": self.rest})
        self.servers = [process]
        return process

    def under_load(self, tool: str | pathlib.Path, *flags: object) -> Result:
        """The report of the load tool, with what the broker took for it."""
        command = [tool, "load", "--address", self.address, "--json", "--quiet", *flags]
        result = self.accounted(lambda: measured(command, environment=self.environment)[-1])
        return {**result, "started": result["ledger"]["acknowledged"]}
