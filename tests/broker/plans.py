"""Migrations and modifications have the same effect through the REST API, a batch operation, the CLI and MCP.

  python -m tests.broker.plans [WORD...]

`server/console/web/test/plans.mjs` compares the console with the CLI. The engine's tests cover each type of warning.
"""

import json
import sys
from collections.abc import Callable
from typing import Any

from tests.harness import Api, Broker, Suite, add_user, eventually, expect, same

suite = Suite("plans")
DAY_MS = 86_400_000
START_MS = 4_000_000_000_000
FLAGS = ["--mcp", "--controlled-clock"]
MCP_HEADERS = {"content-type": "application/json", "accept": "application/json, text/event-stream"}
# An entry point returns the warnings of its dry run. With `True` it then runs the operation.
EntryPoint = Callable[[str, bool], list[Any]]


def task(name: str) -> str:
    return f'<serviceTask id="{name}"><extensionElements><zeebe:taskDefinition type="{name}"/></extensionElements></serviceTask>'


def flows(*ids: str) -> str:
    return "".join(f'<sequenceFlow id="{a}-{b}" sourceRef="{a}" targetRef="{b}"/>' for a, b in zip(ids, ids[1:]))


def boundary(name: str, owner: str, definition: str) -> str:
    event = f'<boundaryEvent id="{name}" attachedToRef="{owner}"><outgoing>{name}-{name}_end</outgoing>{definition}</boundaryEvent>'
    return f'{event}<endEvent id="{name}_end"/>{flows(name, f"{name}_end")}'


def timer(name: str, owner: str, days: int) -> str:
    return boundary(name, owner, f"<timerEventDefinition><timeDuration>P{days}D</timeDuration></timerEventDefinition>")


