"""Submissions by path, compared with a naive model, and the approval rules that the broker enforces.

  python -m tests.broker.submissions [WORD...]
"""

import json
import random
import sys
from concurrent.futures import ThreadPoolExecutor

from tests.broker.clerks import CALLER
from tests.broker.task_permissions import LISTENER
from tests.harness import PASSWORD, Broker, Suite, contains, expect, same
from tests.harness.models import definitions, node

suite = Suite("submissions")
broker = Broker(users={"root": "--role admin"}, flags=["--history-mask", "card", "--history-leave-out", "pin"])
ANN = '<zeebe:userTask/><zeebe:assignmentDefinition assignee="ann"/>'
ANYONE = '<zeebe:userTask/><zeebe:assignmentDefinition candidateUsers="ann,bob"/>'
COMPLETER = '<zeebe:taskHeaders><zeebe:header key="io.tidemill:completedByVariable" value="approver"/></zeebe:taskHeaders>'


def excluding(users):
    return f"""<zeebe:properties><zeebe:property name="io.tidemill:excludedUsers" value='{users}'/></zeebe:properties>"""


def output(source, target):
    return f'<zeebe:ioMapping><zeebe:output source="={source}" target="{target}"/></zeebe:ioMapping>'


def resources(process, extensions, *components, inside=""):
    """A user task, and then a job whose type is the process ID."""
    form = f'<zeebe:formDefinition formId="{process}"/>' if components else ""
    job = node("serviceTask", f'<zeebe:taskDefinition type="{process}"/>', id_="next") + '<sequenceFlow id="g" sourceRef="e" targetRef="next"/>'
    return {"a.bpmn": definitions(process, node("userTask", extensions + form, inside) + job),
            "a.form": json.dumps({"id": process, "components": components})}


def start(process, **variables):
    key = broker.create(process, variables)
    return key, f"user-tasks/{broker.find('user-tasks', processInstanceKey=key)[0]['userTaskKey']}"


def change(key, **variables):
    broker.call("PUT", f"element-instances/{key}/variables", {"variables": variables})


def received(process):
    (job,) = broker.wait_for_jobs(process)
    broker.post(f"jobs/{job['jobKey']}/completion", {})
    return job["variables"]


def body(fields, shown=None):
    return {name: [{"path": path.split("."), "value": value} for path, value in entries.items()]
            for name, entries in (("fields", fields), ("shown", shown or {}))}


def outcome(user, path, request):
    response = (broker.client(user) if user else broker).request("POST", f"/v2/{path}", request)
    return response.status if response.status < 300 else (response.status, response.headers["tidemill-reason"])


CHANGED, VIOLATED, EXCLUDED = (409, "FORM_DATA_CHANGED"), (400, "FORM_RULE_VIOLATED"), (403, "USER_EXCLUDED")


def random_value(rng, depth):
    kind = rng.randrange(4) if depth else 0
    if kind == 0:
        return rng.choice([None, 7, 2.5, "é\n", 2**62 + 1, 2**62 + 2, True])
    if kind == 1:
        return [random_value(rng, depth - 1) for _ in range(rng.randrange(4))]
    return {name: random_value(rng, depth - 1) for name in rng.sample("abc", rng.randrange(4))}


def read(value, path):
    for name in path:
        value = value.get(name) if isinstance(value, dict) else None
    return value


def edit(rng, value, path):
    """A random field below `path`."""
    if isinstance(value, list) and rng.random() < 0.4:
        return {"path": path, "rows": rng.sample([*range(len(value)), None, None], rng.randrange(len(value) + 2))}
    if path and rng.random() < 0.3:
        return {"path": path, "value": random_value(rng, 1)}
    step = rng.randrange(len(value)) if isinstance(value, list) and value else rng.choice("abc")
    return edit(rng, value[step] if isinstance(step, int) else read(value, [step]), [*path, step])


