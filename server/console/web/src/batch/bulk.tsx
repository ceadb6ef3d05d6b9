// What an action on many would do, before it begins, and how far the latest one is, on every page.

import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";

import { href } from "../shell/address";
import { type Call, type Problem, ask, get, problemOf } from "../api";
import {
  type BatchKind, type Body, type Change, type DryRun, type Plan, type Prepared, type Progress, batchCall, changeCall, isOver, localRun,
  passed, prepareBatches, watched,
} from "./operations";
import { refresh, useData } from "../api/live";
import { Act, Checkbox, CloseButton, CopyAs, Dialog, InstanceLink, Trouble } from "../ui/parts";
import { may, mayForAll } from "../api/session";
import { named, formatted, text } from "../text";

const GROUPS = 5;
const EXAMPLES = 3;
/** Items that are tried before all others, and how long their incidents may take to come back. */
const CANARY = { canaryItems: 10, watchSeconds: 5 };
const RATES = [20, 100, 500];

/** Batch operations can involve any process, so they need a permission without limits. */
const hasBatches = () => mayForAll("process:change");

const prepare = async (calls: Call[]) => (hasBatches() ? prepareBatches(calls) : (await import("../incident/limited-retry")).prepareRetry(calls[0]!.body as Body));

/** Plans an action again whenever it changes, and discards the previous plan. */
function usePlan(calls?: Call[]): { prepared?: Prepared; problem?: Problem } {
  const asked = JSON.stringify(calls ?? null);
  const [found, setFound] = useState<{ for: string; prepared?: Prepared; problem?: Problem }>();
  useEffect(() => {
    setFound(undefined);
    if (!calls) return;
    let isWanted = true;
    const pending = prepare(calls);
    pending.then(
      (prepared) => isWanted && setFound({ for: asked, prepared }),
      (error: unknown) => isWanted && setFound({ for: asked, problem: problemOf(error) }),
    );
    return () => {
      isWanted = false;
      pending.then(({ discard }) => discard?.(), () => undefined);
    };
  }, [asked]);
  return found?.for === asked ? found : {};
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
  /** A list if the action needs several batch operations. */
  body?: Body | Body[];
  onStart?: () => void;
  children?: ComponentChildren;
  /** Content that depends on the dry run, which is undefined while it loads. */
  details?: (dryRun?: DryRun) => ComponentChildren;
  onClose: () => void;
}) {
  const { title, what, onClose } = props;
  const calls = props.body && [props.body].flat().map((body) => batchCall(what, body));
  const { prepared, problem } = usePlan(calls);
  const [isTried, setTried] = useState(true);
  const [rate, setRate] = useState(100);
  const { plan, dryRun } = prepared ?? {};
  const { batches, common } = text;
  const count = plan?.itemsCount ?? 0;
  const failsEverywhere = dryRun !== undefined && count > 0 && dryRun.rejectedItemsCount === count;
  const pace = { itemsPerSecond: rate, ...(isTried && count > CANARY.canaryItems ? CANARY : {}) };
  const start = async () => {
    await prepared?.start(pace);
    onClose();
    props.onStart?.();
  };
  return (
    <Dialog title={title} onClose={onClose}>
      {props.children}
      {props.details?.(dryRun)}
      <Trouble problem={problem} />
      {calls && !plan && !problem && <p class="hint">{batches.looking}</p>}
      {plan && (
        <>
          <p>
            <strong>{count > 0 ? `${batches.found[what](count)} ${batches.frozen}` : batches.nothing}</strong>
          </p>
          <Planned plan={plan} />
          <p class="actions">
            {count > CANARY.canaryItems && (
              <Checkbox label={batches.tryFirst(CANARY.canaryItems)} value={isTried} onValue={setTried} />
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
        {calls && hasBatches() && <CopyAs calls={calls.map((call) => ({ ...call, body: { ...(call.body as Body), pace } }))} />}
        <CloseButton label={common.close} onClose={onClose} />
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
  if (!(props.what === "incident-resolution" ? may("process:change") : hasBatches())) return null;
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
          {!hasBatches() && <p class="hint">{text.batches.inThisTab}</p>}
          {opened.consent && <Checkbox label={opened.consent} value={hasConsent} onValue={setConsent} />}
        </BatchDialog>
      )}
    </>
  );
}

/** How far a batch is, in words. */
export function told(batch: Progress): string {
  const { batches } = text;
  const { operationsFailedCount: failed, operationsSkippedCount: skipped } = batch;
  return [
    batches.progress(passed(batch), batch.operationsTotalCount),
    batch.isTrying && batches.trying,
    failed > 0 && batches.failed(failed),
    skipped > 0 && batches.skipped(skipped),
  ].filter(Boolean).join(", ");
}

/** The latest action that was started here. */
export function Running() {
  const local = localRun.value;
  if (!local && watched.value.length === 0) return null;
  return (
    <div class="runs" aria-live="polite">
      {watched.value.map((key) => (
        <Watched key={key} of={key} />
      ))}
      {local && (
        <ProgressBar batch={local} onChange={local.change} onClose={() => (localRun.value = undefined)}>
          {[...local.failures].slice(0, GROUPS).map(([cause, { message, count }]) => (
            <p key={cause} class="trouble">
              {message} ({formatted(count)})
            </p>
          ))}
          {local.failures.size > GROUPS && <p class="hint">{text.common.shown(GROUPS, local.failures.size, false)}</p>}
        </ProgressBar>
      )}
    </div>
  );
}

const LOOK_MS = 1_000;

function Watched({ of }: { of: string }) {
  const { value: batch, problem } = useData(() => get(`batch-operations/${of}`), [of], false, LOOK_MS);
  if (problem) return <Trouble problem={problem} />;
  if (!batch) return null;
  const close = () => (watched.value = watched.value.filter((key) => key !== of));
  return <ProgressBar batch={batch} link={href(["batches", of])} onChange={(change) => ask(changeCall(of, change))} onClose={close} />;
}

function ProgressBar(props: { batch: Progress; link?: string; onChange: (change: Change) => unknown; onClose: () => void; children?: ComponentChildren }) {
  const { batch, link } = props;
  const hasEnded = isOver(batch);
  // What the batch has changed is on the page.
  useEffect(() => void (hasEnded && refresh()), [hasEnded]);
  const { batches, common } = text;
  const name = <strong>{batches.types[batch.batchOperationType as keyof typeof batches.types]}</strong>;
  const act = (change: Change) => () => Promise.resolve(props.onChange(change));
  return (
    <div class="run">
      {link ? <a href={link}>{name}</a> : name}
      <progress max={Math.max(batch.operationsTotalCount, 1)} value={passed(batch)} aria-label={batches.done} />
      <span class={batch.operationsFailedCount > 0 ? "bad" : undefined}>
        {named(batches.states, batch.state)}: {told(batch)}
      </span>
      {batch.state === "SUSPENDED" && (
        <>
          <span class="bad">{batch.suspensionReason}</span>
          <Act kind="main" do={act("resumption")}>
            {batches.resume}
          </Act>
        </>
      )}
      {batch.state === "ACTIVE" && <Act do={act("suspension")}>{batches.suspend}</Act>}
      {!hasEnded && <Act kind="quiet" do={act("cancellation")}>{batches.cancel}</Act>}
      {hasEnded && <CloseButton label={common.close} onClose={props.onClose} />}
      {props.children}
    </div>
  );
}
