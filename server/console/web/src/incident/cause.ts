// Incidents with one cause stand together, although their messages differ in numbers, names and times.

import { type Filter, type Incident, createdAt } from "../api";
import type { Named } from "../diagram/names";

const MESSAGE_LENGTH_MAX = 200;

export type NamedIncident = Incident & Named;

export interface Group {
  id: string;
  /** The message without what differs between incidents. */
  message: string;
  /** The newest first. */
  incidents: NamedIncident[];
}

/** A status of HTTP, where a message names one: 404 and 503 are two causes. */
const STATUS = String.raw`(?<=\b(?:status|http|code|answered|returned|responded|error|with)[\s:=]{1,2})[45]\d\d(?![\w.-])`;
/** Words with digits: ids, times, addresses, numbers. */
const CHANGING = new RegExp(String.raw`(?<![\w-])(?!${STATUS})[\w-]*\d(?:[\w.:+-]*\w)?`, "gi");

/** Quoted text. An apostrophe inside a word starts none. */
const QUOTED = /"[^"]*"|(?<![A-Za-z])'[^']*'/g;

const withoutNumbers = (message: string) =>
  message
    .replace(/(?<![\w.+-])[\w.+-]+@[\w-]+(\.[\w-]+)+/g, "…")
    .replace(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/gi, "…")
    .replace(CHANGING, "…")
    .replace(/…([\s.:,/-]*…)+/g, "…");

/** A message without ids, addresses, times and numbers; one of a worker also without what it quotes. */
export function common(message: string, isOfWorker: boolean): string {
  // The broker quotes expressions and names of variables, which belong to the cause.
  const forms = [isOfWorker ? message.replace(QUOTED, "…") : message, message].map(withoutNumbers);
  // A form without any word would put different causes together.
  return (forms.find((form) => /\p{L}/u.test(form)) ?? message).slice(0, MESSAGE_LENGTH_MAX);
}

/** A filter for exactly these incidents. A pattern of their messages could also match those of other causes. */
export const filterOf = (incidents: Incident[]): Filter => ({ incidentKey: { $in: incidents.map((it) => it.incidentKey) } });

/** The incidents that contain a text in their message or error type, or in the name or id of their element or process. */
export function containing(incidents: NamedIncident[], words: string): NamedIncident[] {
  const texts = (it: NamedIncident) => [it.errorMessage, it.errorType, it.elementId, it.elementName, it.processDefinitionId, it.processName];
  return incidents.filter((incident) => texts(incident).some((part) => part.toLowerCase().includes(words.toLowerCase())));
}

/** Class names of errors are capitalized too, but they are causes. */
const NAME_PART = String.raw`(?!\p{L}*(?:Exception|Error)\b)\p{Lu}(?:\.|['’]?\p{L}[\p{L}\p{M}'’-]*)`;
const PARTICLES = "(?:(?:van|von|der|den|de|del|da|di|dos|la|le|al|bin) )*";
/** A run of capitalized words, such as "Ann van der Berg". */
const NAME = String.raw`(?<![\p{L}.])${NAME_PART}(?: ${PARTICLES}${NAME_PART})*`;
const ANY_NAME = new RegExp(NAME, "gu");
/** The first word of a message is capitalized even if it is not a name. */
const INNER_NAME = new RegExp(String.raw`(?<!^|^${NAME_PART} )${NAME}`, "gu");
const WORD = /(?<![\p{L}.])(?!\p{L}*(?:Exception|Error)\b)\p{L}[\p{L}\p{M}'’_-]*/gu;

/**
 * A word cannot be recognized as a name or value on its own, but it can when many messages differ only in that word.
 * Each rule returns the patterns that a message fits. Messages are merged if at least `variants` of them share a pattern,
 * so that "connection refused" and "connection reset" remain two causes.
 */
const RULES: { variants: number; patterns: (message: string) => string[] }[] = [
  { variants: 3, patterns: (message) => [message.replace(INNER_NAME, "…")] },
  { variants: 3, patterns: (message) => [message.replace(ANY_NAME, "…")] },
  {
    variants: 5,
    patterns: (message) => [...message.matchAll(WORD)].map(({ 0: word, index }) => `${message.slice(0, index)}…${message.slice(index + word.length)}`),
  },
];
/** A pattern with fewer words says too little to be a cause. */
const PATTERN_WORDS_MIN = 2;

const idOf = ({ errorType, processDefinitionId, elementId }: Incident, message: string) =>
  JSON.stringify([errorType, processDefinitionId, elementId, message]);

/** Only messages from workers are generalized. The words in the broker's own messages all belong to the cause. */
function patternsOf({ message, incidents }: Group, rule: (typeof RULES)[number]): string[] {
  if (incidents[0]!.jobKey === null) return [];
  return rule.patterns(message).filter((pattern) => (pattern.match(/\p{L}+/gu)?.length ?? 0) >= PATTERN_WORDS_MIN);
}

function merge(parts: Group[], message: string): Group {
  const incidents = parts.flatMap((part) => part.incidents);
  incidents.sort((one, other) => createdAt(other) - createdAt(one));
  return { id: idOf(incidents[0]!, message), message, incidents };
}

function generalize(found: Group[], rule: (typeof RULES)[number]): Group[] {
  const fits = found.flatMap((group) => patternsOf(group, rule).map((pattern) => ({ group, pattern })));
  const candidates = [...Map.groupBy(fits, ({ group, pattern }) => idOf(group.incidents[0]!, pattern)).values()];
  const remaining = new Set(found);
  const merged: Group[] = [];
  for (const candidate of candidates.filter(({ length }) => length >= rule.variants).sort((one, other) => other.length - one.length)) {
    const parts = candidate.map(({ group }) => group).filter((group) => remaining.has(group));
    if (parts.length < rule.variants) continue;
    parts.forEach((part) => remaining.delete(part));
    merged.push(merge(parts, candidate[0]!.pattern));
  }
  // A pattern may equal the message of another group, for example one in which the name was quoted.
  const byId = Map.groupBy([...merged, ...remaining], ({ id }) => id);
  return [...byId.values()].map((parts) => (parts.length > 1 ? merge(parts, parts[0]!.message) : parts[0]!));
}

/** The largest group comes first. */
export function groups(incidents: NamedIncident[]): Group[] {
  const found = new Map<string, Group>();
  for (const incident of incidents) {
    const message = common(incident.errorMessage, incident.jobKey !== null);
    const id = idOf(incident, message);
    const group = found.get(id);
    if (group) group.incidents.push(incident);
    else found.set(id, { id, message, incidents: [incident] });
  }
  return RULES.reduce(generalize, [...found.values()]).sort((one, other) => other.incidents.length - one.incidents.length);
}

/** The group that a link refers to. It is also found when too few of its incidents are left to be merged. */
export function causeOf(incidents: NamedIncident[], id: string): Group | undefined {
  const all = groups(incidents);
  const exact = all.find((group) => group.id === id);
  if (exact) return exact;
  const fits = all.flatMap((group) => {
    const pattern = RULES.flatMap((rule) => patternsOf(group, rule)).find((pattern) => idOf(group.incidents[0]!, pattern) === id);
    return pattern === undefined ? [] : [{ group, pattern }];
  });
  return fits[0] && merge(fits.map(({ group }) => group), fits[0].pattern);
}
