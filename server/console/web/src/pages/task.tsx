// One task: what it is about, its form or its variables as fields, and how to be done with it.

import { useEffect, useRef, useState } from "preact/hooks";

import { type Call, type Json, ask } from "../api";
import { draftOf, dropDraft, keepDraft } from "../draft";
import { Fields, type Written } from "../fields";
import { uploaded } from "../documents";
import { type Answer, TaskForm } from "../form";
import type { FormData } from "../form-data";
import { useData } from "../live";
import { Act, CopyAs, Due, Empty, InstanceLink, Loaded, Time, tell } from "../parts";
import { may } from "../session";
import { loadContent, loadTask } from "../task/content";
import type { Task } from "../task/job-tasks";
import { isTasksOnly } from "../tasks-only";
import { text } from "../text";
import { me } from "./tasks";

/** The header in which the history records the authenticated user who has completed a task. */
const COMPLETED_BY = "io.tidemill:completedBy";

const mayComplete = (task: Task) => may(task.job ? "process:work" : "task:complete");

/** The attributes that help to decide who works on a task, and when. */
function Facts({ task }: { task: Task }) {
  const candidates = [...task.candidateUsers, ...task.candidateGroups];
  return (
    <p class="hint">
      {!task.job && text.tasks.priority(task.priority)}
      {candidates.length > 0 && `${task.job ? "" : " · "}${text.tasks.offeredTo(candidates.join(", "))}`}
      {task.followUpDate && (
        <>
          {" · "}
          {text.tasks.followUp} <Time at={task.followUpDate} />
        </>
      )}
    </p>
  );
}

function HandOver({ path, label, onDone }: { path: string; label: string; onDone: (assignee: string) => void }) {
  const [name, setName] = useState("");
  const hand = async () => {
    await ask({ method: "POST", path: `${path}/assignment`, body: { assignee: name.trim() } });
    onDone(name.trim());
  };
  return (
    <details class="hand-over">
      <summary>{label}</summary>
      <p class="actions">
        <input aria-label={text.tasks.toWhom} placeholder={text.tasks.toWhom} value={name} onInput={(event) => setName(event.currentTarget.value)} />
        <Act do={hand} disabled={name.trim() === ""}>
          {label}
        </Act>
      </p>
    </details>
  );
}

/** Who has the task, and how that changes. */
function Owner({ task, owner, onOwner }: { task: Task; owner: string; onOwner: (name: string) => void }) {
  const path = `user-tasks/${task.userTaskKey}`;
  const isMine = owner !== "" && owner === me();
  const mayReassign = may("task:update");
  const claim = async () => {
    await ask({ method: "POST", path: `${path}/assignment`, body: { assignee: me(), allowOverride: owner !== "" } });
    onOwner(me());
  };
  const release = async () => {
    await ask({ method: "DELETE", path: `${path}/assignee` });
    onOwner("");
  };
  return (
    <div class="owner">
      <span>{isMine ? text.tasks.isMine : owner ? text.tasks.isOf(owner) : text.tasks.isFree}</span>
      {task.job && <span class="hint">{text.tasks.fixedAssignee}</span>}
      {may("task:claim") && !task.job && (
        <>
          {!isMine && me() !== "" && (owner === "" || mayReassign) && (
            <Act kind={owner ? undefined : "main"} do={claim}>
              {owner ? text.tasks.takeOver : text.tasks.claim}
            </Act>
          )}
          {isMine && <Act do={release}>{text.tasks.release}</Act>}
          {mayReassign && <HandOver path={path} label={owner ? text.tasks.handOver : text.tasks.assign} onDone={onOwner} />}
        </>
      )}
    </div>
  );
}

