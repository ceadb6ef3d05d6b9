// Actions on many instances: how far they are, what failed and why.

import { address, href } from "../shell/address";
import { ask, get, search, searchAll } from "../api";
import { type Batch, type BatchItem, changeCall, isOver, passed } from "../batch/operations";
import { told } from "../batch/bulk";
import { common } from "../incident/cause";
import { useData } from "../api/live";
import { Act, CopyAs, Empty, InstanceLink, Loaded, LoadedPage, Row, Table, Time, TimeCell, duration } from "../ui/parts";
import { limitOf, sortOf } from "../api/query";
import { formatted, named, text } from "../text";

const ROWS = 50;
/** Failed items that are grouped by their cause. */
const FAILED_MAX = 5_000;
const EXAMPLES = 3;

const nameOf = ({ batchOperationType: type }: Batch) => named(text.batches.types, type);

function StateOf({ batch }: { batch: Batch }) {
  const hasFailed = batch.operationsFailedCount > 0 && isOver(batch);
  return <span class={`pill ${hasFailed ? "incident" : batch.state.toLowerCase()}`}>{named(text.batches.states, batch.state)}</span>;
}

function Gauge({ batch }: { batch: Batch }) {
  return (
    <>
      <progress max={Math.max(batch.operationsTotalCount, 1)} value={passed(batch)} aria-label={text.batches.done} /> {told(batch)}
    </>
  );
}

export function Batches() {
  const { rows, sort = "-startDate" } = address.value.query;
  const asked = { filter: { state: { $neq: "CREATED" } }, sort: sortOf(sort), limit: limitOf(rows, ROWS) };
  const data = useData(() => search("batch-operations", asked), [asked]);
  const { batches, columns } = text;
  const head = [
    { label: batches.action, sort: "operationType" },
    { label: columns.state, sort: "state" },
    batches.done,
    { label: columns.started, sort: "-startDate" },
    columns.duration,
    { label: batches.by, sort: "actorId" },
  ];
  return (
    <>
      <h1>{text.pages.batches}</h1>
      <LoadedPage data={data} empty={<Empty title={batches.empty} hint={batches.emptyHint} />}>
        {(items) => (
          <Table head={head} sort={sort}>
            {items.map((batch) => (
              <Row key={batch.batchOperationKey}>
                <td>
                  <a href={href(["batches", batch.batchOperationKey])}>{nameOf(batch)}</a>
                </td>
                <td>
                  <StateOf batch={batch} />
                </td>
                <td>
                  <Gauge batch={batch} />
                </td>
                <TimeCell at={batch.startDate} />
                <td>{duration(batch.startDate, batch.endDate)}</td>
                <td>{batch.actorId ?? text.common.none}</td>
              </Row>
            ))}
          </Table>
        )}
      </LoadedPage>
    </>
  );
}

/** Failed items by what their messages have in common, the largest group first. */
function causes(items: BatchItem[]): [string, BatchItem[]][] {
  const groups = Map.groupBy(items, (item) => common(item.errorMessage ?? "", false));
  return [...groups].sort(([, one], [, other]) => other.length - one.length);
}

async function load(key: string) {
  const batch = await get(`batch-operations/${encodeURIComponent(key)}`);
  if (batch.operationsFailedCount === 0) return { batch, failed: [] };
  const filter = { batchOperationKey: key, state: "FAILED" };
  return { batch, failed: (await searchAll("batch-operation-items", { filter }, FAILED_MAX)).items };
}

export function BatchPage({ of }: { of: string }) {
  const data = useData(() => load(of), [of]);
  const { batches } = text;
  const act = (change: Parameters<typeof changeCall>[1]) => () => ask(changeCall(of, change));
  return (
    <Loaded data={data}>
      {({ batch, failed }) => (
        <>
          <header class="head">
            <div>
              <h1>
                {nameOf(batch)} <StateOf batch={batch} />
              </h1>
              <p class="hint">
                <span class="key">{batch.batchOperationKey}</span> · <Time at={batch.startDate} />
                {batch.actorId && ` · ${batch.actorId}`}
              </p>
            </div>
            <p class="actions">
              <CopyAs calls={[{ method: "GET", path: `batch-operations/${of}` }]} />
              {batch.state === "SUSPENDED" && (
                <Act kind="main" do={act("resumption")}>
                  {batches.resume}
                </Act>
              )}
              {batch.state === "ACTIVE" && <Act do={act("suspension")}>{batches.suspend}</Act>}
              {!isOver(batch) && <Act do={act("cancellation")}>{batches.cancel}</Act>}
            </p>
          </header>
          <p>
            <Gauge batch={batch} />
          </p>
          {batch.suspensionReason && <p class="trouble">{batch.suspensionReason}</p>}
          {failed.length > 0 && (
            <>
              <h2>{batches.failures}</h2>
              <ul class="causes">
                {causes(failed).map(([message, items]) => (
                  <li class="cause failure" key={message}>
                    <p>
                      <strong class="bad">{formatted(items.length)}</strong> {message || text.common.none}
                    </p>
                    <p class="actions">
                      {items.slice(0, EXAMPLES).map((item) => (
                        <InstanceLink key={item.itemKey} of={item.processInstanceKey} />
                      ))}
                    </p>
                  </li>
                ))}
              </ul>
            </>
          )}
        </>
      )}
    </Loaded>
  );
}
