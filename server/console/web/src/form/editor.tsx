// The editor for tasks and start forms: a form, its draft, and its submission.

import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";

import { type Call, type Problem, problemOf } from "../api";
import { type Owner, uploaded } from "./documents";
import { draftOf, dropDraft, keepDraft } from "./draft";
import { type LostAnswer, hasUnplaced } from "./answers";
import { type Change, type Draft, rebaseDraft, seenAt, shortened } from "./changes";
import type { Submission } from "./data";
import { uploadError } from "./errors";
import { type Input, markPossibleLocks, removeFiles } from "./input";
import type { OpenForm } from "./library";
import { Changes, LostAnswers, Unplaced } from "./notices";
import { type Content, layoutOf, outermost, shownPaths, usedNames } from "./schema";
import { FormView, WithLibrary } from "./view";
import type * as Library from "../libraries/forms";
import { refresh } from "../api/live";
import { CopyAs, tellFailure } from "../ui/parts";
import { lastName } from "../api/session";
import { me } from "../task/user";
import { text } from "../text";

/** The user whose drafts are used. It stays the same when their session expires. */
export const draftOwner = () => lastName.value || me();

interface Props {
  /** Only the first value is used. Later ones come from `reload`. */
  content: Content;
  reload?: () => Promise<Content>;
  draftName: string;
  taskKey?: string;
  owner: Owner;
  isReadOnly?: boolean;
  /** Whether the user may also change the locked variables. */
  mayOverwrite?: boolean;
  /** The name of the submit button. Without one, there are no buttons. */
  label?: string;
  copy?: (submission: Submission) => Call;
  send: (submission: Submission) => Promise<unknown>;
  explain: (problem: Problem) => Failure;
  onDone: () => void;
  /** Displayed before the submit button. */
  children?: ComponentChildren;
}

export interface Failure {
  words: string;
  detail?: string;
  /** Such a failure is outdated after the next edit. */
  isOfValidation?: boolean;
  /** A button that resolves the failure. */
  remedy?: { label: string; apply: () => void };
}

interface State {
  content: Content;
  input: Input;
  changes: Change[];
  /** The files that were picked before the page was reloaded. */
  lostFiles?: string[];
}

function AddField({ taken, onAdd }: { taken: string[]; onAdd: (name: string) => void }) {
  const [typed, setTyped] = useState("");
  const name = typed.trim();
  const add = (event: Event) => {
    event.preventDefault();
    onAdd(name);
    setTyped("");
  };
  return (
    <form class="actions" onSubmit={add}>
      <input aria-label={text.editor.note} placeholder={text.editor.note} value={typed} onInput={(event) => setTyped(event.currentTarget.value)} />
      <button disabled={name === "" || taken.includes(name)}>{text.editor.addNote}</button>
      {taken.includes(name) && <span class="hint">{text.editor.fieldExists}</span>}
    </form>
  );
}

function FailureNotice({ failure: { words, detail, remedy }, onResolved }: { failure: Failure; onResolved: () => void }) {
  const resolve = () => {
    remedy!.apply();
    onResolved();
  };
  return (
    <div class="trouble form-failure" role="alert">
      <p>{words}</p>
      {detail && !words.includes(detail) && (
        <details>
          <summary>{text.formErrors.details}</summary>
          {detail}
        </details>
      )}
      {remedy && (
        <button type="button" onClick={resolve}>
          {remedy.label}
        </button>
      )}
    </div>
  );
}

