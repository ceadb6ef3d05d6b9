"""Batch operations over several brokers, one of which is killed in the midst."""
import concurrent.futures
import time

from common import PATIENCE_SECONDS, ROOT
from searches import ask

ORDER = ROOT / "samples" / "order.bpmn"
COUNT = 2_500
PER_SECOND = 500


def done(broker, path, body=None):
    """The answer to a request that has to succeed."""
    status, answer = ask(broker, path, body)
    assert status == 200, answer
    return answer


def create(brokers):
    """Keys of so many instances, begun at all brokers."""
    def one(number):
        return done(brokers[number % len(brokers)], "process-instances",
                    {"processDefinitionId": "order"})["processInstanceKey"]

    with concurrent.futures.ThreadPoolExecutor(8) as threads:
        return set(threads.map(one, range(COUNT)))


def cancellations(cluster, _):
    """Each instance is cancelled once, although the broker that leads some of them is killed before their turn."""
    cluster.brokers[0].run("deploy", ORDER)
    keys = create(cluster.brokers)
    gone, left = cluster.brokers[2], cluster.brokers[:2]
    request = {"filter": {"processDefinitionId": "order"}, "pace": {"itemsPerSecond": PER_SECOND}}
    key = done(left[0], "process-instances/cancellation", request)["batchOperationKey"]
    until, before = time.monotonic() + PATIENCE_SECONDS, 0
    while before < COUNT // 10:
        assert time.monotonic() < until, "it does not begin"
        time.sleep(0.05)
        before = done(left[0], f"batch-operations/{key}")["operationsCompletedCount"]
    gone.kill()
    assert before < COUNT, "the broker was killed too late"
    cluster.until_led(brokers=left)
    until, status, answer = time.monotonic() + PATIENCE_SECONDS, 0, {}
    while status != 200 or answer["state"] != "COMPLETED":
        assert time.monotonic() < until, f"{status} {answer}"
        time.sleep(0.2)
        status, answer = ask(left[1], f"batch-operations/{key}")
    counts = [answer[f"operations{what}Count"] for what in ("Total", "Completed", "Failed", "Skipped")]
    assert counts == [COUNT, COUNT, 0, 0], answer
    found, page, until = set(), {"limit": 1_000}, time.monotonic() + PATIENCE_SECONDS
    while True:
        ended = done(left[0], "process-instances/search", {"filter": {"state": "TERMINATED"}, "page": page})
        if ended["page"].get("incompletePartitions"):
            # A history that lags behind its log says so.
            assert time.monotonic() < until, ended["page"]
            continue
        if not ended["items"]:
            break
        found |= {item["processInstanceKey"] for item in ended["items"]}
        page = {"limit": 1_000, "after": ended["page"]["endCursor"]}
    assert found == keys, f"{len(found)} of {len(keys)} have ended"
    return f"{before} of {COUNT} were done at the kill"
