// A table of decision evaluations.

import type { Api } from "../api/types";
import { href } from "../shell/address";
import { InstanceLink, Row, Table, TimeCell } from "../ui/parts";
import { text } from "../text";

export type Evaluation = Api["DecisionInstanceItem"];

export function EvaluationRows({ items, sort, chosen }: { items: Evaluation[]; sort?: string; chosen?: string }) {
  const { result, instance } = text.columns;
  const head = [
    { label: text.decisions.decision, sort: "decisionDefinitionName" },
    result,
    { label: instance, sort: "processInstanceKey" },
    { label: text.decisions.evaluated, sort: "-evaluationDate" },
  ];
  return (
    <Table head={head} sort={sort}>
      {items.map(({ decisionEvaluationInstanceKey: evaluation, ...item }) => (
        <Row key={evaluation} isChosen={evaluation === chosen}>
          <td class="name">
            <a href={href(["decisions", item.decisionDefinitionKey], { evaluation })}>{item.decisionDefinitionName}</a>{" "}
            <span class="hint">v{item.decisionDefinitionVersion}</span>
          </td>
          <td class="message">
            {item.evaluationFailure ? <span class="bad clamped">{item.evaluationFailure}</span> : <code class="clamped">{item.result}</code>}
          </td>
          <td>{item.processInstanceKey && item.processInstanceKey !== "-1" ? <InstanceLink of={item.processInstanceKey} /> : text.common.none}</td>
          <TimeCell at={item.evaluationDate} />
        </Row>
      ))}
    </Table>
  );
}
