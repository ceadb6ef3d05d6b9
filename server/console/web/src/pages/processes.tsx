// Deployed processes with what runs of them.

import { address, href } from "../shell/address";
import { type Page, type ProcessCount, ask, searchAll } from "../api";
import { DeployButton } from "../process/deploy";
import { useData } from "../api/live";
import { Empty, Loaded, PageHead, Row, Table } from "../ui/parts";
import { comparator, sortOf } from "../api/query";
import { text } from "../text";

const PROCESSES_MAX = 10_000;

/** The latest version of each process and how many instances run of all its versions; those in trouble first. */
export async function processes() {
  const body = { page: { limit: PROCESSES_MAX } };
  const [definitions, counts] = await Promise.all([
    searchAll("process-definitions", { filter: { isLatestVersion: true } }, PROCESSES_MAX),
    ask<Page<ProcessCount>>({ method: "POST", path: "process-definitions/statistics/process-instances", body }),
  ]);
  const counted = new Map(counts.items.map((count) => [count.processDefinitionId, count]));
  const found = definitions.items.map((definition) => {
    const count = counted.get(definition.processDefinitionId);
    const incidents = count?.activeInstancesWithIncidentCount ?? 0;
    const sortName = (definition.name ?? definition.processDefinitionId).toLowerCase();
    return { ...definition, sortName, incidents, running: incidents + (count?.activeInstancesWithoutIncidentCount ?? 0) };
  });
  return found.sort((one, other) => other.incidents - one.incidents || other.running - one.running);
}

export function ProcessRows({ items, sort }: { items: Awaited<ReturnType<typeof processes>>; sort?: string }) {
  const { process, version, running, incidents } = text.columns;
  const head = [
    { label: process, sort: "sortName" },
    { label: version, sort: "-version" },
    { label: running, sort: "-running" },
    { label: incidents, sort: "-incidents" },
    "",
  ];
  return (
    <Table head={head} sort={sort}>
      {items.map(({ processDefinitionId: id, processDefinitionKey, name, ...item }) => (
        <Row key={processDefinitionKey}>
          <td class="name">
            <a href={href(["processes", id])}>{name ?? id}</a> {name && <span class="hint">{id}</span>}
          </td>
          <td class="numeric">{item.version}</td>
          <td class="numeric">
            <a href={href(["instances"], { state: "ACTIVE", process: id })}>{item.running}</a>
          </td>
          <td class="numeric">
            {item.incidents > 0 ? (
              <a class="bad" href={href(["incidents"], { process: id })}>
                {item.incidents}
              </a>
            ) : (
              <span class="hint">0</span>
            )}
          </td>
          <td class="actions end">
            <a href={href(["processes", id, "report"])} aria-label={`${text.report.title}: ${name ?? id}`}>
              {text.report.title}
            </a>
          </td>
        </Row>
      ))}
    </Table>
  );
}

export function Processes() {
  const data = useData(processes);
  const { sort = "-incidents" } = address.value.query;
  return (
    <>
      <PageHead title={text.pages.processes}>
        <DeployButton />
      </PageHead>
      <Loaded data={data}>
        {(items) =>
          items.length === 0 ? (
            <Empty title={text.processes.empty} hint={text.overview.emptyHint} command={text.overview.emptyCommand} />
          ) : (
            <ProcessRows items={items.toSorted(comparator(sortOf(sort)))} sort={sort} />
          )
        }
      </Loaded>
    </>
  );
}
