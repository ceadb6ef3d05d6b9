// Timers that are due next.

import { href } from "../shell/address";
import { get, search } from "../api";
import { useData } from "../api/live";
import { withNames } from "../diagram/names";
import { InstanceLink, Loaded, Row, Table, TimeCell } from "../ui/parts";
import { mayForAll } from "../api/session";
import { text } from "../text";
import { topic } from "../api/topic";

const ROWS_MAX = 200;
/** The number of timers that a partition lists, before those of other processes are removed. */
const PARTITION_TIMERS_MAX = 1_000;

/** The timers of all partitions that are due first, with their processes. */
export async function loadTimers(count = ROWS_MAX) {
  const all = await get(`/query/timers?${topic() && `topic=${encodeURIComponent(topic())}`}`);
  all.sort((one, other) => one.timer.dueDate - other.timer.dueDate);
  const timers = all.slice(0, count);
  const keys = [...new Set(timers.map(({ timer }) => timer.processDefinitionKeyText))];
  const filter = { processDefinitionKey: { $in: keys } };
  const found = keys.length ? await search("process-definitions", { filter, limit: ROWS_MAX }) : { items: [] };
  const processes = new Map(found.items.map((item) => [item.processDefinitionKey, item]));
  const located = timers.map((item) => ({
    ...item, processDefinitionKey: item.timer.processDefinitionKeyText, processDefinitionId: "", elementId: item.timer.targetElementId,
  }));
  return { timers: await withNames(located), count: all.length, processes };
}

export function Timers() {
  const data = useData(() => loadTimers());
  const { instance, process, step } = text.columns;
  return (
    <>
      <h2>{text.timers.title}</h2>
      <Loaded data={data}>
        {({ timers, count, processes }) =>
          timers.length === 0 ? (
            <p class="hint">{text.timers.empty}</p>
          ) : (
            <>
              <Table head={[text.timers.due, instance, process, step]}>
                {timers.map(({ keyText, timer, elementName }) => {
                  const definition = processes.get(timer.processDefinitionKeyText);
                  const isStart = timer.processInstanceKeyText === "-1";
                  return (
                    <Row key={keyText}>
                      <TimeCell at={timer.dueDate} />
                      <td>
                        {isStart ? <span class="hint">{text.messages.start}</span> : <InstanceLink of={timer.processInstanceKeyText} />}
                      </td>
                      <td>
                        {definition && (
                          <a href={href(["processes", definition.processDefinitionId])}>
                            {definition.name ?? definition.processDefinitionId}
                          </a>
                        )}
                      </td>
                      <td class="name">{elementName}</td>
                    </Row>
                  );
                })}
              </Table>
              {count > ROWS_MAX && <p class="more">{text.common.shown(ROWS_MAX, count, false)}</p>}
            </>
          )
        }
      </Loaded>
      {!mayForAll("process:read") && <p class="hint">{text.timers.limited(PARTITION_TIMERS_MAX)}</p>}
    </>
  );
}
