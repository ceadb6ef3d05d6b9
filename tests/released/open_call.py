"""Repeats a REST connector call that release 0.3 has made. As a program, it replaces the archive."""

import tarfile

from tests.broker.rest_connector import Mock, Tasks, connectors
from tests.harness import Broker, eventually, expect, same
from tests.released.released import HERE, unpack

ARCHIVE = "0.3-call"


def with_service(status):
    mock = Mock(lambda _: (status, [], {}))
    return mock, Broker(partitions=1, flags=connectors(), environment={"TIDEMILL_SECRETS_ENV_PREFIX": "SECRET_", "SECRET_URL": mock.url})


def record():
    """The key that the service has seen is stored as a variable."""
    mock, broker = with_service(503)
    with broker:
        tasks = Tasks(broker)
        instance = tasks.start(tasks.deploy_task({"method": "POST", "url": "{{secrets.URL}}"}, retries=1))["processInstanceKey"]
        eventually("the incident", tasks.incidents)
        variables = {"sent": mock.requests[0].headers["idempotency-key"]}
        broker.call("PUT", f"/v2/element-instances/{instance}/variables", {"variables": variables})
        broker.stop()
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            archive.add(broker.data_dir, "data")


def check():
    mock, broker = with_service(200)
    unpack(ARCHIVE, broker.data_dir.parent)
    with broker:
        (incident,), (sent,) = broker.find("incidents"), broker.find("variables", name="sent")
        broker.call("PATCH", f"/v2/jobs/{incident['jobKey']}", {"changeset": {"retries": 1}})
        broker.post(f"/v2/incidents/{incident['incidentKey']}/resolution", {})
        eventually("the repeated call", lambda: mock.requests)
        broker.create(incident["processDefinitionId"])
        eventually("a new call", lambda: len(mock.requests) == 2)
    old, new = (request.headers["idempotency-key"] for request in mock.requests)
    same(f'"{old}"', sent["value"])
    expect(len(new) == 36 and new.count("-") == 4, f"{new} is not a UUID")


if __name__ == "__main__":
    record()
