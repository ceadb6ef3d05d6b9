"""Opens a history with age slots, and with segments that mark their empty text columns. `--record BINARY` replaces the archive."""

import sys
import tarfile
from pathlib import Path

from tests.harness import PROCESSES, Broker, Suite, eventually, same
from tests.history.sqlite_copy import query_copy
from tests.released.released import HERE, unpack

ARCHIVE, FLAGS = "0.5-slots", ["--history-days", 36_500, "--controlled-clock"]
COUNT, START_MS, MINUTE_MS = 20, 1_780_000_000_000, 60_000
suite = Suite("released")


def record(binary):
    # With the default sizes, these few instances would fill neither a slot nor a segment.
    with Broker(binary=Path(binary).resolve(), partitions=1, flags=FLAGS, environment={"TEST_TINY_HISTORY": "1"}) as broker:
        broker.run("deploy", PROCESSES / "one_task.bpmn")
        for number in range(COUNT):
            broker.call("PUT", "clock", {"timestamp": START_MS + number * MINUTE_MS})
            broker.create("one_task", {"type": "work"})
            key = broker.create("one_task", {"type": "work", "text": "x" * 3_000}, **({"businessId": "only-one"} if number == 3 else {}))
            broker.post(f"process-instances/{key}/cancellation")
        sql = f"SELECT 1 WHERE (SELECT sum(count) FROM age_slot) >= {2 * COUNT - 2}"
        eventually("the slots", lambda: query_copy(broker.data_dir / "history/1/open.db", sql))
        broker.stop()
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            archive.add(broker.data_dir, "data")


@suite.check("stored age slots follow later changes, and marked segments are searched correctly")
def opens():
    broker = Broker(partitions=1, flags=FLAGS)
    unpack(ARCHIVE, broker.directory)
    with broker:
        broker.call("PUT", "clock", {"timestamp": START_MS + 1_000_000 * MINUTE_MS})
        keys = [it["processInstanceKey"] for it in broker.search("process-instances", state="ACTIVE")]
        for count in range(COUNT, 0, -5):
            report = broker.post("process-definitions/statistics/analytics", {"processDefinitionId": "one_task", "to": "2100-01-01T00:00:00Z"})
            same((report["running"], report["age"]["mean"]), (count, (2_000_000 - count + 1) * MINUTE_MS // 2))
            for key in keys[count - 5 : count]:
                broker.post(f"process-instances/{key}/cancellation")
        same(len(broker.search("process-instances", businessId={"$like": "*ly-o*"})), 1)
        same(len(broker.search("process-instances", businessId={"$exists": False})), 2 * COUNT - 1)
        same(broker.log_lines("corrupt") + broker.log_lines("rebuil"), [])


if __name__ == "__main__":
    sys.exit(record(*sys.argv[2:]) if sys.argv[1:2] == ["--record"] else suite.main())
