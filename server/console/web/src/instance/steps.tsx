// The steps of an instance as a list, a tree or a timeline.

import { useState } from "preact/hooks";

import { type Step, startOf } from "../api";
import { address, refine } from "../shell/address";
import { now as engineTime } from "../api/clock";
import { InputField, Pill, Row, ShowMore, Switch, Table, millis } from "../ui/parts";
import { named, text } from "../text";
import { tree } from "./moments";
import { clock } from "./travel";

/** Rows that are drawn at first, and with each wish for more. */
const ROWS = 200;
const VIEWS = ["list", "tree", "time"] as const;

const SCALE = 1_000;

/** When a step ran, as a bar within the time of the whole instance. */
function Bar({ step, from, until }: { step: Step; from: number; until: number }) {
  const place = (at: number) => ((at - from) / Math.max(until - from, 1)) * SCALE;
  const start = place(Date.parse(startOf(step)));
  const end = place(step.endDate ? Date.parse(step.endDate) : until);
  const state = step.hasIncident ? "incident" : step.state.toLowerCase();
  return (
    <svg class={`bar-of-time ${state}`} viewBox={`0 0 ${SCALE} 10`} preserveAspectRatio="none" aria-hidden="true">
      <rect x={Math.min(start, SCALE - 4)} width={Math.max(end - start, 4)} height="10" />
    </svg>
  );
}

/** `at` is the moment that is shown, epoch ms; undefined for now. */
export function Steps({ steps, chosen, at }: { steps: Step[]; chosen: string; at?: number }) {
  const { view = "list", find = "" } = address.value.query;
  const [count, setCount] = useState(ROWS);
  const { steps: words, columns } = text;
  if (steps.length === 0) return <p class="hint">{text.instance.noSteps}</p>;
  const isMeant = (step: Step) =>
    (chosen === "" || step.elementId === chosen) &&
    `${step.elementName} ${step.elementId} ${step.type} ${named(text.states, step.state)}`.toLowerCase().includes(find.toLowerCase());
  const all = view === "tree" ? tree(steps) : steps.map((step) => ({ step, depth: 0 }));
  const lines = all.filter(({ step }) => isMeant(step));
  const from = Math.min(...steps.map((step) => Date.parse(startOf(step))));
  const now = at ?? engineTime();
  const until = Math.max(...steps.map((step) => (step.endDate ? Date.parse(step.endDate) : now)));
  const last = view === "time" ? words.when : columns.started;
  return (
    <>
      <div class="filters step-filters">
        <Switch
          label={words.view}
          value={view}
          options={VIEWS.map((name) => [name, words.views[name]])}
          onValue={(name) => refine({ view: name === "list" ? "" : name })}
        />
        <InputField label={words.filter} type="search" value={find} onValue={(find) => refine({ find })} />
      </div>
      <Table head={[columns.step, columns.type, columns.state, last, columns.duration]}>
        {lines.slice(0, count).map(({ step, depth }) => (
          <Row key={step.elementInstanceKey} isChosen={chosen === step.elementId}>
            <td class="name">
              <button
                type="button"
                class={`link depth-${Math.min(depth, 6)}`}
                onClick={() => refine({ step: chosen === step.elementId ? "" : step.elementId })}
              >
                {step.elementName}
              </button>
            </td>
            <td class="hint">{step.type.toLowerCase().replaceAll("_", " ")}</td>
            <td>
              <Pill state={step.state} hasIncident={step.hasIncident} />
            </td>
            <td class="key">
              {view === "time" ? <Bar step={step} from={from} until={until} /> : <time dateTime={startOf(step)}>{clock(startOf(step))}</time>}
            </td>
            <td>{millis((step.endDate ? Date.parse(step.endDate) : now) - Date.parse(startOf(step)))}</td>
          </Row>
        ))}
      </Table>
      <ShowMore shown={count} total={lines.length} onMore={() => setCount(count + 5 * ROWS)} />
    </>
  );
}
