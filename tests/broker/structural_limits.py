"""Takes the structural limits of processes to their maximum, and ends such instances in every way.

  python -m tests.broker.structural_limits [--full] [--seed N] [WORD...]

Without --full, the largest structures are smaller, and the seed selects some of their endings. --full needs an optimized
binary. WORDs choose checks by title.
"""

import argparse
import itertools
import json
import random
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any
from xml.sax.saxutils import quoteattr

from tests.harness import PASSWORD, Broker, Suite, contains, default_seed, eventually, expect, same
from tests.harness.models import definitions, node

suite = Suite("structural_limits")

# The limits of docs/reference/limits.md and docs/use/feel.md.
SCOPE_DEPTH, CALL_DEPTH, ELEMENTS, FORM_DEPTH = 64, 1_000, 100_000, 64
LISTENERS, INSTRUCTIONS, CONDITION_VARIABLES, CONDITIONAL_STARTS, EARLIER_IDS = 100, 100, 100, 1_000, 16
AD_HOC_ACTIVATIONS, AD_HOC_FLOWS = 1_000, 10_000
EXPRESSION_DEPTH, VALUE_DEPTH, REQUEST_DEPTH = 200, 900, 900

FLAGS = ["--controlled-clock", "--memory", "4G"]
EVENTS = '<error id="broken" errorCode="broken"/><escalation id="urgent" escalationCode="urgent"/>'
TIMEOUT_MINUTES = 10


def flow(source: str, target: str, condition: str = "") -> str:
    inside = f"<conditionExpression>={condition}</conditionExpression>" if condition else ""
    return f'<sequenceFlow id="{source}_{target}" sourceRef="{source}" targetRef="{target}">{inside}</sequenceFlow>'


def choice(id_: str, condition: str, then: str, otherwise: str) -> str:
    return f'<exclusiveGateway id="{id_}" default="{id_}_{otherwise}"/>' + flow(id_, then, condition) + flow(id_, otherwise)


def task(id_: str, job_type: str, extensions: str = "") -> str:
    return node("serviceTask", f'<zeebe:taskDefinition type="{job_type}"/>{extensions}', id_=id_)


def mapping(source: str, target: str, kind: str = "input") -> str:
    return f'<zeebe:ioMapping><zeebe:{kind} source={quoteattr("=" + source)} target="{target}"/></zeebe:ioMapping>'


def when(condition: str) -> str:
    return f"<conditionalEventDefinition><condition>={condition}</condition></conditionalEventDefinition>"


def sub_process(id_: str, content: str, *first: str, loop: str = "") -> str:
    """Its start event leads to each of the first elements."""
    start = f'<startEvent id="{id_}s"/>' + "".join(flow(f"{id_}s", target) for target in first)
    return f'<subProcess id="{id_}">{loop}{start}{content}</subProcess>'


# Every structure waits for this job. After it, the token escalates, or ends its scope with everything else in it.
WORK = (task("work", "work") + flow("work", "next") + choice("next", "escalates = true", "escalate", "finish")
        + '<endEvent id="escalate"><escalationEventDefinition escalationRef="urgent"/></endEvent>'
        + '<endEvent id="finish"><terminateEventDefinition/></endEvent>')


def root(activity: str) -> str:
    """A process around the activity `e`. The element ID of its job `outcome` tells how the activity has ended."""
    events = {
        "error": '<errorEventDefinition errorRef="broken"/>',
        "escalation": '<escalationEventDefinition escalationRef="urgent"/>',
        "timeout": f"<timerEventDefinition><timeDuration>PT{TIMEOUT_MINUTES}M</timeDuration></timerEventDefinition>",
    }
    content = activity + flow("e", "completion") + task("completion", "outcome")
    for name, event in events.items():
        content += f'<boundaryEvent id="on_{name}" attachedToRef="e">{event}</boundaryEvent>'
        content += flow(f"on_{name}", name) + task(name, "outcome")
    return definitions("root", content, after=EVENTS)


