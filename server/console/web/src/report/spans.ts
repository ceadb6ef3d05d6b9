// What happened to the elements of a process within a time: how often, how long, how often in vain.

import type { Api } from "../api/types";
import { ask } from "../api";
import { now } from "../api/clock";
import { text } from "../text";

export type Passed = Api["ElementExecutions"];
export type Durations = Api["ExecutionStatistics"];

const HOUR_MS = 3_600_000;
/** Times that pages offer, in hours; none for all that was ever counted. */
export const SPANS = { hour: 1, day: 24, week: 168, all: 0 } as const;
export type Span = keyof typeof SPANS;

export const isSpan = (name: string): name is Span => name in SPANS;
export const spanOptions = () => (Object.keys(SPANS) as Span[]).map((name): [string, string] => [name, text.spans[name]]);

export function durations(definition: string, span: Span): Promise<Durations> {
  const hours = SPANS[span];
  const since = hours ? new Date(now() - hours * HOUR_MS).toISOString() : undefined;
  return ask({ method: "POST", path: `process-definitions/${definition}/statistics/durations`, body: { since } });
}

/** The time that one took on average, ms; nothing where none has completed. */
export function mean({ completed, totalDuration }: Omit<Passed, "elementId">): number | undefined {
  return completed > 0 ? totalDuration / completed : undefined;
}
