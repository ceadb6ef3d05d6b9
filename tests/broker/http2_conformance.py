"""Runs h2spec, the HTTP/2 conformance suite, against the gRPC port of a broker.

Needs `./test install/h2spec`.
"""

import pathlib
import subprocess
import sys
import tempfile
from xml.etree import ElementTree

from tests.harness import TARGET, Broker, Suite, expect, require

PROGRAM = TARGET / "tools" / "h2spec" / "bin" / "h2spec"
CASE_COUNT = 146
# Cases that h2spec fails or skips although the server is right, by section and title.
EXPECTED_FAILURES = {}
EARLY_RESPONSE = "DATA Frame (length:0, flags:0x01, stream_id:1)"

suite = Suite("http2 conformance")


def h2spec(broker):
    """Maps the section and title of each case to its failure, or to None if it passed."""
    host, port = broker.grpc.split(":")
    with tempfile.TemporaryDirectory(prefix="tidemill-h2spec-") as directory:
        report = pathlib.Path(directory) / "report.xml"
        command = [PROGRAM, "--strict", "--timeout", "5", "-h", host, "-p", port, "-j", report]
        done = subprocess.run(command, capture_output=True, text=True)
        expect(report.exists(), done.stdout[-2000:] + done.stderr)
        return {
            (case.get("package"), case.get("classname")): next((f"{it.tag}: {it.text}" for it in case), None)
            for case in ElementTree.parse(report).iter("testcase")
        }


@suite.check("h2spec fails only the expected cases")
def conformance():
    require(str(PROGRAM))
    with Broker(partitions=1) as broker:
        results = h2spec(broker)
        expect(len(results) == CASE_COUNT, f"h2spec ran {len(results)} cases")
        # The broker may complete its response before h2spec has sent the invalid frame. It must refuse it in one of two runs.
        early = [case for case, failure in results.items() if failure and failure.rstrip().endswith(EARLY_RESPONSE)]
        if early:
            results |= {case: failure for case, failure in h2spec(broker).items() if case in early}
        failures = {case: failure for case, failure in results.items() if failure and case not in EXPECTED_FAILURES}
        expect(not failures, "\n".join(f"{case}: {failure}" for case, failure in failures.items()))
        expect(broker.is_running(), f"the broker exited:\n{broker.log()}")
    return f"{sum(failure is None for failure in results.values())} of {CASE_COUNT} passed"


if __name__ == "__main__":
    sys.exit(suite.main())
