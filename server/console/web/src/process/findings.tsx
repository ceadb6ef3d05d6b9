// The warnings of `tidemill check` for a deployed process or decision.

import type { Api } from "../api/types";
import { get } from "../api";
import { useData } from "../api/live";
import { text } from "../text";

export type Finding = Api["Finding"];

/** `path` is the route of the definition. */
export const useFindings = (path: `${"process" | "decision"}-definitions/${string}`): Finding[] =>
  useData(() => get(`${path}/findings`), [path], true).value?.items ?? [];

export function Findings({ findings, name = (id) => id }: { findings: Finding[]; name?: (id: string) => string }) {
  if (findings.length === 0) return null;
  return (
    <section aria-label={text.processes.findings}>
      {findings.map(({ message, path, example }) => (
        <p class="warning" key={message}>
          <span lang="en">{message}</span>
          {path.length > 0 && ` ${text.processes.findingPath(path.map(name).join(" → "))}`}
          {example.length > 0 && ` ${text.processes.findingExample(example.map((input) => input.join(" = ")).join(", "))}`}
        </p>
      ))}
    </section>
  );
}
