// Jobs that wait for workers, by type.

import { useState } from "preact/hooks";

import { address, refine } from "../shell/address";
import { FAILED_JOBS, type Filter, type Job, OPEN_JOB_STATES, USER_TASK_JOB, search, searchAll } from "../api";
import { now } from "../api/clock";
import { tidemill } from "../api/command";
import { JobDialog } from "../job/actions";
import { ClearFilters, FilterChoice, ProcessFilter } from "../ui/list";
import { useData } from "../api/live";
import { type Named, pageWithNames } from "../diagram/names";
import { CopyAs, Empty, InstanceCell, Loaded, LoadedPage, Message, Row, Table, Take, TimeCell, ago } from "../ui/parts";
import { limitOf, sortOf } from "../api/query";
import { may } from "../api/session";
import { formatted, named, text } from "../text";
import { WorkerWarning, handledJobs } from "../job/workers";

/** The number of jobs that the tiles count, oldest first. */
const JOBS_MAX = 5_000;
const ROWS = 50;
/** The number of recent jobs from which the list of workers is built. */
const SEEN_JOBS_MAX = 500;

/** Jobs of user tasks are on the Tasks page instead. */
const OPEN: Filter = { state: { $in: OPEN_JOB_STATES }, type: { $neq: USER_TASK_JOB } };
const WAITING: Filter = { ...OPEN, state: { $in: OPEN_JOB_STATES.filter((state) => state !== "FAILED") } };

/** Whether a worker has activated a job and its timeout has not expired. */
const isActivated = ({ state, deadline }: Job) =>
  OPEN_JOB_STATES.includes(state) && state !== "FAILED" && deadline !== null && Date.parse(deadline) > now();

export function JobRows({ jobs, sort }: { jobs: (Job & Named)[]; sort?: string }) {
  const [open, setOpen] = useState<Job & Named>();
  const { type, step, state, retries, worker, error, instance, created } = text.columns;
  const head = [
    { label: instance, sort: "processInstanceKey" },
    { label: type, sort: "type" },
    step,
    { label: state, sort: "state" },
    { label: retries, sort: "retries" },
    { label: worker, sort: "worker" },
    { label: created, sort: "creationTime" },
    ...(jobs.some((job) => job.errorMessage) ? [error] : []),
    "",
  ];
  return (
    <>
      <Table head={head} sort={sort}>
        {jobs.map((job) => (
          <Row key={job.jobKey}>
            <InstanceCell of={job.processInstanceKey} />
            <td class="name">{job.type}</td>
            <td class="name">{job.elementName}</td>
            <td>{named(text.jobStates, job.waitsFor ?? (job.state === "CREATED" && isActivated(job) ? "ACTIVATED" : job.state))}</td>
            <td class="numeric">{job.retries}</td>
            <td class="name">{job.worker || text.common.none}</td>
            <TimeCell at={job.creationTime} />
            {head.includes(error) && (
              <td class="message">
                <Message of={job.errorMessage} />
              </td>
            )}
            <td class="actions end">
              {OPEN_JOB_STATES.includes(job.state) && may("process:work") && (
                <button type="button" class="quiet" onClick={() => setOpen(job)}>
                  {text.job.act}
                </button>
              )}
            </td>
          </Row>
        ))}
      </Table>
      {open && <JobDialog job={open} onClose={() => setOpen(undefined)} />}
    </>
  );
}

/** Who worked on jobs of a type lately. */
async function workers(type: string) {
  const { items } = await search("jobs", { filter: handledJobs(type), sort: sortOf("-lastUpdateTime"), limit: SEEN_JOBS_MAX });
  return [...Map.groupBy(items, (job) => job.worker)].map(([worker, jobs]) => ({
    worker,
    latest: jobs[0]!.lastUpdateTime ?? jobs[0]!.creationTime,
    completed: jobs.filter((job) => job.state === "COMPLETED").length,
    failed: jobs.filter((job) => job.errorMessage !== null).length,
  }));
}