# The levels that each kind of scope takes. The second is a multi-instance body, an event sub-process or an inner flow.
LEVELS = {"plain": 1, "parallel": 2, "sequential": 2, "event": 2, "ad-hoc": 2}


def nested(rng: random.Random, levels: int, content: str, first: str, kinds: tuple[str, ...] = tuple(LEVELS)) -> str:
    """The activity `e`, which has the content inside of this many levels of random scopes."""
    kind = "plain"
    while levels > 0:
        levels -= LEVELS[kind]
        id_ = f"scope{levels}" if levels else "e"
        if kind == "ad-hoc":
            active = f"""<zeebe:adHoc activeElementsCollection='=["{first}"]'/>"""
            content = node("adHocSubProcess", active, content, id_)
        elif kind == "event":
            start = f'<startEvent id="{id_}t">{when("true")}</startEvent>{flow(f"{id_}t", first)}'
            wait = f'<intermediateCatchEvent id="{id_}w">{when("false")}</intermediateCatchEvent>'
            content = sub_process(id_, f'{wait}<subProcess id="{id_}e" triggeredByEvent="true">{start}{content}</subProcess>', f"{id_}w")
        else:
            loop = (f'<multiInstanceLoopCharacteristics isSequential="{json.dumps(kind == "sequential")}"><extensionElements>'
                    '<zeebe:loopCharacteristics inputCollection="=[1]"/></extensionElements></multiInstanceLoopCharacteristics>')
            content = sub_process(id_, content, first, loop="" if kind == "plain" else loop)
        first, kind = id_, rng.choice([it for it in kinds if LEVELS[it] <= max(levels, 1)])
    return content


def beside_work(content: str, first: str) -> dict[str, str]:
    return {"root.bpmn": root(sub_process("e", WORK + content, "work", first))}


def deep_list(depth: int) -> Any:
    return json.loads("[" * depth + "]" * depth)


def refused(broker: Broker, files: dict[str, str], reason: str) -> None:
    contains(broker.deploy(files, 400)["detail"], reason)


def complete(broker: Broker, job: Any, **variables: object) -> None:
    broker.post(f"jobs/{job['jobKey']}/completion", {"variables": variables})


def count(broker: Broker, entity: str, **conditions: object) -> int:
    total: int = broker.search_page(entity, {"filter": conditions, "page": {"limit": 1}})["page"]["totalItems"]
    return total


def restart(broker: Broker) -> None:
    broker.kill()
    broker.start()


@dataclass
class Structure:
    """Models whose process `root` reaches a limit, and then waits for one job of the type `work`."""

    files: dict[str, str]
    creation: dict[str, Any] = field(default_factory=dict)
    # Runs when an instance waits, with its key and its job.
    on_waiting: Callable[[str, Any], None] = lambda _key, _job: None
    # The jobs of the type `listener` that a termination waits for.
    listener_count: int = 0
    # Whether the records of a migration fit in one command.
    can_migrate: bool = True
    is_large: bool = False


