// An instance beside one that went well: the first step that differs, and the values that do.

import { address, refine } from "../shell/address";
import { type Instance, type Step, get, search, searchAll } from "../api";
import { tidy } from "../ui/json";
import { useData } from "../api/live";
import { withNames } from "../diagram/names";
import { Empty, InstanceLink, Loaded, Pill, Table, Typed, duration } from "../ui/parts";
import { text } from "../text";
import { differentValues, firstDifference } from "./difference";
import { sortOf } from "../api/query";

const STEPS_MAX = 1_000;
const VALUES_MAX = 1_000;
/** Steps that are told of before the difference. */
const SHARED = 8;

const stepsOf = (key: string) =>
  searchAll("element-instances", { filter: { processInstanceKey: key }, sort: sortOf("startDate") }, STEPS_MAX);

const variablesOf = (key: string) =>
  searchAll("variables", { filter: { processInstanceKey: key, scopeKey: key } }, VALUES_MAX);

/** The newest one of the same version that has completed and of which steps are kept. */
async function healthy(definition: string, besides: string): Promise<Instance | undefined> {
  const filter = { processDefinitionKey: definition, state: "COMPLETED", processInstanceKey: { $neq: besides } };
  return (await search("process-instances", { filter, sort: sortOf("-endDate"), limit: 1 })).items[0];
}

async function load(instance: Instance, wanted: string) {
  const key = instance.processInstanceKey;
  const other = wanted
    ? await get(`process-instances/${encodeURIComponent(wanted)}`)
    : await healthy(instance.processDefinitionKey, key);
  if (!other) return undefined;
  const [theirs, values, theirValues] = await Promise.all([
    stepsOf(other.processInstanceKey), variablesOf(key), variablesOf(other.processInstanceKey),
  ]);
  return { other, theirs: await withNames(theirs.items), values: differentValues(values.items, theirValues.items) };
}

function Side({ title, step }: { title: string; step?: Step }) {
  return (
    <div class="panel">
      <h3>{title}</h3>
      {step ? (
        <p>
          <strong>{step.elementName}</strong> <Pill state={step.state} hasIncident={step.hasIncident} />{" "}
          <span class="hint">{duration(step.startDate, step.endDate)}</span>
        </p>
      ) : (
        <p class="hint">{text.compare.notReached}</p>
      )}
    </div>
  );
}

export function Compare({ instance, steps }: { instance: Instance; steps: Step[] }) {
  const { other: wanted = "" } = address.value.query;
  const data = useData(() => load(instance, wanted), [instance.processInstanceKey, wanted]);
  const { compare, columns } = text;
  return (
    <>
      <div class="filters">
        <Typed label={compare.with} value={wanted} hint={compare.withHint} onValue={(other) => refine({ other: other.trim() })} />
      </div>
      <Loaded data={data}>
        {(found) => {
          if (!found) return <Empty title={compare.none} hint={compare.noneHint} />;
          const { other, theirs, values } = found;
          const { shared, here, there } = firstDifference(steps, theirs);
          const path = shared.slice(-SHARED).map((step) => step.elementName).join(" → ");
          return (
            <>
              <p>
                <InstanceLink of={other.processInstanceKey} /> <Pill state={other.state} hasIncident={other.hasIncident} />{" "}
                <span class="hint">v{other.processDefinitionVersion}</span>
              </p>
              {shared.length > 0 && (
                <p class="hint">
                  {compare.shared} {shared.length > SHARED && "… → "}
                  {path}
                </p>
              )}
              {here || there ? (
                <>
                  <h2>{compare.first}</h2>
                  <div class="pair">
                    <Side title={compare.here} step={here} />
                    <Side title={compare.there} step={there} />
                  </div>
                </>
              ) : (
                <p>{compare.alike}</p>
              )}
              <h2>{compare.values}</h2>
              {values.length === 0 ? (
                <p class="hint">{compare.noValues}</p>
              ) : (
                <Table head={[columns.name, compare.here, compare.there]}>
                  {values.map(({ name, here, there }) => (
                    <tr key={name} data-row>
                      <th scope="row">{name}</th>
                      {[here, there].map((value, at) => (
                        <td class="value" key={at}>
                          {value === undefined ? <span class="hint">{text.common.none}</span> : <pre>{tidy(value)}</pre>}
                        </td>
                      ))}
                    </tr>
                  ))}
                </Table>
              )}
            </>
          );
        }}
      </Loaded>
    </>
  );
}
