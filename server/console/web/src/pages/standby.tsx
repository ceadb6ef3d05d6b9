// The only page of a standby broker: its recovery point, and whether it can be promoted.

import type { Api } from "../api/types";
import { get } from "../api";
import { tidemill } from "../api/command";
import { useData } from "../api/live";
import { CopyAs, Loaded, PageHead, Paragraphs } from "../ui/parts";
import { loadSession } from "../api/session";
import { text } from "../text";
import { Moment } from "./cluster";

async function load() {
  const status = await get("/standby");
  // The broker has the other pages now.
  if (status.phase === "starting" || status.phase === "promoted") await loadSession();
  return status;
}

function Verdict({ phase, problems, requiredBrokers }: Api["StandbyStatus"]) {
  const { standby } = text;
  if (phase === "initializing") return <p class="trouble">{standby.noBackup}</p>;
  if (phase !== "following") return <p>{standby.promoting}</p>;
  if (problems.length > 0) return <p class="trouble">{standby.notReady}</p>;
  return <p class="calm">{requiredBrokers.length > 1 ? standby.needsOthers(requiredBrokers.join(", ")) : standby.ready}</p>;
}

export function Standby() {
  const data = useData(load);
  return (
    <>
      <PageHead title={text.standby.title}>
        <CopyAs command={tidemill("standby", "status")} calls={[{ method: "GET", path: "/standby" }]} />
      </PageHead>
      <Loaded data={data}>
        {(status) => {
          const [latest] = [...status.recoveryPoints].sort((one, other) => other.timeMs - one.timeMs);
          return (
            <>
              <Verdict {...status} />
              <Paragraphs kind="trouble" of={status.problems} />
              <dl class="facts">
                <Moment name={text.cluster.lastBackup} ms={latest?.backupMs} />
                <Moment name={text.standby.recoveryPoint} ms={latest?.timeMs} />
              </dl>
            </>
          );
        }}
      </Loaded>
    </>
  );
}
