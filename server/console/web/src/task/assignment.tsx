// Shows the assignee of a task, and changes it as far as the broker permits.

import { useState } from "preact/hooks";

import { type Call, ask, get } from "../api";
import { useData } from "../live";
import { Act, Dialog, Loaded, Typed, tell } from "../parts";
import { Opener } from "../request";
import { session } from "../session";
import { text } from "../text";
import type { Action } from "./content";
import type { Task } from "./job-tasks";
import { me } from "./user";

interface Assignees {
  items: { username: string; name: string | null; isCandidate: boolean }[];
  hasMore: boolean;
}

const assignment = ({ userTaskKey }: Task, assignee: string, allowOverride: boolean): Call => ({
  method: "POST",
  path: `user-tasks/${userTaskKey}/assignment`,
  body: { assignee, allowOverride },
});

function Colleagues({ task, title, onAssigned, onClose }: { task: Task; title: string; onAssigned: () => void; onClose: () => void }) {
  const [search, setSearch] = useState("");
  const data = useData(() => get<Assignees>(`user-tasks/${task.userTaskKey}/assignees?${new URLSearchParams({ search })}`), [search], true);
  const assign = (name: string) => async () => {
    await ask(assignment(task, name, true));
    onClose();
    onAssigned();
    tell(text.tasks.handed(name));
  };
  // Only with passwords does the broker know all users.
  const isListComplete = session.value.login === "basic";
  return (
    <Dialog title={title} onClose={onClose}>
      <Typed label={text.tasks.toWhom} value={search} onValue={(typed) => setSearch(typed.trim())} />
      <Loaded data={data}>
        {({ items, hasMore }) => {
          const others = items.filter(({ username }) => username !== task.assignee);
          return (
            <>
              <ul class="colleagues">
                {others.map(({ username, name, isCandidate }) => (
                  <li key={username}>
                    <Act do={assign(username)}>
                      {name ?? username} {name && <span class="hint">{username}</span>} {isCandidate && <span class="pill">{text.tasks.candidate}</span>}
                    </Act>
                  </li>
                ))}
                {!isListComplete && search !== "" && !items.some(({ username }) => username === search) && (
                  <li>
                    <Act do={assign(search)}>{text.tasks.assignUnlisted(search)}</Act>
                  </li>
                )}
              </ul>
              {isListComplete && others.length === 0 && <p class="hint">{text.tasks.noColleagues}</p>}
              {hasMore && <p class="hint">{text.tasks.moreColleagues}</p>}
            </>
          );
        }}
      </Loaded>
      <p class="actions end">
        <button type="button" onClick={onClose}>
          {text.common.cancel}
        </button>
      </p>
    </Dialog>
  );
}

/** `onPassedOn` is called when the task has been assigned to a colleague. */
export function Assignment({ task, actions, onPassedOn }: { task: Task; actions: Action[]; onPassedOn: () => void }) {
  const { tasks } = text;
  const owner = task.assignee ?? "";
  const isMine = owner !== "" && owner === me();
  const claim = async () => {
    await ask(assignment(task, me(), owner !== ""));
    tell(tasks.claimed);
  };
  const release = async () => {
    await ask({ method: "DELETE", path: `user-tasks/${task.userTaskKey}/assignee` });
    tell(tasks.released);
  };
  const handOver = owner ? tasks.handOver : tasks.assign;
  return (
    <div class="owner">
      <span>{isMine ? tasks.isMine : owner ? tasks.isOf(owner) : tasks.isFree}</span>
      {task.job && <span class="hint">{tasks.fixedAssignee}</span>}
      {!isMine && me() !== "" && actions.includes(owner ? "assign" : "claim") && (
        <Act kind={owner ? undefined : "main"} do={claim}>
          {owner ? tasks.takeOver : tasks.claim}
        </Act>
      )}
      {actions.includes("unassign") && <Act do={release}>{tasks.release}</Act>}
      {actions.includes("assign") && (
        <Opener name={handOver}>{(onClose) => <Colleagues task={task} title={handOver} onAssigned={onPassedOn} onClose={onClose} />}</Opener>
      )}
    </div>
  );
}
