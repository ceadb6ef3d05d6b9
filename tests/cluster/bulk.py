"""Batch operations over several brokers, one of which is killed in the midst."""

import concurrent.futures

from tests.harness import ORDER, eventually

COUNT = 2_500
PER_SECOND = 500


def create(brokers):
    with concurrent.futures.ThreadPoolExecutor(8) as threads:
        return set(threads.map(lambda number: brokers[number % len(brokers)].create("order"), range(COUNT)))


def cancellations(cluster, _):
    """Each instance is cancelled once, although the broker that leads some of them is killed before their turn."""
    cluster.brokers[0].run("deploy", ORDER)
    keys = create(cluster.brokers)
    gone, left = cluster.brokers[2], cluster.brokers[:2]
    request = {"filter": {"processDefinitionId": "order"}, "pace": {"itemsPerSecond": PER_SECOND}}
    path = f"batch-operations/{left[0].post('process-instances/cancellation', request)['batchOperationKey']}"
    before = eventually("progress", lambda: (count := left[0].get(path)["operationsCompletedCount"]) >= COUNT // 10 and count)
    gone.kill()
    assert before < COUNT, "the broker was killed too late"
    cluster.wait_for_leaders(brokers=left)
    answer = eventually("the end of the operation", lambda: (it := left[1].get(path))["state"] == "COMPLETED" and it)
    counts = [answer[f"operations{what}Count"] for what in ("Total", "Completed", "Failed", "Skipped")]
    assert counts == [COUNT, COUNT, 0, 0], answer
    found = {item["processInstanceKey"] for item in left[0].search("process-instances", state="TERMINATED")}
    assert found == keys, f"{len(found)} of {len(keys)} have ended"
    return f"{before} of {COUNT} were done at the kill"
