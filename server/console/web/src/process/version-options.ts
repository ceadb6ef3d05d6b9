// The versions of a process, also as the options of a choice.

import { type Definition, search } from "../api";
import { ROWS_MAX, sortOf } from "../api/query";

/** All versions of a process, the newest first. */
export const searchVersions = (processDefinitionId: string) =>
  search("process-definitions", { filter: { processDefinitionId }, sort: sortOf("-version"), limit: ROWS_MAX });

/** Each tenant numbers its own versions, so the labels name the tenant if there are several. */
export function versionOptions(versions: Definition[]): [string, string][] {
  const hasTenants = versions.some((it) => it.tenantId !== versions[0]!.tenantId);
  return versions.map((it) => [it.processDefinitionKey, hasTenants ? `v${it.version} (${it.tenantId})` : `v${it.version}`]);
}
