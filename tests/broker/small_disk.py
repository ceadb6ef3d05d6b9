"""A small filesystem that tests can fill."""

import errno
import os
import pathlib
import subprocess
import tempfile

from tests.harness import Skipped, eventually

DISK_BYTES = 256 << 20


def free_bytes(path):
    found = os.statvfs(path)
    return found.f_bavail * found.f_frsize


class SmallDisk:
    """An ext4 of its own in a file; needs root and loop devices."""

    def __init__(self, size_bytes=DISK_BYTES):
        self.size_bytes = size_bytes

    def __enter__(self):
        self.folder = tempfile.TemporaryDirectory(prefix="tidemill-disk-")
        base = pathlib.Path(self.folder.name)
        self.path = base / "mount"
        self.path.mkdir()
        if os.geteuid() != 0:
            raise Skipped("a disk of its own needs root")
        with open(base / "image", "wb") as image:
            image.truncate(self.size_bytes)
        for command in (
            ["mkfs.ext4", "-q", "-F", "-m", "0", str(base / "image")],
            ["mount", "-o", "loop", str(base / "image"), str(self.path)],
        ):
            try:
                done = subprocess.run(command, capture_output=True, text=True)
            except FileNotFoundError:
                raise Skipped(f"{command[0]} is missing") from None
            if done.returncode:
                raise Skipped(f"{command[0]} is not possible: {done.stderr.strip()}")
        return self

    def __exit__(self, *_):
        # The system lets go of the files of a killed process' io_uring a little later than of the process.
        eventually("the end of the mount", self.unmount)
        self.folder.cleanup()

    def unmount(self):
        return subprocess.run(["umount", str(self.path)], capture_output=True).returncode == 0

    def free_bytes(self):
        return free_bytes(self.path)

    def ballast(self, leave_bytes):
        """Fills the disk up to so many bytes, or to the last one where others write at the same time."""
        with open(self.path / "ballast", "ab", buffering=0) as file:
            try:
                while (rest := self.free_bytes() - leave_bytes) > 0:
                    file.write(b"b" * min(rest, 1 << 20))
                os.fsync(file.fileno())
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise

    def clear(self):
        """Takes the ballast away."""
        (self.path / "ballast").unlink(missing_ok=True)
