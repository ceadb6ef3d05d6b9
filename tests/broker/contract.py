"""Compares the broker's responses with its OpenAPI document, and checks the reasons and formats of errors.

Usage: python -m tests.broker.contract [WORD...]
"""

import json
import re
import sys
from urllib.parse import urlencode

from tests.harness import PROCESSES, Broker, Suite, eventually, expect, same, temporary_directory

suite = Suite("contract")
PROBLEM_JSON = "application/problem+json"
TYPES = {"string": str, "integer": int, "number": (int, float), "boolean": bool, "array": list, "object": dict, "null": type(None)}
# These schemas describe only the main fields.
PARTIAL = ("Record", "IncidentRecordValue", "TimerRecordValue")
PERIOD = {"from": "2020-01-01T00:00:00Z", "to": "2090-01-01T00:00:00Z"}
FORM = json.dumps({"id": "note", "type": "default", "components": [{"type": "textfield", "key": "text"}]})
TASK = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="d" targetNamespace="t"
  xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="task" isExecutable="true">
  <startEvent id="start"><extensionElements><zeebe:formDefinition formId="note"/></extensionElements></startEvent>
  <sequenceFlow id="f" sourceRef="start" targetRef="t"/><userTask id="t"><extensionElements>
  <zeebe:userTask/><zeebe:formDefinition formId="note"/></extensionElements></userTask></process></definitions>"""


def differences(document, schema, value, where=""):
    """Validates a value. Unlike JSON Schema, it also reports the fields that no part of the schema declares."""
    parts, is_open = [schema], False
    for part in parts:
        if "$ref" in part:
            name = part["$ref"].rsplit("/", 1)[1]
            parts.append(document["components"]["schemas"][name])
            is_open |= name in PARTIAL
        parts += part.get("allOf", [])
        if "oneOf" in part:
            results = [differences(document, choice, value, where) for choice in part["oneOf"]]
            return min(results, key=len)
    found, properties, others = [], {}, None
    for part in parts:
        types = [part["type"]] if isinstance(part.get("type"), str) else part.get("type", [])
        is_typed = any(isinstance(value, TYPES[it]) and isinstance(value, bool) == (it == "boolean") for it in types)
        if (types and not is_typed) or value not in part.get("enum", [value]):
            return [f"{where} is {value!r:.80}, but must be {part.get('enum', types)}"]
        properties |= part.get("properties", {})
        others = part.get("additionalProperties", others)
        if isinstance(value, dict):
            found += [f"{where}.{name} is missing" for name in part.get("required", []) if name not in value]
        if isinstance(value, list) and isinstance(part.get("items"), dict):
            found += [fault for item in value for fault in differences(document, part["items"], item, where + "[]")]
    for name, member in value.items() if isinstance(value, dict) else ():
        if name in properties or isinstance(others, dict):
            found += differences(document, properties.get(name, others), member, f"{where}.{name}")
        elif properties and not is_open:
            found.append(f"{where}.{name} is not declared")
    return found


def check(document, method, template, response):
    responses = document["paths"][template][method.lower()]["responses"]
    if str(response.status) not in responses:
        return [f"{method} {template}: {response.status} {response.text:.200}"]
    schema = responses[str(response.status)].get("content", {}).get("application/json", {}).get("schema")
    found = sorted(set(differences(document, schema, response.body))) if schema else []
    return [f"{method} {template}: {fault}" for fault in found]


def populate(broker):
    """Creates an item of each kind, and returns the values of the path parameters."""
    models = ["one_task.bpmn", "timer_wait.bpmn", "message_wait.bpmn", "condition_missing.bpmn", "discount.dmn"]
    broker.deploy({name: (PROCESSES / name).read_text() for name in models} | {"task.bpmn": TASK, "note.form": FORM})
    for name in models[:-1]:
        broker.create(name.removesuffix(".bpmn"), {"type": "work", "order": "k", "duration": "PT1H"})
    broker.create("task", {"text": "a"})
    job = broker.wait_for_jobs("work")[0]
    decision = broker.find("decision-definitions")[0]
    broker.post("decision-definitions/evaluation", {"decisionDefinitionKey": decision["decisionDefinitionKey"]})
    broker.post("cluster-variables/global", {"name": "a", "value": 1})
    broker.post("global-task-listeners", {"id": "a", "type": "a", "eventTypes": ["canceling"]})
    broker.call("PUT", "job-policies/work", {"concurrency": 5})
    broker.call("PUT", "job-limits/a", {"concurrency": 5})
    broker.run("backup", "create", 1)
    task, incident = broker.find("user-tasks")[0], broker.find("incidents")[0]
    batch = broker.post("process-instances/suspension", {"filter": {"processDefinitionId": "timer_wait"}})
    return {name: value for name, value in (decision | task | batch).items() if name.endswith("Key")} | {
        "key": job["processInstanceKey"], "incidentKey": incident["incidentKey"], "username": "ann", "roleId": "admin",
        "variableKey": broker.find("variables")[0]["variableKey"], "name": "a", "id": "a",
        "decisionEvaluationInstanceKey": broker.find("decision-instances")[0]["decisionEvaluationInstanceKey"],
        "auditLogKey": eventually("an audit entry", lambda: broker.post("audit-logs/search", {})["items"])[0]["auditLogKey"],
    }, job


def reads(document, values, job):
    """The template, method, path and body of each request that changes nothing and whose parameters are known."""
    paths = {"/query/inputs/{key}": {"key": job["jobKey"]}, "/actuator/backups/{id}": {"id": 1}, "/actuator/backupRuntime/{id}": {"id": 1}}
    queries = {"/v2/jobs/statistics/global": PERIOD, "/v2/system/usage-metrics": {"startTime": PERIOD["from"], "endTime": PERIOD["to"]}}
    bodies = {"analytics": {"processDefinitionId": "task", "groupBy": "text"}, "process-instances-by-version": {"filter": {"processDefinitionId": "task"}}}
    for template, operations in document["paths"].items():
        known = values | paths.get(template, {})
        if not set(re.findall(r"{(\w+)}", template)) <= set(known) or re.search("jobs/statistics/(?!global)|-by-definition", template):
            continue
        path = template.format(**known) + "?" + urlencode(queries.get(template, {}))
        if "get" in operations and template not in ("/standby", "/cluster/failover"):
            yield template, "GET", path, None
        if "post" in operations and re.search("/search$|/statistics/", template):
            yield template, "POST", path, bodies.get(template.rsplit("/", 1)[1], {})


@suite.check("responses have the fields and types that the OpenAPI document declares")
def responses(broker, document, directory):
    values, job = populate(broker)
    sink = {"type": "file", "path": str(directory / "records")}
    changes = [
        ("/sinks/{name}", "POST", "/sinks/a", sink), ("/sinks/{name}/test", "POST", "/sinks/a/test", None),
        ("/sinks/{name}/replay", "POST", "/sinks/a/replay", None), ("/topics", "POST", "/topics?name=b", None),
        ("/topics", "DELETE", "/topics?name=b&dry_run=true", None), ("/users", "POST", "/users", {"name": "bob"}),
        ("/config/{name}", "PUT", "/config/history-days", {"value": 400}),
        ("/cluster/change", "POST", "/cluster/change", {"partitions": 3, "dryRun": True}),
        ("/cluster/change/cancel", "POST", "/cluster/change/cancel", {}),
        ("/actuator/cluster", "PATCH", "/actuator/cluster?dryRun=true", {"partitions": {"count": 3}}),
        ("/v2/process-instances/cancellation", "POST", "process-instances/cancellation", {"filter": {"state": "ACTIVE"}, "planOnly": True}),
        *((path, "POST", path, None) for path in ("/cluster/rebalance", "/cluster/upgrade", "/cluster/acknowledge-loss")),
    ]
    requests = changes + list(reads(document, values, job))
    expect(len(requests) > 120, f"only {len(requests)} requests")
    results = [check(document, method, template, broker.request(method, path, body)) for template, method, path, body in requests]
    expect(not any(results), "\n".join(fault for faults in results for fault in faults))


@suite.check("the comparison notices a renamed field")
def renamed(broker, document, _):
    changed = json.loads(json.dumps(document).replace('"preferredLeader"', '"best"'))
    same(check(changed, "GET", "/cluster", broker.request("GET", "/cluster")),
         ["GET /cluster: .partitions[].best is missing", "GET /cluster: .partitions[].preferredLeader is not declared"])


@suite.check("the document has every route except for pages, aliases and unimplemented ones")
def completeness(broker, document, _):
    routes = [it for it in broker.get("/operations")["routes"] if it["method"].lower() not in document["paths"].get(it["path"], {})]
    omitted = r"/$|/(console|operate|tasklist|v1|mcp)\b|/v2/openapi.json"
    same([it["path"] for it in routes if it["summary"] != "Not implemented" and not re.match(omitted, it["path"])], [])
    ids = [it["operationId"] for path in document["paths"].values() for it in path.values() if "operationId" in it]
    same(len(ids), len(set(ids)))


@suite.check("errors with the same status have different reasons, and all are offered as problems")
def reasons(broker, *_):
    create = {"processDefinitionId": "one_task", "variables": {"type": "other"}}
    broker.deploy({"one_task.bpmn": (PROCESSES / "one_task.bpmn").read_text()})
    broker.post("process-instances", create, headers={"idempotency-key": "k"})
    for method, path, body, headers, status, reason in [
        ("POST", "process-instances", {}, {}, 400, "INVALID_ARGUMENT"),
        ("POST", "process-instances", b"{", {"content-type": "application/json"}, 400, "MALFORMED_REQUEST"),
        ("POST", "process-instances", create | {"variables": {}}, {"idempotency-key": "k"}, 400, "IDEMPOTENCY_KEY_REUSED"),
        ("POST", "process-instances", create | {"variables": {"a": "x" * (5 << 20)}}, {}, 413, "TOO_LARGE"),
        ("POST", "process-instances", {"processDefinitionId": "nothing"}, {}, 404, "NOT_FOUND"),
        ("POST", "/cluster/change", b"{", {}, 400, "MALFORMED_REQUEST"),
        *(("POST", path, [7], {}, 400, "MALFORMED_REQUEST") for path in ("/actuator/backups", "/sinks/x", "/actuator/loggers/a")),
        ("PUT", "/config/history-days", [1], {}, 400, "MALFORMED_REQUEST"),
        ("POST", "process-instances/cancellation", {}, {}, 400, "EMPTY_FILTER"),
        ("POST", "/sinks/nothing/pause", None, {}, 404, "NOT_FOUND"),
        ("GET", "/sinks/nothing/settings", None, {}, 404, "NOT_FOUND"),
        ("GET", "/actuator/backups/77", None, {}, 404, "NOT_FOUND"),
        ("GET", "/nothing", None, {}, 404, "UNKNOWN_ROUTE"),
        ("GET", "/query/incidents?topic=nothing", None, {}, 404, "WRONG_TOPIC"),
        ("DELETE", "/topics?name=default", None, {}, 409, "INVALID_STATE"),
        ("POST", "/actuator/cluster/purge", None, {}, 403, "FEATURE_DISABLED"),
        ("GET", "/cluster", None, {"authorization": "Basic YTpi"}, 401, "UNAUTHENTICATED"),
    ]:
        for accept in ("*/*", PROBLEM_JSON):
            response = broker.request(method, path, body, headers | {"accept": accept})
            same((path, response.status, response.headers["tidemill-reason"]), (path, status, reason))
        same((path, response.headers.get_content_type(), response.body["status"]), (path, PROBLEM_JSON, status))


@suite.check("a change is refused if it would ignore a dry run, or a parameter with the wrong spelling or place")
def ignored_parameters(broker, *_):
    broker.call("POST", "/topics?name=kept&cache=1&dryRun=false", {"name": "kept"})
    for name, off in [("capital", "False"), ("digit", "0")]:
        broker.call("POST", f"/topics?name={name}&dryRun={off}", {"dry-run": off})
    before = broker.get("/topics"), broker.get("/config")
    for method, path, body, advice in [
        ("PUT", "/config/history-days?dryRun=true", {"value": 500}, "use the query parameter 'dry_run'"),
        ("PUT", "/config/history-days", {"value": 500, "dryRun": True}, "use the query parameter 'dry_run'"),
        ("DELETE", "/topics?name=kept", {"dry-run": "true"}, "use the query parameter 'dry_run'"),
        ("POST", "/cluster/change?dry_run=true", {"partitions": 4}, "use the field of the body 'dryRun'"),
        ("POST", "/topics?name=c&replicationFactor=3", None, "'replication_factor'"),
        ("POST", "/topics?name=c", {"partitions": 3}, "use the query parameter 'partitions'"),
        ("POST", "/cluster/upgrade?dry_run", None, "has no dry run"),
        ("POST", "process-instances/cancellation?dryRun=true", {"filter": {"state": "ACTIVE"}}, "'planOnly'"),
        ("PUT", "/config/history-days?dryrun=true&dry_run=false", {"value": 500}, "use the query parameter 'dry_run'"),
        ("POST", "process-instances/cancellation?dryRun=true", {"filter": {"state": "ACTIVE"}, "planOnly": False}, "'planOnly'"),
        *(("DELETE", "/topics?name=kept", text, "use the query parameter 'dry_run'")
          for text in (b"dry_run=true", b"{dry_run:true}", b'--a\r\nContent-Disposition: form-data; name="dry_run"\r\n\r\ntrue')),
        *(("POST", f"{path}?dryRun=true", {}, "has no dry run")
          for path in ("process-instances", "messages/publication", "jobs/1/completion", "signals/broadcast")),
        ("POST", "process-instances/1/migration?plan=true", {}, "'plan'"),
    ]:
        response = broker.request(method, path, body)
        expect(response.status == 400 and advice in response.text, f"{method} {path}: {response.status} {response.text}")
    same((broker.get("/topics"), broker.get("/config")), before)
    accepted = []
    for route in broker.get("/operations")["routes"]:
        if route["isAudited"] and route["summary"] != "Not implemented" and not route["path"].startswith("/console"):
            method, path = route["method"], re.sub(r"{\w+}", "1", route["path"])
            # An upload is refused because of its media type.
            for target, body in [(path + "?DryRun=1", None), (path, {"DryRun": 1})]:
                response = broker.request(method, target, body)
                if response.status != 415 and (response.status != 400 or "DryRun" not in response.text):
                    accepted.append(f"{method} {target} {body}: {response.status} {response.text:.150}")
    expect(not accepted, "\n".join(accepted))


@suite.check("the document avoids the constructs that generators of clients reject")
def portable(_, document, __):
    same(re.findall(r'"(?:prefixItems|propertyNames)"|"items": false|"default": null', json.dumps(document)), [])


def main():
    with temporary_directory() as directory:
        flags = ["--backup-store", f"file://{directory}/backups", "--sink-dir", directory]
        with Broker(users={"ann": "--role admin"}, flags=flags) as broker:
            return suite.main(broker, broker.get("openapi.json"), directory, only=sys.argv[1:])


if __name__ == "__main__":
    sys.exit(main())
