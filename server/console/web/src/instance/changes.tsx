// Dialogs that suspend, resume or cancel a running instance, or migrate it to another version.

import { useState } from "preact/hooks";

import { type Call, type Definition, type Instance, ask, getText, search } from "../api";
import { tidemill } from "../command";
import { useData } from "../live";
import { MappingFields, NO_CHOICES, migrationBody, migrationOptions, nameIn } from "../mapping";
import { type Model, readModel } from "../model";
import { Act, Choice, CopyAs, Dialog, Loaded, Trouble, tell } from "../parts";
import { Warnings, useInstancePlan } from "../plan";
import { may } from "../session";
import { text } from "../text";

interface Change {
  instance: Instance;
  model: Model;
  onClose: () => void;
}

function Buttons(props: { call?: Call; command?: string; name: string; told: string; isDanger?: boolean; onClose: () => void }) {
  const { call, name, onClose } = props;
  const act = async () => {
    await ask(call!);
    onClose();
    tell(props.told);
  };
  return (
    <p class="actions end">
      {call && <CopyAs command={props.command} calls={[call]} />}
      <button type="button" onClick={onClose}>
        {text.common.close}
      </button>
      <Act kind={props.isDanger ? "danger" : "main"} do={act} disabled={!call}>
        {name}
      </Act>
    </p>
  );
}

function Cancel({ instance: { processInstanceKey: key }, onClose }: Change) {
  const call: Call = { method: "POST", path: `process-instances/${key}/cancellation` };
  return (
    <Dialog title={text.instance.cancel} onClose={onClose}>
      <p>{text.instance.cancelAsk}</p>
      <Buttons
        call={call}
        command={tidemill("cancel", key)}
        name={text.instance.cancel}
        told={text.instance.cancelled}
        isDanger
        onClose={onClose}
      />
    </Dialog>
  );
}

function Plan({ instance, model, target, to, onClose }: Change & { target: string; to: Model }) {
  const [choices, setChoices] = useState(NO_CHOICES);
  const key = instance.processInstanceKey;
  const call: Call = { method: "POST", path: `process-instances/${key}/migration`, body: migrationBody(target, choices) };
  const { plan, problem } = useInstancePlan(call);
  const name = nameIn(model, to);
  const automatic = plan?.mappingInstructions.filter((it) => it.sourceElementId === it.targetElementId) ?? [];
  const [missing] = plan?.unmappedElementIds ?? [];
  return (
    <>
      {automatic.length > 0 && <p class="hint">{text.migrate.same(automatic.map((it) => name(it.sourceElementId)).join(", "))}</p>}
      <MappingFields process={instance.processDefinitionId} from={model} to={to} unmapped={plan} choices={choices} onChoices={setChoices} />
      <Trouble problem={problem} />
      {plan?.rejection && (
        <p class="trouble" role="alert">
          {missing === undefined ? plan.rejection.detail : text.migrate.needsMapping(name(missing))}
        </p>
      )}
      {plan && <Warnings warnings={plan.warnings} name={name} />}
      <Buttons
        call={plan && !plan.rejection ? call : undefined}
        command={tidemill("migrate", key, "--to", target, ...migrationOptions(choices))}
        name={text.migrate.title}
        told={text.migrate.done}
        onClose={onClose}
      />
    </>
  );
}

function Target(props: Change & { target: string }) {
  const model = useData(async () => readModel(await getText(`process-definitions/${props.target}/xml`)), [props.target], true);
  return <Loaded data={model}>{(to) => <Plan {...props} to={to} />}</Loaded>;
}

function Migrate(change: Change) {
  const { instance, onClose } = change;
  const [wanted, setWanted] = useState("");
  const versions = useData(() => {
    const filter = { processDefinitionId: instance.processDefinitionId };
    return search<Definition>("process-definitions", { filter, sort: [{ field: "version", order: "DESC" }], limit: 1_000 });
  }, [instance.processDefinitionId], true);
  return (
    <Dialog title={text.migrate.title} onClose={onClose}>
      <Loaded data={versions}>
        {({ items }) => {
          const others = items.filter((item) => item.processDefinitionKey !== instance.processDefinitionKey);
          if (others.length === 0) return <p>{text.migrate.alone}</p>;
          // An older version is never preselected.
          const newest = others.find((item) => item.version > instance.processDefinitionVersion);
          const target = others.find((item) => item.processDefinitionKey === wanted) ?? newest;
          const options = others.map((item): [string, string] => [item.processDefinitionKey, `v${item.version}`]);
          return (
            <>
              <Choice
                label={text.migrate.to}
                value={target?.processDefinitionKey ?? ""}
                options={target ? options : [["", text.common.choose], ...options]}
                onValue={setWanted}
              />
              {target ? (
                <Target key={target.processDefinitionKey} {...change} target={target.processDefinitionKey} />
              ) : (
                <Buttons name={text.migrate.title} told={text.migrate.done} onClose={onClose} />
              )}
            </>
          );
        }}
      </Loaded>
    </Dialog>
  );
}

const DIALOGS = { migrate: Migrate, cancel: Cancel };
type Name = keyof typeof DIALOGS;

/** The buttons that open these dialogs. */
export function Changes(props: Omit<Change, "onClose">) {
  const [open, setOpen] = useState<Name>();
  const names: Record<Name, string> = {
    migrate: text.migrate.title,
    cancel: text.instance.cancel,
  };
  const Open = open && DIALOGS[open];
  if (!may("process:change")) return null;
  const isSuspended = props.instance.state === "SUSPENDED";
  const path = `process-instances/${props.instance.processInstanceKey}/${isSuspended ? "resumption" : "suspension"}`;
  const offered: Name[] = isSuspended ? ["cancel"] : ["migrate", "cancel"];
  return (
    <>
      <Act do={() => ask({ method: "POST", path })}>{isSuspended ? text.instance.resume : text.instance.suspend}</Act>
      {offered.map((name) => (
        <button type="button" key={name} onClick={() => setOpen(name)}>
          {names[name]}
        </button>
      ))}
      {Open && <Open {...props} onClose={() => setOpen(undefined)} />}
    </>
  );
}