function LoadedEditor(props: Props & { library: typeof Library }) {
  const { library, draftName, isReadOnly = false, mayOverwrite } = props;
  const [user] = useState(draftOwner);
  const permitted = (content: Content) => (mayOverwrite ? { ...content, locked: [] } : content);
  const restored = (content: Content, draft: Draft): State => {
    const layout = layoutOf(library, permitted(content), draft.input);
    const changes = rebaseDraft(layout, draft, content.loaded);
    if (changes.length > 0) markPossibleLocks(draft.input);
    return { content, input: draft.input, changes };
  };
  const [state, setState] = useState((): State => {
    const draft = draftOf<Draft>(user, draftName);
    if (!draft) return { content: props.content, input: {}, changes: [] };
    return { lostFiles: removeFiles(draft.input), ...restored(props.content, draft) };
  });
  const { content, input, changes, lostFiles = [] } = state;
  const { known } = content.loaded;
  const layout = useMemo(() => layoutOf(library, permitted(content), input), [state, mayOverwrite]);
  const [form, setForm] = useState<OpenForm>();
  const [failure, setFailure] = useState<Failure>();
  const [lost, setLost] = useState<LostAnswer[]>([]);
  const [isBusy, setBusy] = useState(false);
  // A new object after each edit, since the notices display the input too.
  const [saved, setSaved] = useState({ fits: true });
  const notice = useRef<HTMLElement>(null);
  const isEdited = useRef(false);
  const isSettling = useRef(false);
  const isSent = useRef(false);
  const isMounted = useRef(true);
  const latestForm = useRef(form);
  latestForm.current = form;
  useLayoutEffect(() => () => void (isMounted.current = false), []);

  // Input in a hidden field returns with that field, so the values that it reads count as seen.
  const seenPaths = () => {
    const edited = layout.fields.filter(({ name }) => input[name]).flatMap(({ component, guards }) => [component, ...guards]);
    return outermost([...form!.shown(), ...shownPaths(layout, content.loaded, new Set(edited.map(({ id }) => id!)))], known);
  };
  const seenCache = useMemo(() => new Map<string, Draft["seen"][number]>(), [known]);
  const save = () => {
    if (!form) return;
    const seen = seenPaths().map((path) => {
      const key = JSON.stringify(path);
      if (!seenCache.has(key)) seenCache.set(key, shortened(seenAt(known, path)));
      return seenCache.get(key)!;
    });
    const marked = structuredClone(input);
    form.markAnswers(marked);
    setSaved({ fits: keepDraft(user, draftName, { input: marked, seen } satisfies Draft) });
  };
  /** Expressions can hide fields and clear selections, so the answers are compared once those have their results. */
  const review = async (isSaved: boolean) => {
    if (isSaved) save();
    await form?.idle();
    if (!form || form !== latestForm.current || !isMounted.current) return;
    setLost(form.lostAnswers());
    if (isSaved && !isSent.current) save();
  };
  const onInput = () => {
    if (failure?.isOfValidation) setFailure(undefined);
    isSent.current = false;
    // The library first draws the fields that the edit reveals.
    queueMicrotask(() => void review(true));
  };
  /** Opens the form again after its input was changed from outside. */
  const edit = (next?: Partial<State>) => {
    if (failure?.isOfValidation) setFailure(undefined);
    isEdited.current = true;
    setState({ ...state, ...next });
  };
  const discard = (answer: LostAnswer) => {
    // The stored value that takes its place can hide other answers.
    form?.markAnswers(input);
    markPossibleLocks(input);
    delete answer.input[answer.name];
    setLost(lost.filter((it) => it !== answer));
    edit();
  };
  useEffect(() => {
    if (!form) return;
    void review(isEdited.current);
    // The button of an edit in the notice is gone now, and the focus with it.
    if (!isEdited.current || document.activeElement === document.body) notice.current?.focus();
    isEdited.current = false;
  }, [form]);

  /** Returns whether there is a change to show. */
  const reload = async (): Promise<boolean> => {
    // The stored draft keeps the old values until the next edit, so the changes are shown after a page reload too.
    save();
    const seen = seenPaths().map((path) => seenAt(known, path));
    const current = await props.reload!();
    (latestForm.current ?? form!).markAnswers(input);
    const next = restored(current, { input, seen });
    const { loaded } = next.content;
    // If not all names are known, a variable that seems absent may be one that the history leaves out.
    if (next.changes.length === 0 && !loaded.isComplete) loaded.withheld = usedNames(layout).filter((name) => !Object.hasOwn(loaded.known, name));
    setState(next);
    return next.changes.length > 0;
  };

  const submit = async () => {
    if (!form || isBusy || isReadOnly || isSettling.current) return;
    isSettling.current = true;
    await form.settle();
    isSettling.current = false;
    const missing = form.lostAnswers();
    setLost(missing);
    if (missing.length > 0 || hasUnplaced(layout.fields, input)) {
      const words = text.formChanges.unresolved;
      return isMounted.current ? setFailure({ words, isOfValidation: true }) : tellFailure(words);
    }
    const { submission, fault } = form.submit();
    setFailure(fault ? { words: fault, isOfValidation: true } : undefined);
    if (fault && !isMounted.current) tellFailure(fault);
    if (fault) return;
    setBusy(true);
    let fields: Submission["fields"] | undefined;
    try {
      fields = await uploaded(submission.fields, props.owner);
      await props.send({ ...submission, fields });
      isSent.current = true;
      dropDraft(user, draftName);
      props.onDone();
    } catch (error) {
      const problem = problemOf(error);
      const failure = fields ? props.explain(problem) : { words: uploadError(problem) };
      if (!isMounted.current) tellFailure(failure.words);
      else if (problem.reason !== "FORM_DATA_CHANGED" || !(await reload().catch(() => false))) setFailure({ detail: problem.message, ...failure });
    } finally {
      setBusy(false);
      refresh();
    }
  };

  const used = usedNames(layout);
  const withheld = content.loaded.withheld.filter((name) => layout.isGenerated || used.includes(name));
  const addField = (name: string) => {
    input[JSON.stringify([name])] = { value: "", kind: "free" };
    edit();
  };
  return (
    <>
      {withheld.length > 0 && <p class="hint withheld">{text.editor.withheld(withheld.join(", "))}</p>}
      {layout.isGenerated && used.length + withheld.length === 0 && <p class="hint">{text.editor.nothingKnown}</p>}
      <div class="form-editor" inert={isBusy}>
        <FormView
          library={library}
          layout={layout}
          loaded={content.loaded}
          input={input}
          isReadOnly={isReadOnly}
          taskKey={props.taskKey}
          onOpen={setForm}
          onInput={onInput}
          onSubmit={() => void submit()}
          onReset={() => edit({ input: {}, changes: [], lostFiles: [] })}
        />
        {layout.isGenerated && !isReadOnly && <AddField taken={[...used, ...permitted(content).locked]} onAdd={addField} />}
        {changes.length > 0 && (
          <section class="warning form-changes" ref={notice} tabIndex={-1} role="alert">
            <h3>{text.formChanges.title}</h3>
            <p>{text.formChanges.hint}</p>
            <Changes changes={changes} lost={lost} nowLabel={text.formChanges.now} onEdit={() => edit()} />
          </section>
        )}
        <LostAnswers answers={lost} onDiscard={discard} />
        <Unplaced fields={layout.fields} input={input} scope={known} onEdit={() => edit()} />
      </div>
      {lostFiles.length > 0 && <p class="warning">{text.editor.pickAgain(lostFiles.join(", "))}</p>}
      {!saved.fits && <p class="warning">{text.editor.unsaved}</p>}
      {failure && <FailureNotice failure={failure} onResolved={() => setFailure(undefined)} />}
      {props.label && (
        <p class="actions end">
          {props.copy && form && !isReadOnly && <CopyAs calls={() => [props.copy!(form.submit().submission)]} />}
          {props.children}
          {/* The second half of a double click must not confirm changes that have only just appeared. */}
          <button type="button" class="main" disabled={!form || isBusy || isReadOnly} aria-busy={isBusy} onClick={({ detail }) => detail < 2 && submit()}>
            {props.label}
          </button>
        </p>
      )}
    </>
  );
}

export function Editor(props: Props) {
  return <WithLibrary>{(library) => <LoadedEditor {...props} library={library} />}</WithLibrary>;
}
