"""Authorization filters data: no route or RPC shows another tenant's or another process's data.

  python -m tests.broker.isolation

One marker is planted in everything that belongs to a tenant, and another one in everything that belongs to a process.
Restricted users then call every entry of the permission table, with every key that exists, and must never receive a
marker that is not theirs. The administrator makes the same requests and must receive one, which shows that the
requests are valid. A new route or RPC fails here until it has a sample request.
"""

import itertools
import json
import re
import sys
from dataclasses import dataclass

import grpc

from tests.harness import ROOT, TIMEOUT_SECONDS, Broker, Suite, basic, eventually, expect
from tests.harness.rpc import SERVICE, Client, protocol

TENANT, PROCESS = "zztenant", "zzprocess"
# The markers that each user must never receive.
HIDDEN = {"clerk": [TENANT, PROCESS], "acme": [TENANT, PROCESS], "operator": [TENANT]}
LIMITED = ["process:read", "process:start", "process:work", "process:change", "decision:read", "decision:evaluate"]
USERS = f"""
[users.clerk]
password = HASH
roles = ["orders"]
[users.acme]
password = HASH
roles = ["operator"]
tenants = ["acme"]
[users.operator]
password = HASH
roles = ["operator"]
[users.hr]
roles = ["hr"]
[users.{TENANT}-user]
password = HASH
name = "{TENANT} name"
email = "mail@{TENANT}.example"
roles = ["operator", "{TENANT}-role"]
groups = ["{TENANT}-group"]
[users.{TENANT}-worker]
password = HASH
roles = ["worker"]
tenants = ["{TENANT}"]
[groups.{TENANT}-group]
roles = ["{TENANT}-role"]
tenants = ["{TENANT}"]
[roles.orders]
permissions = {json.dumps([f"{name}@order*" for name in LIMITED] + ["system:read", "topic:read"])}
[roles.hr]
permissions = ["process:read@{PROCESS}*"]
[roles.{TENANT}-role]
permissions = ["process:read@{TENANT}*"]
[tenants.{TENANT}]
name = "{TENANT} company"
[[claims]]
id = "{TENANT}-rule"
claim = "company"
value = "{TENANT}"
roles = ["reader"]
groups = ["{TENANT}-group"]
tenants = ["{TENANT}"]
"""

# Where the values of a path's placeholder come from: the segment before it, and the field of that resource's search.
KEY_FIELDS = {
    "audit-logs": "auditLogKey",
    "authorizations": "authorizationKey",
    "batch-operations": "batchOperationKey",
    "decision-definitions": "decisionDefinitionKey",
    "decision-instances": "decisionEvaluationInstanceKey",
    "decision-requirements": "decisionRequirementsKey",
    "element-instances": "elementInstanceKey",
    "groups": "groupId",
    "incidents": "incidentKey",
    "jobs": "jobKey",
    "mapping-rules": "mappingRuleId",
    "process-definitions": "processDefinitionKey",
    "process-instances": "processInstanceKey",
    "roles": "roleId",
    "tenants": "tenantId",
    "user-tasks": "userTaskKey",
    "users": "username",
    "variables": "variableKey",
}
# Segments whose placeholders name nothing that a tenant or a process owns.
UNOWNED = "backupRuntime backups clients config processes tasklist console documents global global-task-listeners job-limits job-policies loggers sinks".split()
# Reading routes whose responses have no names or values of users, so that not even the administrator gets a marker.
WITHOUT_DATA = re.compile(
    r"/|/console/.*|(/actuator)?/health.*|/operations|/stages|/sinks|/(operate|tasklist|task-documents|query/task-variables).*|/backups|/config|/query/(digest|inputs/.*|job/.*)"
    r"|/v2/documents/.*/links|/cluster/failover|/standby|/sinks/.*/(dead-letters|settings)"
    r"|/actuator/(cluster|partitions|loggers|backup|clock|idle).*|/v2/jobs/statistics/(global|time-series)"
    r"|/v2/cluster-variables/global/.*|/v2/user-tasks/.*/(actions|submission)"
    r"|/v2/(status|license|openapi.json|topology|authentication/.*|system/configuration|secrets/list)"
    r"|/v2/global-task-listeners/.*|/v2/start-forms/requests|/v2/job-limits"
)
suite = Suite("isolation")


