// Takes all running instances of one version to another one.

import { useState } from "preact/hooks";

import { type Definition, type ElementCount, ask, getText } from "../api";
import { BatchDialog } from "../bulk";
import { useData } from "../live";
import { MappingFields, isWhole, mapped } from "../mapping";
import { readModel } from "../model";
import { text } from "../text";

async function load(from: Definition, to: Definition) {
  const path = `process-definitions/${from.processDefinitionKey}/statistics/element-instances`;
  const [counts, source, target] = await Promise.all([
    ask<{ items: ElementCount[] }>({ method: "POST", path, body: {} }),
    getText(`process-definitions/${from.processDefinitionKey}/xml`),
    getText(`process-definitions/${to.processDefinitionKey}/xml`),
  ]);
  const ids = counts.items.filter((count) => count.active + count.incidents > 0).map((count) => count.elementId);
  return { ids, source: readModel(source), target: readModel(target) };
}

export function MigrateVersion({ from, to, onClose }: { from: Definition; to: Definition; onClose: () => void }) {
  const [chosen, setChosen] = useState<Record<string, string>>({});
  const { value } = useData(() => load(from, to), [from.processDefinitionKey, to.processDefinitionKey], true);
  const mappingInstructions = value ? mapped(value.ids, value.source, value.target, chosen) : [];
  const filter = { processDefinitionKey: from.processDefinitionKey };
  const migrationPlan = { targetProcessDefinitionKey: to.processDefinitionKey, mappingInstructions };
  const isReady = value !== undefined && isWhole(mappingInstructions);
  return (
    <BatchDialog
      title={text.versions.migrate(`v${from.version}`, `v${to.version}`)}
      what="migration"
      body={isReady ? { filter, migrationPlan } : undefined}
      onClose={onClose}
    >
      {value && (
        <MappingFields
          mappings={mappingInstructions}
          from={value.source}
          to={value.target}
          onChoose={(element, becomes) => setChosen({ ...chosen, [element]: becomes })}
        />
      )}
    </BatchDialog>
  );
}
