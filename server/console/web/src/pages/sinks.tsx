// Lists the sinks with their progress, and manages them and their dead letters.

import { useState } from "preact/hooks";

import type { Api } from "../api/types";
import { SinkSettings } from "../admin/sink-settings";
import { go, href } from "../shell/address";
import { type Call, ask, get } from "../api";
import { tidemill } from "../api/command";
import { useData } from "../api/live";
import type { JsonObject } from "../api/merge-patch";
import { Act, CopyAs, Empty, Loaded, May, Message, PageHead, Paragraphs, Row, Table, bytes, millis, tell } from "../ui/parts";
import { Confirm, Opener } from "../ui/request";
import { may } from "../api/session";
import { formatted, text } from "../text";

/** A replay is continued this often. The user can start it again. */
const REPLAY_STEPS_MAX = 100;
const LETTERS_POLL_MS = 15_000;
/** The most urgent one comes first. */
const STATES = ["failing", "paused", "standby", "running"] as const;

type Progress = Api["SinkReport"] & { isPeer?: boolean };

async function load(): Promise<Map<string, Progress[]>> {
  const { sinks, peerSinks } = await get("/sinks");
  return Map.groupBy([...sinks, ...peerSinks.map((it) => ({ ...it, isPeer: true }))], ({ sink }) => sink);
}

const command = (sink: string, action: string): Call => ({ method: "POST", path: `/sinks/${encodeURIComponent(sink)}/${action}` });

/** The progress on all partitions together. */
function total(partitions: Progress[]): Progress {
  const worst = partitions.toSorted((one, other) => STATES.indexOf(one.state) - STATES.indexOf(other.state))[0]!;
  const sums = (["errors", "deadLetters", "lagRecords", "heldLogBytes", "skippedRecords"] as const).map(
    (name) => [name, partitions.reduce((sum, it) => sum + it[name], 0)] as const,
  );
  return { ...worst, ...Object.fromEntries(sums), lagSeconds: Math.max(...partitions.map((it) => it.lagSeconds)) };
}

const columns = ({ sinks, columns } = text) => [columns.state, sinks.lag, sinks.heldLog, sinks.missed, sinks.errors, sinks.deadLetters];

function Cells({ of }: { of: Progress }) {
  return (
    <>
      <td class="name">
        <span class={`pill ${of.state === "running" ? "completed" : of.state === "failing" ? "incident" : ""}`}>{text.sinks.states[of.state]}</span>{" "}
        <span class="hint">{of.reason}</span>
      </td>
      <td class="numeric">
        {millis(of.lagSeconds * 1_000)} <span class="hint">{text.sinks.records(of.lagRecords)}</span>
      </td>
      <td class="numeric">{bytes(of.heldLogBytes)}</td>
      <td class={of.skippedRecords > 0 ? "numeric bad" : "numeric"}>{formatted(of.skippedRecords)}</td>
      <td class="numeric">{formatted(of.errors)}</td>
      <td class={of.deadLetters > 0 ? "numeric bad" : "numeric"}>{formatted(of.deadLetters)}</td>
    </>
  );
}

function PauseOrResume({ partitions, kind }: { partitions: Progress[]; kind?: "quiet" }) {
  const isPaused = partitions.some(({ state, isPeer }) => state === "paused" && !isPeer);
  const change = async () => {
    await ask(command(partitions[0]!.sink, isPaused ? "resume" : "pause"));
    if (!isPaused) tell(text.sinks.paused);
  };
  return (
    <Act kind={kind} needs="system:change" do={change}>
      {isPaused ? text.sinks.resume : text.sinks.pause}
    </Act>
  );
}

export function Sinks() {
  const data = useData(load);
  return (
    <>
      <PageHead title={text.pages.sinks}>
        <div class="actions">
          <CopyAs command={tidemill("sinks", "list")} calls={[{ method: "GET", path: "/sinks" }]} />
          <May do="system:change">
            <Opener name={text.sinks.add} kind="main">
              {(onClose) => <SinkSettings onClose={onClose} />}
            </Opener>
          </May>
        </div>
      </PageHead>
      <Loaded data={data}>
        {(sinks) =>
          sinks.size === 0 ? (
            <Empty title={text.sinks.empty} />
          ) : (
            <Table head={[text.columns.name, ...columns(), ""]}>
              {[...sinks].map(([name, partitions]) => (
                <Row key={name}>
                  <th scope="row">
                    <a href={href(["sinks", name])}>{name}</a> <span class="hint">{partitions[0]!.type}</span>
                  </th>
                  <Cells of={total(partitions)} />
                  <td class="actions end">
                    <PauseOrResume partitions={partitions} kind="quiet" />
                  </td>
                </Row>
              ))}
            </Table>
          )
        }
      </Loaded>
    </>
  );
}

