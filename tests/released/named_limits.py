"""Opens data with a named limit, used quota, a limit per host, an invalid key, the idempotency key of a signal and the submission of
a job, in a snapshot and in the log.

`--record` replaces the archive.
"""

import json
import sys

from tests.broker.job_policies import model
from tests.broker.rest_connector import JOB_TYPE
from tests.broker.rest_connector import model as connector_model
from tests.broker.submissions import body
from tests.harness import Broker, Suite, contains, same
from tests.released.policies import FLAGS
from tests.released.released import pack, unpack

ARCHIVE, PARTS, YEARS_MS = "0.5-named-limits", ("snapshot", "log"), 4_000_000_000_000
suite = Suite("released")


def broadcast(broker, key, text, status=200):
    return broker.post("signals/broadcast", {"signalName": "s", "variables": {"text": text}}, status, headers={"Idempotency-Key": key})


def record():
    with Broker(flags=FLAGS) as broker:
        broker.call("PUT", "connector-limits", {"hostConcurrency": 2})
        for part in PARTS:
            broker.deploy(model(part, part) | {"call.bpmn": connector_model("rest", {"url": f"https://{part}.example"})})
            broker.call("PUT", f"job-limits/{part}", {"concurrency": 3, "rate": "1/7d", "burst": 9, "hosts": f"{part}.example"})
            broker.call("PUT", f"job-policies/{part}", {"limit": part, "key": "=customer", "keyConcurrency": 1})
            for customer in ["a", "a", []]:
                broker.create(part, {"customer": customer})
            broker.wait_for_jobs(part, timeout=YEARS_MS)
            broker.create("rest")
            broker.wait_for_jobs(JOB_TYPE, timeout=YEARS_MS)
            broker.deploy(model("form", "form"))
            broker.create("form", {"order": {"id": 7}})
            broker.post(f"jobs/{broker.wait_for_jobs('form')[0]['jobKey']}/submission", body({"order.n": 1}, {"order.id": 7}))
            broadcast(broker, part, "sent")
            if part == "snapshot":
                broker.stop()
                broker.start()
        broker.kill()
        pack(ARCHIVE, broker.directory)


@suite.check("named limits, their permits and invalid keys continue")
def continues():
    broker = Broker(flags=FLAGS)
    unpack(ARCHIVE, broker.directory)
    with broker:
        same([it["jobs"] for it in broker.get("job-limits")["items"]], [{"active": 2, "waiting": 2}] * 2)
        same([it["jobs"].get("invalidKeys") for it in broker.get("job-policies")["items"]], [None, 1, 1])
        for part in PARTS:
            for customer in "bc":
                broker.create(part, {"customer": customer})
            broker.wait_for_jobs(part)
            same(broker.activate(part, requestTimeout=300), [])
            contains(broadcast(broker, part, "other", 400)["detail"], "different request")
        same([json.loads(it["value"]) for it in broker.search("variables", name="order")], [{"id": 7, "n": 1}] * 2)


if __name__ == "__main__":
    sys.exit(record() if sys.argv[1:] == ["--record"] else suite.main())
