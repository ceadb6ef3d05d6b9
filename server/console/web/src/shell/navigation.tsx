// The navigation, which is grouped by role, and the controls that apply to every page.

import { useEffect, useState } from "preact/hooks";

import { go, href } from "./address";
import { get } from "../api";
import { opened } from "./keys";
import { isLive, useData } from "../api/live";
import { Act, Choice, Languages } from "../ui/parts";
import { type Permission, logOut, may, mayForAll, session } from "../api/session";
import { hasOnlyTasks, isTasksOnly, setTasksOnly } from "./tasks-only";
import { text } from "../text";
import { chooseTopic, topic } from "../api/topic";

const TOPICS_POLL_MS = 15_000;

export type PageName = keyof typeof text.pages;
type Section = keyof typeof text.sections;

/** The pages of each section, with the permission without which a page would be empty. */
const SECTIONS: Record<Section, Partial<Record<PageName, Permission>>> = {
  work: { tasks: "task:read", start: "form:start", requests: "form:start" },
  operations: {
    overview: "process:read",
    incidents: "process:read",
    instances: "process:read",
    jobs: "process:read",
    policies: "process:read",
    messages: "process:read",
    decisions: "decision:read",
    batches: "process:read",
  },
  processes: { processes: "process:read" },
  development: { tools: "process:start", variables: "process:read", live: "process:read" },
  administration: { cluster: "system:read", access: "system:read", sinks: "system:read", backups: "system:read", audit: "system:read" },
};

/** These pages need their permission for all processes. */
const UNLIMITED: PageName[] = ["batches", "policies", "variables", "live"];

const pagesOf = (section: Section) =>
  (Object.keys(SECTIONS[section]) as PageName[]).filter((page) => (UNLIMITED.includes(page) ? mayForAll : may)(SECTIONS[section][page]!));
const sections = () => (Object.keys(SECTIONS) as Section[]).filter((section) => pagesOf(section).length > 0);

/** The page that opens first. */
export function home(): PageName {
  const pages = sections().flatMap(pagesOf);
  if (isTasksOnly()) return pagesOf("work")[0] ?? "tasks";
  return pages.includes("overview") ? "overview" : (pages.find((page) => !(page in SECTIONS.work)) ?? pages[0] ?? "cluster");
}

function PageLinks({ section, page }: { section: Section; page: string }) {
  return (
    <div class="pages">
      {pagesOf(section).map((name) => (
        <a key={name} href={href([name])} aria-current={page === name ? "page" : undefined}>
          {text.pages[name]}
        </a>
      ))}
    </div>
  );
}

/** Only the current section shows its pages. */
function Links({ page }: { page: string }) {
  // In a narrow window, the links are in rows that scroll.
  useEffect(() => {
    document.querySelectorAll(".bar [aria-current]").forEach((link) => link.scrollIntoView({ block: "nearest", inline: "center" }));
  }, [page]);
  if (isTasksOnly()) return <PageLinks section="work" page={page} />;
  const current = sections().find((section) => page in SECTIONS[section]);
  const pages = current && Object.keys(SECTIONS[current]).length > 1 && <PageLinks section={current} page={page} />;
  return (
    <>
      <div class="sections">
        {sections().map((section) => (
          <div key={section}>
            <a href={href([pagesOf(section)[0]!])} aria-current={section !== current ? undefined : pages ? "true" : "page"}>
              {text.sections[section]}
            </a>
            {section === current && pages}
          </div>
        ))}
      </div>
      {/* The style shows either this copy, as a second row, or the one in the sidebar. */}
      {pages}
    </>
  );
}

function Account() {
  if (session.value.name === null) return null;
  return (
    <div class="account">
      <span title={session.value.name}>{session.value.name}</span>
      <Act kind="quiet" do={logOut}>
        {text.login.leave}
      </Act>
    </div>
  );
}

/** Selects the topic, if there are others than the default one. */
function Topic() {
  const load = async () => (may("topic:read") ? (await get("/topics")).topics : []);
  const topics = useData(load, [session.value.name, may("topic:read")], false, TOPICS_POLL_MS).value ?? [];
  const names = new Set([...topics.map(({ name }) => name), ...(session.value.topics ?? []), topic()]);
  names.delete("");
  const hasTenants = session.value.topics !== undefined || topics.some(({ tenant }) => tenant !== "");
  // Without tenants, no topic means the default one.
  if (!hasTenants && topic() !== "default") names.delete("default");
  if (names.size === 0) return null;
  const options = [...names].map((name): [string, string] => [name, name]);
  if (session.value.topics?.length !== 1) options.unshift(["", hasTenants ? text.common.noTopic : "default"]);
  return <Choice label={text.cluster.topic} value={topic()} options={options} onValue={chooseTopic} />;
}

export function Bar({ page }: { page: string }) {
  // Only narrow windows hide the controls behind a button.
  const [isMenuOpen, setMenuOpen] = useState(false);
  const switchView = () => {
    setTasksOnly(!isTasksOnly());
    go([home()]);
  };
  return (
    <header class={isTasksOnly() ? "bar tasks-only" : "bar"}>
      <a class="product" href={href([])}>
        {text.product}
      </a>
      <nav aria-label={text.product}>
        <Links page={page} />
      </nav>
      {!isTasksOnly() && (
        <button type="button" class="find" onClick={() => (opened.value = "finder")}>
          {text.finder.label} <kbd>/</kbd>
        </button>
      )}
      <button type="button" class="menu" aria-expanded={isMenuOpen} onClick={() => setMenuOpen(!isMenuOpen)}>
        {text.common.menu}
      </button>
      <div class={isMenuOpen ? "controls is-open" : "controls"}>
        <Topic />
        <Account />
        {session.value.login === "basic" && (
          <button type="button" class="quiet view" onClick={() => (opened.value = "password")}>
            {text.password.change}
          </button>
        )}
        {!hasOnlyTasks() && may("task:read") && (
          <button type="button" class="quiet view" onClick={switchView}>
            {isTasksOnly() ? text.tasks.fullConsole : text.tasks.tasksOnly}
          </button>
        )}
        <div class="tools">
          <button type="button" class="quiet live" aria-pressed={isLive.value} onClick={() => (isLive.value = !isLive.value)}>
            {isLive.value ? text.common.live : text.common.paused}
          </button>
          <Languages />
          <button type="button" class="quiet" aria-label={text.keys.title} onClick={() => (opened.value = "keys")}>
            ?
          </button>
        </div>
      </div>
    </header>
  );
}

/** A standby has one page, and serves none of the data that the other controls need. */
export function StandbyBar() {
  return (
    <header class="bar tasks-only">
      <a class="product" href={href([])}>
        {text.product}
      </a>
      <Account />
      <div class="tools">
        <Languages />
      </div>
    </header>
  );
}
