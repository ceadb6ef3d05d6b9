// Finds the variables that a decision needs, by analyzing its FEEL expressions and those of the decisions it requires.

import type { FeelAnalyzer, InputVariable } from "@bpmn-io/feel-analyzer";

import { type Json, RawJson, tryParse } from "../api";

export interface Input {
  /** The variable's name, followed by the names of nested members. */
  path: string[];
  /** The label of the table column that consists of just this variable. */
  label?: string;
  kind: "text" | "number" | "boolean" | "any";
}

const KINDS = new Map<string, Input["kind"]>([
  ["string", "text"], ["boolean", "boolean"], ["number", "number"], ["integer", "number"], ["long", "number"], ["double", "number"],
]);

const children = (parent: Element, name: string) => [...parent.getElementsByTagNameNS("*", name)];
const expressionOf = (element: Element) => children(element, "text")[0]?.textContent.trim() ?? "";

function leaves({ name, type = "", entries }: InputVariable): Input[] {
  if (type === "List" || !entries?.length) return [{ path: [name], kind: KINDS.get(type.toLowerCase()) ?? "any" }];
  return entries.flatMap(leaves).map((input) => ({ ...input, path: [name, ...input.path] }));
}

export function inputsOf(xml: string, decisionId: string, Analyzer: typeof FeelAnalyzer): Input[] {
  const root = new DOMParser().parseFromString(xml, "text/xml").documentElement;
  const byId = new Map(children(root, "decision").map((decision) => [decision.id, decision]));
  const decisions = new Set([byId.get(decisionId) ?? []].flat());
  // The results of required decisions are not inputs. A set also iterates over entries that are added meanwhile.
  const provided = new Set(["?"]);
  for (const decision of decisions) {
    for (const reference of children(decision, "requiredDecision")) {
      const required = byId.get(reference.getAttribute("href")?.split("#").at(-1) ?? "");
      if (!required) continue;
      decisions.add(required);
      provided.add(required.id).add(children(required, "variable")[0]?.getAttribute("name") ?? "");
    }
  }

  const found = new Map<string, Input>();
  const analyze = (tag: string, dialect: "expression" | "unaryTests") => {
    const analyzer = new Analyzer({ dialect, parserDialect: "camunda" });
    for (const element of [...decisions].flatMap((decision) => children(decision, tag))) {
      const source = expressionOf(element);
      if (source === "" || source === "-") continue;
      const { inputs = [], functions = [] } = analyzer.analyzeExpression(source);
      const variables = inputs.filter(({ name }) => !provided.has(name) && !functions.some((called) => called.name === name));
      for (const input of variables.flatMap(leaves)) {
        const name = input.path.join(".");
        if (tag === "inputExpression" && name === source) {
          const label = element.parentElement?.getAttribute("label") ?? undefined;
          found.set(name, { ...input, label, kind: KINDS.get(element.getAttribute("typeRef") ?? "") ?? "any" });
        } else if (!found.has(name)) found.set(name, input);
      }
    }
  };
  analyze("inputExpression", "expression");
  analyze("inputEntry", "unaryTests");
  analyze("outputEntry", "expression");
  analyze("literalExpression", "expression");
  // A variable that is used as a whole is entered as a whole.
  const names = [...found.keys()];
  return [...found].filter(([name]) => !names.some((other) => name.startsWith(`${other}.`))).map(([, input]) => input);
}

/** The value that was typed into a field, or undefined if it is not valid there. */
export function valueOf(typed: string, kind: Input["kind"]): Json {
  if (kind === "text") return typed;
  const value = tryParse(typed);
  if (value === undefined) return kind === "any" ? typed : undefined;
  return kind === "any" || typeof value === kind ? new RawJson(typed.trim()) : undefined;
}

/** The variables for an evaluation. `typed` has the contents of the fields by their dotted paths. Empty ones are omitted. */
export function variablesOf(inputs: Input[], typed: Map<string, string>): Json {
  const filled = inputs.filter(({ path }) => typed.get(path.join(".")));
  const build = (members: Input[], depth: number): Json =>
    Object.fromEntries(
      [...Map.groupBy(members, ({ path }) => path[depth]!)].map(([name, group]) => {
        const { path, kind } = group[0]!;
        return [name, path.length === depth + 1 ? valueOf(typed.get(path.join("."))!, kind) : build(group, depth + 1)];
      }),
    );
  return build(filled, 0);
}
