// The brokers, the leaders of the partitions, and the disk.

import { useState } from "preact/hooks";

import type { Api } from "../api/types";
import { type Topology, ask, get } from "../api";
import { tidemill } from "../api/command";
import { useData } from "../api/live";
import {
  Act, Choice, CloseButton, CopyAs, Dialog, Fact, Loaded, PageHead, Paragraphs, Table, Time, bytes, tell,
} from "../ui/parts";
import { may } from "../api/session";
import { text } from "../text";

/** Partitions that no broker leads. */
export function leaderless({ brokers, partitionsCount }: Topology): number[] {
  const led = new Set(
    brokers.flatMap(({ partitions }) => partitions.filter(({ role }) => role === "leader")).map((one) => one.partitionId),
  );
  return Array.from({ length: partitionsCount }, (_, at) => at + 1).filter((id) => !led.has(id));
}

type ClusterState = Api["ClusterState"];

/** The version in the topology is that of the emulated Zeebe API, so the real one comes from the cluster state. */
function Brokers({ topology, state }: { topology: Topology; state?: ClusterState }) {
  const { broker, address } = text.columns;
  const zoneOf = (id: number) => state?.brokers.find(({ nodeId }) => nodeId === id)?.zone;
  return (
    <Table head={[broker, address, text.cluster.version, text.cluster.partitions]}>
      {topology.brokers.map((broker) => (
        <tr key={broker.nodeId} data-row>
          <th scope="row">
            {broker.nodeId}
            {zoneOf(broker.nodeId) && <span class="hint"> {zoneOf(broker.nodeId)}</span>}
          </th>
          <td class="key">
            {broker.host}:{broker.port}
          </td>
          <td>{state?.brokers.find(({ nodeId }) => nodeId === broker.nodeId)?.version ?? text.common.none}</td>
          <td>
            <span class="partitions">
              {broker.partitions.map(({ partitionId, role, health }) => (
                <span key={partitionId} class={`partition ${role} ${health}`} title={`${partitionId}: ${role}, ${health}`}>
                  {partitionId} <span class="hint">{health === "healthy" ? role : `${role}, ${health}`}</span>
                </span>
              ))}
            </span>
          </td>
        </tr>
      ))}
    </Table>
  );
}

type Partition = ClusterState["partitions"][number];

/** Hands a partition to another broker that has a copy of it. */
function MoveLeader({ of, onClose }: { of: Partition; onClose: () => void }) {
  const others = of.replicas.filter((broker) => broker !== of.leader);
  const [to, setTo] = useState(String(others[0] ?? ""));
  const { cluster } = text;
  const move = async () => {
    await ask({ method: "POST", path: `/cluster/transfer?partition=${of.partition}&to=${to}` });
    onClose();
    tell(cluster.moved(of.partition, to));
  };
  return (
    <Dialog title={cluster.move} onClose={onClose}>
      <p>{cluster.moveHint(of.partition)}</p>
      <Choice label={text.columns.broker} value={to} options={others.map((one) => [String(one), String(one)])} onValue={setTo} />
      <p class="actions end">
        <CopyAs command={tidemill("cluster", "transfer", "--partition", String(of.partition), "--to", to)} />
        <CloseButton onClose={onClose} />
        <Act kind="main" do={move} disabled={to === ""}>
          {cluster.move}
        </Act>
      </p>
    </Dialog>
  );
}

function tolerance({ brokers, criticalZones }: Partition["survives"]): string {
  const { noBroker, brokerCount, anyZone, exceptZones } = text.cluster;
  if (brokers === 0) return noBroker;
  if (!criticalZones) return brokerCount(brokers);
  return criticalZones.length === 0 ? anyZone(brokerCount(brokers)) : exceptZones(brokerCount(brokers), criticalZones.join(", "));
}

