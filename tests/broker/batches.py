"""Batch operations: 2,000 incidents of three causes are resolved by one, 6,000 instances are cancelled by another, and the
broker is killed in the midst of both.

  python -m tests.broker.batches [--io auto|uring|portable] [--count 2000] [--many 6000]
"""

import argparse
import collections
import concurrent.futures
import sys

from tests.harness import Broker, Events, Suite, eventually, expect, same

PROCESS = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="d" targetNamespace="t"
 xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="work" isExecutable="true"><startEvent id="start"/>
 <sequenceFlow id="f" sourceRef="start" targetRef="task"/><serviceTask id="task"><extensionElements>
 <zeebe:taskDefinition type="work"/></extensionElements></serviceTask></process></definitions>"""
CAUSES = ["card {} was declined", "no stock for 'item {}'", "timeout after {} ms"]
PATTERNS = ["card * was declined", "no stock for *", "timeout after * ms"]
suite = Suite("batches")


def create(broker, count):
    client = broker.client(keep_alive=True)
    return [client.create("work") for _ in range(count)]


def fail_jobs(broker, count):
    for number, job in enumerate(broker.wait_for_jobs("work", count)):
        broker.post(f"jobs/{job['jobKey']}/failure", {"retries": 0, "errorMessage": CAUSES[number % 3].format(1000 + number)})


def operation(broker, key):
    return broker.get(f"batch-operations/{key}")


def wait_for_end(broker, key):
    eventually("the end of the batch operation", lambda: operation(broker, key)["state"] in ("COMPLETED", "CANCELED"), seconds=240)
    return operation(broker, key)


@suite.check("a plan tells what it would do, and a killed broker repeats and forgets nothing")
def incidents(broker, count):
    instances = create(broker, count)
    fail_jobs(broker, count)
    # A batch operation omits what the history does not have yet.
    broker.search_page("incidents", {})
    plan = broker.post("process-instances/incident-resolution", {"filter": {"processDefinitionId": "work"}, "planOnly": True})
    key, plan = plan["batchOperationKey"], plan["plan"]
    groups = {group["errorMessagePattern"]: group["itemsCount"] for group in plan["groups"]}
    expect(plan["itemsCount"] == count and set(groups) == set(PATTERNS), plan["groups"])
    expect(max(groups.values()) - min(groups.values()) <= 1, groups)
    expect(operation(broker, key)["state"] == "CREATED", "a plan begins by itself")
    # Nothing joins a plan, and what changes meanwhile is left out.
    later = create(broker, 3)
    fail_jobs(broker, 3)
    broker.post(f"process-instances/{instances[0]}/cancellation")
    broker.post(f"batch-operations/{key}/resumption", {"pace": {"itemsPerSecond": count // 3}})
    eventually("some of the work", lambda: operation(broker, key)["operationsCompletedCount"] > count // 10)
    broker.kill()
    broker.start()
    before = operation(broker, key)["operationsCompletedCount"]
    expect(before < count, "the broker was killed too late")
    done = wait_for_end(broker, key)
    counts = [done[f"operations{what}Count"] for what in ("Total", "Completed", "Failed", "Skipped")]
    expect(counts == [count, count - 1, 0, 1], done)
    skipped = broker.search_page("batch-operation-items", {"filter": {"batchOperationKey": key, "state": "SKIPPED"}})
    expect([item["processInstanceKey"] for item in skipped["items"]] == [instances[0]], skipped)
    expect("meanwhile" in skipped["items"][0]["errorMessage"], skipped)
    resolved, retries = collections.Counter(), collections.Counter()
    for record in broker.records('"EVENT"'):
        kind = record["valueType"], record["intent"]
        resolved[record["key"]] += kind == ("INCIDENT", "RESOLVED")
        retries[record["key"]] += kind == ("JOB", "RETRIES_UPDATED")
    expect(resolved.total() == count and max(resolved.values()) == 1, f"{resolved.total()} resolved")
    expect(retries.total() == count - 1 and max(retries.values()) == 1, f"{retries.total()} got retries")
    still = broker.search("incidents", state="ACTIVE")
    expect(sorted(item["processInstanceKey"] for item in still) == sorted(later), still)
    return f"{before} of {count} were done at the kill"


@suite.check("verbs preview, act and control")
def verbs(broker, _count):
    some = ["--filter", "processDefinitionId=work"]
    shown = broker.run("retry", *some, "--dry-run").stdout
    expect("card * was declined" in shown and "JOB_NO_RETRIES" in shown, shown)
    asked = broker.run("cancel", *some, check=False)
    expect(asked.returncode == 1 and "--yes" in asked.stderr, asked.stderr)
    expect(len(broker.search("incidents", state="ACTIVE")) == 3, "a preview has acted")
    begun = broker.json("cancel", *some, "--yes", "--rate", "50")
    key = begun["batchOperationKey"]
    broker.run("batch", "suspend", key)
    rest = operation(broker, key)
    expect(rest["state"] == "SUSPENDED", rest)
    expect(key in broker.run("batch", "list").stdout, "it is not listed")
    again = broker.run("batch", "suspend", key, check=False)
    expect("SUSPENDED" in again.stderr, again.stderr)
    broker.run("batch", "resume", key, "--rate", "100000")
    expect(wait_for_end(broker, key)["operationsFailedCount"] == 0, broker.run("batch", "show", key).stdout)
    same(broker.search("process-instances", state="ACTIVE"), [])
    expect("COMPLETED" in broker.run("batch", "show", key).stdout, "its end is not shown")


@suite.check("thousands of instances are cancelled once each, through a suspension and two kills")
def many(broker, _count, count):
    before = Events(broker).update().terminated
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        made = pool.map(lambda part: create(broker, len(range(part, count, 8))), range(8))
        instances = {key for keys in made for key in keys}
    expect(len(instances) == count, f"{len(instances)} of {count} were created")
    broker.search_page("process-instances", {})
    begun = broker.post("process-instances/cancellation",
                        {"filter": {"processDefinitionId": "work"}, "pace": {"itemsPerSecond": count // 8}})
    key = begun["batchOperationKey"]

    def done():
        return operation(broker, key)["operationsCompletedCount"]

    eventually("some of the work", lambda: done() > count // 10)
    broker.post(f"batch-operations/{key}/suspension")
    # A sweep may be under way when the suspension is answered.
    rested = eventually("a rest", lambda: (one := done()) == done() and one)
    broker.kill()
    broker.start()
    again = operation(broker, key)
    expect((again["state"], again["operationsCompletedCount"]) == ("SUSPENDED", rested), again)
    expect(again["operationsTotalCount"] == count and rested < count, again)
    broker.post(f"batch-operations/{key}/resumption")
    eventually("more of the work", lambda: done() > rested + count // 10)
    broker.kill()
    broker.start()
    killed = done()
    expect(killed < count, "the broker was killed too late")
    ended = wait_for_end(broker, key)
    counts = [ended[f"operations{what}Count"] for what in ("Total", "Completed", "Failed", "Skipped")]
    expect(counts == [count, count, 0, 0], ended)
    terminated = Events(broker).update().terminated - before
    expect({str(instance) for instance in terminated} == instances, f"{len(terminated)} of {count} were cancelled")
    expect(max(terminated.values()) == 1, "some were cancelled again")
    items = broker.search("batch-operation-items", batchOperationKey=key)
    expect({item["itemKey"] for item in items} == instances and len(items) == count, f"{len(items)} items")
    expect({item["state"] for item in items} == {"COMPLETED"}, collections.Counter(item["state"] for item in items))
    same(broker.search("process-instances", state="ACTIVE"), [])
    return f"suspended at {rested}, killed at {killed} of {count}"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--io", default="auto")
    parser.add_argument("--count", type=int, default=2000)
    parser.add_argument("--many", type=int, default=6000)
    options = parser.parse_args()
    with Broker(io=options.io) as broker:
        broker.deploy({"work.bpmn": PROCESS})
        for title, function in suite.checks:
            more = [options.many] if function is many else []
            suite.one(title, function, broker, options.count, *more)
    return suite.tally()


if __name__ == "__main__":
    sys.exit(main())