function Work({ task, content, isReadOnly, onDone }: {
  task: Task;
  content: Awaited<ReturnType<typeof loadContent>>;
  isReadOnly: boolean;
  onDone: () => void;
}) {
  const { schema, loaded } = content;
  const key = task.userTaskKey;
  const answer: Answer = useRef(() => ({}));
  const completion = (variables: Json = answer.current() ?? {}): Call => ({
    method: "POST",
    path: `${task.job ? "jobs" : "user-tasks"}/${key}/completion`,
    body: { variables },
  });
  const complete = async () => {
    const variables = answer.current();
    if (!variables) return tell(text.tasks.incomplete);
    await ask(completion(await uploaded(variables, task)));
    dropDraft(key);
    onDone();
  };
  const common = { loaded, isReadOnly, answer };
  const elsewhere = task.externalFormReference;
  return (
    <>
      {elsewhere && (
        <p>
          {text.tasks.elsewhere}{" "}
          {/^https?:\/\//i.test(elsewhere) ? (
            <a href={elsewhere} target="_blank" rel="noopener noreferrer">
              {elsewhere}
            </a>
          ) : (
            <code>{elsewhere}</code>
          )}
        </p>
      )}
      {schema ? (
        <TaskForm
          {...common}
          schema={schema}
          taskKey={task.job ? undefined : key}
          draft={task.completionDate ? undefined : draftOf<FormData>(key)}
          onChange={(data) => !isReadOnly && keepDraft(key, data)}
        />
      ) : (
        <Fields {...common} draft={task.completionDate ? undefined : draftOf<Written>(key)} onChange={(written) => keepDraft(key, written)} />
      )}
      {mayComplete(task) && !task.completionDate && (
        <p class="actions end">
          {isReadOnly && !task.job && task.state === "CREATED" && <span class="hint">{text.tasks.assignFirst}</span>}
          {!isTasksOnly() && may("process:change") && <CopyAs calls={() => [completion()]} />}
          <Act kind="main" do={complete} disabled={isReadOnly}>
            {text.tasks.complete}
          </Act>
        </p>
      )}
    </>
  );
}

export function TaskDetails({ of, onDone }: { of: string; onDone: () => void }) {
  const data = useData(() => loadTask(of), [of]);
  const content = useData(async () => loadContent(await loadTask(of)), [of], true);
  // Who has it now, until the history tells the same.
  const [owner, setOwner] = useState<string>();
  // A listener can correct the assignee, so the history decides as soon as it has a newer one.
  useEffect(() => setOwner(undefined), [data.value?.assignee, data.value?.state]);
  const title = useRef<HTMLHeadingElement>(null);
  const isThere = data.value !== undefined;
  // Those who use the keyboard or a screen reader go on in the task that has opened.
  useEffect(() => title.current?.focus(), [isThere]);
  if (data.problem?.status === 404 && !data.value) return <Empty title={text.tasks.gone} />;
  return (
    <Loaded data={data}>
      {(task) => {
        const isOpen = !task.completionDate && !["COMPLETED", "CANCELED"].includes(task.state);
        const transition = text.tasks.transitions[task.state];
        const current = owner ?? task.assignee ?? "";
        // Anonymous users can work on any task. A job cannot be assigned, so it is only locked if it belongs to someone else.
        const isOthers = task.job ? current !== "" && current !== me() && !may("process:change") : current !== me();
        const isReadOnly = !isOpen || transition !== undefined || !mayComplete(task) || (me() !== "" && isOthers);
        return (
          <section class="panel task" aria-labelledby="task-title">
            <header>
              <h2 id="task-title" ref={title} tabIndex={-1}>
                {task.name || task.elementId}
              </h2>
              <p class="hint">
                {task.businessId && (
                  <>
                    <span class="business-id" title={text.columns.businessId}>
                      {task.businessId}
                    </span>{" "}
                  </>
                )}
                {task.processName || task.processDefinitionId} · {text.tasks.created} <Time at={task.creationDate} />
                {!isTasksOnly() && (
                  <>
                    {" "}
                    · <InstanceLink of={task.processInstanceKey} />
                  </>
                )}
              </p>
              {isOpen && <Facts task={task} />}
              {isOpen && <Due at={task.dueDate} />}
            </header>
            {transition ? (
              <p class="calm" role="status">
                {transition} {text.tasks.waitsForListeners}
              </p>
            ) : isOpen ? (
              <Owner
                task={task}
                owner={current}
                onOwner={(name) => {
                  setOwner(name);
                  tell(name === me() ? text.tasks.claimed : name ? text.tasks.handed(name) : text.tasks.released);
                }}
              />
            ) : (
              <p class="calm">
                {task.state === "CANCELED" ? text.tasks.cancelled : text.tasks.doneBy(task.job ? "" : (task.customHeaders[COMPLETED_BY] ?? ""))}{" "}
                <Time at={task.completionDate} />
              </p>
            )}
            <Loaded data={content}>
              {(content) => <Work task={task} content={content} isReadOnly={isReadOnly} onDone={onDone} />}
            </Loaded>
          </section>
        );
      }}
    </Loaded>
  );
}
