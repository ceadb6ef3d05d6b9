"""Business IDs and cluster variables through REST, gRPC and the command line, with several partitions and topics.

  python -m tests.broker.context [WORD...]

WORDs choose checks by title. The last check restarts the broker with unique business IDs.
"""

import functools
import sys

from tests.harness import Broker, Suite, expect, expect_refused, same
from tests.harness.rpc import Client, protocol

suite = Suite("context")
broker = Broker(partitions=3)

MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="d" targetNamespace="t"
  xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><message id="m" name="{id}"/>
  <process id="{id}" isExecutable="true"><startEvent id="start"/>
  <startEvent id="received"><messageEventDefinition messageRef="m"/></startEvent>
  <serviceTask id="a"><extensionElements><zeebe:taskDefinition type="{id}"/><zeebe:ioMapping>
    <zeebe:input source="=camunda.vars.env.shop" target="shop"/></zeebe:ioMapping></extensionElements></serviceTask>
  <serviceTask id="b"><extensionElements><zeebe:taskDefinition type="{id}"/></extensionElements></serviceTask>
  <sequenceFlow id="f1" sourceRef="start" targetRef="a"/><sequenceFlow id="f2" sourceRef="received" targetRef="a"/>
  <sequenceFlow id="f3" sourceRef="a" targetRef="b"/></process></definitions>"""


def deploy(process, tenant=""):
    with Client(broker.grpc) as client:
        client.deploy_text("p.bpmn", MODEL.format(id=process), tenant)


def take(process, tenant="<default>"):
    return broker.wait_for_jobs(process, tenantIds=[tenant])[0]


def search(resource, field, **filters):
    return sorted(item[field] for item in broker.search(resource, **filters))


@suite.check("a global variable reaches every partition of every topic, and a tenant's variable overrides it")
def scopes():
    def shops(tenant):
        for _ in range(3):
            broker.create("shop", tenantId=tenant)
        return [take("shop", tenant)["variables"]["shop"] for _ in range(3)]

    broker.run("cluster-variable", "set", "shop", '"Oslo"')
    broker.run("topic", "create", "acme", "--tenant", "acme", "--partitions", "2")
    same(broker.post("expression/evaluation", {"expression": "=camunda.vars.env.shop", "tenantId": "acme"}, 200)["result"], "Oslo")
    for tenant in ("<default>", "acme"):
        deploy("shop", tenant)
    broker.run("cluster-variable", "set", "shop", '"Bern"')
    same(shops("<default>") + shops("acme"), ["Bern"] * 6)
    broker.run("cluster-variable", "set", "shop", '"Rome"', "--tenant", "acme")
    same(shops("<default>") + shops("acme"), ["Bern"] * 3 + ["Rome"] * 3)
    same(broker.run("cluster-variable", "get", "shop", "--tenant", "acme").stdout, '"Rome"\n')
    expect("Rome" in broker.run("cluster-variable", "list").stdout, "the list has the tenant's variable")
    broker.run("cluster-variable", "delete", "shop")
    same(shops("<default>"), [None] * 3)
    broker.get("cluster-variables/global/shop", 404)


@suite.check("the command line lists more than one page")
def pages():
    with Broker(partitions=1) as other:
        other.run("topic", "create", "acme", "--tenant", "acme")
        names = [f"v{number:04}" for number in range(1_100)]
        for number, name in enumerate(names):
            other.call("POST", f"cluster-variables/{'global' if number % 2 else 'tenants/acme'}", {"name": name, "value": 1})
        listed = other.run("cluster-variable", "list")
        same(([line.split()[0] for line in listed.stdout.splitlines()[1:]], listed.stderr), (names, ""))


@suite.check("cluster variables are validated and can be searched")
def validation():
    route = "cluster-variables/global"
    created = broker.post(route, {"name": "v-long", "value": "é" * 9000, "metadata": {"team": "billing", "rank": 2.5}}, 200)
    same([created[name] for name in ("scope", "tenantId", "kind")], ["GLOBAL", None, "JSON"])
    same(broker.post("cluster-variables/tenants/%3Cdefault%3E", {"name": "v-short", "value": [1]}, 200)["tenantId"], "<default>")
    for status, body in [
        (409, {"name": "v-long", "value": 1}),
        (400, {"name": "a b", "value": 1}),
        (400, {"name": "a"}),
        (400, {"name": "a", "value": None}),
        (400, {"name": "a", "value": 1, "metadata": {"list": []}}),
        (400, {"name": "a", "value": "x" * 1_000_000}),
        (501, {"name": "a", "value": 1, "kind": "SECRET_REFERENCE"}),
    ]:
        broker.post(route, body, status)
    broker.call("PUT", f"{route}/missing", {"value": 1}, 404)
    broker.post("cluster-variables/tenants/nobody", {"name": "a", "value": 1}, 400)
    for filters, expected in [
        ({"name": {"$like": "v-*"}}, ["v-long", "v-short"]),
        ({"tenantId": "<default>", "scope": "TENANT", "value": "[1]"}, ["v-short"]),
        ({"isTruncated": True}, ["v-long"]),
        ({"metadata": {"team": {"$like": "bill*"}, "rank": {"$gt": 2}}}, ["v-long"]),
        ({"metadata": {"rank": {"$lte": 2}}}, []),
    ]:
        same(search("cluster-variables", "name", **filters), expected)
    for query, is_cut in [("", True), ("?truncateValues=false", False)]:
        (item,) = broker.post(f"cluster-variables/search{query}", {"filter": {"name": "v-long"}}, 200)["items"]
        same((item["isTruncated"], item["value"] != created["value"]), (is_cut, is_cut))


@suite.check("an ID that is assigned later reaches only later jobs, also in the history")
def late_assignment():
    def by_rpc(job, business_id):
        # The client's protocol predates the RPC. Its request has the same two fields as this message.
        request = protocol.SetVariablesRequest(elementInstanceKey=int(job["processInstanceKey"]), variables=business_id)
        with Client(broker.grpc) as client:
            client.raw("AssignProcessInstanceBusinessId", request.SerializeToString())

    def by_route(job, business_id):
        broker.post(f"process-instances/{job['processInstanceKey']}/business-id-assignment", {"businessId": business_id}, 204)

    deploy("late")
    for business_id, assign in [("by-route", by_route), ("by-rpc", by_rpc), ("by-job", None)]:
        instance, job = broker.create("late"), take("late")
        broker.post(f"process-instances/{instance}/suspension", {}, 204)
        broker.post(f"process-instances/{instance}/business-id-assignment", {"businessId": "suspended"}, 409)
        broker.post(f"process-instances/{instance}/resumption", {}, 204)
        if assign:
            assign(job, business_id)
        broker.post(f"jobs/{job['jobKey']}/completion", {} if assign else {"businessId": business_id}, 204)
        job = take("late")
        same(job["businessId"], business_id)
        same(broker.post("expression/evaluation", {"expression": "=camunda.processInstance", "scopeKey": instance}, 200)["result"],
             {"key": int(instance), "businessId": business_id})
        same(search("process-instances", "processInstanceKey", businessId=business_id), [instance])
        same(search("jobs", "elementId", businessId=business_id), ["b"])
        broker.post(f"process-instances/{instance}/business-id-assignment", {"businessId": "other"}, 409)
        broker.post(f"jobs/{job['jobKey']}/completion", {"businessId": "other"}, 409)
        broker.post(f"jobs/{job['jobKey']}/completion", {}, 204)


@suite.check("unique IDs hold for earlier instances, for gRPC and for messages on other partitions")
def uniqueness():
    deploy("unique")
    instances = {business_id: broker.create("unique", businessId=business_id) for business_id in "ABC"}
    for _ in instances:
        take("unique")
    broker.post(f"process-instances/{instances['A']}/suspension", {}, 204)
    broker.post("cluster-variables/global", {"name": "durable", "value": 7}, 200)
    broker.kill()
    broker.flags.append("--unique-business-ids")
    broker.start()
    # A job that was activated just before the crash may be offered again.
    broker.activate("unique")
    same(broker.get("cluster-variables/global/durable")["value"], "7")
    for business_id, instance in instances.items():
        expect_refused("ALREADY_EXISTS", business_id, functools.partial(broker.create, "unique", businessId=business_id))
        broker.post("messages/correlation", {"name": "unique", "businessId": business_id}, 404)
        broker.run("publish", "unique", "--business-id", business_id, "--time-to-live", "600")
        broker.post(f"process-instances/{instance}/cancellation", {}, 204)
        same(take("unique")["businessId"], business_id)
        # Field 10 is the business ID, which the client's protocol predates.
        request = protocol.CreateProcessInstanceRequest(bpmnProcessId="unique", version=-1).SerializeToString()
        request += b"\x52\x01" + business_id.encode()
        with Client(broker.grpc) as client:
            expect_refused("ALREADY_EXISTS", business_id, client.raw, "CreateProcessInstance", request)
    message = {"name": "unique", "businessId": "D", "variables": {"large": "x" * 10_000}}
    started = broker.post("messages/correlation", message, 200)["processInstanceKey"]
    same(search("process-instances", "processInstanceKey", businessId="D"), [started])


def main():
    with broker:
        return suite.main()


if __name__ == "__main__":
    sys.exit(main())
