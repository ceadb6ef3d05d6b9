// All that a search finds, as a file. It comes page by page, so that neither the broker nor the page holds it at once.

import { type Json, RawJson, type Search, pages, toJson } from "./index";
import { locale, text } from "../text";

/** Rows that are extended can be much larger, so their pages are shorter. */
const EXTENDED_PAGE_ROWS = 250;
const COLUMNS_MAX = 1_000;

export type Format = "csv" | "jsonl";
export type Row = Record<string, Json>;
/** Adds fields that the search does not return. */
export type Extend = (rows: Row[]) => Promise<Row[]>;

/** Spreadsheets expect a semicolon where the comma is part of numbers. */
export function separatorOf(locale: string): string {
  return (1.5).toLocaleString(locale).includes(",") ? ";" : ",";
}

/** One value of a table. Spreadsheets would take some texts for formulas and run them: an apostrophe keeps them text. */
export function cell(value: Json, separator: string): string {
  if (value === null || value === undefined) return "";
  if (value instanceof RawJson && /^("|null$)/.test(value.text)) return cell(JSON.parse(value.text) as Json, separator);
  const plain = typeof value === "string" ? value : toJson(value);
  // Where the comma is the decimal mark, a spreadsheet would read 1.5 as a date.
  if (typeof value !== "string" && separator === ";" && /^-?\d/.test(plain)) return plain.replace(".", ",");
  const isFormula = typeof value === "string" && /^[=+\-@\t\r]/.test(plain) && Number.isNaN(Number(plain));
  // As a number, a text would lose its leading zeros, its plus sign or its digits after the fifteenth.
  const isAltered = typeof value === "string" && /^(0\d+|\+[\d.]+|-?\d{16,})$/.test(plain);
  const shown = isFormula || isAltered ? `'${plain}` : plain;
  return /["\r\n]/.test(shown) || shown.includes(separator) ? `"${shown.replaceAll('"', '""')}"` : shown;
}

export function csvOf(rows: Row[], columns: string[], separator: string): string {
  return rows.map((row) => `${columns.map((name) => cell(row[name], separator)).join(separator)}\r\n`).join("");
}

/** Gives each variable its own column. */
function flattened({ variables, ...row }: Row): Row {
  return { ...row, ...Object.fromEntries(Object.entries((variables ?? {}) as Row).map(([name, value]) => [`variables.${name}`, value])) };
}

type Source = AsyncIterable<Row[]> | Row[][];

/** Any page can add columns, so the earlier lines are padded at the end. They wait in blobs, which a browser can move to disk. */
async function csvFile(source: Source): Promise<Blob> {
  const separator = separatorOf(locale());
  const columns = new Set<string>();
  const parts: { lines: Blob; width: number }[] = [];
  for await (const page of source) {
    const rows = page.map(flattened);
    for (const row of rows) Object.keys(row).forEach((name) => columns.add(name));
    if (columns.size > COLUMNS_MAX) throw new Error(text.common.tooWide(COLUMNS_MAX));
    const names = [...columns];
    parts.push({ lines: new Blob([JSON.stringify(rows.map((row) => csvOf([row], names, separator)))]), width: names.length });
  }
  // The mark tells spreadsheets that the file is UTF-8.
  const file: BlobPart[] = [`\uFEFF${[...columns].map((name) => cell(name, separator)).join(separator)}\r\n`];
  for (let part = parts.shift(); part; part = parts.shift()) {
    const end = `${separator.repeat(columns.size - part.width)}\r\n`;
    file.push(new Blob([(JSON.parse(await part.lines.text()) as string[]).map((line) => line.slice(0, -2) + end).join("")]));
  }
  return new Blob(file);
}

async function jsonLinesFile(source: Source): Promise<Blob> {
  const parts: Blob[] = [];
  for await (const rows of source) parts.push(new Blob([rows.map((row) => `${toJson(row)}\n`).join("")]));
  return new Blob(parts);
}

/** Saves pages of rows. The time is added to the name of the file. */
export async function saveRows(name: string, source: Source, format: Format) {
  save(await (format === "csv" ? csvFile : jsonLinesFile)(source), `${name}-${new Date().toISOString().slice(0, 16).replaceAll(":", "-")}.${format}`);
}

/** Saves everything that a search finds. `onRows` receives the number of rows so far. */
export async function download(what: string, search: Search, format: Format, onRows: (count: number) => void, extend?: Extend) {
  async function* source() {
    let count = 0;
    for await (const rows of pages<Row>(what, search, extend && EXTENDED_PAGE_ROWS)) {
      yield extend ? await extend(rows) : rows;
      onRows((count += rows.length));
    }
  }
  await saveRows(what, source(), format);
}

/** Hands a file to the browser's downloads. */
export function save(content: Blob, name: string) {
  const file = URL.createObjectURL(content);
  const link = document.createElement("a");
  link.href = file;
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(file), 60_000);
}
