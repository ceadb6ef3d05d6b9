// A planned modification of a running instance: its effect and its request.

import { type Json, RawJson } from "../api";
import { type Model, scopesOf } from "../model";
import type { EngineState } from "./engine-state";

/** An active element instance. The process instance itself is one too, and has no parent. */
export interface Token {
  key: string;
  elementId: string;
  parent: string;
  /** Whether a branch in this scope waits at a joining gateway, which keeps the scope alive. */
  hasWaitingBranch: boolean;
}

/** Cancels a token, adds one, or does both, which moves it. */
export interface Change {
  cancel?: Token;
  activate?: string;
}

export function tokensOf(state: EngineState, instance: string): Token[] {
  return state.elements
    .filter((element) => element.processInstanceKeyText === instance)
    .map(({ elementInstanceKeyText: key, elementId, flowScopeKeyText: parent, waitsFor = [] }) => ({
      key, elementId, parent, hasWaitingBranch: waitsFor.some((wait) => wait.type === "JOIN"),
    }));
}

/** The enclosing scopes of a token, innermost first. */
function ancestors(token: Token, byKey: Map<string, Token>): Token[] {
  const parent = byKey.get(token.parent);
  return parent ? [parent, ...ancestors(parent, byKey)] : [];
}

const index = (tokens: Token[]) => new Map(tokens.map((token) => [token.key, token]));

/** The tokens at an element that the plan does not cancel yet. A multi-instance activity counts as one token. */
export function tokensAt(elementId: string, tokens: Token[], changes: Change[]): Token[] {
  const byKey = index(tokens);
  const canceled = new Set(changes.map(({ cancel }) => cancel?.key));
  return tokens.filter(
    (token) =>
      token.elementId === elementId &&
      byKey.get(token.parent)?.elementId !== elementId &&
      ![token, ...ancestors(token, byKey)].some(({ key }) => canceled.has(key)),
  );
}

/** If several instances of a subprocess are active, a token that moves within it has to name the one it stays in. */
function targetScope({ cancel, activate = "" }: Change, tokens: Token[], model: Model): Token | undefined {
  const scopes = scopesOf(model, activate);
  const shared = cancel && ancestors(cancel, index(tokens)).find(({ elementId }) => scopes.includes(elementId));
  return shared && tokens.filter(({ elementId }) => elementId === shared.elementId).length > 1 ? shared : undefined;
}

/** The scopes that the broker also cancels, because the changes leave them empty. They may include the process instance. */
export function emptiedScopes(changes: Change[], tokens: Token[], model: Model): Token[] {
  const byKey = index(tokens);
  const needed = new Set(
    changes.flatMap((change) => {
      if (!change.activate) return [];
      const [scope, scopes] = [targetScope(change, tokens, model), scopesOf(model, change.activate)];
      return scope ? [scope, ...ancestors(scope, byKey)] : tokens.filter(({ elementId }) => scopes.includes(elementId));
    }),
  );
  const canceled = changes.flatMap(({ cancel }) => cancel ?? []);
  const ended = new Set(canceled.map(({ key }) => key));
  const emptied: Token[] = [];
  for (const token of canceled) {
    for (const scope of ancestors(token, byKey)) {
      const isEmpty = tokens.every(({ key, parent }) => parent !== scope.key || ended.has(key));
      if (ended.has(scope.key) || needed.has(scope) || scope.hasWaitingBranch || !isEmpty) break;
      ended.add(scope.key);
      emptied.push(scope);
    }
  }
  return emptied;
}

/** The body of the request. The variables are set on the process instance, along with the first activation. */
export function instructions(changes: Change[], tokens: Token[], model: Model, variables: string): Json {
  const hasVariables = !/^\s*\{\s*\}\s*$/.test(variables);
  return {
    activateInstructions: changes
      .filter(({ activate }) => activate)
      .map((change, at) => ({
        elementId: change.activate,
        ancestorElementInstanceKey: targetScope(change, tokens, model)?.key,
        variableInstructions: at === 0 && hasVariables ? [{ variables: new RawJson(variables) }] : undefined,
      })),
    terminateInstructions: changes.flatMap(({ cancel }) => (cancel ? [{ elementInstanceKey: cancel.key }] : [])),
  };
}
