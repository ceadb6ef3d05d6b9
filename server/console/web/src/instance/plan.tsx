// The broker's plan of a migration or modification, which a dry run provides.

import type { Api } from "../api/types";
import { type Call, type Problem, ask, problemOf, toJson } from "../api";
import { useData } from "../api/live";
import { formatted, text } from "../text";

export type Warning = Api["PlanWarning"] & Partial<Api["BatchFinding"]> | Api["BatchFinding"];

/** The elements and events that a migration could not map by ID. */
export type Unmapped = Pick<InstancePlan, "unmappedElementIds" | "unmappedEventIds">;

export type InstancePlan = Api["InstancePlan"];

/** The plan of a request, which follows the instance. There is none while the plan of a changed request is loading. */
export function useInstancePlan(call?: Call): { plan?: InstancePlan; problem?: Problem } {
  const request = call ? call.path + toJson(call.body) : "";
  const { value } = useData(async () => {
    try {
      return { request, plan: call && (await ask<InstancePlan>({ ...call, path: `${call.path}/plan` })) };
    } catch (error) {
      return { request, problem: problemOf(error) };
    }
  }, [request]);
  return value?.request === request ? value : {};
}

/** The warnings of a plan. `name` returns the name of an element. */
export function Warnings({ warnings, name }: { warnings: Warning[]; name: (id: string) => string }) {
  const sentences = new Map(Object.entries(text.plan.warnings));
  return warnings.map(({ type = "", elementId = "", message, itemsCount }) => (
    <p key={type + elementId} class={type === "INSTANCE_TERMINATED" ? "trouble" : "warning"} role="alert" title={message}>
      {sentences.get(type)?.(name(elementId)) ?? message}
      {itemsCount !== undefined && ` (${formatted(itemsCount)})`}
    </p>
  ));
}