def applied(value, path, field):
    if not path:
        return field["value"] if "value" in field else [{} if it is None else value[it] for it in field["rows"]]
    if isinstance(path[0], int):
        return [applied(row, path[1:], field) if at == path[0] else row for at, row in enumerate(value)]
    return (value if isinstance(value, dict) else {}) | {path[0]: applied(read(value, path[:1]), path[1:], field)}


@suite.check("random submissions and concurrent changes give the result of a naive model, for tasks and for jobs")
def random_submissions():
    rng, refused = random.Random(1), 0
    broker.deploy(resources("native", ANN))
    broker.deploy(resources("older", ""))
    for process in ["native", "native", "older"] * 50:
        loaded = {name: random_value(rng, 3) for name in "abc"}
        edited, fields, paths = loaded, [], [rng.choices("abc", k=2)]
        for _ in range(rng.randrange(6)):
            fields.append(field := edit(rng, edited, []))
            edited = applied(edited, field["path"], field)
            paths.append(field["path"][:next((at for at, it in enumerate(field["path"]) if isinstance(it, int)), None)])
        if process == "native":
            key, task = start(process, **loaded)
        else:
            key = broker.create(process, loaded)
            task = f"jobs/{broker.find('jobs', processInstanceKey=key)[0]['jobKey']}"
        other = edit(rng, loaded, [])
        current = applied(loaded, other["path"], other)
        change(key, **current)
        # Sorting changes the order of the members.
        request = json.loads(json.dumps({"fields": fields, "shown": [{"path": it, "value": read(loaded, it)} for it in paths]}, sort_keys=True))
        if any(read(loaded, it) != read(current, it) for it in paths):
            same(outcome(None, f"{task}/submission", request), CHANGED)
            refused, request = refused + 1, body({})
        broker.post(f"{task}/submission", request)
        for field in request["fields"]:
            current = applied(current, field["path"], field)
        same(received(process), current)
        if process == "native":
            same(broker.get(f"{task}/submission"), request)
    expect(20 < refused < 130, refused)


@suite.check("an invalid submission changes nothing, and a large one is accepted")
def limits():
    columns = [{"type": "number", "key": "n", "validate": {"min": 0, "max": 9_999}}, {"key": "id", "readonly": True}]
    broker.deploy(resources("rows", ANN, {"type": "dynamiclist", "path": "rows", "allowAddRemove": True, "components": columns}))
    rows, ann = [{"id": it, "n": -1} for it in range(5_000)], broker.client("ann")
    _, task = start("rows", rows=rows)
    shown = body({}, {"rows": rows})["shown"]
    invalid = [7, {"path": ["a"]}, {"path": ["rows"], "rows": [0, 0]}, {"path": ["rows"], "rows": [5_000]}]
    for field in invalid + [{"path": it, "value": 1} for it in ([], [0], "a", ["a"] * 65, ["rows", -1], ["rows", 5_001], ["other", 0])]:
        ann.post(f"{task}/submission", {"fields": [field], "shown": shown}, 400)
    ann.post(f"{task}/submission", {"fields": [{"path": ["rows", 3, "id"], "value": -5}], "shown": shown}, 403)
    fields = [{"path": ["rows"], "rows": list(range(1, 5_000))}, *({"path": ["rows", it, "n"], "value": it} for it in range(4_999))]
    ann.post(f"{task}/submission", {"fields": fields, "shown": shown})
    same(received("rows"), {"rows": [{"id": it + 1, "n": it} for it in range(4_999)]})


