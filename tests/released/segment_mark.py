"""Opens a directory with checksummed TOML files and a hard state that names its segment. `--record BINARY` replaces the archive."""

import sys
from pathlib import Path

from tests.harness import PROCESSES, Broker, Suite, eventually, same
from tests.released.released import pack, unpack

ARCHIVE, FLAGS = "0.6-segment-mark", ["--history-days", 36_500]
DATA_DIRECTORY, DAMAGE = 11, 21
suite = Suite("released")


def record(binary):
    with Broker(binary=Path(binary).resolve(), partitions=1, flags=FLAGS) as broker:
        broker.run("deploy", PROCESSES / "one_task.bpmn")
        broker.create("one_task", {"type": "work"})
        broker.stop()
        broker.start()
        broker.run("topic", "create", "second", "--partitions", 1)
        broker.create("one_task", {"type": "work"})
        broker.stop()
        pack(ARCHIVE, broker.directory)


def unpacked():
    broker = Broker(partitions=1, flags=FLAGS)
    unpack(ARCHIVE, broker.directory)
    return broker


@suite.check("a directory with a segment mark and checksums opens whole")
def opens():
    with unpacked() as broker:
        eventually("the instances", lambda: len(broker.search("process-instances", state="ACTIVE")) == 2)
        same(broker.search("process-instances", topic="second"), [])


@suite.check("its stored mark and checksum reveal a lost segment and a changed identity")
def detects():
    broker = unpacked()
    identity = broker.data_dir / "tidemill.toml"
    text = identity.read_text()
    identity.write_text(text.replace("node-id = 0", "node-id = 1"))
    same(broker.fails_to_start("checksum"), DATA_DIRECTORY)
    identity.write_text(text)
    max(path for path in broker.data_dir.glob("partitions/2/journal/*.segment") if path.read_bytes().strip(b"\0")).unlink()
    same(broker.fails_to_start("is missing"), DAMAGE)
    broker.close()


if __name__ == "__main__":
    sys.exit(record(*sys.argv[2:]) if sys.argv[1:2] == ["--record"] else suite.main())
