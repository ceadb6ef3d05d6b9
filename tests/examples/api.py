"""The broker on the default ports, in the private network namespace of the examples. This shares no code with them."""

import json
from typing import Any

from tests.harness import Api

DEFAULT_ADDRESSES = [f"127.0.0.1:{port}" for port in (8080, 9600, 26500)]
broker = Api(DEFAULT_ADDRESSES[0])


def variables_of(key: str) -> dict[str, Any]:
    return {item["name"]: json.loads(item["value"]) for item in broker.search("variables", scopeKey=key)}


def completed_tasks(key: str) -> set[str]:
    """Waits for an instance to complete, and returns the IDs of its tasks."""
    broker.find("process-instances", processInstanceKey=key, state="COMPLETED")
    elements = broker.search("element-instances", processInstanceKey=key, state="COMPLETED")
    return {element["elementId"] for element in elements if element["type"].endswith("_TASK")}
