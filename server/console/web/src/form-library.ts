// Camunda's forms; their library is loaded with the first one.

import { documentEndpointBuilder, withFiles } from "./documents";
import { type Component, type Filled, type FormData, changes, guarded, isLongInteger, withoutMasks } from "./form-data";
import { lateStyle } from "./late-style";
import type * as Library from "./libraries/forms";
import { named, text } from "./text";

const translate = (template: string, values: Record<string, string> = {}) =>
  named(text.form, template).replace(/{(\w+)}/g, (gap, name: string) => values[name] ?? gap);

export interface OpenForm {
  /** The withheld variables that the form uses. */
  withheld: string[];
  /** Undefined while something is missing or wrong, which the form then shows. */
  submit(): Filled | undefined;
  setReadOnly(isReadOnly: boolean): void;
  destroy(): void;
}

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
function escapingServices({ FeelersTemplating, MarkdownRenderer }: typeof Library) {
  const [templating, markdown] = [new FeelersTemplating(), new MarkdownRenderer()];
  const [evaluate, render] = [templating.evaluate.bind(templating), markdown.render.bind(markdown)];
  // Only text and HTML components pass `strict`; the latter bring their own sanitizer. Labels are not rendered as HTML.
  templating.evaluate = (template, context, options = {}) =>
    evaluate(template, context, "strict" in options ? { sanitizer: withStandIns, ...options } : options);
  markdown.render = (source) => render(source).replace(STAND_INS, (it) => `&#${decodeURI(it).charCodeAt(0) - STAND_IN_OFFSET};`);
  return { templating: ["value", templating], markdownRenderer: ["value", markdown] };
}

let keepsDigits = false;

/** The library converts the value of a number field to a JavaScript number, which would round a long integer. */
function keepDigits({ Numberfield }: typeof Library): void {
  if (keepsDigits) return;
  keepsDigits = true;
  const { config } = Numberfield;
  const sanitize = config.sanitizeValue;
  config.sanitizeValue = (options): unknown => (isLongInteger(options.value) ? options.value : sanitize(options));
}

export async function openForm(
  container: HTMLElement,
  schema: Component,
  { data, withheld, draft = {}, taskKey }: { data: FormData; withheld: string[]; draft?: FormData; taskKey?: string },
  onChange: (changes: FormData) => void,
): Promise<OpenForm> {
  const [library] = await Promise.all([import("./libraries/forms"), lateStyle("form-style")]);
  keepDigits(library);
  const options = {
    container,
    additionalModules: [
      { translate: ["value", translate], documentEndpointBuilder: ["value", documentEndpointBuilder(taskKey)] },
      escapingServices(library),
    ],
    // The library drops what it has not taken over yet when it draws the form again.
    debounce: false,
  };
  const form = new library.Form(options);
  const inputsOf = (component: Component) => library.getSchemaVariables({ components: [component] }, { outputs: false });
  const safe = guarded(schema, withheld, inputsOf) as never;
  await form.importSchema(safe, data);
  const initial = form._getState().initialData as FormData;
  if (Object.keys(draft).length > 0) await form.importSchema(safe, { ...data, ...withoutMasks(draft) });
  form.on("changed", ({ data }: { data: FormData }) => onChange(changes(initial, data)));
  return {
    withheld: withheld.length > 0 ? library.getSchemaVariables(schema).filter((name) => withheld.includes(name)) : [],
    submit() {
      const { data, errors, files } = form.submit();
      if (Object.keys(errors).length > 0) return undefined;
      const resolved = (values: unknown) => withFiles(values, initial, files) as FormData;
      return { fields: resolved(data), initial, current: resolved(form._getState().data) };
    },
    setReadOnly: (isReadOnly) => form.setProperty("readOnly" as never, isReadOnly),
    destroy: () => form.destroy(),
  };
}
