// Committed records as they come, thinned by the broker where there are too many to read.

import { useEffect, useState } from "preact/hooks";

import { address, href, refine } from "../shell/address";
import { type Problem, get, problemOf } from "../api";
import { tidemill } from "../api/command";
import { isLive } from "../api/live";
import { topic } from "../api/topic";
import { CopyAs, Empty, InstanceLink, PageHead, Trouble, Typed, ago } from "../ui/parts";
import { type LogRecord, RecordRows, inWords } from "../ui/records";
import { text } from "../text";
import { FilterChoice } from "../ui/list";

/** Records that the page keeps; older ones fall off its end. */
const KEPT_MAX = 200;
/** At most four updates a second. */
const PAUSE_MS = 250;
const WAIT_MS = 5_000;
const TROUBLE_PAUSE_MS = 3_000;

const TYPES = [
  "PROCESS_INSTANCE", "JOB", "INCIDENT", "VARIABLE", "TIMER", "MESSAGE", "PROCESS_MESSAGE_SUBSCRIPTION", "USER_TASK",
  "DEPLOYMENT", "PROCESS_INSTANCE_CREATION", "DECISION_EVALUATION", "SIGNAL", "ERROR",
];

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

function tailPath(filters: Record<string, string>, cursor: string): `/records/tail?${string}` {
  const set = Object.entries({ ...filters, topic: topic(), after: cursor }).filter(([, value]) => value !== "");
  return `/records/tail?${new URLSearchParams([...set, ["wait_ms", String(WAIT_MS)]]).toString()}`;
}

interface Shown {
  records: LogRecord[];
  leftOut: number;
  unread: number;
  problem?: Problem;
}

const NOTHING: Shown = { records: [], leftOut: 0, unread: 0 };

/** Follows the log with one request at a time, and rests while nobody looks. */
function useTail(filters: Record<string, string>): Shown {
  const [shown, setShown] = useState(NOTHING);
  useEffect(() => {
    let isCurrent = true;
    setShown(NOTHING);
    const follow = async () => {
      for (let cursor = ""; isCurrent; await pause(PAUSE_MS)) {
        if (!isLive.value || document.hidden) {
          // What passes meanwhile is not caught up with.
          cursor = "";
          continue;
        }
        try {
          const tail = await get(tailPath(filters, cursor));
          if (!isCurrent) return;
          cursor = tail.cursor;
          setShown(({ records, leftOut, unread }) => ({
            records: [...tail.records.reverse(), ...records].slice(0, KEPT_MAX),
            leftOut: leftOut + tail.leftOut,
            unread: unread + tail.unread,
          }));
        } catch (error) {
          if (!isCurrent) return;
          setShown((old) => ({ ...old, problem: problemOf(error) }));
          await pause(TROUBLE_PAUSE_MS);
        }
      }
    };
    void follow();
    return () => {
      isCurrent = false;
    };
  }, [JSON.stringify(filters)]);
  return shown;
}

export function Live() {
  const { type = "", intent = "", process = "", instance = "" } = address.value.query;
  const shown = useTail({ type, intent, process, instance });
  const { live, columns, common } = text;
  const latest = shown.records[0];
  const isFiltered = [type, intent, process, instance].some((filter) => filter !== "");
  return (
    <>
      <PageHead title={text.pages.live}>
        <CopyAs command={tidemill("records", "--follow")} />
      </PageHead>
      <div class="filters">
        <FilterChoice label={columns.type} name="type" options={TYPES.map((name) => [name, inWords(name)])} />
        <Typed label={text.records.what} value={intent} hint="CREATED" onValue={(intent) => refine({ intent: intent.trim().toUpperCase() })} />
        <Typed label={columns.process} value={process} onValue={(process) => refine({ process: process.trim() })} />
        <Typed label={columns.instance} value={instance} onValue={(instance) => refine({ instance: instance.trim() })} />
        {isFiltered && <a href={href(["live"])}>{common.clear}</a>}
      </div>
      <Trouble problem={shown.problem} />
      <p class="hint" aria-live="off">
        {!isLive.value ? live.paused : latest ? live.latest(ago(new Date(latest.timestamp).toISOString())) : live.waiting}
        {shown.leftOut > 0 && ` ${live.leftOut(shown.leftOut)}`}
        {shown.unread > 0 && ` ${live.unread(shown.unread)}`}
      </p>
      {shown.records.length === 0 ? (
        <Empty title={live.empty} hint={live.emptyHint} />
      ) : (
        <RecordRows records={shown.records} instance={(key) => <InstanceLink of={key} />} />
      )}
    </>
  );
}
