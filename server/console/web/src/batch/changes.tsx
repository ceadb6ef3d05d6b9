// The dialogs that migrate many instances of one process, or move their tokens.

import { useState } from "preact/hooks";

import { type Definition, type Filter, getXml, searchAll } from "../api";
import type { Body, DryRun } from "./operations";
import { BatchDialog } from "./bulk";
import { useData } from "../api/live";
import { type Choices, MappingFields, NO_CHOICES, labeler, migrationBody, nameIn } from "../instance/mapping";
import { type Model, isFlowNode, isReachable, readModel } from "../diagram/model";
import { Alert, Choice, Loaded, Trouble } from "../ui/parts";
import { Warnings } from "../instance/plan";
import { ROWS_MAX } from "../api/query";
import { formatted, text } from "../text";
import { searchVersions, versionOptions } from "../process/version-options";

export interface Instances {
  filter: Filter;
  process: string;
  /** The keys of their versions. */
  definitions: string[];
  onStart?: () => void;
  onClose: () => void;
}

/** The models by the key of their version. */
async function loadModels(definitions: string[]): Promise<Map<string, Model>> {
  const models = new Map<string, Model>();
  for (const key of definitions) models.set(key, readModel(await getXml(key)));
  return models;
}

/** The elements of several versions together. If an ID has several types, one that `target` cannot map by ID is used. */
function merged(versions: Map<string, Model>, target?: Model): Model {
  const models = [...versions.values()];
  const elements = models.flatMap(({ elements }) => [...elements]);
  const changed = elements.filter(([id, { type }]) => target?.elements.get(id)?.type !== type);
  return { elements: new Map([...elements, ...changed]), flows: models.flatMap(({ flows }) => flows) };
}

async function loadMigration(definitions: string[], key: string) {
  // Instances that already have the target version are left out.
  const [sources, to] = [await loadModels(definitions.filter((it) => it !== key)), merged(await loadModels([key]))];
  return { key, sources, from: merged(sources, to), to };
}

/**
 * The broker rejects the mapping of an element that an instance's version does not have. Versions therefore share a batch
 * operation only if the same mappings apply to them.
 */
function migrationBodies(filter: Filter, process: string, { key, sources, to }: Awaited<ReturnType<typeof loadMigration>>, choices: Choices): Body[] {
  const plans = [...sources].map(([source, { elements }]) => {
    const applies = ([id, target]: [string, string]) => elements.get(id)?.process === process && elements.get(id)?.type === to.elements.get(target)?.type;
    return { source, plan: migrationBody(key, { ...choices, targets: Object.fromEntries(Object.entries(choices.targets).filter(applies)) }) };
  });
  return [...Map.groupBy(plans, ({ plan }) => JSON.stringify(plan)).values()].map((same) => ({
    filter: { ...filter, processDefinitionKey: { $in: same.map(({ source }) => source) } },
    migrationPlan: same[0]!.plan,
  }));
}

function Checked({ dryRun, name }: { dryRun?: DryRun; name: (id: string) => string }) {
  if (!dryRun || dryRun.checkedItemsCount === 0) return null;
  return (
    <>
      <p class="hint">{text.plan.checked(dryRun.checkedItemsCount, dryRun.rejectedItemsCount)}</p>
      {dryRun.rejections.map(({ message, itemsCount }) => (
        <Alert key={message}>{message} ({formatted(itemsCount)})</Alert>
      ))}
      <Warnings warnings={dryRun.warnings} name={name} />
    </>
  );
}

/** Without `to`, the user selects the target. */
export function MigrateInstances({ filter, process, definitions, to, title, onStart, onClose }: Instances & { to?: Definition; title?: string }) {
  const [targetProcess, setTargetProcess] = useState(process);
  const [targetKey, setTargetKey] = useState("");
  const [choices, setChoices] = useState(NO_CHOICES);
  const processes = useData(() => searchAll("process-definitions", { filter: { isLatestVersion: true } }, to ? 1 : ROWS_MAX), [], true);
  const versions = useData(() => searchVersions(targetProcess), [targetProcess], true);
  const offered = versions.value?.items.filter((it) => it.processDefinitionId === targetProcess) ?? [];
  const target = to ?? offered.find((it) => it.processDefinitionKey === targetKey);
  const key = target?.processDefinitionKey;
  const models = useData(async () => (key ? loadMigration(definitions, key) : undefined), [key], true);
  const select = (process: string, key: string) => {
    setTargetProcess(process);
    setTargetKey(key);
    setChoices(NO_CHOICES);
  };
  return (
    <BatchDialog
      title={title ?? text.batches.types.MIGRATE_PROCESS_INSTANCE}
      what="migration"
      body={key && models.value?.key === key ? migrationBodies(filter, process, models.value, choices) : undefined}
      onStart={onStart}
      onClose={onClose}
      details={(dryRun) =>
        target && (
          <Loaded data={models}>
            {({ key: loaded, from, to }) =>
              loaded === key && (
                <>
                  <MappingFields
                    key={key}
                    process={process}
                    targetProcess={target.processDefinitionId}
                    from={from}
                    to={to}
                    unmapped={dryRun}
                    choices={choices}
                    onChoices={setChoices}
                  />
                  <Checked dryRun={dryRun} name={nameIn(from, to)} />
                </>
              )
            }
          </Loaded>
        )
      }
    >
      {!to && (
        <>
          <Choice
            label={text.migrate.toProcess}
            value={targetProcess}
            options={[...new Set([process, ...(processes.value?.items ?? []).map((it) => it.processDefinitionId)])].map((id) => [id, id])}
            onValue={(process) => select(process, "")}
          />
          <Choice
            label={text.migrate.to}
            value={targetKey}
            options={[["", text.common.choose], ...versionOptions(offered)]}
            onValue={(key) => select(targetProcess, key)}
          />
          <Trouble problem={versions.problem} />
        </>
      )}
    </BatchDialog>
  );
}

export function MoveTokens({ filter, process, definitions, onStart, onClose }: Instances) {
  const [source, setSource] = useState(typeof filter.elementId === "string" ? filter.elementId : "");
  const [target, setTarget] = useState("");
  const model = useData(async () => merged(await loadModels(definitions)), [], true);
  const elements = [...(model.value?.elements.values() ?? [])].filter((it) => it.process === process && isFlowNode(it));
  const label = labeler(elements);
  const optionsOf = (offered: typeof elements): [string, string][] => [["", text.common.choose], ...offered.map((it): [string, string] => [it.id, label(it)])];
  const moveInstructions = [{ sourceElementId: source, targetElementId: target }];
  // A filter has only one condition on an element, so an element in the filter is also the source.
  const sources = elements.filter((it) => typeof filter.elementId !== "string" || it.id === filter.elementId);
  const atSource = filter.elementId === undefined ? { elementId: source, elementInstanceState: "ACTIVE" } : {};
  return (
    <BatchDialog
      title={text.move.tokens}
      what="modification"
      body={source && target ? { filter: { ...filter, ...atSource }, moveInstructions } : undefined}
      onStart={onStart}
      onClose={onClose}
      details={(dryRun) => <Checked dryRun={dryRun} name={(id) => model.value?.elements.get(id)?.name ?? id} />}
    >
      <Trouble problem={model.problem} />
      <Choice label={text.move.from} value={source} options={optionsOf(sources)} onValue={setSource} />
      <Choice label={text.move.to} value={target} options={optionsOf(elements.filter(isReachable))} onValue={setTarget} />
    </BatchDialog>
  );
}
