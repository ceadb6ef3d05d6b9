// Changes tasks, and explains each failure in plain words.

import { type Call, type Problem, ask, get, problemOf } from "../api";
import { text } from "../text";
import type { Task } from "./job-tasks";

/** The number of requests that run at once. */
const CONCURRENT_MAX = 4;

/** An empty assignee or date removes it. A claim does not replace another assignee. */
export type Change = { assignee: string; isClaim?: boolean } | { dueDate: string };

export interface Failure {
  task: Task;
  reason: string;
}

function callOf({ userTaskKey }: Task, change: Change): Call {
  const path = `user-tasks/${userTaskKey}`;
  if ("dueDate" in change) return { method: "PATCH", path, body: { changeset: change } };
  if (change.assignee === "") return { method: "DELETE", path: `${path}/assignee` };
  return { method: "POST", path: `${path}/assignment`, body: { assignee: change.assignee, allowOverride: !change.isClaim } };
}

async function explain(problem: Problem, task: Task, change: Change): Promise<string> {
  const { errors } = text.tasks;
  if (problem.reason === "USER_EXCLUDED" && "assignee" in change) return errors.excluded(change.assignee);
  if (problem.status === 403) return errors.forbidden;
  if (problem.status === 404) return errors.ended;
  if (problem.status === 0 || problem.status === 429 || problem.status >= 500) return errors.unconfirmed;
  // A conflict has several causes, which the task's current state tells apart.
  const current = problem.status === 409 ? await get(`user-tasks/${task.userTaskKey}`).catch(() => undefined) : undefined;
  if (current?.isSuspended) return errors.suspended;
  if (current && current.state !== "CREATED") return current.completionDate ? errors.ended : errors.busy;
  if (current?.assignee && "assignee" in change && change.isClaim) return errors.taken(current.assignee);
  return errors.refused(problem.message || problem.title);
}

/** Returns the failures in the order of the tasks. After a request without a response, no further ones are sent. */
export async function changeTasks(tasks: Task[], change: Change, onProgress?: (count: number) => void): Promise<Failure[]> {
  const failures: Failure[] = [];
  let isReachable = true;
  const send = async (task: Task): Promise<Failure[]> => {
    if (!isReachable) return [{ task, reason: text.tasks.errors.skipped }];
    try {
      await ask(callOf(task, change));
      return [];
    } catch (error) {
      isReachable &&= problemOf(error).status !== 0;
      return [{ task, reason: await explain(problemOf(error), task, change) }];
    }
  };
  for (let at = 0; at < tasks.length; at += CONCURRENT_MAX) {
    onProgress?.(at);
    failures.push(...(await Promise.all(tasks.slice(at, at + CONCURRENT_MAX).map(send))).flat());
  }
  return failures;
}
