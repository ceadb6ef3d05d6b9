"""Restores a backup that has the log and the dead letters of a lagging sink. `--record BINARY` replaces the archive."""

import json
import sys
import tarfile
from pathlib import Path

from tests.broker.safe_defaults import lagging_backup, restored
from tests.harness import Suite, contains, eventually, temporary_directory
from tests.released.released import HERE, unpack
from tests.sinks.exports import add, dead_letters
from tests.sinks.targets import Receiver

ARCHIVE = "0.6-unexported-log"
suite = Suite("released")


def record(binary):
    with temporary_directory() as folder, tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
        keys = lagging_backup(folder, Receiver(folder), True, binary=Path(binary).resolve())
        (folder / "keys.json").write_text(json.dumps(keys))
        for name in ("backups", "keys.json"):
            archive.add(folder / name, name)


@suite.check("the records from before the snapshot of a backup are exported")
def opens():
    with temporary_directory() as folder:
        unpack(ARCHIVE, folder)
        keys, receiver = set(json.loads((folder / "keys.json").read_text())), Receiver(folder)
        with restored(folder, 1, flags=["--sink-dir", folder]) as broker:
            contains(str(dead_letters(broker, "hook")), "rejected")
            add(broker, "hook", receiver.settings())
            eventually("all instances", lambda: keys <= {str(it["key"]) for it in receiver.read()})


if __name__ == "__main__":
    sys.exit(record(*sys.argv[2:]) if sys.argv[1:2] == ["--record"] else suite.main())