def deploy(api: Api, process: str, body: str, declarations: str = "", topic: str | None = None) -> str:
    xml = f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="d" targetNamespace="t"
      xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">{declarations}<process id="{process}" isExecutable="true">
      <startEvent id="start"/>{body}</process></definitions>"""
    key: str = api.deploy({"p.bpmn": xml}, topic=topic)["deployments"][0]["processDefinition"]["processDefinitionKey"]
    return key


def state(broker: Broker, key: str) -> Any:
    """The definition, the active elements with what they wait for, and the variables. Keys are left out."""
    found = broker.get(f"/query/instance/{key}")
    fields = ("type", "elementId", "dueDate", "messageName", "signalName", "jobType")
    elements = [(it["elementId"], sorted(str([wait.get(name) for name in fields]) for wait in it["waitsFor"])) for it in found["elements"]]
    return found["version"], sorted(elements), sorted((it["name"], str(it["value"])) for it in found["variables"])


def tool(api: Api, name: str, arguments: object) -> Any:
    message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": name, "arguments": arguments}}
    result = json.loads(api.request("POST", "/mcp/cluster", json.dumps(message), MCP_HEADERS).text)["result"]
    expect(not result["isError"], result)
    return result.get("structuredContent")


def entry_points(broker: Broker, route: str, body: dict[str, Any], batch_body: dict[str, Any], words: list[object]) -> list[EntryPoint]:
    def rest(key: str, runs: bool) -> list[Any]:
        plan = broker.post(f"process-instances/{key}/{route}/plan", body, 200)
        if runs:
            broker.post(f"process-instances/{key}/{route}", body, 204)
        return list(plan["warnings"])

    def batch(key: str, runs: bool) -> list[Any]:
        request = batch_body | {"filter": {"processInstanceKey": key}, "planOnly": True}
        created = broker.post(f"process-instances/{route}", request, 200)
        same((created["dryRun"]["checkedItemsCount"], created["dryRun"]["rejectedItemsCount"]), (1, 0))
        path = f"batch-operations/{created['batchOperationKey']}"
        broker.post(f"{path}/{'resumption' if runs else 'cancellation'}", {}, 204)
        eventually("the batch operation", lambda: not runs or broker.get(path)["operationsCompletedCount"] == 1)
        return list(created["dryRun"]["warnings"])

    def cli(key: str, runs: bool) -> list[Any]:
        done = broker.run(words[0], key, *words[1:], "--output", "json", *([] if runs else ["--dry-run"]))
        return list(json.loads(done.stdout)["data"]["warnings"])

    def mcp(key: str, runs: bool) -> list[Any]:
        # The tools keep events by default.
        arguments = {name: value for name, value in body.items() if value != "ELEMENTS_AND_EVENTS"} | {"processInstanceKey": key}
        plan = tool(broker, f"planProcessInstance{route.title()}", arguments)
        if runs:
            tool(broker, f"{words[0]}ProcessInstance", arguments)
        return list(plan["warnings"])

    return [rest, batch, cli, mcp]


def compare(broker: Broker, keys: list[str], points: list[EntryPoint], warnings: list[str]) -> Any:
    """Applies each entry point to one of the instances. Returns their common state."""
    results = []
    for key, point in zip(keys, points, strict=True):
        before = state(broker, key)
        planned = point(key, False)
        same(state(broker, key), before)
        same([f"{it['type']} {it['elementId']}" for it in planned], warnings)
        messages = [it["message"] for it in planned]
        same([it["message"] for it in point(key, True)], messages)
        results.append((state(broker, key), messages))
        expect(results[-1][0] != before, "nothing has changed")
    same(results, [results[0]] * len(points))
    return results[0][0]


def set_day(broker: Broker, day: int) -> None:
    broker.call("PUT", "clock", {"timestamp": START_MS + day * DAY_MS}, 204)


@suite.check("every entry point migrates an instance in the same way")
def migration(broker: Broker) -> None:
    def version(process: str, step: str, signal: str, more: str) -> str:
        key = '<extensionElements><zeebe:subscription correlationKey="=id"/></extensionElements>'
        events = boundary("stop", step, '<messageEventDefinition messageRef="m"/>') + boundary("halt", step, '<signalEventDefinition signalRef="s"/>')
        declarations = f'<message id="m" name="stop">{key}</message><signal id="s" name="{signal}"/>'
        return deploy(broker, process, task(step) + flows("start", step) + timer("deadline", step, 14) + events + more, declarations)

    for day, mode, flags, due_day, warnings in [
        (0, "ELEMENTS_AND_EVENTS", [], 14, ["TIMER_CANCELED reminder", "SUBSCRIPTION_OUTDATED halt"]),
        (3, "ELEMENTS", ["--reset-events"], 19, ["TIMER_RESTARTED deadline", "TIMER_CANCELED reminder", "SUBSCRIPTION_CLOSED halt", "SUBSCRIPTION_OPENED halt"]),
    ]:
        set_day(broker, day)
        version(mode, "review", "old", timer("reminder", "review", 7))
        keys = [broker.create(mode, {"id": "a"}) for _ in range(4)]
        target = version(mode, "assess", "new", "")
        set_day(broker, day + 2)
        body = {"targetProcessDefinitionKey": target, "autoMapping": mode, "mappingInstructions": [{"sourceElementId": "review", "targetElementId": "assess"}]}
        points = entry_points(broker, "migration", body, {"migrationPlan": body}, ["migrate", "--to", target, "--map", "review=assess", *flags])
        found = compare(broker, keys, points, warnings)
        expect(found[0] == 2 and f"'deadline', {START_MS + due_day * DAY_MS}" in str(found), found)


@suite.check("every entry point merges the tokens that leave a multi-instance sub-process")
def modification(broker: Broker) -> None:
    loop = '<extensionElements><zeebe:loopCharacteristics inputCollection="=[1, 2, 3]"/></extensionElements>'
    inside = f'<multiInstanceLoopCharacteristics>{loop}</multiInstanceLoopCharacteristics><startEvent id="s"/>{task("check")}{flows("s", "check")}'
    deploy(broker, "loop", f'<subProcess id="each">{inside}</subProcess>' + task("pay") + timer("late", "pay", 90) + flows("start", "each", "pay"))
    set_day(broker, 6)
    keys = [broker.create("loop") for _ in range(4)]
    move = {"sourceElementInstruction": {"sourceElementId": "check"}, "targetElementId": "pay", "ancestorScopeInstruction": {"ancestorScopeType": "inferred"}}
    batch_body = {"moveInstructions": [{"sourceElementId": source, "targetElementId": "pay"} for source in ("check", "s", "unknown")]}
    points = entry_points(broker, "modification", {"moveInstructions": [move]}, batch_body, ["modify", "--move", "check=pay"])
    found = compare(broker, keys, points, ["SCOPE_TERMINATED each", "TIMER_STARTED late"])
    same([name for name, _ in found[1]], ["loop", "pay"])


@suite.check("a dry run writes nothing, and has the error of the real operation")
def rejections(broker: Broker) -> None:
    deploy(broker, "plain", task("a") + task("b") + flows("start", "a", "b"))
    key = broker.create("plain")
    target = deploy(broker, "plain", task("c") + flows("start", "c"))
    requests = [
        ("migration", {"targetProcessDefinitionKey": target, "autoMapping": "ELEMENTS"}, 409),
        ("migration", {"targetProcessDefinitionKey": target, "mappingInstructions": [{"sourceElementId": "a", "targetElementId": "x"}]}, 400),
        ("modification", {"activateInstructions": [{"elementId": "start"}]}, 400),
    ]
    before = len(list(broker.records(key)))
    plans = [broker.post(f"process-instances/{key}/{route}/plan", body, 200) for route, body, _ in requests]
    words = ["modify", key, "--terminate", "a", "--activate", "b", "--variables", '{"n": 1}', "--dry-run"]
    same(broker.run(*words).stdout.split()[:8], ["TERMINATE", "COUNT", "a", "1", "ACTIVATE", "COUNT", "b", "1"])
    expect("whole process instance" in broker.run("modify", key, "--terminate", "a", "--dry-run").stderr, "no warning")
    broker.fails("'nowhere'", "modify", key, "--move", "a=nowhere", "--dry-run")
    broker.fails("--map a=TARGET", "migrate", key, "--to", target, "--dry-run")
    same((len(list(broker.records(key))), broker.activate("b"), plans[0]["unmappedElementIds"]), (before, [], ["a"]))
    for (route, body, status), plan in zip(requests, plans):
        problem = broker.post(f"process-instances/{key}/{route}", body, status)
        expect(plan["rejection"]["status"] == status and problem["detail"].endswith(plan["rejection"]["detail"]), (plan, problem))
        broker.post(f"process-instances/{int(key) + 100_000}/{route}/plan", body, 404)
    broker.post(f"process-instances/{key}/migration/plan", {"targetProcessDefinitionKey": target}, 400)

    broker.create("plain", processDefinitionVersion=1)
    batch = {"filter": {"processDefinitionId": "plain"}, "migrationPlan": requests[0][1], "planOnly": True}
    found = broker.post("process-instances/migration", batch, 200)["dryRun"]
    same((found["rejectedItemsCount"], [it["itemsCount"] for it in found["rejections"]], found["unmappedElementIds"]), (2, [2], ["a"]))


@suite.check("a dry run needs the permission and the tenant of the real operation, and is not audited")
def permissions(_: Broker) -> None:
    broker = Broker(users={"root": "--role admin", "eye": "--role reader --tenant <default>", "acme": "--role operator --tenant acme"})
    with broker.users_file.open("a") as file:
        file.write('[roles.own]\npermissions = ["process:change@mine"]\n')
    add_user(broker.users_file, "clerk", "--role", "own", "--tenant", "<default>")
    with broker:
        broker.run("topic", "create", "billing", "--tenant", "acme")
        body = task("a") + flows("start", "a")
        mine, other, billed = deploy(broker, "mine", body), deploy(broker, "other", body), deploy(broker, "mine", body, topic="billing")
        own, foreign, of_tenant = broker.create("mine"), broker.create("other"), broker.create("mine", topic="billing")
        for user, key, target, migration_status, modification_status in [
            ("eye", own, mine, 403, 403),
            ("clerk", own, mine, 200, 200),
            ("clerk", own, other, 403, 200),
            ("clerk", foreign, mine, 403, 403),
            ("acme", own, mine, 404, 404),
            ("acme", of_tenant, mine, 404, 200),
            ("acme", of_tenant, billed, 200, 200),
        ]:
            client, path = broker.client(user), f"process-instances/{key}"
            client.post(f"{path}/migration/plan", {"targetProcessDefinitionKey": target, "autoMapping": "ELEMENTS"}, migration_status)
            client.post(f"{path}/modification/plan", {"terminateInstructions": [{"elementId": "a"}]}, modification_status)
        broker.client("clerk").post(f"process-instances/{own}/migration", {"targetProcessDefinitionKey": mine, "autoMapping": "ELEMENTS"}, 204)
        same([it["operationType"] for it in broker.find("audit-logs", actorId="clerk")], ["MIGRATE"])


def main() -> int:
    with Broker(partitions=1, flags=FLAGS) as broker:
        return suite.main(broker)


if __name__ == "__main__":
    sys.exit(main())
