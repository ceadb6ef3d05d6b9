// The task list, with the selected task next to it.

import { signal } from "@preact/signals";
import { useEffect, useRef, useState } from "preact/hooks";

import { type Query, address, go, href, refine } from "../shell/address";
import { now } from "../api/clock";
import { type Selection, FilterChoice, ProcessFilter, SelectionBar, useSelection } from "../ui/list";
import { useData } from "../api/live";
import { BusinessId, Choice, Due, Empty, Loaded, More, Take, Time, Typed, tell } from "../ui/parts";
import { ROWS_MAX, limitOf } from "../api/query";
import { Opener } from "../ui/request";
import { SavedFilters } from "../ui/saved-filters";
import { may, session } from "../api/session";
import { DueDate, Reassign } from "../task/change-dialogs";
import { DEFAULT_PRIORITY, JOB_TASKS_MAX, type Task, excludedUsers } from "../task/job-tasks";
import { ORDERS, type Order, type TaskQuery, VIEWS, type View, findTasks, hasAnyAssignee, searchOf } from "../task/search";
import { labelOf, withSummaries } from "../task/summaries";
import { me, setName } from "../task/user";
import { hasOnlyTasks, isTasksOnly } from "../shell/tasks-only";
import { formatted, text } from "../text";
import { TaskDetails } from "./task";

const ROWS = 50;
/** How long a task that was just completed is hidden from the lists of open tasks, which may still contain it. */
const LAG_MS = 10_000;

const done = signal<ReadonlySet<string>>(new Set());

function hide(key: string): void {
  done.value = new Set([...done.value, key]);
  setTimeout(() => (done.value = new Set([...done.value].filter((other) => other !== key))), LAG_MS);
}

/** The reason why the user cannot work on an open task. */
function obstacleOf(task: Task): string | undefined {
  if (task.isSuspended) return text.tasks.suspended;
  return !task.completionDate && excludedUsers(task).includes(me()) ? text.tasks.excluded : undefined;
}

const selectableKey = (task: Task) => (task.job || task.completionDate ? undefined : task.userTaskKey);

function urgency({ dueDate }: Task): "late" | "today" | "later" | "undated" {
  if (!dueDate) return "undated";
  const due = new Date(dueDate);
  if (due.getTime() < now()) return "late";
  return due.toDateString() === new Date(now()).toDateString() ? "today" : "later";
}

