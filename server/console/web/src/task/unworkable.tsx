// The Overview's report of the open tasks that nobody can work on.

import { useState } from "preact/hooks";

import type { Api } from "../api/types";
import { href } from "../shell/address";
import { get } from "../api";
import { useData } from "../api/live";
import { Time, Trouble } from "../ui/parts";
import { may, session } from "../api/session";
import { text } from "../text";
import { Reassign } from "./change-dialogs";
import type { Task } from "./job-tasks";

/** The number of requests of one check, each for up to 1,000 tasks. The user can continue with the next ones. */
const PAGES_PER_CHECK = 5;
const POLL_MS = 15_000;
const ROWS = 5;

type Unworkable = Task & Api["Unworkable"];

async function check(start: string) {
  const found = { tasks: [] as Unworkable[], checkedCount: 0, after: start, isPartial: false };
  for (let count = 0; count < PAGES_PER_CHECK && (count === 0 || found.after); count++) {
    const query = new URLSearchParams({ after: found.after });
    const { items, page, checkedCount } = await get(`user-tasks/unworkable?${query}`);
    found.tasks.push(...items);
    found.checkedCount += checkedCount;
    found.after = page.endCursor ?? "";
    found.isPartial ||= page.missingPartitions !== undefined;
  }
  return found;
}

const reasonOf = (task: Unworkable) => text.unworkable.reasons[task.reason](task.assignee ?? [...task.candidateUsers, ...task.candidateGroups].join(", "));

function Report() {
  const [start, setStart] = useState("");
  const [isExpanded, setExpanded] = useState(false);
  const [chosen, setChosen] = useState<Task[]>();
  const { value, problem } = useData(() => check(start), [start], false, POLL_MS);
  const { unworkable, tasks: words } = text;
  const groups = [...Map.groupBy(value?.tasks ?? [], (task) => `${task.tenantId} ${task.processDefinitionId} ${task.elementId} ${reasonOf(task)}`)];
  if (groups.length === 0 && !problem && !value?.after && !start && !chosen) return null;
  return (
    <section class="stack unworkable" aria-labelledby="unworkable">
      <h2 id="unworkable">{unworkable.title}</h2>
      <Trouble problem={problem} />
      {groups.length > 0 && (
        <ul class="task-cards">
          {groups.slice(0, isExpanded ? undefined : ROWS).map(([key, tasks]) => {
            const oldest = tasks[0]!;
            return (
              <li key={key}>
                <div>
                  <a href={href(["tasks", oldest.userTaskKey], { view: oldest.assignee ? "all" : "free", process: oldest.processDefinitionId, assignee: oldest.assignee ?? "" })}>
                    <strong>{oldest.name || oldest.elementId}</strong>
                  </a>
                  <p>{reasonOf(oldest)}</p>
                  <p class="hint">
                    {oldest.processName || oldest.processDefinitionId} · {unworkable.count(tasks.length)} · {words.created} <Time at={oldest.creationDate} />
                  </p>
                </div>
                {may("task:update") && (
                  <button type="button" onClick={() => setChosen(tasks)}>
                    {oldest.assignee ? words.handOver : words.assign}
                  </button>
                )}
              </li>
            );
          })}
        </ul>
      )}
      {!isExpanded && groups.length > ROWS && (
        <p class="more">
          <span>{text.common.shown(ROWS, groups.length, false)}</span>
          <button type="button" onClick={() => setExpanded(true)}>
            {text.common.more}
          </button>
        </p>
      )}
      {value?.isPartial && <p class="hint">{unworkable.partial}</p>}
      {value && (value.after || start) && (
        <p class="more">
          <span>{unworkable.checked(value.tasks.length, value.checkedCount)}</span>
          <button type="button" onClick={() => setStart(value.after)}>
            {value.after ? unworkable.next : unworkable.restart}
          </button>
        </p>
      )}
      {chosen && <Reassign tasks={chosen} title={words.reassignTitle(chosen.length)} canUnassign onClose={() => setChosen(undefined)} />}
    </section>
  );
}

/** Without authentication, everyone can work on every task. */
export const UnworkableTasks = () => (session.value.login === "none" ? null : <Report />);
