// The frame around all pages: notices, global dialogs, and the routing of URLs to pages.

import { render } from "preact";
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
const Access = late(async () => (await import("./pages/access")).Access);
const Audit = late(async () => (await import("./pages/audit")).Audit);
const Backups = late(async () => (await import("./pages/backups")).Backups);
const BatchPage = late(async () => (await import("./pages/batches")).BatchPage);
const Batches = late(async () => (await import("./pages/batches")).Batches);
const Cluster = late(async () => (await import("./pages/cluster")).Cluster);
const ClusterVariables = late(async () => (await import("./pages/cluster-variables")).ClusterVariables);
const CompareVersions = late(async () => (await import("./pages/versions")).CompareVersions);
const DecisionPage = late(async () => (await import("./pages/decision")).DecisionPage);
const Decisions = late(async () => (await import("./pages/decisions")).Decisions);
const Instance = late(async () => (await import("./pages/instance")).Instance);
const Instances = late(async () => (await import("./pages/instances")).Instances);
const JobPolicies = late(async () => (await import("./pages/job-policies")).JobPolicies);
const Jobs = late(async () => (await import("./pages/jobs")).Jobs);
const Live = late(async () => (await import("./pages/live")).Live);
const Messages = late(async () => (await import("./pages/messages")).Messages);
const Process = late(async () => (await import("./pages/process")).Process);
const Requests = late(async () => (await import("./pages/requests")).Requests);
const SinkPage = late(async () => (await import("./pages/sinks")).SinkPage);
const Sinks = late(async () => (await import("./pages/sinks")).Sinks);
const Standby = late(async () => (await import("./pages/standby")).Standby);
const StartForm = late(async () => (await import("./pages/start-forms")).StartForm);
const StartForms = late(async () => (await import("./pages/start-forms")).StartForms);
const Tasks = late(async () => (await import("./pages/tasks")).Tasks);
const Tools = late(async () => (await import("./pages/tools")).Tools);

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
    case "policies":
      return <JobPolicies />;
    case "tasks":
      return <Tasks />;
    case "start":
      return key ? <StartForm key={key} of={key} /> : <StartForms />;
    case "requests":
      return <Requests />;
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
    case "tools":
      return <Tools />;
    case "access":
      return <Access />;
    case "sinks":
      return key ? <SinkPage key={key} of={key} /> : <Sinks />;
    case "backups":
      return <Backups />;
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
