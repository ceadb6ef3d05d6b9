"""For each `zeebe:` element of the Modeler's schema, a process that uses it and another value for each attribute."""

import json
from dataclasses import dataclass
from xml.sax.saxutils import quoteattr

from tests.broker.camunda_operations import SCHEMAS
from tests.harness.models import definitions, node

# Attributes that Zeebe's engine does not read either. `element.*` stands for all attributes of an element.
WITHOUT_EFFECT = {
    "agentDefinition.agentType": "Camunda reads it only to track agents",
    "calledElement.processIdExpression": "it was removed before Zeebe 1.0",
    "conditionalFilter.variableNames": "the variables are derived from the condition",
    "header.id": "only the Modeler reads it",
    "userTaskForm.id": "task lists read embedded forms from the XML",
}
VARIABLES = {"one": 1, "items": [1, 2]}
JOB = '<zeebe:taskDefinition type="work"/>'


def targets(tag):
    """The resources that the cases refer to. They are deployed with the tag `first`, and then with another."""
    decision = f"""<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="graph" name="g" namespace="n"
      xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><decision id="decision" name="d"><extensionElements>
      <zeebe:versionTag value="{tag}"/></extensionElements><literalExpression><text>"{tag}"</text></literalExpression>
      </decision></definitions>"""
    script = node("scriptTask", '<zeebe:script expression="=2" resultVariable="fromChild"/>')
    return {
        "child.bpmn": definitions("child", script, f'<zeebe:versionTag value="{tag}"/>'),
        "decision.dmn": decision,
        "form.form": json.dumps({"id": "form", "versionTag": tag, "components": []}),
        "script.rpa": json.dumps({"id": "script", "name": "s", "script": "", "versionTag": tag}),
    }


@dataclass(frozen=True)
class Case:
    element: str
    # The content of the process, its extension elements and the elements after it. `@` marks the element's position.
    parts: tuple
    attributes: dict
    # Another value for each attribute, or several attributes if they can only change together.
    changes: dict

    def xml(self, process_id, changed=None):
        change = self.changes.get(changed, {})
        attributes = self.attributes | (change if isinstance(change, dict) else {changed: change})
        text = " ".join(f"{name}={quoteattr(value)}" for name, value in attributes.items() if value is not None)
        element = "" if changed == "" else f"<zeebe:{self.element} {text}/>"
        return definitions(process_id, *(part.replace("@", element) for part in self.parts))


def case(element, *parts, **attributes):
    """Each attribute is a pair of its value and another one."""
    values, changes = ({name: pair[at] for name, pair in attributes.items()} for at in (0, 1))
    return Case(element, parts, values, changes)


def in_service(extensions):
    return node("serviceTask", JOB + extensions)


def in_user_task(extensions):
    return node("userTask", "<zeebe:userTask/>" + extensions)


BINDING = {"bindingType": ("versionTag", {"bindingType": "latest", "versionTag": None}), "versionTag": ("first", "second")}
JOB_TYPE = {"type": ("a", "b"), "retries": ("1", "2")}
MAPPING = {"source": ("=1", "=2"), "target": ("a", "b")}
OUTPUT = {"outputCollection": ("a", "b"), "outputElement": ("=1", "=2")}
DATES = ("2030-01-01T00:00:00Z", "2031-01-01T00:00:00Z")
LOOP = "<multiInstanceLoopCharacteristics><extensionElements>@</extensionElements></multiInstanceLoopCharacteristics>"
CONDITION = """<boundaryEvent id="b" attachedToRef="e"><outgoing>g</outgoing><conditionalEventDefinition>
  <extensionElements>@</extensionElements><condition>=late = 1</condition></conditionalEventDefinition></boundaryEvent>
  <sequenceFlow id="g" sourceRef="b" targetRef="end"/><endEvent id="end"/>"""
