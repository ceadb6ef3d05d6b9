"""Shared pieces of the pyzeebe suite: the gateway's address, the test processes, one event loop per test."""

import asyncio
import base64
import os
import pathlib
import time
import uuid

import grpc
import pytest
from pyzeebe import ZeebeClient, create_insecure_channel, create_secure_channel
from pyzeebe.errors import ZeebeBackPressureError
from pyzeebe.grpc_internals.zeebe_adapter import ZeebeAdapter
from pyzeebe.proto.gateway_pb2_grpc import GatewayStub

GATEWAY = os.environ.get("TIDEMILL_GATEWAY", "127.0.0.1:26500")
PROCESSES = pathlib.Path(__file__).resolve().parents[2] / "processes"
LIMIT_SECONDS = 240


def connect():
    """A channel; with TLS and a basic login where the broker wants them."""
    if "TIDEMILL_CA" not in os.environ:
        return create_insecure_channel(GATEWAY)
    trusted = grpc.ssl_channel_credentials(pathlib.Path(os.environ["TIDEMILL_CA"]).read_bytes())
    login = f"{os.environ['TIDEMILL_USER']}:{os.environ['TIDEMILL_PASSWORD']}"
    header = ("authorization", f"Basic {base64.b64encode(login.encode()).decode()}")
    with_login = grpc.metadata_call_credentials(lambda _, tell: tell([header], None))
    return create_secure_channel(GATEWAY, None, grpc.composite_channel_credentials(trusted, with_login))


def process_file(name):
    return PROCESSES / f"{name}.bpmn"


class Session:
    """A client, its adapter for single job calls, and the raw stub (unmodified pyzeebe) on one channel."""

    def __init__(self, channel):
        self.client = ZeebeClient(channel)
        self.adapter = ZeebeAdapter(channel)
        self.stub = GatewayStub(channel)
        self.channel = channel
        self.type = f"python-{uuid.uuid4()}"

    async def deploy(self, *names):
        return await self.client.deploy_resource(*[process_file(name) for name in names])

    async def start(self, process, **variables):
        return await self.client.run_process(process, {"type": self.type, **variables})

    async def jobs(self, count=1, timeout_ms=600000, wait_ms=60000, fetch=()):
        """Polls until `count` jobs of this test's type came."""
        found = []
        while len(found) < count:
            batch = [
                job
                async for job in self.adapter.activate_jobs(
                    self.type, "python", timeout_ms, count - len(found), list(fetch), wait_ms
                )
            ]
            found += batch
            if not batch:
                break
        return found

    async def job(self, **options):
        jobs = await self.jobs(1, **options)
        assert len(jobs) == 1, f"no job of type {self.type} came"
        return jobs[0]


def is_backpressure(error):
    if isinstance(error, grpc.aio.AioRpcError):
        return error.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
    return isinstance(error, ZeebeBackPressureError)


@pytest.fixture
def run():
    """Runs `async def case(session)` in its own event loop. After backpressure, which clients must retry, it starts over."""

    async def guarded(case):
        channel = connect()
        try:
            await asyncio.wait_for(case(Session(channel)), LIMIT_SECONDS)
        finally:
            await channel.close()

    def runner(case):
        for _ in range(5):
            try:
                return asyncio.run(guarded(case))
            except Exception as error:
                if not is_backpressure(error):
                    raise
            time.sleep(1)
        return asyncio.run(guarded(case))

    return runner
