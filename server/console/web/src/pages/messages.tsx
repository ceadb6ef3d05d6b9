// Who waits for messages, and a form to publish one.

import { useState } from "preact/hooks";

import { address } from "../shell/address";
import { type Call, RawJson, search } from "../api";
import { tidemill } from "../api/command";
import { JsonField, fault } from "../ui/json";
import { useData } from "../api/live";
import { pageWithNames } from "../diagram/names";
import {
  Dialog, Empty, Field, InputField, InstanceLink, LoadedPage, May, PageHead, Row, Table, Take, TimeCell,
} from "../ui/parts";
import { limitOf, sortOf } from "../api/query";
import { may } from "../api/session";
import { text } from "../text";
import { Timers } from "./timers";
import { SendActions } from "../ui/request";

const ROWS = 100;

interface Message {
  name: string;
  correlationKey: string;
}

function Publish({ message, onClose }: { message: Message; onClose: () => void }) {
  const [name, setName] = useState(message.name);
  const [correlationKey, setCorrelationKey] = useState(message.correlationKey);
  const [businessId, setBusinessId] = useState("");
  const [seconds, setSeconds] = useState(0);
  const [variables, setVariables] = useState("{}");
  const { messages } = text;
  const isRight = name.trim() !== "" && !fault(variables, true);
  const sent = new RawJson(variables);
  const body = { name, correlationKey, businessId: businessId || undefined, timeToLive: seconds * 1_000, variables: sent };
  const call: Call | undefined = isRight ? { method: "POST", path: "messages/publication", body } : undefined;
  const command = tidemill(
    "publish", name, "--correlation-key", correlationKey, "--time-to-live", String(seconds), "--variables", variables,
    ...(businessId ? ["--business-id", businessId] : []),
  );
  return (
    <Dialog title={messages.publish} onClose={onClose}>
      <InputField label={messages.name} value={name} onValue={setName} />
      <InputField label={messages.key} value={correlationKey} onValue={setCorrelationKey} />
      <InputField label={text.columns.businessId} value={businessId} onValue={setBusinessId} />
      <Field label={messages.seconds}>
        <input
          type="number"
          min={0}
          value={seconds}
          onInput={(event) => setSeconds(Math.max(0, event.currentTarget.valueAsNumber || 0))}
        />
      </Field>
      <JsonField label={messages.variables} value={variables} isObject onValue={setVariables} />
      <SendActions call={call} command={command} action={messages.publish} done={messages.published} onClose={onClose} />
    </Dialog>
  );
}

export function Messages() {
  const [message, setMessage] = useState<Message>();
  const { rows, sort = "-lastUpdatedDate" } = address.value.query;
  const asked = { filter: { messageSubscriptionState: "CREATED" }, sort: sortOf(sort), limit: limitOf(rows, ROWS) };
  const data = useData(() => pageWithNames(search("message-subscriptions", asked)), [asked]);
  const { columns } = text;
  const head = [
    { label: columns.message, sort: "messageName" },
    { label: columns.correlation, sort: "correlationKey" },
    { label: columns.instance, sort: "processInstanceKey" },
    { label: columns.process, sort: "processDefinitionName" },
    columns.step,
    { label: text.common.since, sort: "-lastUpdatedDate" },
  ];
  return (
    <>
      <PageHead title={text.pages.messages}>
        <p class="actions">
          <Take what="message-subscriptions" search={asked} />
          <May do="process:start">
            <button type="button" onClick={() => setMessage({ name: "", correlationKey: "" })}>
              {text.messages.publish}
            </button>
          </May>
        </p>
      </PageHead>
      <LoadedPage data={data} empty={<Empty title={text.messages.empty} hint={text.messages.emptyHint} />}>
        {(items) => (
          <Table head={head} sort={sort}>
            {items.map((item) => {
              const { messageName: name, correlationKey } = item;
              return (
                <Row key={item.messageSubscriptionKey}>
                  <td>
                    <button
                      type="button"
                      class="link"
                      title={text.messages.publish}
                      disabled={!may("process:start")}
                      onClick={() => setMessage({ name, correlationKey: correlationKey ?? "" })}
                    >
                      {name}
                    </button>
                  </td>
                  <td class="name">{correlationKey}</td>
                  <td>
                    {item.processInstanceKey ? (
                      <InstanceLink of={item.processInstanceKey} />
                    ) : (
                      <span class="hint">{text.messages.start}</span>
                    )}
                  </td>
                  <td class="name">{item.processName}</td>
                  <td class="name">{item.elementName}</td>
                  <TimeCell at={item.lastUpdatedDate} />
                </Row>
              );
            })}
          </Table>
        )}
      </LoadedPage>
      <Timers />
      {message && <Publish message={message} onClose={() => setMessage(undefined)} />}
    </>
  );
}
