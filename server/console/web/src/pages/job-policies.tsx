// Lists the job policies of a topic and the shared limits, with the dialogs that change them.

import { useState } from "preact/hooks";

import type { Api } from "../api/types";
import { href } from "../shell/address";
import { type Call, ask, get, ifStatus } from "../api";
import { tidemill } from "../api/command";
import { useData } from "../api/live";
import { Act, CopyAs, Empty, Loaded, May, PageHead, Table } from "../ui/parts";
import { Confirm, Opener, RequestDialog, TextField } from "../ui/request";
import { type Permission, may } from "../api/session";
import { formatted, text } from "../text";
import { needsTopic } from "../api/topic";

type Setting = keyof typeof text.policies.names;

type Settings = Partial<Record<Setting, string | number | null>> & { paused?: boolean };

/** What differs between policies and shared limits. */
interface Kind {
  route: string;
  permission: Permission;
  editable: Setting[];
  words: () => Record<"name" | "add" | "paused" | "saved" | "removed" | "effect", string>;
}

const POLICY: Kind = {
  route: "job-policies",
  permission: "process:deploy",
  editable: [
    "concurrency", "rate", "burst", "limit", "key", "keyConcurrency", "keyRate", "keyBurst",
    "retryBackoff", "retryBackoffFactor", "retryBackoffMax", "retryJitter", "maxTimeouts",
  ],
  words: () => ({ ...text.policies, name: text.columns.type, paused: text.jobStates.PAUSE }),
};

const LIMIT: Kind = { route: "job-limits", permission: "system:change", editable: ["concurrency", "rate", "burst", "hosts"], words: () => text.sharedLimits };

/** Shared limits belong to no topic. */
const LIST_LIMITS = "tidemill job-limit list";

/** The settings whose format is not a plain number. */
const EXAMPLES: Partial<Record<Setting, string>> = {
  rate: "10/s",
  key: "=customerId",
  keyRate: "30/min",
  retryBackoff: "1s",
  retryBackoffMax: "5m",
  hosts: "a.example.com,b.example.com",
};

const pathOf = ({ route }: Kind, name: string) => `${route}/${encodeURIComponent(name)}`;

interface Stored {
  kind: Kind;
  name: string;
  settings: Settings;
}

function Edit({ kind, stored, onClose }: { kind: Kind; stored?: Stored; onClose: () => void }) {
  const words = kind.words();
  const [name, setName] = useState(stored?.name ?? "");
  // Only these are sent, so that a concurrent change of another setting is kept. An empty one is removed.
  const [changes, setChanges] = useState<Partial<Record<Setting, string>>>({});
  const isComplete = name !== "" && Object.keys(changes).length > 0;
  const call: Call | undefined = isComplete ? { method: "PATCH", path: pathOf(kind, name), body: changes } : undefined;
  return (
    <RequestDialog title={stored?.name ?? words.add} action={text.common.save} call={call} done={words.saved} onClose={onClose}>
      {!stored && <TextField label={words.name} value={name} onValue={setName} />}
      <div class="pair">
        {kind.editable.map((setting) => (
          <TextField
            key={setting}
            label={text.policies.names[setting]}
            value={changes[setting] ?? String(stored?.settings[setting] ?? "")}
            hint={EXAMPLES[setting]}
            onValue={(value) => setChanges({ ...changes, [setting]: value })}
          />
        ))}
      </div>
    </RequestDialog>
  );
}

function Add({ kind }: { kind: Kind }) {
  return (
    <May do={kind.permission}>
      <Opener name={kind.words().add}>{(onClose) => <Edit kind={kind} onClose={onClose} />}</Opener>
    </May>
  );
}

function SettingList({ kind, settings }: Stored) {
  const { names } = text.policies;
  return (
    <>
      {settings.paused && <strong>{kind.words().paused}</strong>}
      {(Object.keys(names) as Setting[])
        .filter((name) => (settings[name] ?? "") !== "")
        .map((name) => (
          <div key={name}>
            {names[name]}: <code>{settings[name]}</code>
          </div>
        ))}
    </>
  );
}

function Counts({ of }: { of: (number | null | undefined)[] }) {
  return of.map((count, at) => (
    <td key={at} class="numeric">
      {count == null ? text.common.none : formatted(count)}
    </td>
  ));
}

