"""Requests of the largest permitted size whose parsed form would be many times larger."""

import itertools
import string

import grpc

from tests.harness import Refused
from tests.harness.http_client import Http, form_part, multipart
from tests.harness.models import definitions, node
from tests.harness.rpc import SERVICE, Client, protocol

BYTES = (4 << 20) - (16 << 10)
WEBHOOK_BYTES = (1 << 20) - 100
JSON = {"content-type": "application/json", "accept": "application/json, text/event-stream"}
HOOK = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:z="http://camunda.org/schema/zeebe/1.0"
  targetNamespace="t"><process id="hook" isExecutable="true"><startEvent id="start"><extensionElements><z:properties>
  <z:property name="inbound.type" value="io.camunda:webhook:1"/><z:property name="inbound.context" value="hook"/>
  <z:property name="resultExpression" value="={body: request.body}"/>
  </z:properties></extensionElements></startEvent></process></definitions>"""
DMN = """<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="g" name="g" namespace="t"><decision id="d" name="d">
  <decisionTable hitPolicy="FIRST"><input><inputExpression><text>a</text></inputExpression></input><output name="b"/>%s
  </decisionTable></decision></definitions>"""
RULE = "<rule><inputEntry><text>1</text></inputEntry><outputEntry><text>1</text></outputEntry></rule>"


def repeated(item, separator=",", size=BYTES):
    return separator.join([item] * (size // len(item + separator)))


def named(template, separator=","):
    """Copies of the template, with different names of four letters."""
    names = map("".join, itertools.product(string.ascii_letters, repeat=4))
    return separator.join(template % name for name in itertools.islice(names, BYTES // len(template % "name" + separator)))


def post(path, template, content, method="POST"):
    return lambda broker: broker.request(method, path, template % content(), JSON).status


def tool(name, template, content):
    message = '{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"' + name + '","arguments":' + template + "}}"
    return post("/mcp/cluster", message, content)


def deployment(name, content):
    return lambda broker: broker.request("POST", "deployments", **multipart(form_part("resources", content().encode(), name))).status


def rpc(name, message, compression=None):
    def send(broker):
        with Client(broker.grpc) as client:
            method = client.channel.unary_stream(SERVICE + name)
            try:
                client.invoke(name, lambda *arguments, **options: method(*arguments, compression=compression, **options), message())
            except Refused as refusal:
                return refusal.code
        return "OK"

    return send


def webhook(item, size=WEBHOOK_BYTES):
    def send(broker):
        address = broker.flags[broker.flags.index("--webhook-addr") + 1]
        return Http(address).request("POST", "/inbound/hook", f"[{repeated(item, size=size)}]", JSON).status

    return send


def upload(broker):
    files = [form_part("files", b"x" * (10 << 20), name) for name in "ab"]
    return broker.request("POST", "documents/batch", **multipart(*files)).status


def zeros():
    return repeated("0")


def objects():
    return repeated('{"":0}')


def most_values():
    """Nearly 50,000 objects and 200,000 values, which are the limits."""
    return ",".join(['{"a":"a","b":"b","c":"c"}'] * 49_990)


def keys():
    return named('"%s":1')


def creation():
    return protocol.CreateProcessInstanceRequest(bpmnProcessId="task", version=-1, variables=f'{{"a":[{objects()}]}}').SerializeToString()


def empty_fields(number):
    return lambda: bytes([number << 3 | 2, 0]) * (BYTES // 2)


def prepare(broker):
    """Deploys the processes that the requests need."""
    broker.deploy({"task.bpmn": definitions("task", node("serviceTask", '<zeebe:taskDefinition type="work"/>'))})
    if "--webhook-addr" in broker.flags:
        broker.deploy({"hook.bpmn": HOOK})


CREATE = '{"processDefinitionId":"task","variables":%s}'
# Each function sends one request, and returns the status of the response.
REQUESTS = {
    "search: empty alternatives": post("process-instances/search", '{"filter":{"$or":[%s]}}', lambda: repeated("{}")),
    "search: objects": post("process-instances/search", '{"filter":{"variables":[%s]}}', objects),
    "search: objects in a field named variables": post("jobs/search", '{"variables":{"a":[%s]}}', objects),
    "batch: objects": post("process-instances/cancellation", '{"filter":{"$or":[%s]}}', objects),
    "variables: zeros": post("process-instances", CREATE % '{"a":[%s]}', zeros),
    "variables: objects": post("process-instances", CREATE % '{"a":[%s]}', objects),
    "variables: keys in an object": post("process-instances", CREATE % '{"a":{%s}}', keys),
    "variables: keys": post("process-instances", CREATE % "{%s}", keys),
    "message: objects as the key": post("messages/publication", '{"name":"a","correlationKey":[%s]}', objects),
    "unknown fields": post("process-instances?a=b", "{%s}", keys),
    "modification: instructions": post("process-instances/1/modification", '{"terminateInstructions":[%s]}', lambda: repeated("{}")),
    "activation: names": post("jobs/activation", '{"type":"a","timeout":1,"maxJobsToActivate":1,"requestTimeout":-1,"fetchVariable":[%s]}',
                              lambda: repeated('"a"')),
    "cluster variable: objects": post("cluster-variables/global", '{"name":"a","value":[%s]}', objects),
    "management: objects": post("/config/history-mask", '{"value":[%s]}', objects, "PUT"),
    "management: words": post("/config/history-mask", "%s", lambda: named("%s", " "), "PUT"),
    "expression: a long list": post("expression/evaluation", '{"expression":"=[%s]"}', zeros),
    "expression: objects": post("expression/evaluation", '{"expression":"=distinct values(a)","variables":{"a":[%s]}}', objects),
    "MCP: objects in variables": tool("createProcessInstance", CREATE % '{"a":[%s]}', objects),
    "MCP: zeros in a filter": tool("searchProcessInstances", '{"filter":{"$or":[%s]}}', zeros),
    "gRPC: variables": rpc("CreateProcessInstance", creation),
    "gRPC: compressed variables": rpc("CreateProcessInstance", creation, grpc.Compression.Gzip),
    "gRPC: instructions": rpc("ModifyProcessInstance", empty_fields(5)),
    "gRPC: compressed instructions": rpc("ModifyProcessInstance", empty_fields(5), grpc.Compression.Gzip),
    "gRPC: resources": rpc("DeployResource", empty_fields(1)),
    "gRPC: names": rpc("ActivateJobs", empty_fields(5)),
    "BPMN: tasks": deployment("a.bpmn", lambda: definitions("a", '<task id="e"/>' + named('<task id="%s"/>', ""))),
    "BPMN: unknown elements": deployment("a.bpmn", lambda: definitions("a", node("task", repeated("<a/>", "")))),
    "DMN: rules": deployment("a.dmn", lambda: DMN % repeated(RULE, "")),
    "form: objects": deployment("a.form", lambda: f'{{"id":"a","components":[{objects()}]}}'),
    "RPA: objects": deployment("a.rpa", lambda: f'{{"id":"a","script":[{objects()}]}}'),
    "documents": upload,
    "at the limit: variables": post("process-instances", CREATE % "{%s}", lambda: ",".join(keys().split(",")[:65_535])),
    "at the limit: search": post("process-instances/search", '{"filter":{"$or":[%s]}}', most_values),
    "at the limit: batch": post("process-instances/cancellation", '{"filter":{"$or":[%s]}}', most_values),
    "at the limit: management": post("/config/history-mask", '{"value":[%s]}', most_values, "PUT"),
    "at the limit: MCP": tool("searchProcessInstances", '{"filter":{"$or":[%s]}}', most_values),
    "at the limit: form": deployment("a.form", lambda: f'{{"id":"a","components":[{most_values()}]}}'),
    "at the limit: webhook": webhook('{"a":"a","b":"bcde"}'),
    "webhook: zeros": webhook("0"),
    "webhook: objects": webhook('{"":0}'),
}
