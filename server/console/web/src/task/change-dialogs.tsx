// The dialogs that change the assignee or the due date of one or more tasks.

import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";

import type { Api } from "../api/types";
import { href } from "../shell/address";
import { get, ifStatus } from "../api";
import { localTime } from "../ui/list";
import { refresh, useData } from "../api/live";
import { CloseButton, Dialog, Field, Loaded, Typed, tell, tellFailure } from "../ui/parts";
import { session } from "../api/session";
import { text } from "../text";
import { type Change, type Failure, changeTasks } from "./changes";
import { type Task, excludedUsers } from "./job-tasks";
import { labelOf } from "./summaries";

/** The number of tasks with different candidates whose possible assignees are combined. */
const SAMPLE_MAX = 10;

interface Props {
  tasks: Task[];
  title: string;
  /** Called when the dialog closes, if a task has been changed. */
  onChanged?: () => void;
  onClose: () => void;
}

type Assignees = Api["TaskAssignees"];

interface Controls {
  apply: (change: Change, done: string) => void;
  remaining: Task[];
  /** The button that closes the dialog. */
  cancel: ComponentChildren;
}

/** After a partial failure, the dialog stays open, and a further change applies to the remaining tasks. */
function ChangeDialog(props: Props & { children: (controls: Controls) => ComponentChildren }) {
  const { tasks, onChanged, onClose } = props;
  const [failures, setFailures] = useState<Failure[]>();
  const [progress, setProgress] = useState<number>();
  const content = useRef<HTMLFieldSetElement>(null);
  const remaining = failures?.map(({ task }) => task) ?? tasks;
  const isBusy = progress !== undefined;
  const close = (hasChanges = remaining.length < tasks.length) => {
    onClose();
    if (hasChanges) onChanged?.();
    refresh();
  };
  const apply = async (change: Change, done: string) => {
    const failed = await changeTasks(remaining, change, setProgress);
    setProgress(undefined);
    // The dialog of a task disappears while the task waits for a listener, which may then deny the change.
    if (failed.length > 0 && !content.current) return tellFailure(`${labelOf(failed[0]!.task)}: ${failed[0]!.reason}`);
    if (failed.length > 0) return setFailures(failed);
    close(true);
    tell(done);
  };
  const cancel = <CloseButton label={failures ? text.common.close : text.common.cancel} onClose={() => close()} />;
  return (
    <Dialog title={props.title} onClose={isBusy ? undefined : () => close()}>
      {failures && (
        <div class="trouble failures" role="alert">
          {tasks.length === 1 ? (
            failures[0]!.reason
          ) : (
            <>
              <strong>{text.tasks.notChanged(failures.length, tasks.length)}</strong>
              <ul>
                {failures.map(({ task, reason }) => (
                  <li key={task.userTaskKey}>
                    <a href={href(["tasks", task.userTaskKey], { view: "all" })}>{labelOf(task)}</a>
                    <p>{reason}</p>
                  </li>
                ))}
              </ul>
            </>
          )}
        </div>
      )}
      <fieldset ref={content} class="stack task-change" disabled={isBusy}>
        {props.children({ apply: (change, done) => void apply(change, done), remaining, cancel })}
      </fieldset>
      {isBusy && <progress aria-label={props.title} value={progress} max={remaining.length} />}
    </Dialog>
  );
}

/** The people who could work on at least one of the tasks. */
async function assigneesOf(tasks: Task[], search: string): Promise<Assignees> {
  const kind = (task: Task) => JSON.stringify([task.processDefinitionKey, task.assignee, task.candidateGroups, task.candidateUsers, excludedUsers(task)]);
  const load = async (similar: Task[]): Promise<Assignees[]> => {
    for (const { userTaskKey } of similar.slice(0, SAMPLE_MAX)) {
      const path = `user-tasks/${userTaskKey}/assignees?${new URLSearchParams({ search })}` as const;
      // The task may have ended, or the user may not reassign it.
      const assignees = await get(path).catch(ifStatus([403, 404], undefined));
      if (assignees) return [assignees];
    }
    return [];
  };
  const lists = (await Promise.all([...Map.groupBy(tasks, kind).values()].slice(0, SAMPLE_MAX).map(load))).flat();
  if (lists.length === 0) throw new Error(text.tasks.errors.notAssignable(tasks.length));
  const all = lists.flatMap(({ items }) => items).sort((one, other) => Number(other.isCandidate) - Number(one.isCandidate));
  return { items: [...Map.groupBy(all, ({ username }) => username).values()].map(([first]) => first!), hasMore: lists.some(({ hasMore }) => hasMore) };
}

