// Finds the tasks of a list. Native user tasks are filtered and sorted by the broker, and job-based ones are merged in.

import { type Filter, OPEN_TASK_STATES, type Page, type Search, search } from "../api";
import { ROWS_MAX, comparator, containsAnywhere, sortOf, variableOf } from "../api/query";
import { OPEN_JOB_TASKS, type Task, jobTasks } from "./job-tasks";

export const VIEWS = ["todo", "mine", "free", "all", "completed"] as const;
export type View = (typeof VIEWS)[number];

/** The other views determine the assignee themselves. */
export const hasAnyAssignee = (view: View) => view === "all" || view === "completed";

export const ORDERS = {
  due: ["dueDate", "-priority", "creationDate"],
  priority: ["-priority", "creationDate"],
  newest: ["-creationDate"],
  oldest: ["creationDate"],
  name: ["name", "creationDate"],
  completed: ["-completionDate"],
};
export type Order = keyof typeof ORDERS;

export interface TaskQuery {
  view: View;
  order: Order;
  process: string;
  /** A candidate group, or empty for all. */
  group: string;
  /** A user name, or empty for all. */
  assignee: string;
  /** Part of a name or business ID, or `variable = value`. */
  text: string;
  user: string;
  groups: string[];
  limit: number;
}

/** The tasks of a view match at least one of these filters. */
function alternatives({ view, user, groups }: TaskQuery): Filter[] {
  const free = { assignee: { $exists: false } };
  if (view === "mine") return [{ assignee: user }];
  if (view === "free") return [free];
  if (view !== "todo") return [];
  return [{ assignee: user }, { ...free, candidateUser: user }, ...(groups.length > 0 ? [{ ...free, candidateGroup: { $in: groups } }] : [])];
}

/** The same condition for a job-based task. */
function isInView({ assignee, candidateUsers, candidateGroups }: Task, query: TaskQuery): boolean {
  const { view, user, groups, group } = query;
  if (query.assignee && assignee !== query.assignee) return false;
  if (group && !candidateGroups.includes(group)) return false;
  if (view === "mine") return assignee === user;
  if (view === "free") return !assignee;
  if (view !== "todo") return true;
  return assignee ? assignee === user : candidateUsers.includes(user) || candidateGroups.some((group) => groups.includes(group));
}

/** The search for native user tasks. */
export function searchOf(query: TaskQuery): Search {
  const variable = variableOf(query.text);
  const byText = query.text && !variable ? containsAnywhere(["name", "businessId"], query.text) : [];
  const byView = alternatives(query);
  const both = byText.flatMap((text) => byView.map((view) => ({ ...text, ...view })));
  const filter: Filter = {
    state: query.view === "completed" ? "COMPLETED" : { $in: OPEN_TASK_STATES },
    processDefinitionId: query.process || undefined,
    candidateGroup: query.group || undefined,
    assignee: query.assignee || undefined,
    processInstanceVariables: variable && [variable],
    $or: [both, byText, byView].find((filters) => filters.length > 0),
  };
  return { filter, sort: sortOf(...ORDERS[query.order]), limit: query.limit };
}

async function nativeTasks(query: TaskQuery): Promise<Page<Task>> {
  const { filter, sort = [], limit = 1 } = searchOf(query);
  if (query.order !== "due") return search("user-tasks", { filter, sort, limit });
  // Tasks without a due date belong at the end.
  const part = (hasDate: boolean, limit: number) =>
    search("user-tasks", { filter: { ...filter, dueDate: { $exists: hasDate } }, sort, limit: Math.max(limit, 1) });
  const dated = await part(true, limit);
  const others = await part(false, limit - dated.items.length);
  const totalItems = dated.page.totalItems + others.page.totalItems;
  const hasMoreTotalItems = dated.page.hasMoreTotalItems || others.page.hasMoreTotalItems;
  return { items: [...dated.items, ...others.items], page: { ...dated.page, totalItems, hasMoreTotalItems } };
}

async function matchingText(tasks: Task[], text: string): Promise<Task[]> {
  const variable = variableOf(text);
  const hasText = (value: string | null) => value?.toLowerCase().includes(text.toLowerCase());
  if (!variable || tasks.length === 0) return tasks.filter(({ name, businessId }) => hasText(name) || hasText(businessId));
  const filter = { processInstanceKey: { $in: tasks.map((task) => task.processInstanceKey) }, variables: [variable] };
  const { items } = await search("process-instances", { filter, limit: ROWS_MAX });
  const instances = new Set(items.map((instance) => instance.processInstanceKey));
  return tasks.filter((task) => instances.has(task.processInstanceKey));
}

/** The tasks of the current view, and the number of tasks in each of the `counted` views. */
export async function findTasks(query: TaskQuery, counted: View[]) {
  const processDefinitionId = query.process || undefined;
  const [native, open, completed] = await Promise.all([
    nativeTasks(query),
    jobTasks({ ...OPEN_JOB_TASKS, processDefinitionId }),
    // In a large history this search can time out. The native tasks are then still listed.
    query.view === "completed" ? jobTasks({ state: "COMPLETED", processDefinitionId }, "-endTime").catch(() => null) : undefined,
  ]);
  const count = async (view: View) => {
    const all = { ...query, view, text: "", assignee: hasAnyAssignee(view) ? query.assignee : "", limit: 1 };
    // The index of a person's tasks is in this order.
    const { page } = await search("user-tasks", { ...searchOf(all), sort: sortOf("creationDate") });
    return [view, page.totalItems + open.items.filter((task) => isInView(task, all)).length] as const;
  };
  const source = completed === null ? { items: [], isTruncated: false } : (completed ?? open);
  const jobs = await matchingText(source.items.filter((task) => isInView(task, query)), query.text);
  const merged = jobs.length > 0 ? [...native.items, ...jobs].sort(comparator(sortOf(...ORDERS[query.order]))) : native.items;
  return {
    items: merged.slice(0, query.limit),
    page: { ...native.page, totalItems: native.page.totalItems + jobs.length },
    counts: new Map(await Promise.all(counted.map(count))),
    hasMoreJobs: source.isTruncated,
    lacksJobs: completed === null,
  };
}
