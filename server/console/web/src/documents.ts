// Documents in forms: the file picker uploads them, and the document preview downloads them.

import { type Json, RawJson, postForm, urlOf } from "./api";
import { may } from "./session";

/** The files of a file picker. Until they are uploaded, a copied command shows a placeholder for them. */
class PickedFiles extends RawJson {
  constructor(readonly files: File[]) {
    super(JSON.stringify(files.map((file) => `<${file.name}>`)));
  }
}

interface Reference {
  documentId: string;
  storeId?: string;
  contentHash?: string;
}

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !(value instanceof RawJson);

const isReference = (value: unknown) => isObject(value) && "camunda.document.type" in value;

/**
 * Replaces the keys that file pickers store in the form's data with their files. A picker also clears the references that
 * its variable started with, although the user has changed nothing, so those are put back.
 */
export function withFiles(value: unknown, initial: unknown, files: Map<string, File[]>): unknown {
  if (typeof value === "string") return files.has(value) ? new PickedFiles(files.get(value)!) : value;
  if (value === null) return Array.isArray(initial) && initial.length > 0 && initial.every(isReference) ? initial : null;
  if (!isObject(value)) return value;
  const before = isObject(initial) ? initial : {};
  // After rows were added or removed, a position no longer identifies a row.
  if (Array.isArray(value)) return value.map((row, index) => withFiles(row, before.length === value.length ? before[index] : undefined, files));
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, withFiles(member, before[name], files)]));
}

/** The process that documents are uploaded for. The tenant, or else the instance, selects the store. */
export interface Owner {
  processDefinitionId: string;
  processInstanceKey?: string;
  tenantId?: string;
}

/** A file is not uploaded again if the form has to be submitted a second time. */
const references = new WeakMap<File, RawJson>();

async function upload(file: File, { processDefinitionId, processInstanceKey, tenantId }: Owner): Promise<RawJson> {
  const known = references.get(file);
  if (known) return known;
  const form = new FormData();
  form.append("metadata", JSON.stringify({ fileName: file.name, processDefinitionId, processInstanceKey }));
  form.append("file", file, file.name);
  const query = tenantId && tenantId !== "<default>" ? `?${new URLSearchParams({ storeId: `tenant-${tenantId}` })}` : "";
  const reference = new RawJson(await postForm(`documents${query}`, form));
  references.set(file, reference);
  return reference;
}

/** Uploads the picked files, one at a time, and returns the variables with a list of references in place of each picker. */
export async function uploaded(value: Json, owner: Owner): Promise<Json> {
  if (value instanceof PickedFiles || Array.isArray(value)) {
    const items: Json[] = [];
    if (value instanceof PickedFiles) for (const file of value.files) items.push(await upload(file, owner));
    else for (const item of value) items.push(await uploaded(item, owner));
    return items;
  }
  if (value === null || typeof value !== "object" || value instanceof RawJson) return value;
  const members: [string, Json][] = [];
  for (const [name, member] of Object.entries(value)) members.push([name, await uploaded(member, owner)]);
  return Object.fromEntries(members);
}

/** The service from which the document preview gets a document's address. It is always this broker's. */
export const documentEndpointBuilder = (taskKey?: string) => ({
  buildUrl({ documentId, storeId, contentHash }: Reference): string {
    const [id, query] = [encodeURIComponent(documentId), new URLSearchParams({ storeId: storeId ?? "", contentHash: contentHash ?? "" })];
    const path = taskKey && !may("document:read") ? `/task-documents/${taskKey}/${id}` : `documents/${id}?${query}`;
    return new URL(urlOf(path), document.baseURI).href;
  },
});
