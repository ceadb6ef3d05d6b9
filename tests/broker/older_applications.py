"""What applications and tests for earlier versions of Camunda need from the broker.

  python -m tests.broker.older_applications [WORD...]
"""

import json
import sys

from tests.analysis.models import END, START, bpmn, call, dmn, element, message, task, timer
from tests.broker.rest_connector import JOB_TYPE, Mock, model
from tests.harness import Api, Broker, Suite, contains, eventually, expect, same

suite = Suite("older_applications")
IDLE = "/actuator/idle"


@suite.check("the test profile leaves the jobs of the REST connector to the test, unless the test turns it on")
def profile():
    for flags, environment, is_called in [
        (["--test-profile"], {}, False),
        ([], {"TIDEMILL_TEST_PROFILE": "true"}, False),
        (["--test-profile", "--connectors", "rest"], {}, True),
        ([], {"TIDEMILL_TEST_PROFILE": "false"}, True),
    ]:
        service = Mock()
        with Broker(subcommand="dev", flags=["--webhook-addr", "127.0.0.1:0", *flags], environment=environment) as broker:
            broker.deploy({"p.bpmn": model("p", {"method": "POST", "url": f"{service.url}/refunds"})})
            broker.create("p")
            if is_called:
                eventually("the request", lambda service=service: service.requests)
            else:
                broker.get(IDLE)
                same(broker.job_streams(JOB_TYPE), [])
                same((len(broker.activate(JOB_TYPE)), service.requests), (1, []))


@suite.check("an idle engine has finished loops, messages between partitions and due timers")
def idle():
    loop = '<multiInstanceLoopCharacteristics isSequential="true"><extensionElements>' \
           '<zeebe:loopCharacteristics inputCollection="=for i in 1..300 return i"/></extensionElements></multiInstanceLoopCharacteristics>'
    waits = element("receiveTask", "waits", messageRef="m-go")
    steps = [element("task", "many", inner=loop), element("intermediateCatchEvent", "later", inner=timer("PT1H")), task("done")]
    with Broker(partitions=3, flags=["--controlled-clock"]) as broker:
        broker.deploy({"p.bpmn": bpmn(START, waits, *steps, flows="start waits many later done", outside=message("go"))})
        for round_ in range(3):
            for number in range(4):
                key = f"{round_}-{number}"
                broker.post("messages/publication", {"name": "go", "correlationKey": key, "timeToLive": 600_000})
                broker.create("p", {"id": key})
            broker.get(IDLE + "?wait_ms=60000")
            broker.post("/actuator/clock/add", {"offsetMilli": 3_600_000})
            partitions = broker.get(IDLE + "?wait_ms=60000")["partitions"]
            for it in partitions:
                same(broker.record_page(it["partitionId"], it["position"] + 1), [])
            # The jobs of the earlier rounds have timed out.
            same((len(partitions), len(broker.activate("done"))), (3, 4 * (round_ + 1)))


@suite.check("an endless loop is never idle")
def busy():
    with Broker(partitions=1) as broker:
        again = element("scriptTask", "again", '<zeebe:script expression="=1" resultVariable="x"/>')
        broker.deploy({"p.bpmn": bpmn(START, element("exclusiveGateway", "g"), again, task("a"), flows="start g again g a",
                                      conditions={"g-again": "true", "g-a": "false"})})
        key = broker.create("p")
        contains(broker.get(IDLE + "?wait_ms=200", 504)["detail"], "still busy")
        broker.post(f"process-instances/{key}/cancellation")
        broker.get(IDLE)
        for wrong in ("-1", "60001", "soon"):
            contains(broker.get(f"{IDLE}?wait_ms={wrong}", 400)["detail"], "wait_ms")


@suite.check("a loop through a zero timer waits while the clock is pinned, instead of filling the disk")
def pinned_loop():
    with Broker(partitions=1, flags=["--controlled-clock"]) as broker:
        broker.post("/actuator/clock/pin", {"epochMilli": 2_000_000_000_000})
        again = element("intermediateCatchEvent", "again", inner=timer("PT0S"))
        broker.deploy({"p.bpmn": bpmn(START, element("exclusiveGateway", "g"), again, flows="start g again g")})
        broker.create("p")
        (partition,) = broker.get(IDLE)["partitions"]
        expect(partition["position"] < 100, partition)