function Partitions({ state }: { state: ClusterState }) {
  const [moving, setMoving] = useState<Partition>();
  const { cluster, columns, common } = text;
  return (
    <>
      <h2>{cluster.partitions}</h2>
      <Table head={[columns.partition, cluster.topic, cluster.leader, cluster.copies, cluster.survives, ""]}>
        {state.partitions.map((one) => (
          <tr key={one.partition} data-row>
            <th scope="row">{one.partition}</th>
            <td>{one.topic ?? common.none}</td>
            <td>
              {one.leader ?? <span class="bad">{cluster.nobody}</span>}
              {one.leader !== null && one.leader !== one.preferredLeader && (
                <span class="hint"> {cluster.preferred(one.preferredLeader)}</span>
              )}
            </td>
            <td>
              {one.replicas.join(", ")}
              {one.notFollowing.length > 0 && <span class="bad"> {cluster.notFollowing(one.notFollowing.join(", "))}</span>}
            </td>
            <td>{tolerance(one.survives)}</td>
            <td class="actions end">
              {one.replicas.length > 1 && may("system:change") && (
                <button type="button" class="quiet" onClick={() => setMoving(one)}>
                  {cluster.move}
                </button>
              )}
            </td>
          </tr>
        ))}
      </Table>
      {state.moves.map((move) => (
        <p key={move.partition} class="hint">
          {cluster.moving(move.partition, move.to.join(", "))} {move.lacks && cluster.lacks(move.lacks)}
        </p>
      ))}
      {moving && <MoveLeader of={moving} onClose={() => setMoving(undefined)} />}
    </>
  );
}

export const Moment = ({ name, ms }: { name: string; ms?: number | null }) => (
  <Fact name={name}>
    <Time at={ms} />
  </Fact>
);

function Disk({ health, history }: { health?: Api["Health"]; history?: Api["HistoryUsage"] | null }) {
  const { cluster } = text;
  return (
    <dl class="facts">
      {health?.disk_free_bytes !== undefined && (
        <div>
          <dt>{cluster.disk}</dt>
          <dd class={health.disk_nearly_full ? "bad" : undefined}>
            {cluster.free(bytes(health.disk_free_bytes))} {health.disk_nearly_full && cluster.full}
          </dd>
        </div>
      )}
      {health?.backups === null && <Fact name={cluster.lastBackup}>{cluster.noStore}</Fact>}
      {health?.backups && (
        <>
          <Moment name={cluster.lastBackup} ms={health.backups.last_backup_ms} />
          <Moment name={cluster.restorable} ms={health.backups.restorable_ms} />
        </>
      )}
      {history && (
        <Fact name={cluster.history}>
          <progress max={history.bytesMax} value={history.bytes} aria-label={cluster.history} />{" "}
          {cluster.budget(bytes(history.bytes), bytes(history.bytesMax), history.days, history.daysMax)}
        </Fact>
      )}
    </dl>
  );
}

/** The data that needs `system:read`. */
async function operations() {
  const [state, health, { history }] = await Promise.all([
    get("/cluster"),
    get("/health"),
    get("/sinks"),
  ]);
  return { state, health, history };
}

export function Cluster() {
  const data = useData(() => get("topology"));
  const more = useData(operations);
  return (
    <>
      <PageHead title={text.pages.cluster}>
        <CopyAs command={tidemill("status")} calls={[{ method: "GET", path: "topology" }]} />
      </PageHead>
      <Loaded data={data}>
        {(topology) => {
          const { brokers, partitionsCount, replicationFactor } = topology;
          const lost = leaderless(topology);
          return (
            <>
              <p>{text.cluster.summary(brokers.length, partitionsCount, replicationFactor)}</p>
              {lost.length > 0 && <p class="trouble">{text.cluster.leaderless(lost.join(", "))}</p>}
              <Brokers topology={topology} state={more.value?.state} />
            </>
          );
        }}
      </Loaded>
      {more.problem?.status === 403 ? (
        <p class="hint">{text.cluster.forbidden}</p>
      ) : (
        <Loaded data={more}>
          {({ state, health, history }) => (
            <>
              <Paragraphs kind="trouble" of={health.problems?.map(({ message }) => message)} />
              <Disk health={health} history={history} />
              <Partitions state={state} />
            </>
          )}
        </Loaded>
      )}
    </>
  );
}