const lettersOf = (sink: string) => get(`/sinks/${encodeURIComponent(sink)}/dead-letters`);

async function replay(sink: string): Promise<void> {
  let delivered = 0;
  for (let step = 0, hasMore = true; hasMore && step < REPLAY_STEPS_MAX; step += 1) {
    const result = await ask<Api["ReplayProgress"]>(command(sink, step > 0 ? "replay?continue=true" : "replay"));
    if (result.errors[0]) throw new Error(result.errors[0].error);
    delivered += result.delivered;
    hasMore = result.hasMore;
  }
  const { total } = await lettersOf(sink);
  if (total > 0) throw new Error(`${text.sinks.replayed(delivered)} ${text.sinks.remaining(total)}`);
  tell(text.sinks.replayed(delivered));
}

function DeadLetters({ sink, count }: { sink: string; count: number }) {
  const data = useData(() => lettersOf(sink), [sink, count], false, LETTERS_POLL_MS);
  const { sinks, columns } = text;
  return (
    <Loaded data={data}>
      {({ items, total, errors }) => (
        <>
          <header class="head">
            <h2>{sinks.deadLetters}</h2>
            {total > 0 && <Act do={() => replay(sink)}>{sinks.replay}</Act>}
          </header>
          <Paragraphs kind="trouble" of={errors.map(({ broker, error }) => `${columns.broker} ${broker}: ${error}`)} />
          {items.length > 0 && (
            <Table head={[columns.partition, columns.type, columns.error]}>
              {items.map((it, at) => (
                <tr key={at}>
                  <td>{it.partition}</td>
                  <td>{`${it.valueType ?? ""} ${it.intent ?? ""}`}</td>
                  <td class="message">
                    <Message of={it.reason} />
                  </td>
                </tr>
              ))}
            </Table>
          )}
          <p class="hint">{total > 0 ? text.common.shown(items.length, total, false) : sinks.noDeadLetters}</p>
        </>
      )}
    </Loaded>
  );
}

function Actions({ sink }: { sink: Progress }) {
  const [settings, setSettings] = useState<JsonObject>();
  const { sinks } = text;
  const name = sink.sink;
  const test = async () => tell((await ask<Api["SinkTest"]>(command(name, "test"))).result);
  return (
    <>
      <Act do={test}>{sinks.test}</Act>
      <Act do={async () => setSettings((await get(`/sinks/${encodeURIComponent(name)}/settings`)) as JsonObject)}>{text.instance.edit}</Act>
      {sink.onLag === "backpressure" && (
        <>
          <Confirm title={sinks.skip} action={sinks.skip} effect={sinks.skipEffect} call={command(name, "skip")} done={sinks.skipEffect} />
          {sink.state !== "paused" && <Act do={() => ask(command(name, "resume")).then(() => tell(sinks.unskipped))}>{sinks.unskip}</Act>}
        </>
      )}
      <Confirm
        title={text.processes.delete(name)}
        action={text.common.delete}
        effect={sinks.deleteEffect}
        call={command(name, "remove")}
        done={text.processes.deleted(name)}
        onDone={() => go(["sinks"])}
      />
      {settings && <SinkSettings sink={{ name, settings }} onClose={() => setSettings(undefined)} />}
    </>
  );
}

export function SinkPage({ of }: { of: string }) {
  const data = useData(load);
  return (
    <Loaded data={data}>
      {(sinks) => {
        const partitions = sinks.get(of);
        if (!partitions) return <Empty title={text.sinks.gone} />;
        const sink = total(partitions);
        // Removing a built-in sink would delete the history or stop the log archive, so that is left to the command line.
        const isManaged = !["history", "backup-log"].includes(of) && may("system:change");
        return (
          <>
            <header class="head">
              <div>
                <h1>{of}</h1>
                <p class="hint">{sink.type}</p>
              </div>
              <div class="actions">
                <PauseOrResume partitions={partitions} />
                {isManaged && <Actions sink={sink} />}
              </div>
            </header>
            <Table head={[text.columns.partition, ...columns()]}>
              {partitions.map((it) => (
                <tr key={`${it.partition} ${it.broker}`}>
                  <th scope="row">
                    {it.partition} {it.isPeer && <span class="hint">{`${text.columns.broker} ${it.broker}`}</span>}
                  </th>
                  <Cells of={it} />
                </tr>
              ))}
            </Table>
            {isManaged && <DeadLetters sink={of} count={sink.deadLetters} />}
          </>
        );
      }}
    </Loaded>
  );
}
