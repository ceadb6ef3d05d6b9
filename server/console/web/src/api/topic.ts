// The topic that this tab works in. Lists, exports and actions all send it.

import { session } from "./session";

const STORED = "tidemill-topic";

/** Empty when none is chosen: the broker then uses the default topic, those of tenants, and those of keys. */
export function topic(): string {
  const stored = globalThis.sessionStorage?.getItem(STORED) ?? "";
  const { topics } = session.value;
  if (!topics || topics.includes(stored)) return stored;
  return topics.length === 1 ? topics[0]! : "";
}

/** Whether a command without a key would go to the default topic, which the user cannot access. */
export const needsTopic = () => session.value.topics !== undefined && topic() === "";

/** Reloads the page, so that nothing of the previous topic stays on it. */
export function chooseTopic(name: string): void {
  sessionStorage.setItem(STORED, name);
  location.reload();
}

/** The header that names the topic for a request. The cluster page shows all topics. */
export function topicHeader(path: string): Record<string, string> {
  return topic() === "" || /^(\/(?!actuator\/clock)|topology$)/.test(path) ? {} : { "tidemill-topic": topic() };
}
