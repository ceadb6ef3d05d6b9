"""Summaries of tasks, a user's own requests, possible assignees, and the tasks that nobody can work on.

  python -m tests.broker.task_lists [WORD...]
"""

import itertools
import json
import sys
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode

from tests.analysis.models import START, bpmn, element
from tests.broker.clerks import deploy, submit, task_of
from tests.broker.task_permissions import MODEL
from tests.harness import PASSWORD, Broker, Suite, expect, same

EXCLUSION = '<zeebe:properties><zeebe:property name="io.tidemill:excludedUsers" value="=excluded"/></zeebe:properties>'
OPEN = {"open.bpmn": MODEL.format(id="open", more=EXCLUSION)}
FOR_ANN = '<zeebe:userTask/><zeebe:assignmentDefinition assignee="ann"/>'
REQUEST = {
    "leave.bpmn": bpmn(element("startEvent", "start", '<zeebe:formDefinition formId="leave"/>'), element("userTask", "a", FOR_ANN, name="Review"),
                       element("endEvent", "end", name="Granted"), flows="start a end", process="leave"),
    "leave.form": json.dumps({"id": "leave", "components": [{"key": "days"}]}),
}
USERS = {"ann": {"groups": ["managers"]}, "bob": {}, "Bob": {}, "zoe": {"groups": ["managers"]}, "gone": {},
         "foreign": {"tenants": ["acme"], "groups": ["abroad"]}, "eye": {"roles": ["reader"], "groups": ["readers"]}}
suite = Suite("task_lists")
broker = Broker(users={"root": "--role admin"}, flags=["--default-tenant-fallback=true", "--history-mask", "secret", "--history-leave-out", "scan"])


def create(admin, process="open", **variables):
    return admin.create(process, {"assignee": "", "groups": [], "users": [], "excluded": [], **variables})


def create_task(admin, **variables):
    return task_of(admin, {"processInstanceKey": create(admin, **variables)})


def pages(client, route, **query):
    while True:
        page = client.get(f"{route}?{urlencode(query)}")
        yield from page["items"]
        if not page["page"]["endCursor"]:
            return
        query["after"] = page["page"]["endCursor"]


def own_requests(client, **query):
    return [(it["processInstanceKey"], it["state"], *it["steps"]) for it in pages(client, "start-forms/requests", **query)]


def unworkable(client):
    return {it["processInstanceKey"]: it["reason"] for it in pages(client, "user-tasks/unworkable")}


def summaries(client, *tasks):
    items = client.post("user-tasks/summaries", {"userTaskKeys": [task.split("/")[-1] for task in tasks]})["items"]
    return [{".".join(it["path"]): it["text"] for it in item["values"]} for item in items]


@suite.check("a summary has short values of a readable task, and no masked or later ones")
def values():
    ann = broker.client("ann")
    task = create_task(broker, assignee="ann", id=2**62 + 1, note="ö" * 61, trip={"to": {"city": "Rome"}}, secret="s", scan="s", large="x" * 9000)
    other = create_task(broker, assignee="bob", **{f"v{number}": number for number in range(300)})
    same(summaries(ann, task, other, "1", "-1"), [{"assignee": "ann", "id": str(2**62 + 1), "note": "ö" * 60 + "…", "trip.to.city": "Rome"}])
    same((len(summaries(broker, other)[0]), summaries(broker.client("foreign"), task)), (20, []))
    ann.post(f"{task}/submission", {"fields": [{"path": ["reply"], "value": "fine"}], "shown": [{"path": ["trip", "to", "city"], "value": "Rome"}]})
    broker.call("PUT", f"element-instances/{broker.get(task)['processInstanceKey']}/variables", {"variables": {"reply": "later"}})
    same((summaries(ann, task), summaries(broker, task)[0]["reply"]), ([{"reply": "fine", "trip.to.city": "Rome"}], "later"))
    for keys in ([], ["1"] * 51, ["x"], None):
        ann.post("user-tasks/summaries", {"userTaskKeys": keys}, 400)


@suite.check("a summary has the variables of the enclosing scopes, and that of a job needs process:read")
def scopes():
    loop = '<extensionElements><zeebe:loopCharacteristics inputElement="item" inputCollection="=[1, 2]"/></extensionElements>'
    inner = (f'<multiInstanceLoopCharacteristics>{loop}</multiInstanceLoopCharacteristics><startEvent id="s"/>'
             f'{element("userTask", "a", FOR_ANN)}<sequenceFlow id="f" sourceRef="s" targetRef="a"/>')
    broker.deploy({"p.bpmn": bpmn(START, element("subProcess", "sub", inner=inner), element("userTask", "job"), flows="start sub, start job")})
    instance = broker.create("p", {"item": "outer"})
    keys = [it["userTaskKey"] for it in broker.find("user-tasks", processInstanceKey=instance)]
    keys.append(broker.find("jobs", processInstanceKey=instance)[0]["jobKey"])
    same([[it["item"] for it in summaries(broker.client(name), *keys)] for name in ("ann", "eye")], [["1", "2"], ["1", "2", "outer"]])