class Instance:
    """An instance at its limit. `ENDINGS` has the ways to end it."""

    def __init__(self, broker: Broker, structure: Structure) -> None:
        self.broker, self.structure = broker, structure
        self.earlier_incident_count = count(broker, "incidents")
        self.key = broker.create("root", **structure.creation)
        (self.job,) = broker.wait_for_jobs("work")
        self.job_path = f"jobs/{self.job['jobKey']}"
        same(self.job["rootProcessInstanceKey"], self.key)
        structure.on_waiting(self.key, self.job)

    def cancel(self) -> None:
        self.broker.post(f"process-instances/{self.key}/cancellation", {})
        self.expect_end(None)

    def cancel_and_crash(self) -> None:
        self.broker.post(f"process-instances/{self.key}/cancellation", {})
        restart(self.broker)
        self.expect_end(None)

    def throw_error(self) -> None:
        self.broker.post(f"{self.job_path}/error", {"errorCode": "broken"})
        self.expect_end("error")

    def escalate(self) -> None:
        complete(self.broker, self.job, escalates=True)
        self.expect_end("escalation")

    def time_out(self) -> None:
        self.broker.post("/actuator/clock/add", {"offsetMilli": TIMEOUT_MINUTES * 60_000})
        self.expect_end("timeout")

    def fail_migrate_and_crash(self) -> None:
        broker = self.broker
        broker.post(f"{self.job_path}/failure", {"retries": 0})
        (incident,) = broker.find("incidents", jobKey=self.job["jobKey"])
        files = {name: f"{text}<!-- {self.key} -->" for name, text in self.structure.files.items()}
        deployed = [it["processDefinition"] for it in broker.deploy(files)["deployments"]]
        targets = {it["processDefinitionId"]: it["processDefinitionKey"] for it in deployed}
        for key, process in {self.key: "root", self.job["processInstanceKey"]: self.job["processDefinitionId"]}.items():
            if self.structure.can_migrate:
                migrate(broker, key, targets[process])
            else:
                contains(migrate(broker, key, targets[process], 400)["detail"], "at most 20000 records")
                targets[process] = self.job["processDefinitionKey"]
        restart(broker)
        broker.call("PATCH", self.job_path, {"changeset": {"retries": 1}})
        broker.post(f"incidents/{incident['incidentKey']}/resolution", {})
        (job,) = broker.wait_for_jobs("work")
        same((job["jobKey"], job["processDefinitionKey"]), (self.job["jobKey"], targets[job["processDefinitionId"]]))
        complete(broker, job)
        self.expect_end("completion", incident_count=1)

    def expect_end(self, outcome: str | None, incident_count: int = 0) -> None:
        """The instance must take the path to this outcome, or be terminated, and must leave nothing behind."""
        broker = self.broker
        for _ in range(self.structure.listener_count):
            complete(broker, *broker.wait_for_jobs("listener"))
        if outcome:
            (job,) = broker.wait_for_jobs("outcome")
            same((job["processInstanceKey"], job["elementId"]), (self.key, outcome))
            complete(broker, job)
        eventually("the end of the instance", lambda: not broker.is_active(self.key))
        expect(not broker.is_active(self.job["processInstanceKey"]), "the innermost instance is still active")
        broker.post(f"{self.job_path}/completion", {}, 404)
        same([broker.activate(job_type) for job_type in ("work", "outcome", "listener", "idle")], [[]] * 4)
        broker.find("process-instances", processInstanceKey=self.key, state="COMPLETED" if outcome else "TERMINATED")
        same([count(broker, entity, state="ACTIVE") for entity in ("process-instances", "element-instances")], [0, 0])
        same(count(broker, "incidents"), self.earlier_incident_count + incident_count)


ENDINGS = [Instance.cancel, Instance.cancel_and_crash, Instance.throw_error, Instance.escalate, Instance.time_out,
           Instance.fail_migrate_and_crash]


def migrate(broker: Broker, key: str, target: str, status: int = 204) -> Any:
    plan = {"targetProcessDefinitionKey": target, "mappingInstructions": [], "autoMapping": "ELEMENTS_AND_EVENTS"}
    return broker.post(f"process-instances/{key}/migration", plan, status)


Build = Callable[[Broker, random.Random, bool], Structure]


def every_ending(title: str) -> Callable[[Build], Build]:
    """Registers a check that builds a structure on a broker of its own, and ends one instance in each way."""

    def register(build: Build) -> Build:
        @suite.check(title)
        def check(seed: int, is_full: bool) -> str:
            rng, names = random.Random(f"{seed} {title}"), []
            with Broker(partitions=1, flags=FLAGS) as broker:
                structure = build(broker, rng, is_full)
                broker.deploy(structure.files)
                for ending in rng.sample(ENDINGS, 2 if structure.is_large and not is_full else len(ENDINGS)):
                    try:
                        ending(Instance(broker, structure))
                    except Exception as error:
                        error.add_note(f"The ending is {ending.__name__}, and the seed is {seed}.")
                        raise
                    names.append(ending.__name__)
            return ", ".join(names)

        return build

    return register


