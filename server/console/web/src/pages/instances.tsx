// The list of process instances. Its filters are in the URL.

import { type Query, address, refine } from "../address";
import { type Definition, type Filter, type Instance, type Search, get, search } from "../api";
import { Bulk } from "../bulk";
import { type Group, causeOf, containing, filterOf } from "../cause";
import { ClearFilters, DateFilter, ProcessFilter, SelectionBar, useSelection } from "../list";
import { useData } from "../live";
import { withNames } from "../names";
import { Choice, Empty, InstanceLink, Loaded, More, Pill, Row, Table, Take, Time, Typed, duration } from "../parts";
import { between, contains, containsAnywhere, isInvalidDate, limitOf, sortOf, variableOf } from "../query";
import { may } from "../session";
import { text } from "../text";
import { openIncidents } from "./incidents";

const ROWS = 50;
const NEWEST_FIRST = "-startDate";
const DATES = ["since", "until", "endedAfter", "endedBefore", "raisedAfter", "raisedBefore"];

/** The instances that the URL describes. The list, its count, its export and its actions all use this. */
interface Matches {
  search: Search;
  /** Which incidents of these instances a retry resolves. */
  incidentFilter: Filter;
  cause?: Group;
}

/** Why the URL cannot be turned into a filter. Ignoring a part of it would match too much. */
function faultOf(query: Query): string | undefined {
  if (query.variable && !variableOf(query.variable)) return text.instances.variableWrong;
  if (DATES.some((name) => isInvalidDate(query[name]))) return text.instances.sinceWrong;
  return undefined;
}

async function matchesOf(query: Query): Promise<Matches> {
  const filter: Filter = {};
  const incidentFilter: Filter = {};
  const hasIncident = query.state === "INCIDENT";
  if (hasIncident) Object.assign(filter, { state: "ACTIVE", hasIncident: true });
  else if (query.state === "STUCK") Object.assign(filter, { state: "ACTIVE", isStuck: true });
  else if (query.state) filter.state = query.state;
  if (query.process) filter.processDefinitionId = query.process;
  if (query.definition) filter.processDefinitionKey = query.definition;
  if (query.element) {
    Object.assign(filter, { elementId: query.element, elementInstanceState: "ACTIVE" });
    if (hasIncident) filter.hasElementInstanceIncident = true;
    if (hasIncident) incidentFilter.elementId = query.element;
  }
  if (query.businessId?.trim()) filter.$or = containsAnywhere(["businessId"], query.businessId.trim());
  if (query.error) incidentFilter.errorMessage = filter.errorMessage = contains(query.error);
  if (query.since || query.until) filter.startDate = between(query.since, query.until);
  if (query.endedAfter || query.endedBefore) filter.endDate = between(query.endedAfter, query.endedBefore);
  if (query.variable) filter.variables = [variableOf(query.variable)];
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
  return { ...(await search<Instance>("process-instances", matches.search)), matches, loadedFor: JSON.stringify(query) };
}

/** `matches` is undefined while the rows still belong to the previous filters. */
function InstanceRows({ items, matches }: { items: Instance[]; matches?: Matches }) {
  const selection = useSelection(items, (it) => (matches && !it.endDate ? it.processInstanceKey : undefined));
  const canSelect = may("process:change");
  const hasBusinessIds = selection.rows.some((instance) => instance.businessId);
  const filter = { processInstanceKey: { $in: selection.keys } };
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
            <td>
              <InstanceLink of={instance.processInstanceKey} />
            </td>
            {hasBusinessIds && <td class="name">{instance.businessId ?? text.common.none}</td>}
            <td class="name">
              {instance.processDefinitionName ?? instance.processDefinitionId}{" "}
              <span class="hint">v{instance.processDefinitionVersion}</span>
            </td>
            <td>
              <Pill state={instance.state} hasIncident={instance.hasIncident} isStuck={instance.isStuck} />
            </td>
            <td>
              <Time at={instance.startDate} />
            </td>
            <td>
              <Time at={instance.endDate} />
            </td>
            <td class="numeric">{duration(instance.startDate, instance.endDate)}</td>
          </Row>
        ))}
      </Table>
      <SelectionBar of={selection}>
        <Bulk name={text.selection.retry} what="incident-resolution" body={{ filter, incidentFilter: matches?.incidentFilter }} onStart={selection.clear} />
        <Bulk name={text.instance.suspend} what="suspension" body={{ filter }} onStart={selection.clear} />
        {selection.rows.some((instance) => instance.state === "SUSPENDED") && (
          <Bulk name={text.instance.resume} what="resumption" body={{ filter }} onStart={selection.clear} />
        )}
        <Bulk name={text.selection.cancel} what="cancellation" body={{ filter }} onStart={selection.clear} />
      </SelectionBar>
    </>
  );
}

