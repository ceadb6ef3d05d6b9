// Loads one task, its form and its variables.

import type { Api } from "../api/types";
import { type Variable, get, getText, ifStatus, problemOf, searchAll } from "../api";
import { type Assignment, type Submission, forDisplay, loadedOf, parseExactly } from "../form/data";
import { loadLibrary } from "../form/library";
import { type Content, layoutOf, usedNames } from "../form/schema";
import { sortOf } from "../api/query";
import { may } from "../api/session";
import { type Task, jobForm, jobTasks } from "./job-tasks";

/** If a task has more variables, those that its form uses are loaded by name. */
const VARIABLES_MAX = 500;
const NAMES_PER_SEARCH = 100;

/** `key` is the key of a user task, or that of the job of a job-based one. */
export async function loadTask(key: string): Promise<Task> {
  try {
    return await get(`user-tasks/${encodeURIComponent(key)}`);
  } catch (error) {
    const task = problemOf(error).status === 404 && (await jobTasks({ jobKey: key })).items[0];
    if (!task) throw error;
    return task;
  }
}

export type Permitted = Api["TaskActions"];

/** A task, and the actions that the broker permits on it. */
export async function loadWithActions(key: string): Promise<{ task: Task } & Permitted> {
  const task = await loadTask(key);
  const actions = may("job:work") && task.state === "CREATED" ? ["complete", "overwriteVariables"] : [];
  if (task.job) return { task, actions, isExcluded: false, isSuspended: false };
  return { task, ...(await get(`user-tasks/${task.userTaskKey}/actions`)) };
}

/** The scopes of a task, innermost first, and the names of their variables. The engine has neither once the task has ended. */
async function scopesOf({ userTaskKey }: Task): Promise<{ names?: string[] | null; scopeKeys?: string[] | null; mapped?: string[] | null }> {
  return get(`/query/task-variables/${userTaskKey}`).catch(ifStatus([404], {}));
}

/** The first variables of a task, or those with the given names. An inner variable shadows an outer one with the same name. */
async function visibleVariables(task: Task, scopes: string[], names?: string[]): Promise<{ variables: Variable[]; isPartial: boolean }> {
  const filter = { ...(names && { name: { $in: names } }), ...(task.job && { processInstanceKey: task.processInstanceKey, scopeKey: { $in: scopes } }) };
  const what = task.job ? "variables" : (`user-tasks/${task.userTaskKey}/effective-variables` as const);
  const limit = names ? names.length * scopes.length + 1 : VARIABLES_MAX;
  const { items } = await searchAll(what, { filter, sort: sortOf("name"), hasWholeValues: true }, limit);
  const depth = ({ scopeKey }: Variable) => scopes.indexOf(scopeKey);
  const byName = [...Map.groupBy(items, ({ name }) => name).values()];
  const isPartial = items.length >= limit;
  // A full page may end among the variables of one name, so its innermost one may be missing.
  if (isPartial && task.job) byName.pop();
  return { variables: byName.map((variables) => variables.sort((one, other) => depth(one) - depth(other))[0]!), isPartial };
}

const schemaOf = async (task: Task) =>
  task.job ? jobForm(task) : (await get(`user-tasks/${task.userTaskKey}/form`))?.schema;

/** The form of an open task, and the current values of its variables. */
export async function loadContent(task: Task): Promise<Content> {
  const { names, scopeKeys, mapped } = await scopesOf(task);
  const scopes = scopeKeys ?? [task.elementInstanceKey, task.processInstanceKey];
  const [schema, { variables, isPartial }] = await Promise.all([schemaOf(task), visibleVariables(task, scopes)]);
  if (schema && isPartial) {
    const layout = layoutOf(await loadLibrary(), { schema, loaded: loadedOf(variables, names ?? undefined), locked: [] }, {});
    const missing = usedNames(layout).filter((name) => !variables.some((it) => it.name === name));
    while (missing.length > 0) variables.push(...(await visibleVariables(task, scopes, missing.splice(0, NAMES_PER_SEARCH))).variables);
  }
  const isProtected = ({ name, scopeKey }: Variable) =>
    ["camunda", "loopCounter"].includes(name) || (scopeKey !== task.elementInstanceKey && !mapped?.includes(name));
  return { schema, loaded: loadedOf(variables, names ?? undefined), locked: variables.filter(isProtected).map(({ name }) => name) };
}

/** The submission that is stored with a completed task, and its form unless that has been deleted. */
export async function loadSubmission(task: Task): Promise<{ submission?: Submission; schema?: string }> {
  const unlessMissing = ifStatus([404], undefined);
  const json = task.job ? undefined : await getText(`user-tasks/${task.userTaskKey}/submission`).catch(unlessMissing);
  if (!json) return {};
  const { fields, shown } = parseExactly(json) as Submission;
  const withIndexes = ({ value, ...rest }: Assignment) => ({ ...(forDisplay(rest) as Assignment), value });
  return { submission: { fields: fields.map(withIndexes), shown }, schema: await schemaOf(task).catch(unlessMissing) };
}
