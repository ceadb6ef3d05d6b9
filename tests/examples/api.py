"""A minimal REST client for the broker on the default port. It shares no code with the examples."""

import json
import socket
import urllib.error
import urllib.request
from typing import Any

from checks import eventually
from common import PATIENCE_SECONDS

REST_PORT = 8080
DEFAULT_PORTS = (REST_PORT, 9600, 26500)
Object = dict[str, Any]


def call(method: str, path: str, body: Object | None = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json"}
    request = urllib.request.Request(f"http://127.0.0.1:{REST_PORT}{path}", data, headers, method=method)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(request, timeout=PATIENCE_SECONDS) as response:
            return json.loads(response.read() or "null")
    except urllib.error.HTTPError as error:
        raise AssertionError(f"{method} {path}: {error.code} {error.read().decode()}") from None


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def create(process: str, **variables: Any) -> str:
    instance = call("POST", "/v2/process-instances", {"processDefinitionId": process, "variables": variables})
    return str(instance["processInstanceKey"])


def search(resource: str, **conditions: Any) -> list[Object]:
    return list(call("POST", f"/v2/{resource}/search", {"filter": conditions})["items"])


def wait_for(resource: str, **conditions: Any) -> Object:
    """Waits for a search to return a result, and returns the first one."""
    found: list[Object] = eventually(
        f"{resource} {conditions}", lambda: search(resource, **conditions), PATIENCE_SECONDS
    )
    return found[0]


def variables_of(key: str) -> Object:
    return {item["name"]: json.loads(item["value"]) for item in search("variables", scopeKey=key)}


def completed_tasks(key: str) -> set[str]:
    """Waits for an instance to complete, and returns the IDs of its tasks."""
    wait_for("process-instances", processInstanceKey=key, state="COMPLETED")
    elements = search("element-instances", processInstanceKey=key, state="COMPLETED")
    return {element["elementId"] for element in elements if element["type"].endswith("_TASK")}
