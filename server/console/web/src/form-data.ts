// The variables that a form starts with, and the ones that it submits.
//
// The history does not have every value: some are masked or left out. The form library also converts values to the types of
// its fields. Therefore a value is only submitted if the user changed it, or if it does not exist yet.

import { type Json, RawJson, type Variable } from "./api";

export type FormData = Record<string, unknown>;

/** Variables as JSON, by name. */
export type Known = Record<string, string>;

export interface LoadedVariables {
  known: Known;
  /** Variables that exist, but whose values were not loaded. */
  withheld: string[];
  /** Whether it is certain that no other variable exists. */
  isComplete: boolean;
}

/** What the history stores in place of a masked value. */
const MASK = "***";

export const isMasked = (json: string) => json === JSON.stringify(MASK);

/** Combines the history's variables with the names that the engine has, where those are available. */
export function loadedOf(variables: Pick<Variable, "name" | "value" | "isTruncated">[], existing?: string[]): LoadedVariables {
  const usable = variables.filter(({ value, isTruncated }) => !isTruncated && !isMasked(value));
  const known: Known = Object.fromEntries(usable.map(({ name, value }) => [name, value]));
  const names = new Set([...variables.map(({ name }) => name), ...(existing ?? [])]);
  return { known, withheld: [...names].filter((name) => !Object.hasOwn(known, name)), isComplete: existing !== undefined };
}

const isSame = (one: unknown, other: unknown) => JSON.stringify(one) === JSON.stringify(other);

const isObject = (value: unknown): value is FormData =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof RawJson);

/** The loop is unrolled, so that a string of several megabytes needs no deep backtracking. */
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** Parses JSON, but keeps numbers as they are written, so that no digit is lost. */
export function parseExactly(json: string): Json {
  const tagged = json.replace(STRING_OR_NUMBER, (token) =>
    token.startsWith('"') ? `"s${token.slice(1)}` : `"n${token}"`,
  );
  const untag = (value: unknown): Json => {
    if (typeof value === "string") return value.startsWith("n") ? new RawJson(value.slice(1)) : value.slice(1);
    if (Array.isArray(value)) return value.map(untag);
    if (!isObject(value)) return value as Json;
    return Object.fromEntries(Object.entries(value).map(([name, member]) => [name.slice(1), untag(member)]));
  };
  return untag(JSON.parse(tagged));
}

/** Whether a text is an integer that would lose digits as a JavaScript number. */
export const isLongInteger = (value: unknown): value is string =>
  typeof value === "string" && /^-?\d+$/.test(value) && !Number.isSafeInteger(Number(value));

/** Parses a variable for the form library. Long integers become strings, so that they are displayed with all their digits. */
export function parseForDisplay(json: string): unknown {
  return JSON.parse(json.replace(STRING_OR_NUMBER, (token) => (isLongInteger(token) ? `"${token}"` : token)));
}

const memberOf = (value: unknown, name: string | number) =>
  typeof value === "object" && value !== null && Object.hasOwn(value, name) ? (value as FormData)[name] : undefined;

/**
 * Applies the difference between `initial` and `current` to a stored value, and adds the parts of `shown` that it lacks.
 * Returns `stored` itself if nothing changes.
 */
function merged(stored: unknown, initial: unknown, current: unknown, shown: unknown): unknown {
  const isChanged = !isSame(initial, current);
  if (stored === undefined || stored === null) return shown !== undefined ? shown : isChanged ? current : stored;
  if (isObject(stored) && isObject(initial) && isObject(current)) {
    const names = new Set([...Object.keys(stored).filter((name) => !Object.hasOwn(initial, name)), ...Object.keys(current)]);
    const of = (name: string) => merged(memberOf(stored, name), memberOf(initial, name), memberOf(current, name), memberOf(shown, name));
    const members = [...names].map((name) => [name, of(name)] as const).filter(([, value]) => value !== undefined);
    return isChanged || members.some(([name, value]) => value !== memberOf(stored, name)) ? Object.fromEntries(members) : stored;
  }
  if (Array.isArray(stored) && Array.isArray(initial) && Array.isArray(current) && stored.length === initial.length) {
    // Rows may have been added or removed, so an unchanged row is looked for at every position.
    const rows = current.map((row, index) => {
      const moved = isSame(initial[index], row) ? index : initial.findIndex((other) => isSame(other, row));
      const from = moved >= 0 ? moved : index;
      return merged(stored[from], initial[from], row, memberOf(shown, index));
    });
    return isChanged || rows.some((row, index) => row !== stored[index]) ? rows : stored;
  }
  return isChanged ? current : stored;
}

