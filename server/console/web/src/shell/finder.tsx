// Finds instances, processes and decisions by key, business ID, name or variable value.

import { useEffect, useRef, useState } from "preact/hooks";

import type { ItemOf } from "../api/types";
import { go, href } from "./address";
import { type Filter, search } from "../api";
import { Dialog } from "../ui/parts";
import { ROWS_MAX, containsAnywhere, sortOf, spellings, variableOf } from "../api/query";
import { may } from "../api/session";
import { text } from "../text";

const DEBOUNCE_MS = 200;
/** The number of results of each kind. */
const RESULTS_MAX = 6;
const KEY_MAX = 2n ** 63n - 1n;

interface Result {
  kind: string;
  name: string;
  to: string;
}

interface Results {
  items: Result[];
  /** Whether there are more matches than `items`. */
  isLimited: boolean;
}

async function matches<W extends string>(what: W, filter: Filter, toResult: (item: ItemOf<W>) => Result, sort?: string): Promise<Results> {
  const { items, page } = await search(what, { filter, sort: sort ? sortOf(sort) : undefined, limit: RESULTS_MAX });
  return { items: items.map(toResult), isLimited: page.totalItems > items.length };
}

/** There are few definitions, so they are compared here, where case can be ignored. */
async function definitions<W extends string>(what: W, wanted: string, toResult: (item: ItemOf<W>) => Result & { id: string }): Promise<Results> {
  const { items, page } = await search(what, { filter: { isLatestVersion: true }, limit: ROWS_MAX });
  const found = items.map(toResult).filter(({ name, id }) => [name, id].some((it) => it.toLowerCase().includes(wanted.toLowerCase())));
  return { items: found.slice(0, RESULTS_MAX), isLimited: found.length > RESULTS_MAX || page.totalItems > items.length };
}

const instance = (kind: string) => ({ processInstanceKey: key }: { processInstanceKey: string }) => ({
  kind, name: key, to: href(["instances", key]),
});

function byKey(key: string): Promise<Results>[] {
  const { finder } = text;
  return [
    matches("process-instances", { processInstanceKey: key }, instance(finder.instance)),
    matches("element-instances", { elementInstanceKey: key }, instance(finder.instance)),
    matches("jobs", { jobKey: key }, instance(finder.instance)),
    matches("incidents", { incidentKey: key }, instance(finder.incident)),
    matches("user-tasks", { userTaskKey: key }, () => ({ kind: finder.task, name: key, to: href(["tasks", key], { view: "all" }) })),
    matches("process-definitions", { processDefinitionKey: key }, ({ processDefinitionId: id, name }) => ({
      kind: finder.process, name: name ?? id, to: href(["processes", id], { version: key }),
    })),
  ];
}

async function find(wanted: string): Promise<Results & { hasFailed: boolean }> {
  const { finder } = text;
  const values = [wanted, ...spellings(wanted).map((spelling) => JSON.stringify(spelling))];
  const searches = [
    ...(/^\d{1,19}$/.test(wanted) && BigInt(wanted) <= KEY_MAX ? byKey(wanted) : []),
    // The exact ID has an index, so it is found even if the scan for a part of it times out.
    ...[{ businessId: wanted }, { $or: containsAnywhere(["businessId"], wanted) }].map((filter) =>
      matches("process-instances", filter, (item) => ({
        kind: finder.businessId,
        name: `${item.businessId} · ${item.processDefinitionName ?? item.processDefinitionId}`,
        to: href(["instances", item.processInstanceKey]),
      }), "-startDate")),
    definitions("process-definitions", wanted, ({ processDefinitionId: id, name }) => ({
      id, kind: finder.process, name: name ?? id, to: href(["processes", id]),
    })),
    matches("variables", { value: { $in: values } }, (item) => instance(finder.variable(item.name))(item)),
  ];
  if (may("decision:read")) {
    searches.push(
      definitions("decision-definitions", wanted, ({ decisionDefinitionId: id, decisionDefinitionKey: key, name }) => ({
        id, kind: text.decisions.decision, name, to: href(["decisions", key]),
      })),
    );
  }
  const settled = await Promise.allSettled(searches);
  const found = settled.flatMap((one) => (one.status === "fulfilled" ? one.value : []));
  const all = found.flatMap(({ items }) => items);
  return {
    items: all.filter((one, at) => all.findIndex((other) => other.to === one.to) === at),
    isLimited: found.some(({ isLimited }) => isLimited),
    hasFailed: found.length < settled.length,
  };
}

export function Finder({ onClose }: { onClose: () => void }) {
  const [typed, setTyped] = useState("");
  const [latest, setLatest] = useState<{ wanted: string } & Awaited<ReturnType<typeof find>>>();
  const wanted = typed.trim();
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => input.current?.focus(), []);
  useEffect(() => {
    let isCurrent = true;
    const run = async () => {
      const results = await find(wanted);
      if (isCurrent) setLatest({ wanted, ...results });
    };
    const timer = wanted ? window.setTimeout(() => void run(), DEBOUNCE_MS) : 0;
    return () => {
      isCurrent = false;
      window.clearTimeout(timer);
    };
  }, [wanted]);
  const found = latest?.wanted === wanted ? latest : undefined;
  const submit = (event: Event) => {
    event.preventDefault();
    const first = found?.items[0];
    if (first) location.hash = first.to;
    else if (variableOf(wanted)) go(["instances"], { variable: wanted });
    else return;
    onClose();
  };
  const { finder } = text;
  return (
    <Dialog title={finder.label} onClose={onClose}>
      <form onSubmit={submit}>
        <input
          ref={input}
          type="search"
          aria-label={finder.hint}
          placeholder={finder.hint}
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
      </form>
      <ul class="found" aria-live="polite">
        {wanted &&
          latest?.items.map((item) => (
            <li key={item.to}>
              <a href={item.to} onClick={onClose}>
                <span class="hint">{item.kind}</span> {item.name}
              </a>
            </li>
          ))}
        {found?.items.length === 0 && !found.hasFailed && <li class="hint">{variableOf(wanted) ? finder.byVariable : finder.nothing}</li>}
        {found?.isLimited && <li class="hint">{finder.limited}</li>}
        {found?.hasFailed && <li class="bad">{finder.failed}</li>}
      </ul>
    </Dialog>
  );
}
