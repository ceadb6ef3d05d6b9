// The task list, with the selected task next to it.

import { signal } from "@preact/signals";
import { useRef } from "preact/hooks";

import { type Query, address, go, href, refine } from "../address";
import { type Variable, searchAll } from "../api";
import { now } from "../clock";
import { ProcessFilter } from "../list";
import { useData } from "../live";
import { Choice, Due, Empty, Loaded, More, Take, Time, Typed, tell } from "../parts";
import { limitOf, sortOf } from "../query";
import { SavedFilters } from "../saved-filters";
import { may, session } from "../session";
import { DEFAULT_PRIORITY, JOB_TASKS_MAX, type Task } from "../task/job-tasks";
import { ORDERS, type Order, type TaskQuery, VIEWS, type View, findTasks, searchOf } from "../task/search";
import { me, setName } from "../task/user";
import { hasOnlyTasks, isTasksOnly } from "../tasks-only";
import { formatted, text } from "../text";
import { TaskDetails } from "./task";

const ROWS = 50;
/** The number of variables that are loaded for the summaries of all rows, and the number of values in one summary. */
const VARIABLES_MAX = 2_000;
const SUMMARY_VALUES = 3;
/** How long a task that was just completed is hidden from the lists of open tasks, which may still contain it. */
const LAG_MS = 10_000;

const done = signal<ReadonlySet<string>>(new Set());

function hide(key: string): void {
  done.value = new Set([...done.value, key]);
  setTimeout(() => (done.value = new Set([...done.value].filter((other) => other !== key))), LAG_MS);
}

/** A few short values of each instance, which help to tell tasks with the same name apart. */
async function summariesOf(tasks: Task[]): Promise<Map<string, string>> {
  const businessIds = new Map(tasks.map((task) => [task.processInstanceKey, task.businessId]));
  if (businessIds.size === 0 || !may("process:read")) return new Map();
  const instances = { $in: [...businessIds.keys()] };
  const filter = { processInstanceKey: instances, scopeKey: instances };
  const { items } = await searchAll<Variable>("variables", { filter, sort: sortOf("name") }, VARIABLES_MAX);
  const isShort = ({ value }: Variable) => value.length < 40 && /^("(?!\d{4}-\d\d-\d\d|\*\*\*")[^"\\]+"|-?[\d.]+)$/.test(value);
  const byInstance = Map.groupBy(items.filter(isShort), (variable) => variable.processInstanceKey);
  return new Map(
    [...byInstance].map(([instance, variables]) => {
      // Numbers are shown as they are stored, since they may be invoice or account numbers.
      const values = variables.map(({ value }) => value.replaceAll('"', "")).filter((value) => value !== businessIds.get(instance));
      return [instance, values.slice(0, SUMMARY_VALUES).join(" · ")];
    }),
  );
}

function urgency({ dueDate }: Task): "late" | "today" | "later" | "undated" {
  if (!dueDate) return "undated";
  const due = new Date(dueDate);
  if (due.getTime() < now()) return "late";
  return due.toDateString() === new Date(now()).toDateString() ? "today" : "later";
}

function Entry({ task, summary, isChosen, query }: { task: Task; summary?: string; isChosen: boolean; query: Query }) {
  const { tasks } = text;
  return (
    <li data-row>
      <a href={href(["tasks", task.userTaskKey], query)} aria-current={isChosen ? "true" : undefined}>
        <span class="line">
          <strong>{task.name || task.elementId}</strong>
          {task.businessId && (
            <span class="business-id" title={text.columns.businessId}>
              {task.businessId}
            </span>
          )}
        </span>
        {summary && <span>{summary}</span>}
        {tasks.transitions[task.state] && <span class="about">{tasks.transitions[task.state]}</span>}
        <span class="about">
          {task.processName || task.processDefinitionId}
          {task.priority !== DEFAULT_PRIORITY && ` · ${tasks.priority(task.priority)}`}
          {task.assignee && ` · ${task.assignee === me() && !task.completionDate ? tasks.yours : task.assignee}`}
        </span>
        <span class="line about">
          <span>
            {tasks.created} <Time at={task.creationDate} />
          </span>
          {task.completionDate ? (
            <span>
              {tasks.doneBy("")} <Time at={task.completionDate} />
            </span>
          ) : (
            <Due at={task.dueDate} />
          )}
        </span>
      </a>
    </li>
  );
}

function Inbox(props: { items: Task[]; summaries: Map<string, string>; isGrouped: boolean; chosen?: string; query: Query }) {
  const groups = [...Map.groupBy(props.items, (task) => (props.isGrouped ? urgency(task) : "undated"))];
  return (
    <div class="inbox">
      {groups.map(([urgency, tasks]) => (
        <section key={urgency}>
          {(groups.length > 1 || urgency !== "undated") && <h2>{text.tasks.urgency[urgency]}</h2>}
          <ul>
            {tasks.map((task) => (
              <Entry
                key={task.userTaskKey}
                task={task}
                summary={props.summaries.get(task.processInstanceKey)}
                isChosen={task.userTaskKey === props.chosen}
                query={props.query}
              />
            ))}
          </ul>
        </section>
      ))}
    </div>
  );
}

/** Without authentication, users enter their own name. */
function Name() {
  if (session.value.login !== "none") return null;
  return <Typed label={text.tasks.yourName} value={me()} onValue={setName} />;
}