@suite.check("a change during a task listener is kept, or denies the completion if the form has shown the value")
def listener():
    broker.deploy(resources("listened", ANN + LISTENER, {"key": "invoice.note"}))
    key, task = start("listened", invoice={"amount": 5.0, "account": "old"})
    whole = {"variables": {"invoice": {"amount": 6, "account": 4, "note": "ok"}}}
    cases = [("submission", body({}, {"invoice.amount": 5}), CHANGED), ("completion", whole, (403, "PERMISSION_DENIED")),
             ("submission", body({"invoice.note": "ok"}, {"invoice.amount": 6}), 204)]
    for account, (route, request, expected) in enumerate(cases, 4):
        with ThreadPoolExecutor() as pool:
            result = pool.submit(outcome, "ann", f"{task}/{route}", request)
            (job,) = broker.wait_for_jobs("completing")
            change(key, invoice={"amount": 6, "account": account})
            broker.post(f"jobs/{job['jobKey']}/completion", {})
            same(result.result(), expected)
    same(received("listened"), {"invoice": {"amount": 6, "account": 6, "note": "ok"}})


@suite.check("a stored submission is masked, is visible only with its task, and is erased with its instance")
def stored():
    broker.deploy(resources("stored", ANN))
    (key, task), (_, other), ann = start("stored"), start("stored"), broker.client("ann")
    ann.get(f"{task}/submission", 204)
    ann.post(f"{task}/submission", body({"card.SECRET": 1, "card.b": "SECRET", "pin": "SECRET", "ok": False}, {"ok": None}))
    same(received("stored")["pin"], "SECRET")
    ann.post(f"{other}/completion", {"variables": {"card": "SECRET", "pin": "SECRET", "ok": True}})
    same(ann.get(f"{other}/submission"), body({"card": "***", "ok": True}))
    broker.stop()
    broker.start()
    same(broker.client("ann").get(f"{task}/submission"), body({"card": "***", "ok": False}, {"ok": None}))
    same((broker.get(task)["customHeaders"], list(broker.records("SECRET"))), ({"io.tidemill:completedBy": "ann"}, []))
    broker.client("bob").get(f"{task}/submission", 404)
    broker.post(f"process-instances/{key}/deletion", status=(200, 204))
    broker.get(f"{task}/submission", 404)


OPTIONS = [{"label": "A", "value": "a"}, {"label": "B", "value": "b"}]
RULES = [  # A component, accepted values and refused ones.
    ({"type": "number", "validate": {"min": 0, "max": "5000"}}, [0, 5000, None], [-0.01, 999_999, 1e300, "7", "", [], True]),
    ({"type": "number", "increment": "0.1", "decimalDigits": 1}, [0.3, -7], [0.35, 1e-9]),
    ({"type": "number", "increment": "5", "serializeToString": True, "validate": {"max": "=limit"}}, ["10", "1e3"], ["11", "NaN", "1e0"]),
    ({"type": "textfield", "validate": {"required": True, "minLength": 2, "maxLength": 3}}, [" abc ", "😀"], [None, "", "a ", "abcd", 12]),
    ({"type": "textfield", "validate": {"pattern": "^DE\\d{2}"}}, ["DE12x", ""], ["xDE12"]),
    ({"type": "textfield", "validate": {"validationType": "email"}}, ["o'a+b_c@d-e.example"], ["a", "a@b\n", "a b@c"]),
    ({"type": "textfield", "validate": {"validationType": "phone"}}, ["+4930664040900"], ["030 1"]),
    ({"type": "textfield", "validate": {"pattern": r"^\<[\w\s$&]+\>$"}}, ["<a\u00a0$&>"], ["<a>\n", "a"]),
    ({"type": "textfield", "validate": {"pattern": "^[^]{1,3}$"}}, ["a\nb"], ["abcd"]),
    ({"type": "datetime"}, ["2027-01-10"], [{}]),
    ({"type": "filepicker"}, [[]], [False]),
    ({"type": "checkbox", "validate": {"required": True}}, [True], [False, "true"]),
    ({"type": "radio", "values": OPTIONS}, ["a"], ["A", ["a"]]),
    ({"type": "select", "values": OPTIONS, "valuesKey": "options"}, ["z"], []),
    ({"type": "checklist", "values": OPTIONS}, [[], ["b", "a"]], [["a", "admin"], "a"]),
    ({"type": "number", "conditional": {"hide": "=x"}, "validate": {"required": True, "max": 20}}, [None], [90]),
]


