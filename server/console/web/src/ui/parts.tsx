// Small parts that all pages are made of.

import { signal } from "@preact/signals";
import type { ComponentChildren, InputHTMLAttributes } from "preact";
import { useEffect, useId, useRef, useState } from "preact/hooks";

import { href, refine } from "../shell/address";
import { type Call, type Coverage, type Page, type Problem, type Search, problemOf, searchCall } from "../api";
import { now } from "../api/clock";
import { curl } from "../api/command";
import type { Extend, Format } from "../api/download";
import { type Data, refresh } from "../api/live";
import { ROWS_MAX } from "../api/query";
import { type Permission, may } from "../api/session";
import { LANGUAGES, type Language, choose, formatted, language, locale, named, text } from "../text";

const NOTICE_MS = 6_000;

interface Notice {
  text: string;
  link?: { href: string; text: string };
  isFailure?: boolean;
  /** The dialog that shows it. The page behind a dialog is dimmed, and hidden from screen readers. */
  dialog?: Element;
}

const notice = signal<Notice | undefined>(undefined);
let noticeTimer = 0;
const untell = () => void (notice.value = undefined);

function showNotice(next: Notice): void {
  notice.value = next;
  window.clearTimeout(noticeTimer);
  removeEventListener("hashchange", untell);
  if (next.link || next.isFailure) addEventListener("hashchange", untell, { once: true });
  else noticeTimer = window.setTimeout(untell, NOTICE_MS);
}

/** Shows a notice for some seconds; with a link, until the user leaves the page. */
export const tell = (words: string, link?: Notice["link"]) => showNotice({ text: words, link });

/** Shows an error until the user dismisses it, starts another action or leaves the page. */
export const tellFailure = (words: string) => showNotice({ text: words, isFailure: true, dialog: [...document.querySelectorAll("dialog[open]")].at(-1) });

/** The current notice of a dialog, or of the page. */
export function Notices({ dialog }: { dialog?: { current: Element | null } }) {
  const current = notice.value;
  if (current?.dialog !== dialog?.current) return null;
  return (
    <div class="notices" role="status">
      {current?.isFailure && (
        <p class="notice is-failure" role="alert">
          <span>{current.text}</span>
          <button type="button" class="quiet" aria-label={text.common.dismiss} onClick={untell} />
        </p>
      )}
      {current && !current.isFailure && (
        <p class="notice">
          {current.text} {current.link && <a href={current.link.href}>{current.link.text}</a>}
        </p>
      )}
    </div>
  );
}

export async function copy(words: string): Promise<void> {
  // Browsers have a clipboard only on pages that are local or encrypted.
  if (navigator.clipboard) await navigator.clipboard.writeText(words);
  else {
    const field = document.body.appendChild(document.createElement("textarea"));
    field.value = words;
    field.select();
    document.execCommand("copy");
    field.remove();
  }
  tell(text.common.copied);
}

/** What only those see who may do it, such as the button that opens a dialog. */
export function May({ do: permission, children }: { do: Permission; children: ComponentChildren }) {
  return may(permission) ? <>{children}</> : null;
}

/** A button that does something with the broker, once at a time, and tells when it failed. */
export function Act(props: {
  do: () => Promise<unknown>;
  kind?: "main" | "danger" | "quiet";
  disabled?: boolean;
  /** The language of its name, where it is another one than the page's. */
  lang?: string;
  /** The name for screen readers, if the content does not identify the button. */
  label?: string;
  /** Without this permission, the button is hidden. */
  needs?: Permission;
  children: ComponentChildren;
}) {
  const [isBusy, setBusy] = useState(false);
  const act = async () => {
    setBusy(true);
    if (notice.peek()?.isFailure) untell();
    try {
      await props.do();
      refresh();
    } catch (error) {
      const problem = problemOf(error);
      tellFailure(`${text.failed}: ${problem.message || problem.title}`);
    } finally {
      setBusy(false);
    }
  };
  if (props.needs && !may(props.needs)) return null;
  return (
    <button
      type="button"
      class={props.kind}
      lang={props.lang}
      aria-label={props.label}
      disabled={isBusy || props.disabled}
      aria-busy={isBusy}
      onClick={act}
    >
      {props.children}
    </button>
  );
}

