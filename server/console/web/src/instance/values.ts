// The variables of an instance at any moment, and where each value came from.

import type { Variable } from "../api";
import type { LogRecord } from "../ui/records";
import { text } from "../text";

/** A value that a variable had. */
export interface Value {
  /** Epoch ms. */
  at: number;
  /** JSON. */
  value: string;
  /** What has set it, in words; empty where the log does not tell. */
  origin: string;
}

export interface Changed {
  key: string;
  name: string;
  scope: string;
  /** The latest one last. */
  values: Value[];
}

const member = (record: LogRecord, name: string) => String((record.value[name] as string | number | undefined) ?? "");

/** What the command was that led to a record. */
function originOf(command: LogRecord | undefined, name: (id: string) => string): string {
  const { variables } = text;
  switch (command?.valueType) {
    case "PROCESS_INSTANCE_CREATION":
      return variables.start;
    case "JOB":
      return variables.job(member(command, "type"), member(command, "worker"));
    case "VARIABLE_DOCUMENT":
      return variables.outside;
    case "USER_TASK":
      return variables.task(name(member(command, "elementId")));
    case "PROCESS_MESSAGE_SUBSCRIPTION":
      return variables.message(member(command, "messageName"));
    case "PROCESS_INSTANCE":
      return variables.element(name(member(command, "elementId")));
    default:
      return "";
  }
}

/** All variables with all their values, by the key of the variable. */
export function changesOf(records: LogRecord[], name = (id: string) => id): Map<string, Changed> {
  const byPosition = new Map(records.map((record) => [record.position, record]));
  const found = new Map<string, Changed>();
  for (const record of records) {
    if (record.valueType !== "VARIABLE" || record.recordType !== "EVENT") continue;
    const changed = found.get(record.keyText) ?? {
      key: record.keyText, name: member(record, "name"), scope: member(record, "scopeKeyText"), values: [],
    };
    found.set(record.keyText, changed);
    const origin = originOf(byPosition.get(record.sourceRecordPosition), name);
    changed.values.push({ at: record.timestamp, value: member(record, "value"), origin });
  }
  return found;
}

/** Variables as they were at a moment. */
export function variablesAt(changes: Map<string, Changed>, instance: string, at: number): Variable[] {
  return [...changes.values()].flatMap(({ key, name, scope, values }) => {
    const latest = values.filter((value) => value.at <= at).at(-1);
    if (!latest) return [];
    return [{ variableKey: key, name, value: latest.value, isTruncated: false, scopeKey: scope, processInstanceKey: instance }];
  });
}
