"""A batch operation acts on exactly what the same search shows: empty filters, repeated conditions, and topics.

  python -m tests.broker.selection [WORD...]
"""

import contextlib
import json
import sys

from tests.harness import Api, Broker, Suite, eventually, expect

PROCESS = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="d" targetNamespace="t"
 xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="NAME" isExecutable="true"><startEvent id="start"/>
 <sequenceFlow id="f" sourceRef="start" targetRef="task"/><serviceTask id="task"><extensionElements>
 <zeebe:taskDefinition type="NAME"/></extensionElements></serviceTask></process></definitions>"""
MOVE = [{"sourceElementId": "task", "targetElementId": "task"}]
ACTIONS = {
    "cancellation": {},
    "incident-resolution": {},
    "modification": {"moveInstructions": MOVE},
    "migration": {"migrationPlan": {"targetProcessDefinitionKey": "1", "mappingInstructions": MOVE}},
}
suite = Suite("selection")


class Selections(Api):
    def __init__(self, broker):
        super().__init__(broker.http)
        self.broker = broker

    def start(self, name, count, topic=None):
        self.deploy({f"{name}.bpmn": PROCESS.replace("NAME", name)}, topic=topic)
        return {self.create(name, topic=topic) for _ in range(count)}

    def fail_jobs(self, name, count, topic=None):
        for job in self.wait_for_jobs(name, count, topic):
            self.post(f"jobs/{job['jobKey']}/failure", {"retries": 0}, topic=topic)

    def listed(self, conditions, topic=None):
        return {item["processInstanceKey"] for item in self.search("process-instances", topic, state="ACTIVE", **conditions)}

    def planned(self, conditions, topic=None):
        created = self.post("process-instances/cancellation", {"filter": conditions, "planOnly": True}, topic=topic)
        self.post(f"batch-operations/{created['batchOperationKey']}/cancellation", {})
        return examples(created["plan"])

    def previewed(self, *arguments):
        return examples(self.broker.json(*arguments, "--dry-run"))


def examples(plan):
    expect(len(plan["examples"]) == plan["itemsCount"], "the examples of a small plan are all its items")
    return {example["processInstanceKey"] for example in plan["examples"]}


@contextlib.contextmanager
def new_broker():
    with Broker() as broker:
        yield Selections(broker)


@suite.check("a filter without a criterion is refused, and an empty list selects nothing")
def empty_filters():
    with new_broker() as api:
        keys = api.start("order", 3)
        api.fail_jobs("order", 3)
        empty = [
            {},
            {"processInstanceKey": None},
            {"processInstanceKey": {}},
            {"processInstanceKey": {"$notIn": []}},
            {"$or": [], "variables": [], "tags": []},
            {"$or": [{}]},
            {"$or": [{"processDefinitionId": "other"}, {"elementId": None}]},
        ]
        for action, request in ACTIONS.items():
            path = f"process-instances/{action}"
            for conditions in empty:
                status, response = api.request("POST", path, request | {"filter": conditions})
                expect(status == 400 and "criteri" in response["detail"], f"{action} {conditions}: {response}")
            nothing = {"filter": {"processDefinitionId": "order", "processInstanceKey": {"$in": []}}, "planOnly": True}
            expect(api.post(path, request | nothing)["plan"]["itemsCount"] == 0, action)
        for request in ({}, {"incidentFilter": {}}):
            expect(api.request("POST", "process-instances/incident-resolution", request).status == 400, request)
        java = {"processDefinitionId": {"$eq": "order", "$in": [], "$notIn": []}, "$or": [], "variables": []}
        expect(api.planned(java) == keys == api.listed({}), "instances were cancelled, or are not found")


@suite.check("the command line keeps every condition, and selects everything only with --all")
def command_line():
    with new_broker() as api:
        payroll, invoice, trial = (api.start(name, 2) for name in ("payroll", "invoice", "trial"))
        api.fail_jobs("payroll", 2)
        for one, other, expected in [
            ("processDefinitionId!=payroll", "processDefinitionId!=invoice", trial),
            ("processDefinitionId~*r*", "processDefinitionId~*i*", trial),
            ("processDefinitionId=payroll", "processDefinitionId=trial", set()),
            ('{"processDefinitionId": "payroll"}', '{"processDefinitionId": {"$like": "*"}}', payroll),
            ('{"processDefinitionId": {"$in": []}}', "processDefinitionId!=trial", set()),
        ]:
            found = api.previewed("cancel", "--filter", one, "--filter", other)
            expect(found == expected, f"{one} and {other}: {found}")
        expect(api.previewed("cancel", "--all") == payroll | invoice | trial, "cancel --all")
        for arguments in (["--all"], ["--filter", "elementId=task"], ["--instances", "processDefinitionId=payroll"]):
            expect(api.previewed("retry", *arguments) == payroll, arguments)
        refused = api.broker.run("cancel", "--filter", "{}", "--yes", check=False)
        expect(refused.returncode and "--all" in refused.stderr, refused.stderr)
        api.broker.run("cancel", min(trial), "--dry-run", check=False)
        expect(api.listed({}) == payroll | invoice | trial, "a preview has cancelled an instance")

        started = api.broker.run("retry", "--all", "--yes", "--canary", "1", "--watch", "600", "--output=json")
        key = json.loads(started.stdout)["data"]["batchOperationKey"]
        api.broker.run("batch", "suspend", key)
        api.broker.run("batch", "resume", key, "--rate", "7")
        pace = api.get(f"batch-operations/{key}")["pace"]
        expected = {"itemsPerSecond": 7, "canaryItems": 1, "stopAboveFailedPercent": 0, "watchSeconds": 600}
        expect(pace == expected, f"a suspension and a new rate change nothing else: {pace}")


@suite.check("a search and a batch operation cover the same topic")
def topics():
    with new_broker() as api:
        for arguments in (["orders"], ["acme", "--tenant", "acme"]):
            api.broker.run("topic", "create", *arguments, "--partitions", 1)
        order = {"processDefinitionId": "order"}
        default, orders = api.start("order", 2), api.start("order", 3, "orders")
        key = min(orders)
        for conditions, topic, expected in [
            (order, None, default),
            (order, "default", default),
            (order, "orders", orders),
            ({"processInstanceKey": key}, None, {key}),
            ({"processInstanceKey": {"$in": sorted(orders)}}, None, orders),
            ({"processInstanceKey": key}, "default", set()),
        ]:
            found = api.listed(conditions, topic), api.planned(conditions, topic)
            expect(found == (expected, expected), f"{conditions} in {topic}: {found}")
        for topic, status in [(None, 200), ("orders", 200), ("default", 404), ("unknown", 404)]:
            expect(api.request("GET", f"process-instances/{key}", topic=topic).status == status, f"a key in {topic}")
        shown = api.broker.json("search", "instances", "--topic", "orders")["items"]
        expect({it["processInstanceKey"] for it in shown} == orders, shown)

        api.fail_jobs("order", 3, "orders")
        resolution = api.post(f"process-instances/{key}/incident-resolution", {})["batchOperationKey"]
        expect(api.get(f"batch-operations/{resolution}")["operationsTotalCount"] == 1, "the incident is not found")

        # Without a topic, a search also shows the tenants. One operation cannot act on all of that.
        acme = api.start("order", 1, "acme")
        expect(api.listed(order) == default | acme, "a tenant's instances are not listed")
        status, response = api.request("POST", "process-instances/cancellation", {"filter": order})
        expect(status == 400 and "'acme'" in response["detail"], response)
        for topic, expected in [("acme", acme), ("default", default)]:
            expect(api.listed(order, topic) == api.planned(order, topic) == expected, topic)

        api.broker.run("cancel", "--all", "--yes", "--topic", "orders")
        eventually("the cancellation", lambda: not api.listed({}, "orders"))
        expect(api.listed(order) == default | acme, "another topic was changed")


if __name__ == "__main__":
    sys.exit(suite.main())
