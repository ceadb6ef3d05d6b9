// Adapts those controls of form-js that would display or submit another value than the stored or entered one.

import type { ComponentChildren, VNode } from "preact";

import { type Json, RawJson } from "../api";
import { changeOf, described } from "./changes";
import { forDisplay, isEmpty, isLongInteger, isSame, itemsOf } from "./data";
import { dateControl } from "./date-control";
import { type Entry, type Stored, entryAt, storedAt } from "./input";
import type { FormOptions, Instance } from "./library";
import { type Component, type Field, KEYED_TYPES, OPTION_TYPES } from "./schema";
import { type Searches, optionsOf, searchHandlers } from "./search";
import { exactValue } from "./submission";
import { blockedFields, isEntered } from "./withheld";
import type * as Library from "../libraries/forms";
import { text } from "../text";
import { jsonOf, looksGrouped, thousandsSeparator } from "../ui/values";

export interface Props {
  fieldInstance: Instance;
  domId: string;
  errors: string[];
  disabled: boolean;
  field: Component;
  indexes?: Record<string, number>;
  value: Json;
  readonly: boolean;
  /** An `entry` is recorded even if the value stays the same. */
  onChange: (change: { value: Json; entry?: Entry }) => void;
}

export type Drawn = VNode<{ children?: ComponentChildren }>;
type Sanitizer = (options: { value: Json }) => Json;
type Control = ((this: object, props: Props) => Drawn) & { config: { sanitizeValue?: Sanitizer } };

const significantDigits = (number: string) => number.replace(/e.*|\D/gi, "").replace(/^0+|0+$/g, "");

/** Reads the text of a number field. */
export function numberOf(typed: string, { decimalDigits = Infinity, serializeToString }: Component): { value: Json; fault?: string } {
  if (typed.trim() === "") return { value: null };
  // JSON has no `+5`, `05`, `.5` or `5.`.
  const plain = typed.trim().replace(/^\+(?=\d)/, "").replace(/^(-?)0+(?=\d)/, "$1").replace(/^-?(?=[.,]\d)/, "$&0").replace(/^(-?\d+)[.,]$/, "$1");
  const json = jsonOf(plain, "number");
  if (!(json instanceof RawJson) || (decimalDigits < 3 && looksGrouped(plain))) return { value: null, fault: text.editor.noPlainNumber };
  const number = Number(json.text);
  if (serializeToString || (isLongInteger(json.text) && BigInt(json.text) >= -(2n ** 63n) && BigInt(json.text) < 2n ** 64n)) return { value: json.text };
  return significantDigits(String(number)) === significantDigits(json.text) ? { value: number } : { value: null, fault: text.editor.tooManyDigits };
}

/** The library's number field drops keystrokes and turns commas into points, so a text field takes its place. */
function numberProps({ field, value, onChange }: Props, entry?: Entry): Partial<Props> {
  const stored = typeof value === "number" || typeof value === "string" ? String(value) : "";
  return {
    value: (isSame(entry?.value, value) ? entry?.typed : undefined) ?? (thousandsSeparator() === "." ? stored.replace(".", ",") : stored),
    onChange(change) {
      const typed = change.value as string;
      const { value } = numberOf(typed, field);
      onChange({ value, entry: { value, typed } });
    },
  };
}

/** A checkbox cannot show that its value is unknown, so radio buttons take its place. */
function answerProps({ field, onChange }: Props, entry?: Entry): Partial<Props> {
  const labels = { true: text.formChanges.yes, false: text.formChanges.no, null: text.editor.keep };
  return {
    field: { ...field, values: Object.entries(labels).map(([value, label]) => ({ value, label })) },
    value: entry && JSON.stringify(entry.value),
    onChange: ({ value }) => onChange({ value: value === "true", entry: { value: JSON.parse(value as string) as Json } }),
  };
}

/** Without its inputs, a field has its current value as the only option. */
function blockedProps({ field, value }: Props): Partial<Props> {
  const chosen = field.type === "checklist" || field.type === "taglist" ? itemsOf(value) : [value];
  const values = chosen.filter((value) => value !== null).map((value) => ({ value, label: described(value) }));
  const fixed = { values, valuesKey: undefined, valuesExpression: undefined, description: text.editor.hiddenOptions };
  return { field: { ...field, ...fixed }, readonly: true, onChange: () => undefined };
}

/**
 * The library computes each expression field once per edit, so one that reads another can keep an outdated result.
 * Here it can run once for each link of the longest possible chain, unless it reads its own value.
 */
export function settleExpressions(form: Library.Form, { layout }: FormOptions): void {
  const count = [...layout.byId.values()].filter(({ component }) => component.type === "expression").length;
  const runs = new Map<object, number>();
  Object.assign(form.get<object>("expressionLoopPreventer"), {
    reset: () => runs.clear(),
    registerExpressionExecution(control: { props: Props }) {
      const { key = "", expression = "" } = control.props.field;
      const readsItself = expression.split(/[^\p{L}\p{N}_.]+/u).some((name) => name === key || name === `this.${key}`);
      runs.set(control, (runs.get(control) ?? 0) + 1);
      return runs.get(control)! <= (readsItself ? 1 : count + 1);
    },
  });
}

