// Retries many incidents for a user whose permissions are limited to some processes.
//
// Such a user cannot create batch operations, so this tab sends the retries, and the broker authorizes each of them.

import { type Filter, type Incident, type Instance, pages, problemOf } from "../api";
import { type Body, type LocalRun, type Pace, type Prepared, isOver, localRun } from "../batch/operations";
import { common } from "./cause";
import { withNames } from "../diagram/names";
import { retry } from "./retry";
import { text } from "../text";

const ITEMS_MAX = 10_000;
/** After so many failed requests in a row, the others would probably fail too. */
const FAILURES_IN_A_ROW_MAX = 10;
const SUSPENDED_POLL_MS = 200;

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

function checkCount(count: number) {
  if (count > ITEMS_MAX) throw new Error(text.batches.tooMany(ITEMS_MAX));
}

/** The items that match both filters. */
async function findAll<T>(what: string, own: Filter, other: Filter = {}): Promise<T[]> {
  const filter = Object.keys(own).some((name) => name in other) ? { ...own, $or: [other] } : { ...own, ...other };
  const found: T[] = [];
  for await (const items of pages<T>(what, { filter })) checkCount(found.push(...items));
  return found;
}

/** The matching instances with incidents and, as in a batch operation, those that they have called. */
async function instanceKeys(filter: Filter): Promise<string[]> {
  const keys = new Set<string>();
  const unfinished = { hasIncident: true, state: { $in: ["ACTIVE", "SUSPENDED"] } };
  let level = await findAll<Instance>("process-instances", filter.processInstanceKey ? unfinished : { ...unfinished, state: "ACTIVE" }, filter);
  while (level.length > 0) {
    const parents = level.map((it) => it.processInstanceKey).filter((key) => !keys.has(key));
    parents.forEach((key) => keys.add(key));
    checkCount(keys.size);
    level = await findAll<Instance>("process-instances", unfinished, { parentProcessInstanceKey: { $in: parents } });
  }
  return [...keys];
}

const current = () => localRun.peek()!;
const update = (changes: Partial<LocalRun>) => void (localRun.value = { ...current(), ...changes });
const suspend = (suspensionReason: string) => current().state === "ACTIVE" && update({ state: "SUSPENDED", suspensionReason });

function countFailure(message: string) {
  const { failures, operationsFailedCount } = current();
  const cause = common(message, false);
  const known = failures.get(cause) ?? { message, count: 0 };
  update({ operationsFailedCount: operationsFailedCount + 1, failures: failures.set(cause, { ...known, count: known.count + 1 }) });
}

/** Returns whether the incident is resolved, by this request or an earlier one. */
async function retryOne(incident: Incident): Promise<boolean> {
  try {
    await retry(incident);
    update({ operationsCompletedCount: current().operationsCompletedCount + 1 });
    return true;
  } catch (error) {
    const { status, message, title } = problemOf(error);
    if (status === 404) update({ operationsSkippedCount: current().operationsSkippedCount + 1 });
    else countFailure(message || title);
    return status === 404;
  }
}

async function checkCanary(tried: Incident[], watchSeconds: number) {
  await sleep(watchSeconds * 1_000);
  const filter = { state: "ACTIVE", elementInstanceKey: { $in: tried.map((it) => it.elementInstanceKey) } };
  await findAll<Incident>("incidents", filter).then(
    (open) => open.length > 0 && suspend(text.batches.failedAgain(open.length, tried.length)),
    (error: unknown) => suspend(problemOf(error).message),
  );
  update({ isTrying: false });
}

async function run(incidents: Incident[], { itemsPerSecond, canaryItems, watchSeconds }: Pace) {
  let isCanceled = false;
  localRun.value = {
    batchOperationType: "RESOLVE_INCIDENT",
    state: "ACTIVE",
    operationsTotalCount: incidents.length,
    operationsCompletedCount: 0,
    operationsFailedCount: 0,
    operationsSkippedCount: 0,
    isTrying: canaryItems !== undefined,
    suspensionReason: null,
    failures: new Map(),
    change(change) {
      if (change === "cancellation") isCanceled = true;
      else update({ state: change === "suspension" ? "SUSPENDED" : "ACTIVE", suspensionReason: null });
    },
  };
  const confirmLeaving = (event: Event) => event.preventDefault();
  addEventListener("beforeunload", confirmLeaving);
  let failuresInARow = 0;
  // A background tab has slow timers, so the rate is kept on average instead of by a pause after each item.
  let dueAt = performance.now();
  for (const [index, incident] of incidents.entries()) {
    if (dueAt > performance.now()) await sleep(dueAt - performance.now());
    const pausedAt = performance.now();
    if (index === canaryItems) await checkCanary(incidents.slice(0, index), watchSeconds ?? 0);
    if (failuresInARow === FAILURES_IN_A_ROW_MAX) suspend(text.batches.failedInARow(failuresInARow));
    while (current().state === "SUSPENDED" && !isCanceled) await sleep(SUSPENDED_POLL_MS);
    if (isCanceled) break;
    dueAt += performance.now() - pausedAt + 1_000 / (itemsPerSecond ?? Infinity);
    failuresInARow = (await retryOne(incident)) ? 0 : failuresInARow + 1;
  }
  removeEventListener("beforeunload", confirmLeaving);
  update({ state: isCanceled ? "CANCELED" : "COMPLETED", isTrying: false });
}

/** `body` is that of the equivalent batch operation. */
export async function prepareRetry(body: Body): Promise<Prepared> {
  if (localRun.peek() && !isOver(current())) throw new Error(text.batches.oneAtATime);
  const filter = body.filter && { processInstanceKey: { $in: await instanceKeys(body.filter as Filter) } };
  const incidents = await findAll<Incident>("incidents", { state: "ACTIVE", ...(filter as Filter) }, body.incidentFilter as Filter);
  const byElement = [...Map.groupBy(incidents, (it) => `${it.processDefinitionKey} ${it.elementId}`).values()];
  const groups = byElement.map((items) => ({ ...items[0]!, itemsCount: items.length, errorMessagePattern: null }));
  return {
    plan: {
      itemsCount: incidents.length,
      groups: await withNames(groups.sort((one, other) => other.itemsCount - one.itemsCount)),
      otherItemsCount: 0,
      examples: incidents.map(({ incidentKey, processInstanceKey }) => ({ itemKey: incidentKey, processInstanceKey })),
    },
    start: (pace) => void run(incidents, pace),
  };
}
