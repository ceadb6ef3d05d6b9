"""Checks that the log and the history contain acknowledged work exactly once."""

import collections
import json
import re
from collections.abc import Collection
from typing import Self

from .api import Api
from .checks import expect
from .cluster import Cluster
from .waiting import eventually

# Other lines are not parsed, which saves most of the time.
RELEVANT = re.compile(r'"intent":"(ELEMENT_ACTIVATED|ELEMENT_COMPLETED|ELEMENT_TERMINATED|CREATED|COMPLETED)"')


class Events:
    """Counts the events of process instances and jobs in the default topic, by key. A cluster is read at its leaders."""

    def __init__(self, source: Api | Cluster) -> None:
        self.source = source
        self.positions: dict[int, int] = {}
        self.counts: dict[str, collections.Counter[int]] = collections.defaultdict(collections.Counter)
        self.activated, self.completed = self.counts["ELEMENT_ACTIVATED"], self.counts["ELEMENT_COMPLETED"]
        self.terminated, self.completed_jobs = self.counts["ELEMENT_TERMINATED"], self.counts["COMPLETED"]

    def reader(self, partition: int = 1) -> Api:
        return self.source.leader(partition) if isinstance(self.source, Cluster) else self.source

    def update(self) -> Self:
        """Reads the records that were committed since the last call."""
        for partition in self.reader().topics()["default"]:
            reader = self.reader(partition)
            while lines := reader.record_page(partition, self.positions.get(partition, 0)):
                self.positions[partition] = json.loads(lines[-1])["position"] + 1
                for line in lines:
                    self.add(line)
        return self

    def add(self, line: str) -> None:
        if ('"PROCESS"' in line or '"JOB"' in line) and RELEVANT.search(line):
            record = json.loads(line)
            is_instance = record["valueType"] == "PROCESS_INSTANCE" and record["value"]["bpmnElementType"] == "PROCESS"
            if record["recordType"] == "EVENT" and (is_instance or record["valueType"] == "JOB"):
                self.counts[record["intent"]][record["key"]] += 1

    def wait_until_completed(self, instances: Collection[int]) -> Self:
        def incomplete() -> list[int]:
            return sorted(set(instances) - self.update().completed.keys())

        eventually(lambda: f"the completion of instances such as {incomplete()[:3]}", lambda: not incomplete())
        return self

    def check(self, instances: Collection[int] = (), jobs: Collection[int] = ()) -> None:
        """These instances have started, these jobs have completed, and no event has occurred twice."""
        expect_none("acknowledged instances are lost", set(instances) - self.activated.keys())
        expect_none("acknowledged job completions are lost", set(jobs) - self.completed_jobs.keys())
        for intent, counts in self.counts.items():
            expect_none(f"keys have the event {intent} twice", {key for key, count in counts.items() if count > 1})


def check_history(api: Api, started: Collection[int] = (), completed: Collection[int] = ()) -> None:
    """A search lists each of these instances once, and the completed ones in that state."""
    rows = api.search("process-instances", page_size=10_000)
    states = {int(row["processInstanceKey"]): row["state"] for row in rows}
    expect(len(states) == len(rows), "the history lists an instance twice")
    expect_none("instances are missing from the history", {*started, *completed} - states.keys())
    expect_none("instances are not completed in the history", {key for key in completed if states[key] != "COMPLETED"})


def expect_none(problem: str, keys: set[int]) -> None:
    expect(not keys, f"{len(keys)} {problem}, such as {sorted(keys)[:3]}")
