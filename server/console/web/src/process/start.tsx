// A dialog that starts an instance: with the form that its process has for that, or with JSON that is checked while one
// types.

import { useState } from "preact/hooks";

import type { Api } from "../api/types";
import { href } from "../shell/address";
import { type Call, type Definition, type Json, RawJson, ask, get } from "../api";
import { tidemill } from "../api/command";
import { JsonField, fault } from "../ui/json";
import { late } from "../ui/late";
import { useData } from "../api/live";
import { Act, CloseButton, CopyAs, Dialog, Loaded, tell } from "../ui/parts";
import { TextField } from "../ui/request";
import { text } from "../text";

const StartEditor = late(async () => (await import("../form/start")).StartEditor);

type Started = Pick<Definition, "processDefinitionKey" | "processDefinitionId" | "name" | "version" | "tenantId">;

interface Way {
  definition: Started;
  onClose: () => void;
  /** Changes to the other way of starting it, where there is one. */
  onOther?: () => void;
}

const callOf = ({ processDefinitionKey }: Started, variables: Json, businessId = ""): Call => ({
  method: "POST",
  path: "process-instances",
  body: { processDefinitionKey, variables, businessId: businessId || undefined },
});

function started(key: string, onClose: () => void) {
  onClose();
  tell(text.processes.started, { href: href(["instances", key]), text: text.processes.open });
}

const start = async (call: Call, onClose: () => void) => started((await ask<Api["CreationResponse"]>(call)).processInstanceKey, onClose);

function WithForm({ definition, onClose, onOther, schema }: Way & { schema: string }) {
  return (
    <StartEditor definition={definition} schema={schema} path="process-instances" hasCopy onStarted={(key) => started(key, onClose)}>
      <button type="button" class="quiet" onClick={onOther}>
        {text.processes.withJson}
      </button>
      <CloseButton onClose={onClose} />
    </StartEditor>
  );
}

function WithJson({ definition, onClose, onOther, variables: first }: Way & { variables: string }) {
  const [variables, setVariables] = useState(first);
  const [businessId, setBusinessId] = useState("");
  const isRight = !fault(variables, true);
  const call = callOf(definition, new RawJson(isRight ? variables : "{}"), businessId);
  const command = tidemill("create", definition.processDefinitionKey, "--variables", variables, ...(businessId ? ["--business-id", businessId] : []));
  return (
    <>
      <JsonField label={text.processes.startWith} value={variables} isObject onValue={setVariables} />
      <TextField label={text.columns.businessId} value={businessId} onValue={setBusinessId} />
      <p class="actions end">
        {isRight && <CopyAs command={command} calls={[call]} />}
        {onOther && (
          <button type="button" class="quiet" onClick={onOther}>
            {text.processes.withForm}
          </button>
        )}
        <CloseButton onClose={onClose} />
        <Act kind="main" do={() => start(call, onClose)} disabled={!isRight}>
          {text.processes.go}
        </Act>
      </p>
    </>
  );
}

/** The form of a start event; none where the process has none, or where it cannot be had. */
async function formOf(key: string): Promise<{ schema?: string }> {
  const form = get(`process-definitions/${key}/form`);
  return (await form.catch(() => undefined)) ?? {};
}

export function Start(props: {
  definition: Started;
  /** What stands in the field at first; then it is JSON. */
  variables?: string;
  hint?: string;
  onClose: () => void;
}) {
  const { definition, variables, onClose } = props;
  const { processDefinitionKey: key, processDefinitionId: id, name, version } = definition;
  const [isJson, setJson] = useState(variables !== undefined);
  const form = useData(() => (variables === undefined ? formOf(key) : Promise.resolve({})), [key], true);
  return (
    <Dialog title={`${text.processes.start}: ${name ?? id} v${version}`} onClose={onClose}>
      {props.hint && <p class="hint">{props.hint}</p>}
      <Loaded data={form}>
        {({ schema }: { schema?: string }) =>
          schema && !isJson ? (
            <WithForm definition={definition} schema={schema} onClose={onClose} onOther={() => setJson(true)} />
          ) : (
            <WithJson
              definition={definition}
              variables={variables ?? "{}"}
              onClose={onClose}
              onOther={schema ? () => setJson(false) : undefined}
            />
          )
        }
      </Loaded>
    </Dialog>
  );
}
