// Displays a form with form-js, and records the user's input. The library is loaded with the first form.

import type { Json } from "../api";
import { documentEndpointBuilder, documentName } from "./documents";
import { type LostAnswer, lostAnswers, markAnswers } from "./answers";
import { adaptControls, numberOf, settleExpressions } from "./controls";
import { type LoadedVariables, type Path, type Submission, forDisplay, isSame, valueAt } from "./data";
import { dateHint, dateTimeOf } from "./dates";
import { type Entry, type Input, dataOf, entryAt, locate, rowsOf, storedAt } from "./input";
import { type Layout, shownPaths } from "./schema";
import { type Searches, isUnresolved } from "./search";
import { type Visible, submissionOf } from "./submission";
import { blockedFields, isUndecided } from "./withheld";
import { lateStyle } from "../ui/late-style";
import type * as Library from "../libraries/forms";
import { named, text } from "../text";
import { jsonOf } from "../ui/values";

const translate = (template: string, values: Record<string, string> = {}) =>
  named(text.form, template).replace(/{(\w+)}/g, (gap, name: string) => values[name] ?? gap);

export interface FormOptions {
  layout: Layout;
  loaded: LoadedVariables;
  /** The form displays this input, and updates it in place. */
  input: Input;
  isReadOnly: boolean;
  /** The key of a native user task, through which its documents can be read. */
  taskKey?: string;
  onInput?: () => void;
  onSubmit?: () => void;
  onReset?: () => void;
}

export interface OpenForm {
  /** The paths of the values that the form currently displays or reads. */
  shown(): Path[];
  /** Ends the current edit, and waits for the values that follow from it. */
  settle(): Promise<void>;
  /** Only waits for those values. */
  idle(): Promise<void>;
  /** With a `fault`, the submission must not be sent. */
  submit(): { submission: Submission; fault?: string };
  /** Marks the current answers in the form's input, or in a copy of it. */
  markAnswers(input: Input): void;
  /** The answers that would not be submitted. The form must have settled. */
  lostAnswers(): LostAnswer[];
  destroy(): void;
}

/** A visible component. One in a list has an instance for each row. */
export interface Instance {
  instanceId: string;
  id: string;
  valuePath: Path;
  indexes?: Record<string, number>;
  expressionContextInfo: object;
}

const instancesOf = (form: Library.Form) => form.get<{ getAll(): Instance[] }>("formFieldInstanceRegistry").getAll();

