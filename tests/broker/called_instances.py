"""Jobs, incidents and batch operations in a hierarchy of called instances.

Usage: python -m tests.broker.called_instances [WORD...]
"""

import sys
from typing import Any

from tests.harness import Broker, Suite, eventually, same
from tests.harness.models import definitions, node

suite = Suite("called_instances")


def deploy_chain(broker: Broker, name: str) -> None:
    """`NAME-top` calls `NAME-middle`, which calls `NAME-leaf`. Each of them also has a job of the type NAME."""
    task = node("serviceTask", f'<zeebe:taskDefinition type="{name}"/>')
    files = {"leaf.bpmn": definitions(f"{name}-leaf", task)}
    for caller, called in [("top", "middle"), ("middle", "leaf")]:
        call = node("callActivity", f'<zeebe:calledElement processId="{name}-{called}"/>', id_="call")
        flow = '<sequenceFlow id="g" sourceRef="s" targetRef="call"/>'
        files[f"{caller}.bpmn"] = definitions(f"{name}-{caller}", task + call + flow)
    broker.deploy(files)


def start_and_fail(broker: Broker, name: str) -> list[str]:
    """The keys of the three instances from the top down, each of which has an incident."""
    broker.create(f"{name}-top")
    jobs = broker.wait_for_jobs(name, 3)
    for job in jobs:
        broker.post(f"jobs/{job['jobKey']}/failure", {"retries": 0})
    return sorted((job["processInstanceKey"] for job in jobs), key=int)


def items_of(broker: Broker, operation: Any) -> list[Any]:
    return broker.search("batch-operation-items", batchOperationKey=operation["batchOperationKey"])


@suite.check("an activated job names the root of its call hierarchy")
def job_roots(broker: Broker) -> None:
    deploy_chain(broker, "rooted")
    roots = [broker.create(f"rooted-{level}") for level in ("top", "top", "middle", "leaf")]
    jobs = broker.wait_for_jobs("rooted", 9)
    same([sum(job["rootProcessInstanceKey"] == root for job in jobs) for root in roots], [3, 3, 2, 1])
    searched = {job["jobKey"]: job["rootProcessInstanceKey"] for job in broker.search("jobs", type="rooted")}
    same({job["jobKey"]: job["rootProcessInstanceKey"] for job in jobs}, searched)


@suite.check("resolving the incidents of an instance includes those of called instances, but not of its caller")
def one_instance(broker: Broker) -> None:
    deploy_chain(broker, "single")
    (top, middle, leaf), _other = (start_and_fail(broker, "single") for _ in range(2))
    items = items_of(broker, broker.post(f"process-instances/{middle}/incident-resolution", {}))
    same(sorted((it["processInstanceKey"], it["rootProcessInstanceKey"]) for it in items), [(middle, top), (leaf, top)])
    jobs = broker.wait_for_jobs("single", 2)
    same(sorted(job["processInstanceKey"] for job in jobs), [middle, leaf])

    # A suspended instance does not hide the incidents below it.
    (job,) = (job for job in jobs if job["processInstanceKey"] == leaf)
    broker.post(f"jobs/{job['jobKey']}/failure", {"retries": 0})
    broker.post(f"process-instances/{middle}/suspension", {})
    broker.post(f"process-instances/{middle}/incident-resolution", {})
    same([job["processInstanceKey"] for job in broker.wait_for_jobs("single")], [leaf])


@suite.check("a filter of instances selects the incidents of called instances, and each of them once")
def filters(broker: Broker) -> None:
    deploy_chain(broker, "bulk")
    for _ in range(2):
        start_and_fail(broker, "bulk")
    for pattern, incident_filter, count in [
        ("bulk-top", {}, 6),
        ("bulk-*", {}, 6),
        ("bulk-middle", {}, 4),
        ("bulk-top", {"processDefinitionId": "bulk-leaf"}, 2),
    ]:
        request = {"filter": {"processDefinitionId": {"$like": pattern}}, "incidentFilter": incident_filter, "planOnly": True}
        plan = broker.post("process-instances/incident-resolution", request)["plan"]
        same((plan["itemsCount"], sum(group["itemsCount"] for group in plan["groups"])), (count, count))
    broker.run("retry", "--instances", "processDefinitionId=bulk-top", "--yes")
    eventually("all are resolved", lambda: not broker.search("incidents", processDefinitionId={"$like": "bulk-*"}, state="ACTIVE"))
    broker.wait_for_jobs("bulk", 6)


def main() -> int:
    with Broker() as broker:
        return suite.main(broker)


if __name__ == "__main__":
    sys.exit(main())
