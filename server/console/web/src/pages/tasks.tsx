// What people have to do, the most urgent first, and one task to work on beside it.

import { signal } from "@preact/signals";

import { address, go, href, refine } from "../address";
import { type Filter, type Page, type Search, type UserTask, type Variable, search, searchAll } from "../api";
import { useData } from "../live";
import { Due, Empty, Loaded, More, Take, Typed, tell } from "../parts";
import { may, session } from "../session";
import { formatted, text } from "../text";
import { variableOf } from "./instances";
import { Task } from "./task";

const ROWS = 50;
const ROWS_MAX = 1_000;
/** Variables that are looked at for what tells tasks apart, and how many of each are shown. */
const VARIABLES_MAX = 2_000;
const MARKS = 3;
const STORED = "tidemill-name";
/** How long a task that was completed here is left out of lists which still have it. */
const LAG_MS = 10_000;

const typedName = signal(localStorage.getItem(STORED) ?? "");
/** The name under which one works: of the login, or the one that was typed where there are none. */
export const me = () => session.value.name ?? typedName.value;

const done = signal<ReadonlySet<string>>(new Set());

function finish(key: string): void {
  done.value = new Set([...done.value, key]);
  setTimeout(() => (done.value = new Set([...done.value].filter((other) => other !== key))), LAG_MS);
}

/** Those that wait for who looks: his own, and those that are offered to him; then his own alone, those of nobody, all. */
const VIEWS = {
  todo: (): Filter => {
    const free = { assignee: { $exists: false } };
    const offered: Filter[] = [{ assignee: me() }, { ...free, candidateUser: me() }];
    if (session.value.groups.length > 0) offered.push({ ...free, candidateGroup: { $in: session.value.groups } });
    return { $or: offered };
  },
  mine: (): Filter => ({ assignee: me() }),
  free: (): Filter => ({ assignee: { $exists: false } }),
  all: (): Filter => ({}),
};
type View = keyof typeof VIEWS;

function asked(view: View, wanted: string): Search {
  const variable = variableOf(wanted);
  const filter: Filter = { state: "CREATED", ...VIEWS[view]() };
  if (variable) filter.processInstanceVariables = [variable];
  else if (wanted) filter.name = { $like: `*${wanted.replace(/[*?\\]/g, "\\$&")}*` };
  return { filter, sort: [{ field: "priority", order: "DESC" }, { field: "creationDate", order: "ASC" }] };
}

/** Those with a date come first, the most urgent one at the top. */
async function find({ filter, sort = [] }: Search, limit: number): Promise<Page<UserTask>> {
  const part = (hasDate: boolean, limit: number) =>
    search<UserTask>("user-tasks", {
      filter: { ...filter, dueDate: { $exists: hasDate } },
      sort: hasDate ? [{ field: "dueDate", order: "ASC" }, ...sort] : sort,
      limit: Math.max(limit, 1),
    });
  const dated = await part(true, limit);
  const others = await part(false, limit - dated.items.length);
  return {
    items: [...dated.items, ...others.items].slice(0, limit),
    page: {
      ...dated.page,
      totalItems: dated.page.totalItems + others.page.totalItems,
      hasMoreTotalItems: dated.page.hasMoreTotalItems || others.page.hasMoreTotalItems,
      endCursor: null,
    },
  };
}

/** What tells tasks of one kind apart: some short values of the process, by its instance. */
async function marksOf(tasks: UserTask[]): Promise<Map<string, string>> {
  const instances = [...new Set(tasks.map((task) => task.processInstanceKey))];
  if (instances.length === 0) return new Map();
  const filter = { processInstanceKey: { $in: instances }, scopeKey: { $in: instances } };
  const { items } = await searchAll<Variable>("variables", { filter, sort: [{ field: "name", order: "ASC" }] }, VARIABLES_MAX);
  const isShort = ({ value }: Variable) => value.length < 40 && /^("(?!\d{4}-\d\d-\d\d)[^"\\]+"|-?[\d.]+)$/.test(value);
  const grouped = Map.groupBy(items.filter(isShort), (variable) => variable.processInstanceKey);
  const shown = (variables: Variable[]) => {
    const texts = variables.slice(0, MARKS).map(({ value }) => JSON.parse(value) as string | number);
    return texts.map((value) => (typeof value === "number" ? formatted(value) : value)).join(" · ");
  };
  return new Map([...grouped].map(([instance, variables]) => [instance, shown(variables)]));
}

async function load(asked: Search, limit: number) {
  const { items, page } = await find(asked, limit);
  return { items, page, marks: await marksOf(items) };
}

/** How soon it has to be done. */
function urgency({ dueDate }: UserTask): "late" | "today" | "later" | "undated" {
  if (!dueDate) return "undated";
  const due = new Date(dueDate);
  if (due.getTime() < Date.now()) return "late";
  return due.toDateString() === new Date().toDateString() ? "today" : "later";
}

