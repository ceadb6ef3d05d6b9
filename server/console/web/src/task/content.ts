// Loads one task, its form and its variables.

import { type Variable, get, problemOf, searchAll } from "../api";
import { loadedOf } from "../form-data";
import { engineState } from "../instance/engine-state";
import { sortOf } from "../query";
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

/** A job's scopes, innermost first, and the names of their variables. Undefined if the engine cannot list them. */
async function scopesOf(task: Task): Promise<{ scopes: string[]; names?: string[] } | undefined> {
  const state = await engineState(task.processInstanceKey).catch((error: unknown) => {
    // The instance has ended, or the user lacks the permission. After any other error the page tries again.
    if ([403, 404].includes(problemOf(error).status)) return undefined;
    throw error;
  });
  const parents = new Map(state?.elements.map((element) => [element.elementInstanceKeyText, element.flowScopeKeyText]));
  if (!state || !parents.has(task.elementInstanceKey)) return undefined;
  const scopes: string[] = [];
  for (let scope = task.elementInstanceKey; parents.has(scope) && !scopes.includes(scope); scope = parents.get(scope)!) {
    scopes.push(scope);
  }
  const names = state.variables.filter(({ scopeKeyText }) => scopes.includes(scopeKeyText)).map(({ name }) => name);
  return { scopes, names: state.incomplete.includes("variables") ? undefined : names };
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

/** The parts of a task that do not change while a user works on it. */
export async function loadContent(task: Task) {
  if (task.job) {
    const engine = await scopesOf(task);
    const scopes = engine?.scopes ?? [task.elementInstanceKey, task.processInstanceKey];
    const [schema, variables] = await Promise.all([jobForm(task), visibleVariables(task.processInstanceKey, scopes)]);
    return { schema, loaded: loadedOf(variables, engine?.names) };
  }
  const path = `user-tasks/${task.userTaskKey}`;
  const [form, variables, { names }] = await Promise.all([
    get<{ schema: string } | undefined>(`${path}/form`),
    searchAll<Variable>(`${path}/effective-variables`, { sort: sortOf("name"), hasWholeValues: true }, VARIABLES_MAX),
    get<{ names: string[] | null }>(`/query/task-variables/${task.userTaskKey}`),
  ]);
  return { schema: form?.schema, loaded: loadedOf(variables.items, names ?? undefined) };
}
