// Tools for developing a model: the engine's clock, signals, and FEEL expressions.

import { useState } from "preact/hooks";

import { type Call, type Problem, RawJson, ask, askText, problemOf, toJson } from "../api";
import { loadClock } from "../api/clock";
import { parseExactly } from "../form/data";
import { JsonField, fault, tidy } from "../ui/json";
import { useData } from "../api/live";
import { Act, Choice, CopyAs, Field, InputField, Loaded, May, Paragraphs, Section, Time, Trouble, tell } from "../ui/parts";
import { RequestForm, TextField } from "../ui/request";
import { may, mayForAll, session } from "../api/session";
import { locale, text } from "../text";
import { loadTimers } from "./timers";

const UNIT_MS = { seconds: 1_000, minutes: 60_000, hours: 3_600_000, days: 86_400_000 };
type Unit = keyof typeof UNIT_MS;

const advance = (offsetMilli: number): Call => ({ method: "POST", path: "/actuator/clock/add", body: { offsetMilli } });

async function loadTimes() {
  return { time: await loadClock(), next: may("process:read") ? (await loadTimers(1)).timers[0] : undefined };
}

function Clock() {
  const [amount, setAmount] = useState("1");
  const [unit, setUnit] = useState<Unit>("hours");
  const data = useData(loadTimes);
  const { tools } = text;
  const offsetMs = Math.round(Number(amount) * UNIT_MS[unit]);
  const skipTo = (dueDate: number) => async () => {
    const remainingMs = dueDate - (await loadClock());
    if (remainingMs > 0) await ask(advance(remainingMs));
    tell(tools.advanced);
  };
  return (
    <Loaded data={data}>
      {({ time, next }) => (
        <>
          <p class="clock">{new Date(time).toLocaleString(locale(), { dateStyle: "full", timeStyle: "medium" })}</p>
          {next && (
            <p class="actions">
              <span>
                {tools.nextTimer(next.elementName)} <Time at={next.timer.dueDate} />
              </span>
              <Act needs="system:change" do={skipTo(next.timer.dueDate)}>
                {tools.skip}
              </Act>
            </p>
          )}
          <May do="system:change">
            <RequestForm action={tools.advance} call={offsetMs > 0 && Number.isSafeInteger(offsetMs) ? advance(offsetMs) : undefined} done={tools.advanced}>
              <div class="filters">
                <InputField label={tools.amount} type="number" min={0} step="any" value={amount} onValue={setAmount} />
                <Choice label={tools.unit} value={unit} options={Object.entries(tools.units)} onValue={(unit) => setUnit(unit as Unit)} />
                <Act kind="quiet" do={() => ask({ method: "DELETE", path: "/actuator/clock" })}>
                  {tools.reset}
                </Act>
              </div>
            </RequestForm>
          </May>
        </>
      )}
    </Loaded>
  );
}

/** Signals and expressions need a tenant, unless they are for the default one. */
function Tenant({ value, onValue }: { value: string; onValue: (value: string) => void }) {
  return session.value.login === "none" ? null : <TextField label={text.clusterVariables.tenant} hint="<default>" value={value} onValue={onValue} />;
}

function Signal() {
  const [signalName, setName] = useState("");
  const [variables, setVariables] = useState("{}");
  const [tenant, setTenant] = useState("");
  const body = { signalName, variables: new RawJson(variables), tenantId: tenant.trim() || undefined };
  const isValid = signalName.trim() !== "" && !fault(variables, true);
  return (
    <RequestForm action={text.tools.send} call={isValid ? { method: "POST", path: "signals/broadcast", body } : undefined} done={text.tools.sent(signalName)}>
      <TextField label={text.tools.signalName} value={signalName} onValue={setName} />
      <JsonField label={text.messages.variables} value={variables} isObject onValue={setVariables} />
      <Tenant value={tenant} onValue={setTenant} />
    </RequestForm>
  );
}

async function evaluate(call: Call): Promise<{ result?: string; warnings?: string[]; problem?: Problem }> {
  try {
    const response = parseExactly(await askText(call)) as { result: RawJson; warnings: { message: string }[] };
    return { result: tidy(toJson(response.result)), warnings: response.warnings.map(({ message }) => message) };
  } catch (error) {
    return { problem: problemOf(error) };
  }
}

function Expression() {
  const [typed, setTyped] = useState("");
  const [variables, setVariables] = useState("{}");
  const [scope, setScope] = useState("");
  const [tenant, setTenant] = useState("");
  const [outcome, setOutcome] = useState<Awaited<ReturnType<typeof evaluate>>>({});
  const { tools } = text;
  // Without the equals sign, the API takes the input as plain text.
  const expression = typed.trim().startsWith("=") ? typed.trim() : `=${typed}`;
  const body = { expression, variables: new RawJson(variables), scopeKey: scope.trim() || undefined, tenantId: tenant.trim() || undefined };
  const call: Call | undefined = typed.trim() !== "" && !fault(variables, true) ? { method: "POST", path: "expression/evaluation", body } : undefined;
  return (
    <>
      <Field label={tools.feel}>
        <textarea class="code" rows={3} spellcheck={false} placeholder="total * 1.19 > 1000" value={typed} onInput={(event) => setTyped(event.currentTarget.value)} />
      </Field>
      <JsonField label={text.messages.variables} value={variables} isObject onValue={setVariables} />
      <TextField label={tools.scope} value={scope} onValue={setScope} />
      <Tenant value={tenant} onValue={setTenant} />
      <p class="actions end">
        {call && <CopyAs calls={[call]} />}
        <Act kind="main" do={async () => setOutcome(await evaluate(call!))} disabled={!call}>
          {text.decisions.evaluate}
        </Act>
      </p>
      <Trouble problem={outcome.problem} />
      <div class="stack" role="status">
        {outcome.result !== undefined && <pre class="output">{outcome.result}</pre>}
        <Paragraphs kind="warning" of={outcome.warnings} />
      </div>
    </>
  );
}

export function Tools() {
  const { tools } = text;
  return (
    <>
      <h1>{text.pages.tools}</h1>
      <div class="pair">
        <div class="stack">
          <Section kind="panel" title={tools.clock}>
            {!session.value.isClockControlled ? <p class="hint">{tools.fixedClock}</p> : may("system:read") ? <Clock /> : <p class="hint">{tools.forbidden}</p>}
          </Section>
          <May do="process:start">
            <Section kind="panel" title={tools.signal}>
              <Signal />
            </Section>
          </May>
        </div>
        {mayForAll("process:read") && (
          <Section kind="panel" title={tools.expression}>
            <Expression />
          </Section>
        )}
      </div>
    </>
  );
}
