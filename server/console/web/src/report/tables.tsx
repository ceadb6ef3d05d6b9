// The tables and the chart of the process report. Each figure links to its instances.

import { useState } from "preact/hooks";

import { type Query, go, href } from "../shell/address";
import { ShowMore, Table, millis } from "../ui/parts";
import { formatted, locale, text } from "../text";
import {
  type Distribution, type Figures, type Group, type InstanceQueries, MEASURES, type Measure, type Volume, groupScope, instancesOf, withOutcome,
  withStep,
} from "./figures";

const ROWS = 12;
/** The number of outcomes that get a column in the table of groups. */
const OUTCOME_COLUMNS_MAX = 6;

interface Props {
  figures: Figures;
  /** The parameters of the instance list that select the process and its version. */
  scope: Query;
}

function Count({ of, query, isBad }: { of: number | null; query: Query; isBad?: boolean }) {
  return (
    <td class="numeric">
      {of ? (
        <a class={isBad ? "bad" : undefined} href={href(["instances"], query)}>
          {formatted(of)}
        </a>
      ) : (
        <span class="hint">{of ?? text.common.none}</span>
      )}
    </td>
  );
}

/** Links to the instances that took at least this long. */
function Took({ of, measure, query }: { of: Distribution | null; measure: Measure; query: Query }) {
  if (!of) return <td class="hint">{text.common.none}</td>;
  const atLeast = { [query.element ? "elementMinDuration" : "minDuration"]: String(of[measure]) };
  return (
    <td class="numeric">
      <a href={href(["instances"], { ...query, ...atLeast })}>{millis(of[measure])}</a>
    </td>
  );
}

function Share({ of }: { of: number }) {
  return (
    <td>
      <svg class="bar-of-time share" viewBox="0 0 1 1" preserveAspectRatio="none" role="img" aria-label={of.toLocaleString(locale(), { style: "percent" })}>
        <rect width={of} height={1} />
      </svg>
    </td>
  );
}

/** The first rows, and a button for the others. */
function useRows<T>(all: T[]) {
  const [isWhole, setWhole] = useState(false);
  const rows = isWhole ? all : all.slice(0, ROWS);
  return { rows, more: <ShowMore shown={rows.length} total={all.length} onMore={() => setWhole(true)} /> };
}

export function Durations({ figures, scope }: Props) {
  const { completed, running } = instancesOf(scope, figures);
  const rows = [[text.report.ofCompleted, figures.duration, completed], [text.report.ofRunning, figures.age, running]] as const;
  return (
    <Table head={["", ...MEASURES.map((measure) => text.report.measures[measure])]}>
      {rows.map(([name, distribution, query]) => (
        <tr key={name}>
          <th scope="row">{name}</th>
          {MEASURES.map((measure) => (
            <Took key={measure} of={distribution} measure={measure} query={query} />
          ))}
        </tr>
      ))}
    </Table>
  );
}

