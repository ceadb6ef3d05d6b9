// Warns when the jobs of a type are waiting and no worker picks them up.
//
// The broker keeps no list of workers, because a polling worker is only connected during its requests. The warning is
// therefore based on when a worker last activated, completed or failed a job of that type.

import { type Filter, search } from "../api";
import { now } from "../api/clock";
import { useData } from "../api/live";
import { ago } from "../ui/parts";
import { sortOf } from "../api/query";
import { text } from "../text";

/** A worker that handled a job within this time is assumed to be running, but busy. */
const IDLE_MS = 30_000;
const POLL_MS = 10_000;
/** The job type of the built-in REST connector. */
const REST_CONNECTOR = "io.camunda:http-json:1";
/** The job types of Camunda's other connectors, such as `io.camunda:email:1`. */
const CONNECTOR = /^io\.camunda[.:]/;

/** Jobs that a worker has activated. Workers do not have to send a name, but activation always sets a deadline. */
export const handledJobs = (type: string): Filter => ({ type, $or: [{ worker: { $neq: "" } }, { deadline: { $exists: true } }] });

async function lastActivity(type: string): Promise<{ type: string; at: string | null }> {
  const { items } = await search("jobs", { filter: handledJobs(type), sort: sortOf("-lastUpdateTime"), limit: 1 });
  return { type, at: items[0]?.lastUpdateTime ?? null };
}

/** Render this only for a type that has a job waiting for activation. */
export function WorkerWarning({ type }: { type: string }) {
  const activity = useData(() => lastActivity(type), [type], false, POLL_MS).value;
  if (activity?.type !== type) return null;
  // The clock of a development broker can be ahead of the browser's.
  if (activity.at && Math.abs(now() - Date.parse(activity.at)) < IDLE_MS) return null;
  const { workers } = text;
  return (
    <p class="warning">
      <strong>{activity.at ? workers.idle(type, ago(activity.at)) : workers.none(type)}</strong>{" "}
      {type === REST_CONNECTOR ? workers.restConnector : CONNECTOR.test(type) ? workers.connector : workers.start}
    </p>
  );
}
