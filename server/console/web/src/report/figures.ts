// The response of the analytics endpoint, and the filters that find the instances behind its figures.

import type { Api } from "../api/types";
import type { Query } from "../shell/address";
import type { Coverage } from "../api";

export const MEASURES = ["mean", "p50", "p95", "p99", "max"] as const;
export type Measure = (typeof MEASURES)[number];
/** Milliseconds. */
export type Distribution = Api["Distribution"];

export type Tally = Api["ReportTally"];
export type Outcome = Api["ReportOutcome"];
export type Group = Api["ReportGroup"];

export type Period = Pick<Figures, "from" | "to">;

export type Volume = Api["ReportVolume"];
export type Figures = Api["ProcessReport"] & { page: Coverage };

/** The broker widens periods to multiples of this. */
const QUARTER_HOUR_MS = 900_000;

/** The period of the same length that ends where this one starts. Time that has not passed yet does not count. */
export function periodBefore({ from, to }: Period, now: number): { from: string; to: string } | undefined {
  if (!from) return undefined;
  const start = Date.parse(from);
  const length = Math.min(to ? Date.parse(to) : Infinity, now - (now % QUARTER_HOUR_MS)) - start;
  return length > 0 && length <= start ? { from: new Date(start - length).toISOString(), to: from } : undefined;
}

/** A period excludes its end, and the filters of the instance list include theirs. */
const lastMoment = (to: string | null) => (to ? new Date(Date.parse(to) - 1).toISOString() : "");

/** The parameters of the instance list for each count. `scope` selects the process, and optionally a version and a group. */
export function instancesOf(scope: Query, { from, to }: Period) {
  const ended = { ...scope, endedAfter: from ?? "", endedBefore: lastMoment(to) };
  return {
    started: { ...scope, since: from ?? "", until: lastMoment(to) },
    completed: { ...ended, state: "COMPLETED" },
    canceled: { ...ended, state: "TERMINATED" },
    late: { ...ended, state: "LATE" },
    finished: { ...ended, state: "FINISHED" },
    running: { ...scope, state: "OPEN" },
    overdue: { ...scope, state: "OVERDUE" },
  };
}

export type InstanceQueries = ReturnType<typeof instancesOf>;

export const withOutcome = ({ finished }: InstanceQueries, element: string): Query => ({ ...finished, element, elementState: "ANY" });

export function withStep({ finished, running }: InstanceQueries, element: string) {
  const completed = { ...finished, element, elementState: "COMPLETED" };
  return {
    completed,
    late: { ...completed, elementLate: "true" },
    running: { ...running, element },
    overdue: { ...running, element, elementLate: "true" },
  };
}

export function groupScope(name: string, { kind, value }: Group, all: Group[]): Query {
  if (kind === "OTHER") return { group: name, groupOthers: JSON.stringify(all.flatMap((it) => it.value ?? [])) };
  return { group: name, groupValue: value ?? "" };
}
