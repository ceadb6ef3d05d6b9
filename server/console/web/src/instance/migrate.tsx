// The dialog that migrates a running instance to another version.

import { useState } from "preact/hooks";

import { type Call, getXml } from "../api";
import { tidemill } from "../api/command";
import { useData } from "../api/live";
import { MappingFields, NO_CHOICES, migrationBody, migrationOptions, nameIn } from "./mapping";
import { type Model, readModel } from "../diagram/model";
import { Alert, Choice, Dialog, Loaded, Trouble } from "../ui/parts";
import { Warnings, useInstancePlan } from "./plan";
import { text } from "../text";
import { searchVersions, versionOptions } from "../process/version-options";
import type { Change } from "./changes";
import { SendActions } from "../ui/request";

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
        <Alert>{missing === undefined ? plan.rejection.detail : text.migrate.needsMapping(name(missing))}</Alert>
      )}
      {plan && <Warnings warnings={plan.warnings} name={name} />}
      <SendActions
        call={plan && !plan.rejection ? call : undefined}
        command={tidemill("migrate", key, "--to", target, ...migrationOptions(choices))}
        action={text.migrate.title}
        done={text.migrate.done}
        closeLabel={text.common.close}
        onClose={onClose}
      />
    </>
  );
}

function Target(props: Change & { target: string }) {
  const model = useData(async () => readModel(await getXml(props.target)), [props.target], true);
  return <Loaded data={model}>{(to) => <Plan {...props} to={to} />}</Loaded>;
}

export function MigrateInstance(change: Change) {
  const { instance, onClose } = change;
  const [wanted, setWanted] = useState("");
  const versions = useData(() => searchVersions(instance.processDefinitionId), [instance.processDefinitionId], true);
  return (
    <Dialog title={text.migrate.title} onClose={onClose}>
      <Loaded data={versions}>
        {({ items }) => {
          const others = items.filter((item) => item.processDefinitionKey !== instance.processDefinitionKey);
          if (others.length === 0) return <p>{text.migrate.alone}</p>;
          // An older version is never preselected.
          const newest = others.find((item) => item.version > instance.processDefinitionVersion);
          const target = others.find((item) => item.processDefinitionKey === wanted) ?? newest;
          const options = versionOptions(others);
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
                <SendActions
                  action={text.migrate.title}
                  done={text.migrate.done}
                  closeLabel={text.common.close}
                  onClose={onClose}
                />
              )}
            </>
          );
        }}
      </Loaded>
    </Dialog>
  );
}
