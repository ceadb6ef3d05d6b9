// One process instance: where it stands, what stops it, what it knows, and how it came there.

import { useMemo, useState } from "preact/hooks";

import { address, href, refine } from "../shell/address";
import {
  type Call, type Incident, type Instance as InstanceItem, type Page, ask, get, getText, getXml, search, searchAll,
} from "../api";
import { EvaluationRows } from "../decision/evaluations";
import type { NamedIncident } from "../incident/cause";
import { Diagram } from "../diagram/diagram";
import { isMasked } from "../form/data";
import { Changes } from "../instance/changes";
import { Compare } from "../instance/compare";
import { type Draft, previewOf, withSelection } from "../instance/draft";
import { type EngineState, engineState } from "../instance/engine-state";
import { tokensOf } from "../instance/modification";
import { countsOf, flowsAt, moments, stepsAt } from "../instance/moments";
import { Steps } from "../instance/steps";
import { stoppedAt, useRecords } from "../instance/log";
import { Travel } from "../instance/travel";
import { changesOf } from "../instance/values";
import { Stuck, Waits } from "../instance/waits";
import { tidy } from "../ui/json";
import { late } from "../ui/late";
import { useData } from "../api/live";
import { type Model, hasNoneStart, readModel } from "../diagram/model";
import { withNames } from "../diagram/names";
import {
  Act, BusinessId, CopyAs, Empty, InputField, InstanceCell, InstanceLink, Loaded, May, Message, Pill, Row, ShowMore, Table, Time,
  duration,
} from "../ui/parts";
import { type LogRecord, RecordRows } from "../ui/records";
import { retryCalls } from "../incident/retry";
import { may, mayForAll, session } from "../api/session";
import { Start } from "../process/start";
import { text } from "../text";
import { RetryButton, retryCommand } from "./incidents";
import { JobRows } from "./jobs";
import { Variables } from "./variables";
import { sortOf } from "../api/query";

const ModifyPanel = late(async () => (await import("../instance/editors")).ModifyPanel);

const STEPS_MAX = 5_000;
const INCIDENTS_MAX = 50;
/** More incident cards than this would push the diagram off the screen. */
const INCIDENTS_SHOWN = 2;
const RECORDS_SHOWN = 200;
/** Some changes, such as the deletion of a called instance, do not show in the state of the instance. */
const DETAILS_AGE_MS_MAX = 30_000;

const TABS = ["steps", "variables", "jobs", "decisions", "calls", "records", "compare"] as const;
type Tab = (typeof TABS)[number];

/** Loads what the history has about the parts of an instance. */
async function loadDetails(key: string) {
  const filter = { processInstanceKey: key };
  const call: Call = {
    method: "POST",
    path: `process-instances/${key}/incidents/search`,
    body: { filter: { state: "ACTIVE" }, page: { limit: INCIDENTS_MAX } },
  };
  const [counts, flows, steps, incidents, past, jobs, callers, called, decisions] = await Promise.all([
    get(`process-instances/${key}/statistics/element-instances`),
    get(`process-instances/${key}/sequence-flows`),
    searchAll("element-instances", { filter, sort: sortOf("startDate") }, STEPS_MAX),
    ask<Page<Incident>>(call),
    search("incidents", { filter, limit: INCIDENTS_MAX }),
    search("jobs", { filter, sort: sortOf("-creationTime") }),
    get(`process-instances/${key}/call-hierarchy`),
    search("process-instances", { filter: { parentProcessInstanceKey: key } }),
    may("decision:read") ? search("decision-instances", { filter }) : { items: [] },
  ]);
  return {
    counts: counts.items,
    flows: flows.items.map((flow) => flow.elementId),
    steps: await withNames(steps.items),
    incidents: await withNames(incidents.items),
    past: past.items,
    jobs: await withNames(jobs.items),
    decisions: decisions.items,
    callers: callers.filter((caller) => caller.processInstanceKey !== key),
    called: called.items,
  };
}

