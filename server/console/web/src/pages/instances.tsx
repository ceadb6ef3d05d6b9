// The list of process instances. Its filters are in the URL.

import { useEffect, useState } from "preact/hooks";

import { type Query, address, refine } from "../shell/address";
import { type Filter, type Instance, type Search, search } from "../api";
import { Bulk } from "../batch/bulk";
import { type Group, causeOf, containing, filterOf } from "../incident/cause";
import { withVariables } from "../instance/export";
import { LINK_PARAMETERS, VARIABLE_PARAMETERS, faultOf, instanceFilter, selectsFinished } from "../instance/filter";
import { late } from "../ui/late";
import { ClearFilters, DateFilter, FilterChoice, ProcessFilter, SelectionBar, useSelection } from "../ui/list";
import { useData } from "../api/live";
import { withNames } from "../diagram/names";
import {
  Act, Checkbox, Empty, InstanceCell, LoadedPage, PageHead, Pill, Row, Table, Take, TimeCell, Typed, duration, millis,
} from "../ui/parts";
import { limitOf, sortOf } from "../api/query";
import { runningByVersion } from "../process/running";
import { SavedFilters } from "../ui/saved-filters";
import { may, mayForAll } from "../api/session";
import { named, text } from "../text";
import { openIncidents } from "./incidents";

const MigrateInstances = late(async () => (await import("../instance/editors")).MigrateInstances);
const MoveTokens = late(async () => (await import("../instance/editors")).MoveTokens);

const ROWS = 50;
const NEWEST_FIRST = "-startDate";

/** The instances that the URL describes. The list, its count, its export and its actions all use this. */
interface Matches {
  search: Search;
  /** Which incidents of these instances a retry resolves. */
  incidentFilter: Filter;
  cause?: Group;
}

async function matchesOf(query: Query): Promise<Matches> {
  const filter = instanceFilter(query);
  const incidentFilter: Filter = {};
  if (filter.hasElementInstanceIncident) incidentFilter.elementId = filter.elementId;
  if (filter.errorMessage) incidentFilter.errorMessage = filter.errorMessage;
  let cause: Group | undefined;
  if (query.cause) {
    cause = causeOf(containing((await openIncidents(query)).items, query.search ?? ""), query.cause);
    const incidents = cause?.incidents ?? [];
    filter.processInstanceKey = { $in: [...new Set(incidents.map((incident) => incident.processInstanceKey))] };
    Object.assign(incidentFilter, filterOf(incidents));
  }
  return { search: { filter, sort: sortOf(query.sort ?? NEWEST_FIRST), limit: limitOf(query.rows, ROWS) }, incidentFilter, cause };
}

async function load(query: Query) {
  const matches = await matchesOf(query);
  return { ...(await search("process-instances", matches.search)), matches, loadedFor: JSON.stringify(query) };
}

/** The buttons that migrate instances of one process, or move their tokens. */
function ModelChanges(props: { names: [string, string]; filter: Filter; process: string; definitions: () => Promise<string[]>; onStart?: () => void }) {
  // The dialog keeps the instances that were selected when it opened.
  const [opened, setOpened] = useState<{ Dialog: typeof MoveTokens; filter: Filter; process: string; definitions: string[] }>();
  const { filter, process } = props;
  if (!mayForAll("process:change")) return null;
  return (
    <>
      {[MigrateInstances, MoveTokens].map((Dialog, at) => (
        <Act key={at} do={async () => setOpened({ Dialog, filter, process, definitions: await props.definitions() })}>
          {props.names[at]}
        </Act>
      ))}
      {opened && <opened.Dialog {...opened} onStart={props.onStart} onClose={() => setOpened(undefined)} />}
    </>
  );
}

/** Each action applies to those of the selected instances that can have it. */
function SelectionActions({ selected, incidentFilter, onStart }: { selected: Instance[]; incidentFilter?: Filter; onStart: () => void }) {
  const running = selected.filter((it) => !it.endDate);
  const filter = { processInstanceKey: { $in: selected.map((it) => it.processInstanceKey) } };
  const [process, otherProcess] = new Set(running.map((it) => it.processDefinitionId));
  const definitions = () => Promise.resolve([...new Set(running.map((it) => it.processDefinitionKey))]);
  const { selection, instance } = text;
  return (
    <>
      {process !== undefined && (
        <>
          <Bulk name={selection.retry} what="incident-resolution" body={{ filter, incidentFilter }} onStart={onStart} />
          <Bulk name={instance.suspend} what="suspension" body={{ filter }} onStart={onStart} />
          {running.some((it) => it.state === "SUSPENDED") && <Bulk name={instance.resume} what="resumption" body={{ filter }} onStart={onStart} />}
          {otherProcess === undefined && running.some((it) => it.state !== "SUSPENDED") && (
            <ModelChanges names={[selection.migrate, selection.move]} filter={filter} process={process} definitions={definitions} onStart={onStart} />
          )}
          <Bulk name={selection.cancel} what="cancellation" body={{ filter }} onStart={onStart} />
        </>
      )}
      {running.length < selected.length && <Bulk name={selection.delete} what="deletion" body={{ filter }} onStart={onStart} />}
    </>
  );
}

