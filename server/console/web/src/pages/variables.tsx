// The variables of an instance and of its steps, to read, to copy and to change.

import { useState } from "preact/hooks";

import { type Call, type Instance, RawJson, type Step, type Variable, get, searchAll } from "../api";
import { isMasked } from "../form/data";
import { clock } from "../instance/travel";
import { type Changed, variablesAt } from "../instance/values";
import { JsonField, fault, tidy } from "../ui/json";
import { useData } from "../api/live";
import { Act, Dialog, InputField, Loaded, Table, copy } from "../ui/parts";
import { may } from "../api/session";
import { text } from "../text";
import { SendActions } from "../ui/request";
import { sortOf } from "../api/query";

const VARIABLES_MAX = 2_000;
/** Earlier values that are listed. */
const VALUES_SHOWN = 20;

interface Draft {
  name: string;
  value: string;
  scope: string;
  isNew: boolean;
}

/** `taken` are the names that the scope has already. */
function Editor({ draft, taken, onClose }: { draft: Draft; taken: string[]; onClose: () => void }) {
  const [name, setName] = useState(draft.name);
  const [value, setValue] = useState(draft.value);
  const isTaken = draft.isNew && taken.includes(name.trim());
  const isRight = name.trim() !== "" && !isTaken && !fault(value, false) && (draft.isNew || value !== draft.value);
  const body = { variables: { [name.trim()]: new RawJson(value) }, local: true };
  const path = `element-instances/${draft.scope}/variables`;
  const call: Call | undefined = isRight ? { method: "PUT", path, body } : undefined;
  return (
    <Dialog title={draft.isNew ? text.instance.add : draft.name} onClose={onClose}>
      {draft.isNew && <InputField label={text.columns.name} value={name} autofocus onValue={setName} />}
      {isTaken && <p class="trouble">{text.instance.taken}</p>}
      <JsonField label={text.columns.value} value={value} onValue={setValue} />
      <SendActions call={call} action={text.common.save} done={text.instance.saved(name)} onClose={onClose} />
    </Dialog>
  );
}

/** Where a value came from, and what it was before. */
function Origin({ changed, at }: { changed?: Changed; at: number }) {
  const [isOpen, setOpen] = useState(false);
  const values = changed?.values.filter((value) => value.at <= at) ?? [];
  const latest = values.at(-1);
  if (!latest) return null;
  const before = values.slice(0, -1).reverse();
  return (
    <>
      <span class="hint">
        <time class="key">{clock(latest.at)}</time> {latest.origin}
      </span>
      {before.length > 0 && (
        <button type="button" class="quiet" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          {text.variables.before(before.length)}
        </button>
      )}
      {isOpen && (
        <ul class="earlier">
          {before.slice(0, VALUES_SHOWN).map((value) => (
            <li key={`${value.at} ${value.value}`}>
              <code>{value.value}</code>{" "}
              <span class="hint">
                <time class="key">{clock(value.at)}</time> {value.origin}
              </span>
            </li>
          ))}
        </ul>
      )}
    </>
  );
}

export function Variables(props: {
  instance: Instance;
  steps: Step[];
  chosen: string;
  /** From the records of the instance, where there are any. */
  changes: Map<string, Changed>;
  /** The moment that is shown, epoch ms; undefined for now. */
  at?: number;
}) {
  const { instance, steps, chosen, changes, at } = props;
  const key = instance.processInstanceKey;
  const [filter, setFilter] = useState("");
  const [draft, setDraft] = useState<Draft>();
  const asked = { filter: { processInstanceKey: key }, sort: sortOf("name") };
  const data = useData(() => searchAll("variables", asked, VARIABLES_MAX), [key]);
  const scopes = new Map(steps.map((step) => [step.elementInstanceKey, step]));
  const isMeant = ({ name, value, scopeKey }: Variable) =>
    `${name} ${value}`.toLowerCase().includes(filter.toLowerCase()) &&
    (chosen === "" || scopeKey === key || scopes.get(scopeKey)?.elementId === chosen);
  const isNow = at === undefined;
  const mayChange = !instance.endDate && may("process:change");
  const isOpen = (scope: string) =>
    isNow && mayChange && (scope === key || scopes.get(scope)?.state === "ACTIVE");
  const isKnown = isNow || changes.size > 0;
  const taken = (data.value?.items ?? []).filter(({ scopeKey }) => scopeKey === key).map(({ name }) => name);
  const { name, value, scope } = text.columns;
  return (
    <>
      <div class="filters">
        <InputField label={text.instance.filter} type="search" value={filter} onValue={setFilter} />
        {isNow && mayChange && (
          <button type="button" onClick={() => setDraft({ name: "", value: '""', scope: key, isNew: true })}>
            {text.instance.add}
          </button>
        )}
      </div>
      {!isKnown && <p class="hint">{text.variables.onlyNow}</p>}
      <Loaded data={data}>
        {({ items }) => {
          const shown = (isNow || !isKnown ? items : variablesAt(changes, key, at)).filter(isMeant);
          if (shown.length === 0) return <p class="hint">{text.instance.noVariables}</p>;
          return (
            <Table head={[name, value, scope, ...(changes.size > 0 ? [text.variables.origin] : []), ""]}>
              {shown.map((variable) => {
                const { name, value, scopeKey: scope } = variable;
                const whole = async () => (variable.isTruncated ? (await get(`variables/${variable.variableKey}`)).value : value);
                const edit = async () => setDraft({ name, value: isMasked(value) ? "" : tidy(await whole()), scope, isNew: false });
                return (
                  <tr key={variable.variableKey} data-row>
                    <th scope="row">{name}</th>
                    <td class="value">
                      <pre tabIndex={0}>
                        {value.length > 60 ? tidy(value) : value}
                        {variable.isTruncated && " …"}
                      </pre>
                    </td>
                    <td class="hint">{scope === key ? text.instance.whole : scopes.get(scope)?.elementName ?? scope}</td>
                    {changes.size > 0 && (
                      <td>
                        <Origin changed={changes.get(variable.variableKey)} at={at ?? Infinity} />
                      </td>
                    )}
                    <td class="actions end">
                      {(isNow || !variable.isTruncated) && (
                        <Act kind="quiet" do={async () => copy(await whole())}>
                          {text.common.copy}
                        </Act>
                      )}
                      {isOpen(scope) && (
                        <Act kind="quiet" do={edit}>
                          {text.instance.edit}
                        </Act>
                      )}
                    </td>
                  </tr>
                );
              })}
            </Table>
          );
        }}
      </Loaded>
      {draft && <Editor draft={draft} taken={taken} onClose={() => setDraft(undefined)} />}
    </>
  );
}