@dataclass(frozen=True)
class Rule:
    method: str
    path: str
    permission: str
    is_public: bool

    def is_read(self):
        return self.method == "GET" or self.permission.endswith(":read") or self.path.endswith("/search")


def read_table(world):
    """The routes and the RPCs of the permission table, which the broker derives from their declarations."""
    table = world.broker.get("/operations")
    rules = [
        Rule(route["method"], re.sub(r"{\w*Key}", "{key}", route["path"]), route["permission"] or "", route["isPublic"])
        for route in table["routes"]
    ]
    return rules, [rpc["path"] for rpc in table["rpcs"]]


def definitions(process_id, body, outside=""):
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="d" targetNamespace="t"
      xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">{outside}
      <process id="{process_id}" name="{process_id} name" isExecutable="true">{body}</process></definitions>"""


def element(kind, element_id, extensions="", inside=""):
    return f'<{kind} id="{element_id}"><extensionElements>{extensions}</extensionElements>{inside}</{kind}>'


def task(element_id, job_type):
    return element("serviceTask", element_id, f'<zeebe:taskDefinition type="{job_type}"/>')


def flow(source, target):
    return f'<sequenceFlow id="{source}-to-{target}" sourceRef="{source}" targetRef="{target}"/>'


def call_activity(element_id, called):
    """Passes no variables. The called id is computed, so that the caller's XML has no marker."""
    target = f'processId=\'="{called[:2]}" + "{called[2:]}"\''
    isolated = 'propagateAllParentVariables="false" propagateAllChildVariables="false"'
    return element("callActivity", element_id, f"<zeebe:calledElement {target} {isolated}/>")


def parallel(process_id, elements, start="", outside=""):
    """A process that runs all of these elements at once."""
    first, fork = f"{process_id}-start", f"{process_id}-fork"
    body = element("startEvent", first, start) + f'<parallelGateway id="{fork}"/>' + flow(first, fork)
    for text in elements:
        body += text + flow(fork, re.search(r'id="([^"]+)"', text)[1])
    return definitions(process_id, body, outside)


def resources(name, called):
    """A process with one of everything, all named after `name`. It calls both children of `called`."""
    form = f'<zeebe:formDefinition formId="{name}-form"/>'
    assigned = f'<zeebe:userTask/><zeebe:assignmentDefinition assignee="{name}-assignee"/>'
    timer = "<timerEventDefinition><timeDuration>P9D</timeDuration></timerEventDefinition>"
    decision = f'<zeebe:calledDecision decisionId="{name}-decision" resultVariable="result"/>'
    inbound = {"inbound.type": "io.camunda:webhook:1", "inbound.context": f"{name}-hook"}
    webhook = "".join(f'<zeebe:property name="{key}" value="{value}"/>' for key, value in inbound.items())
    webhook = f"<zeebe:properties>{webhook}</zeebe:properties>"
    elements = [
        task(f"{name}-shared", "shared"),
        task(f"{name}-failing", f"{name}-job"),
        element("userTask", f"{name}-review", assigned + form),
        element("businessRuleTask", f"{name}-decide", decision),
        element("intermediateCatchEvent", f"{name}-timer", inside=timer),
        element("intermediateCatchEvent", f"{name}-own", webhook, inside='<messageEventDefinition messageRef="own"/>'),
        element("intermediateCatchEvent", f"{name}-waits", inside='<messageEventDefinition messageRef="all"/>'),
        element("adHocSubProcess", f"{name}-choices", inside=task(f"{name}-choice", f"{name}-choice")),
        call_activity("ending", f"{called}-ending"),
        call_activity("staying", f"{called}-staying"),
    ]
    subscription = "<zeebe:subscription correlationKey='=\"key\"'/>"
    messages = "".join(
        element("message", message_id, subscription).replace(">", f' name="{message_name}">', 1)
        for message_id, message_name in [("own", f"{name}-message"), ("all", "shared")]
    )
    dmn = f"""<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="{name}-drg" name="{name}"
      namespace="t"><decision id="{name}-decision" name="{name}"><variable name="result"/>
      <decisionTable><input id="i"><inputExpression><text>1</text></inputExpression></input><output id="o"/><rule id="r">
      <inputEntry><text>1</text></inputEntry><outputEntry><text>"{name}-result"</text></outputEntry></rule></decisionTable>
      </decision></definitions>"""
    # Like the gap in the table, this causes a finding.
    unreachable = f'<endEvent id="{name}-unreachable"/></process>'
    staying = [task(f"{name}-stays", f"{name}-job"), element("userTask", f"{name}-child-review", assigned)]
    return {
        f"{name}.bpmn": parallel(name, elements, form, messages).replace("</process>", unreachable),
        f"{name}-ending.bpmn": parallel(f"{name}-ending", [task(f"{name}-ends", f"{name}-ending")]),
        f"{name}-staying.bpmn": parallel(f"{name}-staying", staying),
        f"{name}.dmn": dmn,
        f"{name}.rpa": json.dumps({"id": f"{name}-script", "script": name}),
        f"{name}.form": json.dumps({"id": f"{name}-form", "type": "default", "components": []}),
    }


