// The processes that the user can start with a form. This page needs only the permission `form:start`.

import { address, go, href, refine } from "../shell/address";
import { type Definition, get, search } from "../api";
import { StartEditor } from "../form/start";
import { useData } from "../api/live";
import { Empty, Loaded, More, Typed, tell } from "../ui/parts";
import { containsAnywhere, limitOf, sortOf } from "../api/query";
import { text } from "../text";

const ROWS = 100;

function Form({ definition, schema }: { definition: Definition; schema: string }) {
  const onStarted = () => {
    go(["start"]);
    tell(text.startForms.started(definition.name ?? definition.processDefinitionId));
  };
  return <StartEditor definition={definition} schema={schema} path="start-forms/submission" onStarted={onStarted} />;
}

async function loadForm(processDefinitionId: string, tenantId?: string) {
  const [definition] = (await search("start-forms", { filter: { processDefinitionId, tenantId } })).items;
  return { definition, form: definition && (await get(`start-forms/${definition.processDefinitionKey}`)) };
}

/** The URL has the ID of the process, so that a link to the form outlives a deployment. */
export function StartForm({ of }: { of: string }) {
  const { tenant } = address.value.query;
  const data = useData(() => loadForm(of, tenant), [of, tenant], true);
  return (
    <Loaded data={data}>
      {({ definition, form }) => (
        <section class="panel task start-form">
          <h1>{definition?.name ?? of}</h1>
          {definition && form ? <Form definition={definition} schema={form.schema} /> : <p>{text.startForms.gone}</p>}
        </section>
      )}
    </Loaded>
  );
}

export function StartForms() {
  const { search: wanted = "", rows } = address.value.query;
  const filter = wanted.trim() ? { $or: containsAnywhere(["name", "processDefinitionId"], wanted.trim()) } : {};
  const query = { filter, sort: sortOf("name"), limit: limitOf(rows, ROWS) };
  const data = useData(() => search("start-forms", query), [query]);
  return (
    <>
      <h1>{text.pages.start}</h1>
      <div class="filters">
        <Typed label={text.tasks.search} value={wanted} onValue={(search) => refine({ search })} />
      </div>
      <Loaded data={data}>
        {({ items, page }) =>
          items.length === 0 ? (
            <Empty title={text.startForms.empty} hint={text.startForms.emptyHint} />
          ) : (
            <div class="inbox start-form">
              <ul>
                {items.map(({ processDefinitionKey: key, processDefinitionId: id, name, tenantId = "" }) => {
                  const isAmbiguous = items.some((other) => other.processDefinitionId === id && other.processDefinitionKey !== key);
                  return (
                    <li key={key} data-row>
                      <a href={href(["start", id], { tenant: tenantId === "<default>" && !isAmbiguous ? "" : tenantId })}>
                        <strong>{name ?? id}</strong>
                        {isAmbiguous && <span class="about">{tenantId}</span>}
                      </a>
                    </li>
                  );
                })}
              </ul>
              {items.length < page.totalItems && <More shown={items.length} page={page} />}
            </div>
          )
        }
      </Loaded>
    </>
  );
}
