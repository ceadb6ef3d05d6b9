// Runs the process on its own broker, with the real workers.

import assert from "node:assert/strict";
import { after, afterEach, beforeEach, test } from "node:test";

import {
  createCamundaClient,
  ElementInstanceKey,
  ProcessDefinitionId,
  type ProcessInstanceKey,
  type UserTaskKey,
} from "@camunda8/orchestration-cluster-api";
import { startBroker } from "tidemill";

import { deployModels, startWorkers } from "../src/workers.ts";

const VALID_IBAN = "DE89370400440532013000";
const HOUR_MS = 3_600_000;
/** Repeats a search until it returns a result. */
const WAIT = { consistency: { waitUpToMs: 60_000, pollIntervalMs: 100 } };

// The broker is purged after each test.
const broker = await startBroker({ afterEach });
const client = createCamundaClient({ config: broker.clientSettings });

startWorkers(client);
beforeEach(() => deployModels(client));
after(() => client.stopAllWorkers());

async function submit(category: string, amount: number, iban = VALID_IBAN): Promise<ProcessInstanceKey> {
  const instance = await client.createProcessInstance({
    processDefinitionId: ProcessDefinitionId.assumeExists("expense"),
    variables: { employee: "E-1042", category, amount, iban },
  });
  return instance.processInstanceKey;
}

async function waitForReview(processInstanceKey: ProcessInstanceKey): Promise<UserTaskKey> {
  const { items } = await client.searchUserTasks({ filter: { processInstanceKey, state: "CREATED" } }, WAIT);
  assert.ok(items[0]);
  return items[0].userTaskKey;
}

/** Waits until the instance reaches an end event, and returns the event's ID. */
async function endEvent(processInstanceKey: ProcessInstanceKey): Promise<string | undefined> {
  const { items } = await client.searchElementInstances({ filter: { processInstanceKey, type: "END_EVENT" } }, WAIT);
  return items[0]?.elementId;
}

test("a small expense is paid without review", async () => {
  const key = await submit("meals", 35);
  assert.equal(await endEvent(key), "reimbursed");
});

test("an approved expense is paid", async () => {
  const key = await submit("travel", 900);
  await client.completeUserTask({ userTaskKey: await waitForReview(key), variables: { approved: true } });
  assert.equal(await endEvent(key), "reimbursed");
});

test("a rejected expense is not paid", async () => {
  const key = await submit("travel", 900);
  await client.completeUserTask({ userTaskKey: await waitForReview(key), variables: { approved: false } });
  assert.equal(await endEvent(key), "rejected");
});

test("managers are reminded after two days", async () => {
  const key = await submit("travel", 900);
  await waitForReview(key);
  await broker.advanceClock(49 * HOUR_MS);
  assert.equal(await endEvent(key), "reminded");
});

test("an invalid IBAN raises an incident that can be resolved", async () => {
  const key = await submit("meals", 35, "DE89");
  const [incident] = (await client.searchIncidents({ filter: { processInstanceKey: key } }, WAIT)).items;
  assert.ok(incident?.jobKey);
  assert.equal(incident.errorMessage, "Invalid IBAN: DE89");

  await client.createElementInstanceVariables({
    elementInstanceKey: ElementInstanceKey.assumeExists(key),
    variables: { iban: VALID_IBAN },
  });
  await client.updateJob({ jobKey: incident.jobKey, changeset: { retries: 1 } });
  await client.resolveIncident({ incidentKey: incident.incidentKey });
  assert.equal(await endEvent(key), "reimbursed");
});
