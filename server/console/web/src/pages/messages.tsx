// Who waits for messages, and a form to publish one.

import { useState } from "preact/hooks";

import { address } from "../shell/address";
import { type Call, RawJson, ask, search } from "../api";
import { tidemill } from "../api/command";
import { JsonField, fault } from "../ui/json";
import { useData } from "../api/live";
import { pageWithNames } from "../diagram/names";
import { Act, CopyAs, Dialog, Empty, Field, InstanceLink, Loaded, May, More, Row, Table, Take, Time, tell } from "../ui/parts";
import { limitOf, sortOf } from "../api/query";
import { may } from "../api/session";
import { text } from "../text";
import { Timers } from "./timers";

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
  const isRight = name.trim() !== "" && !fault(variables, true);
  const sent = new RawJson(isRight ? variables : "{}");
  const call: Call = {
    method: "POST",
    path: "messages/publication",
    body: { name, correlationKey, businessId: businessId || undefined, timeToLive: seconds * 1_000, variables: sent },
  };
  const command = tidemill(
    "publish", name, "--correlation-key", correlationKey, "--time-to-live", String(seconds), "--variables", variables,
    ...(businessId ? ["--business-id", businessId] : []),
  );
  const publish = async () => {
    await ask(call);
    onClose();
    tell(text.messages.published);
  };
  return (
    <Dialog title={text.messages.publish} onClose={onClose}>
      <Field label={text.messages.name}>
        <input value={name} onInput={(event) => setName(event.currentTarget.value)} />
      </Field>
      <Field label={text.messages.key}>
        <input value={correlationKey} onInput={(event) => setCorrelationKey(event.currentTarget.value)} />
      </Field>
      <Field label={text.columns.businessId}>
        <input value={businessId} onInput={(event) => setBusinessId(event.currentTarget.value)} />
      </Field>
      <Field label={text.messages.seconds}>
        <input
          type="number"
          min={0}
          value={seconds}
          onInput={(event) => setSeconds(Math.max(0, event.currentTarget.valueAsNumber || 0))}
        />
      </Field>
      <JsonField label={text.messages.variables} value={variables} isObject onValue={setVariables} />
      <p class="actions end">
        {isRight && <CopyAs command={command} calls={[call]} />}
        <button type="button" onClick={onClose}>
          {text.common.cancel}
        </button>
        <Act kind="main" do={publish} disabled={!isRight}>
          {text.messages.publish}
        </Act>
      </p>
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
      <header class="head">
        <h1>{text.pages.messages}</h1>
        <p class="actions">
          <Take what="message-subscriptions" search={asked} />
          <May do="process:start">
            <button type="button" onClick={() => setMessage({ name: "", correlationKey: "" })}>
              {text.messages.publish}
            </button>
          </May>
        </p>
      </header>
      <Loaded data={data}>
        {({ items, page }) =>
          items.length === 0 ? (
            <Empty title={text.messages.empty} hint={text.messages.emptyHint} />
          ) : (
            <>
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
                      <td>
                        <Time at={item.lastUpdatedDate} />
                      </td>
                    </Row>
                  );
                })}
              </Table>
              <More shown={items.length} page={page} />
            </>
          )
        }
      </Loaded>
      <Timers />
      {message && <Publish message={message} onClose={() => setMessage(undefined)} />}
    </>
  );
}
