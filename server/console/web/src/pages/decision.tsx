// One decision: its table, a form to evaluate it, and the rules that matched in an evaluation.

import { useEffect, useState } from "preact/hooks";

import type { Api } from "../api/types";
import { address, go, refine } from "../shell/address";
import { type Call, RawJson, ask, get, getText, search, toJson } from "../api";
import { decisionInputs } from "../decision/library";
import type { Evaluation } from "../decision/evaluations";
import { type Input, valueOf, variablesOf } from "../decision/inputs";
import { DecisionLogic } from "../decision/logic";
import { Findings, useFindings } from "../process/findings";
import { JsonField, fault, tidy } from "../ui/json";
import { useData } from "../api/live";
import { Act, Choice, CopyAs, Empty, Fact, Field, InstanceLink, Loaded, May, Section, Switch, Time, Trouble } from "../ui/parts";
import { ROWS_MAX, sortOf } from "../api/query";
import { text } from "../text";
import { type Decision, Evaluations } from "./decisions";

type Outcome = Api["EvaluatedDecision"];
type Evaluated = Api["DecisionResponse"];

function DecisionInput({ input, value, onValue }: { input: Input; value: string; onValue: (value: string) => void }) {
  const name = input.path.join(".");
  const label = input.label && input.label.toLowerCase() !== name.toLowerCase() ? `${input.label} (${name})` : input.label || name;
  if (input.kind === "boolean") {
    return <Choice label={label} value={value} options={[["", text.common.none], ["true", "true"], ["false", "false"]]} onValue={onValue} />;
  }
  const isInvalid = value !== "" && valueOf(value, input.kind) === undefined;
  return (
    <Field label={label}>
      <input
        value={value}
        inputMode={input.kind === "number" ? "decimal" : undefined}
        placeholder={input.kind === "any" ? text.decisions.anyValue : undefined}
        aria-invalid={isInvalid}
        onInput={(event) => onValue(event.currentTarget.value)}
      />
      {isInvalid && <span class="wrong">{text.editor.noNumber}</span>}
    </Field>
  );
}

function Evaluate({ decision, inputs, onResult }: { decision: Decision; inputs: Input[]; onResult: (result: Evaluated) => void }) {
  const [typed, setTyped] = useState(new Map<string, string>());
  const [json, setJson] = useState(inputs.length === 0 ? "{}" : undefined);
  const typedAt = ({ path }: Input) => typed.get(path.join(".")) ?? "";
  const isValid =
    json === undefined ? inputs.every((input) => typedAt(input) === "" || valueOf(typedAt(input), input.kind) !== undefined) : !fault(json, true);
  const variables = json === undefined ? variablesOf(inputs, typed) : new RawJson(json);
  const { decisionDefinitionKey } = decision;
  const call: Call = { method: "POST", path: "decision-definitions/evaluation", body: { decisionDefinitionKey, variables } };
  const toggle = () => {
    // The JSON names every input, including those that are still empty.
    const all = inputs.map((input): Input => (typedAt(input) ? input : { ...input, kind: "any" }));
    const values = new Map(inputs.map((input) => [input.path.join("."), typedAt(input) || "null"]));
    setJson(json === undefined ? tidy(toJson(variablesOf(all, values))) : undefined);
  };
  return (
    <Section kind="panel" title={text.decisions.tryIt}>
      {json === undefined ? (
        inputs.map((input) => {
          const name = input.path.join(".");
          const onValue = (value: string) => setTyped(new Map(typed).set(name, value));
          return <DecisionInput key={name} input={input} value={typedAt(input)} onValue={onValue} />;
        })
      ) : (
        <JsonField label={text.decisions.inputs} value={json} isObject onValue={setJson} />
      )}
      <p class="actions end">
        {isValid && <CopyAs calls={[call]} />}
        {inputs.length > 0 && (
          <button type="button" class="quiet" onClick={toggle}>
            {json === undefined ? text.processes.withJson : text.processes.withForm}
          </button>
        )}
        <Act kind="main" disabled={!isValid} do={async () => onResult(await ask<Evaluated>(call))}>
          {text.decisions.evaluate}
        </Act>
      </p>
    </Section>
  );
}

