// The panel for modifying a running instance. Changes are collected and previewed on the diagram, then applied together.

import { useEffect, useState } from "preact/hooks";

import type { Call } from "../api";
import { JsonField, fault } from "../ui/json";
import { type Model, isFlowNode, isReachable } from "../diagram/model";
import { Alert, Choice, Field, Trouble } from "../ui/parts";
import { Warnings, useInstancePlan } from "./plan";
import { text } from "../text";
import type { Draft } from "./draft";
import { type Change, type Token, grouped, instructions, movesOf, tokensAt } from "./modification";
import { SendActions } from "../ui/request";
import { labeler } from "./mapping";

interface Props {
  instance: string;
  model: Model;
  tokens: Token[];
  draft: Draft;
  onDraft: (draft: Draft | undefined) => void;
}

/** An alternative to clicking on the diagram, for keyboards and screen readers. */
function ElementChoice({ model, tokens, draft, onDraft }: Props) {
  const process = tokens.find(({ parent }) => parent === "-1")?.elementId;
  const nodes = [...model.elements.values()].filter((element) => isFlowNode(element) && element.process === process);
  const label = labeler(nodes);
  return (
    <Field label={text.columns.step}>
      <select value={draft.selected} onChange={(event) => onDraft({ ...draft, selected: event.currentTarget.value })}>
        <option value="">{text.common.choose}</option>
        {[...Map.groupBy(nodes, ({ scope }) => scope)].map(([scope, elements]) => (
          <optgroup key={scope} label={model.elements.get(scope)?.name}>
            {elements.map((element) => (
              <option key={element.id} value={element.id}>
                {label(element)}
              </option>
            ))}
          </optgroup>
        ))}
      </select>
    </Field>
  );
}

/** What can be done at the selected element. */
function ElementActions({ model, tokens, draft, onDraft }: Props) {
  const [tokenKey, setTokenKey] = useState("");
  const { changes, selected, moving } = draft;
  const element = model.elements.get(selected);
  if (!element) return null;
  const { move } = text;
  const here = tokensAt(selected, tokens, changes);
  const one = here.find(({ key }) => key === tokenKey);
  const affected = one ? [one] : here;
  const parents = new Set(tokens.map(({ parent }) => parent));
  const leaves = tokens.filter(({ key, parent }) => !parents.has(key) && parent !== "-1");
  // If the instance has only one token, it is clear which one to move.
  const movable = moving.length > 0 ? moving : leaves.length === 1 ? tokensAt(leaves[0]!.elementId, tokens, changes) : [];
  const canStart = isReachable(element);
  const add = (...added: Change[]) => onDraft({ changes: [...changes, ...added], selected, moving: [] });
  const action = (label: string, onClick: () => void) => (
    <button type="button" onClick={onClick}>
      {label}
    </button>
  );
  return (
    <>
      {here.length > 1 && moving.length === 0 && (
        <Choice
          label={move.token}
          value={one?.key ?? ""}
          options={[["", move.allTokens(here.length)], ...here.map(({ key }): [string, string] => [key, key])]}
          onValue={setTokenKey}
        />
      )}
      <p class="actions">
        {here.length > 0 && moving.length === 0 && (
          <>
            {action(move.move, () => onDraft({ ...draft, moving: affected }))}
            {action(move.cancel, () => add(...affected.map((cancel) => ({ cancel }))))}
          </>
        )}
        {canStart && here.length === 0 && movable.length > 0 &&
          action(move.moveHere, () => add(...movesOf(movable, selected)))}
        {canStart && moving.length === 0 && action(move.add, () => add({ activate: selected }))}
      </p>
      {!canStart && here.length === 0 && <p class="hint">{move.unreachable}</p>}
    </>
  );
}

export function ModifyPanel(props: Props) {
  const { instance, model, draft, onDraft } = props;
  const { changes, moving } = draft;
  const [variables, setVariables] = useState("{}");
  const { move, common } = text;
  const name = (id: string) => model.elements.get(id)?.name ?? id;
  const describe = ({ cancel, activate }: Change) =>
    !cancel ? move.starts(name(activate!)) : activate ? move.moves(name(cancel.elementId), name(activate)) : move.ends(name(cancel.elementId));
  const activates = changes.some(({ activate }) => activate);
  const isComplete = changes.length > 0 && !(activates && fault(variables, true));
  const call: Call = {
    method: "POST",
    path: `process-instances/${instance}/modification`,
    body: instructions(changes, variables),
  };
  const { plan, problem } = useInstancePlan(isComplete ? call : undefined);
  // If the plan is not available, the broker still validates the modification itself.
  const isValid = moving.length === 0 && (plan ? !plan.rejection : problem !== undefined);
  const endsInstance = plan?.warnings.some(({ type }) => type === "INSTANCE_TERMINATED");
  const added = plan?.activatedElements.flatMap(({ elementId, count }) => Array<string>(count).fill(elementId)) ?? [];
  useEffect(() => {
    if (added.join() !== (draft.added ?? []).join()) onDraft({ ...draft, added });
  });
  return (
    <section class="panel modify" aria-label={move.panel}>
      <h2>{move.panel}</h2>
      <p class={moving.length > 0 ? "prompt" : "hint"} role="status">
        {moving.length > 0 ? move.chooseTarget(name(moving[0]!.elementId)) : move.hint}{" "}
        {moving.length > 0 && (
          <button type="button" class="link" onClick={() => onDraft({ ...draft, moving: [] })}>
            {common.cancel}
          </button>
        )}
      </p>
      <ElementChoice {...props} />
      <ElementActions {...props} />
      {changes.length > 0 && (
        <>
          <h3>{move.planned}</h3>
          <ul class="planned">
            {grouped(changes).map((group, at) => (
              <li key={at}>
                <span>
                  {describe(group[0]!)} {group.length > 1 && <span class="hint">{move.allTokens(group.length)}</span>}
                </span>
                <button type="button" class="quiet" onClick={() => onDraft({ ...draft, changes: changes.filter((it) => !group.includes(it)) })}>
                  {move.undo}
                </button>
              </li>
            ))}
          </ul>
        </>
      )}
      <Trouble problem={problem} />
      {plan?.rejection && <Alert>{plan.rejection.detail}</Alert>}
      {plan && <Warnings warnings={plan.warnings} name={name} />}
      {activates && (
        <details>
          <summary>{move.setVariables}</summary>
          <JsonField label={move.variables} value={variables} isObject onValue={setVariables} />
        </details>
      )}
      <SendActions
        call={isValid ? call : undefined}
        action={endsInstance ? text.instance.cancel : move.apply}
        done={endsInstance ? text.instance.cancelled : move.done}
        isDanger={endsInstance}
        closeLabel={move.discard}
        onClose={() => onDraft(undefined)}
      />
    </section>
  );
}