@suite.check("a deletion with history returns a batch operation that completes")
def deletion():
    def delete(key, **body):
        return broker.post(f"resources/{key}/deletion", body)["batchOperation"]

    def result(key):
        data = json.loads(broker.run("delete", "resource", key, "--history", "--yes", "--output", "json").stdout)["data"]
        return data["historyDeleted"], data["pendingReason"]

    def deploy(name, text, kind):
        return next(it[kind] for it in broker.deploy({name: text})["deployments"] if it.get(kind))[f"{kind}Key"]

    with Broker() as broker:
        process = deploy("p.bpmn", bpmn(START, END, flows="start end"), "processDefinition")
        decisions = deploy("d.dmn", dmn("d", ["x"], [["-", "1"]]), "decisionRequirements")
        broker.create("p", awaitCompletion=True)
        broker.post("decision-definitions/evaluation", {"decisionDefinitionId": "d", "variables": {"x": 1}})
        for key, entity in ((process, "process"), (decisions, "decision")):
            broker.find(f"{entity}-instances")
            operation = delete(key, deleteHistory=True)
            same(operation["batchOperationType"], f"DELETE_{entity.upper()}_INSTANCE")
            broker.find("batch-operations", batchOperationKey=operation["batchOperationKey"], state="COMPLETED")
            same(broker.search(f"{entity}-instances"), [])
        same(delete(deploy("f.form", '{"id": "f", "components": []}', "form"), deleteHistory=True), None)
        form = deploy("g.form", '{"id": "g", "components": []}', "form")
        same((delete(form), result(form)), (None, (True, None)))
        for key, entity in ((deploy("q.bpmn", bpmn(START, process="q"), "processDefinition"), "PROCESS"),
                            (deploy("e.dmn", dmn("e", ["x"], [["-", "1"]]), "decisionRequirements"), "DECISION")):
            same(delete(key), None)
            same(delete(key, deleteHistory=True)["batchOperationType"], f"DELETE_{entity}_INSTANCE")
        deployment = broker.deploy({"s.bpmn": bpmn(START, process="s")})["deploymentKey"]
        for key in (deployment, broker.create("s")):
            broker.post(f"resources/{key}/deletion", {"deleteHistory": True}, 404)
            broker.fails(str(key), "delete", "resource", key, "--history")
        same(broker.get(f"/v2/process-instances/{key}/statistics/wait-states"), {"items": []})
        draining = deploy("r.bpmn", bpmn(START, task("a"), flows="start a", process="r"), "processDefinition")
        broker.create("r")
        same(delete(draining, deleteHistory=True), None)
        same([result(key) for key in (draining, deploy("t.bpmn", bpmn(START, process="t"), "processDefinition"))], [(False, "DRAINING"), (True, None)])
    with Broker(flags=["--history", "off"]) as broker:
        key = broker.deploy({"s.bpmn": bpmn(START, process="s")})["deploymentKey"]
        same((delete(key, deleteHistory=True), result(key)), (None, (False, "UNVERIFIED")))


@suite.check("without authentication, the tenants are those of the topics")
def tenants():
    with Broker() as broker:
        same([it["tenantId"] for it in broker.search("tenants")], ["<default>"])
        broker.run("topic", "create", "orders", "--tenant", "acme", "--partitions", "1")
        eventually("the tenant", lambda: [it["tenantId"] for it in broker.search("tenants")] == ["<default>", "acme"])
        same(broker.get("/v2/tenants/acme")["name"], "acme")
        broker.get("/v2/tenants/other", 404)


@suite.check("the APIs of Operate and Tasklist name their replacements")
def replacements():
    with Broker() as broker:
        for method, path, advice in [
            ("POST", "/v1/tasks/search", "tidemill convert"),
            ("POST", "/graphql", "/v2/user-tasks"),
            ("POST", "/api/login?username=demo", "Authorization header"),
            ("GET", "/v1/topology", "/v2/topology"),
            ("POST", "/v1/flownode-instances/search", "/v2/element-instances"),
            ("GET", "/v1/process-definitions/1/xml", "/v2/process-definitions"),
        ]:
            for address in (broker.http, broker.rest):
                status, body = Api(address).request(method, path)
                expect(status == 501 and advice in body["detail"], f"{path}: {status} {body}")


@suite.check("a search without a type returns only the wait states that Camunda's clients know")
def wait_states():
    with Broker() as broker:
        child = bpmn(START, task("a"), flows="start a", process="child")
        broker.deploy({"p.bpmn": bpmn(START, call("c", "child"), flows="start c"), "child.bpmn": child})
        key = broker.create("p")
        same([it["details"]["waitStateType"] for it in broker.find("element-instances/wait-states")], ["JOB"])
        same(broker.search("element-instances/wait-states", processInstanceKey=key), [])
        same(len(broker.search("element-instances/wait-states", waitStateType={"$exists": True})), 2)


if __name__ == "__main__":
    sys.exit(suite.main())
