// Starts a process with its form, at most once.
//
// The idempotency key is stored before a request is sent, and is used until a start is confirmed, also for edited input. The
// broker accepts such input only if no earlier request has arrived.

import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";

import type { Api } from "../api/types";
import { type Call, type Definition, type Problem, ask, problemOf } from "../api";
import { draftOf, dropDraft, keepDraft } from "./draft";
import { Editor, type Failure, draftOwner } from "./editor";
import { type Submission, loadedOf, variablesOf } from "./data";
import { startError } from "./errors";
import { text } from "../text";
import { topic } from "../api/topic";

/** `crypto.randomUUID` is not available on pages without TLS. */
const randomKey = () => crypto.getRandomValues(new Uint32Array(4)).join("-");

export function StartEditor(props: {
  definition: Pick<Definition, "processDefinitionKey" | "processDefinitionId" | "tenantId">;
  schema: string;
  path: string;
  hasCopy?: boolean;
  onStarted: (processInstanceKey: string) => void;
  children?: ComponentChildren;
}) {
  const { processDefinitionKey, processDefinitionId, tenantId } = props.definition;
  const user = draftOwner();
  // The draft and the key outlive the deployment of a new version.
  const [draftName] = useState(() => JSON.stringify([topic(), tenantId, processDefinitionId]));
  const keyName = `${draftName}:request`;
  const key = useRef(draftOf<string>(user, keyName));
  const [wasInterrupted, setInterrupted] = useState(key.current !== undefined);
  const instance = useRef("");
  const forgetKey = () => {
    key.current = undefined;
    dropDraft(user, keyName);
  };
  const call = ({ fields }: Submission): Call => ({ method: "POST", path: props.path, body: { processDefinitionKey, variables: variablesOf(fields) } });
  const send = async (submission: Submission) => {
    key.current ??= draftOf<string>(user, keyName);
    const isFirst = key.current === undefined;
    keepDraft(user, keyName, (key.current ??= randomKey()));
    setInterrupted(false);
    try {
      instance.current = (await ask<Api["CreationResponse"]>({ ...call(submission), headers: { "idempotency-key": key.current } })).processInstanceKey;
      forgetKey();
    } catch (error) {
      // Only the broker sends a reason. After an error from a proxy, the outcome is unknown.
      const { status, reason } = problemOf(error);
      if (isFirst && reason && status < 500) forgetKey();
      throw error;
    }
  };
  const explain = (problem: Problem): Failure =>
    problem.reason === "IDEMPOTENCY_KEY_REUSED"
      ? { words: text.formErrors.startRepeated, remedy: { label: text.formErrors.separate, apply: forgetKey } }
      : { words: startError(problem) };
  return (
    <>
      {wasInterrupted && <p class="warning">{text.formErrors.startUnconfirmed}</p>}
      <Editor
        content={{ schema: props.schema, loaded: loadedOf([], []), locked: [] }}
        draftName={draftName}
        owner={props.definition}
        label={text.processes.go}
        copy={props.hasCopy ? call : undefined}
        send={send}
        explain={explain}
        onDone={() => props.onStarted(instance.current)}
      >
        {props.children}
      </Editor>
    </>
  );
}