function Actions(stored: Stored) {
  const { kind, name, settings } = stored;
  const [words, path, action] = [kind.words(), pathOf(kind, name), settings.paused ? "resume" : "pause"] as const;
  const remove: Call = { method: "DELETE", path };
  return (
    <td class="actions end">
      <May do={kind.permission}>
        <Act kind="quiet" do={() => ask({ method: "POST", path: `${path}/${action}` })}>
          {text.policies[action]}
        </Act>
        <Opener name={text.policies.edit} kind="quiet">
          {(onClose) => <Edit kind={kind} stored={stored} onClose={onClose} />}
        </Opener>
        <Confirm kind="quiet" action={text.common.delete} title={`${text.common.delete}: ${name}`} effect={words.effect} call={remove} done={words.removed} />
      </May>
    </td>
  );
}

function PolicyRow({ policy: { type, settings, jobs } }: { policy: Api["JobPolicy"] }) {
  const stored = { kind: POLICY, name: type, settings };
  const { invalidKeys = 0, keyError, nullKeys = 0 } = jobs ?? {};
  return (
    <tr data-row>
      <td class="name">
        <a href={href(["jobs"], { type })}>{type}</a>
      </td>
      <td class="message">
        <SettingList {...stored} />
        {invalidKeys > 0 && (
          <div class="warning">
            <div>{text.policies.invalidKeys(formatted(invalidKeys))}</div>
            {keyError && <code>{keyError}</code>}
          </div>
        )}
        {nullKeys > 0 && <div class="hint">{text.policies.nullKeys(formatted(nullKeys))}</div>}
      </td>
      <Counts of={[jobs?.active, jobs?.held, jobs?.ready]} />
      <Actions {...stored} />
    </tr>
  );
}

function LimitRow({ limit: { name, settings, jobTypes = [], jobs } }: { limit: Api["JobLimit"] }) {
  const stored = { kind: LIMIT, name, settings };
  return (
    <tr data-row>
      <td class="name">{name}</td>
      <td class="message">
        <SettingList {...stored} />
      </td>
      <td class="message">
        {jobTypes.length === 0 && text.common.none}
        {jobTypes.map(({ topic, type }) => (
          <div key={`${topic}/${type}`}>
            {type} <span class="hint">({topic})</span>
          </div>
        ))}
      </td>
      <Counts of={[jobs?.active, jobs?.waiting]} />
      <Actions {...stored} />
    </tr>
  );
}

/** Null if the broker has no shared limits, or does not show them to this user. */
const loadLimits = () => get("job-limits").catch(ifStatus([403, 404], null));

function SharedLimits() {
  const words = text.sharedLimits;
  const data = useData(loadLimits);
  if (!data.value && !data.problem) return null;
  return (
    <section class="stack" aria-labelledby="shared-limits">
      <header class="head">
        <h2 id="shared-limits">{words.title}</h2>
        <p class="actions">
          <CopyAs command={LIST_LIMITS} calls={[{ method: "GET", path: LIMIT.route }]} />
          <Add kind={LIMIT} />
        </p>
      </header>
      <Loaded data={data}>
        {(limits) =>
          limits?.items.length ? (
            <Table head={[words.name, text.policies.settings, words.jobTypes, text.policies.active, text.jobStates.LIMIT, ""]}>
              {limits.items.map((limit) => (
                <LimitRow key={limit.name} limit={limit} />
              ))}
            </Table>
          ) : (
            <Empty title={words.empty} hint={words.emptyHint} />
          )
        }
      </Loaded>
    </section>
  );
}

export function JobPolicies() {
  return (
    <>
      {needsTopic() ? (
        <>
          <h1>{text.pages.policies}</h1>
          <p class="warning">{text.common.needsTopic}</p>
        </>
      ) : (
        <PolicyList />
      )}
      {may("system:read") && <SharedLimits />}
    </>
  );
}

function PolicyList() {
  const labels = text.policies;
  const data = useData(() => get("job-policies"));
  return (
    <>
      <PageHead title={text.pages.policies}>
        <p class="actions">
          <CopyAs command={tidemill("job-policy", "list")} calls={[{ method: "GET", path: "job-policies" }]} />
          <Add kind={POLICY} />
        </p>
      </PageHead>
      <Loaded data={data}>
        {({ items }) =>
          items.length === 0 ? (
            <Empty title={labels.empty} hint={labels.emptyHint} />
          ) : (
            <Table head={[text.columns.type, labels.settings, labels.active, text.jobStates.LIMIT, labels.ready, ""]}>
              {items.map((policy) => (
                <PolicyRow key={policy.type} policy={policy} />
              ))}
            </Table>
          )
        }
      </Loaded>
    </>
  );
}