function Entry({ task, selection, isChosen, query }: { task: Task; selection?: Selection<Task>; isChosen: boolean; query: Query }) {
  const { tasks } = text;
  const [key, obstacle] = [selectableKey(task), obstacleOf(task)];
  return (
    <li data-row class={selection && "selectable"}>
      {selection && key && (
        <label class="flag">
          <input type="checkbox" aria-label={text.selection.row(labelOf(task))} checked={selection.keys.includes(key)} onChange={() => selection.toggle(key)} />
        </label>
      )}
      <a href={href(["tasks", task.userTaskKey], query)} class={obstacle && "blocked"} aria-current={isChosen ? "true" : undefined}>
        <span class="line">
          <strong>{task.name || task.elementId}</strong>
          {task.businessId && <BusinessId of={task.businessId} />}
        </span>
        {task.summary && <span>{task.summary}</span>}
        {obstacle && <span class="pill">{obstacle}</span>}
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

function Inbox({ selection, ...props }: { selection: Selection<Task>; isGrouped: boolean; chosen?: string; query: Query }) {
  const [isSelecting, setSelecting] = useState(false);
  const canSelect = may("task:update") && selection.rows.some(selectableKey);
  const groups = [...Map.groupBy(selection.rows, (task) => (props.isGrouped ? urgency(task) : "undated"))];
  const change = { tasks: selection.rows.filter((task) => selection.keys.includes(task.userTaskKey)), onChanged: selection.clear };
  const { tasks: words } = text;
  const toggle = () => {
    selection.clear();
    setSelecting(!isSelecting);
  };
  return (
    <>
      {canSelect && (
        <div class="actions task-selection">
          {isSelecting && (
            <label class="flag">
              {selection.head} {text.selection.all}
            </label>
          )}
          <button type="button" class="quiet" onClick={toggle}>
            {isSelecting ? words.endSelection : words.startSelection}
          </button>
        </div>
      )}
      <div class="inbox">
        {groups.map(([urgency, tasks]) => (
          <section key={urgency}>
            {(groups.length > 1 || urgency !== "undated") && <h2>{words.urgency[urgency]}</h2>}
            <ul>
              {tasks.map((task) => (
                <Entry
                  key={task.userTaskKey}
                  task={task}
                  selection={canSelect && isSelecting ? selection : undefined}
                  isChosen={task.userTaskKey === props.chosen}
                  query={props.query}
                />
              ))}
            </ul>
          </section>
        ))}
      </div>
      <SelectionBar of={selection}>
        <Opener name={words.handOver}>{(onClose) => <Reassign {...change} title={words.reassignTitle(change.tasks.length)} canUnassign onClose={onClose} />}</Opener>
        <Opener name={words.setDue}>{(onClose) => <DueDate {...change} title={words.setDue} onClose={onClose} />}</Opener>
      </SelectionBar>
    </>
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
  return <FilterChoice label={text.columns.process} name="process" options={options} />;
}

/** In a narrow window, only the search is visible at first. */
function Filters({ asked, orders, listed, hasMore }: { asked: TaskQuery; orders: Order[]; listed: Task[]; hasMore: boolean }) {
  const [isOpen, setOpen] = useState(false);
  const assignees = useRef(new Set<string>()).current;
  listed.forEach(({ assignee }) => assignee && assignees.size < ROWS_MAX && assignees.add(assignee));
  // A task names a group by its ID or by its name, so the user's own groups are offered only if unlisted tasks may have them.
  const groups = useRef(new Set<string>()).current;
  const offered = [asked.group, ...listed.flatMap((task) => task.candidateGroups), ...(hasMore ? asked.groups : [])];
  offered.forEach((group) => group && groups.size < ROWS_MAX && groups.add(group));
  const count = [asked.process, asked.group, asked.assignee].filter(Boolean).length;
  const { tasks } = text;
  return (
    <div class="filters task-filters">
      <Typed label={tasks.search} hint={tasks.searchHint} value={address.value.query.search ?? ""} onValue={(search) => refine({ search })} />
      <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        {tasks.filters} {count > 0 && <span class="pill active">{formatted(count)}</span>}
      </button>
      <div class={isOpen ? "is-open" : undefined}>
        {may("process:read") ? <ProcessFilter /> : <ProcessOfTasks tasks={listed} process={asked.process} />}
        {groups.size > 0 && <FilterChoice label={tasks.group} name="group" options={[...groups].sort().map((it) => [it, it])} />}
        <Typed
          label={tasks.assignee}
          hint={tasks.assigneeHint}
          value={asked.assignee}
          suggestions={[...assignees].sort()}
          onValue={(assignee) => refine({ assignee, view: hasAnyAssignee(asked.view) ? asked.view : "all" })}
        />
        <Choice label={tasks.sort} value={asked.order} options={orders.map((order) => [order, tasks.orders[order]])} onValue={(sort) => refine({ sort })} />
      </div>
      <Name />
    </div>
  );
}

async function load(asked: TaskQuery, views: View[]) {
  const found = await findTasks(asked, views.filter((view) => view !== "completed"));
  const { items, isComplete } = await withSummaries(found.items);
  return { ...found, items, asked, lacksSummaries: !isComplete };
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
    assignee: hasAnyAssignee(view) ? (query.assignee?.trim() ?? "") : "",
    text: query.search?.trim() ?? "",
    user: me(),
    groups: session.value.groups,
    limit: limitOf(query.rows, ROWS),
  };
  const data = useData(() => load(asked, views), [asked]);
  const items = data.value?.items.filter((item) => item.completionDate || !done.value.has(item.userTaskKey)) ?? [];
  const selection = useSelection(items, selectableKey);
  // In a narrow window, the views are in a row that scrolls.
  useEffect(() => void document.querySelector(".task-views [aria-pressed=true]")?.scrollIntoView({ block: "nearest", inline: "center" }), [view]);
  const { tasks } = text;
  const openNext = (items: Task[], key: string) => {
    const at = items.findIndex((item) => item.userTaskKey === key);
    const following = items.filter((item) => item.userTaskKey !== key && !item.completionDate && !obstacleOf(item) && !done.value.has(item.userTaskKey));
    const next = following.find((item) => items.indexOf(item) > at) ?? following.at(-1);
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
          <div class="switch task-views" role="group" aria-label={tasks.whose}>
            {views.map((name) => {
              const count = data.value?.counts.get(name);
              return (
                <button type="button" key={name} aria-pressed={name === view} onClick={() => refine({ view: name, rows: "", assignee: hasAnyAssignee(name) ? asked.assignee : "" })}>
                  {tasks.views[name]} {count !== undefined && <span class="count">{formatted(count)}</span>}
                </button>
              );
            })}
          </div>
          <Filters asked={asked} orders={orders} listed={data.value?.items ?? []} hasMore={data.value !== undefined && data.value.page.totalItems > data.value.items.length} />
          <SavedFilters page="tasks" />
        </div>
      )}
      {data.value?.hasMoreJobs && <p class="hint">{tasks.moreJobs(JOB_TASKS_MAX)}</p>}
      {data.value?.lacksJobs && <p class="warning">{tasks.jobsFailed}</p>}
      {data.value?.lacksSummaries && <p class="hint">{tasks.summariesFailed}</p>}
      <Loaded data={data}>
        {({ items: all, page, counts, asked: loaded }) => {
          const other = [...counts].find(([other, count]) => other !== view && count > 0);
          if (selection.rows.length === 0 && !chosen) {
            const isFiltered = asked.text !== "" || asked.process !== "" || asked.group !== "" || asked.assignee !== "";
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
                <Inbox selection={selection} isGrouped={loaded.order === "due"} chosen={chosen} query={query} />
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