/** The other languages, each by its own name. */
export function Languages() {
  const others = (Object.keys(LANGUAGES) as Language[]).filter((name) => name !== language());
  return others.map((name) => (
    <Act key={name} kind="quiet" lang={name} do={() => choose(name)}>
      {LANGUAGES[name]}
    </Act>
  ));
}

/** What a page does or shows, as commands; a function where they change while one types. */
export function CopyAs({ calls = [], command }: { calls?: Call[] | (() => Call[]); command?: string }) {
  const curls = (calls: Call[]) => calls.map(curl).join(" && ");
  const known = typeof calls === "function" ? undefined : curls(calls);
  const copyCurl = () => copy(known ?? curls((calls as () => Call[])()));
  return (
    <span class="copy-as">
      {command && (
        <button type="button" class="quiet" data-copy title={command} onClick={() => copy(command)}>
          {text.common.copyCommand}
        </button>
      )}
      {known !== "" && (
        <button type="button" class="quiet" data-copy title={known} onClick={copyCurl}>
          {text.common.copyCurl}
        </button>
      )}
    </span>
  );
}

/** A list to take along: all that the search finds as a file, or the command that asks for it. */
export function Take(props: { what: string; search: Search; command?: string; extend?: Extend; children?: ComponentChildren }) {
  const { what, search, command, extend } = props;
  const save = async (format: Format) =>
    (await import("../api/download")).download(what, search, format, (count) => tell(text.common.saving(formatted(count))), extend);
  return (
    <span class="copy-as">
      <Act kind="quiet" do={() => save("csv")}>
        {text.common.csv}
      </Act>
      <Act kind="quiet" do={() => save("jsonl")}>
        {text.common.jsonLines}
      </Act>
      {props.children}
      <CopyAs command={command} calls={[searchCall(what, search)]} />
    </span>
  );
}

/** A longer message is shown in part at first. */
const MESSAGE_LENGTH_MAX = 400;
const MESSAGE_LINES_MAX = 4;

/** What others wrote about a fault, line by line; a stack trace hides nothing else until somebody wants to see all of it. */
export function Message({ of }: { of: string | null }) {
  const [isWhole, setWhole] = useState(false);
  if (!of) return null;
  const isLong = of.length > MESSAGE_LENGTH_MAX || of.split("\n").length > MESSAGE_LINES_MAX;
  return (
    <div class="message">
      <p class={isLong && !isWhole ? "clamped" : "whole"}>{of}</p>
      {isLong && (
        <button type="button" class="link" aria-expanded={isWhole} onClick={() => setWhole(!isWhole)}>
          {isWhole ? text.common.less : text.common.whole}
        </button>
      )}
    </div>
  );
}

export function Pill({ state, hasIncident, isStuck }: { state: string; hasIncident?: boolean; isStuck?: boolean }) {
  const active = isStuck ? "STUCK" : hasIncident ? "INCIDENT" : state;
  const shown = state === "ACTIVE" ? active : state;
  return <span class={`pill ${shown.toLowerCase()}`}>{named(text.states, shown)}</span>;
}

export function InstanceLink({ of }: { of: string }) {
  return (
    <a class="key" href={href(["instances", of])}>
      {of}
    </a>
  );
}

export const BusinessId = ({ of }: { of: string }) => (
  <span class="business-id" title={text.columns.businessId}>
    {of}
  </span>
);

const UNITS: [Intl.RelativeTimeFormatUnit, number][] = [
  ["day", 86_400_000],
  ["hour", 3_600_000],
  ["minute", 60_000],
  ["second", 1_000],
];

/** Components that show a relative time read this, so that they are rendered again as time passes. */
const tick = signal(0);
setInterval(() => document.hidden || (tick.value += 1), 5_000);

export function ago(time: string | null): string {
  if (!time) return text.common.none;
  void tick.value;
  const passed = Date.parse(time) - now();
  const format = new Intl.RelativeTimeFormat(locale(), { numeric: "auto", style: "short" });
  const [unit, length] = UNITS.find(([, length]) => Math.abs(passed) >= length) ?? ["second", 1_000];
  // What is due in nearly two days is not due tomorrow.
  return format.format(passed > 0 ? Math.round(passed / length) : Math.trunc(passed / length), unit);
}

