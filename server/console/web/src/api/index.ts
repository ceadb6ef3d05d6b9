// Requests to the broker's public REST API; they wait for a login where it asks for one.

import { signal } from "@preact/signals";

import type { Api, ItemOf, ResponseOf } from "./types";
import { logins, untilLogin } from "./session";
import { text } from "../text";
import { topicHeader } from "./topic";

/** The time after which a request is given up. */
const REQUEST_MS_MAX = 20_000;
/** The same for a request that uploads files. */
const UPLOAD_MS_MAX = 300_000;

/** What went wrong, in the broker's words where it has any. */
export class Problem extends Error {
  constructor(readonly status: number, readonly title: string, detail: string, readonly reason?: string | null) {
    super(detail);
  }

  /** The history is disabled. */
  get lacksHistory(): boolean {
    return this.reason === "HISTORY_DISABLED";
  }

  /** Authentication is disabled. */
  get lacksLogins(): boolean {
    return this.reason === "AUTHENTICATION_DISABLED";
  }
}

export function problemOf(error: unknown): Problem {
  if (error instanceof Problem) return error;
  return new Problem(0, "", error instanceof Error ? error.message : String(error));
}

/** A handler for `catch` that returns `fallback` for the given statuses, and throws all other errors again. */
export const ifStatus = <T>(statuses: number[], fallback: T) => (error: unknown): T => {
  if (!statuses.includes(problemOf(error).status)) throw error;
  return fallback;
};

/** JSON that is sent as a person wrote it, so that no digit of a long number is lost. */
export class RawJson {
  constructor(readonly text: string) {}
}

export type Json = RawJson | string | number | boolean | null | undefined | Json[] | { [name: string]: Json };

/** The value of a JSON text, or undefined if the text is not valid. */
export function tryParse(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    return undefined;
  }
}

export function toJson(value: Json): string {
  if (value instanceof RawJson) return value.text;
  if (Array.isArray(value)) return `[${value.map(toJson).join(",")}]`;
  if (value !== null && typeof value === "object") {
    const members = Object.entries(value).filter(([, member]) => member !== undefined);
    return `{${members.map(([name, member]) => `${JSON.stringify(name)}:${toJson(member)}`).join(",")}}`;
  }
  return JSON.stringify(value ?? null);
}

/** A request, for the broker or for a command line. */
export interface Call {
  method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  /** Below `/v2/`; with a slash before it, one of the broker's own. */
  path: string;
  body?: Json;
  headers?: Record<string, string>;
}

/** Where a path is, as seen from the page. */
export const urlOf = (path: string) => (path.startsWith("/") ? path.slice(1) : `v2/${path}`);

/** Whether the broker has answered the latest request. */
export const isConnected = signal(true);

async function send(method: string, path: string, body?: BodyInit, type?: string, more?: Call["headers"]): Promise<Response> {
  for (;;) {
    const before = logins();
    const headers = new Headers({ ...topicHeader(path), ...(type && { "content-type": type }), ...more });
    let response: Response;
    try {
      const timeout = AbortSignal.timeout(body instanceof FormData ? UPLOAD_MS_MAX : REQUEST_MS_MAX);
      response = await fetch(urlOf(path), { method, headers, body, signal: timeout });
    } catch (error) {
      isConnected.value = false;
      throw error;
    }
    isConnected.value = true;
    if (response.status !== 401) return response;
    await untilLogin(before);
  }
}

async function checked(response: Response): Promise<Response> {
  if (response.ok) return response;
  const text = await response.text();
  // The management API and proxies respond with plain text.
  const body = (tryParse(text) ?? {}) as Partial<Api["ProblemDetail"] & Api["Message"]>;
  const detail = body.detail ?? body.message ?? text.slice(0, 500).trim();
  // The name of the engine's command means nothing to a user.
  const message = detail.replace(/^Command '\w+' rejected with code '\w+': /, "");
  throw new Problem(response.status, body.title ?? response.statusText, message, response.headers.get("tidemill-reason"));
}

/** Sends a request, and returns the text of the response. */
export async function askText({ method, path, body, headers }: Call): Promise<string> {
  const type = body === undefined ? undefined : "application/json";
  return (await checked(await send(method, path, body === undefined ? undefined : toJson(body), type, headers))).text();
}

export async function ask<T>(call: Call): Promise<T> {
  const text = await askText(call);
  return (text ? JSON.parse(text) : undefined) as T;
}

