// Explains what a running instance is waiting for.

import { href } from "../shell/address";
import { USER_TASK_JOB } from "../api";
import { InstanceLink, Pill, Time } from "../ui/parts";
import { named, text } from "../text";
import { WorkerWarning } from "../job/workers";
import type { EngineState, Wait } from "./engine-state";

/** The number of reasons that are listed. An instance with many branches can have more. */
const SHOWN = 5;

const task = (key: string, words: string) => (
  <>
    {words} · <a href={href(["tasks", key], { view: "all" })}>{text.waits.openTask}</a>
  </>
);

function job({ jobType, jobKeyText, worker, recurringTime, state, waitsFor }: Wait & { type: "JOB" }) {
  if (jobType === USER_TASK_JOB) return task(jobKeyText, text.waits.jobTask);
  if (waitsFor) {
    return (
      <>
        {named(text.jobStates, waitsFor)} · <a href={href(["policies"])}>{jobType}</a>
      </>
    );
  }
  return (
    <>
      {state === "ACTIVATED" ? text.waits.worker(worker ?? "") : text.waits.job}{" "}
      <a href={href(["jobs"], { type: jobType })}>{jobType}</a>
      {recurringTime && (
        <>
          {" "}
          · {text.waits.retry} <Time at={recurringTime} />
        </>
      )}
    </>
  );
}

function reason(wait: Wait) {
  const { waits } = text;
  switch (wait.type) {
    case "JOB":
      return job(wait);
    case "MESSAGE":
      return waits.message(wait.messageName, wait.correlationKey);
    case "SIGNAL":
      return waits.signal(wait.signalName);
    case "CONDITION":
      return waits.condition(wait.condition);
    case "TIMER":
      return (
        <>
          {waits.timer} <Time at={wait.dueDate} />
        </>
      );
    case "USER_TASK":
      return task(wait.userTaskKeyText, waits.task(wait.assignee));
    case "CALLED_PROCESS_INSTANCE":
      return (
        <>
          {waits.called} <InstanceLink of={wait.processInstanceKeyText} /> {wait.isStuck && <Pill state="STUCK" />}
        </>
      );
    case "JOIN":
      return waits.join;
    case "AD_HOC_ACTIVATION":
      return waits.adHoc;
    case "COMPENSATION":
      return waits.compensation;
    case "RESUMPTION":
      return waits.resumption;
    case "PROCESSING":
      return waits.processing;
    default:
      return undefined;
  }
}

/** Explains why nothing can wake an instance. The first element is the instance itself. */
export function Stuck({ state, names }: { state: EngineState; names: (id: string) => string }) {
  const stuck = state.elements[0]?.waitsFor.find((wait) => wait.type === "STUCK");
  if (!stuck) return null;
  const { reasons, remedies } = text.stuck;
  const kind = (stuck.reason in reasons ? stuck.reason : "IDLE_ELEMENT") as keyof typeof reasons;
  return (
    <section class="incident-card" aria-label={text.states.STUCK}>
      <div>
        <h2>
          {names(stuck.elementId)} <code class="hint">{stuck.reason}</code>
        </h2>
        <p>
          {reasons[kind]} {stuck.calledProcessInstanceKeyText && <InstanceLink of={stuck.calledProcessInstanceKeyText} />}
        </p>
        <p class="hint">{remedies[kind]}</p>
      </div>
    </section>
  );
}

export function Waits({ state, names }: { state: EngineState; names: (id: string) => string }) {
  // An element with an incident has its own card on the page.
  const waiting = state.elements.filter(({ waitsFor }) => !waitsFor.some((wait) => wait.type === "INCIDENT"));
  const waits = waiting.flatMap(({ elementId, waitsFor }) => waitsFor.map((wait) => ({ elementId, ...wait })));
  const all = waits.filter((wait) => reason(wait) !== undefined);
  const unclaimed = waits.flatMap((it) => (it.type === "JOB" && it.state === "ACTIVATABLE" && !it.waitsFor ? it.jobType : []));
  if (all.length === 0) return null;
  return (
    <ul class="waits">
      {all.slice(0, SHOWN).map((wait, at) => (
        <li key={at}>
          <strong>{names(wait.elementId)}</strong> {reason(wait)}
        </li>
      ))}
      {all.length > SHOWN && <li class="hint">{text.common.shown(SHOWN, all.length, false)}</li>}
      {[...new Set(unclaimed.filter((type) => type !== USER_TASK_JOB))].slice(0, SHOWN).map((type) => (
        <li key={type}>
          <WorkerWarning type={type} />
        </li>
      ))}
    </ul>
  );
}
