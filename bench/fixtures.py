#!/usr/bin/env python3
"""Times the pytest fixture: its start, 100 isolated tests of the sample order, and eight such test processes at once.

    target/tools/example-python/bin/python bench/fixtures.py

It needs pytest and Camunda's Python client, which `./test install/example-python` installs there.
"""
import argparse
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[1]
ROUNDS = 5
START = """
import time, tidemill
start = time.monotonic()
with tidemill.Broker() as broker:
    broker.purge()
    print(time.monotonic() - start)
"""
TESTS = f"""
import pytest
from camunda_orchestration_sdk import CamundaClient, models

@pytest.fixture(scope="session")
def client(tidemill_session):
    with CamundaClient(configuration=tidemill_session.client_settings) as client:
        yield client

@pytest.mark.parametrize("number", range(100))
def test_order(tidemill, client, number):
    client.deploy_resources_from_files([{str(ROOT / "samples" / "order.bpmn")!r}])
    order = dict(processDefinitionId="order", variables=dict(orderId=number, total=1250))
    client.create_process_instance(data=models.ProcessCreationById.from_dict(order))
    for job_type in ("check-credit", "ship"):
        (job,) = client.activate_jobs(data=models.JobActivationRequest(type_=job_type, timeout=10_000, max_jobs_to_activate=2)).jobs
        client.complete_job(job.job_key, data=models.JobCompletionRequest())
    assert [it.state for it in client.search_process_instances().items] == ["COMPLETED"]
"""


def run_tests(directory: str, count: int) -> float:
    """The time until all of `count` test processes have exited."""
    command = [sys.executable, "-m", "pytest", "-q", "-p", "tidemill.pytest_plugin", "-p", "no:cacheprovider"]
    start = time.monotonic()
    for process in [subprocess.Popen(command, cwd=directory, stdout=subprocess.PIPE, text=True) for _ in range(count)]:
        output = process.communicate()[0]
        if "100 passed" not in output:
            sys.exit(output[-4000:])
    return time.monotonic() - start


def report(name: str, seconds: list[float]) -> None:
    print(f"| {name} | {statistics.median(seconds):.2f} | {max(seconds):.2f} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tidemill", type=pathlib.Path, default=ROOT / "target/release/tidemill", help="the binary")
    os.environ.update(TIDEMILL_BINARY=str(parser.parse_args().tidemill.resolve()), PYTHONPATH=str(ROOT / "packaging/fixtures/python"))
    print("| Measurement | Median (s) | Maximum (s) |\n|---|---|---|")
    report("Start, until the first command has succeeded", [float(subprocess.check_output([sys.executable, "-c", START])) for _ in range(20)])
    with tempfile.TemporaryDirectory(prefix="tidemill-fixtures-") as directory:
        pathlib.Path(directory, "test_orders.py").write_text(TESTS, encoding="utf-8")
        report("100 tests", [run_tests(directory, 1) for _ in range(ROUNDS)])
        report("8 processes with 100 tests each", [run_tests(directory, 8)])


if __name__ == "__main__":
    main()
