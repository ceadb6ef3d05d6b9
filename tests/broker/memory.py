"""The memory budget of a real broker, measured by the kernel.

  python -m tests.broker.memory [WORD...]

WORDs select checks by title.
"""

import contextlib
import json
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from tests.harness import Broker, Suite, eventually, expect, expect_refused, retry
from tests.harness.rpc import Client, protocol

BUDGET_MIB = 128
FLAGS = ["--memory", f"{BUDGET_MIB}M"]
# The broker applies this backpressure until it has spilled or freed enough.
MEMORY_FULL = {"RESOURCE_EXHAUSTED": "the memory for"}
TASK = '<serviceTask id="it"><extensionElements><z:taskDefinition type="work"/></extensionElements></serviceTask>'
CALL_FOR_EACH = """<callActivity id="it"><extensionElements><z:calledElement processId="task"/></extensionElements>
    <multiInstanceLoopCharacteristics><extensionElements><z:loopCharacteristics inputCollection="=items"/>
    </extensionElements></multiInstanceLoopCharacteristics></callActivity>"""

suite = Suite("memory")


def deploy(client, name, element):
    """Deploys a process with one element after its start event. Returns the key of the definition."""
    text = f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
        xmlns:z="http://camunda.org/schema/zeebe/1.0" id="d" targetNamespace="t">
      <process id="{name}" isExecutable="true"><startEvent id="start"/>{element}
        <sequenceFlow id="flow" sourceRef="start" targetRef="it"/></process></definitions>"""
    return client.deploy_text(f"{name}.bpmn", text).deployments[0].process.processDefinitionKey


def delete(client, key):
    client.call("DeleteResource", protocol.DeleteResourceRequest(resourceKey=key))


def expect_peak_within_budget(broker):
    """The budget does not cover the pages of the program file, which are many in a development build."""
    peak = (broker.resident_bytes("VmHWM") - broker.resident_bytes("RssFile")) >> 20
    expect(peak <= 1.25 * BUDGET_MIB, f"the broker took {peak} MiB of a budget of {BUDGET_MIB}")
    return f"peak {peak} MiB"


@suite.check("an instance that outgrows the budget is paused, also after a restart, and can be cancelled")
def large_instance():
    with Broker(partitions=1, flags=FLAGS) as broker, Client(broker.grpc) as client:
        deploy(client, "task", TASK)
        deploy(client, "fan", CALL_FOR_EACH)
        key = client.create("fan", items=list(range(5000)), text="x" * 500_000)

        def incidents():
            return json.dumps(broker.get("/query/incidents")).count("--memory")

        eventually("the incident", incidents)
        client.cancel(retry(MEMORY_FULL, client.create, "task"))
        before = expect_peak_within_budget(broker)
        broker.kill()
        broker.start()
        with Client(broker.grpc) as client:
            client.cancel(retry(MEMORY_FULL, client.create, "task"))
            expect(incidents() == 1, "one incident pauses it")
            client.cancel(key)
            eventually("the end of the instance", lambda: not broker.is_active(key))
        return f"{before}, then {expect_peak_within_budget(broker)}"


@suite.check("ten paused and spilled instances are cancelled at once within the budget")
def cancellations():
    with Broker(partitions=1, flags=FLAGS) as broker, Client(broker.grpc) as client:
        deploy(client, "task", TASK)
        deploy(client, "fan", CALL_FOR_EACH)
        keys = []

        def create():
            return client.create("fan", items=list(range(5000)), text="x" * 500_000)

        for _ in range(16):
            keys.append(retry(MEMORY_FULL, create))
            eventually("its incident", lambda: broker.request("GET", "/query/incidents").text.count("--memory") == len(keys))
        # Each instance is paused at an eighth of the budget, and a part of them stays in memory.
        eventually("spilled rows", lambda: broker.metric("tidemill_cold_bytes") > BUDGET_MIB << 20)
        before = expect_peak_within_budget(broker)

        with ThreadPoolExecutor(len(keys)) as threads:
            list(threads.map(client.cancel, keys))
        eventually("their end", lambda: not any(map(broker.is_active, keys)), seconds=180)
        return f"{before}, then {expect_peak_within_budget(broker)}"


@suite.check("a deletion of history removes the instance's values from the spill files")
def erasure():
    with Broker(partitions=1, flags=[*FLAGS, "--snapshot-log-bytes", "4MiB"]) as broker, Client(broker.grpc) as client:
        deploy(client, "task", TASK)

        def is_spilled():
            contents = []
            for path in broker.data_dir.glob("**/*.rows"):
                with contextlib.suppress(FileNotFoundError):
                    contents.append(b"ERASED" * 8 in path.read_bytes())
            return any(contents)

        def fill():
            return [retry(MEMORY_FULL, client.create, "task", text=os.urandom(50_000).hex()) for _ in range(100)]

        kept, key = fill(), client.create("task", secret="ERASED" * 100)
        eventually("the spilling", lambda: fill() and is_spilled())
        client.cancel(key)
        broker.search_page("process-instances", {"filter": {"processInstanceKey": str(key)}})
        time.sleep(1)
        expect(is_spilled(), "the files were compacted without a deletion")
        broker.call("POST", f"process-instances/{key}/deletion")
        # The retained snapshots refer to the old files until the log has grown.
        eventually("the erasure", lambda: fill() and not is_spilled(), seconds=60)
        expect(broker.is_active(kept[0]), "an instance is lost")


@suite.check("an expression that is refused for its memory takes about its limit, and the memory is freed")
def refused_expression():
    with Broker(partitions=1, flags=FLAGS) as broker, Client(broker.grpc) as client:
        deploy(client, "task", TASK)
        before, anonymous_before = broker.resident_bytes(), broker.resident_bytes("RssAnon")

        def evaluate():
            """Returns how much more anonymous memory the broker has afterwards than at the start."""
            expression = {"expression": "=count(for x in 1..1000000 return {a: x})"}
            expect_refused("INVALID_ARGUMENT", "64 MiB of memory", broker.post, "expression/evaluation", expression)
            # The broker returns free memory to the kernel only while it uses more than half of its budget.
            eventually("free memory", lambda: broker.resident_bytes("RssAnon") <= (BUDGET_MIB << 20) // 2)
            return broker.resident_bytes("RssAnon") - anonymous_before

        evaluate()
        growth = (broker.resident_bytes("VmHWM") - before) >> 20
        expect(growth <= 1.25 * 64, f"the evaluation took {growth} MiB")
        # A leak of a tenth of the limit in each evaluation would add up to more than half of the budget.
        for _ in range(9):
            evaluate()
        # Free memory stays resident only if a release interrupts the deallocation, and the next evaluation reuses it.
        eventually("an evaluation that retains less than 20 MiB", lambda: evaluate() < 20 << 20)
        retry(MEMORY_FULL, client.create, "task")
        return f"{growth} MiB"


@suite.check("deployments are refused at the budget, and their deletion frees the memory")
def deployments():
    with Broker(flags=FLAGS) as broker, Client(broker.grpc) as client:

        def deploy_large(number):
            return deploy(client, "large", f'<task id="it"><documentation>{number:<1000000}.</documentation></task>')

        deploy(client, "task", TASK)
        keys = []
        expect_refused("RESOURCE_EXHAUSTED", "memory", lambda: [keys.append(deploy_large(it)) for it in range(BUDGET_MIB)])
        expect(len(keys) >= 10, f"only {len(keys)} deployments fit")
        full = broker.resident_bytes()
        for key in keys:
            delete(client, key)
        eventually("free memory", lambda: broker.resident_bytes() < full - len(keys) * 1_000_000)
        retry(MEMORY_FULL, deploy_large, 0)
        retry(MEMORY_FULL, client.create, "task")
        return f"{len(keys)} deployments, {expect_peak_within_budget(broker)}"


if __name__ == "__main__":
    sys.exit(suite.main())
