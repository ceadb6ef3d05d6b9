"""Fixtures for the process tests."""

import os
import subprocess
import sys
from collections.abc import Iterator

import pytest
from camunda_orchestration_sdk import CamundaClient
from tidemill import Broker

import workers


@pytest.fixture(scope="session", autouse=True)
def running_workers(tidemill_session: Broker) -> Iterator[None]:
    environment = os.environ | tidemill_session.client_settings
    with subprocess.Popen([sys.executable, workers.__file__], env=environment) as process:
        yield
        process.terminate()


@pytest.fixture
def client(tidemill: Broker) -> Iterator[CamundaClient]:
    with CamundaClient(configuration=tidemill.client_settings) as client:
        client.deploy_resources_from_files([*workers.MODELS.glob("expense*")])
        yield client