/** Without `process:read`, the processes are known only from the tasks that have been listed. */
function ProcessOfTasks({ tasks, process }: { tasks: Task[]; process: string }) {
  const names = useRef(new Map<string, string>()).current;
  if (process && !names.has(process)) names.set(process, process);
  tasks.forEach((task) => names.set(task.processDefinitionId, task.processName || task.processDefinitionId));
  const options = [...names].sort(([, one], [, other]) => one.localeCompare(other));
  return <Choice label={text.columns.process} value={process} options={[["", text.common.all], ...options]} onValue={(process) => refine({ process })} />;
}

async function load(asked: TaskQuery, views: View[]) {
  const found = await findTasks(asked, views.filter((view) => view !== "completed"));
  return { ...found, asked, summaries: await summariesOf(found.items) };
}

export function Tasks() {
  const { path, query } = address.value;
  const chosen = path[1];
  const isWorker = me() !== "" && may("task:complete");
  const views = VIEWS.filter((view) => isWorker || !["todo", "mine"].includes(view));
  const view = views.find((view) => view === query.view) ?? (isWorker ? "todo" : "all");
  const [fallback, excluded]: [Order, Order] = view === "completed" ? ["completed", "due"] : ["due", "completed"];
  const orders = (Object.keys(ORDERS) as Order[]).filter((order) => order !== excluded);
  const asked: TaskQuery = {
    view,
    order: orders.find((order) => order === query.sort) ?? fallback,
    process: query.process ?? "",
    group: query.group ?? "",
    text: query.search?.trim() ?? "",
    user: me(),
    groups: session.value.groups,
    limit: limitOf(query.rows, ROWS),
  };
  const data = useData(() => load(asked, views), [asked]);
  const { tasks } = text;
  const openNext = (items: Task[], key: string) => {
    const at = items.findIndex((item) => item.userTaskKey === key);
    const following = items.filter((item) => item.userTaskKey !== key && !item.completionDate && !done.value.has(item.userTaskKey));
    const next = following[Math.min(Math.max(at, 0), following.length - 1)];
    hide(key);
    tell(next ? tasks.completedNext(next.name || next.elementId) : tasks.completed);
    go(next ? ["tasks", next.userTaskKey] : ["tasks"], query);
  };
  return (
    <>
      <header class={chosen ? "head beside-task" : "head"}>
        <h1>{text.pages.tasks}</h1>
        {!isTasksOnly() && <Take what="user-tasks" search={searchOf(asked)} />}
      </header>
      {!data.problem?.lacksHistory && (
        <div class={chosen ? "stack beside-task" : "stack"}>
          <div class="switch" role="group" aria-label={tasks.whose}>
            {views.map((name) => {
              const count = data.value?.counts.get(name);
              return (
                <button type="button" key={name} aria-pressed={name === view} onClick={() => refine({ view: name, rows: "" })}>
                  {tasks.views[name]} {count !== undefined && <span class="count">{formatted(count)}</span>}
                </button>
              );
            })}
          </div>
          <div class="filters">
            <Typed label={tasks.search} hint={tasks.searchHint} value={query.search ?? ""} onValue={(search) => refine({ search })} />
            {may("process:read") ? <ProcessFilter /> : <ProcessOfTasks tasks={data.value?.items ?? []} process={asked.process} />}
            {asked.groups.length > 1 && (
              <Choice
                label={tasks.group}
                value={asked.group}
                options={[["", text.common.all], ...asked.groups.map((group): [string, string] => [group, group])]}
                onValue={(group) => refine({ group })}
              />
            )}
            <Choice
              label={tasks.sort}
              value={asked.order}
              options={orders.map((order) => [order, tasks.orders[order]])}
              onValue={(sort) => refine({ sort })}
            />
            <Name />
          </div>
          <SavedFilters page="tasks" />
        </div>
      )}
      {data.value?.hasMoreJobs && <p class="hint">{tasks.moreJobs(JOB_TASKS_MAX)}</p>}
      {data.value?.lacksJobs && <p class="warning">{tasks.jobsFailed}</p>}
      <Loaded data={data}>
        {({ items: all, page, summaries, counts, asked: loaded }) => {
          const items = all.filter((item) => item.completionDate || !done.value.has(item.userTaskKey));
          const other = [...counts].find(([other, count]) => other !== view && count > 0);
          if (items.length === 0 && !chosen) {
            const isFiltered = asked.text !== "" || asked.process !== "" || asked.group !== "";
            return (
              <>
                <Empty title={isFiltered ? tasks.noneFound : tasks.empty} hint={other || isFiltered ? undefined : tasks.emptyHint} />
                {other && (
                  <p class="centre">
                    <a href={href(["tasks"], { view: other[0], process: asked.process, group: asked.group })}>{tasks.others(other[1], tasks.views[other[0]])}</a>
                  </p>
                )}
              </>
            );
          }
          return (
            <div class={chosen ? "desk is-open" : "desk"}>
              <div>
                <Inbox items={items} summaries={summaries} isGrouped={loaded.order === "due"} chosen={chosen} query={query} />
                <More shown={items.length} page={{ ...page, totalItems: page.totalItems - (all.length - items.length) }} />
              </div>
              {chosen ? (
                <div>
                  <a class="back" href={href(["tasks"], query)}>
                    {tasks.back}
                  </a>
                  <TaskDetails key={chosen} of={chosen} onDone={() => openNext(all, chosen)} onPassedOn={() => hasOnlyTasks() && go(["tasks"], query)} />
                </div>
              ) : (
                <p class="hint centre">{tasks.select}</p>
              )}
            </div>
          );
        }}
      </Loaded>
    </>
  );
}