function Workers({ type }: { type: string }) {
  const data = useData(() => workers(type), [type]);
  const { columns, jobs } = text;
  if (data.value?.length === 0) return null;
  return (
    <>
      <h2>{jobs.workers}</h2>
      <Loaded data={data}>
        {(items) => (
          <Table head={[columns.worker, jobs.seen, columns.completed, jobs.failures]}>
            {items.map((item) => (
              <tr key={item.worker} data-row>
                <th scope="row">{item.worker || text.common.none}</th>
                <TimeCell at={item.latest} />
                <td class="numeric">{item.completed}</td>
                <td class={item.failed > 0 ? "numeric bad" : "numeric"}>{item.failed}</td>
              </tr>
            ))}
          </Table>
        )}
      </Loaded>
    </>
  );
}

function Types({ jobs, chosen }: { jobs: Job[]; chosen: string }) {
  const types = Map.groupBy(jobs, (job) => job.type);
  return (
    <ul class="tiles">
      {[...types].map(([type, jobs]) => {
        const failed = jobs.filter((job) => job.state === "FAILED").length;
        return (
          <li key={type}>
            <button
              type="button"
              class="tile"
              data-row
              aria-pressed={type === chosen}
              onClick={() => refine({ type: type === chosen ? "" : type })}
            >
              <strong>{type}</strong>
              <span>
                {formatted(jobs.length - failed)} {text.jobs.waiting}
                {failed > 0 && (
                  <span class="bad">
                    , {formatted(failed)} {text.jobs.failed}
                  </span>
                )}
              </span>
              <span class="hint">
                {text.jobs.oldest} {ago(jobs[0]!.creationTime)}
              </span>
            </button>
          </li>
        );
      })}
    </ul>
  );
}

function JobList() {
  const { type = "", state = "", process = "", sort = "creationTime", rows } = address.value.query;
  const base = state === "FAILED" ? FAILED_JOBS : state === "WAITING" ? WAITING : OPEN;
  const filter = { ...base, ...(type && { type }), processDefinitionId: process || undefined };
  const asked = { filter, sort: sortOf(sort), limit: limitOf(rows, ROWS) };
  const data = useData(() => pageWithNames(search("jobs", asked)), [asked]);
  const { jobStates, jobs, columns } = text;
  return (
    <>
      <h2>{type || text.jobs.open}</h2>
      <div class="filters">
        <FilterChoice label={columns.state} name="state" options={[["WAITING", jobs.notFailed], ["FAILED", jobStates.FAILED]]} />
        <ProcessFilter />
        <ClearFilters />
        <Take what="jobs" search={asked} />
        {type && <CopyAs command={tidemill("worker", type, "--jobs", "1")} />}
      </div>
      <LoadedPage data={data} empty={<p class="hint">{text.jobs.noneFound}</p>}>
        {(items) => <JobRows jobs={items} sort={sort} />}
      </LoadedPage>
    </>
  );
}

export function Jobs() {
  const { type = "" } = address.value.query;
  const data = useData(() => searchAll("jobs", { filter: OPEN, sort: sortOf("creationTime") }, JOBS_MAX));
  return (
    <>
      <h1>{text.pages.jobs}</h1>
      <Loaded data={data}>
        {({ items, page }) => {
          if (items.length === 0) return <Empty title={text.jobs.empty} hint={text.jobs.emptyHint} />;
          const needsWorker = items.some((job) => job.type === type && job.state !== "FAILED" && !job.waitsFor && !isActivated(job));
          return (
            <>
              {(items.length < page.totalItems || page.hasMoreTotalItems) && <p class="hint">{text.jobs.newest(items.length)}</p>}
              <Types jobs={items} chosen={type} />
              {needsWorker && <WorkerWarning type={type} />}
              {type && <Workers type={type} />}
              <JobList />
            </>
          );
        }}
      </Loaded>
    </>
  );
}