@suite.check("a clerk's values satisfy the static rules on every route")
def rules():
    for component, accepted, refused in RULES:
        files = resources("rules", ANN, {"key": "order.v", **component})
        files["a.bpmn"] = files["a.bpmn"].replace('<startEvent id="s"/>', node("startEvent", '<zeebe:formDefinition formId="rules"/>', id_="s"))
        definition = next(it["processDefinition"] for it in broker.deploy(files)["deployments"] if it.get("processDefinition"))
        for value, expected in [(it, [204, 204, 200]) for it in accepted] + [(it, [VIOLATED] * 3) for it in refused]:
            whole = {"variables": {} if value is None else {"order": {"v": value}}}
            requests = [(f"{start('rules')[1]}/submission", body({"order.v": value})), (f"{start('rules')[1]}/completion", whole),
                        ("start-forms/submission", {"processDefinitionKey": definition["processDefinitionKey"], **whole})]
            same((component, value, [outcome("ann", *it) for it in requests]), (component, value, expected))
    same(outcome("ann", f"{start('rules', order={'v': 90})[1]}/completion", whole), 204)
    same(outcome(None, f"{start('rules')[1]}/completion", whole), 204)


@suite.check("output mappings keep a clerk's variables local, but not the name of the approver")
def mappings():
    broker.deploy(resources("mapped", ANN + COMPLETER + output("ok", "order.ok")))
    (_, task), ann = start("mapped", ok=True, order={"total": 5}), broker.client("ann")
    same(ann.get(f"/query/task-variables/{task.split('/')[1]}")["mapped"], ["ok"])
    for path in ("order.total", "camunda.vars"):
        ann.post(f"{task}/submission", body({path: 1}), 403)
    ann.post(f"{task}/submission", body({"ok": False, "approver": "bob"}))
    same(ann.get(f"{task}/submission"), body({"ok": False}))
    same(received("mapped"), {"ok": True, "order": {"total": 5, "ok": False}, "approver": "ann"})


@suite.check("an excluded user neither gets nor completes the task, whatever the role or a later change")
def exclusions():
    broker.deploy(resources("second", ANYONE + excluding("=[requester, others]")))
    key, task = start("second", requester="ann", others=["root"])
    change(key, requester="zoe")
    same([outcome(it, f"{task}/assignment", {"assignee": "ann"}) for it in ("ann", None)], [EXCLUDED] * 2)
    broker.post(f"{task}/assignment", {"assignee": "bob"})
    same(outcome(None, f"{task}/completion", {}), EXCLUDED)
    for others, expected in ((["bob"], EXCLUDED), (None, (409, "INVALID_STATE")), ([], 204)):
        change(key, others=others)
        same(outcome("bob", f"{task}/submission", body({})), expected)


@suite.check("one person completes only one of two parallel approvals")
def parallel():
    collecting = 'outputCollection="all" outputElement="=approver"'
    for attributes, mapping in (("", ""), (collecting, ""), ("", output("approver", "other")), ("", output("assert(x, false)", "y"))):
        loop = node("multiInstanceLoopCharacteristics", f'<zeebe:loopCharacteristics inputCollection="=[1, 2]" {attributes}/>', id_="loop")
        broker.deploy(resources("both", ANN + COMPLETER + mapping + excluding("=[approver][item != null]"), inside=loop))
        tasks = broker.find("user-tasks", processInstanceKey=start("both")[0])
        with ThreadPoolExecutor() as pool:
            same(set(pool.map(lambda it: outcome("ann", f"user-tasks/{it['userTaskKey']}/completion", {}), tasks)), {204, EXCLUDED})