def variables(name):
    return {f"{name}_name": f"{name}-value"}


class World:
    """`order` and the marked process call each other in the default tenant. The marked tenant and `acme` have a topic."""

    OWNERS = {"order": "<default>", PROCESS: "<default>", TENANT: TENANT, "acme": "acme"}

    def __init__(self, broker):
        self.broker = broker
        self.channel = Client(broker.grpc).channel
        self.routes, self.rpcs = read_table(self)
        self.keys = {"forms": [], "resources": []}
        self.streams = []

    def observe(self, user, method, path, body=None, topic=None):
        """The status, and everything that the user receives, including the headers."""
        response = self.broker.client(user, topic).request(method, path, body)
        return response.status, f"{response.headers}{response.text}"

    def open_rpc(self, user, path, message):
        call = self.channel.unary_stream(path if path.startswith("/") else SERVICE + path)
        metadata = list(basic(user).items())
        return call(message.SerializeToString(), metadata=metadata, timeout=10 * TIMEOUT_SECONDS)

    def rpc(self, user, path, message):
        """Whether the call succeeded, and everything that the client received."""
        call = self.open_rpc(user, path, message)
        try:
            return True, f"{list(call)} {call.initial_metadata()} {call.trailing_metadata()}"
        except grpc.RpcError as error:
            return False, f"{error.code()} {error.details()} {error.trailing_metadata()}"

    def activate(self, name, job_type):
        return self.broker.activate(job_type, 9, worker=f"{name}-worker", tenantIds=[self.OWNERS[name]])

    def create(self, name):
        return self.broker.create(name, variables(name), tags=[name], tenantId=self.OWNERS[name])

    def plant(self):
        for tenant in ("acme", TENANT):
            self.broker.run("topic", "create", tenant, "--tenant", tenant)
        for name, tenant in self.OWNERS.items():
            files = resources(name, {"order": PROCESS, PROCESS: "order"}.get(name, name))
            files = [protocol.Resource(name=file, content=text.encode()) for file, text in files.items()]
            request = protocol.DeployResourceRequest(resources=files, tenantId=tenant)
            is_deployed, text = self.rpc("root", "DeployResource", request)
            expect(is_deployed, text)
        self.broker.post("cluster-variables/global", {"name": "1", "value": "shared"})
        for tenant in ("acme", TENANT):
            self.broker.post(f"cluster-variables/tenants/{tenant}", {"name": "1", "value": f"{tenant}-value"})
        for name, topic in ((PROCESS, None), (TENANT, TENANT)):
            self.broker.call("PUT", f"job-policies/{name}-job", {"maxTimeouts": 9}, topic=topic)
        instances = {name: self.create(name) for name in self.OWNERS}
        for name, tenant in self.OWNERS.items():
            self.work_on(name, tenant, instances[name])
        # Changes that belong to no topic: a refused request, and the administration of a user.
        refused = self.observe(f"{TENANT}-worker", "POST", f"/v2/process-instances/{instances[TENANT]}/cancellation")
        expect(refused[0] == 403, f"{refused}")
        self.broker.call("PUT", f"users/{TENANT}-worker", {"name": f"{TENANT} worker"})
        self.collect_keys()
        file = self.broker.directory / f"{TENANT}.txt"
        file.write_text(TENANT)
        self.document = json.loads(self.broker.run("document", "upload", file, "--id", "1", "--topic", TENANT).stdout)

    def work_on(self, name, tenant, instance):
        user = f"{TENANT}-user" if name == TENANT else "root"
        for job in self.activate(name, f"{name}-ending"):
            self.broker.post(f"jobs/{job['jobKey']}/completion", {"variables": variables(name)})
        for job in self.activate(name, f"{name}-job"):
            self.broker.client(user).call("PUT", f"element-instances/{job['elementInstanceKey']}/variables", {"variables": variables(name)})
            self.broker.post(f"jobs/{job['jobKey']}/failure", {"retries": 0, "errorMessage": f"{name}-error"})
        message = {"name": f"{name}-message", "correlationKey": "key", "variables": variables(name)}
        self.broker.post("messages/correlation", message | {"tenantId": tenant})
        for user_task in self.broker.search("user-tasks", processDefinitionId=name):
            self.broker.client(user).post(f"user-tasks/{user_task['userTaskKey']}/assignment", {"assignee": f"{name}-other"})
        stream = protocol.StreamActivatedJobsRequest(type=f"{name}-idle", worker=name, timeout=1000, tenantIds=[tenant])
        self.streams.append(self.open_rpc(user, "StreamActivatedJobs", stream))
        eventually("the stream opens", lambda: f"{name}-idle" in self.observe("root", "GET", "/actuator/jobstreams")[1])
        if name == TENANT:
            # The plan is invalid, so the items fail and the instance stays as it is.
            moves = [{"sourceElementId": f"{name}-timer", "targetElementId": f"{name}-none"}]
            body = {"filter": {"processInstanceKey": instance}, "moveInstructions": moves}
            self.broker.client(user).post("process-instances/modification", body, topic=tenant)
            eventually("the item fails", lambda: self.broker.search("batch-operation-items", state="FAILED"))

    def collect_keys(self):
        for resource, field in KEY_FIELDS.items():
            items = self.broker.search(resource)
            if resource == "element-instances":
                items = [item for item in items if item["elementId"].endswith(("-failing", "staying"))]
            self.keys[resource] = [item[field] for item in items]
            expect(items, f"there are no {resource}")
        choices = self.broker.search("element-instances", type="AD_HOC_SUB_PROCESS")
        self.keys["ad-hoc-activities"] = [item["elementInstanceKey"] for item in choices]
        self.keys["task-variables"] = self.keys["task-documents"] = self.keys["user-tasks"]
        self.keys["start-forms"] = self.keys["process-definitions"]
        self.keys["inputs"] = self.keys["job"] = self.keys["jobs"]
        self.keys["instance"] = self.keys["process-instances"]
        self.keys["forms"] = sorted({item["formKey"] for item in self.broker.search("user-tasks") if item["formKey"]})
        self.keys["resources"] = self.keys["forms"] + self.keys["process-definitions"]
        self.keys["resources"] += [item["resourceKey"] for item in self.broker.search("resources")]
        self.error_hashes = [
            item["errorHashCode"] for item in self.broker.post("incidents/statistics/process-instances-by-error", {})["items"]
        ]

    def paths(self, rule):
        """The rule's path with every combination of known keys."""
        choices, segments = [], rule.path.split("/")
        for before, segment in zip(["", *segments], segments):
            if not segment.startswith("{"):
                choices.append([segment])
            elif before in UNOWNED or before.startswith("{"):
                choices.append(["1"])
            elif rule.path.endswith("/deletion") and before == "decision-instances":
                # It takes the key of the whole evaluation.
                choices.append(list(dict.fromkeys(key.split("-")[0] for key in self.keys[before])))
            else:
                expect(before in self.keys, f"{rule.path}: add '{before}' to KEY_FIELDS")
                choices.append([key.replace("<", "%3C").replace(">", "%3E") for key in self.keys[before]])
        paths = ["/".join(choice) for choice in itertools.product(*choices)]
        # Routes for administrators refuse the caller before they look at a key.
        if rule.permission == "system:change":
            return paths[:1]
        # The audit log would show users the marker that they have put into a path themselves.
        return paths if rule.is_read() else [path for path in paths if TENANT not in path]

    def bodies(self, rule):
        """Valid bodies for a route. Where they name something, there is one for each process."""
        owners, period = self.OWNERS.items(), {"from": "2000-01-01T00:00:00Z", "to": "2200-01-01T00:00:00Z"}
        moves = [{"sourceElementId": "a", "targetElementId": "b"}]
        plan = {"targetProcessDefinitionKey": self.keys["process-definitions"][0], "mappingInstructions": moves}
        active = {"filter": {"state": "ACTIVE"}}
        poll = {"timeout": 3_600_000, "maxJobsToActivate": 9, "requestTimeout": -1}
        samples = {
            r"statistics/process-instances-by-version": [{"filter": {"processDefinitionId": id_}} for id_, _ in owners],
            r"statistics/process-instances-by-definition": [
                {"filter": {"errorHashCode": code}} for code in self.error_hashes
            ],
            r"statistics/analytics": [{"processDefinitionId": name, "groupBy": f"{name}_name"} for name, _ in owners],
            r"statistics/durations": [{"since": period["from"]}],
            r"statistics/by-types": [{"filter": period}],
            r"jobs/statistics/.*": [{"filter": period | {"jobType": f"{name}-job"}} for name, _ in owners],
            r"expression/evaluation": [
                {"expression": f"={name}_name", "scopeKey": key}
                for name in (TENANT, PROCESS)
                for key in self.keys["instance"]
            ]
            + [{"expression": "=camunda.vars", "tenantId": tenant} for _, tenant in owners],
            r"v2/process-instances": [{"processDefinitionId": name, "tenantId": tenant} for name, tenant in owners]
            + [{"processDefinitionId": name, "tenantId": tenant, "processDefinitionVersionTag": "v"} for name, tenant in owners]
            + [{"processDefinitionKey": key} for key in self.keys["process-definitions"]],
            r"start-forms/submission": [{"processDefinitionKey": key} for key in self.keys["process-definitions"]],
            r"user-tasks/summaries": [{"userTaskKeys": [key]} for key in self.keys["user-tasks"] + self.keys["jobs"]],
            r"}/modification(/plan)?": [{"activateInstructions": [{"elementId": "a"}]}],
            r"}/activation": [{"elements": [{"elementId": "a"}]}],
            r"}/migration(/plan)?": [plan],
            r"}/business-id-assignment": [{"businessId": "late"}],
            r"cluster-variables/(global|tenants/{tenantId})": [{"name": "new", "value": 1}],
            r"cluster-variables/.*{name}": [{"value": 1}],
            r"instances/modification": [active | {"moveInstructions": moves}],
            r"instances/migration": [active | {"migrationPlan": plan}],
            r"instances/deletion": [{"filter": {"processInstanceKey": "1"}}],
            r"instances/(cancellation|suspension|resumption|incident-resolution)": [{"filter": {"elementId": "none"}}],
            r"}/variables": [{"variables": {"a": 1}}],
            r"jobs/activation": [poll | {"type": "shared", "tenantIds": [tenant]} for _, tenant in owners],
            r"job-policies/{type}": [{"maxTimeouts": 9}],
            r"job-limits/{name}": [{"concurrency": 9}],
            r"connector-limits": [{"hostConcurrency": 9}],
            r"}/return": [{"deadline": 1}],
            r"me/password": [{"currentPassword": "a wrong guess", "newPassword": "never stored"}],
            r"}/submission": [{"fields": [], "shown": []}],
            r"}/failure": [{"retries": 1}],
            r"}/error": [{"errorCode": "none"}],
            r"jobs/batch-update": [{"filter": {"elementId": "none"}, "changeset": {"priority": 1}}],
            r"jobs/{key}": [{"changeset": {"retries": 1}}],
            r"}/assignment": [{"assignee": "somebody", "allowOverride": False}],
            r"user-tasks/{key}": [{"changeset": {"priority": 1}}],
            r"global-task-listeners(/{\w+})?": [{"id": "1", "type": "unused", "eventTypes": ["updating"]}],
            r"messages/.*": [{"name": "shared", "correlationKey": "key", "tenantId": tenant} for _, tenant in owners],
            r"signals/broadcast": [{"signalName": "shared", "tenantId": tenant} for _, tenant in owners],
            r"conditionals/evaluation": [{"variables": {}, "tenantId": tenant} for _, tenant in owners]
            + [{"variables": {}, "processDefinitionKey": key} for key in self.keys["process-definitions"]],
            r"definitions/evaluation": [{"decisionDefinitionKey": key} for key in self.keys["decision-definitions"]],
        }
        if rule.method in ("GET", "DELETE"):
            return [None]
        default = [{"page": {"limit": 1000}}] if rule.path.endswith("/search") else [{}]
        return next((bodies for end, bodies in samples.items() if re.search(f"{end}$", rule.path)), default)

    def responses(self, user, rule):
        """Request, status and text of all variants of a route. Errors may repeat the request, which is removed."""
        topics = [None] if "{" in rule.path else [None, TENANT]
        for path, body, topic in itertools.product(self.paths(rule), self.bodies(rule), topics):
            if path.endswith("statistics/global"):
                path += "?from=2000-01-01T00:00:00Z&to=2200-01-01T00:00:00Z"
            elif path.endswith("usage-metrics"):
                path += "?startTime=2000-01-01T00:00:00Z&endTime=2200-01-01T00:00:00Z&withTenants=true"
            elif path.startswith("/v2/") and path.endswith("/records"):
                path += "?limit=1000"
            elif path.startswith("/v2/documents/1"):
                path += f"?storeId={self.document['storeId']}&contentHash={self.document['contentHash']}" * rule.is_read()
            elif path == "/records/tail" and not topic:
                path += "?type=TOPIC&after=1:1:1"
            elif topic and not path.startswith("/v2/"):
                path += f"?topic={topic}&partition=3&after=3:1:1"
            status, text = self.observe(user, rule.method, path, body, topic)
            request = f"{rule.method} {path} {json.dumps(body)} {topic}"
            is_echoed = status >= 400 or path.endswith("expression/evaluation")
            yield request, status, without_echo(text, request) if is_echoed else text

    def messages(self, path):
        """Requests for an RPC."""
        keys = {resource: [int(key) for key in keys if key.isdigit()] for resource, keys in self.keys.items()}
        owners, jobs, instances = self.OWNERS.items(), keys["jobs"], keys["process-instances"]
        creations = [{"processDefinitionKey": key} for key in keys["process-definitions"]]
        poll = {"type": "shared", "timeout": 3_600_000, "maxJobsToActivate": 9, "requestTimeout": -1}
        moves = [{"sourceElementId": "a", "targetElementId": "b"}]
        plan = {"targetProcessDefinitionKey": keys["process-definitions"][0], "mappingInstructions": moves}
        model = parallel("new", [task("a", "a")]).encode()
        samples = {
            "ActivateJobs": [poll | {"tenantIds": [tenant]} for _, tenant in owners],
            "BroadcastSignal": [{"signalName": "shared", "tenantId": tenant} for _, tenant in owners],
            "CancelProcessInstance": [{"processInstanceKey": key} for key in instances],
            "CompleteJob": [{"jobKey": key} for key in jobs],
            "CreateProcessInstance": creations,
            "CreateProcessInstanceWithResult": [{"request": request, "requestTimeout": 1} for request in creations],
            "DeleteResource": [{"resourceKey": key} for key in keys["forms"]],
            "DeployProcess": [{"processes": [{"name": "new.bpmn", "definition": model}]}],
            "DeployResource": [
                {"resources": [{"name": "new.bpmn", "content": model}], "tenantId": tenant} for _, tenant in owners
            ],
            "EvaluateDecision": [{"decisionKey": key} for key in keys["decision-definitions"]],
            "FailJob": [{"jobKey": key, "retries": 1} for key in jobs],
            "MigrateProcessInstance": [{"processInstanceKey": key, "migrationPlan": plan} for key in instances],
            "ModifyProcessInstance": [
                {"processInstanceKey": key, "activateInstructions": [{"elementId": "a"}]} for key in instances
            ],
            "PublishMessage": [{"name": "shared", "correlationKey": "key", "tenantId": tenant} for _, tenant in owners],
            "ResolveIncident": [{"incidentKey": key} for key in keys["incidents"]],
            "SetVariables": [{"elementInstanceKey": key, "variables": '{"a": 1}'} for key in instances],
            "ThrowError": [{"jobKey": key, "errorCode": "none"} for key in jobs],
            "UpdateJobRetries": [{"jobKey": key, "retries": 1} for key in jobs],
            "UpdateJobTimeout": [{"jobKey": key, "timeout": 1000} for key in jobs],
        }
        # The client library lacks UpdateJobPriority, whose request has the same encoding.
        name = path.rsplit("/", 1)[1].replace("UpdateJobPriority", "UpdateJobRetries")
        if name == "AssignProcessInstanceBusinessId":
            # The client's protocol predates the RPC. Its request has the same two fields as this message.
            return [protocol.SetVariablesRequest(elementInstanceKey=key, variables="late") for key in instances]
        # The first three have no parameters. The client's protocol predates the last, whose empty request is valid.
        if name in ("Topology", "Check", "List", "EvaluateConditional"):
            return [protocol.TopologyRequest()]
        expect(name in samples, f"{name} needs a sample request")
        return [getattr(protocol, f"{name}Request")(**fields) for fields in samples[name]]


