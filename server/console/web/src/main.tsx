// The frame around all pages: navigation, messages, dialogs, and which page the address means.

import { render } from "preact";
import { useEffect } from "preact/hooks";

import { address, go, href } from "./address";
import { get, isConnected } from "./api";
import { Running } from "./bulk";
import { DropZone } from "./deploy";
import { Finder } from "./finder";
import { hasLetters, opened, toggleLetters, useKeys } from "./keys";
import { late } from "./late";
import { isLive, useData } from "./live";
import { Login, SignedIn, isSignedInTab } from "./login";
import { Incidents } from "./pages/incidents";
import { Instances } from "./pages/instances";
import { Jobs } from "./pages/jobs";
import { Overview } from "./pages/overview";
import { Processes } from "./pages/processes";
import { Act, Choice, Dialog, Empty, Languages, notice } from "./parts";
import { ChangePassword } from "./password";
import { isLoginAsked, lastName, loadSession, logOut, may, session } from "./session";
import { hasOnlyTasks, isTasksOnly, setTasksOnly } from "./tasks-only";
import { loadTexts, text } from "./text";
import { chooseTopic, topic } from "./topic";

const TOPICS_POLL_MS = 15_000;

/** Pages that few people need at first. */
const Audit = late(async () => (await import("./pages/audit")).Audit);
const BatchPage = late(async () => (await import("./pages/batches")).BatchPage);
const Batches = late(async () => (await import("./pages/batches")).Batches);
const Cluster = late(async () => (await import("./pages/cluster")).Cluster);
const ClusterVariables = late(async () => (await import("./pages/cluster-variables")).ClusterVariables);
const CompareVersions = late(async () => (await import("./pages/versions")).CompareVersions);
const DecisionPage = late(async () => (await import("./pages/decision")).DecisionPage);
const Decisions = late(async () => (await import("./pages/decisions")).Decisions);
const Instance = late(async () => (await import("./pages/instance")).Instance);
const Live = late(async () => (await import("./pages/live")).Live);
const Messages = late(async () => (await import("./pages/messages")).Messages);
const Process = late(async () => (await import("./pages/process")).Process);
const Standby = late(async () => (await import("./pages/standby")).Standby);
const Tasks = late(async () => (await import("./pages/tasks")).Tasks);

type PageName = keyof typeof text.pages;
const NAMES = Object.keys(text.pages) as PageName[];
const TASK_PAGES: PageName[] = ["tasks"];

const home = (): PageName => (isTasksOnly() ? "tasks" : "overview");

function Content() {
  const [page = home(), key, part] = address.value.path;
  if (isSignedInTab()) return <SignedIn />;
  if (session.value.isStandby) return <Standby />;
  switch (page) {
    case "overview":
      return <Overview />;
    case "incidents":
      return <Incidents />;
    case "instances":
      return key ? <Instance key={key} of={key} /> : <Instances />;
    case "processes":
      if (key && part === "compare") return <CompareVersions key={key} of={key} />;
      return key ? <Process key={key} of={key} /> : <Processes />;
    case "jobs":
      return <Jobs />;
    case "tasks":
      return <Tasks />;
    case "decisions": {
      // Links from earlier releases have the key in a parameter.
      const decision = key ?? address.value.query.decision;
      return decision ? <DecisionPage key={decision} of={decision} /> : <Decisions />;
    }
    case "messages":
      return <Messages />;
    case "variables":
      return <ClusterVariables />;
    case "batches":
      return key ? <BatchPage key={key} of={key} /> : <Batches />;
    case "live":
      return <Live />;
    case "audit":
      return <Audit />;
    case "cluster":
      return <Cluster />;
    default:
      return <Empty title={text.notFound} />;
  }
}

