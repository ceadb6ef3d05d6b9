"""Searches over several brokers: each of them answers for all, and names what nobody can answer for."""

import os

from tests.harness import ORDER, eventually, same

from .absences import end_of, first_of

COUNT = 60


def all_pages(broker, search, size=17):
    """The keys of all matches in order, and the response for the first page."""
    items = broker.search("process-instances", sort=search.get("sort"), page_size=size, **search.get("filter", {}))
    return [item["processInstanceKey"] for item in items], broker.search_page("process-instances", search)


def searches(cluster, _):
    """Whoever is asked finds what any broker has just answered; one broker less is told, or made good by others."""
    cluster.brokers[0].run("deploy", ORDER)
    keys = []
    for number in range(COUNT):
        writer, reader = cluster.brokers[number % 3], cluster.brokers[(number + 1) % 3]
        keys.append(writer.create("order", {"total": number}))
        if number % 5 == 0:
            found = reader.search("process-instances", variables=[{"name": "total", "value": str(number)}])
            same([item["processInstanceKey"] for item in found], keys[-1:])
            status, answer = reader.request("GET", f"process-instances/{keys[-1]}")
            assert status == 200 and answer["state"] == "ACTIVE", answer
            status, answer = reader.request("GET", f"process-instances/{keys[-1]}/records?valueType=VARIABLE")
            assert status == 200 and answer["items"][0]["value"]["value"] == str(number), answer
    partitions = {int(key) >> 51 for key in keys}
    assert len(partitions) == cluster.partitions, f"all instances are on {partitions}"
    newest_first = {"sort": [{"field": "startDate", "order": "DESC"}]}
    seen = [all_pages(broker, newest_first)[0] for broker in cluster.brokers]
    assert len(seen[0]) == COUNT and set(seen[0]) == set(keys), f"{len(seen[0])} of {COUNT}"
    assert seen[0] == seen[1] == seen[2], "brokers disagree"
    status, answer = cluster.brokers[1].request("POST", "process-definitions/statistics/process-instances", {})
    assert answer["items"][0]["activeInstancesWithoutIncidentCount"] == COUNT, answer

    gone, asked = cluster.brokers[2], cluster.brokers[0]
    led = {partition for partition, node in cluster.wait_for_leaders().items() if node == gone.node}
    gone.kill()
    if cluster.replicas > 1:
        cluster.wait_for_leaders(brokers=cluster.brokers[:2])
        found, answer = all_pages(asked, newest_first)
        assert set(found) == set(keys) and "missingPartitions" not in answer["page"], answer["page"]
        return f"{COUNT} instances"

    def reports_missing():
        response = asked.post("process-instances/search", newest_first)
        return set(response["page"].get("missingPartitions", [])) == led and response

    answer = eventually(f"a report that the partitions {led} are missing", reports_missing)
    left = {key for key in keys if int(key) >> 51 not in led}
    assert {item["processInstanceKey"] for item in answer["items"]} == left, answer["page"]
    (lost, *_) = set(keys) - left
    status, answer = asked.request("GET", f"process-instances/{lost}")
    assert status == 503, answer
    return f"{COUNT} instances"


def behind(cluster, _):
    """A broker that got a snapshot instead of the log copies the history, including what has ended meanwhile."""
    away, asked = cluster.brokers[2], cluster.brokers[0]
    asked.run("deploy", ORDER)
    ended = [asked.create("order", {"total": number}) for number in range(5)]
    away.kill()
    cluster.wait_for_leaders(brokers=cluster.brokers[:2])
    for key in ended:
        asked.run("cancel", key)
    canceled = max(end_of(broker, 1) for broker in cluster.others(away))
    keys = set()

    def is_compacted():
        keys.update(asked.create("order", {"text": os.urandom(8_000).hex()}) for _ in range(300))
        return all(first_of(broker, 1) > canceled for broker in cluster.others(away))

    eventually("the compaction of the log", is_compacted)
    away.start()
    eventually("the copy of the history", lambda: away.log_lines("copying the history from"))
    # What it leads it answers itself.
    cluster.wait_for_leaders()
    asked.post(f"/cluster/transfer?partition=1&to={away.node}")
    assert cluster.wait_for_leaders()[1] == away.node, "it does not lead"
    found, answer = all_pages(away, {"filter": {"state": "ACTIVE"}}, 500)
    assert set(found) == keys and len(found) == len(keys), f"{len(found)} of {len(keys)}: {answer['page']}"
    found, answer = all_pages(away, {"filter": {"state": "TERMINATED"}})
    assert found == ended and answer["page"]["completeSince"] is None, f"{found}: {answer['page']}"
    return f"{len(keys)} instances"
