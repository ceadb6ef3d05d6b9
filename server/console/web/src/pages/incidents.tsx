// Open incidents, grouped by cause or as a list.

import { useMemo, useState } from "preact/hooks";

import { type Query, address, href, refine } from "../shell/address";
import { createdAt, type Filter, type Incident, type Page, search, searchAll } from "../api";
import { Bulk } from "../batch/bulk";
import { type Group, type NamedIncident, containing, filterOf, groups } from "../incident/cause";
import { now } from "../api/clock";
import { tidemill } from "../api/command";
import { ClearFilters, DateFilter, ProcessFilter, SelectionBar, useSelection } from "../ui/list";
import { useData } from "../api/live";
import { pageWithNames } from "../diagram/names";
import {
  Act, CopyAs, Empty, InstanceCell, InstanceLink, Loaded, More, PageHead, Row, Switch, Table, Take, Time, TimeCell, Typed, ago,
  tell,
} from "../ui/parts";
import { between, isInvalidDate, limitOf, sortOf } from "../api/query";
import { retry, retryCalls } from "../incident/retry";
import { may } from "../api/session";
import { formatted, text } from "../text";

/** The number of incidents that are grouped, newest first. */
const INCIDENTS_MAX = 5_000;
const ROWS = 50;
const EXAMPLE_COUNT = 5;
const CURVE_BARS = 32;

/** How long the incidents are cached while neither the newest one nor their number changes. */
const CACHE_MS = 30_000;
let cache: { for: string; at: number; found: Page<NamedIncident> } | undefined;

/** `raisedAfter` and `raisedBefore` have their own names, because links to the instance list carry them along. */
const openFilter = ({ process, raisedAfter, raisedBefore }: Query): Filter => ({
  state: "ACTIVE",
  processDefinitionId: process || undefined,
  creationTime: between(raisedAfter, raisedBefore),
});

/** The open incidents that match the process and date filters, newest first. */
export async function openIncidents(query: Query = {}): Promise<Page<NamedIncident>> {
  const asked = { filter: openFilter(query), sort: sortOf("-creationTime") };
  const newest = await search("incidents", { ...asked, limit: 1 });
  const version = JSON.stringify([asked.filter, newest.items[0]?.incidentKey, newest.page.totalItems]);
  if (cache?.for === version && Date.now() - cache.at < CACHE_MS) return cache.found;
  const found = await pageWithNames(searchAll("incidents", asked, INCIDENTS_MAX));
  cache = { for: version, at: Date.now(), found };
  return found;
}

/** When incidents began, from the first one until now. */
function Curve({ times, from }: { times: string[]; from: number }) {
  const span = Math.max(now() - from, 1);
  const bars = new Array<number>(CURVE_BARS).fill(0);
  for (const time of times) {
    const at = Math.floor(((Date.parse(time) - from) / span) * CURVE_BARS);
    bars[Math.min(Math.max(at, 0), CURVE_BARS - 1)]! += 1;
  }
  const most = Math.max(...bars);
  return (
    <svg class="curve" viewBox={`0 0 ${CURVE_BARS * 4} 24`} role="img" aria-label={text.incidents.curve}>
      {bars.map((count, at) => {
        const height = count ? Math.max((count / most) * 24, 2) : 0;
        return <rect key={at} x={at * 4} y={24 - height} width="3" height={height} />;
      })}
    </svg>
  );
}

export function RetryButton({ incident }: { incident: Incident }) {
  const act = async () => {
    await retry(incident);
    tell(text.incidents.retried);
  };
  return (
    <Act kind="main" needs="process:change" do={act}>
      {text.incidents.retry}
    </Act>
  );
}

/** The same retry as a command line. */
export function retryCommand({ incidentKey, jobKey, errorType }: Incident): string {
  const job = jobKey && errorType.endsWith("NO_RETRIES") ? ["--job", jobKey, "--retries", "1"] : [];
  return tidemill("resolve", incidentKey, ...job);
}

/** `scope` has the filters of the list that the group belongs to. */
function Cause({ group, from, scope }: { group: Group; from: number; scope: Query }) {
  const [isOpen, setOpen] = useState(false);
  const { incidents } = group;
  const latest = incidents[0]!;
  const isUniform = incidents.every(({ errorMessage }) => errorMessage === latest.errorMessage);
  return (
    <li class="cause">
      <button type="button" class="summary" data-row aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        <span class="number">{formatted(incidents.length)}</span>
        <span class="what">
          <span class="message clamped">{isUniform ? latest.errorMessage : group.message}</span>
          <span class="hint">
            {latest.processName} · {latest.elementName} · {text.incidents.latest} {ago(latest.creationTime)}
          </span>
        </span>
        <Curve times={incidents.flatMap((incident) => incident.creationTime ?? [])} from={from} />
      </button>
      {isOpen && (
        <div class="details">
          <p class="actions">
            <Bulk name={text.incidents.retryAll(incidents.length)} what="incident-resolution" body={{ incidentFilter: filterOf(incidents) }} kind="main" />
            <a href={href(["instances"], { ...scope, state: "INCIDENT", cause: group.id })}>{text.incidents.allInstances}</a>
          </p>
          <h3>{text.incidents.examples}</h3>
          <ul class="examples">
            {incidents.slice(0, EXAMPLE_COUNT).map((incident) => (
              <li key={incident.incidentKey}>
                <InstanceLink of={incident.processInstanceKey} />
                <span class="message clamped">{incident.errorMessage}</span>
                <Time at={incident.creationTime} />
              </li>
            ))}
          </ul>
          <CopyAs command={retryCommand(latest)} calls={retryCalls(latest)} />
        </div>
      )}
    </li>
  );
}

