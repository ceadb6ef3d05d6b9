// Lists, creates and deletes backups. A restore needs stopped brokers, so only the command line offers it.

import type { Api } from "../api/types";
import { type Call, ask, get, getText } from "../api";
import { tidemill } from "../api/command";
import { useData } from "../api/live";
import { Act, CopyAs, Empty, Loaded, May, PageHead, Table, TimeCell, bytes, tell } from "../ui/parts";
import { Confirm } from "../ui/request";
import { text } from "../text";

/** Each request lists the store, which may be a cloud bucket. */
const POLL_MS = 10_000;
const ROWS_MAX = 1_000;

type Backup = Omit<Api["Backup"], "id"> & { id: string };

/** The newest backup comes first. IDs are read as text, because they can have more digits than a JavaScript number. */
async function list(): Promise<Backup[]> {
  const { backups } = JSON.parse((await getText("/backups")).replace(/"id":(\d+)/g, '"id":"$1"')) as { backups: Backup[] };
  return backups.sort((one, other) => (BigInt(one.id) < BigInt(other.id) ? 1 : -1));
}

async function load(): Promise<Backup[] | null> {
  const { backups } = await get("/health");
  return backups === null ? null : list();
}

/** The ID is the time in UTC, as on the command line, unless a backup already has a higher one. */
async function create(): Promise<void> {
  const ofNow = BigInt(new Date().toISOString().replace(/\D/g, "").slice(0, 14));
  const next = BigInt((await list())[0]?.id ?? 0) + 1n;
  await ask({ method: "POST", path: "/actuator/backups", body: { backupId: String(next > ofNow ? next : ofNow) } });
  tell(text.backups.started);
}

function State({ of: state }: { of: Backup["state"] }) {
  const { states } = text.backups;
  if (typeof state === "string") return <span class={`pill ${{ complete: "completed", inProgress: "active", unfinished: "" }[state]}`}>{states[state]}</span>;
  return (
    <>
      <span class="pill incident">{states.failed}</span> <span class="hint">{state.failed}</span>
    </>
  );
}

function Rows({ items }: { items: Backup[] }) {
  const { backups, columns } = text;
  const completeCount = items.filter(({ state }) => state === "complete").length;
  const deletion = (id: string): Call => ({ method: "DELETE", path: `/actuator/backups/${id}` });
  return (
    <>
      <Table head={[backups.id, columns.state, columns.created, backups.size, text.cluster.restorable, ""]}>
        {items.slice(0, ROWS_MAX).map(({ id, state, beganMs, bytes: size, logToMs }) => (
          <tr key={id} data-row>
            <th scope="row" class="key">
              {id}
            </th>
            <td class="name">
              <State of={state} />
            </td>
            <TimeCell at={beganMs} />
            <td class="numeric">{bytes(size)}</td>
            <TimeCell at={logToMs} />
            <td class="actions end">
              <May do="system:change">
                <Confirm
                  kind="quiet"
                  title={text.processes.delete(id)}
                  action={text.common.delete}
                  effect={state === "complete" && completeCount === 1 ? backups.deleteLast : backups.deleteEffect}
                  call={deletion(id)}
                  done={text.processes.deleted(id)}
                />
              </May>
            </td>
          </tr>
        ))}
      </Table>
      {items.length > ROWS_MAX && <p class="more">{text.common.shown(ROWS_MAX, items.length, false)}</p>}
      <p class="hint">{backups.restore}</p>
    </>
  );
}

export function Backups() {
  const data = useData(load, [], false, POLL_MS);
  const { backups } = text;
  return (
    <>
      <PageHead title={text.pages.backups}>
        {data.value && (
          <p class="actions">
            <CopyAs command={tidemill("backup", "list")} calls={[{ method: "GET", path: "/backups" }]} />
            <Act kind="main" needs="system:change" do={create}>
              {backups.create}
            </Act>
          </p>
        )}
      </PageHead>
      <Loaded data={data}>
        {(items) =>
          items === null ? (
            <Empty title={text.cluster.noStore} hint={backups.noStoreHint} command="tidemill start --backup-store file:///mnt/backups" />
          ) : items.length === 0 ? (
            <Empty title={backups.empty} />
          ) : (
            <Rows items={items} />
          )
        }
      </Loaded>
    </>
  );
}