/** `matches` is undefined while the rows still belong to the previous filters. */
function InstanceRows({ items, matches }: { items: Instance[]; matches?: Matches }) {
  // Retrying is the only action on a selection for a user who is limited to some processes.
  const selection = useSelection(items, (it) => (matches && (it.hasIncident || mayForAll("process:change")) ? it.processInstanceKey : undefined));
  const canSelect = may("process:change");
  const hasBusinessIds = selection.rows.some((instance) => instance.businessId);
  const { columns } = text;
  const head = [
    { label: columns.key, sort: "processInstanceKey" },
    ...(hasBusinessIds ? [{ label: columns.businessId, sort: "businessId" }] : []),
    { label: columns.process, sort: "processDefinitionName" },
    { label: columns.state, sort: "state" },
    { label: columns.started, sort: "-startDate" },
    { label: columns.ended, sort: "-endDate" },
    columns.duration,
  ];
  return (
    <>
      <Table head={head} sort={address.value.query.sort ?? NEWEST_FIRST} select={canSelect ? selection.head : undefined}>
        {selection.rows.map((instance) => (
          <Row key={instance.processInstanceKey}>
            {canSelect && selection.cell(instance)}
            <InstanceCell of={instance.processInstanceKey} />
            {hasBusinessIds && <td class="name">{instance.businessId ?? text.common.none}</td>}
            <td class="name">
              {instance.processDefinitionName ?? instance.processDefinitionId}{" "}
              <span class="hint">v{instance.processDefinitionVersion}</span>
            </td>
            <td>
              <Pill state={instance.state} hasIncident={instance.hasIncident} isStuck={instance.isStuck} />
            </td>
            <TimeCell at={instance.startDate} />
            <TimeCell at={instance.endDate} />
            <td class="numeric">{duration(instance.startDate, instance.endDate)}</td>
          </Row>
        ))}
      </Table>
      <SelectionBar of={selection}>
        <SelectionActions
          selected={selection.rows.filter((it) => selection.keys.includes(it.processInstanceKey))}
          incidentFilter={matches?.incidentFilter}
          onStart={selection.clear}
        />
      </SelectionBar>
    </>
  );
}

/** Actions on all instances that match the filters. */
function Actions({ matches: { search, incidentFilter } }: { matches: Matches }) {
  const isEverything = Object.keys(search.filter ?? {}).length === 0;
  const filter = isEverything ? { state: "ACTIVE" } : search.filter!;
  const { query } = address.value;
  if (selectsFinished(query)) return <Bulk name={text.instances.deleteAll} what="deletion" body={{ filter }} />;
  const definitions = async () =>
    query.definition ? [query.definition] : [...(await runningByVersion(query.process!))].filter(([, it]) => it.running > 0).map(([key]) => key);
  const toCancel = isEverything ? { state: { $in: ["ACTIVE", "SUSPENDED"] } } : filter;
  const { instances } = text;
  const consent = isEverything ? instances.everything : undefined;
  return (
    <>
      {filter.state === "SUSPENDED" ? (
        <Bulk name={instances.resumeAll} what="resumption" body={{ filter }} />
      ) : (
        <>
          <Bulk name={instances.retryAll} what="incident-resolution" body={{ filter, incidentFilter }} consent={consent} />
          <Bulk name={instances.suspendAll} what="suspension" body={{ filter }} consent={consent} />
          {query.process && <ModelChanges names={[instances.migrateAll, instances.moveAll]} filter={filter} process={query.process} definitions={definitions} />}
        </>
      )}
      <Bulk name={instances.cancelAll} what="cancellation" body={{ filter: toCancel }} consent={consent} />
    </>
  );
}