function Inbox({ items, marks, chosen, query }: {
  items: UserTask[];
  marks: Map<string, string>;
  chosen?: string;
  query: Record<string, string>;
}) {
  const groups = [...Map.groupBy(items, urgency)];
  return (
    <div class="inbox">
      {groups.map(([urgency, tasks]) => (
        <section key={urgency}>
          {(groups.length > 1 || urgency !== "undated") && <h2>{text.tasks.urgency[urgency]}</h2>}
          <ul>
            {tasks.map((task) => (
              <li key={task.userTaskKey} data-row>
                <a
                  href={href(["tasks", task.userTaskKey], query)}
                  aria-current={task.userTaskKey === chosen ? "true" : undefined}
                >
                  <strong>{task.name || task.elementId}</strong>
                  {marks.has(task.processInstanceKey) && <span>{marks.get(task.processInstanceKey)}</span>}
                  <span class="about">
                    <span>
                      {task.processName || task.processDefinitionId}
                      {task.assignee && ` · ${task.assignee === me() ? text.tasks.yours : task.assignee}`}
                    </span>
                    <Due at={task.dueDate} />
                  </span>
                </a>
              </li>
            ))}
          </ul>
        </section>
      ))}
    </div>
  );
}

/** Without logins the broker knows nobody: whoever works on tasks says his name himself. */
function Name() {
  if (session.value.login !== "none") return null;
  const change = (name: string) => {
    typedName.value = name.trim();
    localStorage.setItem(STORED, typedName.value);
  };
  return <Typed label={text.tasks.yourName} value={typedName.value} onValue={change} />;
}

export function Tasks() {
  const { path, query } = address.value;
  const chosen = path[1];
  const isWorker = me() !== "" && may("process:work");
  const views = (Object.keys(VIEWS) as View[]).filter((view) => isWorker || !["todo", "mine"].includes(view));
  const view = views.find((view) => view === query.view) ?? (isWorker ? "todo" : "all");
  const wanted = query.search ?? "";
  const limit = Math.min(Number(query.rows) || ROWS, ROWS_MAX);
  const wish = asked(view, wanted);
  const data = useData(() => load(wish, limit), [wish, limit]);
  const counts = useData(async () => {
    const totals = views.map(async (view) => [view, (await search<UserTask>("user-tasks", { ...asked(view, ""), limit: 1 })).page.totalItems] as const);
    return Object.fromEntries(await Promise.all(totals)) as Record<View, number>;
  }, [me()]);
  const next = (items: UserTask[], key: string) => {
    const at = items.findIndex((item) => item.userTaskKey === key);
    const following = items.filter((item) => item.userTaskKey !== key && !done.value.has(item.userTaskKey));
    const next = following[Math.min(Math.max(at, 0), following.length - 1)];
    finish(key);
    tell(next ? text.tasks.completedNext(next.name || next.elementId) : text.tasks.completed);
    go(next ? ["tasks", next.userTaskKey] : ["tasks"], query);
  };
  return (
    <>
      <header class="head">
        <h1>{text.pages.tasks}</h1>
        <Take what="user-tasks" search={wish} />
      </header>
      {!data.problem?.lacksHistory && (
        <div class="filters">
          <div class="switch" role="group" aria-label={text.tasks.whose}>
            {views.map((name) => (
              <button type="button" key={name} aria-pressed={name === view} onClick={() => refine({ view: name, rows: "" })}>
                {text.tasks.views[name]} {counts.value && <span class="count">{formatted(counts.value[name])}</span>}
              </button>
            ))}
          </div>
          <Typed label={text.tasks.search} hint={text.tasks.searchHint} value={wanted} onValue={(search) => refine({ search })} />
          <Name />
        </div>
      )}
      <Loaded data={data}>
        {({ items: all, page, marks }) => {
          const items = all.filter((item) => !done.value.has(item.userTaskKey));
          const others = counts.value && views.find((other) => other !== view && counts.value![other] > 0);
          if (items.length === 0 && !chosen) {
            return (
              <>
                <Empty title={wanted ? text.tasks.noneFound : text.tasks.empty} hint={others ? undefined : text.tasks.emptyHint} />
                {others && (
                  <p class="centre">
                    <a href={href(["tasks"], { view: others })}>
                      {text.tasks.others(counts.value![others], text.tasks.views[others])}
                    </a>
                  </p>
                )}
              </>
            );
          }
          return (
            <div class={chosen ? "desk is-open" : "desk"}>
              <div>
                <Inbox items={items} marks={marks} chosen={chosen} query={query} />
                <More shown={items.length} page={page} onMore={() => refine({ rows: String(limit + 200) })} />
              </div>
              {chosen ? (
                <div>
                  <a class="back" href={href(["tasks"], query)}>
                    {text.tasks.back}
                  </a>
                  <Task key={chosen} of={chosen} onDone={() => next(all, chosen)} />
                </div>
              ) : (
                <p class="hint centre">{text.tasks.select}</p>
              )}
            </div>
          );
        }}
      </Loaded>
    </>
  );
}
