"""Signals, messages, timers, completion conditions, cancellation and compensation give the same result at every size.

  python -m tests.broker.sizes [--sizes 10,1000] [WORD...]

Each size gets a new broker with default settings. The results are counted from the jobs that a worker receives. The broker's CPU
time for each size is printed.
"""

import argparse
import json
import sys
from concurrent.futures import ThreadPoolExecutor

from tests.harness import Broker, Suite, eventually, expect_refused, retry, same
from tests.harness.errors import BACKPRESSURE
from tests.harness.models import definitions
from tests.harness.rpc import Client, protocol
from tests.released.running import flows, task

suite = Suite("sizes")
HOUR_MS = 3_600_000
DECLARATIONS = "".join(f'<signal id="{name}" name="{name}"/>' for name in "ab") + (
    '<message id="paid" name="paid"><extensionElements><zeebe:subscription correlationKey="=i"/></extensionElements></message>'
)


def items(inside="", more=""):
    return (
        '<multiInstanceLoopCharacteristics><extensionElements><zeebe:loopCharacteristics inputElement="i" '
        f'inputCollection="=for i in 1..size return i" {more}/></extensionElements>{inside}</multiInstanceLoopCharacteristics>'
    )


def catch(name, definition):
    return f'<intermediateCatchEvent id="{name}">{definition}</intermediateCatchEvent>'


def signal(name):
    return f'<signalEventDefinition signalRef="{name}"/>'


def hours(count):
    return f"<timerEventDefinition><timeDuration>PT{count}H</timeDuration></timerEventDefinition>"


def boundary(activity, definition, target):
    event = f'<boundaryEvent id="event" attachedToRef="{activity}"><outgoing>event_{target}</outgoing>{definition}</boundaryEvent>'
    return event + task(target) + flows("event", target)


def scope(each, *inside):
    return f'<subProcess id="e">{each}<startEvent id="begin"/>{"".join(inside)}</subProcess>'


def bookings():
    """Items that the job `undo` compensates, and the throw event `back`."""
    event = '<boundaryEvent id="booked" attachedToRef="book"><compensateEventDefinition/></boundaryEvent>'
    handler = task("undo").replace(">", ' isForCompensation="true">', 1)
    link = '<association id="link" associationDirection="One" sourceRef="booked" targetRef="undo"/>'
    throw = '<intermediateThrowEvent id="back"><compensateEventDefinition/></intermediateThrowEvent>'
    return scope(items(), '<task id="book"/>', event, handler, flows("begin", "book"), link) + throw


class Run:
    def __init__(self, broker, client, size):
        self.broker, self.client, self.size = broker, client, size

    def deploy(self, *parts):
        self.client.deploy_text("p.bpmn", definitions("p", "".join(parts), after=DECLARATIONS))

    def for_each(self, function, values):
        with ThreadPoolExecutor(32) as pool:
            return list(pool.map(lambda value: retry(BACKPRESSURE, function, value), values))

    def create_all(self):
        self.for_each(lambda i: self.client.create("p", i=i), range(1, self.size + 1))

    def broadcast(self, name):
        retry(BACKPRESSURE, self.client.call, "BroadcastSignal", protocol.BroadcastSignalRequest(signalName=name))

    def jobs(self, job_type, count):
        """Waits for exactly this many jobs."""
        found = []

        def has_all():
            while jobs := retry(BACKPRESSURE, self.client.activate, job_type, 1000, timeout_ms=24 * HOUR_MS):
                found.extend(jobs)
            return len(found) >= count

        eventually(lambda: f"{count} jobs '{job_type}', but there are {len(found)}", has_all, seconds=60 + self.size / 100)
        same(len(found), count)
        return found

    def expect_each(self, job_type):
        jobs = self.jobs(job_type, self.size)
        same(sorted(json.loads(job.variables)["i"] for job in jobs), list(range(1, self.size + 1)))
        return jobs


def signals(run):
    """Each broadcast moves every instance past one event, and a recall wins against later completions."""
    events = catch("e", signal("a")) + catch("second", signal("a")) + catch("third", signal("b"))
    run.deploy(events, task("charge"), task("ship"), flows("e", "second", "third", "charge", "ship"), boundary("charge", signal("b"), "stop"))
    run.create_all()
    for name in "abab":
        run.broadcast(name)
    last = max(run.expect_each("charge"), key=lambda job: job.key)
    run.broadcast("b")
    expect_refused("NOT_FOUND", "", retry, BACKPRESSURE, run.client.complete, last)
    run.expect_each("stop")
    run.jobs("ship", 0)


