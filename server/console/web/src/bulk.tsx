// What an action on many would do, before it begins, and how far the latest one is, on every page.

import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";

import { href } from "./address";
import { type Call, type Problem, ask, get, problemOf } from "./api";
import { type Batch, type BatchKind, type Body, type DryRun, type Plan, batchCall, changeCall, isOver, passed, planned, watched } from "./batches";
import { refresh, useData } from "./live";
import { Act, CopyAs, Dialog, InstanceLink, Trouble } from "./parts";
import { mayForAll } from "./session";
import { formatted, text } from "./text";

const GROUPS = 5;
const EXAMPLES = 3;
/** Items that are tried before all others, and how long their incidents may take to come back. */
const CANARY = { canaryItems: 10, watchSeconds: 5 };
const RATES = [20, 100, 500];

interface Planned {
  for: string;
  key?: string;
  plan?: Plan;
  dryRun?: DryRun;
  problem?: Problem;
}

/** Plans an action anew whenever it changes. A plan that is not wanted any more is given up. */
function usePlan(call?: Call): { planned: Planned; keep: () => void } {
  const asked = JSON.stringify(call ?? null);
  const [found, setFound] = useState<Planned>({ for: "" });
  const [kept] = useState({ key: "" });
  useEffect(() => {
    if (!call) return;
    let isWanted = true;
    let key = "";
    const giveUp = () => void ask(changeCall(key, "cancellation")).catch(() => undefined);
    planned(call).then(
      (made) => {
        key = made.key;
        if (isWanted) setFound({ for: asked, ...made });
        else giveUp();
      },
      (error: unknown) => isWanted && setFound({ for: asked, problem: problemOf(error) }),
    );
    return () => {
      isWanted = false;
      if (key && kept.key !== key) giveUp();
    };
  }, [asked]);
  const current = found.for === asked ? found : { for: asked };
  return { planned: current, keep: () => (kept.key = found.key ?? "") };
}

function Planned({ plan }: { plan: Plan }) {
  // The broker splits the items by message too, which can yield one line for each customer name.
  const places = [...Map.groupBy(plan.groups, (group) => JSON.stringify([group.processDefinitionId, group.elementId])).values()];
  return (
    <>
      <ul class="groups">
        {places.slice(0, GROUPS).map((groups, at) => {
          const { processName, elementName, errorMessagePattern: pattern } = groups[0]!;
          return (
            <li key={at}>
              <strong>{formatted(groups.reduce((sum, group) => sum + group.itemsCount, 0))}</strong> {processName}
              {elementName && ` · ${elementName}`}
              {pattern && groups.length === 1 && <span class="hint"> {pattern.replaceAll("*", "…")}</span>}
            </li>
          );
        })}
        {places.length > GROUPS && <li class="hint">{text.common.shown(GROUPS, places.length, false)}</li>}
        {plan.otherItemsCount > 0 && <li class="hint">{text.batches.others(plan.otherItemsCount)}</li>}
      </ul>
      {plan.itemsCount > 0 && (
        <p class="hint">
          {text.batches.examples}{" "}
          {plan.examples.slice(0, EXAMPLES).map(({ itemKey, processInstanceKey }) => (
            <span key={itemKey}>
              <InstanceLink of={processInstanceKey} />{" "}
            </span>
          ))}
        </p>
      )}
    </>
  );
}

/** Shows what an action finds, and starts it; `body` is undefined until all is chosen. */
export function BatchDialog(props: {
  title: string;
  what: BatchKind;
  body?: Body;
  onStart?: () => void;
  children?: ComponentChildren;
  /** Content that depends on the dry run, which is undefined while it loads. */
  details?: (dryRun?: DryRun) => ComponentChildren;
  onClose: () => void;
}) {
  const { title, what, onClose } = props;
  const call = props.body && batchCall(what, props.body);
  const { planned, keep } = usePlan(call);
  const [isTried, setTried] = useState(true);
  const [rate, setRate] = useState(100);
  const { key = "", plan, dryRun, problem } = planned;
  const { batches, common } = text;
  const count = plan?.itemsCount ?? 0;
  const failsEverywhere = dryRun !== undefined && count > 0 && dryRun.rejectedItemsCount === count;
  const pace: Body = { itemsPerSecond: rate, ...(isTried && count > CANARY.canaryItems ? CANARY : {}) };
  const start = async () => {
    keep();
    await ask(changeCall(key, "resumption", { pace }));
    watched.value = key;
    onClose();
    props.onStart?.();
  };
  return (
    <Dialog title={title} onClose={onClose}>
      {props.children}
      {props.details?.(dryRun)}
      <Trouble problem={problem} />
      {call && !plan && !problem && <p class="hint">{batches.looking}</p>}
      {plan && (
        <>
          <p>
            <strong>{count > 0 ? `${batches.found[what](count)} ${batches.frozen}` : batches.nothing}</strong>
          </p>
          <Planned plan={plan} />
          <p class="actions">
            {count > CANARY.canaryItems && (
              <label class="inline">
                <input type="checkbox" checked={isTried} onChange={(event) => setTried(event.currentTarget.checked)} />
                {batches.tryFirst(CANARY.canaryItems)}
              </label>
            )}
            <label class="inline">
              <select value={rate} onChange={(event) => setRate(Number(event.currentTarget.value))}>
                {RATES.map((rate) => (
                  <option key={rate} value={rate}>
                    {rate}
                  </option>
                ))}
              </select>
              {batches.perSecond}
            </label>
          </p>
        </>
      )}
      <p class="actions end">
        {call && <CopyAs calls={[{ ...call, body: { ...(call.body as Body), pace } }]} />}
        <button type="button" onClick={onClose}>
          {common.close}
        </button>
        <Act kind={what === "cancellation" || what === "deletion" ? "danger" : "main"} do={start} disabled={count === 0 || failsEverywhere}>
          {batches.start}
        </Act>
      </p>
    </Dialog>
  );
}

