// Actions on many instances at once. The broker does them: it freezes the set, keeps the pace, and knows how it went.

import { signal } from "@preact/signals";

import type { Api } from "../api/types";
import { type Call, type Json, ask } from "../api";
import { type Named, withNames } from "../diagram/names";
import { text } from "../text";

export type Batch = Api["BatchOperationResponse"];
export type Progress = Pick<Batch, "batchOperationType" | "state" | "isTrying" | "suspensionReason" | (keyof Batch & `${string}Count`)>;

export type Change = "suspension" | "resumption" | "cancellation";

/** An operation that this tab runs instead of the broker. */
export interface LocalRun extends Progress {
  /** By cause, with the first message of each. */
  failures: Map<string, { message: string; count: number }>;
  change: (change: Change) => void;
}

export type BatchItem = Api["BatchItem"];
export type Plan = Omit<Api["Plan"], "groups"> & { groups: (Api["GroupResponse"] & Named)[] };
export type DryRun = Api["BatchDryRun"];
export type Pace = Api["Pace"];

export type Body = { [name: string]: Json };

export const isOver = ({ state }: Progress) => state === "COMPLETED" || state === "CANCELED";
export const passed = (batch: Progress) =>
  batch.operationsCompletedCount + batch.operationsFailedCount + batch.operationsSkippedCount;

/** The last part of the route of a batch operation. */
export type BatchKind = "incident-resolution" | "cancellation" | "migration" | "modification" | "deletion" | "suspension" | "resumption";

export const batchCall = (what: BatchKind, body: Body): Call => ({ method: "POST", path: `process-instances/${what}`, body });

export const changeCall = (key: string, change: Change, body?: Body): Call => ({
  method: "POST", path: `batch-operations/${key}/${change}`, body,
});

/** An action whose items have been selected. Nothing changes before it is started. */
export interface Prepared {
  plan: Plan;
  dryRun?: DryRun;
  start: (pace: Pace) => void | Promise<void>;
  /** Releases whatever has not been started. */
  discard?: () => void;
}

/** The operations whose progress is shown on every page. */
export const watched = signal<string[]>([]);
export const localRun = signal<LocalRun | undefined>(undefined);

const sum = <T>(items: T[], count: (item: T) => number) => items.reduce((total, item) => total + count(item), 0);

function mergeDryRuns(all: DryRun[]): DryRun {
  const warnings = Map.groupBy(all.flatMap((it) => it.warnings), (it) => `${it.type} ${it.elementId}`);
  return {
    checkedItemsCount: sum(all, (it) => it.checkedItemsCount),
    rejectedItemsCount: sum(all, (it) => it.rejectedItemsCount),
    rejections: all.flatMap((it) => it.rejections),
    warnings: [...warnings.values()].map((same) => ({ ...same[0]!, itemsCount: sum(same, (it) => it.itemsCount) })),
    unmappedElementIds: all.flatMap((it) => it.unmappedElementIds),
    unmappedEventIds: all.flatMap((it) => it.unmappedEventIds),
  };
}

/** Plans one batch operation for each call, and presents them as one. */
export async function prepareBatches(calls: Call[]): Promise<Prepared> {
  const parts: (Api["BatchCreationResponse"] & { plan: Api["Plan"]; isKept?: boolean })[] = [];
  const discard = () => {
    // A plan that cannot be canceled expires.
    for (const part of parts) if (!part.isKept) ask(changeCall(part.batchOperationKey, "cancellation")).catch(() => undefined);
  };
  try {
    for (const call of calls) parts.push(await ask({ ...call, body: { ...(call.body as Body), planOnly: true } }));
    if (parts.some((it) => it.incompletePartitions?.length)) throw new Error(text.batches.lagging);
  } catch (error) {
    discard();
    throw error;
  }
  const started: string[] = [];
  const start = async (pace: Pace) => {
    const used = parts.filter(({ plan }) => plan.itemsCount > 0);
    // A request can take effect although its response is lost, or although the dialog is closed meanwhile.
    used.forEach((part) => (part.isKept = true));
    const itemsPerSecond = pace.itemsPerSecond && Math.max(Math.floor(pace.itemsPerSecond / used.length), 1);
    // After a failure, the next attempt continues with the remaining operations.
    for (const { batchOperationKey: key } of used.slice(started.length)) {
      await ask(changeCall(key, "resumption", { pace: { ...pace, itemsPerSecond } }));
      started.push(key);
      watched.value = [...started];
    }
  };
  const [plans, dryRuns] = [parts.map((it) => it.plan), parts.flatMap((it) => it.dryRun ?? [])];
  const plan = {
    itemsCount: sum(plans, (it) => it.itemsCount),
    groups: await withNames(plans.flatMap((it) => it.groups)),
    otherItemsCount: sum(plans, (it) => it.otherItemsCount),
    examples: plans.flatMap((it) => it.examples),
  };
  return { plan, dryRun: dryRuns.length > 0 ? mergeDryRuns(dryRuns) : undefined, start, discard };
}