/** Compares the finished work of two periods. */
export function Comparison({ figures, previous, scope }: Props & { previous: Figures }) {
  const { report, columns } = text;
  const { completeSince, missingPartitions, incompletePartitions } = previous.page;
  // After retention has removed instances, every count would seem to have grown.
  const isComplete = !missingPartitions && !incompletePartitions && !(completeSince && Date.parse(completeSince) > Date.parse(previous.from!));
  const row = (key: string, name: string, valueOf: (of: Figures) => number | undefined, cell: (of: Figures) => preact.JSX.Element) => {
    const [now, before] = [valueOf(figures), valueOf(previous)];
    const change = isComplete && before && now !== undefined ? now / before - 1 : undefined;
    return (
      <tr key={key}>
        <th scope="row">{name}</th>
        {cell(figures)}
        {cell(previous)}
        <td class="numeric">{change?.toLocaleString(locale(), { style: "percent", signDisplay: "exceptZero" }) ?? text.common.none}</td>
      </tr>
    );
  };
  const count = (name: string, field: "started" | "completed" | "canceled" | "late") =>
    row(field, name, (it) => it[field], (it) => <Count of={it[field]} query={instancesOf(scope, it)[field]} />);
  const duration = (measure: Measure) =>
    row(measure, `${columns.duration} (${report.measures[measure]})`, (it) => it.duration?.[measure], (it) => (
      <Took of={it.duration} measure={measure} query={instancesOf(scope, it).completed} />
    ));
  const outcome = ([id, name]: [string, string]) => {
    const reached = ({ outcomes }: Figures) => outcomes.find((it) => it.elementId === id)?.count ?? 0;
    return row(`→ ${id}`, `→ ${name}`, reached, (it) => <Count of={reached(it)} query={withOutcome(instancesOf(scope, it), id)} />);
  };
  const dates = new Intl.DateTimeFormat(locale(), { dateStyle: "medium", timeStyle: "short" });
  return (
    <>
      <p class="hint">{dates.formatRange(new Date(previous.from!), new Date(previous.to!))}</p>
      {!isComplete && <p class="warning">{report.previousIncomplete}</p>}
      <Table head={["", report.selected, report.previous, text.versions.change]}>
        {count(columns.started, "started")}
        {count(columns.completed, "completed")}
        {count(columns.cancelled, "canceled")}
        {figures.late + previous.late > 0 && count(report.late, "late")}
        {duration("p50")}
        {duration("p95")}
        {[...new Map([...figures.outcomes, ...previous.outcomes].map((it) => [it.elementId, it.elementName]))].map(outcome)}
      </Table>
    </>
  );
}

export function Outcomes({ figures, scope }: Props) {
  const instances = instancesOf(scope, figures);
  const finished = Math.max(figures.completed + figures.canceled, 1);
  return (
    <Table head={[text.report.endEvent, text.pages.instances, text.report.share]}>
      {figures.outcomes.map(({ elementId, elementName, count }) => (
        <tr key={elementId}>
          <th scope="row">{elementName}</th>
          <Count of={count} query={withOutcome(instances, elementId)} />
          <Share of={count / finished} />
        </tr>
      ))}
      <tr>
        <th scope="row">{text.columns.cancelled}</th>
        <Count of={figures.canceled} query={instances.canceled} />
        <Share of={figures.canceled / finished} />
      </tr>
    </Table>
  );
}

export function Steps({ figures, scope }: Props) {
  const { rows, more } = useRows(figures.steps);
  const { report, columns } = text;
  const longest = Math.max(figures.steps[0]?.totalDuration ?? 0, 1);
  const hasTargets = figures.steps.some(({ target, late, overdue }) => target !== null || late + overdue > 0);
  const head = [columns.step, report.totalTime, columns.completed, report.measures.p50, report.measures.p95, report.waiting, report.oldest];
  return (
    <>
      <Table head={hasTargets ? [...head, report.late, report.overdue] : head}>
        {rows.map((step) => {
          const instances = withStep(instancesOf(scope, figures), step.elementId);
          return (
            <tr key={step.elementId}>
              <th scope="row">
                {step.elementName} {step.target !== null && <span class="hint">{report.target(millis(step.target))}</span>}
              </th>
              <Share of={step.totalDuration / longest} />
              <Count of={step.completed} query={instances.completed} />
              <Took of={step.duration} measure="p50" query={instances.completed} />
              <Took of={step.duration} measure="p95" query={instances.completed} />
              <Count of={step.running} query={instances.running} />
              <Took of={step.age} measure="max" query={instances.running} />
              {hasTargets && <Count of={step.late} query={instances.late} isBad />}
              {hasTargets && <Count of={step.overdue} query={instances.overdue} isBad />}
            </tr>
          );
        })}
      </Table>
      {more}
    </>
  );
}

function groupName({ kind, value }: Group) {
  if (value === null) return <span class="hint">{kind === "OTHER" ? text.report.otherValues : text.report.noValue}</span>;
  // The quotes tell the text "7" from the number 7.
  return <code>{value.startsWith('"') ? `"${JSON.parse(value) as string}"` : value}</code>;
}