@every_ending("scopes of all kinds are nested to the limit")
def scopes(broker: Broker, rng: random.Random, _is_full: bool) -> Structure:
    # The process is the outermost scope.
    refused(broker, {"root.bpmn": root(nested(rng, SCOPE_DEPTH, WORK, "work"))}, f"nested deeper than {SCOPE_DEPTH}")
    return Structure({"root.bpmn": root(nested(rng, SCOPE_DEPTH - 1, WORK, "work"))})


def recursive(rng: random.Random, levels: int) -> dict[str, str]:
    """The process `deep` calls itself from inside of these levels of scopes, until there are `remaining` instances."""

    def call(id_: str) -> str:
        called = '<zeebe:calledElement processId="deep" propagateAllChildVariables="false"/>'
        return node("callActivity", called + mapping("remaining - 1", "remaining"), id_=id_)

    first = "decide" if levels else "e"
    content = choice(first, "remaining > 1", "call", "work") + call("call") + WORK
    return {"root.bpmn": root(call("e")), "deep.bpmn": definitions("deep", nested(rng, levels, content, first), after=EVENTS)}


@every_ending("calls are nested to the limit")
def calls(_broker: Broker, rng: random.Random, is_full: bool) -> Structure:
    return Structure(recursive(rng, 6 if is_full else 0), {"variables": {"remaining": CALL_DEPTH}})


@every_ending("each of many nested calls is inside of scopes that are nested to the limit")
def calls_in_scopes(_broker: Broker, rng: random.Random, is_full: bool) -> Structure:
    depth = CALL_DEPTH - 1 if is_full else 25
    return Structure(recursive(rng, SCOPE_DEPTH - 1), {"variables": {"remaining": depth}}, is_large=True)


def short_ids() -> Iterator[str]:
    """IDs with which the largest process fits in a request."""
    letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
    return map("".join, itertools.product(letters, repeat=4))


@every_ending("a token passes through the most elements")
def elements(broker: Broker, _rng: random.Random, is_full: bool) -> Structure:
    def chain(total: int) -> dict[str, str]:
        # The process, and everything that `root`, `sub_process` and `WORK` add.
        fixed, ids = 24, short_ids()
        pairs, odd = divmod(total - fixed, 2)
        names = list(itertools.islice(ids, pairs))
        content = "".join(f'<task id="{name}"/><sequenceFlow id="{next(ids)}" sourceRef="{name}" targetRef="{target}"/>'
                          for name, target in zip(names, [*names[1:], "work"], strict=True))
        return {"root.bpmn": root(sub_process("e", content + WORK + '<task id="spare"/>' * odd, names[0]))}

    if is_full:
        refused(broker, chain(ELEMENTS + 1), f"at most {ELEMENTS} elements")
    return Structure(chain(ELEMENTS if is_full else 4_000), is_large=True)


@every_ending("a user task has the most listeners of its own, from the API and from the configuration")
def listeners(broker: Broker, _rng: random.Random, _is_full: bool) -> Structure:
    def files(listener_count: int) -> dict[str, str]:
        own = '<zeebe:taskListener eventType="canceling" type="listener"/>' * listener_count
        return beside_work(node("userTask", f"<zeebe:userTask/><zeebe:taskListeners>{own}</zeebe:taskListeners>", id_="task"), "task")

    configuration = broker.directory / "listeners.toml"
    entry = '[global-task-listeners.file{}]\ntype = "listener"\nevent-types = ["canceling"]\n'
    configuration.write_text("".join(map(entry.format, range(LISTENERS))))
    broker.flags += ["--config", configuration]
    restart(broker)
    eventually("the configured listeners", lambda: count(broker, "global-task-listeners") == LISTENERS)
    for number in range(LISTENERS + 1):
        listener = {"id": f"api{number}", "type": "listener", "eventTypes": ["canceling"]}
        broker.post("global-task-listeners", listener, range(200, 300) if number < LISTENERS else range(400, 500))
    refused(broker, files(LISTENERS + 1), f"at most {LISTENERS} task listeners")
    return Structure(files(LISTENERS), listener_count=3 * LISTENERS, is_large=True)


