"""Builds small models, and the instructions of test cases."""

import json
from xml.sax.saxutils import escape, quoteattr


def bpmn(*elements, flows="", process="p", outside="", conditions=None):
    """`flows` has chains of IDs, such as "start a end, a b". A flow's ID is "source-target". `conditions` maps some to expressions."""
    pairs = [pair for chain in flows.split(",") for pair in zip(chain.split(), chain.split()[1:], strict=False)]
    lines = list(elements)
    for source, target in pairs:
        condition = (conditions or {}).get(f"{source}-{target}")
        inner = f"<conditionExpression>={escape(condition)}</conditionExpression>" if condition else ""
        lines.append(f'<sequenceFlow id="{source}-{target}" sourceRef="{source}" targetRef="{target}">{inner}</sequenceFlow>')
    body = "\n".join(lines)
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"
      targetNamespace="t">{outside}<process id="{process}" isExecutable="true">\n{body}</process></definitions>"""


def element(tag, name, /, extensions="", inner="", **attributes):
    extensions = f"<extensionElements>{extensions}</extensionElements>" if extensions else ""
    more = "".join(f" {key}={quoteattr(value)}" for key, value in attributes.items())
    return f'<{tag} id="{name}"{more}>{extensions}{inner}</{tag}>'


START, END = element("startEvent", "start"), element("endEvent", "end")


def task(name, extensions="", inner="", job_type=None):
    return element("serviceTask", name, f'<zeebe:taskDefinition type="{job_type or name}"/>{extensions}', inner)


def script(name, expression, result):
    return element("scriptTask", name, f'<zeebe:script expression={quoteattr("=" + expression)} resultVariable="{result}"/>')


def call(name, process):
    return element("callActivity", name, f'<zeebe:calledElement processId="{process}"/>')


def rule_task(name, decision, result):
    return element("businessRuleTask", name, f'<zeebe:calledDecision decisionId="{decision}" resultVariable="{result}"/>')


def timer(duration):
    return f"<timerEventDefinition><timeDuration>{duration}</timeDuration></timerEventDefinition>"


def message(name, key="id"):
    subscription = f'<extensionElements><zeebe:subscription correlationKey="={key}"/></extensionElements>'
    return f'<message id="m-{name}" name="{name}">{subscription}</message>'


def dmn(name, inputs, rules, policy="UNIQUE"):
    """A rule is a list of its input entries and its output."""
    def cell(tag, text):
        return f"<{tag}><text>{escape(text)}</text></{tag}>"

    columns = "".join(f'<input id="{it}">{cell("inputExpression", it)}</input>' for it in inputs)
    rows = "\n".join(f'<rule id="r{number}">{"".join(cell("inputEntry", it) for it in rule[:-1])}{cell("outputEntry", rule[-1])}</rule>'
                     for number, rule in enumerate(rules, 1))
    return f"""<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="{name}-drg" name="{name}" namespace="t">
      <decision id="{name}" name="The {name}"><decisionTable hitPolicy="{policy}">{columns}<output id="o"/>\n{rows}
      </decisionTable></decision></definitions>"""


def save(folder, files):
    folder.mkdir(parents=True, exist_ok=True)
    for name, content in files.items():
        (folder / name).write_bytes(content if isinstance(content, bytes) else content.encode())
    return folder


def cases(**instructions):
    return json.dumps({"testCases": [{"name": name, "instructions": steps} for name, steps in instructions.items()]})


def do(kind, **fields):
    return {"type": kind, **fields}


def create(process="p", **variables):
    return do("CREATE_PROCESS_INSTANCE", processDefinitionSelector={"processDefinitionId": process}, variables=variables)


def on_instance(kind, process="p", **fields):
    return do(kind, processInstanceSelector={"processDefinitionId": process}, **fields)
