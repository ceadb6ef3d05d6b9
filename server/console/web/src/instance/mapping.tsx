// The choices of a migration. The broker maps everything else by ID.

import { useRef, useState } from "preact/hooks";

import { type Model, type ModelElement, isFlowNode } from "../diagram/model";
import { Checkbox, Choice } from "../ui/parts";
import type { Unmapped } from "./plan";
import { text } from "../text";

export interface Choices {
  /** The target ID for each source ID that the user has mapped. */
  targets: Record<string, string>;
  resetsEvents: boolean;
}

export const NO_CHOICES: Choices = { targets: {}, resetsEvents: false };

const explicit = ({ targets }: Choices) => Object.entries(targets).filter(([, target]) => target !== "");

/** The body of a migration, or the `migrationPlan` of a batch operation. */
export const migrationBody = (targetProcessDefinitionKey: string, choices: Choices) => ({
  targetProcessDefinitionKey,
  mappingInstructions: explicit(choices).map(([sourceElementId, targetElementId]) => ({ sourceElementId, targetElementId })),
  autoMapping: choices.resetsEvents ? "ELEMENTS" : "ELEMENTS_AND_EVENTS",
});

/** Formats the choices as options of `tidemill migrate`. */
export const migrationOptions = (choices: Choices) => [
  ...explicit(choices).flatMap((pair) => ["--map", pair.join("=")]),
  ...(choices.resetsEvents ? ["--reset-events"] : []),
];

/** The name of an element in either version. */
export const nameIn = (from: Model, to: Model) => (id: string) => (from.elements.get(id) ?? to.elements.get(id))?.name ?? id;

/** Flow nodes, and the sequence flows on which tokens can wait at a join. */
function mappable(model: Model, process: string): ModelElement[] {
  const joins = [...Map.groupBy(model.flows, ({ target }) => target)].filter(
    ([id, flows]) => flows.length > 1 && /^(parallel|inclusive)Gateway$/.test(model.elements.get(id)?.type ?? ""),
  );
  const flows = new Set(joins.flatMap(([, flows]) => flows.map(({ id }) => id)));
  return [...model.elements.values()].filter((element) => element.process === process && (isFlowNode(element) || flows.has(element.id)));
}

/** Returns a function that names an element, with its ID if another one has the same name. */
export function labeler(elements: ModelElement[]): (element: ModelElement) => string {
  const byName = Map.groupBy(elements, ({ name }) => name);
  return ({ id, name }) => (byName.get(name)!.length > 1 ? `${name} (${id})` : name);
}

/** A field for each element. Elements that the broker could not map come first, and the others are collapsed. */
export function MappingFields(props: {
  process: string;
  targetProcess?: string;
  from: Model;
  to: Model;
  unmapped?: Unmapped;
  choices: Choices;
  onChoices: (choices: Choices) => void;
}) {
  const { process, unmapped, choices, onChoices } = props;
  // A field stays in its place once the user has mapped its element.
  const reported = useRef(new Set<string>()).current;
  unmapped?.unmappedElementIds.forEach((id) => reported.add(id));
  if (!choices.resetsEvents) unmapped?.unmappedEventIds.forEach((id) => reported.add(id));
  const [sources, targets] = [mappable(props.from, process), mappable(props.to, props.targetProcess ?? process)];
  const [sourceLabel, targetLabel] = [labeler(sources), labeler(targets)];
  const byType = Map.groupBy(targets, ({ type }) => type);
  const field = (source: ModelElement) => {
    const candidates = byType.get(source.type) ?? [];
    const isAutomatic = !reported.has(source.id) && candidates.some(({ id }) => id === source.id);
    return (
      <Choice
        key={source.id}
        label={text.migrate.becomes(sourceLabel(source))}
        value={Object.hasOwn(choices.targets, source.id) ? choices.targets[source.id]! : ""}
        options={[
          ["", isAutomatic ? text.migrate.sameId : text.migrate.unmapped],
          ...candidates.map((target): [string, string] => [target.id, targetLabel(target)]),
        ]}
        onValue={(target) => onChoices({ ...choices, targets: { ...choices.targets, [source.id]: target } })}
      />
    );
  };
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      {sources.filter(({ id }) => reported.has(id)).map(field)}
      <details class="mappings" onToggle={(event) => setOpen(event.currentTarget.open)}>
        <summary>{text.migrate.others}</summary>
        {isOpen && sources.filter(({ id }) => !reported.has(id)).map(field)}
      </details>
      <Checkbox
        label={text.migrate.resetEvents}
        value={choices.resetsEvents}
        onValue={(resetsEvents) => onChoices({ ...choices, resetsEvents })}
      />
    </>
  );
}
