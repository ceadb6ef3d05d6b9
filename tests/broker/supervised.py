"""A broker and the service manager that started it: what it tells, sockets that it is given, and its log's levels."""

import os
import socket
import tempfile

from tests.harness import Broker, eventually, expect


class Manager:
    """Does what systemd does for a service of type notify whose sockets it has opened."""

    def __init__(self, broker):
        self.folder = tempfile.TemporaryDirectory(prefix="tidemill-manager-")
        self.path = f"{self.folder.name}/notify"
        self.mailbox = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.mailbox.bind(self.path)
        self.mailbox.setblocking(False)
        self.said = []
        host, port = broker.grpc.rsplit(":", 1)
        self.listener = socket.create_server((host, int(port)))
        broker.environment = {"NOTIFY_SOCKET": self.path, "WATCHDOG_USEC": "2000000", "LISTEN_FDS": "1"}
        broker.popen = {"preexec_fn": self.hand_over, "close_fds": False}
        # The process ID is known only after the fork, so a shell sets it before it executes the broker.
        broker.prefix = ["sh", "-c", 'LISTEN_PID=$$ WATCHDOG_PID=$$ exec "$@"', "-"]

    def hand_over(self):
        """In the new process: its first free descriptor is the socket, and only it may use it."""
        os.dup2(self.listener.fileno(), 3, inheritable=True)

    def hears(self, word):
        while True:
            try:
                self.said += self.mailbox.recv(4096).decode().split("\n")
            except BlockingIOError:
                return word in self.said


def told():
    broker = Broker(partitions=1)
    manager = Manager(broker)
    with broker:
        eventually("READY=1", lambda: manager.hears("READY=1"))
        manager.said.clear()
        eventually("WATCHDOG=1 again and again", lambda: manager.hears("WATCHDOG=1") and manager.said.count("WATCHDOG=1") > 2)
        broker.stop()
        expect(manager.hears("STOPPING=1"), f"only {manager.said} was told")
        # The socket is still open: whoever connects waits for the next start.
        with socket.create_connection(manager.listener.getsockname(), timeout=5):
            broker.start()
            expect(manager.hears("READY=1"), "it served again at the same socket")


def levels():
    with Broker(partitions=1) as broker:
        broker.run("log", "tidemill_broker=debug", "warn")
        loggers = broker.get("/actuator/loggers")["loggers"]
        expect(loggers["ROOT"]["configuredLevel"] == "WARN", loggers)
        expect(loggers["tidemill_broker"]["effectiveLevel"] == "DEBUG", loggers)
        broker.post("/actuator/loggers/ROOT", {"configuredLevel": "INFO"}, 204)
        refused = broker.run("log", "loud", check=False)
        expect(refused.returncode == 1 and "off, error, warn" in refused.stderr, refused.stderr)


def add(suite):
    suite.one("the service manager hears of the broker, and its sockets are used", told)
    suite.one("the log's levels change while it runs", levels)