def without_echo(text, request):
    """Removes the marked words of a request from its response."""
    sent = set(re.findall(r"zz[\w-]+", request))
    return re.sub(r"zz[\w-]+", lambda word: "" if word[0] in sent else word[0], text)


def leaks_in(user, request, text):
    found = [re.search(f".{{0,60}}{marker}.{{0,30}}", text) for marker in HIDDEN[user]]
    return [f"{user}: {request[:150]}: {match[0]}" for match in found if match]


def expect_no_leaks(leaks):
    expect(not leaks, f"{len(leaks)} leaks:\n" + "\n".join(leaks[:40]))


def route_leaks(world, user, rule):
    return [leak for request, _, text in world.responses(user, rule) for leak in leaks_in(user, request, text)][:1]


@suite.check("the permission table has every route of the OpenAPI document and every RPC of the protocol")
def table_is_complete(world):
    def shape(path):
        return re.sub(r"{\w+}", "{}", path)

    for path, operations in world.broker.get("openapi.json")["paths"].items():
        for method in operations:
            patterns = [
                shape(rule.path).replace("{}", "[^/]+") for rule in world.routes if rule.method == method.upper()
            ]
            expect(any(re.fullmatch(pattern, shape(path)) for pattern in patterns), f"{method} {path} is missing")
    declared = re.findall(r"rpc (\w+)", (ROOT / "server/api/grpc/proto/gateway.proto").read_text())
    expect(declared and {SERVICE + name for name in declared} <= set(world.rpcs), f"{declared}")


