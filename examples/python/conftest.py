"""Fixtures for the process tests."""

import subprocess
import sys
from collections.abc import Iterator

import pytest
from camunda_orchestration_sdk import CamundaClient

import workers


@pytest.fixture(scope="session", autouse=True)
def running_workers() -> Iterator[None]:
    with subprocess.Popen([sys.executable, workers.__file__]) as process:
        yield
        process.terminate()


@pytest.fixture
def client() -> Iterator[CamundaClient]:
    with CamundaClient() as client:
        client.deploy_resources_from_files([*workers.MODELS.glob("expense*")])
        yield client
        client.reset_clock()
