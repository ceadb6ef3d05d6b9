// Reads BPMN files with the library of Camunda's Modeler. Prints the warnings and the user tasks of each.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

const [tool, ...paths] = process.argv.slice(2);
const require = createRequire(`${tool}/`);
const { BpmnModdle } = require("bpmn-moddle");
const zeebe = require("zeebe-bpmn-moddle/resources/zeebe.json");

const results = [];
for (const path of paths) {
  const { warnings, elementsById } = await new BpmnModdle({ zeebe }).fromXML(readFileSync(path, "utf8"));
  const isCurrent = (element) => element.extensionElements?.values?.some((it) => it.$type === "zeebe:UserTask");
  results.push({ warnings: warnings.length, tasks: Object.values(elementsById).filter(isCurrent).map((it) => it.id) });
}
console.log(JSON.stringify(results));
