// Filters and row selection that several lists share.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";

import { address, href, refine } from "../shell/address";
import { search } from "../api";
import { useData } from "../api/live";
import { Choice, Field } from "./parts";
import { ROWS_MAX } from "../api/query";
import { text } from "../text";

const PROCESSES_POLL_MS = 15_000;

/** A date in the format of the input. Links have UTC, which is unambiguous when the clocks go back. */
export function localTime(date: string): string {
  const parsed = new Date(date);
  if (!date.endsWith("Z") || Number.isNaN(parsed.getTime())) return date;
  return new Date(parsed.getTime() - parsed.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
}

/** A date and time that is stored in the URL parameter `name`. */
export function DateFilter({ label, name }: { label: string; name: string }) {
  return (
    <Field label={label}>
      <input
        type="datetime-local"
        max="9999-12-31T23:59"
        value={localTime(address.value.query[name] ?? "")}
        onChange={(event) => refine({ [name]: event.currentTarget.value })}
      />
    </Field>
  );
}

/** A choice that is stored in the URL parameter `name`. Its first option selects everything. */
export function FilterChoice({ label, name, options }: { label: string; name: string; options: [string, string][] }) {
  const value = address.value.query[name] ?? "";
  const onValue = (chosen: string) => refine({ [name]: chosen });
  return <Choice label={label} value={value} options={[["", text.common.all], ...options]} onValue={onValue} />;
}

/** Selects a process by name. `resets` are URL parameters that only make sense for the previous process. */
export function ProcessFilter({ resets = [] }: { resets?: string[] }) {
  const { process = "" } = address.value.query;
  const load = () => search("process-definitions", { filter: { isLatestVersion: true }, limit: ROWS_MAX });
  const definitions = useData(load, [], false, PROCESSES_POLL_MS).value?.items ?? [];
  const byName = Map.groupBy(definitions, ({ name }) => name);
  const options = definitions.map(({ processDefinitionId: id, name }): [string, string] => [
    id,
    name && byName.get(name)!.length > 1 ? `${name} (${id})` : (name ?? id),
  ]);
  if (process && !options.some(([id]) => id === process)) options.push([process, process]);
  options.sort(([, one], [, other]) => one.localeCompare(other));
  const cleared = Object.fromEntries(resets.map((name) => [name, ""]));
  return (
    <Choice
      label={text.columns.process}
      value={process}
      options={[["", text.common.all], ...options]}
      onValue={(process) => refine({ process, ...cleared })}
    />
  );
}

/** URL parameters that control how a list is displayed, but not what it contains. */
const DISPLAY = ["rows", "sort", "view"];

export function ClearFilters() {
  const { path, query } = address.value;
  if (Object.keys(query).every((name) => DISPLAY.includes(name))) return null;
  return <a href={href(path, { sort: query.sort ?? "", view: query.view ?? "" })}>{text.common.clear}</a>;
}

export interface Selection<T> {
  /** The rows to display. They stop updating while some are selected, so that none moves away under the pointer. */
  rows: T[];
  keys: string[];
  clear: () => void;
  toggle: (key: string) => void;
  /** The checkbox for the table header. */
  head: preact.JSX.Element;
  /** The first cell of a row. */
  cell: (item: T) => preact.JSX.Element;
}

/** `keyOf` returns undefined for rows that cannot be selected. The selection is cleared when the URL changes. */
export function useSelection<T>(items: T[], keyOf: (item: T) => string | undefined): Selection<T> {
  const { query } = address.value;
  const [state, setState] = useState<{ query: object; rows: T[]; keys: string[] }>();
  const { rows, keys } = state?.query === query ? state : { rows: items, keys: [] };
  const select = (keys: string[]) => setState(keys.length > 0 ? { query, rows, keys } : undefined);
  const all = rows.flatMap((row) => keyOf(row) ?? []);
  const selected = new Set(keys);
  const head = (
    <input
      type="checkbox"
      aria-label={text.selection.all}
      disabled={all.length === 0}
      checked={keys.length > 0 && keys.length === all.length}
      indeterminate={keys.length > 0 && keys.length < all.length}
      onChange={(event) => select(event.currentTarget.checked ? all : [])}
    />
  );
  const toggle = (key: string) => select(selected.has(key) ? keys.filter((other) => other !== key) : [...keys, key]);
  const cell = (item: T) => {
    const key = keyOf(item);
    if (key === undefined) return <td class="select" />;
    return (
      <td class="select">
        <label>
          <input type="checkbox" aria-label={text.selection.row(key)} checked={selected.has(key)} onChange={() => toggle(key)} />
        </label>
      </td>
    );
  };
  return { rows, keys, clear: () => select([]), toggle, head, cell };
}

/** The actions for the selected rows. It follows the table, so that the rows do not move when it appears. */
export function SelectionBar<T>({ of: selection, children }: { of: Selection<T>; children: ComponentChildren }) {
  if (selection.keys.length === 0) return null;
  return (
    <div class="selection actions">
      <strong>{text.selection.count(selection.keys.length)}</strong>
      {children}
      <button type="button" class="quiet" onClick={selection.clear}>
        {text.selection.clear}
      </button>
    </div>
  );
}
