export { FeelersTemplating, Form, MarkdownRenderer, Numberfield, getSchemaVariables } from "@bpmn-io/form-js-viewer";
