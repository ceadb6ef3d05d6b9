// Who changed what, on all brokers, found by what is in the address.

import type { Api } from "../api/types";
import { address, refine } from "../shell/address";
import { type Page, search } from "../api";
import { NEWEST_FIRST, asked } from "../admin/audited";
import { ClearFilters, DateFilter, FilterChoice } from "../ui/list";
import { useData } from "../api/live";
import { Empty, InstanceLink, Loaded, More, PageHead, Row, Table, Take, TimeCell, Typed } from "../ui/parts";
import { named, text } from "../text";

type Change = Api["AuditLogEntryItem"];

type Found = Page<Change> & { page: { missingBrokers?: number[] } };

function Thing({ of: change }: { of: Change }) {
  const { entities, cluster } = text.audit;
  // Brokers, topics and backups have no type of their own.
  if (change.entityType === "RESOURCE" && change.category === "ADMIN") {
    return (
      <>
        {cluster} <span class="hint">{change.request}</span>
      </>
    );
  }
  const { processInstanceKey: instance, relatedEntityKey: related } = change;
  if (instance && instance === change.entityKey) {
    return (
      <>
        {named(entities, change.entityType)} <InstanceLink of={instance} />
      </>
    );
  }
  return (
    <>
      {change.entityType === "RESOURCE" && related ? related : named(entities, change.entityType)} <span class="key">{change.entityKey}</span>
      {related && change.entityType !== "RESOURCE" && ` · ${related}`}
      {instance && (
        <>
          {" · "}
          {text.columns.instance} <InstanceLink of={instance} />
        </>
      )}
    </>
  );
}

function Changes({ items }: { items: Change[] }) {
  const { audit, columns } = text;
  const head = [
    { label: text.records.when, sort: NEWEST_FIRST },
    { label: audit.who, sort: "actorId" },
    { label: audit.kind, sort: "actorType" },
    { label: audit.operation, sort: "operationType" },
    { label: audit.entity, sort: "entityType" },
    { label: columns.result, sort: "result" },
  ];
  return (
    <Table head={head} sort={address.value.query.sort ?? NEWEST_FIRST}>
      {items.map((change) => (
        <Row key={change.auditLogKey}>
          <TimeCell at={change.timestamp} />
          <th scope="row">{change.actorId ?? text.common.none}</th>
          <td>{named(audit.kinds, change.actorType)}</td>
          <td title={change.request}>{named(audit.operations, change.operationType)}</td>
          <td class="message">
            <Thing of={change} />
          </td>
          <td class={change.result === "FAIL" ? "bad message" : undefined}>
            {named(audit.results, change.result)}
            {change.result === "FAIL" && ` (${change.reason})`}
          </td>
        </Row>
      ))}
    </Table>
  );
}

function Filters({ query }: { query: Record<string, string> }) {
  const { audit, columns } = text;
  return (
    <div class="filters">
      <Typed label={audit.who} value={query.who ?? ""} onValue={(who) => refine({ who })} />
      <FilterChoice label={audit.operation} name="operation" options={Object.entries(audit.operations)} />
      <FilterChoice label={audit.entity} name="entity" options={Object.entries(audit.entities)} />
      <Typed label={audit.key} value={query.key ?? ""} onValue={(key) => refine({ key })} />
      <FilterChoice label={columns.result} name="result" options={Object.entries(audit.results)} />
      <DateFilter label={audit.since} name="since" />
      <DateFilter label={audit.until} name="until" />
      <ClearFilters />
    </div>
  );
}

export function Audit() {
  const { query } = address.value;
  const data = useData(() => search("audit-logs", asked(query)) as Promise<Found>, [query]);
  const { audit } = text;
  if (data.problem?.lacksLogins) {
    return (
      <>
        <h1>{text.pages.audit}</h1>
        <Empty title={audit.off} hint={audit.offHint} command="tidemill start --auth basic" />
      </>
    );
  }
  return (
    <>
      <PageHead title={text.pages.audit}>
        <Take what="audit-logs" search={asked(query)} />
      </PageHead>
      <Filters query={query} />
      <Loaded data={data}>
        {({ items, page }) => (
          <>
            {page.missingBrokers && <p class="trouble">{audit.missing(page.missingBrokers.join(", "))}</p>}
            {items.length === 0 ? (
              <Empty title={audit.empty} hint={audit.hint} />
            ) : (
              <>
                <Changes items={items} />
                <More shown={items.length} page={page} />
              </>
            )}
          </>
        )}
      </Loaded>
    </>
  );
}