MESSAGE = '<message id="m" name="m"><extensionElements>@</extensionElements></message>'
CASES = [
    case("adHoc", node("adHocSubProcess", "@", '<task id="a"/><task id="b"/>'), **OUTPUT,
         activeElementsCollection=('=["a"]', '=["b"]')),
    case("assignmentDefinition", in_user_task("@"), assignee=("a", "b"), candidateGroups=("a", "b"), candidateUsers=("a", "b")),
    case("calledDecision", node("businessRuleTask", "@"), **BINDING, decisionId=("decision", "b"), resultVariable=("a", "b")),
    case("calledElement", node("callActivity", "@"), **BINDING, processId=("child", "b"), businessId=("a", "b"),
         propagateAllChildVariables=("true", "false"), propagateAllParentVariables=("true", "false")),
    case("conditionalFilter", in_service("") + CONDITION, variableEvents=("create", "update")),
    case("executionListener", in_service("<zeebe:executionListeners>@</zeebe:executionListeners>"), **JOB_TYPE,
         eventType=("start", "end")),
    case("formDefinition", in_user_task("@"), **BINDING, formId=("form", "b")),
    case("formDefinition", in_user_task("@"), externalReference=("a", "b")),
    case("formDefinition", node("userTask", "@"), formKey=("a", "b")),
    case("header", in_service("<zeebe:taskHeaders>@</zeebe:taskHeaders>"), key=("a", "b"), value=("a", "b")),
    case("header", in_service('<zeebe:executionListeners><zeebe:executionListener eventType="start" type="a">'
         "<zeebe:taskHeaders>@</zeebe:taskHeaders></zeebe:executionListener></zeebe:executionListeners>"),
         key=("a", "b"), value=("a", "b")),
    case("input", in_service("<zeebe:ioMapping>@</zeebe:ioMapping>"), **MAPPING),
    case("jobPriorityDefinition", in_service("@"), priority=("1", "2")),
    case("jobPriorityDefinition", in_service(""), "@", priority=("1", "2")),
    case("jobPriorityDefinition", node("endEvent", JOB + "@", "<messageEventDefinition/>"), priority=("1", "2")),
    case("linkedResource", in_service("<zeebe:linkedResources>@</zeebe:linkedResources>"), **BINDING,
         resourceId=("script", "b"), resourceType=("RPA", "b"), linkName=("a", "b")),
    case("loopCharacteristics", node("task", "", LOOP), **OUTPUT, inputCollection=("=items", "=[3]"), inputElement=("c", "d")),
    case("output", in_service("<zeebe:ioMapping>@</zeebe:ioMapping>"), **MAPPING),
    case("priorityDefinition", in_user_task("@"), priority=("1", "2")),
    case("property", node("adHocSubProcess", "", node("task", "<zeebe:properties>@</zeebe:properties>", id_="a")),
         name=("a", "b"), value=("a", "b")),
    case("script", node("scriptTask", "@"), expression=("=1", "=2"), resultVariable=("a", "b")),
    case("subscription", '<receiveTask id="e" messageRef="m"/>', "", MESSAGE, correlationKey=('="a"', '="b"')),
    case("taskDefinition", node("serviceTask", "@"), **JOB_TYPE),
    case("taskListener", in_user_task("<zeebe:taskListeners>@</zeebe:taskListeners>"), **JOB_TYPE,
         eventType=("creating", "completing")),
    case("taskSchedule", in_user_task("@"), dueDate=DATES, followUpDate=DATES),
    # The empty name stands for the element itself.
    Case("userTask", (node("userTask", "@"),), {}, {"": {}}),
    case("versionTag", '<task id="e"/>', "@", value=("a", "b")),
]  # fmt: skip


def schema():
    """The names `element.attribute` of the Modeler's schema, and `element.` for an element without content."""
    types = json.loads((SCHEMAS / "node_modules/zeebe-bpmn-moddle/resources/zeebe.json").read_text())["types"]
    by_name = {it["name"]: it for it in types}
    names = set()
    for type_ in types:
        if type_.get("isAbstract") or "extends" in type_ or any(type_["name"] in it.get("superClass", []) for it in types):
            continue
        sources = [type_, *(by_name[name] for name in type_.get("superClass", []) if name in by_name)]
        sources += [it for it in types if f"zeebe:{type_['name']}" in it.get("extends", [])]
        properties = [it for source in sources for it in source.get("properties", [])]
        attributes = [it["name"] for it in properties if it.get("isAttr") and not it["name"].startswith("modeler")]
        element = type_["name"][0].lower() + type_["name"][1:]
        names.update(f"{element}.{attribute}" for attribute in (attributes if properties else [""]))
    return names