export function Causes({ causes, scope = {} }: { causes: Group[]; scope?: Query }) {
  const from = Math.min(...causes.map(({ incidents }) => createdAt(incidents.at(-1)!) || Infinity));
  return (
    <ul class="causes">
      {causes.map((group) => (
        <Cause key={group.id} group={group} from={from} scope={scope} />
      ))}
    </ul>
  );
}

function IncidentList({ filter }: { filter: Filter }) {
  const { sort = "-creationTime", rows } = address.value.query;
  const asked = { filter, sort: sortOf(sort), limit: limitOf(rows, ROWS) };
  const data = useData(() => pageWithNames(search("incidents", asked)), [asked]);
  const selection = useSelection(data.value?.items ?? [], (incident) => incident.incidentKey);
  const canSelect = may("process:change");
  const { columns } = text;
  const head = [
    { label: columns.instance, sort: "processInstanceKey" },
    { label: columns.process, sort: "processDefinitionId" },
    { label: columns.step, sort: "elementId" },
    columns.error,
    { label: columns.created, sort: "-creationTime" },
  ];
  return (
    <Loaded data={data}>
      {({ page }) => (
        <>
          <Table head={head} sort={sort} select={canSelect ? selection.head : undefined}>
            {selection.rows.map((incident) => (
              <Row key={incident.incidentKey}>
                {canSelect && selection.cell(incident)}
                <InstanceCell of={incident.processInstanceKey} />
                <td class="name">{incident.processName}</td>
                <td class="name">{incident.elementName}</td>
                <td class="message">
                  <span class="clamped">{incident.errorMessage}</span>
                </td>
                <TimeCell at={incident.creationTime} />
              </Row>
            ))}
          </Table>
          <SelectionBar of={selection}>
            <Bulk
              name={text.selection.retry}
              what="incident-resolution"
              body={{ incidentFilter: { incidentKey: { $in: selection.keys } } }}
              kind="main"
              onStart={selection.clear}
            />
          </SelectionBar>
          <More shown={selection.rows.length} page={page} />
        </>
      )}
    </Loaded>
  );
}

export function Incidents() {
  const { search = "", process = "", raisedAfter = "", raisedBefore = "", view = "" } = address.value.query;
  const scope = { process, raisedAfter, raisedBefore };
  const isInvalid = [raisedAfter, raisedBefore].some(isInvalidDate);
  const data = useData(async () => (isInvalid ? undefined : { ...(await openIncidents(scope)), scope }), [scope]);
  const items = data.value?.items;
  // The text is searched for here, so that it also matches names and ignores case.
  const shown = useMemo(() => containing(items ?? [], search), [items, search]);
  const causes = useMemo(() => groups(shown), [shown]);
  // The previous list stays on the page until the new one is loaded, but nothing may act on it.
  const isCurrent = JSON.stringify(data.value?.scope) === JSON.stringify(scope);
  const filter = search === "" ? openFilter(data.value?.scope ?? {}) : filterOf(shown);
  const isFiltered = [search, ...Object.values(scope)].some(Boolean);
  const { incidents } = text;
  return (
    <>
      <PageHead title={text.pages.incidents}>
        {isCurrent && (
          <p class="actions">
            <Take what="incidents" search={{ filter }} command={isFiltered ? undefined : tidemill("incidents")} />
            {shown.length > 0 && <Bulk name={text.instances.retryAll} what="incident-resolution" body={{ incidentFilter: filter }} />}
          </p>
        )}
      </PageHead>
      {(shown.length > 0 || isFiltered) && (
        <div class="filters">
          <Switch
            label={text.steps.view}
            value={view === "list" ? view : ""}
            options={[["", incidents.byCause], ["list", text.steps.views.list]]}
            onValue={(view) => refine({ view })}
          />
          <Typed label={incidents.search} value={search} onValue={(search) => refine({ search })} />
          <ProcessFilter />
          <DateFilter label={incidents.since} name="raisedAfter" />
          <DateFilter label={incidents.until} name="raisedBefore" />
          <ClearFilters />
        </div>
      )}
      {isInvalid ? (
        <p class="trouble">{text.instances.faults.date}</p>
      ) : (
        <Loaded data={data}>
          {({ items, page, scope }) => (
            <>
              <p class="hint">
                {shown.length > 0 && incidents.grouped(causes.length, shown.length)}{" "}
                {(items.length < page.totalItems || page.hasMoreTotalItems) && incidents.newest(items.length)}
              </p>
              {shown.length === 0 ? (
                <Empty title={isFiltered ? incidents.calmFiltered : incidents.calm} hint={isFiltered ? undefined : incidents.calmHint} />
              ) : view === "list" ? (
                <IncidentList filter={filter} />
              ) : (
                <Causes causes={causes} scope={{ ...scope, search }} />
              )}
            </>
          )}
        </Loaded>
      )}
    </>
  );
}
