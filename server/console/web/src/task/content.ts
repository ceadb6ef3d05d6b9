// Loads one task, its form and its variables.

import { type Variable, get, problemOf, searchAll } from "../api";
import { loadedOf } from "../form-data";
import { sortOf } from "../query";
import { may } from "../session";
import { type Task, jobForm, jobTasks } from "./job-tasks";

const VARIABLES_MAX = 500;

/** `key` is the key of a user task, or that of the job of a job-based one. */
export async function loadTask(key: string): Promise<Task> {
  try {
    return await get<Task>(`user-tasks/${encodeURIComponent(key)}`);
  } catch (error) {
    const task = problemOf(error).status === 404 && (await jobTasks({ jobKey: key })).items[0];
    if (!task) throw error;
    return task;
  }
}

/** The names of the user task API. */
export type Action = "claim" | "assign" | "unassign" | "update" | "complete" | "overwriteVariables";

/** A task, and the actions that the broker permits on it. */
export async function loadWithActions(key: string): Promise<{ task: Task; actions: Action[] }> {
  const task = await loadTask(key);
  if (task.job) return { task, actions: may("job:work") && task.state === "CREATED" ? ["complete", "overwriteVariables"] : [] };
  return { task, ...(await get<{ actions: Action[] }>(`user-tasks/${task.userTaskKey}/actions`)) };
}

/** The scopes of a task, innermost first, and the names of their variables. The engine has neither once the task has ended. */
async function scopesOf({ userTaskKey }: Task): Promise<{ names?: string[] | null; scopeKeys?: string[] | null }> {
  try {
    return await get(`/query/task-variables/${userTaskKey}`);
  } catch (error) {
    if (problemOf(error).status === 404) return {};
    throw error;
  }
}

/** The variables that are visible in the first scope. An inner variable shadows an outer one with the same name. */
async function visibleVariables(instance: string, scopes: string[]): Promise<Variable[]> {
  const filter = { processInstanceKey: instance, scopeKey: { $in: scopes } };
  const { items } = await searchAll<Variable>("variables", { filter, sort: sortOf("name"), hasWholeValues: true }, VARIABLES_MAX);
  const depth = ({ scopeKey }: Variable) => scopes.indexOf(scopeKey);
  const byName = [...Map.groupBy(items, ({ name }) => name).values()];
  // A full page may end among the variables of one name, so its innermost one may be missing.
  if (items.length >= VARIABLES_MAX) byName.pop();
  return byName.map((variables) => variables.sort((one, other) => depth(one) - depth(other))[0]!);
}

/** The parts of a task that do not change while a user works on it. `outer` has the variables that are not local to the task. */
export async function loadContent(task: Task) {
  const path = `user-tasks/${task.userTaskKey}`;
  const { names, scopeKeys } = await scopesOf(task);
  const [schema, variables] = await Promise.all(
    task.job
      ? [jobForm(task), visibleVariables(task.processInstanceKey, scopeKeys ?? [task.elementInstanceKey, task.processInstanceKey])]
      : [
          get<{ schema: string } | undefined>(`${path}/form`).then((form) => form?.schema),
          searchAll<Variable>(`${path}/effective-variables`, { sort: sortOf("name"), hasWholeValues: true }, VARIABLES_MAX).then(({ items }) => items),
        ],
  );
  const outer = variables.filter(({ scopeKey }) => scopeKey !== task.elementInstanceKey).map(({ name }) => name);
  return { schema, loaded: loadedOf(variables, names ?? undefined), outer };
}