/** The variables that differ from what the form started with. */
export function changes(initial: FormData, current: FormData): FormData {
  return Object.fromEntries(Object.entries(current).filter(([name, value]) => !isSame(initial[name], value)));
}

/** A draft without masks, which earlier releases stored in it. */
export const withoutMasks = (draft: FormData): FormData =>
  Object.fromEntries(Object.entries(draft).filter(([, value]) => value !== MASK));

export interface Filled {
  /** The values of the visible and enabled fields. Objects lack the members that have no such field. */
  fields: FormData;
  /** All variables, as the form had them at first and as it has them now. */
  initial: FormData;
  current: FormData;
}

/** The variables to submit. */
export function submitted({ fields, initial, current }: Filled, loaded: LoadedVariables): { [name: string]: Json } {
  const valueOf = (name: string): Json => {
    const stored = Object.hasOwn(loaded.known, name) ? loaded.known[name] : undefined;
    const isUnset = stored === undefined ? loaded.isComplete && !loaded.withheld.includes(name) : stored === "null";
    if (isUnset) return fields[name] as Json;
    if (stored === undefined) return isSame(initial[name], current[name]) ? undefined : (fields[name] as Json);
    const before = parseExactly(stored);
    const after = merged(before, initial[name], current[name], fields[name]);
    return after === before ? undefined : (after as Json);
  };
  const values = Object.keys(fields).map((name) => [name, valueOf(name)] as const);
  return Object.fromEntries(values.filter(([, value]) => value !== undefined));
}

export interface Component {
  type?: string;
  key?: string;
  path?: string;
  disabled?: boolean;
  serializeToString?: boolean;
  validate?: { required?: boolean };
  components?: Component[];
}

const pathOf = (component: Component, outer: string[]) => [...outer, ...((component.key ?? component.path) || "").split(".").filter(Boolean)];

function numberPaths(component: Component, outer: string[]): string[] {
  const path = pathOf(component, outer);
  if (component.type === "number") return component.serializeToString ? [] : [path.join(".")];
  return component.components?.flatMap((child) => numberPaths(child, path)) ?? [];
}

/** Turns the long integers in number fields, which the form holds as strings, back into numbers. */
export function withExactNumbers(variables: { [name: string]: Json }, schema: Component): { [name: string]: Json } {
  const paths = new Set(numberPaths(schema, []));
  const convert = (value: unknown, path: string[]): unknown => {
    if (Array.isArray(value)) return value.map((row) => convert(row, path));
    if (isObject(value)) return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, convert(member, [...path, name])]));
    return isLongInteger(value) && paths.has(path.join(".")) ? new RawJson(BigInt(value).toString()) : value;
  };
  return convert(variables, []) as { [name: string]: Json };
}

/**
 * A schema that is safe for withheld variables. A field for a whole variable is not required, since it has a value. A
 * field for a part of one is disabled, since a change would drop the other parts, and so is one that is computed from one.
 */
export function guarded(component: Component, withheld: string[], inputsOf: (of: Component) => string[], outer: string[] = []): Component {
  const path = pathOf(component, outer);
  const isWithheld = path.length > 0 && withheld.includes(path[0]!);
  const isComputed = component.type === "expression" && inputsOf(component).some((name) => withheld.includes(name));
  const copy = { ...component };
  if (component.components) copy.components = component.components.map((child) => guarded(child, withheld, inputsOf, path));
  if (isComputed || (isWithheld && (path.length > 1 || component.components))) copy.disabled = true;
  else if (isWithheld) copy.validate = { ...component.validate, required: false };
  return copy;
}