/** `at` is an ISO date or epoch milliseconds. */
export function Time(props: { at?: string | number | null }) {
  const at = typeof props.at === "number" ? new Date(props.at).toISOString() : props.at;
  if (!at) return <>{text.common.none}</>;
  return (
    <time dateTime={at} title={new Date(at).toLocaleString(locale(), { dateStyle: "full", timeStyle: "long" })}>
      {ago(at)}
    </time>
  );
}

function span(count: number, unit: string): string {
  return new Intl.NumberFormat(locale(), { style: "unit", unit, unitDisplay: "narrow" }).format(count);
}

/** Until when something has to be done; marked when that has passed. */
export function Due({ at }: { at: string | null }) {
  if (!at) return null;
  void tick.value;
  const isLate = Date.parse(at) < now();
  return (
    <span class={isLate ? "due late" : "due"}>
      {isLate ? text.common.overdue : text.common.due} <Time at={at} />
    </span>
  );
}

/** A length of time in its two largest units. */
export function millis(passed: number): string {
  if (passed < 1_000) return span(Math.round(Math.max(passed, 0)), "millisecond");
  const found = UNITS.findIndex(([, length]) => passed >= length);
  const [unit, length] = UNITS[found] ?? ["second", 1_000];
  const next = UNITS[found + 1];
  const rest = next ? Math.floor((passed % length) / next[1]) : 0;
  return next && rest ? `${span(Math.floor(passed / length), unit)} ${span(rest, next[0])}` : span(Math.floor(passed / length), unit);
}

export const duration = (from: string | null, to: string | null) =>
  from ? millis((to ? Date.parse(to) : now()) - Date.parse(from)) : text.common.none;

const SIZES = ["B", "KiB", "MiB", "GiB", "TiB"];

export function bytes(count: number): string {
  const power = Math.min(Math.floor(Math.log2(Math.max(count, 1)) / 10), SIZES.length - 1);
  const size = (count / 1024 ** power).toLocaleString(locale(), { maximumFractionDigits: power > 2 ? 1 : 0 });
  return `${size} ${SIZES[power]}`;
}

export function Tile({ name, number, isMore, to, isBad }: { name: string; number: number; isMore?: boolean; to: string; isBad?: boolean }) {
  return (
    <li>
      <a class="tile" href={to}>
        <strong class={isBad && number > 0 ? "figure bad" : "figure"}>{`${formatted(number)}${isMore ? "+" : ""}`}</strong>
        <span>{name}</span>
      </a>
    </li>
  );
}

export const PageHead = ({ title, children }: { title: string; children: ComponentChildren }) => (
  <header class="head">
    <h1>{title}</h1>
    {children}
  </header>
);

export const Section = ({ kind, title, children }: { kind: "panel" | "stack"; title: string; children: ComponentChildren }) => (
  <section class={kind} aria-label={title}>
    <h2>{title}</h2>
    {children}
  </section>
);

/** An entry of a description list. */
export const Fact = ({ name, children }: { name: string; children: ComponentChildren }) => (
  <div>
    <dt>{name}</dt>
    <dd>{children}</dd>
  </div>
);

/** Links to the views of a page. */
export function Tabs({ label, current, tabs }: { label: string; current: string; tabs: { id: string; name: string; to: string }[] }) {
  return (
    <nav class="tabs" aria-label={label}>
      {tabs.map(({ id, name, to }) => (
        <a key={id} href={to} aria-current={id === current ? "true" : undefined}>
          {name}
        </a>
      ))}
    </nav>
  );
}

export function Empty({ title, hint, command }: { title: string; hint?: string; command?: string }) {
  return (
    <div class="empty">
      <p class="empty-title">{title}</p>
      {hint && <p>{hint}</p>}
      {command && (
        <button type="button" class="command" title={text.common.copy} onClick={() => copy(command)}>
          {command}
        </button>
      )}
    </div>
  );
}

export const Alert = ({ children }: { children: ComponentChildren }) => (
  <p class="trouble" role="alert">
    {children}
  </p>
);

export function Paragraphs({ kind, of = [] }: { kind: "trouble" | "warning"; of?: string[] }) {
  return of.map((words, at) => (
    <p key={at} class={kind}>
      {words}
    </p>
  ));
}

export function Trouble({ problem }: { problem?: Problem }) {
  if (!problem) return null;
  if (problem.lacksHistory) {
    return (
      <div>
        <Empty title={text.noHistory.title} hint={text.noHistory.hint} command={text.noHistory.command} />
        <p class="hint centre">{text.noHistory.still}</p>
      </div>
    );
  }
  return <Alert>{problem.message || problem.title}</Alert>;
}

