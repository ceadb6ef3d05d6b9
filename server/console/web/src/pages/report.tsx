// The report of one process: its volume, durations, outcomes and slow steps. The URL has all of its options.

import type { Api } from "../api/types";
import { type Query, address, go, href, refine } from "../shell/address";
import { type Call, type Definition, type Page, ask, getXml, problemOf, requireAllPartitions } from "../api";
import { loadClock } from "../api/clock";
import { Diagram } from "../diagram/diagram";
import { saveRows } from "../api/download";
import { DateFilter } from "../ui/list";
import { type Data, useData } from "../api/live";
import { Act, Choice, CopyAs, Loaded, Section, Tile, Trouble, Typed, millis } from "../ui/parts";
import { isInvalidDate } from "../api/query";
import { reportRows } from "../report/export";
import { type Figures, instancesOf, periodBefore, withStep } from "../report/figures";
import { Comparison, Durations, Groups, Outcomes, Steps, VolumeChart } from "../report/tables";
import { text } from "../text";
import { versionOptions } from "../process/version-options";

const POLL_MS = 15_000;
const DAY_MS = 86_400_000;
const PERIOD_DAYS = { day: 1, week: 7, month: 30, all: undefined, custom: undefined };
type PeriodName = keyof typeof PERIOD_DAYS;

const periodOf = ({ period = "" }: Query): PeriodName => (Object.hasOwn(PERIOD_DAYS, period) ? (period as PeriodName) : "month");

async function load(process: string, version: Definition | undefined, query: Query) {
  const [period, time] = [periodOf(query), await loadClock()];
  const days = PERIOD_DAYS[period];
  const custom = (date?: string) => (period === "custom" && date ? new Date(date).toISOString() : undefined);
  const body = {
    processDefinitionId: process,
    processDefinitionVersion: version?.version,
    tenantId: version?.tenantId,
    from: days ? new Date(time - days * DAY_MS).toISOString() : custom(query.from),
    to: custom(query.to),
    timeZone: Intl.DateTimeFormat().resolvedOptions().timeZone,
    groupBy: query.group?.trim() || undefined,
  };
  const call: Call = { method: "POST", path: "process-definitions/statistics/analytics", body };
  const figures = await ask<Figures>(call);
  const before = periodBefore(figures, time);
  // The report is still useful if only the comparison fails.
  const previous: Data<Figures> | undefined =
    before &&
    (await ask<Figures>({ ...call, body: { ...body, ...before, groupBy: undefined } }).then(
      (value) => ({ value }),
      (error: unknown) => ({ problem: problemOf(error) }),
    ));
  return { ...figures, previous, call, variable: body.groupBy, loadedFor: JSON.stringify([version?.processDefinitionKey, query]) };
}

async function exportReport(process: string, { previous, variable, ...figures }: Awaited<ReturnType<typeof load>>) {
  if (previous?.problem) throw previous.problem;
  [figures.page, previous?.value?.page ?? {}].forEach(requireAllPartitions);
  await saveRows(`report-${process}`, [reportRows(figures, "selected", variable), previous?.value ? reportRows(previous.value, "previous") : []], "csv");
}

function Heat({ figures, scope, definition }: { figures: Figures; scope: Query; definition: Definition }) {
  const key = definition.processDefinitionKey;
  const xml = useData(() => getXml(key), [key], true).value;
  const longest = figures.steps[0]?.totalDuration ?? 0;
  // Steps that pass at once would only clutter the diagram.
  const slow = figures.steps.filter(({ totalDuration }) => totalDuration > longest / 1_000);
  const heat = Object.fromEntries(slow.map((it) => [it.elementId, { share: it.totalDuration / longest, label: millis(it.totalDuration) }]));
  const open = (element: string) => {
    const step = figures.steps.find(({ elementId }) => elementId === element);
    // A double click opens a collapsed subprocess, so its first click must not leave the page.
    if (step && step.type !== "SUB_PROCESS") go(["instances"], withStep(instancesOf(scope, figures), element)[step.running ? "running" : "completed"]);
  };
  return xml ? <Diagram xml={xml} counts={[]} heat={heat} onChoose={open} /> : null;
}

