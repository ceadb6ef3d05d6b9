"""The stored state of the features that follow Camunda 8.7 and later.

One suspended instance per topic has a business ID, a conditional subscription, a user task that waits for a global
listener, and an ad-hoc sub-process with a leased job. The job has a priority, a linked resource and a document.
"""

import json
import pathlib
from concurrent.futures import ThreadPoolExecutor

from tests.harness import eventually, expect

HERE = pathlib.Path(__file__).resolve().parent
MODEL, SCRIPT = HERE / "newer.bpmn", HERE / "newer.rpa"
CENTURY_MS = 100 * 365 * 24 * 3600 * 1000


def start(broker, topic):
    """Needs the cluster variable `shop` and the global listener `audit`. Returns the argument for `finish`."""
    broker.run("deploy", MODEL, SCRIPT, "--topic", topic)
    document = json.loads(broker.run("document", "upload", SCRIPT).stdout)
    body = {"processDefinitionId": "newer", "businessId": f"order-{topic}", "variables": {"document": document}}
    key = broker.post("/v2/process-instances", body, topic=topic)["processInstanceKey"]
    body = {"type": "script", "timeout": CENTURY_MS, "maxJobsToActivate": 1, "withLease": True}
    (job,) = broker.post("/v2/jobs/activation", body, topic=topic)["jobs"]
    broker.run("suspend", key)
    return {"key": key, "job": job["jobKey"], "lease": job["jobLeaseToken"]}


def finish(broker, topic, stored):
    key = stored["key"]
    instance = broker.get(f"/v2/process-instances/{key}", topic=topic)
    expect((instance["state"], instance["businessId"]) == ("SUSPENDED", f"order-{topic}"), instance)
    broker.run("resume", key)

    broker.post(f"/v2/jobs/{stored['job']}/failure", {"retries": 1, "jobLeaseToken": stored["lease"]})
    body = {"type": "script", "timeout": 3_600_000, "maxJobsToActivate": 1, "withLease": True}
    (job,) = broker.post("/v2/jobs/activation", body, topic=topic)["jobs"]
    expect(job["priority"] == 7 and job["jobLeaseToken"] != stored["lease"], job)
    (link,) = json.loads(job["customHeaders"]["linkedResources"])
    script = SCRIPT.read_text()
    expect(broker.get(f"/v2/resources/{link['resourceKey']}/content/binary") == script, link)
    expect(broker.run("document", "download", json.dumps(job["variables"]["document"]), "-").stdout == script, job)
    broker.post(f"/v2/jobs/{job['jobKey']}/completion", {"jobLeaseToken": job["jobLeaseToken"]})

    (listener,) = broker.wait_for_jobs("audit", 1, topic)
    expect(listener["listenerEventType"] == "CREATING", listener)
    broker.post(f"/v2/jobs/{listener['jobKey']}/completion", {})
    # The response waits for the listener of the completion.
    with ThreadPoolExecutor(1) as pool:
        path = f"/v2/user-tasks/{listener['userTask']['userTaskKey']}/completion"
        completion = pool.submit(broker.post, path, {"variables": {"stock": 6}})
        (listener,) = broker.wait_for_jobs("audit", 1, topic)
        broker.post(f"/v2/jobs/{listener['jobKey']}/completion", {})
        completion.result()
    eventually(f"the end of {key}", lambda: not broker.is_active(key))
