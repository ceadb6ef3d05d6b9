// One process: the running instances of a version, its report, and the actions on it.

import { useMemo, useState } from "preact/hooks";

import type { Api } from "../api/types";
import { address, go, href, refine } from "../shell/address";
import { type Call, type Definition, type ElementCount, ask, getXml } from "../api";
import { Diagram } from "../diagram/diagram";
import { Findings, useFindings } from "../process/findings";
import { late } from "../ui/late";
import { useData } from "../api/live";
import { type Model, hasNoneStart, readModel } from "../diagram/model";
import {
  Act, Choice, CloseButton, CopyAs, Dialog, Empty, Loaded, May, Row, Switch, Table, Tabs, millis, tell,
} from "../ui/parts";
import { runningByVersion } from "../process/running";
import { type Passed, type Span, durations, isSpan, mean, spanOptions } from "../report/spans";
import { Start } from "../process/start";
import { formatted, text } from "../text";
import { searchVersions, versionOptions } from "../process/version-options";

const Report = late(async () => (await import("./report")).Report);

const VIEWS = ["now", "often", "long"] as const;
type View = (typeof VIEWS)[number];

function Elements(props: {
  counts: ElementCount[];
  passed: Map<string, Passed>;
  definition: Definition;
  model: Model;
}) {
  const { passed, model } = props;
  const { processDefinitionId: process, processDefinitionKey: definition } = props.definition;
  const order = [...model.elements.keys()];
  const counts = [...props.counts].sort((one, other) => order.indexOf(one.elementId) - order.indexOf(other.elementId));
  const { step, running, incidents, completed, cancelled } = text.columns;
  const link = (element: string, number: number, state: string) => (
    <td class="numeric">
      {number > 0 ? <a href={href(["instances"], { process, definition, element, state })}>{number}</a> : <>0</>}
    </td>
  );
  return (
    <Table head={[step, running, incidents, completed, cancelled, text.processes.mean]}>
      {counts.map((count) => {
        const took = passed.get(count.elementId);
        const average = took && mean(took);
        return (
          <Row key={count.elementId}>
            <th scope="row">{model.elements.get(count.elementId)?.name ?? count.elementId}</th>
            {link(count.elementId, count.active, "ACTIVE")}
            {link(count.elementId, count.incidents, "INCIDENT")}
            <td class="numeric">{count.completed}</td>
            <td class="numeric">{count.canceled}</td>
            <td class="numeric">{average === undefined ? text.common.none : millis(average)}</td>
          </Row>
        );
      })}
    </Table>
  );
}

/** How much of its heat an element has, and what stands on it. */
export function heatOf(passed: Passed[], view: View, process: string): Record<string, { share: number; label: string }> {
  const values = passed
    .filter((one) => one.elementId !== process)
    .map((one) => ({ id: one.elementId, value: view === "long" ? mean(one) : one.activated }))
    .filter((one): one is { id: string; value: number } => (one.value ?? 0) > 0);
  const most = Math.max(1, ...values.map((one) => one.value));
  const label = (value: number) => (view === "long" ? millis(value) : formatted(value));
  return Object.fromEntries(values.map(({ id, value }) => [id, { share: value / most, label: label(value) }]));
}

function Version({ definition }: { definition: Definition }) {
  const { processDefinitionKey: key, processDefinitionId: id } = definition;
  const { view = "now", time = "" } = address.value.query;
  const span: Span = isSpan(time) ? time : "all";
  const path = `process-definitions/${key}/statistics/element-instances`;
  const counts = useData(() => ask<Api["ElementCounts"]>({ method: "POST", path, body: {} }), [key]);
  const passed = useData(() => durations(key, span), [key, span]);
  const xml = useData(() => getXml(key), [key], true);
  const model = useMemo(() => readModel(xml.value ?? ""), [xml.value]);
  const findings = useFindings(`process-definitions/${key}`);
  const isHeat = view === "often" || view === "long";
  const items = passed.value?.items ?? [];
  return (
    <>
      <div class="filters">
        <Switch
          label={text.processes.view}
          value={view}
          options={VIEWS.map((name) => [name, text.processes.views[name]])}
          onValue={(name) => refine({ view: name === "now" ? "" : name })}
        />
        {isHeat && <Choice label={text.spans.label} value={span} options={spanOptions()} onValue={(time) => refine({ time })} />}
      </div>
      {xml.value && (
        <Diagram
          xml={xml.value}
          counts={counts.value?.items ?? []}
          warnings={findings}
          heat={isHeat ? heatOf(items, view, id) : undefined}
          onChoose={(element) => {
            const isCounted = counts.value?.items.some((item) => item.elementId === element && item.active + item.incidents > 0);
            // A double click opens a collapsed subprocess, so its first click must not leave the page.
            if (isCounted && model.elements.get(element)?.type !== "subProcess") go(["instances"], { process: id, definition: key, element, state: "ACTIVE" });
          }}
        />
      )}
      <Findings findings={findings} name={(element) => model.elements.get(element)?.name ?? element} />
      <h2>{text.processes.elements}</h2>
      <Loaded data={counts}>
        {({ items: counted }) => (
          <Elements
            counts={counted}
            passed={new Map(items.map((one) => [one.elementId, one]))}
            definition={definition}
            model={model}
          />
        )}
      </Loaded>
    </>
  );
}

