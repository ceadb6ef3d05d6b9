// The panel for modifying a running instance. Changes are collected and previewed on the diagram, then applied together.

import { useState } from "preact/hooks";

import { type Call, ask } from "../api";
import { JsonField, fault } from "../json";
import { type Model, type ModelElement, isFlowNode, isReachable } from "../model";
import { Act, Choice, CopyAs, Field, tell } from "../parts";
import { text } from "../text";
import { type Change, type Token, emptiedScopes, instructions, tokensAt } from "./modification";

/** The state of the panel. The page owns it, because the diagram displays and changes it too. */
export interface Draft {
  changes: Change[];
  selected: string;
  /** Tokens that will be moved to the element that is selected next. */
  moving: Token[];
}

export function withSelection(draft: Draft, selected: string, model: Model): Draft {
  const element = model.elements.get(selected);
  if (draft.moving.length === 0 || !element || !isReachable(element)) return { ...draft, selected };
  return { changes: [...draft.changes, ...draft.moving.map((cancel) => ({ cancel, activate: selected }))], selected, moving: [] };
}

export const previewOf = ({ changes }: Draft) => ({
  added: changes.flatMap(({ activate }) => activate ?? []),
  canceled: changes.flatMap(({ cancel }) => cancel?.elementId ?? []),
});

interface Props {
  instance: string;
  model: Model;
  tokens: Token[];
  /** False if the instance has more tokens than the engine lists. The effect on scopes is then unknown. */
  hasAllTokens: boolean;
  draft: Draft;
  onDraft: (draft: Draft | undefined) => void;
}

/** An alternative to clicking on the diagram, for keyboards and screen readers. */
function ElementChoice({ model, tokens, draft, onDraft }: Props) {
  const process = tokens.find(({ parent }) => parent === "-1")?.elementId;
  const nodes = [...model.elements.values()].filter((element) => isFlowNode(element) && element.process === process);
  const byName = Map.groupBy(nodes, ({ name }) => name);
  const label = ({ id, name }: ModelElement) => (byName.get(name)!.length > 1 ? `${name} (${id})` : name);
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
          action(move.moveHere, () => add(...movable.map((cancel) => ({ cancel, activate: selected }))))}
        {canStart && moving.length === 0 && action(move.add, () => add({ activate: selected }))}
      </p>
      {!canStart && here.length === 0 && <p class="hint">{move.unreachable}</p>}
    </>
  );
}

export function ModifyPanel(props: Props) {
  const { instance, model, tokens, draft, onDraft } = props;
  const { changes, moving } = draft;
  const [variables, setVariables] = useState("{}");
  const { move, common } = text;
  const name = (id: string) => model.elements.get(id)?.name ?? id;
  const describe = ({ cancel, activate }: Change) =>
    !cancel ? move.starts(name(activate!)) : activate ? move.moves(name(cancel.elementId), name(activate)) : move.ends(name(cancel.elementId));
  const emptied = props.hasAllTokens ? emptiedScopes(changes, tokens, model) : [];
  const endsInstance = emptied.some(({ key }) => key === instance);
  const activates = changes.some(({ activate }) => activate);
  const isValid = changes.length > 0 && moving.length === 0 && !(activates && fault(variables, true));
  const call: Call = {
    method: "POST",
    path: `process-instances/${instance}/modification`,
    body: instructions(changes, tokens, model, variables),
  };
  const apply = async () => {
    await ask(call);
    onDraft(undefined);
    tell(endsInstance ? text.instance.cancelled : move.done);
  };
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
            {changes.map((change, at) => (
              <li key={at}>
                <span>{describe(change)}</span>
                <button type="button" class="quiet" onClick={() => onDraft({ ...draft, changes: changes.toSpliced(at, 1) })}>
                  {move.undo}
                </button>
              </li>
            ))}
            {!endsInstance &&
              [...new Set(emptied.map(({ elementId }) => elementId))].map((id) => (
                <li key={id} class="hint">
                  {move.emptied(name(id))}
                </li>
              ))}
          </ul>
        </>
      )}
      {endsInstance && (
        <p class="trouble" role="alert">
          {move.terminates}
        </p>
      )}
      {activates && (
        <details>
          <summary>{move.setVariables}</summary>
          <JsonField label={move.variables} value={variables} isObject onValue={setVariables} />
        </details>
      )}
      <p class="actions end">
        {isValid && <CopyAs calls={[call]} />}
        <button type="button" onClick={() => onDraft(undefined)}>
          {move.discard}
        </button>
        <Act kind={endsInstance ? "danger" : "main"} do={apply} disabled={!isValid}>
          {endsInstance ? text.instance.cancel : move.apply}
        </Act>
      </p>
    </section>
  );
}
