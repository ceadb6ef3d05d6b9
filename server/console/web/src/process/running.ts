// Counts the running instances of a process.

import type { Api } from "../api/types";
import { type Page, ask } from "../api";

/** The counts by the key of the version. */
export async function runningByVersion(id: string): Promise<Map<string, { running: number; incidents: number }>> {
  const body = { filter: { processDefinitionId: id }, page: { limit: 1_000 } };
  const path = "process-definitions/statistics/process-instances-by-version";
  const { items } = await ask<Page<Api["VersionCount"]>>({ method: "POST", path, body });
  return new Map(
    items.map((item) => {
      const incidents = item.activeInstancesWithIncidentCount;
      return [item.processDefinitionKey, { incidents, running: incidents + item.activeInstancesWithoutIncidentCount }];
    }),
  );
}
