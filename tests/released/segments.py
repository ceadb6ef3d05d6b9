"""Opens a history of version 6 from a killed broker. It has sealed segments, a group, a growing segment and saved instances.
Only the second archive has page checksums. `--record BINARY` replaces that one."""

import json
import sys
import tarfile
from pathlib import Path

from tests.harness import PROCESSES, Broker, Suite, eventually, same
from tests.history.sqlite_copy import query_copy
from tests.released.released import HERE, unpack

ARCHIVE, FLAGS = "0.5-checksums", ["--history-days", 36_500, "--controlled-clock"]
COUNT = 20
suite = Suite("released")


def variables(number):
    return {"type": "work", "tier": ["gold", "basic"][number % 2], "text": f"{number} ü " * 500}


def record(binary):
    with Broker(binary=Path(binary).resolve(), partitions=1, flags=FLAGS) as broker:
        broker.run("deploy", PROCESSES / "one_task.bpmn")
        for number in range(COUNT):
            broker.post("/actuator/clock/add", {"offsetMilli": 86_400_000 * (1 if number else -COUNT)})
            broker.post(f"process-instances/{broker.create('one_task', variables(number), businessId=f'B{number}')}/cancellation", {})
        broker.create("one_task", variables(COUNT), businessId=f"B{COUNT}")
        history = broker.data_dir / "history/1"
        sql = f"SELECT 1 FROM redo_recent, redo_archive WHERE (SELECT count(*) FROM segment) >= {COUNT - 1}"
        eventually("the files", lambda: list(history.glob("ended/*.group")) and query_copy(history / "open.db", sql))
        broker.kill()
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            archive.add(broker.data_dir, "data")


def check(archive, is_corrupt=False):
    broker = Broker(partitions=1, flags=FLAGS)
    unpack(archive, broker.directory)
    if is_corrupt:
        path = broker.data_dir / "history/1/open.db"
        path.write_bytes(path.read_bytes().replace(b"key_max", b"key_may"))
    with broker:
        for number in range(COUNT + 1):
            [instance] = broker.find("process-instances", businessId=f"B{number}")
            found = broker.search("variables", processInstanceKey=instance["processInstanceKey"])
            same({it["name"]: json.loads(it["value"]) for it in found}, variables(number))
        same(len(broker.search("process-instances", variables=[{"name": "tier", "value": '"basic"'}])), COUNT // 2)
        request = {"processDefinitionId": "one_task", "groupBy": "tier", "to": "2100-01-01T00:00:00Z"}
        same([it["canceled"] for it in broker.post("process-definitions/statistics/analytics", request)["groups"]], [COUNT // 2] * 2)
        same(any(broker.log_lines(text) for text in ("corrupt", "rebuil", "is lost")), is_corrupt)


@suite.check("the column segments of 0.5 are read, without a repair")
def opens():
    check("0.5-segments")
    check(ARCHIVE)


@suite.check("the stored page checksums detect a changed byte")
def detects():
    check(ARCHIVE, is_corrupt=True)


if __name__ == "__main__":
    sys.exit(record(*sys.argv[2:]) if sys.argv[1:2] == ["--record"] else suite.main())