/** Returns a function that polls an instance. It loads the details only if the instance may have changed. */
function poller(key: string) {
  let known: { version: string; loadedAt: number; isSettled: boolean; details: Awaited<ReturnType<typeof loadDetails>> } | undefined;
  let state: EngineState | undefined;
  return async () => {
    const instance = await get(`process-instances/${encodeURIComponent(key)}`);
    const current = instance.endDate ? undefined : await engineState(key).catch(() => undefined);
    // A failed request must not close a modification that is being edited.
    state = current ?? state;
    const version = JSON.stringify([instance, current]);
    const showsChanges = Boolean(instance.endDate) || current?.incomplete.length === 0;
    if (known?.version !== version || !known.isSettled || performance.now() - known.loadedAt > DETAILS_AGE_MS_MAX) {
      // The history can lag behind the engine, so each version is loaded twice.
      const isSettled = showsChanges && known?.version === version;
      known = { version, loadedAt: performance.now(), isSettled, details: await loadDetails(key) };
    }
    return { instance, state, ...known.details };
  };
}

type Found = Awaited<ReturnType<ReturnType<typeof poller>>>;

function Stopped({ incident, instance }: { incident: NamedIncident; instance: string }) {
  const isHere = incident.processInstanceKey === instance;
  const reveal = () => {
    refine({ step: incident.elementId });
    document.querySelector(".diagram")?.scrollIntoView({ block: "nearest" });
  };
  const editVariables = () => {
    refine({ tab: "variables" });
    document.querySelector(".tabs")?.scrollIntoView({ block: "center" });
  };
  return (
    <section class="incident-card" aria-label={text.states.INCIDENT}>
      <div>
        <h2>
          {incident.elementName} <code class="hint">{incident.errorType}</code>
        </h2>
        <Message of={incident.errorMessage} />
        <p class="hint">
          <Time at={incident.creationTime} />
          {!isHere && (
            <>
              , {text.instance.inCalled} <InstanceLink of={incident.processInstanceKey} />
            </>
          )}
        </p>
      </div>
      <p class="actions">
        <RetryButton incident={incident} />
        {isHere && (
          <>
            <button type="button" onClick={editVariables}>
              {text.instance.mend}
            </button>
            <button type="button" onClick={reveal}>
              {text.instance.reveal}
            </button>
          </>
        )}
        <CopyAs command={retryCommand(incident)} calls={retryCalls(incident)} />
      </p>
    </section>
  );
}

function IncidentCards({ incidents, instance }: { incidents: NamedIncident[]; instance: string }) {
  const [isExpanded, setExpanded] = useState(false);
  return (
    <>
      {incidents.slice(0, isExpanded ? undefined : INCIDENTS_SHOWN).map((incident) => (
        <Stopped key={incident.incidentKey} incident={incident} instance={instance} />
      ))}
      {incidents.length > INCIDENTS_SHOWN && (
        <p>
          <button type="button" class="link" aria-expanded={isExpanded} onClick={() => setExpanded(!isExpanded)}>
            {isExpanded ? text.common.less : text.instance.moreIncidents}
          </button>
        </p>
      )}
    </>
  );
}

function Calls({ called }: { called: InstanceItem[] }) {
  const { key, process, state } = text.columns;
  return (
    <Table head={[key, process, state]}>
      {called.map((instance) => (
        <Row key={instance.processInstanceKey}>
          <InstanceCell of={instance.processInstanceKey} />
          <td class="name">{instance.processDefinitionName ?? instance.processDefinitionId}</td>
          <td>
            <Pill state={instance.state} hasIncident={instance.hasIncident} isStuck={instance.isStuck} />
          </td>
        </Row>
      ))}
    </Table>
  );
}

function Records({ records }: { records: LogRecord[] }) {
  const [count, setCount] = useState(RECORDS_SHOWN);
  const [find, setFind] = useState("");
  const shown = records.filter((record) => JSON.stringify(record).toLowerCase().includes(find.toLowerCase()));
  return (
    <>
      <div class="filters">
        <InputField label={text.records.filter} type="search" value={find} onValue={setFind} />
      </div>
      <RecordRows records={shown.slice(0, count)} />
      <ShowMore shown={count} total={shown.length} onMore={() => setCount(count + 5 * RECORDS_SHOWN)} />
    </>
  );
}

