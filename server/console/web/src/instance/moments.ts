// An instance at any moment of its life, folded from when its elements began and ended.

import { type ElementCount, type Incident, type Step, startOf } from "../api";
import type { Model } from "../diagram/model";

/** A moment at which something changed. */
export interface Moment {
  /** Epoch ms. */
  at: number;
  /** Elements that began, ended, or met an incident then. */
  began: string[];
  ended: string[];
  stopped: string[];
}

const time = Date.parse;

/** All moments, the first one first. The process itself is no news in them. */
export function moments(steps: Step[], incidents: Pick<Incident, "creationTime" | "elementId">[] = []): Moment[] {
  const found = new Map<number, Moment>();
  const of = (date: string) => {
    const at = time(date);
    const moment = found.get(at) ?? { at, began: [], ended: [], stopped: [] };
    found.set(at, moment);
    return moment;
  };
  for (const step of steps) {
    const { endDate, elementId, type } = step;
    const began = of(startOf(step));
    const ended = endDate ? of(endDate) : undefined;
    if (type === "PROCESS") continue;
    began.began.push(elementId);
    ended?.ended.push(elementId);
  }
  for (const { creationTime, elementId } of incidents) if (creationTime) of(creationTime).stopped.push(elementId);
  return [...found.values()].sort((one, other) => one.at - other.at);
}

/** Steps as they were: what began later is left out, and what ended later still runs. */
export function stepsAt(steps: Step[], at: number): Step[] {
  return steps
    .filter((step) => time(startOf(step)) <= at)
    .map((step) => {
      const hasEnded = step.endDate !== null && time(step.endDate) <= at;
      return hasEnded ? step : { ...step, state: "ACTIVE", endDate: null, hasIncident: false };
    });
}

/** The same steps as numbers on the diagram. */
export function countsOf(steps: Step[], stopped: Set<string> = new Set()): ElementCount[] {
  const counts = new Map<string, ElementCount>();
  for (const { elementId, elementInstanceKey, state, hasIncident, type } of steps) {
    if (type === "PROCESS") continue;
    const count = counts.get(elementId) ?? { elementId, active: 0, canceled: 0, incidents: 0, completed: 0 };
    counts.set(elementId, count);
    if (state === "COMPLETED") count.completed += 1;
    else if (state === "TERMINATED") count.canceled += 1;
    else if (hasIncident || stopped.has(elementInstanceKey)) count.incidents += 1;
    else count.active += 1;
  }
  return [...counts.values()];
}

/** Sequence flows between what had ended and what had begun. */
export function flowsAt(steps: Step[], { flows }: Model): string[] {
  const left = new Set(steps.filter((step) => step.state === "COMPLETED").map((step) => step.elementId));
  const reached = new Set(steps.map((step) => step.elementId));
  return flows.filter(({ source, target }) => left.has(source) && reached.has(target)).map((flow) => flow.id);
}

/** The place of a moment among all: the last one that is not later. */
export function placeOf(all: Moment[], at: number): number {
  const after = all.findIndex((moment) => moment.at > at);
  return after < 0 ? all.length - 1 : Math.max(after - 1, 0);
}

interface Line {
  step: Step;
  depth: number;
}

/** Steps below those that they ran in. */
export function tree(steps: Step[]): Line[] {
  const known = new Set(steps.map((step) => step.elementInstanceKey));
  const below = new Map<string, Step[]>();
  for (const step of steps) {
    const scope = step.elementInstanceScopeKey ?? "";
    const place = known.has(scope) && scope !== step.elementInstanceKey ? scope : "";
    below.set(place, [...(below.get(place) ?? []), step]);
  }
  const lines: Line[] = [];
  const add = (scope: string, depth: number) => {
    for (const step of below.get(scope) ?? []) {
      lines.push({ step, depth });
      add(step.elementInstanceKey, depth + 1);
    }
  };
  add("", 0);
  return lines;
}
