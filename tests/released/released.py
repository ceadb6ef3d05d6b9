"""The data directories of earlier releases: how to open one, and what it must contain.

An archive has `data/` and `expected.json`. From 0.2 on it also has a users file, an encrypted backup store, the history
and the audit log.
"""

import json
import pathlib
import tarfile

from tests.harness import PROCESSES, Broker, eventually, expect
from tests.released import newer

HERE = pathlib.Path(__file__).resolve().parent

# "0.3" predates the record types of `newer.py`, and its history lacks their columns.
RELEASES = ["0.1", "0.2", "0.3", "0.3-engine", "0.3.0", "0.4.0", "0.5.0"]
USER, PASSWORD = "keeper", "password-of-the-archive"
TOPICS = ["default", "second"]
SEARCHES = ["process-instances", "element-instances", "variables", "jobs", "incidents", "audit-logs", "users"]
TRACE_ID = "0af7651916cd43dd8448eb211c80319c"


def variables_of(order):
    return {
        "order": order,
        "parcels": ["a", "é"],
        "note": "naïve 東京 🌊",
        "id": 2**53 + 1,
        "nested": {"x": [0.25, None]},
    }


def pack(release, directory):
    with tarfile.open(HERE / f"{release}.tar.xz", "w:xz") as archive:
        archive.add(directory / "data", "data")


def unpack(release, directory):
    with tarfile.open(HERE / f"{release}.tar.xz") as archive:
        archive.extractall(directory, filter="data")


def has_stores(directory):
    return (directory / "users.toml").exists()


def backup_flags(directory):
    return ["--backup-store", f"file://{directory}/backups", "--backup-key-file", str(directory / "backup.key")]


def archived_broker(directory, data="data", flags=()):
    """A broker on an unpacked archive, with its users file."""
    # The recorded history and audit log would expire after 30 days.
    broker = Broker(data_dir=directory / data, flags=[*flags, *["--history-days", 3650] * has_stores(directory)])
    if has_stores(directory):
        broker.flags += ["--auth", "basic", "--users-file", directory / "users.toml"]
        broker.log_in(USER, PASSWORD)
    return broker


def search_topics(broker, entity):
    return [row for topic in TOPICS for row in broker.search(entity, topic)]


def work(broker, job_type, count, topic, **variables):
    """Completes jobs with the command line, because release 0.1 has no REST API."""
    done = broker.run("worker", job_type, "--jobs", count, "--topic", topic, "--variables", json.dumps(variables), "--output=json")
    return [json.loads(line)["data"] for line in done.stdout.splitlines()]


def check_trace_contexts(broker, topic, orders, traced):
    """Inspects the jobs of the called instances, and then makes them available again."""
    jobs = broker.wait_for_jobs("carry", len(orders), topic)
    found = {job["variables"]["order"] for job in jobs if TRACE_ID in job["customHeaders"].get("traceparent", "")}
    expect(found == orders.keys() & traced, f"topic {topic}: {found} have a trace context")
    for job in jobs:
        broker.post(f"/v2/jobs/{job['jobKey']}/failure", {"retries": 1}, topic=topic)


def finish_instances(broker, instances, traced=()):
    """Drives every instance past all of its wait states, and compares its final variables. `traced` lists the orders whose
    instances have a trace context."""
    for topic, keys in instances.items():
        count = len(keys)
        expect(all(map(broker.is_active, keys.values())), f"topic {topic} has lost an instance")
        work(broker, "pack", count, topic, packed=True)
        work(broker, "label", 2 * count, topic)
        if traced:
            check_trace_contexts(broker, topic, keys, traced)
        work(broker, "carry", count, topic, carrier="barge")
        for order in keys:
            broker.run("publish", "payment", "--correlation-key", order, "--variables", '{"paid": 9}', "--topic", topic)
        incidents = broker.json("incidents", "--topic", topic)["items"]
        expect(sorted(int(row["processInstanceKey"]) for row in incidents) == sorted(keys.values()), incidents)
        for row in incidents:
            scope = row["processInstanceKey"]
            broker.run("resolve", row["incidentKey"], "--scope", scope, "--variables", '{"rate": 2}', "--topic", topic)
        added = {"packed": True, "labels": ["A", "É"], "carrier": "barge", "paid": 9, "rate": 2, "price": 6}
        expected = {key: {**variables_of(order), **added, "receipt": order} for order, key in keys.items()}
        found = {int(job["processInstanceKey"]): job["variables"] for job in work(broker, "report", count, topic)}
        expect(found == expected, f"topic {topic}: {found} instead of {expected}")
    for keys in instances.values():
        for key in keys.values():
            eventually(f"the end of {key}", lambda key=key: not broker.is_active(key))


def check_searches(broker, searches):
    """Later releases may add rows and fields, and fill fields that were null."""
    for entity, rows in searches.items():
        expect(rows, f"the archive has no {entity}")
        found = search_topics(broker, entity)
        for row in rows:
            fields = {name: value for name, value in row.items() if value is not None}
            expect(any(fields.items() <= other.items() for other in found), f"{entity}: {row} is missing or changed")


def check_sink(broker, last_key):
    """The stored sink continues its files and its sequence numbers."""

    def exported():
        paths = sorted(broker.data_dir.glob("sinks/files/out/*/*.jsonl"))
        records = [json.loads(line) for path in paths for line in path.read_text().split("\n")[:-1]]
        return any(record["value"]["processInstanceKey"] == last_key for record in records) and records

    records = eventually("the export of the new instance", exported)
    expect(len({record["value"]["processInstanceKey"] for record in records}) == len(records) > 8, "each instance appears once")
    for partition in {record["partitionId"] for record in records}:
        numbers = [record["sequence"] - (partition << 51) for record in records if record["partitionId"] == partition]
        expect(numbers == list(range(1, len(numbers) + 1)), numbers)


def check_data(directory):
    expected = json.loads((directory / "expected.json").read_text())
    is_restored = "0.6.0" in (directory / "data/tidemill.toml").read_text()
    with archived_broker(directory) as broker:
        formats = broker.get("/cluster")["formats"]
        expect(formats["inUse"] == (formats["newest"] if is_restored else "0.5.0"), f"the first start uses {formats}")
        if has_stores(directory):
            check_searches(broker, expected["searches"])
            # The migrated history does not depend on the files of release 0.2.
            broker.stop()
            broker.start()
            broker.run("deploy", PROCESSES / "one_task.bpmn")
            check_searches(broker, expected["searches"])
            expect(not list(broker.data_dir.glob("history/1/2*.db")), "the day files of release 0.2 are removed")
        finish_instances(broker, expected["instances"], expected.get("traced", ()))
        for topic, stored in expected.get("newer", {}).items():
            newer.finish(broker, topic, stored)
        key = int(broker.json("create", "shipping")["processInstanceKey"])
        broker.stop()
        broker.start()
        expect(work(broker, "carry", 1, "default")[0]["processInstanceKey"] == str(key), "the new instance is lost")
        if "sink" in expected:
            check_sink(broker, key)
