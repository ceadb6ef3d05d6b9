// The components that load the form library and display a form with it.

import type { ComponentChildren } from "preact";
import { useErrorBoundary, useLayoutEffect, useRef, useState } from "preact/hooks";

import { problemOf } from "../api";
import { type FormOptions, type OpenForm, loadLibrary, openForm } from "./library";
import type * as Library from "../libraries/forms";
import { useData } from "../api/live";
import { Alert, Loaded } from "../ui/parts";
import { language, text } from "../text";

function BadForm({ error }: { error: unknown }) {
  return <Alert>{text.editor.badForm} {problemOf(error).message}</Alert>;
}

/** Also catches the errors of a schema that cannot be read. */
export function WithLibrary({ children }: { children: (library: typeof Library) => ComponentChildren }) {
  const data = useData(loadLibrary, [], true);
  const [error] = useErrorBoundary() as unknown[];
  return error ? <BadForm error={error} /> : <Loaded data={data}>{children}</Loaded>;
}

/** Opens the form again whenever it gets another layout. */
export function FormView(props: FormOptions & { library: typeof Library; onOpen?: (form?: OpenForm) => void }) {
  const { library, layout, isReadOnly } = props;
  const container = useRef<HTMLDivElement>(null);
  const [error, setError] = useState<unknown>();
  const latest = useRef(props);
  latest.current = props;
  useLayoutEffect(() => {
    const element = container.current!.appendChild(document.createElement("div"));
    const forward = (name: "onInput" | "onSubmit" | "onReset") => () => latest.current[name]?.();
    const opening = openForm(library, element, { ...props, onInput: forward("onInput"), onSubmit: forward("onSubmit"), onReset: forward("onReset") });
    opening.then((form) => element.isConnected && props.onOpen?.(form), setError);
    return () => {
      element.remove();
      props.onOpen?.(undefined);
      opening.then((form) => form.destroy(), () => undefined);
    };
  }, [layout, isReadOnly, language()]);
  return (
    <>
      {error !== undefined && <BadForm error={error} />}
      <div ref={container} class={`form${layout.isGenerated ? " generated" : ""}${isReadOnly ? " read-only" : ""}`} />
    </>
  );
}
