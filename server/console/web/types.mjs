// Generates the types of the API from the OpenAPI document of a temporary broker.
//
//   node types.mjs [PATH/TO/tidemill]

import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";

import generate, { astToString } from "openapi-typescript";

const binary = process.argv[2] ?? process.env.TEST_BINARY ?? join(import.meta.dirname, "../../../target/debug/tidemill");
const broker = spawn(binary, ["dev", "--free-ports", "--exit-with-parent", "--output", "json"], { stdio: ["pipe", "pipe", "inherit"] });
try {
  const { value: line } = await createInterface(broker.stdout)[Symbol.asyncIterator]().next();
  const document = await (await fetch(`${JSON.parse(line).data.httpUrl}/v2/openapi.json`)).json();
  // Only a request may have a key as a number.
  document.components.schemas.Key = { type: "string" };
  const types = await generate(document, { defaultNonNullable: false, emptyObjectsUnknown: true });
  writeFileSync(join(import.meta.dirname, "src/api/schema.d.ts"), astToString(types));
} finally {
  broker.kill();
}
