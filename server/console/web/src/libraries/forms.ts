export { Description, Errors, FeelersTemplating, Form, Label, MarkdownRenderer, getSchemaVariables, runExpressionEvaluation, runUnaryTestEvaluation } from "@bpmn-io/form-js-viewer";
// The library is bundled with its own copy of Preact, which must create the elements that it draws. build.mjs selects that copy.
export { cloneElement, h } from "preact";
