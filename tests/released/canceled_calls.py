"""Opens data with canceled connector calls that still hold their permits, in a snapshot and in the log.

`--record` replaces the archive.
"""

import sys

from tests.broker.rest_connector import JOB_TYPE, model
from tests.harness import Broker, Suite, same
from tests.released.named_limits import PARTS, YEARS_MS
from tests.released.released import pack, unpack

ARCHIVE = "0.5-canceled-calls"
suite = Suite("released")


def call(broker, host):
    broker.deploy({"call.bpmn": model("rest", {"url": f"https://{host}.example"})})
    return broker.create("rest")


def record():
    with Broker() as broker:
        broker.call("PUT", "connector-limits", {"hostConcurrency": 1})
        for part in PARTS:
            key = call(broker, part)
            broker.wait_for_jobs(JOB_TYPE, timeout=YEARS_MS, worker="tidemill-connectors")
            broker.post(f"process-instances/{key}/cancellation")
            if part == "snapshot":
                broker.stop()
                broker.start()
        broker.kill()
        pack(ARCHIVE, broker.directory)


@suite.check("canceled calls count towards the limit of their host after a policy change")
def continues():
    broker = Broker()
    unpack(ARCHIVE, broker.directory)
    with broker:
        broker.call("PUT", f"job-policies/{JOB_TYPE}", {"key": "=1", "keyConcurrency": 9})
        *_, other = (call(broker, host) for host in (*PARTS, "other"))
        same(broker.wait_for_jobs(JOB_TYPE)[0]["processInstanceKey"], str(other))
        same(broker.activate(JOB_TYPE, requestTimeout=300), [])


if __name__ == "__main__":
    sys.exit(record() if sys.argv[1:] == ["--record"] else suite.main())
