#!/usr/bin/env python3
"""The history of a broker: searches find what was just answered, also after kill -9, and bad ones name their field.

  history.py [--io auto|uring|portable]
"""
import argparse
import json
import pathlib
import shutil
import time
import urllib.error
import urllib.request

from common import ROOT, Broker

ORDER = ROOT / "samples" / "order.bpmn"
WAIT = ROOT / "tests" / "processes" / "message_wait.bpmn"
COUNT = 300
COUNT_LATE = 1_000


def ask(broker, path, body):
    """Status and JSON of a search."""
    request = urllib.request.Request(f"http://{broker.http}/v2/{path}", json.dumps(body).encode(),
                                     {"content-type": "application/json"})
    try:
        with urllib.request.urlopen(request, timeout=60) as answer:
            return answer.status, json.loads(answer.read())
    except urllib.error.HTTPError as error:
        return error.code, json.loads(error.read())


def all_of(broker, path, search, size=77):
    """Everything that matches, page after page."""
    items, page = [], {"limit": size}
    while True:
        status, answer = ask(broker, path, dict(search, page=page))
        assert status == 200, answer
        if not answer["items"]:
            return items
        items += answer["items"]
        page = {"limit": size, "after": answer["page"]["endCursor"]}


def create(broker, number):
    variables = json.dumps({"orderId": f"A-{number}", "total": number})
    answer = broker.run("create", "order", "--variables", variables, "--json")
    return str(json.loads(answer.stdout)["processInstanceKey"])


def check(broker):
    broker.run("deploy", str(ORDER))
    keys = []
    for number in range(COUNT):
        keys.append(create(broker, number))
        if number % 50 == 0:
            # The answer was given, so a search has to know it.
            search = {"filter": {"variables": [{"name": "orderId", "value": json.dumps(f"A-{number}")}]}}
            status, answer = ask(broker, "process-instances/search", search)
            found = [item["processInstanceKey"] for item in answer["items"]]
            assert status == 200 and found == keys[-1:], answer
        if number == COUNT // 2:
            broker.kill()
            broker.start()
    sort = {"sort": [{"field": "startDate", "order": "DESC"}]}
    found = [item["processInstanceKey"] for item in all_of(broker, "process-instances/search", sort)]
    assert len(found) == COUNT and set(found) == set(keys), f"{len(found)} of {COUNT} were found"
    for key in keys[:10]:
        broker.run("cancel", key)
    status, answer = ask(broker, "process-instances/search", {"filter": {"state": "TERMINATED"}})
    assert answer["page"]["totalItems"] == 10, answer["page"]
    broker.kill()
    broker.start()
    status, answer = ask(broker, "process-instances/search", {"filter": {"state": "ACTIVE"}})
    assert answer["page"]["totalItems"] == COUNT - 10, answer["page"]
    status, answer = ask(broker, "incidents/search", {"filter": {"colour": "red"}})
    assert status == 400 and "filter.colour" in answer["detail"], answer
    labels = {"tags": ["vip", "north"], "businessId": "A-17"}
    status, made = ask(broker, "process-instances", dict(labels, processDefinitionId="order"))
    assert status == 200 and made["businessId"] == "A-17", made
    for wanted, count in ((labels, 1), ({"tags": ["vip"]}, 1), ({"tags": ["vip", "south"]}, 0)):
        status, answer = ask(broker, "process-instances/search", {"filter": wanted})
        assert (status, len(answer["items"])) == (200, count), (wanted, answer)
        assert all(item["tags"] == labels["tags"] for item in answer["items"]), answer
    sinks = json.loads(broker.run("sinks", "--json").stdout)["sinks"]
    assert all(sink["state"] == "running" and sink["skippedRecords"] == 0 for sink in sinks), sinks


