"""Opens data with the formats of feature level 0.5, and finishes its instances: compensations with the variables of their items,
a cycle with an anchor, a fulfilled completion condition, a divided broadcast, a suspended instance with a signal and a
message, a message that is kept for a resumed loop, and the schedule of a replaced version.
`--record BINARY` replaces the archive."""

import shutil
import sys
import tarfile
from datetime import datetime
from pathlib import Path

from tests.broker.sizes import DECLARATIONS, bookings, catch, items, signal
from tests.harness import Broker, Suite, same
from tests.harness.models import definitions
from tests.released.make import force_snapshots
from tests.released.released import HERE, unpack
from tests.released.running import FLAGS, complete, flows, task, timer

ARCHIVE = "0.5-schedules"
ITEM_COUNT = 120
MONTHLY = '<startEvent id="monthly"><timerEventDefinition><timeCycle>R/P1M</timeCycle></timerEventDefinition></startEvent>'
PAYROLL = definitions("payroll", task("e") + MONTHLY + task("salary") + flows("monthly", "salary"))
suite = Suite("released")


def pin(broker, day):
    broker.post("/actuator/clock/pin?wait=true", {"epochMilli": int(datetime.fromisoformat(f"2035-{day}T12:00:00Z").timestamp() * 1000)})


def record(binary):
    first = items("<completionCondition>=true</completionCondition>")
    contents = {
        "trip": bookings() + task("confirm") + flows("e", "confirm", "back"),
        "cycle": task("e") + timer("e", "Cycle", "R/P1M", "remind"),
        "crowd": f'<subProcess id="e">{first}<startEvent id="b1"/>{catch("wait", signal("a"))}{flows("b1", "wait")}</subProcess>',
        "paused": '<task id="e"/><receiveTask id="pay" messageRef="paid"/>' + catch("go", signal("a")) + task("ship")
        + flows("e", "pay", "ship") + flows("e", "go", "ship"),
        "loop": '<receiveTask id="e" messageRef="paid"/>' + task("post") + flows("e", "post", "e"),
    }
    with Broker(binary=Path(binary).resolve(), flags=[*FLAGS, "--time-zone", "UTC", "--snapshot-log-bytes", 1 << 20]) as broker:
        broker.deploy({f"{name}.bpmn": definitions(name, content, after=DECLARATIONS) for name, content in contents.items()})
        pin(broker, "01-31")
        keys = [broker.create(name, {"size": ITEM_COUNT, "i": 1}) for name in ("trip", "trip", "cycle", "paused")]
        job = broker.wait_for_jobs("confirm", 2, timeout=1000)[0]
        broker.post(f"jobs/{job['jobKey']}/completion", {})
        broker.post(f"process-instances/{job['processInstanceKey']}/cancellation", {})
        broker.create("crowd", {"size": 600})
        broker.post(f"process-instances/{keys[-1]}/suspension", {})
        broker.post("messages/publication", {"name": "paid", "correlationKey": "1", "timeToLive": 60_000})
        broker.post("signals/broadcast", {"signalName": "a"})
        loop = broker.create("loop", {"i": 2})
        broker.post(f"process-instances/{loop}/suspension", {})
        for _ in range(2):
            broker.post("messages/publication", {"name": "paid", "correlationKey": "2", "timeToLive": 60_000})
        broker.deploy({"payroll.bpmn": PAYROLL})
        pin(broker, "02-28")
        broker.post(f"process-instances/{loop}/resumption", {})
        complete(broker, "salary")
        broker.deploy({"payroll.bpmn": definitions("payroll", task("e"))})
        complete(broker, "remind")
        force_snapshots(broker)
        broker.stop()
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            archive.add(broker.data_dir, "data")


def finish(replays):
    broker = Broker(flags=[*FLAGS, "--time-zone", "UTC"])
    unpack(ARCHIVE, broker.directory)
    if replays:
        for directory in (broker.data_dir / "history", *broker.data_dir.glob("partitions/*/snapshots")):
            shutil.rmtree(directory)
    with broker:
        for job_type in ("post", "post", "confirm"):
            complete(broker, job_type)
        latest = broker.find("process-definitions", processDefinitionId="payroll", version=2)[0]
        broker.post(f"resources/{latest['processDefinitionKey']}/deletion", {})
        same(sorted(job["variables"]["i"] for job in broker.wait_for_jobs("undo", ITEM_COUNT)), list(range(1, ITEM_COUNT + 1)))
        broker.run("resume", broker.find("process-instances", state="SUSPENDED")[0]["processInstanceKey"])
        broker.wait_for_jobs("ship", 2)
        for day, count in (("03-30", 0), ("03-31", 1), ("04-30", 1), ("05-30", 0)):
            pin(broker, day)
            same((day, [len(broker.activate(it, timeout=10**11)) for it in ("remind", "salary")]), (day, [count, count]))


@suite.check("the instances of feature level 0.5 continue")
def continues():
    finish(replays=False)


@suite.check("they continue after a replay of the log")
def replays():
    finish(replays=True)


if __name__ == "__main__":
    sys.exit(record(sys.argv[2]) if sys.argv[1:2] == ["--record"] else suite.main())
