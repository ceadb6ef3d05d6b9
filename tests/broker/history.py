"""The history of a broker: searches find what was just answered, also after kill -9, and bad ones name their field.

  python -m tests.broker.history [--io auto|uring|portable]
"""

import argparse
import json
import pathlib
import shutil

from tests.harness import ORDER, PROCESSES, Broker, eventually

WAIT = PROCESSES / "message_wait.bpmn"
COUNT = 300
COUNT_LATE = 1_000


def check(broker):
    broker.run("deploy", ORDER)
    keys = []
    for number in range(COUNT):
        keys.append(broker.create("order", {"orderId": f"A-{number}", "total": number}))
        if number % 50 == 0:
            # The answer was given, so a search has to know it.
            search = {"filter": {"variables": [{"name": "orderId", "value": json.dumps(f"A-{number}")}]}}
            answer = broker.search_page("process-instances", search)
            found = [item["processInstanceKey"] for item in answer["items"]]
            assert found == keys[-1:], answer
        if number == COUNT // 2:
            broker.kill()
            broker.start()
    sort = [{"field": "startDate", "order": "DESC"}]
    found = [item["processInstanceKey"] for item in broker.search("process-instances", sort=sort, page_size=77)]
    assert len(found) == COUNT and set(found) == set(keys), f"{len(found)} of {COUNT} were found"
    for key in keys[:10]:
        broker.run("cancel", key)
    answer = broker.search_page("process-instances", {"filter": {"state": "TERMINATED"}})
    assert answer["page"]["totalItems"] == 10, answer["page"]
    broker.kill()
    broker.start()
    answer = broker.search_page("process-instances", {"filter": {"state": "ACTIVE"}})
    assert answer["page"]["totalItems"] == COUNT - 10, answer["page"]
    status, answer = broker.request("POST", "incidents/search", {"filter": {"colour": "red"}})
    assert status == 400 and "filter.colour" in answer["detail"], answer
    labels = {"tags": ["vip", "north"], "businessId": "A-17"}
    status, made = broker.request("POST", "process-instances", dict(labels, processDefinitionId="order", tags=labels["tags"] * 6))
    assert status == 200 and made["businessId"] == "A-17", made
    for wanted, count in ((labels, 1), ({"tags": ["vip"]}, 1), ({"tags": ["vip", "south"]}, 0)):
        answer = broker.search_page("process-instances", {"filter": wanted})
        assert len(answer["items"]) == count, (wanted, answer)
        assert all(item["tags"] == labels["tags"] for item in answer["items"]), answer
    sinks = broker.json("sinks")["items"]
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
        items = broker.search(entity, **wanted)
        found[entity] = [{name: value for name, value in item.items() if name not in UNKNOWN} for item in items]
    counts = broker.post("process-definitions/statistics/process-instances", {})["items"]
    return dict(found, counts=counts)


def check_late(broker):
    """A history that is switched on when the log no longer has everything equals one that has seen it all."""
    broker.run("deploy", ORDER, WAIT)
    text = "x" * 4_000
    for number in range(COUNT_LATE):
        process = "message_wait" if number % 10 == 0 else "order"
        variables = {"orderId": f"A-{number}", "total": number, "text": text, "order": f"k-{number}"}
        broker.create(process, variables)
    jobs = broker.activate("ship", 20)
    for job in jobs:
        broker.post(f"jobs/{job['jobKey']}/failure", {"retries": 0, "errorMessage": "no credit"})

    def is_compacted():
        # An idle broker takes no further snapshot. These messages only extend the log.
        for _ in range(100):
            broker.post("messages/publication", {"name": "filler", "timeToLive": 0, "variables": {"text": text}})
        return next(broker.records())["position"] > 1

    eventually("the compaction of the log", is_compacted)
    seen = what_runs(broker)
    assert len(seen["process-instances"]) == COUNT_LATE and len(seen["incidents"]) == len(jobs) > 0
    broker.stop()
    shutil.rmtree(broker.data_dir / "history")
    broker.start()
    filled = what_runs(broker)
    for name, expected in seen.items():
        differs = [(one, other) for one, other in zip(expected, filled[name]) if one != other]
        assert filled[name] == expected, f"{name}: {len(filled[name])} of {len(expected)}, {differs[:1]}"
    # It goes on from there.
    answer = broker.search_page("process-instances", {"filter": {"hasIncident": False}, "page": {"limit": 1}})
    key = answer["items"][0]["processInstanceKey"]
    broker.run("cancel", key)
    answer = broker.search_page("process-instances", {"filter": {"state": "ACTIVE"}})
    assert answer["page"]["totalItems"] == COUNT_LATE - 1, answer["page"]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--io", default="auto")
    arguments = parser.parse_args()
    with Broker(io=arguments.io) as broker:
        check(broker)
        assert (pathlib.Path(broker.data_dir) / "history").is_dir()
    with Broker(io=arguments.io, flags=["--history", "off"]) as broker:
        status, answer = broker.request("POST", "process-instances/search", {})
        assert status == 403 and "--history" in answer["detail"], answer
    # The log must be compacted, so that the history cannot be rebuilt from it.
    flags = ["--snapshot-log-bytes", 1 << 20, "--log-retention-bytes", 0]
    with Broker(io=arguments.io, partitions=1, flags=flags, standalone=True) as broker:
        check_late(broker)
    print("history: 3 passed, 0 failed, 0 skipped")


if __name__ == "__main__":
    main()
