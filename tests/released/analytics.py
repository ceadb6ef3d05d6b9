"""Opens a history of release 0.4 with a rollup, duration targets, a pinned clock and the index of tasks.
`--record BINARY` replaces the archive. `--keep BINARY` records it again after release 0.5 has upgraded and extended it."""

import json
import sys
import tarfile
from pathlib import Path

from tests.harness import Broker, Suite, eventually, expect, same
from tests.history.analytics import DAY, Workload, model, report
from tests.history.sqlite_copy import query_copy
from tests.released.released import HERE, unpack

KEPT = "0.5-kept-segments"
ARCHIVE, FLAGS = "0.4-analytics", ["--history-days", 36_500, "--controlled-clock"]
suite = Suite("released")


def rollups(broker: Broker) -> list[object]:
    return [row for path in sorted(broker.data_dir.glob("history/1/ended/*.db"))[:1] for row in query_copy(path, "SELECT run FROM rollup")]


def record(binary: str) -> None:
    with Broker(binary=Path(binary).resolve(), partitions=1, flags=FLAGS) as broker:
        workload = Workload(broker, 1)
        offered = '<zeebe:userTask/><zeebe:assignmentDefinition candidateGroups="sales"/>'
        for _ in range(6):
            workload.step(5, DAY)
        broker.deploy({"offer.bpmn": model("offer", 1).replace("<zeebe:userTask/>", offered)})
        # This instance is too large to stay in the history's memory.
        broker.create("offer", {"padding": "x" * 300_000})
        eventually("a rollup", lambda: rollups(broker))
        pack(broker, ARCHIVE)


def keep(binary: str) -> None:
    broker = Broker(binary=Path(binary).resolve(), partitions=1, flags=FLAGS)
    unpack(ARCHIVE, broker.directory)
    with broker:
        broker.run("cluster", "upgrade", "--finish")
        workload = Workload(broker, 2)
        for _ in range(12):
            workload.step(5, DAY)
        eventually("a new segment", lambda: list(broker.data_dir.glob("history/1/ended/*.seg")))
        pack(broker, KEPT)


def pack(broker: Broker, name: str) -> None:
    (broker.directory / "report.json").write_text(json.dumps(report(broker, groupBy="country")))
    broker.stop()
    with tarfile.open(HERE / f"{name}.tar.xz", "w:xz") as archive:
        for part in ("data", "report.json"):
            archive.add(broker.directory / part, part)


@suite.check("the rollups, targets and task index of 0.4 are read")
def continues() -> None:
    broker = Broker(partitions=1, flags=FLAGS)
    unpack(ARCHIVE, broker.directory)
    expect(rollups(broker), "the archive has a rollup")
    with broker:
        same(report(broker, groupBy="country"), json.loads((broker.directory / "report.json").read_text()))
        [task] = broker.search("user-tasks", candidateGroup="sales", state="CREATED")
        broker.post(f"user-tasks/{task['userTaskKey']}/assignment", {"assignee": "ann"})
        same([it["userTaskKey"] for it in broker.search("user-tasks", assignee="ann")], [task["userTaskKey"]])


@suite.check("the segments of 0.4 that 0.5 has kept are converted, and give the same report")
def converted() -> None:
    broker = Broker(partitions=1, flags=FLAGS)
    unpack(KEPT, broker.directory)
    with broker:
        same(report(broker, groupBy="country"), json.loads((broker.directory / "report.json").read_text()))
        same(list(broker.data_dir.glob("history/1/ended/*.db*")), [])


if __name__ == "__main__":
    sys.exit({"--record": record, "--keep": keep}[sys.argv[1]](sys.argv[2]) if len(sys.argv) == 3 else suite.main())
