"""The REST and management APIs of a broker."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from .http_client import Http, basic, form_part, multipart
from .waiting import eventually


class Api(Http):
    """Paths without a leading slash are relative to /v2/."""

    base_path = "/v2/"

    def client(self, user: str | None = None, topic: str | None = None, keep_alive: bool = False) -> Api:
        """Another client of the same broker. It is anonymous unless it has a user."""
        headers = (basic(user) if user else {}) | ({"tidemill-topic": topic} if topic else {})
        return Api(self.http, headers, self.tls, keep_alive)

    def deploy(self, files: Mapping[str, str], status: int | Sequence[int] = 200, topic: str | None = None) -> Any:
        """Deploys texts by file name."""
        parts = [form_part("resources", text.encode(), name) for name, text in files.items()]
        return self.post("deployments", status=status, topic=topic, **multipart(*parts))

    def create(self, process: str, variables: object = None, topic: str | None = None, **fields: object) -> str:
        """Creates a process instance, and returns its key."""
        body = {"processDefinitionId": process, **({"variables": variables} if variables else {}), **fields}
        key: str = self.post("process-instances", body, 200, topic=topic)["processInstanceKey"]
        return key

    def activate(self, job_type: str, count: int = 100, topic: str | None = None, **fields: object) -> Any:
        """Activates up to `count` of the jobs that are available now."""
        body = {"type": job_type, "timeout": 3_600_000, "maxJobsToActivate": count, "requestTimeout": -1, **fields}
        return self.post("jobs/activation", body, 200, topic=topic)["jobs"]

    def wait_for_jobs(self, job_type: str, count: int = 1, topic: str | None = None, **fields: object) -> list[Any]:
        """Activates exactly `count` jobs."""
        jobs: list[Any] = []

        def has_all() -> bool:
            jobs.extend(self.activate(job_type, count - len(jobs), topic, **fields))
            return len(jobs) == count

        eventually(f"{count} job(s) of type {job_type}", has_all)
        return jobs

    def wait_for_stream(self, job_type: str) -> None:
        """Waits until a job stream is open. It does not receive the jobs that were created before."""
        eventually(f"a stream for {job_type}", lambda: self.job_streams(job_type))

    def job_streams(self, job_type: str) -> list[Any]:
        return [stream for stream in self.get("/actuator/jobstreams/client") if stream["jobType"] == job_type]

    def is_active(self, instance: int | str) -> bool:
        """Whether the engine has this process instance."""
        found = self.get(f"/query/instance/{instance}", (200, 404))
        return isinstance(found, dict) and "elements" in found

    def search_page(self, entity: str, query: object, topic: str | None = None) -> Any:
        """The response to a search. It polls only while the response reports that the history is lagging."""

        def complete() -> Any:
            response = self.post(f"{entity}/search", query, 200, topic=topic)
            return "incompletePartitions" not in response["page"] and response

        return eventually(f"a complete search of {entity}", complete)

    def search(self, entity: str, topic: str | None = None, sort: Sequence[object] = (), page_size: int = 1000,
               **conditions: object) -> list[Any]:
        """The items of all pages."""
        items: list[Any] = []
        query: dict[str, Any] = {"filter": conditions, "page": {"limit": page_size}, **({"sort": sort} if sort else {})}
        while True:
            response = self.search_page(entity, query, topic)
            items += response["items"]
            if len(response["items"]) < page_size:
                return items
            query["page"]["after"] = response["page"]["endCursor"]

    def find(self, entity: str, topic: str | None = None, **conditions: Any) -> list[Any]:
        """Waits until a search has results."""
        return eventually(f"{entity} with {conditions}", lambda: self.search(entity, topic, **conditions))

    def metric(self, name: str, *labels: str) -> float:
        """The sum of the series that have all of the labels, such as `sink="files"`."""
        lines = [line for line in self.get("/metrics").splitlines() if line.startswith((name + "{", name + " "))]
        return sum(float(line.split()[-1]) for line in lines if all(label in line for label in labels))

    def wait_for_requests(self, count: int) -> None:
        """Waits until other clients have sent this many more commands."""
        goal = self.metric("tidemill_gateway_requests_total") + count
        eventually(f"{count} requests", lambda: self.metric("tidemill_gateway_requests_total") >= goal)

    def topics(self) -> dict[str, list[int]]:
        """The partitions of each topic."""
        return {topic["name"]: topic["partitions"] for topic in self.get("/topics")["topics"]}

    def leaders(self) -> dict[int, int | None]:
        """The leader of each partition, as far as this broker knows."""
        return {row["partition"]: row["leader"] for row in self.get("/cluster")["partitions"]}

    def record_page(self, partition: int, position: int, topic: str = "default") -> list[str]:
        """The next committed records of the local replica, as lines of JSON."""
        text: str = self.get(f"/records?topic={topic}&partition={partition}&from={position}&wait_ms=0")
        return text.split("\n")[:-1]

    def records(self, text: str = "", partition: int | None = None, topic: str = "default") -> Iterator[Any]:
        """The records of one or all partitions that contain `text`. The others are not parsed, which saves time."""
        for number in [partition] if partition else self.topics()[topic]:
            position = 0
            while lines := self.record_page(number, position, topic):
                yield from (json.loads(line) for line in lines if text in line)
                position = json.loads(lines[-1])["position"] + 1


def partition_of(key: int | str) -> int:
    return int(key) >> 51


def partition_for(correlation_key: str, partition_count: int) -> int:
    """The partition of a message, counted from 1. The hash is Java's, over signed bytes."""
    value = 0
    for byte in correlation_key.encode():
        value = (31 * value + (byte - 256 if byte > 127 else byte)) & 0xFFFFFFFF
    return abs(value - (1 << 32) if value >> 31 else value) % partition_count + 1
