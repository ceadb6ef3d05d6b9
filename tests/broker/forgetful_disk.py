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

    def forget(self):
        self.process.stdin.write("forget\n")
        self.process.stdin.flush()
        response = self.process.stdout.readline().strip()
        if not response.startswith("forgot"):
            raise AssertionError(f"the forgetful filesystem did not forget: {response}")
        return response

    def close(self):
        self.process.stdin.write("quit\n")
        self.process.stdin.flush()
        self.process.wait(timeout=30)
