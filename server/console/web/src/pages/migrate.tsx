// Migrates all running instances of one version to another one.

import { useState } from "preact/hooks";

import { type Definition, getText } from "../api";
import { BatchDialog } from "../bulk";
import { useData } from "../live";
import { MappingFields, NO_CHOICES, migrationBody, nameIn } from "../mapping";
import { readModel } from "../model";
import { Loaded } from "../parts";
import { Warnings } from "../plan";
import { formatted, text } from "../text";

const load = async ({ processDefinitionKey: key }: Definition) => readModel(await getText(`process-definitions/${key}/xml`));

export function MigrateVersion({ from, to, onClose }: { from: Definition; to: Definition; onClose: () => void }) {
  const [choices, setChoices] = useState(NO_CHOICES);
  const models = useData(() => Promise.all([load(from), load(to)]), [from.processDefinitionKey, to.processDefinitionKey], true);
  return (
    <BatchDialog
      title={text.versions.migrate(`v${from.version}`, `v${to.version}`)}
      what="migration"
      body={{ filter: { processDefinitionKey: from.processDefinitionKey }, migrationPlan: migrationBody(to.processDefinitionKey, choices) }}
      onClose={onClose}
      details={(dryRun) => (
        <Loaded data={models}>
          {([source, target]) => (
            <>
              <MappingFields process={from.processDefinitionId} from={source} to={target} unmapped={dryRun} choices={choices} onChoices={setChoices} />
              {dryRun && dryRun.checkedItemsCount > 0 && (
                <>
                  <p class="hint">{text.plan.checked(dryRun.checkedItemsCount, dryRun.rejectedItemsCount)}</p>
                  {dryRun.rejections.map(({ message, itemsCount }) => (
                    <p key={message} class="trouble" role="alert">
                      {message} ({formatted(itemsCount)})
                    </p>
                  ))}
                  <Warnings warnings={dryRun.warnings} name={nameIn(source, target)} />
                </>
              )}
            </>
          )}
        </Loaded>
      )}
    />
  );
}
