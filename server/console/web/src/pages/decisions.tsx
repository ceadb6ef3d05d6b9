// The deployed decisions and their recent evaluations.

import type { Api } from "../api/types";
import { address, href } from "../shell/address";
import { search } from "../api";
import { EvaluationRows } from "../decision/evaluations";
import { DeployButton } from "../process/deploy";
import { DateFilter } from "../ui/list";
import { useData } from "../api/live";
import { Empty, Loaded, LoadedPage, PageHead, Row, Table, Take } from "../ui/parts";
import { ROWS_MAX, between, isInvalidDate, limitOf, sortOf } from "../api/query";
import { text } from "../text";

const ROWS = 50;

export type Decision = Api["DecisionDefinitionItem"];

/** The evaluations of one decision definition, or of all. */
export function Evaluations({ decision, chosen }: { decision?: string; chosen?: string }) {
  const { sort = "-evaluationDate", since, until, rows } = address.value.query;
  const isInvalid = [since, until].some(isInvalidDate);
  const filter = { decisionDefinitionKey: decision, evaluationDate: isInvalid ? undefined : between(since, until) };
  const asked = { filter, sort: sortOf(sort), limit: limitOf(rows, ROWS) };
  const data = useData(() => search("decision-instances", asked), [asked]);
  return (
    <>
      <h2>{text.decisions.latest}</h2>
      <div class="filters">
        <DateFilter label={text.decisions.since} name="since" />
        <DateFilter label={text.decisions.until} name="until" />
        <Take what="decision-instances" search={asked} />
      </div>
      {isInvalid && <p class="trouble">{text.instances.faults.date}</p>}
      <LoadedPage data={data} empty={<p class="hint">{text.decisions.none}</p>}>
        {(items) => <EvaluationRows items={items} sort={sort} chosen={chosen} />}
      </LoadedPage>
    </>
  );
}

export function Decisions() {
  const data = useData(() => search("decision-definitions", { filter: { isLatestVersion: true }, sort: sortOf("name"), limit: ROWS_MAX }));
  return (
    <>
      <PageHead title={text.pages.decisions}>
        <DeployButton />
      </PageHead>
      <Loaded data={data}>
        {({ items, page }) =>
          items.length === 0 ? (
            <Empty title={text.decisions.empty} hint={text.decisions.emptyHint} />
          ) : (
            <>
              <Table head={[text.decisions.decision, text.columns.version]}>
                {items.map((decision) => (
                  <Row key={decision.decisionDefinitionKey}>
                    <td class="name">
                      <a href={href(["decisions", decision.decisionDefinitionKey])}>{decision.name}</a>{" "}
                      <span class="hint">{decision.decisionDefinitionId}</span>
                    </td>
                    <td class="numeric">{decision.version}</td>
                  </Row>
                ))}
              </Table>
              {items.length < page.totalItems && <p class="more">{text.common.shown(items.length, page.totalItems, false)}</p>}
              <Evaluations />
            </>
          )
        }
      </Loaded>
    </>
  );
}