function Result({ outcome, failure, stored }: { outcome?: Outcome; failure: string | null; stored?: Evaluation }) {
  const { decisions } = text;
  const rules = outcome?.matchedRules.map(({ ruleIndex }) => ruleIndex) ?? [];
  return (
    <section class="panel" aria-label={decisions.output} aria-live="polite">
      <h2>{decisions.output}</h2>
      {stored && (
        <p class="hint">
          <Time at={stored.evaluationDate} />
          {stored.processInstanceKey && stored.processInstanceKey !== "-1" && (
            <>
              {" "}
              · {text.columns.instance} <InstanceLink of={stored.processInstanceKey} />
            </>
          )}
        </p>
      )}
      {failure ? <p class="trouble">{failure}</p> : outcome && <pre class="output">{tidy(outcome.output)}</pre>}
      {!failure && outcome?.decisionDefinitionType === "DECISION_TABLE" && (
        <p>{rules.length > 0 ? decisions.rules(rules.length, rules.join(", ")) : decisions.noRule}</p>
      )}
      <dl class="facts">
        {outcome?.evaluatedInputs.map(({ inputId, inputName, inputValue }) => (
          <Fact key={inputId} name={inputName || inputId}>
            <code>{inputValue}</code>
          </Fact>
        ))}
      </dl>
    </section>
  );
}

async function load(key: string) {
  const path = `decision-definitions/${encodeURIComponent(key)}` as const;
  const [decision, xml] = await Promise.all([get(path), getText(`${path}/xml`)]);
  const filter = { decisionDefinitionId: decision.decisionDefinitionId };
  const [versions, inputs] = await Promise.all([
    search("decision-definitions", { filter, sort: sortOf("-version"), limit: ROWS_MAX }),
    decisionInputs(xml, decision.decisionDefinitionId),
  ]);
  return { decision, xml, inputs, versions: versions.items };
}

function Page({ decision, xml, inputs, versions }: Awaited<ReturnType<typeof load>>) {
  const findings = useFindings(`decision-definitions/${decision.decisionDefinitionKey}`);
  const { evaluation: key = "" } = address.value.query;
  const [tried, setTried] = useState<Evaluated>();
  const [selected, setSelected] = useState("");
  const data = useData(async () => (key ? get(`decision-instances/${encodeURIComponent(key)}`) : undefined), [key], true);
  useEffect(() => void (key && scrollTo(0, 0)), [key]);
  const stored = data.value?.decisionEvaluationInstanceKey === key ? data.value : undefined;
  const evaluated = key
    ? stored && { failureMessage: stored.evaluationFailure, evaluatedDecisions: [{ ...stored, output: stored.result }] }
    : tried;
  const outcomes = evaluated?.evaluatedDecisions ?? [];
  const id = outcomes.some((one) => one.decisionDefinitionId === selected) ? selected : decision.decisionDefinitionId;
  const outcome = outcomes.find((one) => one.decisionDefinitionId === id);
  const onResult = (result: Evaluated) => {
    setTried(result);
    refine({ evaluation: "" });
  };
  return (
    <>
      <header class="head">
        <div>
          <h1>{decision.name}</h1>
          <p class="hint">{decision.decisionDefinitionId}</p>
        </div>
        <div class="actions">
          <Choice
            label={text.columns.version}
            value={decision.decisionDefinitionKey}
            options={versions.map((one) => [one.decisionDefinitionKey, `v${one.version}`])}
            onValue={(version) => go(["decisions", version])}
          />
        </div>
      </header>
      <Trouble problem={data.problem} />
      <div class="beside">
        <div>
          {outcomes.length > 1 && (
            <Switch
              label={text.decisions.decision}
              value={id}
              options={outcomes.map((one) => [one.decisionDefinitionId, one.decisionDefinitionName])}
              onValue={setSelected}
            />
          )}
          <DecisionLogic xml={xml} id={id} matched={outcome?.matchedRules.map(({ ruleIndex }) => ruleIndex) ?? []} />
          <Findings findings={findings} />
          <Evaluations decision={decision.decisionDefinitionKey} chosen={key} />
        </div>
        <div>
          {stored && <Result outcome={outcome} failure={stored.evaluationFailure} stored={stored} />}
          <May do="decision:evaluate">
            <Evaluate decision={decision} inputs={inputs} onResult={onResult} />
          </May>
          {!key && tried && <Result outcome={outcome} failure={tried.failureMessage ?? null} />}
        </div>
      </div>
    </>
  );
}

export function DecisionPage({ of }: { of: string }) {
  const data = useData(() => load(of), [of], true);
  if (data.problem?.status === 404) return <Empty title={text.decisions.gone} />;
  return <Loaded data={data}>{(found) => <Page {...found} />}</Loaded>;
}