/** Starts an instance with the variables that this one had at its start, as far as they are known. */
function StartAlike({ instance, records, onClose }: { instance: InstanceItem; records: LogRecord[]; onClose: () => void }) {
  const key = instance.processInstanceKey;
  const filter = { processInstanceKey: key, scopeKey: key };
  const variables = useData(() => searchAll("variables", { filter }, 1_000), [key], true);
  const first = [...changesOf(records).values()]
    .filter(({ scope, values }) => scope === key && values[0]?.origin === text.variables.start)
    .map(({ name, values }) => ({ name, value: values[0]!.value, isTruncated: false }));
  const used = records.length > 0 ? first : (variables.value?.items ?? []);
  if (!variables.value) return null;
  const members = used.filter((one) => !one.isTruncated && !isMasked(one.value)).map((one) => `${JSON.stringify(one.name)}: ${one.value}`);
  return (
    <Start
      definition={{ ...instance, name: instance.processDefinitionName, version: instance.processDefinitionVersion }}
      variables={tidy(`{${members.join(", ")}}`)}
      hint={members.length < used.length ? text.instance.alikeCut : text.instance.alikeHint}
      onClose={onClose}
    />
  );
}

async function saveAsTest({ processInstanceKey: key, processDefinitionId: id }: InstanceItem) {
  const [content, { save }] = await Promise.all([getText(`process-instances/${key}/test-case`), import("../api/download")]);
  save(new Blob([content], { type: "application/json" }), `${id}-${key}.test.json`);
}

function Head({ found, records, model, onModify }: { found: Found; records: LogRecord[]; model: Model; onModify?: () => void }) {
  const [isStarting, setStarting] = useState(false);
  const { instance, callers } = found;
  const { processDefinitionId: id, processDefinitionVersion: version } = instance;
  return (
    <header class="head">
      <div>
        {callers.length > 0 && (
          <p class="hint">
            {text.instance.calledBy}{" "}
            {callers.map((caller, at) => (
              <>
                {at > 0 && " › "}
                <a href={href(["instances", caller.processInstanceKey])}>{caller.processDefinitionName}</a>
              </>
            ))}
          </p>
        )}
        <h1>
          {instance.processDefinitionName ?? id} <Pill state={instance.state} hasIncident={instance.hasIncident} isStuck={instance.isStuck} />
        </h1>
        <p class="hint">
          {instance.businessId && (
            <>
              <BusinessId of={instance.businessId} />{" "}
            </>
          )}
          <span class="key">{instance.processInstanceKey}</span> ·{" "}
          <a href={href(["processes", id], { version: instance.processDefinitionKey })}>
            {text.columns.version} {version}
          </a>{" "}
          · {text.columns.started} <Time at={instance.startDate} />
          {instance.endDate && ` · ${text.columns.duration}: ${duration(instance.startDate, instance.endDate)}`}
          {session.value.name && (
            <May do="system:read">
              {" · "}
              <a href={href(["audit"], { key: instance.processInstanceKey })}>{text.instance.changes}</a>
            </May>
          )}
        </p>
      </div>
      <p class="actions">
        {instance.state === "ACTIVE" && (
          <May do="process:change">
            <button type="button" disabled={!onModify} onClick={onModify}>
              {text.move.title}
            </button>
          </May>
        )}
        {!instance.endDate && <Changes instance={instance} model={model} />}
        {may("process:start") && hasNoneStart(model, id) && (
          <button type="button" onClick={() => setStarting(true)}>
            {text.instance.alike}
          </button>
        )}
        {mayForAll("process:read") && !instance.parentProcessInstanceKey && <Act do={() => saveAsTest(instance)}>{text.instance.saveAsTest}</Act>}
      </p>
      {isStarting && <StartAlike instance={instance} records={records} onClose={() => setStarting(false)} />}
    </header>
  );
}

