// All that a search finds, as a file. It comes page by page, so that neither the broker nor the page holds it at once.

import { type Json, type Page, type Search, ask, searchCall } from "./api";
import { locale, text } from "./text";

const PAGE_ROWS = 1_000;

export type Format = "csv" | "jsonl";
type Row = Record<string, Json>;

async function* pages(what: string, search: Search): AsyncGenerator<Row[]> {
  let after: string | undefined;
  do {
    const { items, page } = await ask<Page<Row>>(searchCall(what, { ...search, limit: PAGE_ROWS }, after));
    if (page.missingPartitions) throw new Error(text.common.missing(page.missingPartitions.join(", ")));
    yield items;
    // A page of large items ends early, so only an empty one is the last.
    after = (items.length > 0 && page.endCursor) || undefined;
  } while (after);
}

/** Spreadsheets expect a semicolon where the comma is part of numbers. */
export function separatorOf(locale: string): string {
  return (1.5).toLocaleString(locale).includes(",") ? ";" : ",";
}

/** One value of a table. Spreadsheets would take some texts for formulas and run them: an apostrophe keeps them text. */
export function cell(value: Json, separator: string): string {
  if (value === null || value === undefined) return "";
  const plain = typeof value === "object" ? JSON.stringify(value) : String(value);
  const isFormula = typeof value === "string" && /^[=+\-@\t\r]/.test(plain) && Number.isNaN(Number(plain));
  const shown = isFormula ? `'${plain}` : plain;
  return /["\r\n]/.test(shown) || shown.includes(separator) ? `"${shown.replaceAll('"', '""')}"` : shown;
}

export function csvOf(rows: Row[], columns: string[], separator: string): string {
  return rows.map((row) => `${columns.map((name) => cell(row[name], separator)).join(separator)}\r\n`).join("");
}

/** Saves everything that a search finds; `onRows` hears how much there is so far. */
export async function download(what: string, search: Search, format: Format, onRows: (count: number) => void) {
  const encoder = new TextEncoder();
  const separator = separatorOf(locale());
  const source = pages(what, search);
  let columns: string[] | undefined;
  let count = 0;
  const stream = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const { value: rows, done } = await source.next();
      if (done) return controller.close();
      let lines = format === "jsonl" ? rows.map((row) => `${JSON.stringify(row)}\n`).join("") : "";
      if (format === "csv") {
        // The mark tells spreadsheets that the file is UTF-8.
        if (!columns) lines = `\uFEFF${(columns = Object.keys(rows[0] ?? {})).join(separator)}\r\n`;
        lines += csvOf(rows, columns, separator);
      }
      onRows((count += rows.length));
      controller.enqueue(encoder.encode(lines));
    },
  });
  save(await new Response(stream).blob(), `${what}-${new Date().toISOString().slice(0, 16).replaceAll(":", "-")}.${format}`);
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