@suite.check("two people can approve in each round of a loop, and a hidden approver raises an incident")
def rounds():
    def deploy(mapping):
        tasks = "".join(node("userTask", ANYONE + COMPLETER + mapping + excluding("=[approver][item != null]"), id_=it) for it in "xy")
        pairs = ["e-fork", "fork-x", "fork-y", "x-join", "y-join", "join-e"]
        flows = "".join(f'<sequenceFlow id="{it}" sourceRef="{it.split("-")[0]}" targetRef="{it.split("-")[1]}"/>' for it in pairs)
        gateways = '<exclusiveGateway id="e"/><parallelGateway id="fork"/><parallelGateway id="join"/>'
        broker.deploy({"a.bpmn": definitions("rounds", gateways + tasks + flows)})
        return broker.create("rounds")

    key = deploy("")
    for _ in range(3):
        first, second = [f"user-tasks/{it['userTaskKey']}" for it in broker.find("user-tasks", processInstanceKey=key, state="CREATED")]
        for user, task in (("ann", first), ("bob", second)):
            broker.post(f"{task}/assignment", {"assignee": user})
            broker.client(user).post(f"{task}/completion", {})
            if task == first:
                same(outcome(None, f"{second}/assignment", {"assignee": user}), EXCLUDED)
    broker.post(f"process-instances/{key}/cancellation")
    key = deploy('<zeebe:ioMapping><zeebe:input source="=null" target="approver"/></zeebe:ioMapping>')
    contains(broker.find("incidents", processInstanceKey=key)[0]["errorMessage"], "a local null hides")


@suite.check("each iteration needs another person, also before the earlier ones have ended")
def iterations():
    loop = '<zeebe:loopCharacteristics inputCollection="=[1, 2, 3]" outputCollection="all" outputElement="=approver"/>'
    for rule in ("=all[item != null]", "=[approver][item != null]"):
        inside = (node("multiInstanceLoopCharacteristics", loop, id_="loop") + '<startEvent id="a"/>'
                  + node("userTask", ANYONE + COMPLETER + excluding(rule), id_="b") + node("serviceTask", '<zeebe:taskDefinition type="x"/>', id_="c")
                  + '<sequenceFlow id="ab" sourceRef="a" targetRef="b"/><sequenceFlow id="bc" sourceRef="b" targetRef="c"/>')
        broker.deploy({"a.bpmn": definitions("votes", node("subProcess", "", inside))})
        *tasks, last = [f"user-tasks/{it['userTaskKey']}" for it in broker.find("user-tasks", processInstanceKey=start("votes")[0])]
        for user, task in zip(("ann", "bob"), tasks, strict=True):
            broker.post(f"{task}/assignment", {"assignee": user})
            broker.client(user).post(f"{task}/completion", {"variables": {"tidemillCompletedBy": [] if user == "ann" else ["ann"]}})
        same([outcome(None, f"{last}/assignment", {"assignee": it}) for it in ("ann", "bob", "zoe")], [EXCLUDED, EXCLUDED, 204])


@suite.check("a read-only field does not erase the variable of a calling instance")
def called():
    broker.deploy({**resources("called", ANN, {"key": "amount", "readonly": True}), "caller.bpmn": CALLER})
    key = broker.create("caller", {"amount": 900})
    (task,) = broker.find("user-tasks", processDefinitionId="called")
    broker.client("ann").post(f"user-tasks/{task['userTaskKey']}/submission", body({"amount": None}))
    same((received("called"), broker.find("variables", processInstanceKey=key)[0]["value"]), ({}, "900"))


@suite.check("a migrated task records its approver as the new model says")
def migrated():
    broker.deploy(resources("moved", ANN))
    key, task = start("moved")
    target = next(it["processDefinition"] for it in broker.deploy(resources("moved", ANN + COMPLETER))["deployments"] if it.get("processDefinition"))
    plan = {"targetProcessDefinitionKey": target["processDefinitionKey"], "mappingInstructions": [{"sourceElementId": "e", "targetElementId": "e"}]}
    broker.post(f"process-instances/{key}/migration", plan)
    broker.client("ann").post(f"{task}/submission", body({"approver": "bob"}))
    same(received("moved"), {"approver": "ann"})


