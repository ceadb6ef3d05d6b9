"""Opens data of release 0.4 with job policies, lent permits, retry counts and idempotency keys, in a snapshot and in the log.
`--record BINARY` replaces the archive."""

import json
import sys
import tarfile
from pathlib import Path

from tests.broker.idempotency import create
from tests.broker.job_policies import events, model
from tests.harness import Broker, Suite, same
from tests.released.released import HERE, unpack

YEARS_SECONDS = 4_000_000_000
ARCHIVE, FLAGS = "0.4-policies", ["--idempotency-seconds", YEARS_SECONDS]
PARTS = ("snapshot", "log")
suite = Suite("released")


def requests(broker: Broker, part: str) -> list[object]:
    keyed = [create(broker, f"k{number}", process=part, variables={"customer": customer}) for number, customer in enumerate("aaabbc")]
    return [*keyed, broker.create(part, {"customer": "a"}, businessId="A-17"), create(broker, part, process="empty", awaitCompletion=True)]


def record(binary: str) -> None:
    empty = '<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="t">'
    empty += '<process id="empty" isExecutable="true"><startEvent id="start"/></process></definitions>'
    with Broker(binary=Path(binary).resolve(), flags=FLAGS) as broker:
        expected = {}
        for part in PARTS:
            broker.deploy(model(part, part, {"idempotentBusinessId": "true"}) | {"empty.bpmn": empty})
            policy = {"concurrency": 2, "rate": "50/s", "key": "=customer", "keyConcurrency": 1, "retryBackoff": "5ms", "retryJitter": 0}
            broker.call("PUT", f"job-policies/{part}", policy)
            responses = requests(broker, part)
            for _ in range(7):
                [job] = broker.wait_for_jobs(part)
                broker.post(f"jobs/{job['jobKey']}/failure", {"retries": 4})
            jobs = broker.wait_for_jobs(part, 2, timeout=YEARS_SECONDS * 1000)
            expected[part] = {"responses": responses, "jobs": [job["jobKey"] for job in jobs]}
            if part == "snapshot":
                broker.stop()
                broker.start()
        expected["failures"] = [str(it["key"]) for it in events(broker, "JOB", "FAILED")]
        (broker.directory / "expected.json").write_text(json.dumps(expected))
        broker.kill()
        with tarfile.open(HERE / f"{ARCHIVE}.tar.xz", "w:xz") as archive:
            for name in ("data", "expected.json"):
                archive.add(broker.directory / name, name)


@suite.check("the job policies, permits and idempotency keys of 0.4 continue")
def continues() -> None:
    broker = Broker(flags=FLAGS)
    unpack(ARCHIVE, broker.directory)
    expected = json.loads((broker.directory / "expected.json").read_text())
    with broker:
        for part in PARTS:
            same(requests(broker, part), expected[part]["responses"])
            same(broker.activate(part, requestTimeout=300), [])
            first, second = expected[part]["jobs"]
            broker.post(f"jobs/{first}/failure", {"retries": 3})
            backoffs = [it["value"]["retryBackoff"] for it in events(broker, "JOB", "FAILED") if str(it["key"]) == first]
            same(backoffs[-1], 5 * 2 ** expected["failures"].count(first))
            broker.post(f"jobs/{second}/completion")
            broker.run("worker", part, "--jobs", 6)
        same(broker.search("process-instances", state="ACTIVE"), [])


if __name__ == "__main__":
    sys.exit(record(*sys.argv[2:]) if sys.argv[1:2] == ["--record"] else suite.main())
