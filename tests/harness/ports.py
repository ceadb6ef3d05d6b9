"""Loopback ports. Each belongs to one test process, even while its broker is down."""

import fcntl
import os
import pathlib
import random
import socket
import tempfile

# Below the ephemeral ports, which a reconnecting client could otherwise take from a stopped broker.
FIRST, LAST = 12_000, 31_000
LOCKS = pathlib.Path(tempfile.gettempdir()) / f"tidemill-ports-{os.getuid()}"


def free_port() -> int:
    """Reserves an unused port until this process exits."""
    LOCKS.mkdir(exist_ok=True)
    while True:
        port = random.randint(FIRST, LAST)
        lock = os.open(LOCKS / str(port), os.O_CREAT | os.O_WRONLY, 0o600)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            with socket.socket() as listener:
                listener.bind(("127.0.0.1", port))
            return port
        except OSError:
            os.close(lock)


def free_address() -> str:
    return f"127.0.0.1:{free_port()}"


def is_listening(address: str) -> bool:
    host, port = address.rsplit(":", 1)
    with socket.socket() as connection:
        return connection.connect_ex((host, int(port))) == 0