/** The library would round a long integer, clear a date in another notation, and fail on a selection that is not a list. */
function sanitizerOf(type: string, original?: Sanitizer): Sanitizer | undefined {
  if (type === "number") return (options) => (isLongInteger(options.value) ? options.value : original!(options));
  if (type === "datetime") return ({ value }) => (typeof value === "string" ? value : null);
  return type === "checklist" || type === "taglist" ? (options) => itemsOf(original!(options)) : original;
}

const NOTE_LENGTH_MAX = 500;

/** Names a stored value that the field cannot display, and says whether it is replaced. */
function storedNote(field: Field, props: Props, entry: Entry | undefined, { stored, obstacle }: Stored, offered: () => { value: Json }[]): string | undefined {
  const [words, { value }, { type = "", subtype, generated }] = [text.editor, props, props.field];
  const isFixed = props.readonly || props.disabled || field.isLocked;
  const note = (old: Json, effect: string) => {
    const { before } = changeOf("", old, value, field);
    const named = words.stored(before.length > NOTE_LENGTH_MAX ? `${before.slice(0, NOTE_LENGTH_MAX)}…` : before);
    return isFixed ? named : `${named} ${effect}`;
  };
  if (!isEmpty(obstacle)) return note(obstacle, field.row ? words.replaced : words.replacedByInput);
  if (isEmpty(stored) || generated || type === "filepicker") return undefined;
  if (field.row) return Array.isArray(stored) ? undefined : note(stored, words.replaced);
  if (type === "datetime" && typeof stored === "string") return subtype !== "datetime" && /\dT\d/.test(stored) ? note(stored, words.replacedByInput) : undefined;
  if (isSame(stored, exactValue({ field, value }, entry, stored, new Set()))) return undefined;
  if (isFixed && described(stored) === described(value)) return undefined;
  if (!entry) return note(stored, words.replaced);
  if (!OPTION_TYPES.includes(type)) return undefined;
  // Neither ticking another option nor changing what is offered is a decision to remove this one.
  const options = offered();
  return (Array.isArray(stored) ? stored : [stored]).every((item) => options.some((it) => isSame(it.value, forDisplay(item)))) ? undefined : note(stored, words.replaced);
}

export function adaptControls(library: typeof Library, form: Library.Form, searches: Searches, { layout, loaded, input }: FormOptions): void {
  const controls = form.get<{ get(type: string): Control; register(type: string, control: Control): void }>("formFields");
  const [textfield, radio] = [controls.get("textfield"), controls.get("radio")];
  const computed = [...layout.byId.values()].filter(({ component }) => component.type === "expression");
  for (const type of [...KEYED_TYPES.filter((it) => it !== "expression"), "dynamiclist"]) {
    const original = controls.get(type);
    const adapted = function (this: object, props: Props) {
      const draw = (control: Control, changes?: Partial<Props>) => control.call(this, { ...props, ...changes });
      const field = layout.byId.get(props.field.id!);
      if (!field) return type === "datetime" ? dateControl(library, props, undefined, null) : draw(original);
      const [entry, place] = [entryAt(field, props.indexes, input), storedAt(field, props.indexes, input, loaded.known)];
      if (field.isWithheld && type === "checkbox") return draw(radio, answerProps(props, entry));
      if (field.isWithheld && !isEntered(entry)) props = { ...props, field: { ...props.field, description: props.field.description || text.editor.hiddenValue } };
      if (props.field.valuesExpression && blockedFields(layout, loaded.withheld, input).has(field)) props = { ...props, ...blockedProps(props) };
      const onChange: Props["onChange"] = (change) => {
        // The chosen option takes the place of the search text.
        if (type === "select") searches.delete(props.fieldInstance.instanceId);
        props.onChange(change);
      };
      const drawn =
        type === "datetime" ? dateControl(library, props, entry, place.stored)
        : type === "number" ? draw(textfield, numberProps(props, entry))
        : draw(original, props.field.searchable ? { onChange } : {});
      const handlers = type === "taglist" || (type === "select" && props.field.searchable) ? searchHandlers(library, form, searches, props) : {};
      const note = !computed.some(({ list, name }) => list === field.list && name === field.name) && storedNote(field, props, entry, place, () => optionsOf(library, form, props));
      return library.cloneElement(drawn, handlers, drawn.props.children, note && library.h("p", { class: "warning stored-note" }, note));
    };
    controls.register(type, Object.assign(adapted, { config: { ...original.config, sanitizeValue: sanitizerOf(type, original.config.sanitizeValue) } }));
  }
}