@suite.check("users see their own requests with their states, also after a restart")
def requests():
    definition, bob = deploy(broker, REQUEST), broker.client("bob")
    keys = [submit(bob, definition, days=day)["processInstanceKey"] for day in range(53)]
    other = submit(broker.client("Bob"), definition)["processInstanceKey"]
    broker.post(f"{task_of(broker, {'processInstanceKey': keys[0]})}/completion", {})
    broker.post(f"process-instances/{keys[1]}/cancellation", {})
    broker.post(f"process-instances/{keys[2]}/suspension", {})
    finished = [(keys[1], "TERMINATED"), (keys[0], "COMPLETED", "Granted")]
    running = sorted([(keys[2], "SUSPENDED", "Review"), *((key, "ACTIVE", "Review") for key in keys[3:])])
    for is_restarted in (False, True):
        if is_restarted:
            broker.stop()
            broker.start()
        broker.find("process-instances", processInstanceKey=keys[2], state="SUSPENDED")
        same((sorted(own_requests(bob, state="finished")), sorted(own_requests(bob, state="open"))), (sorted(finished), running))
        same([own_requests(broker.client(name)) for name in ("Bob", "ann", "root")], [[(other, "ACTIVE", "Review")], [], []])
    dates = [it["startDate"] for it in pages(bob, "start-forms/requests")]
    same((len(dates), dates), (53, sorted(dates, reverse=True)))
    same(broker.search("process-instances", batchOperationKey={"$exists": True}), [])
    for query in ("state=ACTIVE", "after=x", "user=Bob"):
        bob.get(f"start-forms/requests?{query}", 400)


@suite.check("actions and assignees respect exclusions and suspensions")
def actions():
    def of(name):
        response = broker.client(name).get(f"{task}/actions")
        return response["actions"], response["isExcluded"], response["isSuspended"]

    task = create_task(broker, groups=["managers"], excluded=["ann", "root"])
    same([of("ann"), of("zoe"), of("root")], [([], True, False), (["claim"], False, False), (["assign", "update"], True, False)])
    same([it["username"] for it in broker.get(f"{task}/assignees")["items"]], ["zoe", "Bob", "bob", "gone"])
    instance = broker.get(task)["processInstanceKey"]
    broker.post(f"process-instances/{instance}/suspension", {})
    same([of("zoe"), of("root")], [([], False, True), ([], True, True)])
    same([it["processInstanceKey"] for it in broker.client("zoe").search("user-tasks", isSuspended=True)], [instance])
    broker.post(f"process-instances/{instance}/resumption", {})
    same(of("zoe"), (["claim"], False, False))


@suite.check("a task is reported exactly if every clerk fails to complete it")
def reported():
    def completes(name, task):
        clerk = broker.client(name)
        clerk.request("POST", f"{task}/assignment", {"assignee": name})
        return clerk.request("POST", f"{task}/completion", {}).status == 204

    expected = {create(broker, **variables): reason for reason, variables in {
        "NO_ASSIGNMENT": {}, "UNKNOWN_ASSIGNEE": {"assignee": "gone", "groups": ["managers"]}, "ASSIGNEE_NOT_PERMITTED": {"assignee": "eye"},
        "NO_CANDIDATE": {"groups": ["empty"]}, "ALL_EXCLUDED": {"users": ["bob"], "excluded": ["bob"]}}.items()}
    broker.call("DELETE", "users/gone")
    cases = itertools.product([[], ["managers"], ["Management"], ["unknown", "empty", "readers", "abroad"]], [[], ["bob"], ["gone", "eye"]],
                              [[], ["ann"], ["ann", "zoe"], ["ann", "zoe", "bob"]])
    instances = [create(broker, groups=groups, users=users, excluded=excluded) for groups, users, excluded in cases]
    instances += [create(broker, assignee=name) for name in ("ann", "foreign")]
    found = unworkable(broker)
    same({key: found.get(key) for key in expected}, expected)
    same(unworkable(broker.client("Bob")), {})
    for instance in [*instances, *expected]:
        task = task_of(broker, {"processInstanceKey": instance})
        expect(any(completes(name, task) for name in USERS if name != "gone") != (instance in found), broker.get(task))


@suite.check("the report continues beyond one page, and omits a process whose tasks a role takes")
def many():
    broker.deploy({"pool.bpmn": MODEL.format(id="pool", more="")})
    with ThreadPoolExecutor(8) as pool:
        instances = set(pool.map(lambda _: create(broker, "pool"), range(1010)))
    same(len(broker.search("user-tasks", processDefinitionId="pool")), 1010)
    same(instances - set(unworkable(broker)), set())
    broker.post("roles", {"roleId": "pool", "name": "pool"})
    broker.post("authorizations", {"ownerId": "pool", "ownerType": "ROLE", "resourceType": "PROCESS_DEFINITION", "resourceId": "pool",
                                   "permissionTypes": ["READ_USER_TASK", "COMPLETE_USER_TASK"]}, 201)
    broker.call("PUT", "roles/pool/users/zoe")
    same(instances & set(unworkable(broker)), set())


@suite.check("without authentication, only the deployment warns of an unassigned task")
def anonymous():
    with Broker(partitions=1) as plain:
        (warning,) = plain.deploy({"p.bpmn": bpmn(START, element("userTask", "a", "<zeebe:userTask/>"), flows="start a")})["warnings"]
        expect("no assignee" in warning, warning)
        same((summaries(plain, create_task(plain, process="p", a=1)), unworkable(plain)), ([{"a": "1"}], {}))


def main():
    with broker:
        for group, name in (("managers", "Management"), ("empty", "Empty")):
            broker.post("groups", {"groupId": group, "name": name})
        for name, entry in USERS.items():
            broker.post("/users", {"name": name, "password": PASSWORD, "roles": ["clerk"], **entry})
        broker.deploy(OPEN)
        return suite.main()


if __name__ == "__main__":
    sys.exit(main())