/** Actions on all running instances that match the filters. */
function Actions({ matches: { search, incidentFilter } }: { matches: Matches }) {
  const isEverything = Object.keys(search.filter ?? {}).length === 0;
  const filter = isEverything ? { state: "ACTIVE" } : search.filter!;
  if (filter.state === "COMPLETED" || filter.state === "TERMINATED") return null;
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
        </>
      )}
      <Bulk name={instances.cancelAll} what="cancellation" body={{ filter: toCancel }} consent={consent} />
    </>
  );
}

/** Names the version and the element that a link from a diagram has filtered by. */
function Location({ definition, element }: { definition: string; element: string }) {
  const load = async () => {
    if (!definition) return undefined;
    const found = await get<Definition>(`process-definitions/${encodeURIComponent(definition)}`);
    return (await withNames([{ ...found, elementId: element }]))[0];
  };
  const found = useData(load, [definition, element], true).value;
  const { version, step } = text.columns;
  const parts = [definition && `${version}: ${found?.version ?? definition}`, element && `${step}: ${found?.elementName ?? element}`];
  return <p class="hint">{parts.filter(Boolean).join(" · ")}</p>;
}

export function Instances() {
  const { query } = address.value;
  const fault = faultOf(query);
  const found = useData(() => (fault ? Promise.resolve(undefined) : load(query)), [query]);
  // The previous list stays on the page until the new one is loaded, but nothing may act on it.
  const matches = found.value?.loadedFor === JSON.stringify(query) ? found.value.matches : undefined;
  const { instances, common, columns } = text;
  return (
    <>
      <header class="head">
        <h1>{text.pages.instances}</h1>
        <p class="actions">
          {matches && <Take what="process-instances" search={matches.search} />}
          {matches && <Actions matches={matches} />}
        </p>
      </header>
      {!found.problem?.lacksHistory && (
        <div class="filters">
          <Choice
            label={instances.state}
            value={query.state ?? ""}
            options={[["", common.all], ...Object.entries(text.states)]}
            onValue={(state) => refine({ state })}
          />
          <ProcessFilter resets={["definition", "element"]} />
          <Typed label={columns.businessId} value={query.businessId ?? ""} onValue={(businessId) => refine({ businessId })} />
          <Typed label={instances.error} value={query.error ?? ""} onValue={(error) => refine({ error })} />
          <Typed
            label={instances.variable}
            value={query.variable ?? ""}
            hint={instances.variableHint}
            onValue={(variable) => refine({ variable })}
          />
          <DateFilter label={instances.since} name="since" />
          <DateFilter label={instances.until} name="until" />
          <DateFilter label={instances.endedAfter} name="endedAfter" />
          <DateFilter label={instances.endedBefore} name="endedBefore" />
          <ClearFilters />
        </div>
      )}
      {fault && <p class="trouble">{fault}</p>}
      {query.cause && matches && (
        <p class="hint">
          {matches.cause ? instances.cause(matches.cause.incidents[0]!.elementName, matches.cause.message) : instances.causeGone}
        </p>
      )}
      {(query.element || query.definition) && <Location definition={query.definition ?? ""} element={query.element ?? ""} />}
      {!fault && (
        <Loaded data={found}>
          {({ items, page }) =>
            items.length === 0 ? (
              <Empty title={instances.empty} hint={instances.emptyHint} />
            ) : (
              <>
                <InstanceRows items={items} matches={matches} />
                <More shown={items.length} page={page} />
              </>
            )
          }
        </Loaded>
      )}
    </>
  );
}
