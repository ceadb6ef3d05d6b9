"""The work of a clerk, from the start form to the history of a task, and what a clerk cannot do.

  python -m tests.broker.clerks [WORD...]
"""

import json
import sys
from concurrent.futures import ThreadPoolExecutor

from tests.broker.task_permissions import LISTENER, MODEL, PARALLEL
from tests.harness import PASSWORD, Broker, Suite, contains, eventually, same

START = """<startEvent id="start"><extensionElements><zeebe:formDefinition formId="{id}-request"/><zeebe:properties>
  <zeebe:property name="io.tidemill:startedByVariable" value="employee"/></zeebe:properties></extensionElements></startEvent>"""
FORMS = {"request": [{"key": "amount"}, {"key": "trip.city"}],
         "review": [{"key": "approved"}, {"key": "trip.hotel"}, {"key": "amount", "readonly": True}]}
CALLER = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"
  targetNamespace="t"><process id="caller" isExecutable="true"><startEvent id="start"/><callActivity id="call"><extensionElements>
  <zeebe:calledElement processId="called" propagateAllParentVariables="false"/></extensionElements></callActivity>
  <sequenceFlow id="a" sourceRef="start" targetRef="call"/></process></definitions>"""
USERS = {"ann": {"groups": ["managers"]}, "bob": {}, "zoe": {"groups": ["managers"]}, "foreign": {"tenants": ["acme"]},
         "eye": {"roles": ["reader"]}}
suite = Suite("clerks")
broker = Broker(users={"root": "--role admin"}, flags=["--default-tenant-fallback=true"])


def resources(process, task_extensions=None):
    """An expense with a start form, which the managers review."""
    model = MODEL.format(id=process, more=task_extensions or f'<zeebe:formDefinition formId="{process}-review"/>')
    model = model.replace('assignee="=assignee" candidateGroups="=groups" candidateUsers="=users"', 'candidateGroups="managers"')
    forms = {f"{name}.form": json.dumps({"id": f"{process}-{name}", "components": fields}) for name, fields in FORMS.items()}
    return {f"{process}.bpmn": model.replace('<startEvent id="start"/>', START.format(id=process)), **forms}


def deploy(admin, files, topic=None):
    items = admin.deploy(files, topic=topic)["deployments"]
    return next(item["processDefinition"]["processDefinitionKey"] for item in items if item.get("processDefinition"))


def submit(clerk, definition, status=200, **variables):
    return clerk.post("start-forms/submission", {"processDefinitionKey": definition, "variables": variables}, status)


def task_of(reader, created):
    return f"user-tasks/{reader.find('user-tasks', processInstanceKey=created['processInstanceKey'])[0]['userTaskKey']}"


def events(clerk, task):
    return [(item["type"], item["actorId"], item["assignee"], *item["changedAttributes"]) for item in clerk.get(f"{task}/history")["items"]]


def claimed_task(definition):
    task = task_of(broker, submit(broker.client("bob"), definition, amount=5, trip={"city": "Rome"}))
    broker.client("ann").post(f"{task}/assignment", {"assignee": "ann"})
    return task


def user_with(name, **authorization):
    broker.post("roles", {"roleId": name, "name": name})
    broker.post("authorizations", {"ownerId": name, "ownerType": "ROLE", "resourceType": "PROCESS_DEFINITION", **authorization}, 201)
    broker.post("/users", {"name": name, "password": PASSWORD, "roles": [name]})
    return broker.client(name)


@suite.check("a clerk starts only the latest version of a process, and only with its form")
def start():
    old, latest = deploy(broker, resources("trip", " ")), deploy(broker, resources("trip"))
    formless = deploy(broker, {"a.bpmn": MODEL.format(id="trip-formless", more="")})
    bob = broker.client("bob")
    same([it["processDefinitionKey"] for it in bob.find("start-forms", processDefinitionId={"$like": "trip*"})], [latest])
    same(bob.get(f"start-forms/{latest}")["formId"], "trip-request")
    for body in ({"filter": {"hasStartForm": False}}, {"filter": 7}, {"filter": []}, []):
        bob.post("start-forms/search", body, 400)
    contains(submit(bob, old, 409)["detail"], "newer version")
    contains(submit(bob, formless, 409)["detail"], "no deployed form")
    contains(submit(bob, latest, 403, approved=True)["detail"], "'approved'")
    bob.post("start-forms/submission", {"processDefinitionKey": latest, "startInstructions": [{"elementId": "pay"}]}, 400)
    for route in ("process-instances", "messages/publication", "signals/broadcast", "process-definitions/search"):
        bob.post(route, {}, 403)
    own, other = submit(bob, latest, employee="forged")["processInstanceKey"], broker.create("trip", {"employee": "forged"})
    same([broker.find("variables", processInstanceKey=key, name="employee")[0]["value"] for key in (own, other)], ['"bob"', '"root"'])
    same([(it["actorId"], it["processDefinitionId"]) for it in broker.find("audit-logs", processInstanceKey=own)], [("bob", "trip")])


@suite.check("start forms are limited by process and by tenant")
def limited_start():
    broker.run("topic", "create", "acme", "--tenant", "acme", "--partitions", 1)
    keys = [deploy(broker, resources(name), topic) for name, topic in (("leave", None), ("leave", "acme"), ("bonus", None))]
    starter = user_with("starter", resourceId="leave", resourcePropertyName="startForm", permissionTypes=["CREATE_PROCESS_INSTANCE"])
    same(starter.get("/console/session")["permissions"], ["form:start"])
    for clerk, own in zip((starter, broker.client("foreign")), keys):
        same([item["processDefinitionKey"] for item in clerk.find("start-forms")], [own])
        for key in keys:
            clerk.get(f"start-forms/{key}", 200 if key == own else 404)
            submit(clerk, key, 200 if key == own else (403, 404))


@suite.check("a clerk changes only the editable fields of a form")
def fields():
    definition, ann = deploy(broker, resources("fields")), broker.client("ann")
    task, other = claimed_task(definition), claimed_task(definition)
    for name, value in {"employee": "zoe", "amount": 6, "paid": True, "trip": {"city": "Rio", "hotel": "Ritz"}}.items():
        contains(ann.post(f"{task}/completion", {"variables": {name: value}}, 403)["detail"], f"'{name}'", "editable")
    variables = {"approved": True, "amount": 5, "trip": {"hotel": "Ritz", "city": "Rome"}}
    ann.post(f"{task}/completion", {"variables": variables})
    same(broker.wait_for_jobs("pay-fields")[0]["variables"], variables | {"employee": "bob", "approver": "ann"})
    large, stops = claimed_task(definition), [{"day": day, "cost": 1.0} for day in range(50_000)]
    broker.call("PUT", f"element-instances/{broker.get(large)['processInstanceKey']}/variables", {"variables": {"trip": {"stops": stops}}})
    ann.post(f"{large}/completion", {"variables": {"trip": {"hotel": "Ritz", "stops": [stop | {"cost": 1} for stop in stops]}}})
    form = broker.get(other)["formKey"]
    broker.post(f"resources/{form}/deletion", {})
    contains(ann.post(f"{other}/completion", {"variables": {"paid": True}}, 403)["detail"], "editable")
    application = user_with("application", resourceId="fields", permissionTypes=["COMPLETE_USER_TASK"])
    application.post(f"{other}/completion", {"variables": {"amount": 6}})


@suite.check("without a form, a clerk creates variables and changes local ones")
def formless():
    task = claimed_task(deploy(broker, resources("plain", '<zeebe:ioMapping><zeebe:input source="=1" target="own"/></zeebe:ioMapping>')))
    contains(broker.client("ann").post(f"{task}/completion", {"variables": {"amount": 6}}, 403)["detail"], "without a form")
    broker.client("ann").post(f"{task}/completion", {"variables": {"amount": 5, "own": 2, "new": 3}})


@suite.check("without a form, a clerk changes neither the variables of a calling instance nor the item of a multi-instance task")
def indirect_changes():
    ann = broker.client("ann")
    broker.deploy({**resources("called", " "), "caller.bpmn": CALLER, "parallel.bpmn": PARALLEL})
    broker.create("caller", {"amount": 5})
    broker.create("parallel")
    for process, refused in (("called", ["amount"]), ("parallel", ["assignee", "loopCounter"])):
        conditions = {"assignee": "ann"} if process == "parallel" else {}
        task = f"user-tasks/{ann.find('user-tasks', processDefinitionId=process, **conditions)[0]['userTaskKey']}"
        if not conditions:
            ann.post(f"{task}/assignment", {"assignee": "ann"})
        for name in refused:
            contains(ann.post(f"{task}/completion", {"variables": {name: 7}}, 403)["detail"], f"'{name}'")
        ann.post(f"{task}/completion", {"variables": {"vote": "yes"}})


@suite.check("a read-only field does not undo a later change, and the filters of a finished task do not reveal it")
def later_changes():
    task = claimed_task(deploy(broker, resources("later", f'<zeebe:formDefinition formId="later-review"/>{LISTENER}')))
    ann, instance = broker.client("ann"), broker.get(task)["processInstanceKey"]
    with ThreadPoolExecutor() as pool:
        completion = pool.submit(ann.post, f"{task}/completion", {"variables": {"amount": 5, "approved": True}})
        (listener,) = broker.wait_for_jobs("completing")
        broker.call("PUT", f"element-instances/{instance}/variables", {"variables": {"amount": 1}})
        broker.post(f"jobs/{listener['jobKey']}/completion", {})
        completion.result()
    variables = broker.wait_for_jobs("pay-later")[0]["variables"]
    same((variables["amount"], variables["approved"]), (1, True))
    ann.find("user-tasks", processInstanceKey=instance, state="COMPLETED")
    conditions = {"processInstanceKey": instance, "processInstanceVariables": [{"name": "amount", "value": "1"}]}
    same([len(client.search("user-tasks", **conditions)) for client in (broker, ann)], [1, 0])


@suite.check("a clerk finds colleagues, passes a task on and reads its history")
def colleagues():
    def found(query=""):
        return [(item["username"], item["isCandidate"]) for item in ann.get(f"{task}/assignees{query}")["items"]]

    ann, bob = broker.client("ann"), broker.client("bob")
    task = task_of(broker, submit(bob, deploy(broker, resources("passed"))))
    for route in ("actions", "assignees", "history"):
        bob.get(f"{task}/{route}", 404)
    same([client.get(f"{task}/actions")["actions"] for client in (ann, broker.client("eye"), broker)],
         [["claim"], [], ["claim", "assign", "update", "complete", "overwriteVariables"]])
    ann.get(f"{task}/assignees", 403)
    ann.post(f"{task}/assignment", {"assignee": "bob"}, 403)
    ann.post(f"{task.replace('/', '/00')}/assignment", {"assignee": "ann"})
    same(ann.get(f"{task}/actions")["actions"], ["assign", "unassign", "update", "complete"])
    broker.call("PUT", "users/bob", {"name": "Robert Öz"})
    same(found(), [("ann", True), ("zoe", True), ("bob", False), ("root", False)])
    same([found("?search=%C3%B6Z"), found("?search=ZO")], [[("bob", False)], [("zoe", True)]])
    with broker.users_file.open("a") as file:
        file.writelines(f'[users.many{number}]\nroles = ["clerk"]\n' for number in range(100))
    eventually("the new users", lambda: ann.get(f"{task}/assignees")["hasMore"])
    same(len(found()), 100)
    ann.call("PATCH", task, {"changeset": {"priority": 80, "candidateUsers": ["bob"]}})
    ann.post(f"{task}/assignment", {"assignee": "not a user"})
    broker.call("DELETE", f"{task}/assignee")
    broker.post(f"{task}/completion", {})
    same(events(bob, task), [("CREATED", None, None), ("ASSIGNED", "ann", "ann"), ("UPDATED", "ann", None, "candidateUsers", "priority"),
                             ("ASSIGNED", "ann", "not a user"), ("UNASSIGNED", "root", None), ("COMPLETED", "root", None)])
    same((bob.get(f"{task}/history")["isComplete"], broker.get(f"{task}/actions")["actions"]), (True, []))


@suite.check("job:work covers the jobs of its processes, and no user task")
def jobs():
    worker = user_with("jobs", resourceId="paid", permissionTypes=["UPDATE_PROCESS_INSTANCE"])
    for process in ("unpaid", "paid"):
        task = claimed_task(deploy(broker, resources(process)))
        worker.post(f"{task}/completion", {}, 403)
        broker.post(f"{task}/completion", {})
    (job,) = worker.wait_for_jobs("pay-paid")
    same(worker.activate("pay-unpaid"), [])
    same(broker.client("eye").get(f"/query/task-variables/{job['jobKey']}"),
         {"names": ["amount", "approver", "employee", "trip"], "scopeKeys": [job["elementInstanceKey"], job["processInstanceKey"]]})
    broker.client("ann").get(f"/query/task-variables/{job['jobKey']}", 404)
    worker.post(f"jobs/{job['jobKey']}/completion", {})


@suite.check("permissions hold during a suspension, and follow a migration")
def migration():
    task, target = claimed_task(deploy(broker, resources("source"))), deploy(broker, resources("target"))
    instance = f"process-instances/{broker.get(task)['processInstanceKey']}"
    before, after = (user_with(name, resourceId=name, permissionTypes=["READ_USER_TASK", "COMPLETE_USER_TASK"]) for name in ("source", "target"))
    broker.post(f"{instance}/suspension", {})
    for name in ("ann", "bob"):
        broker.client(name).post(f"{task}/completion", {}, 409)
    broker.post(f"{instance}/resumption", {})
    same([client.request("GET", task).status for client in (before, after)], [200, 404])
    mapping = [{"sourceElementId": "task", "targetElementId": "task"}]
    broker.post(f"{instance}/migration", {"targetProcessDefinitionKey": target, "mappingInstructions": mapping})
    broker.find("user-tasks", processDefinitionId="target")
    same([client.request("GET", task).status for client in (before, after)], [404, 200])
    for client in (before, broker.client("bob"), broker.client("ann")):
        client.post(f"{task}/completion", {"variables": {"amount": 6}}, 403)
    after.post(f"{task}/completion", {})


def main():
    with broker:
        for name, entry in USERS.items():
            broker.post("/users", {"name": name, "password": PASSWORD, "roles": ["clerk"], **entry})
        return suite.main()


if __name__ == "__main__":
    sys.exit(main())