@suite.check("only probes and the console are public, and changes of the cluster need system:change")
def table_is_narrow(world):
    public = r"/|/console/.*|/(operate|tasklist).*|(/actuator)?/health.*|/v2/(status|license)"
    others = [rule for rule in world.routes if rule.is_public and not re.fullmatch(public, rule.path)]
    expect(not others, f"{others}")
    changes = [rule for rule in world.routes if rule.method != "GET" and re.match("/(cluster|actuator|sinks)/", rule.path)]
    expect(len(changes) > 10 and all(rule.permission == "system:change" for rule in changes), f"{changes}")


@suite.check("the administrator receives a marker from every route that has data")
def administrator(world):
    blind, count = [], 0
    for rule in world.routes:
        if rule.is_read() and not WITHOUT_DATA.fullmatch(rule.path):
            for _, status, text in world.responses("root", rule):
                if status in (405, 501) or (status == 200 and (TENANT in text or PROCESS in text)):
                    count += status == 200
                    break
            else:
                blind.append(f"{rule.method} {rule.path}: {status} {text[-200:]}")
    expect(not blind, "these need data or a sample request, or belong in WITHOUT_DATA:\n" + "\n".join(blind))
    return f"{count} routes"


@suite.check("restricted users receive their own data")
def own_data(world):
    (order,) = world.broker.search("process-instances", processDefinitionId="order")
    key = order["processInstanceKey"]
    for user, path, expected in [
        ("clerk", f"/query/instance/{key}", "order-value"),
        ("clerk", f"/v2/process-instances/{key}/records?limit=1000", "order-error"),
        ("clerk", "/audit", "/variables"),
        ("operator", f"/query/instance/{key}", f"{PROCESS}-value"),
        # Only the leader of a partition reports its jobs.
        ("acme", "/metrics", "tidemill_" if world.broker.followed else "acme-job"),
        ("acme", "/cluster", '"acme"'),
        ("acme", "/actuator/jobstreams", "acme-idle"),
        ("acme", "/v2/users/acme", "acme"),
        (f"{TENANT}-user", "/audit", f"{TENANT}-worker"),
    ]:
        status, text = world.observe(user, "GET", path)
        expect(status == 200 and expected in text, f"{user} does not find {expected} in {path}: {text[:500]}")
    for user, expected in [("clerk", "root"), (f"{TENANT}-user", f"{TENANT}-worker")]:
        actors = [item["actorId"] for item in world.broker.client(user).post("audit-logs/search", {})["items"]]
        expect(expected in actors, f"{user} finds only {actors}")


