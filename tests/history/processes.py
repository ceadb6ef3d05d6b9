"""Random processes and variables for the history's oracle."""

from xml.sax.saxutils import quoteattr

JOB_TYPES = ["charge", "ship", "prüfen"]
PEOPLE = ["ann", "bob", "Çem"]
MESSAGE = "paid"
DECISION = """<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="prices" name="Prices" namespace="n">
<decision id="price" name="Price"><decisionTable id="table" hitPolicy="FIRST">
<input id="input" label="N"><inputExpression id="expression"><text>n</text></inputExpression></input>
<output id="output" name="result"/>
<rule id="low"><inputEntry id="a"><text>&lt; 3</text></inputEntry><outputEntry id="b"><text>"low"</text></outputEntry></rule>
<rule id="high"><inputEntry id="c"><text>-</text></inputEntry><outputEntry id="d"><text>"high"</text></outputEntry></rule>
</decisionTable></decision></definitions>"""
VALUES = [0, 1, 2, 356, 356.0, 12345678.9, -1.5, True, None, "", "356", "north", 'a "b" ä/😀', "x*y", [1, 2.0], {"b": 1, "a": []}]


def variables(rng):
    chosen = {name: rng.choice(VALUES) for name in rng.sample(["a", "b", "Größe"], rng.randint(0, 3))}
    if rng.random() < 0.08:
        # Long enough to be truncated in lists, or to fill a block of the archive.
        chosen["long"] = rng.choice("xä") * rng.choice([8_189, 8_190, 9_000, 140_000])
    return chosen


class Generator:
    """Writes one process. It may call those in `callable_ids`."""

    def __init__(self, rng, callable_ids):
        self.rng, self.callable_ids, self.count = rng, callable_ids, 0

    def process(self, process_id):
        rng = self.rng
        name = f"name={quoteattr(rng.choice(['Order', 'Claim <1>']))}" if rng.random() < 0.7 else ""
        by_message = f'<messageEventDefinition messageRef="begin{process_id}"/>'
        second_start = f'<startEvent id="other">{by_message}</startEvent>' if rng.random() < 0.3 else ""
        return (
            '<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="t" '
            'xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">'
            f'<message id="begin{process_id}" name="begin{process_id}"/><message id="m" name="{MESSAGE}">'
            '<extensionElements><zeebe:subscription correlationKey="=string(n)"/></extensionElements></message>'
            f'<process id="{process_id}" {name} isExecutable="true">{self.sequence(0)}{second_start}</process></definitions>'
        )

    def new_id(self, kind):
        self.count += 1
        return f"{kind}{self.count}"

    def flow(self, source, target):
        return f'<sequenceFlow id="{self.new_id("flow")}" sourceRef="{source}" targetRef="{target}"/>'

    def sequence(self, depth):
        """Steps from a start event to an end event. Some of them branch off, and run in parallel."""
        last = self.new_id("start")
        xml = f'<startEvent id="{last}"/>'
        for _ in range(self.rng.randint(0, 3 - depth)):
            step, step_xml = self.step(depth)
            xml += step_xml + self.flow(last, step)
            last = step if self.rng.random() < 0.8 else last
        end = self.new_id("end")
        return f'{xml}<endEvent id="{end}"/>{self.flow(last, end)}'

    def step(self, depth):
        rng, inner = self.rng, ""
        kinds = ["serviceTask"] * 3 + ["userTask", "receiveTask", "scriptTask", "businessRuleTask"]
        kind = rng.choice(kinds + ["callActivity"] * 2 * bool(self.callable_ids) + ["subProcess"] * (depth < 2))
        step, attributes = self.new_id(kind), rng.choice(["", ' name="Check"', ' name="Zahlung prüfen"'])
        if kind == "serviceTask":
            extension = f'<zeebe:taskDefinition type="{rng.choice(JOB_TYPES)}" retries="2"/>'
        elif kind == "userTask":
            people = rng.choice(["", f'assignee="{rng.choice(PEOPLE)}"', 'candidateGroups="sales,legal" candidateUsers="ann"'])
            due = rng.choice(["", 'dueDate="2031-01-01T10:00:00+02:00"', 'dueDate="9999-12-31T23:59:59Z"'])
            extension = (
                f"<zeebe:userTask/><zeebe:assignmentDefinition {people}/><zeebe:taskSchedule {due}/>"
                f'<zeebe:priorityDefinition priority="{rng.choice([10, 50, 90])}"/>'
            )
        elif kind == "receiveTask":
            extension, attributes = "", attributes + ' messageRef="m"'
        elif kind == "scriptTask":
            extension = '<zeebe:script expression="=assert(n, n != 1)" resultVariable="a"/>'
        elif kind == "businessRuleTask":
            extension = '<zeebe:calledDecision decisionId="price" resultVariable="b"/>'
        elif kind == "callActivity":
            extension = f'<zeebe:calledElement processId="{rng.choice(self.callable_ids)}"/>'
        else:
            extension = '<zeebe:ioMapping><zeebe:input source="=&quot;north&quot;" target="b"/></zeebe:ioMapping>'
            inner = self.sequence(depth + 1)
        if kind != "receiveTask" and rng.random() < 0.15:
            # The last collection is not a list, which gives the body an incident.
            collection = rng.choice(["[1,2]", "[]", "[1,2,3]", "n"])
            inner = (
                f'<multiInstanceLoopCharacteristics isSequential="{rng.choice(["true", "false"])}"><extensionElements>'
                f'<zeebe:loopCharacteristics inputCollection="={collection}" inputElement="item" outputCollection="all" '
                f'outputElement="=item"/></extensionElements></multiInstanceLoopCharacteristics>{inner}'
            )
        return step, f'<{kind} id="{step}"{attributes}><extensionElements>{extension}</extensionElements>{inner}</{kind}>'