def messages(run):
    """Each item gets its own message, whether that is published before or after its subscription."""
    run.deploy(scope(items(), '<receiveTask id="wait" messageRef="paid"/>', task("ship"), flows("begin", "wait", "ship")))
    for first in (1, 2):
        run.for_each(lambda i: run.client.publish("paid", str(i), HOUR_MS), range(first, run.size + 1, 2))
        if first == 1:
            run.client.create("p", size=run.size)
    run.expect_each("ship")


def timers(run):
    """After an outage, the timers of all items fire before the later deadline around them."""
    run.deploy(scope(items(), catch("pause", hours(1)), flows("begin", "pause")), task("done"), flows("e", "done"), boundary("e", hours(2), "late"))
    key = run.client.create("p", size=run.size)
    retry(BACKPRESSURE, run.client.call, "SetVariables", protocol.SetVariablesRequest(elementInstanceKey=key, variables="{}"))
    run.broker.post("/actuator/clock/add", {"offsetMilli": 3 * HOUR_MS})
    run.jobs("done", 1)
    run.jobs("late", 0)


def deadlines(run):
    """The payments of all called instances are earlier than the deadline of their caller, which reaches them after both."""
    run.client.deploy_text("q.bpmn", definitions("q", '<receiveTask id="e" messageRef="paid"/>', after=DECLARATIONS))
    called = '<extensionElements><zeebe:calledElement processId="q" propagateAllChildVariables="false"/></extensionElements>'
    overdue = '<timerEventDefinition><timeDate>=now() - duration("PT1H")</timeDate></timerEventDefinition>'
    run.deploy(f'<callActivity id="e">{called}{items()}</callActivity>', task("done"), flows("e", "done"), boundary("e", overdue, "late"))
    run.for_each(lambda i: run.client.publish("paid", str(i), 24 * HOUR_MS), range(1, run.size + 1))
    run.broker.post("/actuator/clock/add", {"offsetMilli": 3 * HOUR_MS})
    run.client.create("p", size=run.size)
    run.jobs("done", 1)
    run.jobs("late", 0)


def conditions(run):
    """The even items complete by themselves, and are the quorum."""
    quorum = "<completionCondition>=numberOfCompletedInstances >= numberOfInstances / 2</completionCondition>"
    choice = (
        '<exclusiveGateway id="known" default="known_ask"/><endEvent id="hit"/><sequenceFlow id="even" sourceRef="known" targetRef="hit">'
        "<conditionExpression>=even(i)</conditionExpression></sequenceFlow>"
    )
    each = items(quorum, 'outputCollection="votes" outputElement="=i"')
    run.deploy(scope(each, choice, task("ask"), flows("begin", "known", "ask")), task("done"), flows("e", "done"))
    run.client.create("p", size=run.size)
    same(json.loads(run.jobs("done", 1)[0].variables)["votes"], [None if i % 2 else i for i in range(1, run.size + 1)])
    run.jobs("ask", 0)


def cancellation(run):
    """No job can be completed after the response to the cancellation."""
    run.deploy(task("e", inside=items()))
    key = run.client.create("p", size=run.size)
    last = run.expect_each("e")[-1]
    run.client.cancel(key)
    expect_refused("NOT_FOUND", "", retry, BACKPRESSURE, run.client.complete, last)
    same(run.broker.is_active(key), False)


def compensation(run):
    """Each item is undone once, and the process continues after the last."""
    run.deploy(bookings(), task("done"), flows("e", "back", "done"))
    run.client.create("p", size=run.size)
    first, *others = run.expect_each("undo")
    run.for_each(run.client.complete, others)
    run.jobs("done", 0)
    run.client.complete(first)
    run.jobs("done", 1)


def measure(scenario, size):
    flags = ["--controlled-clock"] if scenario in (timers, deadlines) else []
    with Broker(partitions=None, flags=flags) as broker, Client(broker.grpc) as client:
        before = broker.cpu_seconds()
        scenario(Run(broker, client, size))
        same(broker.search("incidents"), [])
        print(f"{scenario.__name__}, {size}: {broker.cpu_seconds() - before:.2f} s of CPU time")


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--sizes", default="10,1000,4000")
    parser.add_argument("words", nargs="*")
    options = parser.parse_args()
    for scenario in (signals, messages, timers, deadlines, conditions, cancellation, compensation):
        for size in options.sizes.split(",") if scenario.__name__ in (options.words or [scenario.__name__]) else []:
            suite.one(f"{scenario.__name__} with {size}", measure, scenario, int(size))
    sys.exit(suite.tally())