@every_ending("an ad-hoc sub-process has the most inner flows")
def ad_hoc(broker: Broker, _rng: random.Random, is_full: bool) -> Structure:
    def fill(key: str, _job: Any) -> None:
        (tools,) = broker.find("element-instances", processInstanceKey=key, elementId="tools")

        def activate(flow_count: int, status: int) -> Any:
            path = f"element-instances/ad-hoc-activities/{tools['elementInstanceKey']}/activation"
            return broker.post(path, {"elements": [{"elementId": "tool"}] * flow_count}, status)

        activate(AD_HOC_ACTIVATIONS + 1, 400)
        for _ in range(AD_HOC_FLOWS // AD_HOC_ACTIVATIONS if is_full else 1):
            activate(AD_HOC_ACTIVATIONS, 204)
        if is_full:
            contains(activate(1, 409)["detail"], f"at most {AD_HOC_FLOWS} active inner flows")

    files = beside_work(node("adHocSubProcess", "", task("tool", "idle"), "tools"), "tools")
    return Structure(files, on_waiting=fill, can_migrate=not is_full, is_large=True)


def all_true(variable_count: int) -> str:
    return " and ".join(f"v{number}" for number in range(variable_count))


def stops_after(ids: list[str]) -> list[Any]:
    return [{"type": "TERMINATE_PROCESS_INSTANCE", "afterElementId": id_} for id_ in ids]


def guarded(variable_count: int) -> dict[str, str]:
    """When the variables are true, the last of the tasks `stop0`, `stop1` and so on runs."""
    wait = f'<intermediateCatchEvent id="wait">{when(all_true(variable_count))}</intermediateCatchEvent>'
    tasks = "".join(f'<task id="stop{number}"/>' for number in range(INSTRUCTIONS + 1))
    return beside_work(wait + tasks + flow("wait", f"stop{INSTRUCTIONS - 1}"), "wait")


@every_ending("an instance has the most runtime instructions, and waits for a condition with the most variables")
def instructions(broker: Broker, _rng: random.Random, _is_full: bool) -> Structure:
    refused(broker, guarded(CONDITION_VARIABLES + 1), f"at most {CONDITION_VARIABLES} variables")
    *stops, surplus = stops_after([f"stop{number}" for number in range(INSTRUCTIONS + 1)])
    variables = {f"v{number}": number > 0 for number in range(CONDITION_VARIABLES)}
    structure = Structure(guarded(CONDITION_VARIABLES), {"variables": variables, "runtimeInstructions": stops})
    broker.deploy(structure.files)
    rejection = broker.post("process-instances", {"processDefinitionId": "root", "runtimeInstructions": [*stops, surplus]}, 400)
    contains(rejection["detail"], f"at most {INSTRUCTIONS}")
    instance = Instance(broker, structure)
    restart(broker)
    broker.call("PUT", f"element-instances/{instance.key}/variables", {"variables": {"v0": True}})
    instance.expect_end(None)
    return structure


@every_ending("variables and expressions are nested to the limit")
def values(broker: Broker, _rng: random.Random, _is_full: bool) -> Structure:
    levels = EXPRESSION_DEPTH - 1
    sources = {
        "copied": "deepest",
        "wrapped": "[" * levels + "inner" + "]" * levels,
        "computed": f"(for i in 1..{VALUE_DEPTH // 2} return if i = 1 then [] else [partial[-1]])[-1]",
        # The gateway looks for the position of the secret in all of these operations.
        "operators": "false and " + "a or 1 and 1 = 1 + 1 * 1 ** -a[" * levels + "camunda.secrets.A" + "]" * levels,
        "calls": "false and camunda.secrets.A" + ".f(1)" * 20_000,
    }
    inputs = "".join(f"<zeebe:input source={quoteattr('=' + source)} target='{name}'/>" for name, source in sources.items())
    work = WORK.replace("</extensionElements>", f"<zeebe:ioMapping>{inputs}</zeebe:ioMapping></extensionElements>")
    # The object of the variables is one level.
    variables = {"deepest": deep_list(REQUEST_DEPTH - 1), "inner": deep_list(VALUE_DEPTH - levels), "a": True}

    def has_values(_key: str, job: Any) -> None:
        depths = {name: json.dumps(job["variables"][name]).count("[") for name in ("copied", "wrapped", "computed")}
        same(depths, {"copied": REQUEST_DEPTH - 1, "wrapped": VALUE_DEPTH, "computed": VALUE_DEPTH // 2})

    structure = Structure({"root.bpmn": root(sub_process("e", work, "work"))}, {"variables": variables}, has_values, is_large=True)
    broker.deploy(structure.files)
    broker.post("process-instances", {"processDefinitionId": "root", "variables": {"deepest": deep_list(REQUEST_DEPTH)}}, 400)
    return structure


@suite.check("a process that calls itself too often gets an incident, and can be canceled as that advises")
def endless_calls(seed: int, is_full: bool) -> None:
    with Broker(partitions=1) as broker:
        broker.deploy(recursive(random.Random(seed), 6 if is_full else 0))
        key = broker.create("root", {"remaining": CALL_DEPTH + 1})
        (incident,) = broker.find("incidents")
        contains(incident["errorMessage"], f"maximum depth of {CALL_DEPTH}", "Cancel the root process instance")
        restart(broker)
        broker.post(f"process-instances/{key}/cancellation", {})
        broker.find("process-instances", processInstanceKey=key, state="TERMINATED")
        same((count(broker, "process-instances", state="TERMINATED"), count(broker, "incidents", state="ACTIVE")), (CALL_DEPTH, 0))


@suite.check("compensation reaches an activity inside of scopes that are nested to the limit")
def compensation(seed: int, _is_full: bool) -> None:
    work = (task("work", "work") + '<boundaryEvent id="on_undo" attachedToRef="work"><compensateEventDefinition/></boundaryEvent>'
            + task("undo", "undo").replace("<serviceTask", '<serviceTask isForCompensation="true"')
            + '<association id="link" sourceRef="on_undo" targetRef="undo"/>')
    content = (nested(random.Random(seed), SCOPE_DEPTH - 1, work, "work", ("plain", "parallel", "sequential")) + flow("e", "throw")
               + '<intermediateThrowEvent id="throw"><compensateEventDefinition/></intermediateThrowEvent>')
    with Broker(partitions=1) as broker:
        broker.deploy({"root.bpmn": definitions("root", content)})
        target = broker.deploy({"next.bpmn": definitions("next", content)})["deployments"][0]["processDefinition"]
        for state in ("COMPLETED", "TERMINATED"):
            key = broker.create("root")
            complete(broker, *broker.wait_for_jobs("work"))
            (job,) = broker.wait_for_jobs("undo")
            migrate(broker, key, target["processDefinitionKey"])
            restart(broker)
            if state == "COMPLETED":
                complete(broker, job)
            else:
                broker.post(f"process-instances/{key}/cancellation", {})
            broker.find("process-instances", processInstanceKey=key, processDefinitionId="next", state=state)
        same((count(broker, "element-instances", state="ACTIVE"), count(broker, "incidents")), (0, 0))


@suite.check("an instance migrates through more process IDs than it remembers")
def migrations(_seed: int, _is_full: bool) -> None:
    with Broker(partitions=1) as broker:
        files = {f"p{number}.bpmn": definitions(f"p{number}", task("e", "work")) for number in range(EARLIER_IDS + 3)}
        deployed = [it["processDefinition"] for it in broker.deploy(files)["deployments"]]
        key = broker.create(deployed[0]["processDefinitionId"])
        for target in deployed[1:]:
            migrate(broker, key, target["processDefinitionKey"])
        restart(broker)
        complete(broker, *broker.wait_for_jobs("work"))
        broker.find("process-instances", processDefinitionId=deployed[-1]["processDefinitionId"], state="COMPLETED")


@suite.check("one evaluation of conditions starts the most instances")
def conditional_starts(_seed: int, _is_full: bool) -> None:
    def starts(process: str, start_count: int) -> dict[str, str]:
        events = "".join(f'<startEvent id="c{it}">{when(f"n > {it}")}</startEvent>{flow(f"c{it}", "e")}' for it in range(start_count))
        return {f"{process}.bpmn": definitions(process, events + task("e", "work"))}

    with Broker(partitions=1) as broker:
        broker.deploy(starts("many", CONDITIONAL_STARTS + 1))
        broker.post("conditionals/evaluation", {"variables": {"n": CONDITIONAL_STARTS + 1}}, range(400, 500))
        same(len(broker.post("conditionals/evaluation", {"variables": {"n": CONDITIONAL_STARTS}})["processInstances"]), CONDITIONAL_STARTS)
        restart(broker)
        same(len({job["processInstanceKey"] for job in broker.wait_for_jobs("work", CONDITIONAL_STARTS)}), CONDITIONAL_STARTS)


@suite.check("a clerk can set a form field that is nested to the limit, and no deeper one")
def forms(_seed: int, _is_full: bool) -> None:
    def component(name: str, depth: int) -> Any:
        # The file would be nested too deep if each level were a group.
        return {"key": ".".join(name * depth)} if depth <= 4 else {"type": "group", "path": name, "components": [component(name, depth - 1)]}

    def value(name: str, depth: int) -> Any:
        return {name: value(name, depth - 1)} if depth else 1

    extensions = '<zeebe:userTask/><zeebe:assignmentDefinition assignee="ann"/><zeebe:formDefinition formId="form"/>'
    model = definitions("root", node("userTask", extensions) + flow("e", "work") + task("work", "work"))
    form = {"id": "form", "components": [component("a", FORM_DEPTH), component("b", FORM_DEPTH + 1)]}
    with Broker(partitions=1, users={"root": "--role admin"}) as broker:
        broker.post("/users", {"name": "ann", "password": PASSWORD, "roles": ["clerk"]})
        broker.deploy({"root.bpmn": model, "form.form": json.dumps(form)})
        (user_task,) = broker.find("user-tasks", processInstanceKey=broker.create("root"))
        restart(broker)
        path = f"user-tasks/{user_task['userTaskKey']}/completion"
        broker.client("ann").post(path, {"variables": value("b", FORM_DEPTH + 1)}, 403)
        broker.client("ann").post(path, {"variables": value("a", FORM_DEPTH)})
        same(broker.wait_for_jobs("work")[0]["variables"], value("a", FORM_DEPTH))


@suite.check("chains that are not nesting in the text end with an error")
def chains(_seed: int, _is_full: bool) -> None:
    with Broker(partitions=1) as broker:
        refused(broker, {"a.bpmn": definitions("a", task("e", "work", mapping("1 in " * 20_000 + "1", "x")))}, "failed to parse")
        refused(broker, {"a.bpmn": definitions("a", sub_process("e", "", "e"))}, "same process or sub-process")
        wrap = node("scriptTask", f'<zeebe:script expression="={"[" * 10}x{"]" * 10}" resultVariable="x"/>')
        broker.deploy({"a.bpmn": definitions("a", wrap + flow("e", "again") + '<exclusiveGateway id="again"/>' + flow("again", "e"))})
        key = broker.create("a", {"x": 1})
        contains(broker.find("incidents", processInstanceKey=key)[0]["errorMessage"], f"nested deeper than {VALUE_DEPTH}")


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("--full", action="store_true")
    parser.add_argument("--seed", type=int, default=default_seed())
    parser.add_argument("words", nargs="*")
    options = parser.parse_args()
    return suite.main(options.seed, options.full, only=options.words)


if __name__ == "__main__":
    sys.exit(main())
