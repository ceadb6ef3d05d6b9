// A few values of each task, which tell tasks with the same name apart. They are loaded in batches, and not at every poll.

import type { Api } from "../api/types";
import { ask } from "../api";
import { session } from "../api/session";
import { spoken } from "../ui/values";
import type { Task } from "./job-tasks";

/** The broker's limit. */
const TASKS_PER_REQUEST = 50;
const VALUES_SHOWN = 3;
const CACHE_MS = 60_000;

type Value = Api["TaskSummaryValue"];

/** It has only the tasks of the latest list. */
let cache = new Map<string, { loadedAt: number; values: Value[] }>();

const cacheKey = (task: Task) => `${task.userTaskKey} ${task.completionDate} ${session.value.name}`;
/** A summary is running text, so its names are not capitalized like the labels of fields. */
const nameOf = ({ path }: Value) => spoken(path.join(" ")).toLowerCase();

/** Returns the tasks with their `summary`. `isComplete` is false if some values could not be loaded. */
export async function withSummaries<T extends Task>(tasks: T[]): Promise<{ items: T[]; isComplete: boolean }> {
  const keys = new Set(tasks.map(cacheKey));
  const entries = (cache = new Map([...cache].filter(([key]) => keys.has(key))));
  const stale = tasks.filter((task) => Date.now() - (entries.get(cacheKey(task))?.loadedAt ?? 0) > CACHE_MS);
  let isComplete = true;
  try {
    while (stale.length > 0) {
      const batch = stale.splice(0, TASKS_PER_REQUEST);
      const body = { userTaskKeys: batch.map((task) => task.userTaskKey) };
      const { items } = await ask<Api["TaskSummaries"]>({ method: "POST", path: "user-tasks/summaries", body });
      for (const task of batch) {
        entries.set(cacheKey(task), { loadedAt: Date.now(), values: items.find((it) => it.userTaskKey === task.userTaskKey)?.values ?? [] });
      }
    }
  } catch {
    isComplete = false;
  }
  const valuesOf = (task: Task) => (entries.get(cacheKey(task))?.values ?? []).filter(({ text }) => text !== task.businessId);
  const summaries = new Map<Task, string>();
  for (const similar of Map.groupBy(tasks, (task) => `${task.processDefinitionId} ${task.elementId}`).values()) {
    // The variables with the most different values are shown.
    const byName = Map.groupBy(similar.flatMap(valuesOf), nameOf);
    const variety = new Map([...byName].map(([name, values]) => [name, new Set(values.map(({ text }) => text)).size]));
    for (const task of similar) {
      const values = valuesOf(task);
      const best = [...values].sort((one, other) => variety.get(nameOf(other))! - variety.get(nameOf(one))!).slice(0, VALUES_SHOWN);
      summaries.set(task, values.filter((it) => best.includes(it)).map((it) => `${nameOf(it)}: ${it.text}`).join(" · "));
    }
  }
  return { items: tasks.map((task) => ({ ...task, summary: summaries.get(task) })), isComplete };
}

/** Identifies a task outside of its row. */
export const labelOf = (task: Task) => `${task.name || task.elementId} (${task.businessId || task.summary || task.userTaskKey})`;