function Keys() {
  return (
    <Dialog title={text.keys.title} onClose={() => (opened.value = undefined)}>
      <dl class="keys">
        {[...(isTasksOnly() ? [] : text.keys.operator), ...text.keys.list].map(([key, what]) => (
          <div key={key}>
            <dt>
              <kbd>{key}</kbd>
            </dt>
            <dd>{what}</dd>
          </div>
        ))}
      </dl>
      <p class="actions end">
        <button type="button" onClick={toggleLetters}>
          {hasLetters.value ? text.keys.off : text.keys.on}
        </button>
        <button type="button" onClick={() => (opened.value = undefined)}>
          {text.common.close}
        </button>
      </p>
    </Dialog>
  );
}

/** Who is logged in. */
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

/** Chooses the topic, where there is another one than the default. */
function Topic() {
  const load = async () => (may("topic:read") ? (await get<{ topics: { name: string; tenant: string }[] }>("/topics")).topics : []);
  const topics = useData(load, [session.value.name, may("topic:read")], false, TOPICS_POLL_MS).value ?? [];
  const names = new Set([...topics.map(({ name }) => name), topic()]);
  names.delete("");
  const hasTenants = topics.some(({ tenant }) => tenant !== "");
  // Without tenants, no topic means the default one.
  if (!hasTenants && topic() !== "default") names.delete("default");
  if (names.size === 0) return null;
  const options = [...names].map((name): [string, string] => [name, name]);
  options.unshift(["", hasTenants ? text.common.noTopic : "default"]);
  return <Choice label={text.cluster.topic} value={topic()} options={options} onValue={chooseTopic} />;
}

/** Where one can go, and what holds on every page. */
function Bar({ page }: { page: string }) {
  // In narrow windows the names of the pages are a row that moves.
  useEffect(() => {
    document.querySelector(".bar [aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" });
  }, [page]);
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
        {(isTasksOnly() ? TASK_PAGES : NAMES).map((name) => (
          <a key={name} href={href([name])} aria-current={page === name ? "page" : undefined}>
            {text.pages[name]}
          </a>
        ))}
      </nav>
      {!isTasksOnly() && (
        <button type="button" class="find" onClick={() => (opened.value = "finder")}>
          {text.finder.label} <kbd>/</kbd>
        </button>
      )}
      <Topic />
      <Account />
      {session.value.login === "basic" && (
        <button type="button" class="quiet view" onClick={() => (opened.value = "password")}>
          {text.password.change}
        </button>
      )}
      {!hasOnlyTasks() && (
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
    </header>
  );
}

/** A standby has one page, and serves none of the data that the other controls need. */
function StandbyBar() {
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

function Console() {
  useKeys();
  const [page = home(), key] = address.value.path;
  const { isStandby } = session.value;
  const isStranger = isLoginAsked.value && lastName.value === "";
  // A broker that was away may have been started anew with other settings.
  useEffect(() => void (isConnected.value && loadSession()), [isConnected.value]);
  useEffect(() => {
    const name = isStandby ? text.standby.title : (text.pages[page as PageName] ?? text.notFound);
    document.title = `${key ? `${key} · ` : ""}${name} · ${text.product}`;
    scrollTo(0, 0);
  }, [page, key, isStandby]);
  return (
    <>
      <a class="skip" href="#content" onClick={(event) => {
        event.preventDefault();
        document.querySelector<HTMLElement>("main")?.focus();
      }}>
        {text.common.skip}
      </a>
      {!isStranger && (isStandby ? <StandbyBar /> : <Bar page={page} />)}
      <main id="content" tabIndex={-1}>
        <Running />
        {!isConnected.value && <p class="trouble">{text.common.offline}</p>}
        {!isStranger && <Content />}
      </main>
      <div class="notices" role="status">
        {notice.value && (
          <p class="notice">
            {notice.value.text} {notice.value.link && <a href={notice.value.link.href}>{notice.value.link.text}</a>}
          </p>
        )}
      </div>
      {!isStandby && <DropZone />}
      {opened.value === "finder" && <Finder onClose={() => (opened.value = undefined)} />}
      {opened.value === "keys" && <Keys />}
      {opened.value === "password" && <ChangePassword onClose={() => (opened.value = undefined)} />}
      {isLoginAsked.value && <Login />}
    </>
  );
}

await Promise.all([loadTexts(), loadSession()]);
render(<Console />, document.getElementById("console")!);
