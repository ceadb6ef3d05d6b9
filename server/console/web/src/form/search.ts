// The search text of a select or a tag list, which form-js would discard. It either names an option or is refused.

import type { Json } from "../api";
import type { Props } from "./controls";
import { isObject, isSame, itemsOf, valueAt } from "./data";
import type * as Library from "../libraries/forms";

/** The inputs whose text has not become a value, by the ID of their field's instance. */
export type Searches = Map<string, HTMLInputElement>;

export const isUnresolved = (input?: HTMLInputElement) => input?.form && !input.readOnly && input.value !== "" && input !== document.activeElement;

export function optionsOf(library: typeof Library, form: Library.Form, { field, fieldInstance }: Props): { value: Json; label: string }[] {
  const computed = () => library.runExpressionEvaluation(form.get("expressionLanguage"), field.valuesExpression ?? "", fieldInstance.expressionContextInfo) as Json;
  const options = field.valuesKey ? valueAt(form._getState().initialData, [field.valuesKey]) : (field.values ?? computed());
  return itemsOf(options).flatMap((option) => {
    const { value, label } = isObject(option) ? option : { value: option, label: undefined };
    return isSame(value, null) ? [] : [{ value, label: `${(label || value) as string}`.trim() }];
  });
}

/** The event handlers for the element around the input. */
export function searchHandlers(library: typeof Library, form: Library.Form, searches: Searches, props: Props) {
  const { field, fieldInstance, value, onChange } = props;
  return {
    onInput({ target }: Event) {
      searches.set(fieldInstance.instanceId, target as HTMLInputElement);
      if (props.errors.length > 0) form.get<{ updateFieldInstanceValidation(instance: object): void }>("viewerCommands").updateFieldInstanceValidation(fieldInstance);
    },
    onfocusoutCapture(event: Event) {
      const input = searches.get(fieldInstance.instanceId);
      if (input !== event.target) return;
      const typed = input.value.trim();
      const alike = optionsOf(library, form, props).filter(({ label }) => typed && label.toLowerCase() === typed.toLowerCase());
      const [match, other] = alike.length > 1 ? alike.filter(({ label }) => label === typed) : alike;
      if (typed && (!match || other)) {
        // Keeps the text, and closes the list of options.
        event.stopPropagation();
        input.dispatchEvent(new KeyboardEvent("keydown", { key: "Escape" }));
        return;
      }
      searches.delete(fieldInstance.instanceId);
      if (field.type === "select") onChange({ value: match?.value ?? null });
      else if (match && !itemsOf(value).some((it) => isSame(it, match.value))) onChange({ value: [...itemsOf(value), match.value] });
    },
  };
}
