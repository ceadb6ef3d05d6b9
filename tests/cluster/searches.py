"""Searches over several brokers: each of them answers for all, and names what nobody can answer for."""
import json
import time
import urllib.error
import urllib.request

from common import PATIENCE_SECONDS, ROOT

ORDER = ROOT / "samples" / "order.bpmn"
COUNT = 60


def ask(broker, path, body=None):
    """Status and JSON of a request."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{broker.http}/v2/{path}", data, {"content-type": "application/json"})
    try:
        with urllib.request.urlopen(request, timeout=PATIENCE_SECONDS) as answer:
            return answer.status, json.loads(answer.read())
    except urllib.error.HTTPError as error:
        return error.code, json.loads(error.read())


def whole(broker, path, body):
    """The answer of a search once no history lags behind any more, which takes seconds on a machine that is busy."""
    until = time.monotonic() + PATIENCE_SECONDS
    while True:
        status, answer = ask(broker, path, body)
        if "incompletePartitions" not in answer.get("page", {}) or time.monotonic() > until:
            return status, answer


def create(broker, number):
    status, answer = ask(broker, "process-instances", {"processDefinitionId": "order", "variables": {"total": number}})
    assert status == 200, answer
    return answer["processInstanceKey"]


def all_pages(broker, search, size=17):
    """Keys of all that match, in their order, and the last page."""
    keys, page = [], {"limit": size}
    while True:
        status, answer = ask(broker, "process-instances/search", dict(search, page=page))
        assert status == 200, answer
        if not answer["items"]:
            return keys, answer
        keys += [item["processInstanceKey"] for item in answer["items"]]
        page = {"limit": size, "after": answer["page"]["endCursor"]}


def searches(cluster, _):
    """Whoever is asked finds what any broker has just answered; one broker less is told, or made good by others."""
    cluster.brokers[0].run("deploy", ORDER)
    keys = []
    for number in range(COUNT):
        writer, reader = cluster.brokers[number % 3], cluster.brokers[(number + 1) % 3]
        keys.append(create(writer, number))
        if number % 5 == 0:
            wanted = {"filter": {"variables": [{"name": "total", "value": str(number)}]}}
            status, answer = whole(reader, "process-instances/search", wanted)
            found = [item["processInstanceKey"] for item in answer["items"]]
            assert status == 200 and found == keys[-1:], f"{number} is not found on another broker: {answer}"
            status, answer = ask(reader, f"process-instances/{keys[-1]}")
            assert status == 200 and answer["state"] == "ACTIVE", answer
            status, answer = ask(reader, f"process-instances/{keys[-1]}/records?valueType=VARIABLE")
            assert status == 200 and answer["items"][0]["value"]["value"] == str(number), answer
    partitions = {int(key) >> 51 for key in keys}
    assert len(partitions) == cluster.partitions, f"all instances are on {partitions}"
    newest_first = {"sort": [{"field": "startDate", "order": "DESC"}]}
    seen = [all_pages(broker, newest_first)[0] for broker in cluster.brokers]
    assert len(seen[0]) == COUNT and set(seen[0]) == set(keys), f"{len(seen[0])} of {COUNT}"
    assert seen[0] == seen[1] == seen[2], "brokers disagree"
    status, answer = ask(cluster.brokers[1], "process-definitions/statistics/process-instances", {})
    assert answer["items"][0]["activeInstancesWithoutIncidentCount"] == COUNT, answer

    gone, asked = cluster.brokers[2], cluster.brokers[0]
    led = {partition for partition, node in cluster.until_led().items() if node == gone.node}
    gone.kill()
    if cluster.replicas > 1:
        cluster.until_led(brokers=cluster.brokers[:2])
        found, answer = all_pages(asked, newest_first)
        assert set(found) == set(keys) and "missingPartitions" not in answer["page"], answer["page"]
        return f"{COUNT} instances"
    until = time.monotonic() + PATIENCE_SECONDS
    answer = {"page": {}}
    while set(answer["page"].get("missingPartitions", [])) != led:
        assert time.monotonic() < until, f"{led} are gone: {answer['page']}"
        _, answer = ask(asked, "process-instances/search", newest_first)
    left = {key for key in keys if int(key) >> 51 not in led}
    assert {item["processInstanceKey"] for item in answer["items"]} == left, answer["page"]
    (lost, *_) = set(keys) - left
    status, answer = ask(asked, f"process-instances/{lost}")
    assert status == 503, answer
    return f"{COUNT} instances"


def behind(cluster, _):
    """A broker that got a snapshot instead of the log copies the history, including what has ended meanwhile."""
    away, asked = cluster.brokers[2], cluster.brokers[0]
    asked.run("deploy", ORDER)
    ended = [create(asked, number) for number in range(5)]
    away.kill()
    cluster.until_led(brokers=cluster.brokers[:2])
    for key in ended:
        asked.run("cancel", key)
    text = "x" * 16_000
    keys = set()
    for _ in range(900):
        status, answer = ask(asked, "process-instances", {"processDefinitionId": "order", "variables": {"text": text}})
        assert status == 200, answer
        keys.add(answer["processInstanceKey"])
    away.start()
    until = time.monotonic() + PATIENCE_SECONDS
    while not away.log_lines("copying the history from"):
        assert time.monotonic() < until, f"nothing was copied\n{cluster.logs()}"
        time.sleep(0.1)
    # What it leads it answers itself.
    cluster.until_led()
    urllib.request.urlopen(f"http://{asked.http}/cluster/transfer?partition=1&to={away.node}", b"", timeout=60).close()
    assert cluster.until_led()[1] == away.node, "it does not lead"
    found, answer = all_pages(away, {"filter": {"state": "ACTIVE"}}, 500)
    assert set(found) == keys and len(found) == len(keys), f"{len(found)} of {len(keys)}: {answer['page']}"
    found, answer = all_pages(away, {"filter": {"state": "TERMINATED"}})
    assert found == ended and answer["page"]["completeSince"] is None, f"{found}: {answer['page']}"
    return f"{len(keys)} instances"
