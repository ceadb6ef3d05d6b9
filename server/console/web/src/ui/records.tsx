// Records of the log, as tables that open to their JSON.

import { useState } from "preact/hooks";

import type { Api } from "../api/types";
import { Row, Table, copy } from "./parts";
import { text } from "../text";
import { clock } from "../instance/travel";

export type LogRecord = Api["Record"];

export const idOf = (record: LogRecord) => `${record.partitionId}-${record.position}`;

/** `USER_TASK` as `user task`. */
export const inWords = (name: string) => name.toLowerCase().replaceAll("_", " ");

/** Members of values that say what a record is about, the most telling ones first. */
const TELLING = ["errorMessage", "messageName", "name", "type", "elementId", "targetElementId", "decisionId", "bpmnProcessId"];
const SUBJECT_LENGTH_MAX = 120;

function subject({ value, rejectionReason, valueType }: LogRecord): string {
  if (rejectionReason) return rejectionReason;
  const name = TELLING.map((name) => value[name]).find((member): member is string => typeof member === "string" && member !== "");
  const told = valueType === "VARIABLE" ? `${String(name)} = ${String(value.value)}` : (name ?? "");
  return told.length > SUBJECT_LENGTH_MAX ? `${told.slice(0, SUBJECT_LENGTH_MAX)} …` : told;
}

const instanceOf = ({ value }: LogRecord) => {
  const key = value.processInstanceKeyText;
  return typeof key === "string" && key !== "-1" ? key : undefined;
};

export function RecordRows(props: { records: LogRecord[]; instance?: (key: string) => preact.JSX.Element }) {
  const [open, setOpen] = useState("");
  const { when, what, about } = text.records;
  const { type, key, instance } = text.columns;
  const head = [when, type, what, about, key, ...(props.instance ? [instance] : [])];
  return (
    <Table head={head}>
      {props.records.flatMap((record) => {
        const id = idOf(record);
        const of = instanceOf(record);
        const json = () => JSON.stringify(record, (name, value: unknown) => (name.endsWith("Text") ? undefined : value), 2);
        const row = (
          <Row key={id} isChosen={id === open}>
            <td class="key">
              <button type="button" class="link" aria-expanded={id === open} onClick={() => setOpen(id === open ? "" : id)}>
                {clock(record.timestamp)}
              </button>
            </td>
            <td>{inWords(record.valueType)}</td>
            <td class={record.recordType === "COMMAND_REJECTION" ? "bad" : record.recordType === "COMMAND" ? "hint" : undefined}>
              {inWords(record.intent)}
            </td>
            <td class="message">{subject(record)}</td>
            <td class="key">{record.keyText === "-1" ? "" : record.keyText}</td>
            {props.instance && <td>{of && props.instance(of)}</td>}
          </Row>
        );
        if (id !== open) return [row];
        return [
          row,
          <tr key={`${id} json`}>
            <td colSpan={head.length}>
              <button type="button" class="quiet" onClick={() => copy(json())}>
                {text.common.copy}
              </button>
              <pre class="output">{json()}</pre>
            </td>
          </tr>,
        ];
      })}
    </Table>
  );
}
