// The records of one instance.

import { useRef } from "preact/hooks";

import { createdAt, type Incident, type Instance, get } from "../api";
import { useData } from "../api/live";
import type { LogRecord } from "../ui/records";

const PAGE = 1_000;
/** Records that are read; an instance that loops has more. */
const RECORDS_MAX = 10_000;

/** All that the log still has of an instance, the first one first. While it runs, only what is new is asked for. */
export function useRecords({ processInstanceKey: key, state }: Instance): LogRecord[] {
  const known = useRef<{ records: LogRecord[]; after: string }>({ records: [], after: "" });
  const load = async () => {
    let { records, after } = known.current;
    while (records.length < RECORDS_MAX) {
      const cursor = after && `&after=${after}`;
      const { items, page } = await get(`process-instances/${key}/records?limit=${PAGE}${cursor}`);
      if (items.length > 0) records = [...records, ...items];
      after = page.endCursor;
      known.current = { records, after };
      if (!page.hasMore) break;
    }
    return records;
  };
  return useData(load, [key, state], state !== "ACTIVE" && state !== "SUSPENDED").value ?? NONE;
}

const NONE: LogRecord[] = [];

/** Element instances that an incident had stopped at a moment. */
export function stoppedAt(incidents: Incident[], records: LogRecord[], at: number): Set<string> {
  const isSolved = ({ valueType, intent }: LogRecord) => valueType === "INCIDENT" && intent === "RESOLVED";
  const solved = new Map(records.filter(isSolved).map((record) => [record.keyText, record.timestamp]));
  const stops = incidents.filter(
    (it) => createdAt(it) <= at && (solved.get(it.incidentKey) ?? Infinity) > at,
  );
  return new Set(stops.map((incident) => incident.elementInstanceKey));
}