@suite.check("no reading route leaks a marker")
def reading(world):
    rules = [rule for rule in world.routes if rule.is_read()]
    expect_no_leaks([leak for user in HIDDEN for rule in rules for leak in route_leaks(world, user, rule)])
    return f"{len(rules)} routes"


@suite.check("job streams bring only the caller's jobs")
def streams(world):
    def open_stream(user, tenant):
        request = protocol.StreamActivatedJobsRequest(
            type="shared", worker=f"{user}-open", timeout=3_600_000, tenantIds=[tenant]
        )
        return world.open_rpc(user, "StreamActivatedJobs", request)

    def is_open(user):
        return f"{user}-open" in world.observe("root", "GET", "/actuator/jobstreams")[1]

    for user, own in [("clerk", "order"), ("acme", "acme"), ("root", TENANT)]:
        if user != "root":
            try:
                received = next(open_stream(user, TENANT))
            except grpc.RpcError:
                received = None
            expect(received is None, f"{user} receives {received}")
        stream = open_stream(user, world.OWNERS[own])
        eventually("the stream opens", lambda user=user: is_open(user))
        # The caller's own job comes last, so that a foreign one would arrive before it.
        last = int([world.create(name) for name in dict.fromkeys([PROCESS, TENANT, own])][-1])
        for message in stream:
            job = protocol.ActivatedJob.FromString(message)
            expect(job.bpmnProcessId == own, f"{user} receives {job}")
            if job.processInstanceKey == last:
                break
        stream.cancel()
        eventually("the stream closes", lambda user=user: not is_open(user))


