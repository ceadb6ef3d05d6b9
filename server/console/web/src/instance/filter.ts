// Turns the URL of the instance list into a search filter. The process report links to this list.

import type { Query } from "../shell/address";
import { type Filter, tryParse } from "../api";
import { between, contains, containsAnywhere, isInvalidDate, variableOf, withRanges } from "../api/query";

/** The URL parameters with conditions on variables. */
export const VARIABLE_PARAMETERS = ["variable", ...[2, 3, 4, 5, 6, 7, 8].map((number) => `variable${number}`)];
/** The parameters that only links set. They refer to one process. */
export const LINK_PARAMETERS = [
  "definition", "element", "elementState", "elementLate", "elementMinDuration", "minDuration", "group", "groupValue", "groupOthers",
];
const DATES = ["since", "until", "endedAfter", "endedBefore", "raisedAfter", "raisedBefore"];
const DURATIONS = ["minDuration", "elementMinDuration"];

/** The values of the parameter `state` that are not states of the API. */
const STATE_FILTERS: Record<string, Filter> = {
  INCIDENT: { state: "ACTIVE", hasIncident: true },
  STUCK: { state: "ACTIVE", isStuck: true },
  OPEN: { state: { $in: ["ACTIVE", "SUSPENDED"] } },
  OVERDUE: { isOverdue: true },
  FINISHED: { state: { $in: ["COMPLETED", "TERMINATED"] } },
  LATE: { state: "COMPLETED", exceedsTarget: true },
};

export const selectsFinished = ({ state = "" }: Query) => ["COMPLETED", "TERMINATED", "FINISHED", "LATE"].includes(state);

function listIn(json: string): string[] | undefined {
  const list = tryParse(json);
  return Array.isArray(list) && list.every((it) => typeof it === "string") ? list : undefined;
}

/** The kind of parameter that cannot be turned into a filter. Ignoring it would match too much. */
export function faultOf(query: Query): "variable" | "date" | "link" | undefined {
  if (VARIABLE_PARAMETERS.some((name) => query[name] && !variableOf(query[name]))) return "variable";
  if (DATES.some((name) => isInvalidDate(query[name]))) return "date";
  const needs = (owner: string) => !query[owner] && LINK_PARAMETERS.some((name) => name.startsWith(owner) && query[name]);
  const isMalformed = DURATIONS.some((name) => query[name] && !/^\d{1,15}$/.test(query[name])) || (query.groupOthers && !listIn(query.groupOthers));
  return isMalformed || needs("element") || needs("group") ? "link" : undefined;
}

/** A group of the report has one value, none of the listed values, or no such variable. */
function groupOf({ group, groupValue, groupOthers }: Query): Filter[] | undefined {
  if (!group) return undefined;
  return [{ name: group, value: groupValue || (groupOthers ? { $exists: true, $notIn: listIn(groupOthers) } : { $exists: false }) }];
}

/** The filter for a URL that has no fault. */
export function instanceFilter(query: Query): Filter {
  const { state = "", element, elementState = "ACTIVE" } = query;
  const atLeast = (ms?: string) => (ms ? { $gte: Number(ms) } : undefined);
  const variables = VARIABLE_PARAMETERS.map((name) => variableOf(query[name] ?? "")).filter((it) => it !== undefined);
  const businessId = query.businessId?.trim();
  const filter: Filter = {
    ...(Object.hasOwn(STATE_FILTERS, state) ? STATE_FILTERS[state] : { state: state || undefined }),
    processDefinitionId: query.process || undefined,
    processDefinitionKey: query.definition || undefined,
    ...(element && {
      elementId: element,
      elementInstanceState: elementState === "ANY" ? undefined : elementState,
      hasElementInstanceIncident: state === "INCIDENT" || undefined,
      elementExceedsTarget: query.elementLate ? true : undefined,
      elementDuration: atLeast(query.elementMinDuration),
    }),
    duration: atLeast(query.minDuration),
    $or: businessId ? containsAnywhere(["businessId"], businessId) : undefined,
    errorMessage: query.error ? contains(query.error) : undefined,
    startDate: between(query.since, query.until),
    endDate: between(query.endedAfter, query.endedBefore),
    variables: variables.length > 0 ? withRanges(variables) : undefined,
    processVariables: groupOf(query),
  };
  return Object.fromEntries(Object.entries(filter).filter(([, value]) => value !== undefined));
}
