"""Deploys the expense models and runs the job workers."""

import asyncio
import logging
import re
from pathlib import Path

from camunda_orchestration_sdk import CamundaAsyncClient, ConnectedJobContext, JobFailure, WorkerConfig

MODELS = Path(__file__).resolve().parent.parent / "models"
IBAN = re.compile(r"[A-Z]{2}[0-9]{2}[A-Z0-9]{11,30}")


async def reimburse(job: ConnectedJobContext) -> dict[str, str]:
    amount, iban = job.variables["amount"], job.variables["iban"]
    if not IBAN.fullmatch(iban):
        # A retry would fail again. With no retries left, the broker raises an incident.
        raise JobFailure(f"Invalid IBAN: {iban}", retries=0)
    # A job can be delivered more than once. A stable ID lets the bank detect duplicates.
    payment_id = f"PAY-{job.process_instance_key}"
    print(f"Paid {amount} EUR to {iban}")
    return {"paymentId": payment_id}


async def notify(job: ConnectedJobContext) -> None:
    print(f"Message to {job.variables['recipient']}: {job.variables['message']}")


async def main() -> None:
    async with CamundaAsyncClient(logger=logging.getLogger("camunda")) as client:
        await client.deploy_resources_from_files([*MODELS.glob("expense*")])
        client.create_job_worker(WorkerConfig("reimburse", job_timeout_milliseconds=30_000), reimburse)
        client.create_job_worker(WorkerConfig("notify", job_timeout_milliseconds=30_000), notify)
        print("Waiting for jobs")
        await client.run_workers()


if __name__ == "__main__":
    asyncio.run(main())