export function Groups({ figures, scope, variable }: Props & { variable: string }) {
  const groups = figures.groups ?? [];
  const { rows, more } = useRows(groups);
  const { report, columns } = text;
  const outcomes = figures.outcomes.slice(0, OUTCOME_COLUMNS_MAX);
  const hasTarget = figures.target !== null || figures.late > 0;
  const head = [variable, columns.running, columns.completed, columns.cancelled, report.measures.p50, report.measures.p95];
  return (
    <>
      <Table head={[...head, ...(hasTarget ? [report.late] : []), ...outcomes.map(({ elementName }) => `→ ${elementName}`)]}>
        {rows.map((group) => {
          const instances: InstanceQueries = instancesOf({ ...scope, ...groupScope(variable, group, groups) }, figures);
          return (
            <tr key={group.value ?? group.kind}>
              <th scope="row">{groupName(group)}</th>
              <Count of={group.running} query={instances.running} />
              <Count of={group.completed} query={instances.completed} />
              <Count of={group.canceled} query={instances.canceled} />
              <Took of={group.duration} measure="p50" query={instances.completed} />
              <Took of={group.duration} measure="p95" query={instances.completed} />
              {hasTarget && <Count of={group.late} query={instances.late} isBad />}
              {outcomes.map(({ elementId }) => (
                <Count key={elementId} of={group.outcomes.find((it) => it.elementId === elementId)?.count ?? 0} query={withOutcome(instances, elementId)} />
              ))}
            </tr>
          );
        })}
      </Table>
      {more}
    </>
  );
}

const INTERVAL_FORMATS: Record<string, Intl.DateTimeFormatOptions> = {
  HOUR: { dateStyle: "medium", timeStyle: "short" },
  MONTH: { year: "numeric", month: "long" },
  YEAR: { year: "numeric" },
};
const SERIES = ["started", "completed", "canceled"] as const;
/** Fewer intervals do not get wider bars. */
const CHART_SLOTS_MIN = 12;

/** The chart is only for the eye. The table below it has the same figures. */
export function VolumeChart({ figures: { volume, interval }, scope }: Props) {
  const { columns } = text;
  const names = { started: columns.started, completed: columns.completed, canceled: columns.cancelled };
  const label = ({ from }: Volume) => new Date(from).toLocaleString(locale(), INTERVAL_FORMATS[interval.toUpperCase()] ?? { dateStyle: "medium" });
  const highest = Math.max(1, ...volume.flatMap((it) => SERIES.map((series) => it[series])));
  const [first, last] = [volume[0], volume.at(-1)];
  if (!first || !last) return <p class="hint">{text.report.noVolume}</p>;
  const width = Math.max(volume.length, CHART_SLOTS_MIN) / volume.length;
  return (
    <div class="panel">
      <div class="chart" aria-hidden="true">
        <p class="legend">
          <span class="hint">{formatted(highest)}</span>
          {SERIES.map((series) => (
            <span key={series} class={series}>
              {names[series]}
            </span>
          ))}
        </p>
        <svg viewBox={`0 0 ${4 * width * volume.length} ${highest}`} preserveAspectRatio="none">
          {volume.flatMap((it, at) =>
            SERIES.filter((series) => it[series] > 0).map((series) => (
              <rect
                key={it.from + series}
                class={series}
                x={4 * width * (at + 0.5) - 1.5 + SERIES.indexOf(series)}
                y={highest - it[series]}
                width={1}
                height={it[series]}
                onClick={() => go(["instances"], instancesOf(scope, it)[series])}
              >
                <title>{`${label(it)} · ${names[series]}: ${formatted(it[series])}`}</title>
              </rect>
            )),
          )}
        </svg>
        <p class="axis hint">
          <span>{label(first)}</span>
          {last !== first && <span>{label(last)}</span>}
        </p>
      </div>
      <details>
        <summary>{text.report.asTable}</summary>
        <Table head={[text.spans.label, ...SERIES.map((series) => names[series]), text.report.measures.mean]}>
          {volume.map((it) => {
            const instances = instancesOf(scope, it);
            const mean = it.meanDuration === null ? null : ({ mean: it.meanDuration } as Distribution);
            return (
              <tr key={it.from}>
                <th scope="row">{label(it)}</th>
                {SERIES.map((series) => (
                  <Count key={series} of={it[series]} query={instances[series]} />
                ))}
                <Took of={mean} measure="mean" query={instances.completed} />
              </tr>
            );
          })}
        </Table>
      </details>
    </div>
  );
}
