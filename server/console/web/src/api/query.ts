// Turns the parameters of a page's URL into parts of a search request.

import { type Filter, type Search, tryParse } from "./index";

/** The most rows that a list shows. Exports have no limit. */
export const ROWS_MAX = 1_000;

export const limitOf = (rows: string | undefined, fallback: number) => Math.min(Number(rows) || fallback, ROWS_MAX);

/** `sort` is a field name, with a leading minus sign for descending order. */
export function sortOf(...sorts: string[]): NonNullable<Search["sort"]> {
  return sorts.map((sort) => (sort.startsWith("-") ? { field: sort.slice(1), order: "DESC" } : { field: sort, order: "ASC" }));
}

/** Orders items like a search does, for lists that are put together in the browser. Missing values come last. */
export function comparator<T>(sort: NonNullable<Search["sort"]>): (one: T, other: T) => number {
  return (one, other) => {
    for (const { field, order } of sort) {
      const [left, right] = [one, other].map((item) => (item as Record<string, string | number | null>)[field] ?? null);
      if (left === right) continue;
      if (left === null || right === null) return left === null ? 1 : -1;
      return (left! < right! ? -1 : 1) * (order === "ASC" ? 1 : -1);
    }
    return 0;
  };
}

export const isInvalidDate = (date: string | undefined) => Boolean(date) && Number.isNaN(Date.parse(date!));

/** A filter for a date field, or undefined if both ends are open. Throws if a date is invalid. */
export function between(from: string | undefined, to: string | undefined): Filter | undefined {
  const iso = (date: string | undefined) => (date ? new Date(date).toISOString() : undefined);
  return from || to ? { $gte: iso(from), $lte: iso(to) } : undefined;
}

/** A filter that matches the text anywhere in a field. It is case-sensitive. */
export const contains = (text: string): Filter => ({ $like: `*${text.replace(/[*?\\]/g, "\\$&")}*` });

/** The common capitalizations of a text. The search API has no case-insensitive comparison, so all of them are tried. */
export function spellings(text: string): string[] {
  const lower = text.toLowerCase();
  const capitalize = (pattern: RegExp) => lower.replace(pattern, (letter) => letter.toUpperCase());
  return [...new Set([text, lower, text.toUpperCase(), capitalize(/^\p{L}/u), capitalize(/(?<!\p{L})\p{L}/gu)])];
}

/** Alternatives for `$or` that match the text, in any of its spellings, anywhere in one of the fields. */
export const containsAnywhere = (fields: string[], text: string): Filter[] =>
  fields.flatMap((field) => spellings(text).map((spelling) => ({ [field]: contains(spelling) })));

const asJson = (value: string) => (tryParse(value) === undefined ? JSON.stringify(value) : value);

const ORDERINGS: Record<string, string> = { "<": "$lt", "<=": "$lte", ">": "$gt", ">=": "$gte" };

/** A number, a quoted string or an ISO date. Other input, such as `1,500`, would silently be compared as a string. */
const isBound = (value: string) => /^\d{4}-\d\d(-\d\d(T.+)?)?$/.test(value) || (asJson(value) === value && /^["\d-]/.test(value));

/** Parses a name, one of `= != < <= > >=`, and a value. A value that is not valid JSON is treated as a string. */
export function variableOf(input: string): Filter | undefined {
  const [, name, sign = "", value] = /^([^=<>]*?)(!=|[<>]=?|=(?![=<>]))(.*)$/s.exec(input)?.map((part) => part.trim()) ?? [];
  if (!name || !value || value.startsWith("=")) return undefined;
  const ordering = ORDERINGS[sign];
  if (ordering) return isBound(value) ? { name, value: { [ordering]: asJson(value) } } : undefined;
  return { name, value: sign === "!=" ? { $neq: asJson(value) } : asJson(value) };
}

/** Joins the two ends of a range. Separate conditions could match variables of the same name in different scopes. */
export function withRanges(conditions: Filter[]): Filter[] {
  const isOnly = ({ value }: Filter, operator: RegExp) => typeof value === "object" && operator.test(Object.keys(value as Filter).join());
  const ranges = conditions.filter((it) => !isOnly(it, /^\$lte?$/)).map((it) => ({ ...it }));
  for (const upper of conditions.filter((it) => isOnly(it, /^\$lte?$/))) {
    const lower = ranges.find((it) => it.name === upper.name && isOnly(it, /^\$gte?$/));
    if (lower) lower.value = { ...(lower.value as Filter), ...(upper.value as Filter) };
    else ranges.push(upper);
  }
  return ranges;
}
