// Adds process and element names to search results, which only have ids. The names are read from the BPMN files.

import { getXml } from "../api";
import { readModel } from "./model";

/** The number of models whose names are cached, and that one list can use. Items of further models keep their ids. */
const MODELS_MAX = 100;
/** A development broker can be purged, after which a key may refer to another model. */
const CACHE_MS = 300_000;

export interface Named {
  processName: string;
  elementName: string;
}

type Names = Map<string, string>;

const cache = new Map<string, { loadedAt: number; names: Promise<Names> }>();

async function load(definition: string): Promise<Names> {
  try {
    const { elements } = readModel(await getXml(definition));
    return new Map([...elements.values()].map(({ id, name }) => [id, name]));
  } catch {
    // The list is still useful with ids. Its next refresh tries again.
    cache.delete(definition);
    return new Map();
  }
}

function namesOf(definition: string): Promise<Names> {
  const cached = cache.get(definition);
  const entry = cached && Date.now() - cached.loadedAt < CACHE_MS ? cached : { loadedAt: Date.now(), names: load(definition) };
  // A map iterates in insertion order, so its first entry is the least recently used.
  cache.delete(definition);
  cache.set(definition, entry);
  if (cache.size > MODELS_MAX) cache.delete(cache.keys().next().value!);
  return entry.names;
}

interface Located {
  processDefinitionKey: string;
  processDefinitionId: string;
  elementId?: string | null;
}

export async function withNames<T extends Located>(items: T[]): Promise<(T & Named)[]> {
  const definitions = [...new Set(items.map((item) => item.processDefinitionKey))].slice(0, MODELS_MAX);
  const models = new Map(await Promise.all(definitions.map(async (key) => [key, await namesOf(key)] as const)));
  return items.map((item) => {
    const name = (id: string) => models.get(item.processDefinitionKey)?.get(id) ?? id;
    return { ...item, processName: name(item.processDefinitionId), elementName: name(item.elementId ?? "") };
  });
}

export async function pageWithNames<T extends Located, P>(found: Promise<{ items: T[]; page: P }>) {
  const { items, page } = await found;
  return { items: await withNames(items), page };
}
