// User tasks that are implemented as jobs, which was the default in Camunda's Modeler for a long time.
//
// Their assignment, due date and form are in the job's headers. The search API cannot filter or sort by headers, so the
// console loads these jobs and does that itself.

import { type Filter, type Job, type UserTask, OPEN_JOB_STATES, USER_TASK_JOB, get, getXml, searchAll, tryParse } from "../api";
import { withNames } from "../diagram/names";
import { sortOf } from "../api/query";
import { may } from "../api/session";

/** The number of open jobs (oldest first) and of completed jobs (newest first) that are loaded. */
export const JOB_TASKS_MAX = 1_000;
/** The priority of a native user task that does not set one. */
export const DEFAULT_PRIORITY = 50;
const EMBEDDED_FORM = "camunda-forms:bpmn:";

/** A job has no values for the fields that are optional here. */
type Native = "followUpDate" | "formKey" | "isSuspended" | "processDefinitionVersion" | "tags";

export interface Task extends Omit<UserTask, Native>, Partial<Pick<UserTask, Native>> {
  /** Set if the task is a job. `userTaskKey` is then the job's key. */
  job?: { formKey?: string };
  /** A few of its values, in lists. */
  summary?: string;
}

export const OPEN_JOB_TASKS: Filter = { type: USER_TASK_JOB, state: { $in: OPEN_JOB_STATES } };

function namesIn(header: string | undefined): string[] {
  const names = tryParse(header ?? "[]");
  return Array.isArray(names) ? names.map(String) : [];
}

export const excludedUsers = (task: Task) => namesIn(task.customHeaders["io.tidemill:excludedUsers"]);

/** The keys of the suspended instances of open jobs. */
async function suspendedInstances(jobs: Job[]): Promise<Set<string>> {
  const keys = jobs.filter((job) => !job.endTime).map((job) => job.processInstanceKey);
  if (keys.length === 0) return new Set();
  const filter = { processInstanceKey: { $in: keys }, state: "SUSPENDED" };
  const { items } = await searchAll("process-instances", { filter }, JOB_TASKS_MAX);
  return new Set(items.map((instance) => instance.processInstanceKey));
}

function dateIn(header = ""): string | null {
  // The header may end with the name of a time zone, as in `[Europe/Berlin]`.
  const time = Date.parse(header.replace(/\[.*\]$/, ""));
  return Number.isNaN(time) ? null : new Date(time).toISOString();
}

export async function jobTasks(filter: Filter, sort = "creationTime"): Promise<{ items: Task[]; isTruncated: boolean }> {
  if (!may("process:read")) return { items: [], isTruncated: false };
  const { items, page } = await searchAll("jobs", { filter: { ...filter, type: USER_TASK_JOB }, sort: sortOf(sort) }, JOB_TASKS_MAX);
  const suspended = await suspendedInstances(items);
  const tasks = (await withNames(items)).map((job): Task => {
    const header = (name: string) => job.customHeaders[`io.camunda.zeebe:${name}`];
    const formKey = header("formKey");
    const isOwnForm = formKey !== undefined && (/^\d+$/.test(formKey) || formKey.startsWith(EMBEDDED_FORM));
    return {
      ...job,
      userTaskKey: job.jobKey,
      elementId: job.elementId ?? "",
      name: job.elementName,
      state: OPEN_JOB_STATES.includes(job.state) ? "CREATED" : job.state === "COMPLETED" ? "COMPLETED" : "CANCELED",
      isSuspended: !job.endTime && suspended.has(job.processInstanceKey),
      assignee: header("assignee") ?? null,
      candidateGroups: namesIn(header("candidateGroups")),
      candidateUsers: namesIn(header("candidateUsers")),
      creationDate: job.creationTime,
      completionDate: job.endTime,
      dueDate: dateIn(header("dueDate")),
      priority: DEFAULT_PRIORITY,
      externalFormReference: isOwnForm ? null : (formKey ?? null),
      job: { formKey: isOwnForm ? formKey : undefined },
    };
  });
  return { items: tasks, isTruncated: items.length < page.totalItems };
}

/** The schema of a job's form, which is either deployed or embedded in the BPMN file. */
export async function jobForm({ job, processDefinitionKey }: Task): Promise<string | undefined> {
  const key = job?.formKey;
  if (key === undefined) return undefined;
  if (!key.startsWith(EMBEDDED_FORM)) return (await get(`forms/${key}`))?.schema;
  const model = new DOMParser().parseFromString(await getXml(processDefinitionKey), "text/xml");
  return [...model.getElementsByTagNameNS("*", "userTaskForm")].find(({ id }) => EMBEDDED_FORM + id === key)?.textContent;
}
