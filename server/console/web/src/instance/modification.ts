// The changes that a user has collected for a modification, and their request.

import { type Json, RawJson } from "../api";
import type { EngineState } from "./engine-state";

/** An active element instance. The process instance itself is one too, and has no parent. */
export interface Token {
  key: string;
  elementId: string;
  parent: string;
}

/** Cancels a token, adds one, or does both, which moves it. */
export interface Change {
  cancel?: Token;
  activate?: string;
  /** Whether all tokens of the element move together. The broker merges those that leave a multi-instance activity. */
  isForAll?: boolean;
}

export function tokensOf(state: EngineState, instance: string): Token[] {
  return state.elements
    .filter((element) => element.processInstanceKeyText === instance)
    .map(({ elementInstanceKeyText: key, elementId, flowScopeKeyText: parent }) => ({ key, elementId, parent }));
}

/** The enclosing scopes of a token, innermost first. */
function ancestors(token: Token, byKey: Map<string, Token>): Token[] {
  const parent = byKey.get(token.parent);
  return parent ? [parent, ...ancestors(parent, byKey)] : [];
}

/** The tokens at an element that the plan does not cancel yet. A multi-instance activity counts as one token. */
export function tokensAt(elementId: string, tokens: Token[], changes: Change[]): Token[] {
  const byKey = new Map(tokens.map((token) => [token.key, token]));
  const canceled = new Set(changes.map(({ cancel }) => cancel?.key));
  return tokens.filter(
    (token) =>
      token.elementId === elementId &&
      byKey.get(token.parent)?.elementId !== elementId &&
      ![token, ...ancestors(token, byKey)].some(({ key }) => canceled.has(key)),
  );
}

/** The body of the request. The variables are set on the process instance, along with the first activation. */
export function instructions(changes: Change[], variables: string): Json {
  const variableInstructions = /^\s*\{\s*\}\s*$/.test(variables) ? undefined : [{ variables: new RawJson(variables) }];
  const activations = changes.filter(({ cancel }) => !cancel);
  const moves = Map.groupBy(
    changes.filter(({ cancel, activate }) => cancel && activate),
    ({ cancel, isForAll }) => (isForAll ? cancel!.elementId : cancel!.key),
  );
  return {
    activateInstructions: activations.map(({ activate }, at) => ({
      elementId: activate,
      variableInstructions: at === 0 ? variableInstructions : undefined,
    })),
    moveInstructions: [...moves].map(([source, [change]], at) => ({
      sourceElementInstruction: change!.isForAll
        ? { sourceType: "byId", sourceElementId: source }
        : { sourceType: "byKey", sourceElementInstanceKey: source },
      targetElementId: change!.activate,
      ancestorScopeInstruction: { ancestorScopeType: "inferred" },
      variableInstructions: at + activations.length === 0 ? variableInstructions : undefined,
    })),
    terminateInstructions: changes.flatMap(({ cancel, activate }) => (cancel && !activate ? [{ elementInstanceKey: cancel.key }] : [])),
  };
}

/** The changes that move these tokens of one element. Several tokens are always all that remain there. */
export const movesOf = (tokens: Token[], activate: string): Change[] =>
  tokens.map((cancel) => ({ cancel, activate, isForAll: tokens.length > 1 }));

/** The changes as the user has made them, each with the tokens that it applies to. */
export const grouped = (changes: Change[]): Change[][] => [
  ...Map.groupBy(changes, (change): unknown => (change.isForAll ? change.cancel!.elementId : change)).values(),
];
