import { readdir } from "node:fs/promises";
import { join } from "node:path";

import type { CamundaClient } from "@camunda8/orchestration-cluster-api";
import { z } from "zod";

const MODELS = join(import.meta.dirname, "../../models");
const IBAN = /^[A-Z]{2}[0-9]{2}[A-Z0-9]{11,30}$/;

export async function deployModels(client: CamundaClient): Promise<void> {
  const names = (await readdir(MODELS)).filter((name) => name.startsWith("expense"));
  await client.deployResourcesFromFiles(names.map((name) => join(MODELS, name)));
}

/** Starts the job workers for the service tasks of the expense process. */
export function startWorkers(client: CamundaClient): void {
  client.createJobWorker({
    jobType: "reimburse",
    jobTimeoutMs: 30_000,
    inputSchema: z.object({ amount: z.number(), iban: z.string() }),
    validateSchemas: true,
    jobHandler: (job) => {
      const { amount, iban } = job.variables;
      if (!IBAN.test(iban)) {
        // A retry would fail again. With no retries left, the broker raises an incident.
        return job.fail({ errorMessage: `Invalid IBAN: ${iban}`, retries: 0 });
      }
      // A job can be delivered more than once. A stable ID lets the bank detect duplicates.
      const paymentId = `PAY-${job.processInstanceKey}`;
      console.log(`Paid ${amount} EUR to ${iban}`);
      return job.complete({ paymentId });
    },
  });

  client.createJobWorker({
    jobType: "notify",
    jobTimeoutMs: 30_000,
    inputSchema: z.object({ recipient: z.string(), message: z.string() }),
    validateSchemas: true,
    jobHandler: (job) => {
      console.log(`Message to ${job.variables.recipient}: ${job.variables.message}`);
      return job.complete();
    },
  });
}
