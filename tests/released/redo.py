"""Opens data of release 0.4 from a killed broker. Its history has a redo log and changed list items, and its snapshot has an
output collection with appended items. `--record BINARY` replaces the archive."""

import json
import shutil
import sqlite3
import sys
import tarfile
from pathlib import Path

from tests.harness import Broker, Suite, expect, same
from tests.harness.models import definitions
from tests.released.make import force_snapshots
from tests.released.released import HERE, unpack
from tests.released.running import flows, task

ARCHIVE, FLAGS = "0.4-redo", ["--history-days", 36_500]
# The first result makes the instance too large to stay in the history's memory.
RESULTS = ["x" * 300_000, "second", "third", "last"]
suite = Suite("released")


def complete(broker: Broker, job_type: str, **variables: object) -> None:
    broker.post(f"jobs/{broker.wait_for_jobs(job_type)[0]['jobKey']}/completion", {"variables": variables})


def results(broker: Broker, scope_key: str) -> object:
    [variable] = broker.find("variables", scopeKey=scope_key, name="results")
    return json.loads(broker.get(f"variables/{variable['variableKey']}")["value"])


def record(binary: str) -> None:
    collect = """<zeebe:adHoc activeElementsCollection='=for i in 1..4 return "tool"' outputCollection="results" outputElement="=result"/>"""
    tools = f'<adHocSubProcess id="e"><extensionElements>{collect}</extensionElements>{task("tool")}</adHocSubProcess>'
    order = '<task id="e"/>' + task("pay") + task("ship") + flows("e", "pay", "ship")
    with Broker(binary=Path(binary).resolve(), partitions=1, flags=[*FLAGS, "--snapshot-log-bytes", 1 << 20]) as broker:
        broker.deploy({"research.bpmn": definitions("research", tools), "order.bpmn": definitions("order", order)})
        keys = {"research": broker.create("research")}
        keys["tools"] = broker.find("element-instances", elementId="e")[0]["elementInstanceKey"]
        for result in RESULTS[:3]:
            complete(broker, "tool", result=result)
            results(broker, keys["tools"])
        force_snapshots(broker)
        for name in ("ended", "running"):
            keys[name] = broker.create("order", {"name": name})
            complete(broker, "pay")
        complete(broker, "ship")
        broker.find("process-instances", processInstanceKey=keys["ended"], state="COMPLETED")
        broker.kill()
        shutil.copytree(broker.data_dir / "history/1", broker.directory / "copy")
        with sqlite3.connect(broker.directory / "copy/open.db") as history:
            for table in ("redo_recent", "redo_archive", "list_item"):
                expect(history.execute(f"SELECT 1 FROM {table}").fetchone(), f"{table} is empty; record again")
        (broker.directory / "keys.json").write_text(json.dumps(keys))
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            for name in ("data", "keys.json"):
                archive.add(broker.directory / name, name)


@suite.check("the redo log and the appended items of 0.4 are read")
def continues() -> None:
    broker = Broker(partitions=1, flags=FLAGS)
    unpack(ARCHIVE, broker.directory)
    keys = json.loads((broker.directory / "keys.json").read_text())
    with broker:
        states = {it["processInstanceKey"]: it["state"] for it in broker.find("process-instances", processDefinitionId="order")}
        same(states, {keys["ended"]: "COMPLETED", keys["running"]: "ACTIVE"})
        jobs = broker.search("jobs", processInstanceKey=keys["running"])
        same([(it["type"], it["state"]) for it in jobs], [("pay", "COMPLETED"), ("ship", "CREATED")])
        expect(results(broker, keys["tools"]) == RESULTS[:3], "the history has the appended items")
        complete(broker, "tool", result=RESULTS[3])
        complete(broker, "ship")
        for name in ("research", "running"):
            broker.find("process-instances", processInstanceKey=keys[name], state="COMPLETED")
        expect(results(broker, keys["research"]) == RESULTS, "the engine has the appended items")
        same([it["value"] for it in broker.search("variables", processInstanceKey=keys["running"])], ['"running"'])


if __name__ == "__main__":
    sys.exit(record(*sys.argv[2:]) if sys.argv[1:2] == ["--record"] else suite.main())