/** Content, or why there is none. */
export function Loaded<T>(props: { data: Data<T | undefined>; children: (value: T) => ComponentChildren }) {
  const { value, problem } = props.data;
  return (
    <>
      <Trouble problem={problem} />
      {value !== undefined && !problem?.lacksHistory && props.children(value)}
      <Limits of={(value as { page?: Coverage } | null | undefined)?.page} />
      {value === undefined && !problem && <p class="hint">{text.common.loading}</p>}
    </>
  );
}

/** Warns when a list may be incomplete. */
function Limits({ of: coverage }: { of?: Coverage }) {
  const { missingPartitions: missing, incompletePartitions: incomplete, completeSince: since, isSampled } = coverage ?? {};
  return (
    <>
      {missing && <p class="trouble">{text.limits.missing(missing.join(", "))}</p>}
      {incomplete && <p class="hint">{text.limits.incomplete(incomplete.join(", "))}</p>}
      {isSampled && <p class="hint">{text.limits.sampled}</p>}
      {since && <p class="hint">{text.limits.since(new Date(since).toLocaleString(locale()))}</p>}
    </>
  );
}

/** A column that can be sorted. `sort` is the order of the first click: a field, with a minus sign for descending. */
interface Column {
  label: string;
  sort: string;
}

function Heading({ column, current }: { column: string | Column; current?: string }) {
  // A column of buttons needs no heading, and screen readers would announce an empty one.
  if (column === "") return <td />;
  if (typeof column === "string" || current === undefined) return <th scope="col">{typeof column === "string" ? column : column.label}</th>;
  const field = column.sort.replace(/^-/, "");
  const order = current === field ? "ascending" : current === `-${field}` ? "descending" : undefined;
  const next = order === undefined ? column.sort : order === "ascending" ? `-${field}` : field;
  return (
    <th scope="col" aria-sort={order}>
      <button type="button" class="sort" onClick={() => refine({ sort: next })}>
        {column.label}
      </button>
    </th>
  );
}

export function Table(props: {
  head: (string | Column)[];
  /** The current order. Clicking a heading changes the URL parameter `sort`. Without it, no column can be sorted. */
  sort?: string;
  /** The checkbox that selects all rows. */
  select?: ComponentChildren;
  children: ComponentChildren;
}) {
  return (
    // The keyboard must be able to scroll a wide table that has no links.
    <div class="scroll" tabIndex={0}>
      <table>
        <thead>
          <tr>
            {props.select && <td class="select">{props.select}</td>}
            {props.head.map((column, at) => (
              <Heading key={at} column={column} current={props.sort} />
            ))}
          </tr>
        </thead>
        <tbody>{props.children}</tbody>
      </table>
    </div>
  );
}

/** A row that opens its first link wherever it is clicked, and takes part in the keys j and k. */
export function Row({ children, isChosen }: { children: ComponentChildren; isChosen?: boolean }) {
  const open = (event: MouseEvent) => {
    const target = event.target as HTMLElement;
    if (target.closest("a, button, input, textarea, label, .select") || getSelection()?.toString()) return;
    (event.currentTarget as HTMLElement).querySelector<HTMLElement>("a, button")?.click();
  };
  return (
    <tr data-row class={isChosen ? "chosen" : undefined} onClick={open}>
      {children}
    </tr>
  );
}

export const TimeCell = ({ at }: Parameters<typeof Time>[0]) => (
  <td>
    <Time at={at} />
  </td>
);

export const InstanceCell = ({ of }: { of: string }) => (
  <td>
    <InstanceLink of={of} />
  </td>
);

const MORE_ROWS = 200;

/** The number of rows in a list, and a button that raises the URL parameter `rows`. */
export function More({ shown, page }: { shown: number; page: { totalItems: number; hasMoreTotalItems: boolean } }) {
  return (
    <p class="more">
      <span>{text.common.shown(shown, page.totalItems, page.hasMoreTotalItems)}</span>
      {shown < page.totalItems &&
        (shown < ROWS_MAX ? (
          <button type="button" onClick={() => refine({ rows: String(shown + MORE_ROWS) })}>
            {text.common.more}
          </button>
        ) : (
          <span>{text.common.narrow}</span>
        ))}
    </p>
  );
}

