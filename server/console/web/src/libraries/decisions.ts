// The viewers of dmn-js for decision tables and literal expressions. Its viewer for requirements diagrams is left out.

import DecisionTableViewer from "dmn-js-decision-table/lib/Viewer";
import LiteralExpressionViewer from "dmn-js-literal-expression/lib/Viewer";
import Manager from "dmn-js-shared/lib/base/Manager";

export { FeelAnalyzer } from "@bpmn-io/feel-analyzer";

const hasLogic = (type: string) => (element: { decisionLogic?: { $type: string } }) => element.decisionLogic?.$type === type;

export class DecisionViewer extends Manager {
  _getViewProviders() {
    return [
      { id: "decisionTable", constructor: DecisionTableViewer, opens: hasLogic("dmn:DecisionTable") },
      { id: "literalExpression", constructor: LiteralExpressionViewer, opens: hasLogic("dmn:LiteralExpression") },
    ];
  }
}