/** Describes the conditions that a link from a diagram or a report has set. They have no fields. */
function LinkConditions({ query }: { query: Query }) {
  const { definition = "", element = "", group } = query;
  const load = async () => {
    const filter = definition ? { processDefinitionKey: definition } : { processDefinitionId: query.process ?? "", isLatestVersion: true };
    return (await withNames((await search("process-definitions", { filter })).items.map((it) => ({ ...it, elementId: element }))))[0];
  };
  const found = useData(load, [definition, query.process, element], true).value;
  const { instances, columns } = text;
  const atLeast = (ms?: string) => ms && instances.atLeast(millis(Number(ms)));
  const ofElement = [named(instances.elementStates, query.elementState ?? "ACTIVE"), query.elementLate && instances.pastTarget, atLeast(query.elementMinDuration)];
  const parts = [
    definition && `${columns.version}: ${found?.version ?? definition}`,
    element && `${columns.step}: ${found?.elementName ?? element} (${ofElement.filter(Boolean).join(", ")})`,
    query.minDuration && `${columns.duration}: ${atLeast(query.minDuration)}`,
    group && `${group}: ${query.groupValue || (query.groupOthers ? text.report.otherValues : text.report.noValue)}`,
  ];
  return <p class="hint">{parts.filter(Boolean).join(" · ")}</p>;
}

/** The conditions on variables, and an empty field for the next one. */
function VariableFilters({ query }: { query: Query }) {
  const { variable, variableHint } = text.instances;
  return VARIABLE_PARAMETERS.slice(0, VARIABLE_PARAMETERS.findLastIndex((name) => query[name]) + 2).map((name, at) => (
    <Typed key={name} label={at > 0 ? `${variable} ${at + 1}` : variable} value={query[name] ?? ""} hint={variableHint} onValue={(value) => refine({ [name]: value })} />
  ));
}

export function Instances() {
  const { query } = address.value;
  const [exportsVariables, setExportsVariables] = useState(true);
  const [hasAllFilters, setAllFilters] = useState(false);
  const usesMoreFilters = Object.keys(query).some((name) => !["state", "process", "sort", "rows"].includes(name));
  useEffect(() => void (usesMoreFilters && setAllFilters(true)), [usesMoreFilters]);
  const fault = faultOf(query);
  const found = useData(() => (fault ? Promise.resolve(undefined) : load(query)), [query]);
  // The previous list stays on the page until the new one is loaded, but nothing may act on it.
  const matches = found.value?.loadedFor === JSON.stringify(query) ? found.value.matches : undefined;
  const { instances, columns } = text;
  return (
    <>
      <PageHead title={text.pages.instances}>
        <div class="actions">
          {matches && (
            <Take what="process-instances" search={matches.search} extend={exportsVariables ? withVariables : undefined}>
              <Checkbox label={instances.withVariables} value={exportsVariables} onValue={setExportsVariables} />
            </Take>
          )}
          {matches && <Actions matches={matches} />}
        </div>
      </PageHead>
      {!found.problem?.lacksHistory && (
        <div class="filters">
          <FilterChoice label={instances.state} name="state" options={Object.entries({ ...text.states, ...instances.states })} />
          <ProcessFilter resets={LINK_PARAMETERS} />
          {!hasAllFilters && (
            <button type="button" class="link more-filters" onClick={() => setAllFilters(true)}>
              {instances.moreFilters}
            </button>
          )}
          <Typed label={columns.businessId} value={query.businessId ?? ""} onValue={(businessId) => refine({ businessId })} />
          <Typed label={instances.error} value={query.error ?? ""} onValue={(error) => refine({ error })} />
          <VariableFilters query={query} />
          <DateFilter label={instances.since} name="since" />
          <DateFilter label={instances.until} name="until" />
          <DateFilter label={instances.endedAfter} name="endedAfter" />
          <DateFilter label={instances.endedBefore} name="endedBefore" />
          <ClearFilters />
        </div>
      )}
      <SavedFilters page="instances" />
      {fault && <p class="trouble">{instances.faults[fault]}</p>}
      {query.cause && matches && (
        <p class="hint">
          {matches.cause ? instances.cause(matches.cause.incidents[0]!.elementName, matches.cause.message) : instances.causeGone}
        </p>
      )}
      {!fault && LINK_PARAMETERS.some((name) => query[name]) && <LinkConditions query={query} />}
      {!fault && (
        <LoadedPage data={found} empty={<Empty title={instances.empty} hint={instances.emptyHint} />}>
          {(items) => <InstanceRows items={items} matches={matches} />}
        </LoadedPage>
      )}
    </>
  );
}