function Page({ found, xml }: { found: Found; xml: string }) {
  const { instance, steps, incidents, past, jobs, called, decisions } = found;
  const key = instance.processInstanceKey;
  const { step: chosen = "", tab: asked = "", at: time = "" } = address.value.query;
  const at = time === "" || Number.isNaN(Number(time)) ? undefined : Number(time);
  const model = useMemo(() => readModel(xml), [xml]);
  const all = moments(steps, past);
  const records = useRecords(instance);
  const then = at === undefined ? steps : stepsAt(steps, at);
  const isPast = at !== undefined;
  const counts = isPast ? countsOf(then, stoppedAt(past, records, at)) : found.counts;
  const flows = isPast ? flowsAt(then, model) : found.flows;
  const numbers: Partial<Record<Tab, number>> = {
    steps: then.length, jobs: jobs.length, decisions: decisions.length, calls: called.length, records: records.length,
  };
  const tabs = TABS.filter((tab) => numbers[tab] !== 0 || tab === "steps");
  const tab: Tab = tabs.find((tab) => tab === asked) ?? "steps";
  const name = (id: string) => model.elements.get(id)?.name ?? id;
  const isActive = !instance.endDate;
  const { state } = found;
  const [edited, setDraft] = useState<Draft>();
  const draft = isActive && state ? edited : undefined;
  const modify = () => {
    refine({ at: "" });
    setDraft({ changes: [], selected: chosen, moving: [] });
  };
  const onChoose = (id: string) => (draft ? setDraft(withSelection(draft, id, model)) : refine({ step: id === chosen ? "" : id }));
  return (
    <div class="instance">
      <Head found={found} records={records} model={model} onModify={state && xml && !draft ? modify : undefined} />
      <div class="situation">
        {!isPast && !draft && (
          // The keyboard must be able to scroll it.
          <div class="status" tabIndex={0}>
            <IncidentCards incidents={incidents} instance={key} />
            {isActive && state && <Stuck state={state} names={name} />}
            {isActive && state && <Waits state={state} names={name} />}
          </div>
        )}
        {xml && (
          <Diagram xml={xml} isCompact counts={counts} flows={flows} preview={draft && previewOf(draft)} chosen={draft?.selected ?? chosen} onChoose={onChoose}>
            {draft && state && (
              <ModifyPanel
                instance={key}
                model={model}
                tokens={tokensOf(state, key)}
                draft={draft}
                onDraft={setDraft}
              />
            )}
          </Diagram>
        )}
      </div>
      {!draft && <Travel all={all} at={at} names={name} onMove={(at) => refine({ at: at === undefined ? "" : String(at) })} />}
      <nav class="tabs" aria-label={text.instance.tabs}>
        {tabs.map((name) => (
          <button key={name} type="button" aria-current={name === tab ? "true" : undefined} onClick={() => refine({ tab: name })}>
            {text.instance[name]} {numbers[name] !== undefined && <span class="hint">{numbers[name]}</span>}
          </button>
        ))}
        {chosen && (
          <button type="button" class="quiet" onClick={() => refine({ step: "" })}>
            {text.instance.onlyStep(name(chosen))} ✕
          </button>
        )}
      </nav>
      {tab === "steps" && <Steps steps={then} chosen={chosen} at={at} />}
      {tab === "variables" && (
        <Variables instance={instance} steps={steps} chosen={chosen} changes={changesOf(records, name)} at={at} />
      )}
      {tab === "jobs" && <JobRows jobs={jobs.filter((job) => chosen === "" || job.elementId === chosen)} />}
      {tab === "decisions" && <EvaluationRows items={decisions} />}
      {tab === "calls" && <Calls called={called} />}
      {tab === "records" && <Records records={records.filter((record) => at === undefined || record.timestamp <= at)} />}
      {tab === "compare" && <Compare instance={instance} steps={steps} />}
    </div>
  );
}

export function Instance({ of }: { of: string }) {
  const data = useData(useMemo(() => poller(of), [of]), [of]);
  const definition = data.value?.instance.processDefinitionKey;
  const xml = useData(async () => (definition ? getXml(definition) : ""), [definition], true);
  if (data.problem?.status === 404 && !data.value) {
    return <Empty title={text.instance.gone} hint={text.instance.goneHint} />;
  }
  return <Loaded data={data}>{(found) => <Page found={found} xml={xml.value ?? ""} />}</Loaded>;
}