/** The rows that a search has found, followed by their number. */
export function LoadedPage<T>(props: {
  data: Data<Page<T> | undefined>;
  empty: ComponentChildren;
  children: (items: T[]) => ComponentChildren;
}) {
  const content = ({ items, page }: Page<T>) => (
    <>
      {props.children(items)}
      <More shown={items.length} page={page} />
    </>
  );
  return <Loaded data={props.data}>{(found) => (found.items.length === 0 ? props.empty : content(found))}</Loaded>;
}

/** The button for further rows of a list that is already loaded, if it has any. */
export function ShowMore({ shown, total, onMore }: { shown: number; total: number; onMore: () => void }) {
  if (shown >= total) return null;
  return (
    <p class="more">
      {text.common.shown(shown, total, false)}
      <button type="button" onClick={onMore}>
        {text.common.more}
      </button>
    </p>
  );
}

export function Field({ label, children }: { label: string; children: ComponentChildren }) {
  return (
    <label class="field">
      <span>{label}</span>
      {children}
    </label>
  );
}

/** The other properties are attributes of the input. */
export function InputField(props: { label: string; onValue?: (value: string) => void } & InputHTMLAttributes<HTMLInputElement>) {
  const { label, onValue, ...attributes } = props;
  return (
    <Field label={label}>
      <input {...attributes} onInput={(event) => onValue?.(event.currentTarget.value)} />
    </Field>
  );
}

export function Checkbox({ label, value, onValue }: { label: string; value: boolean; onValue: (value: boolean) => void }) {
  return (
    <label class="inline">
      <input type="checkbox" checked={value} onChange={(event) => onValue(event.currentTarget.checked)} />
      {label}
    </label>
  );
}

/** A field for text that takes effect when one pauses. */
export function Typed(props: { label: string; value: string; hint?: string; suggestions?: string[]; onValue: (value: string) => void }) {
  const list = useId();
  const timer = useRef(0);
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    if (input.current && document.activeElement !== input.current) input.current.value = props.value;
  }, [props.value]);
  const typed = () => {
    window.clearTimeout(timer.current);
    timer.current = window.setTimeout(() => props.onValue(input.current?.value ?? ""), 300);
  };
  return (
    <>
      <Field label={props.label}>
        <input ref={input} type="search" list={props.suggestions && list} defaultValue={props.value} placeholder={props.hint} onInput={typed} />
      </Field>
      {props.suggestions && (
        <datalist id={list}>
          {props.suggestions.map((value) => (
            <option key={value} value={value} />
          ))}
        </datalist>
      )}
    </>
  );
}

export function Choice(props: {
  label: string;
  value: string;
  options: [string, string][];
  onValue: (value: string) => void;
}) {
  return (
    <Field label={props.label}>
      <select value={props.value} onChange={(event) => props.onValue(event.currentTarget.value)}>
        {props.options.map(([value, name]) => (
          <option value={value} key={value} selected={value === props.value}>
            {name}
          </option>
        ))}
      </select>
    </Field>
  );
}

/** A choice among a few views, as a row of buttons. */
export function Switch({ label, value, options, onValue }: Parameters<typeof Choice>[0]) {
  return (
    <div class="switch" role="group" aria-label={label}>
      {options.map(([id, name]) => (
        <button type="button" key={id} aria-pressed={id === value} onClick={() => onValue(id)}>
          {name}
        </button>
      ))}
    </div>
  );
}

export function Dialog({ title, onClose, children }: {
  title: string;
  onClose?: () => void;
  children: ComponentChildren;
}) {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => {
    const element = dialog.current;
    element?.showModal();
    return () => void (notice.peek()?.dialog === element && untell());
  }, []);
  const close = (event: Event) => {
    event.preventDefault();
    onClose?.();
  };
  return (
    // Browsers use the first Escape in a search field to empty it; here it always closes.
    <dialog ref={dialog} aria-label={title} onCancel={close} onKeyDown={(event) => event.key === "Escape" && close(event)}>
      <h2>{title}</h2>
      <Notices dialog={dialog} />
      {children}
    </dialog>
  );
}

export function CloseButton({ label = text.common.cancel, onClose }: { label?: string; onClose: () => void }) {
  return (
    <button type="button" onClick={onClose}>
      {label}
    </button>
  );
}