/** Each ASCII punctuation mark has a private-use character at this offset, which Markdown leaves alone. */
const STAND_IN_OFFSET = 0xf800;
const PUNCTUATION = /[!-/:-@[-`{-~]/g;
/** In the address of a link, Markdown has percent-encoded them. */
const STAND_INS = /[\uF821-\uF87E]|%EF%A[01]%[89AB][0-9A-F]/g;

function withStandIns(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withStandIns);
  return typeof value === "string" ? value.replace(PUNCTUATION, (mark) => String.fromCharCode(STAND_IN_OFFSET + mark.charCodeAt(0))) : value;
}

/**
 * The library puts values into the Markdown of a text component unescaped. With these services they stay text. They are
 * escaped after rendering, because Markdown would show an entity in a code span as it is written.
 */
function escapingServices({ FeelersTemplating, MarkdownRenderer }: typeof Library, isGenerated: boolean) {
  const [templating, markdown] = [new FeelersTemplating(), new MarkdownRenderer()];
  const [evaluate, render] = [templating.evaluate.bind(templating), markdown.render.bind(markdown)];
  // Only text and HTML components pass `strict`; the latter bring their own sanitizer. Labels are not rendered as HTML.
  templating.evaluate = (template, context, options = {}) =>
    evaluate(template, context, "strict" in options ? { sanitizer: withStandIns, ...options } : options);
  markdown.render = (source) => render(source).replace(STAND_INS, (it) => `&#${decodeURI(it).charCodeAt(0) - STAND_IN_OFFSET};`);
  // The labels of a generated form are names of variables.
  if (isGenerated) templating.isTemplate = () => false;
  return { templating: ["value", templating], markdownRenderer: ["value", markdown] };
}

/**
 * Replaces the library's file registry, with which a picker clears stored references. Here, its value is either those
 * references or the key of picked files.
 */
function fileRegistry() {
  const picked = new Map<Json, File[]>();
  return {
    latest: [] as File[],
    keyOf(this: void, files: File[]): string {
      const key = `files::${picked.size}`;
      picked.set(key, files);
      return key;
    },
    setFiles(_: Json, files: File[]) {
      this.latest = files;
    },
    getFiles: (value: Json) =>
      picked.get(value) ?? (Array.isArray(value) ? value : [value]).flatMap((item) => documentName(item) ?? []).map((name) => new File([], name)),
    hasKey: () => true,
    deleteFiles: () => undefined,
    getAllFiles: () => picked,
  };
}

/** The visible fields, and whether an expression makes them read-only. */
function visibleFields(library: typeof Library, form: Library.Form, { byId }: Layout) {
  const instances = instancesOf(form);
  const byComponent = Map.groupBy(instances, ({ id }) => id);
  return instances.flatMap((instance) => {
    const field = byId.get(instance.id);
    if (!field) return [];
    const isReadOnly = field.guards.some(({ id, readonly }) => {
      const isAround = ({ indexes = {} }: Instance) => Object.entries(indexes).every(([list, row]) => instance.indexes?.[list] === row);
      const guard = id === instance.id ? instance : byComponent.get(id!)?.find(isAround);
      return guard && library.runUnaryTestEvaluation(form.get("expressionLanguage"), readonly as string, guard.expressionContextInfo) === true;
    });
    return [{ ...instance, field, isReadOnly }];
  });
}

/** Updates the `lock` of the visible input. */
function checkLocks(library: typeof Library, form: Library.Form, { layout, input }: FormOptions): void {
  const fields = visibleFields(library, form, layout).filter(({ field }) => !field.isLocked);
  // Several fields can have one key.
  for (const [entry, sharing] of Map.groupBy(fields, ({ field, indexes }) => entryAt(field, indexes, input))) {
    if (entry) entry.lock = sharing.every(({ isReadOnly }) => isReadOnly) ? (entry.lock ?? "own") : undefined;
  }
}

/** Copies each edit to `input`. Fields also adjust their values while the form opens, which is ignored until `isUsed`. */
function recordInput(library: typeof Library, form: Library.Form, files: ReturnType<typeof fileRegistry>, isUsed: () => boolean, options: FormOptions): void {
  let removedRow = 0;
  form.on("repeatRenderManager.remove", ({ index }: { index: number }) => void (removedRow = index));
  const update = form._update.bind(form);
  form._update = (change: { fieldInstance: Instance; value: Json; entry?: Entry }) => {
    const { id, indexes, valuePath } = change.fieldInstance;
    const field = options.layout.byId.get(id);
    const before = valueAt(form._getState().data, valuePath);
    if (field?.component.type === "expression" && blockedFields(options.layout, options.loaded.withheld, options.input).has(field)) {
      const value = forDisplay(locate(field, indexes, options.input, options.loaded.known).stored) ?? null;
      return isSame(before, value) ? undefined : update({ ...change, value });
    }
    if (!field || field.component.type === "expression" || !isUsed()) return update(change);
    checkLocks(library, form, options);
    const { input, stored } = locate(field, indexes, options.input, options.loaded.known);
    let { value } = change;
    if (field.row) {
      const rows = rowsOf(field, input, stored);
      if ((value as Json[]).length > rows.length) rows.push({ from: null, input: {} });
      else rows.splice(removedRow, 1);
    } else if (field.component.type !== "filepicker") {
      if (!change.entry && isSame(before, value)) return update(change);
      input[field.name] = change.entry ?? { value, kind: field.component.generated?.kind };
    } else if (value === null || files.latest.length === 0) {
      delete input[field.name];
      value = forDisplay(stored) ?? null;
    } else {
      input[field.name] = { value: files.latest.map(({ name }) => name), files: files.latest };
      value = files.keyOf(files.latest);
    }
    update({ ...change, value });
    // The library first draws the fields that the edit reveals or locks.
    queueMicrotask(() => checkLocks(library, form, options));
    options.onInput?.();
  };
}

function extendValidation(library: typeof Library, form: Library.Form, searches: Searches, { layout, loaded, input }: FormOptions): void {
  const validator = form.get<{ validateFieldInstance(instance: Instance, value: Json): string[] }>("validator");
  const validate = validator.validateFieldInstance.bind(validator);
  validator.validateFieldInstance = (instance, value) => {
    const field = layout.byId.get(instance.id);
    if (!field) return validate(instance, value);
    const entry = entryAt(field, instance.indexes, input);
    if (field.isWithheld && field.component.type === "checkbox" && !field.isLocked && !entry) {
      return visibleFields(library, form, layout).some((it) => it.field === field && it.isReadOnly) ? [] : [text.editor.chooseAnswer];
    }
    if (entry?.typed && field.component.type === "number" && !field.isLocked && isSame(entry.value, value)) {
      const number = numberOf(entry.typed, field.component);
      // The text may have been typed in another language.
      if (number.fault || !isSame(number.value, value)) return [number.fault ?? text.editor.noPlainNumber];
    }
    if (entry?.typed?.trim() && field.component.type === "datetime" && !field.isLocked && value === null) {
      return [dateTimeOf(entry.typed, field.component, storedAt(field, instance.indexes, input, loaded.known).stored).fault ?? text.editor.noDate(dateHint())];
    }
    if (isUnresolved(searches.get(instance.instanceId))) return [text.editor.noOption];
    const kind = entry && field.component.generated?.kind;
    if (kind && jsonOf(value, kind) === undefined) return [kind === "json" ? text.editor.noJson : text.editor.noPlainNumber];
    return validate(instance, value);
  };
  // When a field appears, the library validates its initial value, which restored input may have replaced.
  const commands = form.get<{ updateFieldInstanceValidation(instance: Instance, value: Json): void }>("viewerCommands");
  const mark = commands.updateFieldInstanceValidation.bind(commands);
  commands.updateFieldInstanceValidation = (instance) => mark(instance, valueAt(form._getState().data, instance.valuePath));
}

/** A condition would take a withheld value for null, and could hide or lock a field that needs an answer. */
function ignoreUndecided(form: Library.Form, { layout, loaded, input }: FormOptions): void {
  const feel = form.get<{ evaluateUnaryTest(condition: string, data: object): unknown }>("expressionLanguage");
  const evaluate = feel.evaluateUnaryTest.bind(feel);
  feel.evaluateUnaryTest = (condition, data) => !isUndecided(condition, layout, loaded.withheld, input) && evaluate(condition, data);
}

/** The library runs its effects after the next frame, or after a shorter time than this in a tab that draws none. */
const FRAME_MILLIS_MAX = 150;

async function afterEffects(): Promise<void> {
  await new Promise((done) => setTimeout(done));
  await new Promise((done) => {
    requestAnimationFrame(done);
    setTimeout(done, FRAME_MILLIS_MAX);
  });
  await new Promise((done) => setTimeout(done));
}

async function idle(form: Library.Form, { byId }: Layout): Promise<void> {
  for (let round = 0; round <= byId.size; round += 1) {
    const before = form._getState().data as Json;
    await afterEffects();
    if (form._getState().data === before) return;
  }
}

/** Handles DOM events before the library does. */
function listen(container: HTMLElement, { onSubmit, onReset }: FormOptions) {
  const state = { isUsed: false };
  for (const type of ["mousedown", "click", "keydown", "input", "change"]) container.addEventListener(type, () => (state.isUsed = true), true);
  // Enter in a field must not complete the task, and browsers ignore `readonly` on checkboxes and radio buttons.
  container.addEventListener("keypress", (event) => event.key === "Enter" && event.target instanceof HTMLInputElement && event.preventDefault());
  container.addEventListener("click", (event) => {
    const target = event.target as Element;
    if (target.matches("input[readonly]") || (event.detail > 1 && target.matches("[type=submit]"))) event.preventDefault();
  });
  const intercept = (event: Event) => {
    event.preventDefault();
    event.stopPropagation();
    if (event.type === "reset") onReset?.();
    else if ((event as SubmitEvent).submitter?.closest(".fjs-form-field-button")) onSubmit?.();
  };
  for (const type of ["submit", "reset"]) container.addEventListener(type, intercept, true);
  return state;
}

export async function loadLibrary(): Promise<typeof Library> {
  const [library] = await Promise.all([import("../libraries/forms"), lateStyle("form-style")]);
  return library;
}

export async function openForm(library: typeof Library, container: HTMLElement, options: FormOptions): Promise<OpenForm> {
  const { layout, loaded, input } = options;
  const files = fileRegistry();
  const configuration = {
    container,
    additionalModules: [
      { translate: ["value", translate], fileRegistry: ["value", files], documentEndpointBuilder: ["value", documentEndpointBuilder(options.taskKey)] },
      escapingServices(library, layout.isGenerated),
    ],
    properties: { readOnly: options.isReadOnly },
    // The library drops what it has not taken over yet when it draws the form again.
    debounce: false,
  };
  const form = new library.Form(configuration);
  const events = listen(container, options);
  const searches: Searches = new Map();
  adaptControls(library, form, searches, options);
  ignoreUndecided(form, options);
  settleExpressions(form, options);
  recordInput(library, form, files, () => events.isUsed, options);
  extendValidation(library, form, searches, options);
  // Expressions see the initial value of a hidden field, so restored input must not become part of the initial data.
  form.on("import.done", ({ error }: { error?: Error }) => {
    if (!error) form._setState({ data: form._getInitializedFieldData(dataOf(layout, loaded.known, input, files.keyOf)) as Json });
  });
  await form.importSchema(layout.schema, dataOf(layout, loaded.known, {}, files.keyOf));

  let settling = Promise.resolve();
  const shown = () => shownPaths(layout, loaded, new Set(instancesOf(form).map(({ id }) => id)));
  const visibleWith = (data: Json) => {
    const blocked = blockedFields(layout, loaded.withheld, input);
    const fields = visibleFields(library, form, layout).filter(({ field }) => !blocked.has(field));
    return fields.map((it): Visible => ({ ...it, value: valueAt(data, it.valuePath) }));
  };
  return {
    shown,
    settle() {
      // In Safari, a tap on a button leaves the focus where it is.
      container.querySelector<HTMLElement>("input:focus")?.blur();
      return (settling = idle(form, layout));
    },
    idle: () => idle(form, layout),
    submit() {
      const before = structuredClone(form._getState().data as Json);
      const { data, errors } = form.submit();
      // The results of expressions that run on submission must not become the inputs of another attempt.
      form._setState({ data: before });
      const visible = visibleWith(data);
      // The library marks the invalid fields when it draws the form again.
      queueMicrotask(() => container.querySelector<HTMLElement>(".fjs-has-errors :is(input, textarea)")?.focus());
      return { submission: submissionOf(visible, shown(), input, loaded), fault: Object.keys(errors).length > 0 ? text.editor.incomplete : undefined };
    },
    markAnswers: (target) => markAnswers(visibleWith(form._getState().data), target, loaded.known),
    lostAnswers() {
      checkLocks(library, form, options);
      return lostAnswers(layout.fields, visibleWith(form._getState().data), input, loaded.known);
    },
    // A submission that waits for `settle` continues first, so that leaving the page does not drop it.
    destroy: () => void settling.then(() => form.destroy()),
  };
}
