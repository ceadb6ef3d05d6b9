// One task: its attributes, its form or variables, and its completion.

import { useEffect, useRef } from "preact/hooks";

import { type Call, ask } from "../api";
import { dropDraft } from "../form/draft";
import { Editor, draftOwner } from "../form/editor";
import type { Submission } from "../form/data";
import { completionError } from "../form/errors";
import { SubmittedForm } from "../form/record";
import { useData } from "../api/live";
import { BusinessId, Due, Empty, InstanceLink, Loaded, Time } from "../ui/parts";
import { may } from "../api/session";
import { Assignment } from "../task/assignment";
import { type Permitted, loadContent, loadSubmission, loadWithActions } from "../task/content";
import { TaskHistory } from "../task/history";
import type { Task } from "../task/job-tasks";
import { me } from "../task/user";
import { isTasksOnly } from "../shell/tasks-only";
import { text } from "../text";

/** The header in which the history records the authenticated user who has completed a task. */
const COMPLETED_BY = "io.tidemill:completedBy";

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

/** Whether the user should take the task first, so that colleagues see who works on it. */
function needsAssignment({ job, assignee }: Task, actions: string[]): boolean {
  if (me() === "" || assignee === me()) return false;
  // A job cannot be assigned, so it is only locked if it belongs to someone else.
  return job ? Boolean(assignee) && !may("process:change") : actions.includes(assignee ? "assign" : "claim");
}

function ExternalForm({ reference }: { reference: string }) {
  return (
    <p>
      {text.editor.elsewhere}{" "}
      {/^https?:\/\//i.test(reference) ? (
        <a href={reference} target="_blank" rel="noopener noreferrer">
          {reference}
        </a>
      ) : (
        <code>{reference}</code>
      )}
    </p>
  );
}

function Work({ task, actions, isSuspended, isExcluded, onDone }: Permitted & { task: Task; onDone: () => void }) {
  const key = task.userTaskKey;
  const data = useData(() => loadContent(task), [key], true);
  const isBlocked = isSuspended || isExcluded;
  const isUntaken = needsAssignment(task, actions);
  const call = (body: Submission): Call => ({ method: "POST", path: `${task.job ? "jobs" : "user-tasks"}/${key}/submission`, body });
  return (
    <>
      {isSuspended && <p class="warning">{text.editor.suspended}</p>}
      {isExcluded && <p class="warning">{text.editor.excluded}</p>}
      {task.externalFormReference && <ExternalForm reference={task.externalFormReference} />}
      <Loaded data={data}>
        {(content) => (
          <Editor
            content={content}
            reload={() => loadContent(task)}
            draftName={key}
            taskKey={task.job ? undefined : key}
            owner={task}
            isReadOnly={isBlocked || isUntaken || !actions.includes("complete")}
            mayOverwrite={actions.includes("overwriteVariables")}
            label={may(task.job ? "job:work" : "task:complete") ? text.editor.complete : undefined}
            copy={!isTasksOnly() && may("process:change") ? call : undefined}
            send={(submission) => ask(call(submission))}
            explain={(problem) => ({ words: completionError(problem) })}
            onDone={onDone}
          >
            {isUntaken && !isBlocked && !task.job && <span class="hint">{text.editor.assignFirst}</span>}
          </Editor>
        )}
      </Loaded>
    </>
  );
}

function Outcome({ task }: { task: Task }) {
  const key = task.userTaskKey;
  const data = useData(() => loadSubmission(task), [key], true);
  useEffect(() => dropDraft(draftOwner(), key), [key]);
  return (
    <Loaded data={data}>
      {({ submission, schema }) =>
        submission ? <SubmittedForm submission={submission} schema={schema} taskKey={key} /> : <p class="hint">{text.editor.notStored}</p>
      }
    </Loaded>
  );
}

export function TaskDetails({ of, onDone, onPassedOn }: { of: string; onDone: () => void; onPassedOn: () => void }) {
  const data = useData(() => loadWithActions(of), [of]);
  const title = useRef<HTMLHeadingElement>(null);
  const isThere = data.value !== undefined;
  // Keyboards and screen readers continue in the task that has opened.
  useEffect(() => title.current?.focus(), [isThere]);
  // A clerk loses sight of a task that is no longer assigned or offered to them.
  if (data.problem?.status === 404) return <Empty title={text.tasks.gone} />;
  return (
    <Loaded data={data}>
      {({ task, ...permitted }) => {
        const isOpen = !task.completionDate && !["COMPLETED", "CANCELED"].includes(task.state);
        const transition = text.tasks.transitions[task.state];
        return (
          <section class="panel task" aria-labelledby="task-title">
            <header>
              <h2 id="task-title" ref={title} tabIndex={-1}>
                {task.name || task.elementId}
              </h2>
              <p class="hint">
                {task.businessId && (
                  <>
                    <BusinessId of={task.businessId} />{" "}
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
              <Assignment task={task} actions={permitted.actions} onPassedOn={onPassedOn} />
            ) : (
              <p class="calm">
                {task.state === "CANCELED" ? text.tasks.cancelled : text.tasks.doneBy(task.job ? "" : (task.customHeaders[COMPLETED_BY] ?? ""))}{" "}
                <Time at={task.completionDate} />
              </p>
            )}
            {isOpen ? <Work key={draftOwner()} task={task} {...permitted} onDone={onDone} /> : <Outcome task={task} />}
            {!task.job && <TaskHistory of={of} />}
          </section>
        );
      }}
    </Loaded>
  );
}
