// Two versions of a process side by side: what changed in the model, and which of them does better.

import { useState } from "preact/hooks";

import { address, href, refine } from "../shell/address";
import { type Definition, getXml } from "../api";
import { Diagram } from "../diagram/diagram";
import { late } from "../ui/late";
import { useData } from "../api/live";
import { readModel } from "../diagram/model";
import { Choice, Empty, Loaded, Table, Trouble, millis } from "../ui/parts";
import { runningByVersion } from "../process/running";
import { mayForAll } from "../api/session";
import { type Durations, type Span, durations, isSpan, mean, spanOptions } from "../report/spans";
import { formatted, locale, text } from "../text";
import { type ElementChange, changesBetween } from "../process/versions";
import { searchVersions } from "../process/version-options";

const MigrateInstances = late(async () => (await import("../instance/editors")).MigrateInstances);

async function load(a: Definition, b: Definition, span: Span) {
  const [running, before, after] = await Promise.all([
    runningByVersion(a.processDefinitionId),
    durations(a.processDefinitionKey, span),
    durations(b.processDefinitionKey, span),
  ]);
  return { running, passed: [before, after] as const };
}

/** Of the process as a whole; incidents are those of its elements. */
function sum({ hours, items }: Durations) {
  const total = { activated: 0, completed: 0, canceled: 0, incidents: 0, totalDuration: 0 };
  for (const hour of hours) for (const name of Object.keys(total) as (keyof typeof total)[]) total[name] += hour[name];
  return { ...total, incidents: items.reduce((sum, item) => sum + item.incidents, 0) };
}

const share = (part: number, of: number) =>
  of > 0 ? (part / of).toLocaleString(locale(), { style: "percent", maximumFractionDigits: 1 }) : text.common.none;
const took = (value?: number) => (value === undefined ? text.common.none : millis(value));

function Numbers({ data, pair }: { data: Awaited<ReturnType<typeof load>>; pair: [Definition, Definition] }) {
  const [a, b] = data.passed.map(sum) as [ReturnType<typeof sum>, ReturnType<typeof sum>];
  const { columns, versions: words } = text;
  const running = pair.map((one) => data.running.get(one.processDefinitionKey)?.running ?? 0);
  const rows: [string, string, string][] = [
    [columns.running, formatted(running[0]!), formatted(running[1]!)],
    [words.started, formatted(a.activated), formatted(b.activated)],
    [columns.completed, formatted(a.completed), formatted(b.completed)],
    [columns.duration, took(mean(a)), took(mean(b))],
    [words.incidents, share(a.incidents, a.activated), share(b.incidents, b.activated)],
    [columns.cancelled, share(a.canceled, a.activated), share(b.canceled, b.activated)],
  ];
  return (
    <Table head={["", ...pair.map((one) => `v${one.version}`)]}>
      {rows.map(([name, before, after]) => (
        <tr key={name} data-row>
          <th scope="row">{name}</th>
          <td class="numeric">{before}</td>
          <td class="numeric">{after}</td>
        </tr>
      ))}
    </Table>
  );
}

/** The time that each element takes in both versions, those with the largest difference first. */
function Elements({ data, names }: { data: Awaited<ReturnType<typeof load>>; names: Map<string, string> }) {
  const [a, b] = data.passed.map(({ items }) => new Map(items.map((item) => [item.elementId, item])));
  const rows = [...names].map(([id, name]) => {
    const [before, after] = [a!.get(id), b!.get(id)].map((one) => one && mean(one));
    return { id, name, before, after, difference: Math.abs((after ?? 0) - (before ?? 0)) };
  });
  rows.sort((one, other) => other.difference - one.difference);
  const shown = rows.filter((row) => row.before !== undefined || row.after !== undefined);
  if (shown.length === 0) return <p class="hint">{text.versions.noTimes}</p>;
  return (
    <Table head={[text.columns.step, text.versions.before, text.versions.after]}>
      {shown.map(({ id, name, before, after }) => (
        <tr key={id} data-row>
          <th scope="row">{name}</th>
          <td class="numeric">{took(before)}</td>
          <td class="numeric">{took(after)}</td>
        </tr>
      ))}
    </Table>
  );
}