function Colleagues({ tasks, onChoice }: { tasks: Task[]; onChoice: (name: string) => void }) {
  const [search, setSearch] = useState("");
  const data = useData(() => assigneesOf(tasks, search), [search], true);
  // Only with passwords does the broker know all users.
  const isListComplete = session.value.login === "basic";
  const isUseful = (name: string) => tasks.some((task) => task.assignee !== name && !excludedUsers(task).includes(name));
  const choice = (name: string, content: ComponentChildren) => (
    <li key={name}>
      <button type="button" onClick={() => onChoice(name)}>
        {content}
      </button>
    </li>
  );
  return (
    <>
      <Typed label={text.tasks.toWhom} value={search} onValue={(typed) => setSearch(typed.trim())} />
      <Loaded data={data}>
        {({ items, hasMore }) => {
          const others = items.filter(({ username }) => isUseful(username));
          return (
            <>
              <ul class="colleagues">
                {others.map(({ username, name, isCandidate }) =>
                  choice(
                    username,
                    <>
                      {name ?? username} {name && <span class="hint">{username}</span>} {isCandidate && <span class="pill">{text.tasks.candidate}</span>}
                    </>,
                  ),
                )}
                {!isListComplete && search !== "" && !items.some(({ username }) => username === search) && choice(search, text.tasks.assignUnlisted(search))}
              </ul>
              {isListComplete && others.length === 0 && <p class="hint">{text.tasks.noColleagues}</p>}
              {!isListComplete && <p class="hint">{text.tasks.unlistedHint}</p>}
              {hasMore && <p class="hint">{text.tasks.moreColleagues}</p>}
            </>
          );
        }}
      </Loaded>
    </>
  );
}

export function Reassign(props: Props & { canUnassign?: boolean }) {
  const { tasks } = text;
  return (
    <ChangeDialog {...props}>
      {({ apply, remaining, cancel }) => (
        <>
          <Colleagues tasks={remaining} onChoice={(assignee) => apply({ assignee }, tasks.handed(remaining.length, assignee))} />
          <p class="actions end">
            {props.canUnassign && remaining.some(({ assignee }) => assignee) && (
              <button type="button" onClick={() => apply({ assignee: "" }, tasks.released(remaining.length))}>
                {tasks.release}
              </button>
            )}
            {cancel}
          </p>
        </>
      )}
    </ChangeDialog>
  );
}

export function DueDate(props: Props) {
  const { tasks } = text;
  const first = props.tasks[0]?.dueDate;
  const [typed, setTyped] = useState(first && props.tasks.every(({ dueDate }) => dueDate === first) ? localTime(first) : "");
  return (
    <ChangeDialog {...props}>
      {({ apply, remaining, cancel }) => {
        const save = (dueDate: string) => apply({ dueDate }, tasks.dueChanged(remaining.length));
        const submit = (event: Event) => {
          event.preventDefault();
          save(new Date(typed).toISOString());
        };
        return (
          <form onSubmit={submit}>
            <Field label={tasks.orders.due}>
              <input type="datetime-local" required min="1971-01-01T00:00" max="9998-12-31T23:59" value={typed} onInput={(event) => setTyped(event.currentTarget.value)} />
            </Field>
            <p class="actions end">
              {remaining.some(({ dueDate }) => dueDate) && (
                <button type="button" onClick={() => save("")}>
                  {tasks.removeDue}
                </button>
              )}
              {cancel}
              <button class="main">{text.common.save}</button>
            </p>
          </form>
        );
      }}
    </ChangeDialog>
  );
}
