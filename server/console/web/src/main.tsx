// The frame around all pages: notices, global dialogs, and the routing of URLs to pages.

import { type ComponentType, render } from "preact";
import { useEffect } from "preact/hooks";

import { address } from "./shell/address";
import { isConnected } from "./api";
import { Running } from "./batch/bulk";
import { loadClock } from "./api/clock";
import { DropZone } from "./process/deploy";
import { ErrorBoundary } from "./shell/error-boundary";
import { Finder } from "./shell/finder";
import { hasLetters, opened, toggleLetters, useKeys } from "./shell/keys";
import { late } from "./ui/late";
import { useData } from "./api/live";
import { Login, SignedIn, isSignedInTab } from "./shell/login";
import { Bar, type PageName, StandbyBar, home } from "./shell/navigation";
import { Incidents } from "./pages/incidents";
import { Overview } from "./pages/overview";
import { Processes } from "./pages/processes";
import { CloseButton, Dialog, Empty, Notices } from "./ui/parts";
import { ChangePassword } from "./shell/password";
import { isLoginAsked, lastName, loadSession, session } from "./api/session";
import { isTasksOnly } from "./shell/tasks-only";
import { loadTexts, text } from "./text";

/** Pages that few people need at first. */
const BatchPage = late(async () => (await import("./pages/batches")).BatchPage);
const Batches = late(async () => (await import("./pages/batches")).Batches);
const CompareVersions = late(async () => (await import("./pages/versions")).CompareVersions);
const DecisionPage = late(async () => (await import("./pages/decision")).DecisionPage);
const Decisions = late(async () => (await import("./pages/decisions")).Decisions);
const Instance = late(async () => (await import("./pages/instance")).Instance);
const Instances = late(async () => (await import("./pages/instances")).Instances);
const Process = late(async () => (await import("./pages/process")).Process);
const SinkPage = late(async () => (await import("./pages/sinks")).SinkPage);
const Sinks = late(async () => (await import("./pages/sinks")).Sinks);
const Standby = late(async () => (await import("./pages/standby")).Standby);
const StartForm = late(async () => (await import("./pages/start-forms")).StartForm);
const StartForms = late(async () => (await import("./pages/start-forms")).StartForms);

/** The pages that have no key in their address. */
const PLAIN_PAGES = new Map<string, ComponentType>([
  ["overview", Overview],
  ["incidents", Incidents],
  ["jobs", late(async () => (await import("./pages/jobs")).Jobs)],
  ["policies", late(async () => (await import("./pages/job-policies")).JobPolicies)],
  ["tasks", late(async () => (await import("./pages/tasks")).Tasks)],
  ["requests", late(async () => (await import("./pages/requests")).Requests)],
  ["messages", late(async () => (await import("./pages/messages")).Messages)],
  ["variables", late(async () => (await import("./pages/cluster-variables")).ClusterVariables)],
  ["live", late(async () => (await import("./pages/live")).Live)],
  ["audit", late(async () => (await import("./pages/audit")).Audit)],
  ["cluster", late(async () => (await import("./pages/cluster")).Cluster)],
  ["tools", late(async () => (await import("./pages/tools")).Tools)],
  ["access", late(async () => (await import("./pages/access")).Access)],
  ["backups", late(async () => (await import("./pages/backups")).Backups)],
]);

function Content() {
  const [page = home(), key, part] = address.value.path;
  if (isSignedInTab()) return <SignedIn />;
  if (session.value.isStandby) return <Standby />;
  const Page = PLAIN_PAGES.get(page);
  if (Page) return <Page />;
  switch (page) {
    case "instances":
      return key ? <Instance key={key} of={key} /> : <Instances />;
    case "processes":
      if (key && part === "compare") return <CompareVersions key={key} of={key} />;
      return key ? <Process key={key} of={key} /> : <Processes />;
    case "start":
      return key ? <StartForm key={key} of={key} /> : <StartForms />;
    case "decisions": {
      // Links from earlier releases have the key in a parameter.
      const decision = key ?? address.value.query.decision;
      return decision ? <DecisionPage key={decision} of={decision} /> : <Decisions />;
    }
    case "batches":
      return key ? <BatchPage key={key} of={key} /> : <Batches />;
    case "sinks":
      return key ? <SinkPage key={key} of={key} /> : <Sinks />;
    default:
      return <Empty title={text.notFound} />;
  }
}

const closeDialog = () => (opened.value = undefined);

function Keys() {
  return (
    <Dialog title={text.keys.title} onClose={closeDialog}>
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
        <CloseButton label={text.common.close} onClose={closeDialog} />
      </p>
    </Dialog>
  );
}

function Console() {
  useKeys();
  useData(loadClock, [session.value.isClockControlled]);
  const [page = home(), key] = address.value.path;
  const { isStandby } = session.value;
  const isStranger = isLoginAsked.value && lastName.value === "";
  // After a restart, the broker may have other settings.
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
        <ErrorBoundary>{!isStranger && <Content />}</ErrorBoundary>
      </main>
      <Notices />
      {!isStandby && <DropZone />}
      {opened.value === "finder" && <Finder onClose={closeDialog} />}
      {opened.value === "keys" && <Keys />}
      {opened.value === "password" && <ChangePassword onClose={closeDialog} />}
      {isLoginAsked.value && <Login />}
    </>
  );
}

await Promise.all([loadTexts(), loadSession()]);
render(<Console />, document.getElementById("console")!);