/** A button that opens such a dialog. */
export function Bulk(props: {
  name: string;
  what: Exclude<BatchKind, "migration" | "modification">;
  body: Body;
  /** The label of a box that has to be ticked before anything is planned. */
  consent?: string;
  kind?: "main";
  onStart?: () => void;
}) {
  // The dialog keeps the selection that was on the page when it opened, while the page follows the broker.
  const [opened, setOpened] = useState<typeof props>();
  const [hasConsent, setConsent] = useState(false);
  if (!mayForAll("process:change")) return null;
  const effects = {
    "incident-resolution": text.batches.retryEffect,
    cancellation: text.batches.cancelEffect,
    deletion: text.batches.deleteEffect,
    suspension: text.batches.suspendEffect,
    resumption: text.batches.resumeEffect,
  };
  const open = () => {
    setConsent(props.consent === undefined);
    setOpened(props);
  };
  return (
    <>
      <button type="button" class={props.kind} onClick={open}>
        {props.name}
      </button>
      {opened && (
        <BatchDialog
          title={opened.name.replace(/\s?…$/, "")}
          what={opened.what}
          body={hasConsent ? opened.body : undefined}
          onStart={props.onStart}
          onClose={() => setOpened(undefined)}
        >
          <p>{effects[opened.what]}</p>
          {opened.consent && (
            <label class="inline">
              <input type="checkbox" checked={hasConsent} onChange={(event) => setConsent(event.currentTarget.checked)} />
              {opened.consent}
            </label>
          )}
        </BatchDialog>
      )}
    </>
  );
}

/** How far a batch is, in words. */
export function told(batch: Batch): string {
  const { batches } = text;
  const { operationsFailedCount: failed, operationsSkippedCount: skipped } = batch;
  return [
    batches.progress(passed(batch), batch.operationsTotalCount),
    batch.isTrying && batches.trying,
    failed > 0 && batches.failed(failed),
    skipped > 0 && batches.skipped(skipped),
  ].filter(Boolean).join(", ");
}

/** The latest batch that was started here. */
export function Running() {
  const key = watched.value;
  return key ? <Watched key={key} of={key} /> : null;
}

const LOOK_MS = 1_000;

function Watched({ of }: { of: string }) {
  const { value: batch, problem } = useData(() => get<Batch>(`batch-operations/${of}`), [of], false, LOOK_MS);
  const hasEnded = batch !== undefined && isOver(batch);
  // What the batch has changed is on the page.
  useEffect(() => void (hasEnded && refresh()), [hasEnded]);
  if (problem) return <Trouble problem={problem} />;
  if (!batch) return null;
  const { batches, common } = text;
  return (
    <aside class="run" aria-live="polite">
      <a href={href(["batches", of])}>
        <strong>{batches.types[batch.batchOperationType as keyof typeof batches.types]}</strong>
      </a>
      <progress max={Math.max(batch.operationsTotalCount, 1)} value={passed(batch)} aria-label={batches.done} />
      <span>
        {batches.states[batch.state]}: {told(batch)}
      </span>
      {batch.state === "SUSPENDED" && (
        <>
          <span class="bad">{batch.suspensionReason}</span>
          <Act kind="main" do={() => ask(changeCall(of, "resumption"))}>
            {batches.resume}
          </Act>
        </>
      )}
      {batch.state === "ACTIVE" && <Act do={() => ask(changeCall(of, "suspension"))}>{batches.suspend}</Act>}
      {!hasEnded && <Act kind="quiet" do={() => ask(changeCall(of, "cancellation"))}>{batches.cancel}</Act>}
      {hasEnded && (
        <button type="button" onClick={() => (watched.value = "")}>
          {common.close}
        </button>
      )}
    </aside>
  );
}