@suite.check("no command or RPC leaks a marker")
def commands(world):
    def is_destructive(path):
        return bool(re.search("cancel|delet|complet|error", path, re.IGNORECASE))

    # Job streams have a check of their own, and the health stream never ends.
    rpcs = [path for path in world.rpcs if not path.endswith(("/StreamActivatedJobs", "/Watch"))]
    rules = [rule for rule in world.routes if not rule.is_read()]
    leaks, invalid = [], []
    for destructive, user in itertools.product([False, True], ["clerk", "acme"]):
        for rule in (rule for rule in rules if is_destructive(rule.path) == destructive):
            responses = list(world.responses(user, rule))
            leaks += [leak for request, _, text in responses for leak in leaks_in(user, request, text)][:1]
            # Uploads are covered by DeployResource and documents.py, and a login carries nothing but credentials.
            uploads = ("/v2/deployments", "/v2/documents", "/v2/documents/batch")
            is_json = rule.path not in (*uploads, "/console/session", "/console/login")
            if is_json and all(status in (400, 415) for _, status, _ in responses):
                invalid.append(f"{responses[0][0]}: {responses[0][2][-200:]}")
        for path in (path for path in rpcs if is_destructive(path) == destructive):
            for message in world.messages(path):
                is_done, text = world.rpc(user, path, message)
                leaks += leaks_in(user, path, text if is_done else without_echo(text, str(message)))
    expect_no_leaks(leaks)
    expect(not invalid, "these need a sample request:\n" + "\n".join(invalid))
    for name in ("ActivateJobs", "CreateProcessInstance", "EvaluateDecision"):
        texts = [world.rpc("root", name, message)[1] for message in world.messages(f"/{name}")]
        expect(any(f"{TENANT}-" in text for text in texts), f"the administrator gets no marker from {name}: {texts}")
    return f"{len(rules)} routes, {len(rpcs)} RPCs"


@suite.check("the refused commands have changed nothing, and their audit entries leak no marker")
def afterwards(world):
    ended = world.broker.search("process-instances", processDefinitionId=TENANT, state={"$neq": "ACTIVE"})
    expect(not ended, f"{ended}")
    rules = [rule for rule in world.routes if rule.is_read() and re.search("audit|batch", rule.path)]
    rules = [rule for rule in rules if "{" not in rule.path]
    expect_no_leaks([leak for user in HIDDEN for rule in rules for leak in route_leaks(world, user, rule)])


def run(suite):
    """Runs the checks of a suite in a world with planted markers."""
    broker = Broker(partitions=1, users={"root": "--role admin"}, flags=["--default-tenant-fallback"])
    text = broker.users_file.read_text()
    broker.users_file.write_text(text + USERS.replace("HASH", re.search(r'"\$argon2.*"', text)[0]))
    with broker:
        world = World(broker)
        with world.channel:
            if suite.one("the markers are planted", world.plant):
                return suite.main(world)
    return suite.tally()


if __name__ == "__main__":
    sys.exit(run(suite))
