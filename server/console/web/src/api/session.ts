// The console's user, their permissions, and signing in and out.
//
// The session is in a cookie that scripts cannot read. When it expires, requests wait for a new one, so no input is lost.

import { signal } from "@preact/signals";

import type { Api } from "./types";
import { dropDrafts } from "../form/draft";

export type Permission =
  | "process:read"
  | "process:deploy"
  | "process:start"
  | "process:work"
  | "process:change"
  | "task:read"
  | "task:claim"
  | "task:complete"
  | "task:update"
  | "form:start"
  | "job:work"
  | "document:read"
  | "decision:read"
  | "decision:evaluate"
  | "topic:read"
  | "topic:create"
  | "system:read"
  | "system:change";

export type Session = Api["SessionResponse"];

const PATH = "console/session";
/** The place on the page to which a tab comes back that was opened for a login alone. */
export const SIGNED_IN = "signed-in";
const REQUEST_MS_MAX = 20_000;

export const session = signal<Session>({ login: "none", hasProvider: false, name: null, groups: [], permissions: [] });
/** Whether requests wait for a login. */
export const isLoginAsked = signal(false);
/** Who was logged in last: he comes back to his own page. */
export const lastName = signal("");

/** Whether the user has a permission, at least for some processes. */
export const may = (permission: Permission) => session.value.permissions.includes(permission);
/** Requests that can involve any process need a permission without limits. */
export const mayForAll = (permission: Permission) => may(permission) && !session.value.limitedPermissions?.includes(permission);

let waiting: (() => void)[] = [];
let loginCount = 0;

const request = (method: string, body?: object, path = PATH) =>
  fetch(path, {
    method,
    signal: AbortSignal.timeout(REQUEST_MS_MAX),
    headers: body && { "content-type": "application/json" },
    body: body && JSON.stringify(body),
  });

/** Asks the broker who looks; what was known stays where it does not answer. */
export async function loadSession(): Promise<void> {
  try {
    const response = await request("GET");
    if (!response.ok) return;
    const loaded = (await response.json()) as Session;
    // Another user must neither see the previous user's input nor send their waiting requests.
    if (loaded.name !== null && lastName.value !== "" && loaded.name !== lastName.value) return location.reload();
    session.value = loaded;
    lastName.value = session.value.name ?? lastName.value;
    const wasAsked = isLoginAsked.value;
    isLoginAsked.value = session.value.login !== "none" && session.value.name === null;
    if (isLoginAsked.value || !wasAsked) return;
    // What waited for a login goes on, also after one in another tab.
    loginCount += 1;
    const resumed = waiting;
    waiting = [];
    resumed.forEach((resume) => resume());
  } catch {
    // The page tells that the broker does not answer.
  }
}

/** Why a login was refused; `seconds` where one has to wait before the next. */
export interface Refused {
  status: number;
  detail: string;
  seconds?: number;
}

async function refusedBy(response: Response): Promise<Refused> {
  const { detail = "" } = (await response.json().catch(() => ({}))) as { detail?: string };
  return { status: response.status, detail, seconds: response.status === 429 ? Number(response.headers.get("retry-after")) : undefined };
}

/** One request for each login, since brokers count wrong ones. */
export async function logIn(login: { name: string; password: string } | { token: string }): Promise<Refused | undefined> {
  const response = await request("POST", login);
  if (!response.ok) return refusedBy(response);
  await loadSession();
  return undefined;
}

/** The change ends all of the user's sessions, so this also starts a new one. */
export async function changePassword(currentPassword: string, newPassword: string): Promise<Refused | undefined> {
  const response = await request("PUT", { currentPassword, newPassword }, "v2/authentication/me/password");
  if (!response.ok) return refusedBy(response);
  // If this fails, the next request opens the login dialog.
  await logIn({ name: lastName.value, password: newPassword }).catch(() => undefined);
  // Requests that are still using the old session are repeated.
  loginCount += 1;
  return undefined;
}

/** Leads to the identity provider, in another tab where this page has to stay as it is. */
export async function logInAtProvider(isBeside: boolean): Promise<Refused | undefined> {
  // Browsers open tabs only at once when something is pressed.
  const tab = isBeside ? window.open("", "_blank") : null;
  const page = new URL(".", document.baseURI).href + (tab ? `#/${SIGNED_IN}` : location.hash);
  const response = await request("POST", { page }, "console/login").catch((error: unknown) => {
    tab?.close();
    throw error;
  });
  if (!response.ok) {
    tab?.close();
    return refusedBy(response);
  }
  const { address } = (await response.json()) as { address: string };
  if (tab) tab.opener = null;
  (tab ?? window).location.assign(address);
  return undefined;
}

export async function logOut(): Promise<void> {
  const response = await request("POST", {}, "console/logout");
  dropDrafts(lastName.value);
  if (response.status === 200) {
    // The provider has a login of its own, which ends there.
    location.assign(((await response.json()) as { address: string }).address);
    return;
  }
  // Who comes next begins at his own first page.
  location.hash = "";
  location.reload();
}

/** How many logins there were, for [`untilLogin`]. */
export const logins = () => loginCount;

/** Waits until somebody has logged in, unless that has happened since a request was sent. */
export async function untilLogin(before: number): Promise<void> {
  if (before !== loginCount) return;
  isLoginAsked.value = true;
  await new Promise<void>((resume) => waiting.push(resume));
}
