"""Task listeners and global listeners through the REST API, the command line and the configuration file.

  python -m tests.broker.task_listeners [WORD...]

WORDs choose checks by title.
"""

import sys
import tomllib
from concurrent.futures import ThreadPoolExecutor

from tests.harness import Broker, Suite, expect, same

CONFIGURATION = '[global-task-listeners.farewell]\ntype = "farewell"\nevent-types = ["canceling"]\npriority = 70\n'
MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"
  targetNamespace="t"><process id="review" isExecutable="true"><startEvent id="start"/>
  <userTask id="task"><extensionElements><zeebe:userTask/><zeebe:assignmentDefinition candidateGroups="sales"/>
    <zeebe:taskListeners><zeebe:taskListener eventType="assigning" type="assigning"/>
      <zeebe:taskListener eventType="completing" type="completing"/></zeebe:taskListeners></extensionElements></userTask>
  <sequenceFlow id="flow" sourceRef="start" targetRef="task"/></process></definitions>"""
LISTENERS = "global-task-listeners"
suite = Suite("task_listeners")
broker = Broker()
folder = broker.directory
background = ThreadPoolExecutor()


def finish(job, expected=204, topic="default", **result):
    return broker.post(f"jobs/{job['jobKey']}/completion", {"result": {"type": "userTask"} | result}, status=expected, topic=topic)


@suite.check("an assignment waits for its listener, which can deny or correct it")
def assignment():
    key = broker.find("user-tasks", processInstanceKey=broker.create("review"), state="CREATED")[0]["userTaskKey"]
    request = background.submit(broker.post, f"user-tasks/{key}/assignment", {"assignee": "ann", "action": "take"}, status=409)
    job = broker.wait_for_jobs("assigning")[0]
    expected = {"action": "take", "assignee": "ann", "candidateGroups": ["sales"], "candidateUsers": [], "dueDate": None}
    expected |= {"changedAttributes": ["assignee"], "followUpDate": None, "formKey": None, "priority": 50, "userTaskKey": key}
    expect(job["userTask"] == expected, f"{job}")
    expect(broker.find("user-tasks", userTaskKey=key, state="ASSIGNING")[0]["assignee"] is None, "the pending assignee is visible")
    expect("ASSIGNING" in broker.post(f"user-tasks/{key}/completion", status=409)["detail"], "the state is not named")
    finish(job, 400, denied=True, corrections={"priority": 1})
    finish(job, 400, corrections={"dueDate": "soon"})
    finish(job, denied=True, deniedReason="on leave")
    expect("on leave" in request.result()["detail"], "the reason is missing")
    expect(broker.find("jobs", jobKey=job["jobKey"], isDenied=True)[0]["deniedReason"] == "on leave", "the job has no reason")
    expect(broker.find("user-tasks", userTaskKey=key, state="CREATED")[0]["assignee"] is None, "the denied assignee is visible")
    request = background.submit(broker.post, f"user-tasks/{key}/assignment", {"assignee": "ann"}, status=204)
    job = broker.wait_for_jobs("assigning")[0]
    finish(job, corrections={"assignee": "bob", "candidateGroups": [], "dueDate": "2030-01-01T00:00:00Z"})
    request.result()
    task = broker.find("user-tasks", userTaskKey=key, state="CREATED", assignee="bob")[0]
    expect(task["candidateGroups"] == [] and task["dueDate"].startswith("2030"), f"{task}")
    expect(broker.find("jobs", jobKey=job["jobKey"], state="COMPLETED")[0]["isDenied"] is False, "the job counts as denied")


@suite.check("a cancellation fails the waiting request and calls the configured listener")
def cancellation():
    instance = broker.create("review")
    key = broker.find("user-tasks", processInstanceKey=instance, state="CREATED")[0]["userTaskKey"]
    request = background.submit(broker.post, f"user-tasks/{key}/completion", status=409)
    job = broker.wait_for_jobs("completing")[0]
    broker.post(f"process-instances/{instance}/cancellation", status=204)
    request.result()
    finish(job, 404)
    broker.find("user-tasks", userTaskKey=key, state="CANCELING")[0]
    expect("(canceling)" in broker.run("instance", instance).stdout, "the command line does not show the state")
    finish(broker.wait_for_jobs("farewell")[0])
    broker.find("process-instances", processInstanceKey=instance, state="TERMINATED")[0]
    instance = broker.create("review")
    broker.post(f"process-instances/{instance}/cancellation", status=204)
    broker.run("modify", instance, "--terminate", broker.wait_for_jobs("farewell")[0]["elementInstanceKey"])
    broker.find("process-instances", processInstanceKey=instance, state="TERMINATED")[0]


@suite.check("global listeners are validated and can be searched")
def management():
    valid = {"id": "a/b", "type": "unused", "eventTypes": ["updating", "canceling"]}
    for invalid in ({"id": ""}, {"type": "=x"}, {"eventTypes": []}, {"eventTypes": ["x"]}, {"priority": 101}, {"retries": 0}):
        broker.post(LISTENERS, valid | invalid, status=400)
    broker.post(LISTENERS, valid | {"id": "search"}, status=400)
    broker.post(LISTENERS, valid | {"id": "farewell"}, status=409)
    broker.call("DELETE", f"{LISTENERS}/farewell", status=409)
    broker.call("PUT", f"{LISTENERS}/a%2Fb", valid, status=404)
    created = broker.post(LISTENERS, valid, status=201)
    expect(broker.call("GET", f"{LISTENERS}/a%2Fb", status=200) == created, "the listener differs")
    for filters, expected in (
        ({}, ["farewell", "a/b"]),
        ({"source": "CONFIGURATION"}, ["farewell"]),
        ({"priority": {"$lt": 70}}, ["a/b"]),
        ({"eventTypes": ["canceling", {"$in": ["updating", "all"]}]}, ["a/b"]),
        ({"eventTypes": ["creating"]}, []),
    ):
        found = [item["id"] for item in broker.search(LISTENERS, **filters)]
        expect(found == expected, f"{filters}: {found}")
    broker.run("listeners", "update", "a/b", "--type", "other", "--events", "all", "--priority", "90")
    expect(broker.run("listeners").stdout.splitlines()[1].split()[:3] == ["a/b", "other", "all"], "the update is not listed")
    broker.run("listeners", "remove", "a/b")
    broker.call("GET", f"{LISTENERS}/a%2Fb", status=404)


@suite.check("a global listener applies to old and new topics, and its transition survives a restart")
def topics():
    broker.run("topic", "create", "early")
    broker.run("listeners", "add", "audit", "--type", "audit", "--events", "creating")
    broker.run("topic", "create", "late", "--partitions", "2")
    for topic in ("early", "late"):
        broker.run("deploy", folder / "review.bpmn", "--topic", topic)
    instances = [(topic, broker.create("review", topic=topic)) for topic in ("default", "default", "early", "late", "late")]
    broker.run("listeners", "remove", "audit")
    unheard = broker.create("review", topic="late")
    broker.kill()
    broker.start()
    heard = []
    for topic, _ in instances:
        job = broker.wait_for_jobs("audit", topic=topic)[0]
        finish(job, topic=topic, corrections={"priority": 5})
        heard.append((topic, job["processInstanceKey"]))
    expect(sorted(heard) == sorted(instances), f"{heard}")
    for topic, instance in instances:
        broker.find("user-tasks", topic, processInstanceKey=instance, state="CREATED", priority=5)[0]
    broker.find("user-tasks", "late", processInstanceKey=unheard, state="CREATED", priority=50)[0]


@suite.check("an invalid listener in the configuration file stops the start")
def invalid_configuration():
    for old, new, message in (("canceling", "cancel", "eventTypes"), ("priority", "prio", "no setting 'prio'")):
        (folder / "invalid.toml").write_text(CONFIGURATION.replace(old, new))
        with Broker(flags=["--config", folder / "invalid.toml"], start=False) as invalid:
            invalid.fails_to_start(message, "farewell")


@suite.check("`tidemill init` keeps the listeners of a configuration file")
def initialization():
    rewritten = tomllib.loads(broker.run("init", "-", "--config", folder / "broker.toml").stdout)
    same(rewritten[LISTENERS]["farewell"]["event-types"], ["canceling"])


def main():
    (folder / "broker.toml").write_text(CONFIGURATION)
    (folder / "review.bpmn").write_text(MODEL)
    broker.flags += ["--config", str(folder / "broker.toml")]
    with broker:
        broker.run("deploy", folder / "review.bpmn")
        return suite.main()


if __name__ == "__main__":
    sys.exit(main())
