"""A file system that loses unflushed data, as a power loss does."""

import subprocess
import tempfile

from tests.harness import TARGET


class ForgetfulDisk:
    """A mount that forgets on demand."""

    def __init__(self):
        self.folder = tempfile.TemporaryDirectory(prefix="tidemill-forgetful-")
        program = TARGET / "debug" / "forgetful"
        self.process = subprocess.Popen([str(program), self.folder.name, "4096"], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True)
        response = self.process.stdout.readline().strip()
        if response != "mounted":
            raise SystemExit(f"the forgetful filesystem does not mount: {response}")

    def command(self, line, expected):
        self.process.stdin.write(f"{line}\n")
        self.process.stdin.flush()
        response = self.process.stdout.readline().strip()
        if not response.startswith(expected):
            raise AssertionError(f"the forgetful filesystem has responded to '{line}' with '{response}'")
        return response

    def forget(self):
        return self.command("forget", "forgot")

    def crash_at(self, operation, pattern):
        """Kills the next process that starts this operation on a matching path. The pattern has one `*`."""
        self.command(f"crash {operation} {pattern}", "armed")

    def close(self):
        self.process.stdin.write("quit\n")
        self.process.stdin.flush()
        self.process.wait(timeout=30)