/** Deletes a version, after saying what still runs of it. */
function Delete({ definition, onClose }: { definition: Definition; onClose: () => void }) {
  const { processDefinitionKey: key, processDefinitionId: id, version } = definition;
  const running = useData(() => runningByVersion(id), [id]);
  const call: Call = { method: "POST", path: `resources/${key}/deletion`, body: {} };
  const act = async () => {
    await ask(call);
    onClose();
    refine({ version: "" });
    tell(text.processes.deleted(`${id} v${version}`));
  };
  return (
    <Dialog title={text.processes.delete(`v${version}`)} onClose={onClose}>
      <Loaded data={running}>
        {(counts) => {
          const count = counts.get(key)?.running ?? 0;
          return <p>{count > 0 ? text.processes.deleteRunning(count) : text.processes.deleteAsk}</p>;
        }}
      </Loaded>
      <p class="actions end">
        <CopyAs calls={[call]} />
        <CloseButton onClose={onClose} />
        <Act kind="danger" do={act} disabled={!running.value}>
          {text.processes.delete(`v${version}`)}
        </Act>
      </p>
    </Dialog>
  );
}

/** A process with only message, signal or timer start events cannot be started by a client. */
function StartButton({ definition, onClick }: { definition: Definition; onClick: () => void }) {
  const { processDefinitionKey: key, processDefinitionId: id } = definition;
  const model = useData(async () => readModel(await getXml(key)), [key], true).value;
  return model && hasNoneStart(model, id) ? (
    <button type="button" class="main" onClick={onClick}>
      {text.processes.start}
    </button>
  ) : null;
}

export function Process({ of }: { of: string }) {
  const [open, setOpen] = useState<"start" | "delete">();
  const data = useData(async () => (await searchVersions(of)).items, [of]);
  const { version = "" } = address.value.query;
  const isReport = address.value.path[2] === "report";
  const tabs = [
    { id: "diagram", name: text.processes.diagram, to: href(["processes", of], { version }) },
    { id: "report", name: text.report.title, to: href(["processes", of, "report"]) },
  ];
  const close = () => setOpen(undefined);
  return (
    <Loaded data={data}>
      {(items) => {
        const definition = items.find((item) => item.processDefinitionKey === version) ?? items[0];
        if (!definition) return <Empty title={text.processes.gone} />;
        const options = versionOptions(items);
        const other = items[items.indexOf(definition) + 1] ?? items[items.indexOf(definition) - 1];
        const [a, b] = [definition, other].map((one) => one?.version ?? 0).sort((one, other) => one - other);
        return (
          <>
            <header class="head">
              <div>
                <h1>{definition.name ?? of}</h1>
                <p class="hint">
                  {of} · {definition.resourceName}
                </p>
              </div>
              <div class="actions">
                {!isReport && (
                  <Choice label={text.columns.version} value={definition.processDefinitionKey} options={options} onValue={(version) => refine({ version })} />
                )}
                {other && (
                  <a class="button" href={href(["processes", of, "compare"], { a: String(a), b: String(b) })}>
                    {text.versions.title}
                  </a>
                )}
                <button type="button" onClick={() => go(["instances"], { process: of, state: "ACTIVE" })}>
                  {text.pages.instances}
                </button>
                {!isReport && (
                  <May do="process:deploy">
                    <button type="button" onClick={() => setOpen("delete")}>
                      {text.processes.delete(`v${definition.version}`)}
                    </button>
                  </May>
                )}
                <May do="process:start">
                  <StartButton definition={definition} onClick={() => setOpen("start")} />
                </May>
              </div>
            </header>
            <Tabs label={text.steps.view} current={isReport ? "report" : "diagram"} tabs={tabs} />
            {isReport ? <Report versions={items} /> : <Version key={definition.processDefinitionKey} definition={definition} />}
            {open === "start" && <Start definition={definition} onClose={close} />}
            {open === "delete" && <Delete definition={definition} onClose={close} />}
          </>
        );
      }}
    </Loaded>
  );
}
