// Is all well? If not, what first?

import { href } from "../shell/address";
import { FAILED_JOBS, type Filter, OPEN_JOB_STATES, OPEN_TASK_STATES, type Page, USER_TASK_JOB, search } from "../api";
import { groups } from "../incident/cause";
import { late } from "../ui/late";
import { useData } from "../api/live";
import { Empty, InstanceLink, Loaded, PageHead, Row, Table, Tile, TimeCell, Trouble } from "../ui/parts";
import { sortOf } from "../api/query";
import { text } from "../text";
import { DeployButton } from "../process/deploy";
import { Causes, openIncidents } from "./incidents";
import { ProcessRows, processes } from "./processes";

const UnworkableTasks = late(async () => (await import("../task/unworkable")).UnworkableTasks);

const CAUSES = 5;
const INSTANCES = 5;
const PROCESSES = 10;

async function load() {
  const [found, incidents, tasks, jobTasks, failing] = await Promise.all([
    processes(),
    openIncidents(),
    search("user-tasks", { filter: { state: { $in: OPEN_TASK_STATES } }, limit: 1 }),
    search("jobs", { filter: { type: USER_TASK_JOB, state: { $in: OPEN_JOB_STATES } }, limit: 1 }),
    search("jobs", { filter: FAILED_JOBS, limit: 1 }),
  ]);
  const total = (...pages: Page<unknown>[]) => ({
    number: pages.reduce((sum, { page }) => sum + page.totalItems, 0),
    isMore: pages.some(({ page }) => page.hasMoreTotalItems),
  });
  return { processes: found, causes: groups(incidents.items), tasks: total(tasks, jobTasks), failing: total(failing) };
}

/** Instances can need attention without having an incident. */
async function loadDelayed() {
  const oldest = async (state: "OVERDUE" | "STUCK", filter: Filter) => ({
    state,
    ...(await search("process-instances", { filter, sort: sortOf("startDate"), limit: INSTANCES })),
  });
  return (await Promise.all([oldest("OVERDUE", { isOverdue: true }), oldest("STUCK", { state: "ACTIVE", isStuck: true })])).filter(({ items }) => items.length > 0);
}

function Delayed({ state, items, page }: Awaited<ReturnType<typeof loadDelayed>>[number]) {
  const { columns, overview, common } = text;
  return (
    <section class="stack" aria-label={overview.delayed[state]}>
      <h3>{overview.delayed[state]}</h3>
      <Table head={[columns.instance, columns.process, columns.started]}>
        {items.map((it) => (
          <Row key={it.processInstanceKey}>
            <td>
              <InstanceLink of={it.processInstanceKey} /> {it.businessId && <span class="business-id">{it.businessId}</span>}
            </td>
            <td class="name">{it.processDefinitionName ?? it.processDefinitionId}</td>
            <TimeCell at={it.startDate} />
          </Row>
        ))}
      </Table>
      {items.length < page.totalItems && (
        <p class="more">
          <a href={href(["instances"], { state, sort: "startDate" })}>{common.shown(items.length, page.totalItems, page.hasMoreTotalItems)}</a>
        </p>
      )}
    </section>
  );
}

export function Overview() {
  const data = useData(load);
  const delayed = useData(loadDelayed);
  const { overview } = text;
  return (
    <>
      <PageHead title={text.pages.overview}>
        <DeployButton />
      </PageHead>
      <Loaded data={data}>
        {({ processes, causes, tasks, failing }) => {
          if (processes.length === 0) {
            return <Empty title={overview.empty} hint={overview.emptyHint} command={overview.emptyCommand} />;
          }
          const sum = (name: "running" | "incidents") => processes.reduce((sum, item) => sum + item[name], 0);
          return (
            <>
              <ul class="tiles">
                <Tile name={overview.running} number={sum("running")} to={href(["instances"], { state: "ACTIVE" })} />
                <Tile name={overview.stopped} number={sum("incidents")} to={href(["incidents"])} isBad />
                <Tile name={overview.tasks} {...tasks} to={href(["tasks"], { view: "all" })} />
                <Tile name={overview.failing} {...failing} to={href(["jobs"], { state: "FAILED" })} isBad />
                {delayed.value?.map(({ state, page }) => (
                  <Tile key={state} name={overview.delayed[state]} number={page.totalItems} isMore={page.hasMoreTotalItems} to={href(["instances"], { state })} isBad />
                ))}
              </ul>
              <h2>{overview.trouble}</h2>
              {causes.length > 0 ? (
                <>
                  <Causes causes={causes.slice(0, CAUSES)} />
                  <p class="more">
                    <a href={href(["incidents"])}>{overview.allIncidents}</a>
                  </p>
                </>
              ) : (
                !delayed.value?.length && <p class="calm">{overview.calm}</p>
              )}
              <Trouble problem={data.problem ? undefined : delayed.problem} />
              {delayed.value?.map((it) => <Delayed key={it.state} {...it} />)}
              <UnworkableTasks />
              <h2>{overview.processes}</h2>
              <ProcessRows items={processes.slice(0, PROCESSES)} />
              {processes.length > PROCESSES && (
                <p class="more">
                  <a href={href(["processes"])}>{text.common.shown(PROCESSES, processes.length, false)}</a>
                </p>
              )}
            </>
          );
        }}
      </Loaded>
    </>
  );
}
