// Actions on many instances at once. The broker does them: it freezes the set, keeps the pace, and knows how it went.

import { signal } from "@preact/signals";

import { type Call, type Json, ask } from "./api";
import { type Named, withNames } from "./names";
import type { Unmapped, Warning } from "./plan";

export type BatchState = "CREATED" | "ACTIVE" | "SUSPENDED" | "COMPLETED" | "CANCELED";

export interface Batch {
  batchOperationKey: string;
  batchOperationType: string;
  state: BatchState;
  startDate: string | null;
  endDate: string | null;
  actorId: string | null;
  operationsTotalCount: number;
  operationsFailedCount: number;
  operationsCompletedCount: number;
  /** Items that had changed before their turn. */
  operationsSkippedCount: number;
  /** The first items are being tried; the others wait. */
  isTrying: boolean;
  /** Why the broker has suspended it. */
  suspensionReason: string | null;
}

export interface BatchItem {
  itemKey: string;
  processInstanceKey: string;
  state: "ACTIVE" | "COMPLETED" | "CANCELED" | "FAILED" | "SKIPPED";
  errorMessage: string | null;
}

/** What a batch would do. */
export interface Plan {
  itemsCount: number;
  groups: (Named & {
    itemsCount: number;
    processDefinitionId: string;
    processDefinitionKey: string;
    elementId: string | null;
    errorMessagePattern: string | null;
  })[];
  /** Items that are in none of the groups, because there were too many groups. */
  otherItemsCount: number;
  examples: { itemKey: string; processInstanceKey: string }[];
}

/** The dry runs of a sample of the instances in a migration. */
export interface DryRun extends Unmapped {
  checkedItemsCount: number;
  rejectedItemsCount: number;
  rejections: { message: string; itemsCount: number }[];
  warnings: Warning[];
}

/** How fast, and how many first. */
export interface Pace {
  itemsPerSecond?: number;
  canaryItems?: number;
  /** How long incidents may take to come back. */
  watchSeconds?: number;
}

export type Body = { [name: string]: Json };

export const isOver = ({ state }: Batch) => state === "COMPLETED" || state === "CANCELED";
export const passed = (batch: Batch) =>
  batch.operationsCompletedCount + batch.operationsFailedCount + batch.operationsSkippedCount;

/** The last part of the route of a batch operation. */
export type BatchKind = "incident-resolution" | "cancellation" | "migration" | "modification" | "deletion" | "suspension" | "resumption";

export const batchCall = (what: BatchKind, body: Body): Call => ({ method: "POST", path: `process-instances/${what}`, body });

export const changeCall = (key: string, change: "suspension" | "resumption" | "cancellation", body?: Body): Call => ({
  method: "POST", path: `batch-operations/${key}/${change}`, body,
});

/** Has the broker find what an action is about. Nothing is done before it is resumed. */
export async function planned(call: Call): Promise<{ key: string; plan: Plan; dryRun?: DryRun }> {
  const body = { ...(call.body as Body), planOnly: true };
  const { batchOperationKey: key, plan, dryRun } = await ask<{ batchOperationKey: string; plan: Plan; dryRun?: DryRun }>({ ...call, body });
  return { key, dryRun, plan: { ...plan, groups: await withNames(plan.groups) } };
}

/** The batch whose progress is shown on every page. */
export const watched = signal("");
