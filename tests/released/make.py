"""Records the data of a release: TEST_BINARY=PATH/tidemill python -m tests.released.make VERSION

Each instance waits for a job, a message, a timer, an incident, a multi-instance activity and a called process at once,
and has a token at a join and a buffered message. Some instances are in snapshots and some only in the log. The broker
is killed at the end. Add the version to RELEASES in released.py.
"""

import json
import pathlib
import subprocess
import sys
import tempfile

from tests.harness import add_user, eventually, tidemill
from tests.released import newer
from tests.released.released import (
    HERE,
    PASSWORD,
    SEARCHES,
    TOPICS,
    TRACE_ID,
    USER,
    archived_broker,
    backup_flags,
    has_stores,
    search_topics,
    variables_of,
    work,
)


def create_stores(directory):
    add_user(directory / "users.toml", USER, "--role", "admin", password=PASSWORD)
    tidemill("backup", "new-key", directory / "backup.key")
    (directory / "backups").mkdir()


def start_instances(broker, instances, prefix, topics=TOPICS, traced=None):
    """If `traced` is a list, every second instance gets a trace context, and its order is appended to the list."""
    for topic in topics:
        for number in range(2):
            order = f"{prefix}-{topic}-{number}"
            if number == 1 and traced is not None:
                traced.append(order)
                body = {"processDefinitionId": "waits", "variables": variables_of(order)}
                created = broker.post("/v2/process-instances", body, topic=topic, headers={"traceparent": f"00-{TRACE_ID}-00f067aa0ba902b7-01"})
            else:
                created = broker.json("create", "waits", "--variables", json.dumps(variables_of(order)), "--topic", topic)
            instances[topic][order] = int(created["processInstanceKey"])
            receipt = ["--correlation-key", order, "--variables", json.dumps({"receipt": order}), "--topic", topic]
            broker.run("publish", "receipt", *receipt, "--time-to-live", newer.CENTURY_MS)


def force_snapshots(broker):
    """Writes log that leaves no state behind, until each partition of the default topic has a snapshot."""
    padding = json.dumps({"padding": "x" * 100_000})
    for number in range(1000):
        if len({path.parent for path in broker.data_dir.rglob("*.snapshot")}) >= broker.partitions:
            return
        broker.run("publish", "padding", "--correlation-key", number, "--variables", padding, "--time-to-live", "0")
    raise AssertionError("no snapshots were taken")


def delete_data(broker):
    """Writes a suspension, deletions and a purge. The second topic has no snapshot, so it replays them."""
    model = str(HERE.parent / "processes" / "straight.bpmn")
    broker.run("deploy", HERE / "waits.bpmn", "--topic", TOPICS[1])
    start_instances(broker, {topic: {} for topic in TOPICS}, "purged", TOPICS[1:])
    body = {"processDefinitionId": "waits", "variables": variables_of("suspended")}
    created = broker.post("/v2/process-instances", body | {"runtimeInstructions": [{"afterElementId": "delay"}]}, topic=TOPICS[1])
    broker.run("suspend", created["processInstanceKey"])
    broker.run("publish", "payment", "--correlation-key", "suspended", "--topic", TOPICS[1])
    broker.run("resume", created["processInstanceKey"])
    broker.post(f"/v2/resources/{created['processDefinitionKey']}/deletion", {"deleteHistory": True})
    broker.post("/actuator/cluster/purge", {})
    (process,) = broker.json("deploy", model, "--topic", TOPICS[1])["processes"]
    broker.run("create", "straight", "--result", "--topic", TOPICS[1])
    broker.post(f"/v2/resources/{process['processDefinitionKey']}/deletion", {"deleteHistory": True})


def record(directory, version):
    # The archive must contain snapshots, and stay small.
    flags = ["--snapshot-log-bytes", str(1 << 20)]
    if version != "0.1":
        create_stores(directory)
        flags += backup_flags(directory)
    has_deletions = version not in ("0.1", "0.2")
    flags += ["--allow-purge"] * has_deletions
    expected = {"instances": {topic: {} for topic in TOPICS}}
    traced = None if version in ("0.1", "0.2") else expected.setdefault("traced", [])
    with archived_broker(directory, flags=flags) as broker:
        broker.run("topic", "create", TOPICS[1], "--partitions", "1")
        if has_deletions:
            delete_data(broker)
            broker.run("cluster-variable", "set", "shop", '{"limit": 5}')
            broker.run("listeners", "add", "audit", "--type", "audit", "--events", "all")
            expected["sink"] = "created"
            broker.post("/sinks/created", {"type": "file", "path": "out", "intents": ["PROCESS_INSTANCE_CREATION.CREATED"], "min-free-bytes": 0})
        for topic in TOPICS:
            broker.run("deploy", HERE / "waits.bpmn", "--topic", topic)
        broker.run("create", "shipping", "--variables", json.dumps(variables_of("completed")))
        work(broker, "carry", 1, TOPICS[0])
        start_instances(broker, expected["instances"], "early", traced=traced)
        if has_deletions:
            expected["newer"] = {topic: newer.start(broker, topic) for topic in TOPICS}
        force_snapshots(broker)
        broker.stop()
        broker.start()
        start_instances(broker, expected["instances"], "late", traced=traced)
        if has_stores(directory):
            expected["backup"] = "1"
            broker.post("/actuator/backups", {"backupId": 1})
            eventually("the backup", lambda: broker.get("/actuator/backups/1")["state"] == "COMPLETED")
            expected["searches"] = {entity: search_topics(broker, entity) for entity in SEARCHES}
            # The timers are due as soon as the archive is opened.
            elements = expected["searches"]["element-instances"]
            elements[:] = [row for row in elements if row["elementId"] != "delay"]
    (directory / "expected.json").write_text(json.dumps(expected, indent=1))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="tidemill-released-") as directory:
        record(pathlib.Path(directory), sys.argv[1])
        subprocess.run(["tar", "-C", directory, "--sparse", "-cJf", HERE / f"{sys.argv[1]}.tar.xz", "."], check=True)