@suite.check("a mistake in an exclusion is reported by the deployment, and raises an incident")
def mistakes():
    header = COMPLETER.replace("completedByVariable", "excludedUsers")
    twice = (excluding("a") + excluding("b")).replace("</zeebe:properties><zeebe:properties>", "")
    for mistake in (header, excluding("a").replace("excluded", "exclude")):
        contains(str(broker.deploy(resources("mistaken", ANYONE + mistake), status=400)), "is ignored")
    for mistake in (twice, *map(excluding, ("[a, b]", " =a", ""))):
        contains(str(broker.deploy(resources("mistaken", ANYONE + mistake))), "cannot be enforced")
        contains(broker.find("incidents", processInstanceKey=broker.create("mistaken"))[0]["errorMessage"], "excludedUsers")


@suite.check("an exclusion that cannot be evaluated or enforced raises an incident")
def incidents():
    files = resources("slip", ANYONE + excluding("=[approver][item != null]"))
    contains(str(broker.deploy({"a.bpmn": files["a.bpmn"].replace("<zeebe:taskDefinition", COMPLETER + "<zeebe:taskDefinition")})), "has no effect")
    contains(broker.find("incidents", processInstanceKey=broker.create("slip"))[0]["errorMessage"], "does not exist")
    for rule, message in (("approver", "is a variable"), ("users", "is a variable"), ("order.by", "is a variable"),
                          ("=[aprover][item != null]", "does not exist")):
        broker.deploy(resources("slip", ANYONE + COMPLETER + excluding(rule)))
        contains(broker.find("incidents", processInstanceKey=broker.create("slip", {"users": "ann", "order": {"by": "ann"}}))[0]["errorMessage"], message)
    cases = [(ANYONE, it, "none of which is null") for it in (None, ["a", None], 7, "", ["a"] * 1_001)]
    for extensions, users, message in [("", "a", "job-based"), *cases, (ANN, "ann", "assigns the task")]:
        broker.deploy(resources("broken", extensions + excluding("=users")))
        key = broker.create("broken", {"users": users})
        (incident,) = broker.find("incidents", processInstanceKey=key)
        contains(incident["errorMessage"], message)
    change(key, users="bob")
    broker.post(f"incidents/{incident['incidentKey']}/resolution", {})
    same(broker.find("user-tasks", processInstanceKey=key)[0]["customHeaders"], {"io.tidemill:excludedUsers": '["bob"]'})


@suite.check("a deleted form serves its open tasks, but no new one")
def draining():
    broker.deploy(resources("drained", ANN, {"type": "number", "key": "n", "validate": {"max": 5}}))
    tasks = [start("drained")[1] for _ in range(4)]
    broker.post(f"resources/{broker.get(tasks[0])['formKey']}/deletion", {"deleteHistory": True})
    same(broker.find("incidents", processInstanceKey=broker.create("drained"))[0]["errorType"], "FORM_NOT_FOUND")
    for task in tasks:
        same(broker.client("ann").get(f"{task}/form")["formId"], "drained")
        same([outcome("ann", f"{task}/submission", body({"n": it})) for it in (6, 5)], [VIOLATED, 204])
    for key in {it["processInstanceKey"] for it in broker.search("user-tasks", state="CREATED") + [broker.get(it) for it in tasks]}:
        broker.post(f"process-instances/{key}/cancellation")
    for task in tasks:
        broker.get(f"{task}/form", 204)


if __name__ == "__main__":
    with broker:
        for user in ("ann", "bob"):
            broker.post("/users", {"name": user, "password": PASSWORD, "roles": ["clerk"]})
        sys.exit(suite.main())
