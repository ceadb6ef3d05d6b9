"""The MCP server, through the official TypeScript clients. Results are compared with those of the REST API.

  python -m tests.broker.mcp [WORD...]

`./test install/mcp-clients` installs the clients.
"""

import json
import os
import pathlib
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from tests.broker.rest_connector import Mock
from tests.harness import TARGET, Api, Broker, Cluster, Suite, add_user, eventually, expect, same

suite = Suite("mcp")
FLAGS = ["--mcp"]
HEADERS = {"content-type": "application/json", "accept": "application/json, text/event-stream"}
CHANGES = {"resolveIncident", "createProcessInstance", "assignUserTask", "completeUserTask", "migrateProcessInstance",
           "modifyProcessInstance"}
# The REST resource behind each pair of search and get tools.
RESOURCES = {
    "Incident": "incidents",
    "ProcessDefinition": "process-definitions",
    "ProcessInstance": "process-instances",
    "UserTask": "user-tasks",
    "Variable": "variables",
}
MODELS = {
    "work": '<serviceTask id="step"><extensionElements><zeebe:taskDefinition type="work"/></extensionElements></serviceTask>',
    "review": '<userTask id="step"><extensionElements><zeebe:userTask/></extensionElements></userTask>',
    "instant": '<task id="step"/>',
}
node = subprocess.Popen(
    ["node", pathlib.Path(__file__).with_name("mcp_client.js")],
    env=os.environ | {"NODE_PATH": str(TARGET / "tools" / "mcp-clients" / "node_modules")},
    stdin=subprocess.PIPE,
    stdout=subprocess.PIPE,
    text=True,
)