export const get = <P extends string>(path: P) => ask<ResponseOf<"get", P>>({ method: "GET", path });

export const getText = (path: string) => askText({ method: "GET", path });

/** The BPMN file of a process definition. */
export const getXml = (definition: string) => getText(`process-definitions/${definition}/xml`);

export async function postForm(path: string, form: FormData): Promise<string> {
  return (await checked(await send("POST", path, form))).text();
}

export async function deploy(files: File[]): Promise<Deployment> {
  const form = new FormData();
  files.forEach((file) => form.append("resources", file, file.name));
  return JSON.parse(await postForm("deployments", form)) as Deployment;
}

export type Coverage = Api["Coverage"];

export interface Page<T> {
  items: T[];
  page: Api["PageInfo"];
}

export type Filter = { [name: string]: Json };

export interface Search {
  filter?: Filter;
  sort?: { field: string; order: "ASC" | "DESC" }[];
  limit?: number;
  /** For variables: whether long values are returned in full. */
  hasWholeValues?: boolean;
}

export function searchCall(what: string, { filter, sort, limit = 100, hasWholeValues }: Search, after?: string): Call {
  return { method: "POST", path: `${what}/search${hasWholeValues ? "?truncateValues=false" : ""}`, body: { filter, sort, page: { limit, after } } };
}

export const search = <W extends string>(what: W, asked: Search = {}) => ask<Page<ItemOf<W>>>(searchCall(what, asked));

/** Everything that is found, page by page, up to `count` items. */
export async function searchAll<W extends string>(what: W, asked: Search, count: number): Promise<Page<ItemOf<W>>> {
  const found = await search(what, { ...asked, limit: count });
  let last = found;
  while (found.items.length < count && last.items.length > 0 && last.page.endCursor) {
    if (!found.page.hasMoreTotalItems && found.items.length >= found.page.totalItems) break;
    const limit = count - found.items.length;
    last = await ask<typeof found>(searchCall(what, { ...asked, limit }, last.page.endCursor));
    found.items.push(...last.items);
  }
  return found;
}

/** Fails if a partition is missing from a response. */
export function requireAllPartitions({ missingPartitions }: Coverage): void {
  if (missingPartitions) throw new Error(text.common.missing(missingPartitions.join(", ")));
}

/** Everything that a search finds, in pages that are not empty. */
export async function* pages<T>(what: string, asked: Search, limit = 1_000): AsyncGenerator<T[]> {
  let after: string | undefined;
  do {
    const { items, page } = await ask<Page<T>>(searchCall(what, { ...asked, limit }, after));
    requireAllPartitions(page);
    // A page of large items ends early, so only an empty one is the last.
    if (items.length === 0) return;
    yield items;
    after = page.endCursor ?? undefined;
  } while (after);
}

export type Deployment = Api["DeploymentResponse"];
export type Definition = Api["ProcessDefinitionItem"];
export type Instance = Api["ProcessInstanceItem"];
export type Step = Api["ElementInstanceItem"];
export type Incident = Api["IncidentItem"];

/** The job type of user tasks that are implemented as jobs. */
export const USER_TASK_JOB = "io.camunda.zeebe:userTask";
export const OPEN_JOB_STATES = ["CREATED", "FAILED", "TIMED_OUT", "RETRIES_UPDATED", "PRIORITY_UPDATED", "MIGRATED"];
/** Jobs whose last attempt failed, with or without retries left. */
export const FAILED_JOBS: Filter = { state: "FAILED", type: { $neq: USER_TASK_JOB } };

export type Job = Api["JobItem"];
export type Variable = Omit<Api["VariableItem"], "rootProcessInstanceKey" | "tenantId">;
export type UserTask = Api["UserTaskItem"];
export type ElementCount = Api["ElementCount"];
export type ProcessCount = Api["ProcessCount"];
export type Topology = Api["TopologyResponse"];

/** The states of the user tasks in a task list. In all but the first, a task waits for its listeners. */
export const OPEN_TASK_STATES = ["CREATED", "ASSIGNING", "UPDATING", "COMPLETING"];

/** After a gap in the history, the creation of an item can be unknown. It then counts as the oldest. */
export const createdAt = ({ creationTime }: Incident | Job) => (creationTime ? Date.parse(creationTime) : 0);

/** For the same reason, a step can lack its start. It then has no length. */
export const startOf = ({ startDate, endDate }: Step) => startDate ?? endDate ?? new Date().toISOString();