# What is compared of a history that began late: entities, and what the state does not know.
RUNNING = {
    "process-instances": {"state": "ACTIVE"}, "element-instances": {"state": "ACTIVE"}, "variables": {},
    "incidents": {"state": "ACTIVE"}, "jobs": {"state": {"$in": ["CREATED", "FAILED"]}}, "process-definitions": {},
    "message-subscriptions": {"messageSubscriptionState": "CREATED"},
}
UNKNOWN = {"startDate", "creationTime", "lastUpdateTime", "lastUpdatedDate", "deadline"}


def what_runs(broker):
    """All entities that run, without what only the log knows."""
    found = {}
    for entity, wanted in RUNNING.items():
        items = all_of(broker, f"{entity}/search", {"filter": wanted}, 1_000)
        found[entity] = [{name: value for name, value in item.items() if name not in UNKNOWN} for item in items]
    counts = ask(broker, "process-definitions/statistics/process-instances", {})[1]["items"]
    return dict(found, counts=counts)


def check_late(broker):
    """A history that is switched on when the log no longer has everything equals one that has seen it all."""
    broker.run("deploy", str(ORDER), str(WAIT))
    text = "x" * 4_000
    for number in range(COUNT_LATE):
        process = "message_wait" if number % 10 == 0 else "order"
        variables = {"orderId": f"A-{number}", "total": number, "text": text, "order": f"k-{number}"}
        status, answer = ask(broker, "process-instances", {"processDefinitionId": process, "variables": variables})
        assert status == 200, answer
    status, answer = ask(broker, "jobs/activation", {"type": "ship", "timeout": 60_000, "maxJobsToActivate": 20})
    for job in answer["jobs"]:
        request = urllib.request.Request(f"http://{broker.http}/v2/jobs/{job['jobKey']}/failure",
                                         b'{"retries": 0, "errorMessage": "no credit"}',
                                         {"content-type": "application/json"})
        urllib.request.urlopen(request, timeout=60).close()
    until = time.monotonic() + 60
    while json.loads(broker.page(1, 0)[0])["position"] == 1:
        assert time.monotonic() < until, "the log still has everything: the test needs more instances"
        time.sleep(0.1)
    seen = what_runs(broker)
    assert len(seen["process-instances"]) == COUNT_LATE and len(seen["incidents"]) == len(answer["jobs"]) > 0
    broker.stop()
    shutil.rmtree(broker.data_dir / "history")
    broker.start()
    until, page = time.monotonic() + 60, {"incompletePartitions": [1]}
    while "incompletePartitions" in page:
        assert time.monotonic() < until, f"what runs is not filled in: {page}"
        page = ask(broker, "process-instances/search", {})[1]["page"]
    filled = what_runs(broker)
    for name, expected in seen.items():
        differs = [(one, other) for one, other in zip(expected, filled[name]) if one != other]
        assert filled[name] == expected, f"{name}: {len(filled[name])} of {len(expected)}, {differs[:1]}"
    # It goes on from there.
    status, answer = ask(broker, "process-instances/search", {"filter": {"hasIncident": False}, "page": {"limit": 1}})
    key = answer["items"][0]["processInstanceKey"]
    broker.run("cancel", key)
    status, answer = ask(broker, "process-instances/search", {"filter": {"state": "ACTIVE"}})
    assert answer["page"]["totalItems"] == COUNT_LATE - 1, answer["page"]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--io", default="auto")
    arguments = parser.parse_args()
    with Broker(io=arguments.io, flags=["--history", "full"]) as broker:
        check(broker)
        assert (pathlib.Path(broker.data_dir) / "history").is_dir()
    with Broker(io=arguments.io, flags=["--history", "off"]) as broker:
        status, answer = ask(broker, "process-instances/search", {})
        assert status == 403 and "--history" in answer["detail"], answer
    flags = ["--history", "full", "--snapshot-log-bytes", str(1 << 20), "--log-retention-bytes", "0"]
    with Broker(io=arguments.io, partitions=1, flags=flags) as broker:
        check_late(broker)
    print("history: 3 passed, 0 failed, 0 skipped")


if __name__ == "__main__":
    main()