function Totals({ figures, scope }: { figures: Figures; scope: Query }) {
  const instances = instancesOf(scope, figures);
  const { columns, report } = text;
  const tile = (name: string, count: "started" | "completed" | "canceled" | "running" | "late" | "overdue", isBad = false) => (
    <Tile name={name} number={figures[count] ?? 0} to={href(["instances"], instances[count])} isBad={isBad} />
  );
  return (
    <ul class="tiles">
      {tile(columns.started, "started")}
      {tile(columns.completed, "completed")}
      {tile(columns.cancelled, "canceled")}
      {tile(report.runningNow, "running")}
      {(figures.target !== null || figures.late > 0) && tile(report.late, "late", true)}
      {(figures.target !== null || figures.steps.some(({ target }) => target !== null) || figures.overdue > 0) && tile(report.overdue, "overdue", true)}
    </ul>
  );
}

/** `versions` has the newest one first. */
export function Report({ versions }: { versions: Definition[] }) {
  const { query } = address.value;
  const selected = versions.find((it) => it.processDefinitionKey === query.version);
  const definition = selected ?? versions[0]!;
  const { processDefinitionId: process, processDefinitionKey: key } = definition;
  const period = periodOf(query);
  const isInvalid = period === "custom" && (isInvalidDate(query.from) || isInvalidDate(query.to));
  const data = useData(async () => (isInvalid ? undefined : load(process, selected, query)), [process, selected?.processDefinitionKey, query], false, POLL_MS);
  // Figures of other options would get the wrong links.
  const figures = data.value?.loadedFor === JSON.stringify([selected?.processDefinitionKey, query]) ? data.value : undefined;
  const path = `process-definitions/${key}/variable-names/search`;
  const names = useData(() => ask<Page<Api["VariableName"]>>({ method: "POST", path, body: {} }), [key], true).value?.items;
  const scope = { process, definition: selected?.processDefinitionKey ?? "" };
  const { report } = text;
  return (
    <>
      <div class="filters">
        <Choice label={text.spans.label} value={period} options={Object.entries(report.periods)} onValue={(period) => refine({ period, from: "", to: "" })} />
        {period === "custom" && <DateFilter label={text.audit.since} name="from" />}
        {period === "custom" && <DateFilter label={text.audit.until} name="to" />}
        <Choice
          label={text.columns.version}
          value={scope.definition}
          options={[["", text.common.all], ...versionOptions(versions)]}
          onValue={(version) => refine({ version })}
        />
        <Typed label={report.groupBy} value={query.group ?? ""} suggestions={names?.map(({ name }) => name)} onValue={(group) => refine({ group })} />
        {figures && (
          <span class="copy-as">
            <Act kind="quiet" do={() => exportReport(process, figures)}>
              {text.common.csv}
            </Act>
            <CopyAs calls={[figures.call]} />
          </span>
        )}
      </div>
      {isInvalid && <p class="trouble">{text.instances.faults.date}</p>}
      {!figures && data.problem && <Trouble problem={data.problem} />}
      {!isInvalid && (figures || !data.problem) && (
        <Loaded data={{ ...data, value: figures }}>
          {(figures) => (
            <>
              <Totals figures={figures} scope={scope} />
              {figures.variable && (
                <Section kind="stack" title={report.by(figures.variable)}>
                  <Groups figures={figures} scope={scope} variable={figures.variable} />
                </Section>
              )}
              <Section kind="stack" title={report.volume}>
                <VolumeChart figures={figures} scope={scope} />
              </Section>
              {figures.previous && (
                <Section kind="stack" title={report.previousPeriod}>
                  <Trouble problem={figures.previous.problem} />
                  {figures.previous.value && <Comparison figures={figures} previous={figures.previous.value} scope={scope} />}
                </Section>
              )}
              <div class="pair wide-first">
                <section class="stack" aria-label={text.columns.duration}>
                  <h2>
                    {text.columns.duration} {figures.target !== null && <span class="hint">{report.target(millis(figures.target))}</span>}
                  </h2>
                  <Durations figures={figures} scope={scope} />
                </section>
                <Section kind="stack" title={report.outcomes}>
                  <Outcomes figures={figures} scope={scope} />
                </Section>
              </div>
              <Section kind="stack" title={report.steps}>
                <Heat figures={figures} scope={scope} definition={definition} />
                <Steps figures={figures} scope={scope} />
              </Section>
              <p class="hint">{report.method}</p>
            </>
          )}
        </Loaded>
      )}
    </>
  );
}