def model(name):
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="d" targetNamespace="t"
      xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="{name}" isExecutable="true"><startEvent id="start"/>
      <sequenceFlow id="flow" sourceRef="start" targetRef="step"/>{MODELS[name]}</process></definitions>"""


def deploy(broker, topic=None):
    broker.deploy({f"{name}.bpmn": model(name) for name in MODELS}, topic=topic)


def call_message(tool, arguments):
    return f'{{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{{"name":"{tool}","arguments":{arguments}}}}}'


class Client(Api):
    """One caller, over MCP and over REST."""

    def __init__(self, broker, user=None, topic=None, sdk=1):
        super().__init__(broker.http, broker.client(user, topic).headers)
        self.server = {"url": f"http://{broker.http}/mcp/cluster", "headers": self.headers, "sdk": sdk}

    def sdk(self, method, params=None):
        print(json.dumps({"server": self.server, "method": method, "params": params or {}}), file=node.stdin, flush=True)
        return json.loads(node.stdout.readline())

    def result(self, tool, arguments):
        response = self.sdk("callTool", {"name": tool, "arguments": arguments})
        expect("result" in response, f"{tool}: {response}")
        return response["result"]

    def tool(self, tool, **arguments):
        result = self.result(tool, arguments)
        expect(not result["isError"], f"{tool}: {result}")
        text = result["content"][0]["text"]
        if "structuredContent" in result:
            same(json.loads(text), result["structuredContent"])
        return result.get("structuredContent", text)

    def fails(self, status, detail, tool, **arguments):
        result = self.result(tool, arguments)
        problem = result.get("structuredContent", {})
        expect(result["isError"] and problem["status"] == status and detail in problem["detail"], f"{tool}: {result}")

    def wait_for_items(self, tool, **conditions):
        return eventually(f"{tool} {conditions}", lambda: self.tool(tool, filter=conditions)["items"])

    def start(self, process, **arguments):
        return self.tool("createProcessInstance", processDefinitionId=process, **arguments)["processInstanceKey"]

    def raise_incident(self, tenant="<default>"):
        """Returns the incident of a new instance."""
        instance = self.start("work", tenantId=tenant, variables={"owner": tenant})
        (job,) = self.wait_for_jobs("work", tenantIds=[tenant])
        self.post(f"jobs/{job['jobKey']}/failure", {"retries": 0, "errorMessage": "no stock"})
        (incident,) = self.wait_for_items("searchIncidents", state="ACTIVE", processInstanceKey=instance)
        return incident


def check_incident(client):
    incident = client.raise_incident()
    key = incident["incidentKey"]
    same(client.tool("getIncident", incidentKey=key)["errorMessage"], "no stock")
    client.tool("resolveIncident", incidentKey=key)
    job = client.wait_for_jobs("work")[0]
    same((job["jobKey"], job["retries"]), (incident["jobKey"], 1))
    client.post(f"jobs/{job['jobKey']}/completion", {})
    client.wait_for_items("searchProcessInstances", processInstanceKey=incident["processInstanceKey"], state="COMPLETED")
    client.fails(404, key, "resolveIncident", incidentKey=key)


def check_user_task(client):
    instance = client.start("review", variables={"long": "x" * 9000, "customer": "Zoë"}, tags=["first"])
    (task,) = client.wait_for_items("searchUserTasks", processInstanceKey=instance, state="CREATED")
    key = {"userTaskKey": task["userTaskKey"]}
    client.tool("assignUserTask", **key, assignee="ann")
    client.wait_for_items("searchUserTasks", **key, assignee="ann")
    client.fails(409, "assigned", "assignUserTask", **key, assignee="bob", assignmentOptions={"allowOverride": False})
    client.tool("assignUserTask", **key, assignee=None)
    eventually("no assignee", lambda: client.tool("getUserTask", **key)["assignee"] is None)
    for tool, arguments in [("searchUserTaskVariables", key), ("searchVariables", {})]:
        for options, is_truncated in [({}, True), ({"truncateValues": True}, True), ({"truncateValues": False}, False)]:
            (variable,) = client.tool(tool, **arguments, **options, filter={"name": "long"})["items"]
            same((variable["isTruncated"], len(variable["value"]) < 9002), (is_truncated, is_truncated))
    client.tool("completeUserTask", **key, variables={"approved": True})
    conditions = [{"name": "approved", "value": "true"}, {"name": "customer", "value": '"Zoë"'}]
    client.wait_for_items("searchProcessInstances", state="COMPLETED", variables=conditions, tags=["first"])


def sample(schema):
    """A value that is valid for a schema."""
    if "enum" in schema:
        return schema["enum"][0]
    if schema["type"] == "object":
        return {name: sample(member) for name, member in schema["properties"].items()}
    if schema["type"] == "array":
        return [sample(schema["items"])]
    return {"integer": 1, "boolean": True}.get(schema["type"], "1" if "pattern" in schema else "2026-01-01T00:00:00Z")


def check_tools(client):
    tools = {tool["name"]: tool for tool in client.sdk("listTools")["result"]["tools"]}
    others = {"getClusterStatus", "getTopology", "getProcessDefinitionXml", "searchUserTaskVariables"}
    others |= {"planProcessInstanceMigration", "planProcessInstanceModification"}
    same(set(tools), CHANGES | others | {name for it in RESOURCES for name in (f"get{it}", f"search{it}s")})
    same({name for name, tool in tools.items() if not tool["annotations"]["readOnlyHint"]}, CHANGES)
    expect("$ref" not in json.dumps(tools) and "oneOf" not in json.dumps(tools), "a schema is not self-contained")
    same(client.tool("getClusterStatus"), "HEALTHY")
    same(client.tool("getTopology"), client.get("topology"))
    for noun, resource in RESOURCES.items():
        items = client.post(f"{resource}/search", {})["items"]
        same(client.tool(f"search{noun}s")["items"], items)
        (name,) = tools[f"get{noun}"]["inputSchema"]["required"]
        same(client.tool(f"get{noun}", **{name: items[0][name]}), client.get(f"{resource}/{items[0][name]}"))
        # The search accepts everything that its schema offers.
        schema = tools[f"search{noun}s"]["inputSchema"]["properties"]
        same(client.tool(f"search{noun}s", filter=sample(schema["filter"]))["items"], [])
        fields = schema["sort"]["items"]["properties"]["field"]["enum"]
        for at in range(0, len(fields), 8):
            client.tool(f"search{noun}s", sort=[{"field": field} for field in fields[at : at + 8]])
    (definition,) = client.wait_for_items("searchProcessDefinitions", processDefinitionId="work")
    same(client.tool("getProcessDefinitionXml", processDefinitionKey=int(definition["processDefinitionKey"])), model("work"))


def check_search_arguments(client):
    newest_first = client.post("process-instances/search", {"sort": [{"field": "startDate", "order": "DESC"}]})["items"]
    sort = [{"field": "START_DATE", "order": "DESC"}]
    first = client.tool("searchProcessInstances", sort=sort, page={"limit": 1})
    rest = client.tool("searchProcessInstances", sort=sort, page={"after": first["page"]["endCursor"]})
    same(first["items"] + rest["items"], newest_first)
    date = newest_first[0]["startDate"]
    for conditions, expected in [
        ({"startDate": {"from": date, "to": None}}, newest_first[:1]),
        ({"$or": [{"startDate": {"to": date}}]}, newest_first[1:]),
        ({"processDefinitionId": {"$like": "rev*"}}, [it for it in newest_first if it["processDefinitionId"] == "review"]),
    ]:
        same(client.tool("searchProcessInstances", sort=sort, filter=conditions)["items"], expected)


def check_bad_input(client):
    client.fails(400, "No incidentKey", "getIncident")
    for key in ["../topology", "1?a", "", 1.5, True, {}, "9" * 30]:
        client.fails(400, "not a valid key", "getIncident", incidentKey=key)
    client.fails(404, "", "getIncident", incidentKey="1")
    client.fails(400, "'variable'", "completeUserTask", userTaskKey="1", variable={})
    client.fails(400, "'force'", "assignUserTask", userTaskKey="1", assignee="a", assignmentOptions={"force": True})
    client.fails(400, "assignmentOptions", "assignUserTask", userTaskKey="1", assignmentOptions=1)
    client.fails(400, "filter.colour", "searchIncidents", filter={"colour": 1})
    client.fails(400, "sort", "searchIncidents", sort="state")
    client.fails(400, "'soon'", "searchIncidents", filter={"creationTime": {"from": "soon"}})
    client.fails(400, "truncateValues", "searchVariables", truncateValues="no")
    client.fails(400, "variables", "createProcessInstance", processDefinitionId="work", variables=[])
    same(client.sdk("callTool", {"name": "purge"})["error"]["code"], -32602)
    message = call_message("getTopology", "{}")
    for expected, method, body, headers in [
        (200, "POST", message, {}),
        (403, "POST", message, {"origin": "http://other.example"}),
        (403, "POST", message, {"origin": "http://other.example", "host": "other.example"}),
        (400, "POST", "{", {}),
        (400, "POST", "[" * 10_000, {}),
        (413, "POST", message + " " * (4 << 20), {}),
        (405, "GET", None, {}),
    ]:
        same(client.request(method, "/mcp/cluster", body, HEADERS | headers).status, expected)


def check_results(client):
    # JavaScript would round this number, so the SDK is not used.
    arguments = '{"processDefinitionId":"instant","awaitCompletion":true,"variables":{"n":0.12345678901234567890123}}'
    expected = client.request("POST", "process-instances", arguments, HEADERS).text
    result = client.post("/mcp/cluster", call_message("createProcessInstance", arguments), headers=HEADERS)["result"]
    same(*(json.loads(text, parse_float=str)["variables"] for text in (result["content"][0]["text"], expected)))
    client.fails(504, "", "createProcessInstance", processDefinitionId="review", awaitCompletion=True, requestTimeout=50)
    for _ in range(2):
        client.start("review", variables={"large": '"' * 600_000})
    eventually("both variables", lambda: len(client.tool("searchVariables", filter={"name": "large"})["items"]) == 2)
    client.fails(413, "fewer items", "searchVariables", filter={"name": "large"}, truncateValues=False)


def without_authentication():
    with Broker(partitions=2, flags=FLAGS) as broker:
        deploy(broker)
        client = Client(broker)
        suite.one("version 1 of the SDK finds an incident and resolves it", check_incident, client)
        suite.one("version 2 of the SDK finds an incident and resolves it", check_incident, Client(broker, sdk=2))
        suite.one("a user task is assigned, unassigned and completed", check_user_task, client)
        suite.one("all tools are listed, and return what the REST API returns", check_tools, client)
        suite.one("searches accept Camunda's sort fields and date ranges", check_search_arguments, client)
        suite.one("bad input gets an error that names it", check_bad_input, client)
        suite.one("results are exact, and bounded in time and size", check_results, client)
        metrics = broker.get("/metrics").splitlines()
        calls = [line for line in metrics if line.startswith("tidemill_mcp_tool_calls_total") and "resolveIncident" in line]
        same([line.split()[-1] for line in calls], ["2", "2"])
        log = broker.log()
        expect("Service started" not in log and "panicked" not in log, log[-2000:])


suite.check("a broker without authentication counts calls, and does not log them")(without_authentication)


@suite.check("permissions, tenants and the audit log apply")
def access():
    users = {"root": "--role admin", "eye": "--role reader", "acme": "--role operator --tenant acme"}
    broker = Broker(partitions=1, flags=[*FLAGS, "--default-tenant-fallback=true"], users=users)
    with broker.users_file.open("a") as file:
        file.write('[roles.reviewer]\npermissions = ["process:read@review", "process:start@review"]\n')
    add_user(broker.users_file, "clerk", "--role", "reviewer")
    with ThreadPoolExecutor() as pool, broker:
        broker.run("topic", "create", "billing", "--tenant", "acme")
        deploy(broker)
        deploy(broker, "billing")
        root, eye, clerk, acme = (Client(broker, name) for name in ("root", "eye", "clerk", "acme"))
        for stranger in (Client(broker), Client(broker, "nobody")):
            same(stranger.sdk("listTools")["error"]["code"], 401)
        shared, own = root.raise_incident(), acme.raise_incident("acme")
        for client, visible in [(root, [shared, own]), (eye, [shared]), (acme, [own]), (clerk, [])]:
            same(client.tool("searchIncidents", sort=[{"field": "incidentKey"}])["items"], visible)
        same([item["value"] for item in acme.wait_for_items("searchVariables")], ['"acme"'])
        for client in (acme, clerk):
            client.fails(404, "", "getIncident", incidentKey=shared["incidentKey"])
        expect(acme.result("resolveIncident", {"incidentKey": shared["incidentKey"]})["isError"], "another tenant's")
        eye.fails(403, "process:change", "resolveIncident", incidentKey=shared["incidentKey"])
        clerk.start("review")
        clerk.fails(403, "", "createProcessInstance", processDefinitionId="work")
        acme.tool("resolveIncident", incidentKey=own["incidentKey"])
        same(root.tool("getIncident", incidentKey=shared["incidentKey"])["state"], "ACTIVE")

        def audited(actor, result):
            return root.find("audit-logs", operationType="RESOLVE", actorId=actor, result=result)

        same([(it["entityKey"], it["tenantId"]) for it in audited("acme", "SUCCESS")], [(own["incidentKey"], "acme")])
        audited("eye", "FAIL")

        arguments = '{"processDefinitionId":"review","awaitCompletion":true,"requestTimeout":100000,"tags":["waits"]}'
        waiting = pool.submit(clerk.request, "POST", "/mcp/cluster", call_message("createProcessInstance", arguments), HEADERS)
        root.wait_for_items("searchProcessInstances", tags=["waits"])
        broker.run("user", "remove", "clerk", "--users-file", broker.users_file)
        response = waiting.result()
        expect(response.status == 401 or '"status":401' in response.text, "a removed user kept waiting")


@suite.check("a creation with the header Idempotency-Key is safe to repeat")
def idempotency():
    with Broker(flags=FLAGS) as broker:
        deploy(broker)
        client = Client(broker)
        client.server["headers"] = {"Idempotency-Key": "k"}
        same(*(client.tool("createProcessInstance", processDefinitionId="work") for _ in range(2)))


@suite.check("any broker of a cluster serves the tools, for any topic")
def cluster():
    with Cluster(partitions=1, flags=FLAGS) as three:
        first, second, third = three.brokers
        first.run("topic", "create", "orders", "--partitions", "1")
        deploy(first, "orders")
        incident = Client(second, topic="orders").raise_incident()
        eventually("the topic on the third broker", lambda: third.log_lines("topic started"))
        same(Client(third).tool("searchIncidents")["items"], [])
        Client(third).tool("resolveIncident", incidentKey=incident["incidentKey"])
        same(Client(first, topic="orders").wait_for_jobs("work")[0]["jobKey"], incident["jobKey"])
        second.kill()
        third.kill()
        eventually("an unhealthy cluster", lambda: Client(first).tool("getClusterStatus") == "UNHEALTHY")


@suite.check("the official client discovers the identity provider")
def oauth_metadata():
    script = """const auth = require("@modelcontextprotocol/sdk/client/auth.js"), url = process.argv[1];
        fetch(url, {method: "POST"}).then(auth.extractWWWAuthenticateParams)
          .then(found => Promise.all([auth.discoverOAuthProtectedResourceMetadata(url), found.resourceMetadataUrl]))
          .then(all => console.log(JSON.stringify(all)))"""
    issuer = Mock(lambda _: (503, [], {})).url
    with Broker(partitions=1, flags=["--mcp", "--auth", "oidc", "--oidc-issuer", issuer, "--oidc-audience", "tidemill"]) as broker:
        base = f"http://{broker.http}"
        modules = os.environ | {"NODE_PATH": str(TARGET / "tools" / "mcp-clients" / "node_modules")}
        metadata, link = json.loads(subprocess.check_output(["node", "-e", script, f"{base}/mcp/cluster"], env=modules))
        same((metadata["resource"], metadata["authorization_servers"]), (f"{base}/mcp/cluster", [issuer]))
        same(link, f"{base}/.well-known/oauth-protected-resource/mcp/cluster")


@suite.check("the server is off by default, and on in development mode")
def default():
    with Broker(partitions=1) as broker:
        error = Client(broker).sdk("listTools")["error"]
        expect(error["code"] == 404 and "--mcp" in error["message"], error)
    with Broker(subcommand="dev") as dev:
        same(Client(dev).tool("getClusterStatus"), "HEALTHY")


if __name__ == "__main__":
    sys.exit(suite.main())
