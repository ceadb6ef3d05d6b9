// What a person does with a job in a worker's place.

import { useState } from "preact/hooks";

import { type Call, type Job, RawJson } from "../api";
import { JsonField, fault } from "../ui/json";
import type { Named } from "../diagram/names";
import { Choice, Dialog, Field, InputField } from "../ui/parts";
import { text } from "../text";
import { SendActions } from "../ui/request";

const ACTIONS = ["complete", "retries", "priority", "timeout", "fail", "error"] as const;
type Action = (typeof ACTIONS)[number];

interface Written {
  variables: string;
  retries: number;
  priority: string;
  message: string;
  code: string;
}

/** The request for an action; undefined while something is missing. */
function callOf(job: Job, action: Action, { variables, retries, priority, message, code }: Written): Call | undefined {
  const path = `jobs/${job.jobKey}`;
  const hasVariables = action === "complete" || action === "error";
  if (hasVariables && fault(variables, true)) return undefined;
  const sent = new RawJson(variables);
  switch (action) {
    case "complete":
      return { method: "POST", path: `${path}/completion`, body: { variables: sent } };
    case "retries":
      return { method: "PATCH", path, body: { changeset: { retries } } };
    case "priority":
      if (priority === "" || (Number(priority) | 0) !== Number(priority)) return undefined;
      return { method: "PATCH", path, body: { changeset: { priority: Number(priority) } } };
    case "timeout":
      return { method: "PATCH", path, body: { changeset: { timeout: 1 } } };
    case "fail":
      return { method: "POST", path: `${path}/failure`, body: { retries, errorMessage: message } };
    case "error":
      if (code.trim() === "") return undefined;
      return { method: "POST", path: `${path}/error`, body: { errorCode: code, errorMessage: message, variables: sent } };
  }
}

export function JobDialog({ job, onClose }: { job: Job & Named; onClose: () => void }) {
  const [action, setAction] = useState<Action>();
  const [written, setWritten] = useState<Written>({
    variables: "{}",
    retries: Math.max(job.retries, 1),
    priority: String(job.priority),
    message: "",
    code: "",
  });
  const write = (change: Partial<Written>) => setWritten({ ...written, ...change });
  const { job: words, common } = text;
  const call = action && callOf(job, action, written);
  return (
    <Dialog title={`${job.elementName} (${job.type})`} onClose={onClose}>
      <Choice
        label={words.action}
        value={action ?? ""}
        options={[["", common.choose], ...ACTIONS.map((name): [string, string] => [name, words.actions[name]])]}
        onValue={(chosen) => setAction(ACTIONS.find((name) => name === chosen))}
      />
      {action && <p class="hint">{words.hints[action]}</p>}
      {action === "error" && <InputField label={words.code} value={written.code} onValue={(code) => write({ code })} />}
      {(action === "fail" || action === "error") && (
        <InputField label={text.columns.error} value={written.message} onValue={(message) => write({ message })} />
      )}
      {(action === "fail" || action === "retries") && (
        <Field label={text.columns.retries}>
          <input
            type="number"
            min={action === "retries" ? 1 : 0}
            value={written.retries}
            onInput={(event) => write({ retries: Math.max(0, event.currentTarget.valueAsNumber || 0) })}
          />
        </Field>
      )}
      {action === "priority" && (
        <InputField label={words.priority} type="number" value={written.priority} onValue={(priority) => write({ priority })} />
      )}
      {(action === "complete" || action === "error") && (
        <JsonField label={text.job.result} value={written.variables} isObject onValue={(variables) => write({ variables })} />
      )}
      <SendActions call={call} action={action ? words.actions[action] : words.act} done={words.done} onClose={onClose} />
    </Dialog>
  );
}