function Changes({ changes }: { changes: ElementChange[] }) {
  if (changes.length === 0) return <p>{text.versions.alike}</p>;
  return (
    <Table head={[text.columns.step, text.versions.change, text.versions.before, text.versions.after]}>
      {changes.flatMap(({ id, name, kind, facts }) =>
        (facts.length > 0 ? facts : [undefined]).map((fact, at) => (
          <tr key={`${id} ${at}`} data-row>
            <th scope="row">{at === 0 && name}</th>
            <td>{fact ? fact.name : <span class={`pill ${kind}`}>{text.versions.kinds[kind]}</span>}</td>
            <td class="message">{fact?.before}</td>
            <td class="message">{fact?.after}</td>
          </tr>
        )),
      )}
    </Table>
  );
}

function Pair({ a, b }: { a: Definition; b: Definition }) {
  const { time = "" } = address.value.query;
  const span: Span = isSpan(time) ? time : "all";
  const keys = [a.processDefinitionKey, b.processDefinitionKey];
  const data = useData(() => load(a, b, span), [...keys, span]);
  const files = useData(() => Promise.all(keys.map((key) => getXml(key))), keys, true);
  const [before = "", after = ""] = files.value ?? [];
  const changes = files.value ? changesBetween(before, after) : [];
  const marks = (kinds: ElementChange["kind"][]) =>
    Object.fromEntries(changes.filter((one) => kinds.includes(one.kind)).map((one) => [one.id, one.kind]));
  const names = new Map([...readModel(after).elements.values()].map(({ id, name }) => [id, name]));
  return (
    <>
      <Trouble problem={files.problem} />
      {files.value && (
        <>
          <div class="pair">
            <section aria-label={`v${a.version}`}>
              <h2>v{a.version}</h2>
              <Diagram xml={before} counts={[]} marks={marks(["removed", "changed"])} />
            </section>
            <section aria-label={`v${b.version}`}>
              <h2>v{b.version}</h2>
              <Diagram xml={after} counts={[]} marks={marks(["added", "changed"])} />
            </section>
          </div>
          <h2>{text.versions.changes}</h2>
          <Changes changes={changes} />
        </>
      )}
      <div class="head">
        <h2>{text.versions.numbers}</h2>
        <Choice label={text.spans.label} value={span} options={spanOptions()} onValue={(time) => refine({ time })} />
      </div>
      <Loaded data={data}>
        {(found) => (
          <>
            <Numbers data={found} pair={[a, b]} />
            <h2>{text.versions.times}</h2>
            <Elements data={found} names={names} />
          </>
        )}
      </Loaded>
    </>
  );
}

export function CompareVersions({ of }: { of: string }) {
  const [isMigrating, setMigrating] = useState(false);
  const data = useData(async () => (await searchVersions(of)).items, [of]);
  const { a = "", b = "" } = address.value.query;
  return (
    <Loaded data={data}>
      {(items) => {
        const find = (version: string) => items.find((item) => String(item.version) === version);
        const [newer, older] = [find(b) ?? items[0], find(a) ?? items[1]];
        if (!newer || !older) return <Empty title={text.versions.alone} />;
        const options = items.map((item): [string, string] => [String(item.version), `v${item.version}`]);
        return (
          <>
            <header class="head">
              <div>
                <h1>
                  {newer.name ?? of}: v{older.version} → v{newer.version}
                </h1>
                <p class="hint">
                  <a href={href(["processes", of])}>{of}</a>
                </p>
              </div>
              <div class="actions">
                <Choice label={text.versions.before} value={String(older.version)} options={options} onValue={(a) => refine({ a })} />
                <Choice label={text.versions.after} value={String(newer.version)} options={options} onValue={(b) => refine({ b })} />
                {mayForAll("process:change") && (
                  <button type="button" class="main" onClick={() => setMigrating(true)}>
                    {text.versions.migrate(`v${older.version}`, `v${newer.version}`)}
                  </button>
                )}
              </div>
            </header>
            <Pair key={`${older.processDefinitionKey} ${newer.processDefinitionKey}`} a={older} b={newer} />
            {isMigrating && (
              <MigrateInstances
                title={text.versions.migrate(`v${older.version}`, `v${newer.version}`)}
                filter={{}}
                process={of}
                definitions={[older.processDefinitionKey]}
                to={newer}
                onClose={() => setMigrating(false)}
              />
            )}
          </>
        );
      }}
    </Loaded>
  );
}
