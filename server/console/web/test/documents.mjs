// Documents in forms: the file picker and the document preview.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

import { button, client, deploy, open, page, shoot, start, step, until, visit, work } from "./tools.mjs";

const PIXEL = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==";
const FILES = [
  { name: "pixel.png", mimeType: "image/png", buffer: Buffer.from(PIXEL, "base64") },
  { name: "page.html", mimeType: "text/html", buffer: Buffer.from("<h1>A page</h1>") },
  { name: "empty.pdf", mimeType: "application/pdf", buffer: Buffer.from("%PDF-1.4\n%%EOF\n") },
];

export async function documents() {
  const url = await start("documents");
  const call = client(url);
  for (const name of ["scan.form", "scan.bpmn"]) await deploy(url, `server/console/web/test/${name}`);

  await step("picked files are uploaded, and the next form shows them", async () => {
    await open(url);
    await visit("#/processes/scan", "Scan");
    await button("Start instance").click();
    await page().locator("input[type=file][multiple].fjs-hidden").setInputFiles(FILES);
    await page().getByText("3 files selected").waitFor();
    await button("Start").click();
    await visit("#/tasks", "Tasks");
    await page().locator(".inbox a").click();
    await until(() => page().getByAltText("pixel.png").evaluate((image) => image.naturalWidth === 1), "the image");
    await page().locator("embed[src^=blob]").waitFor();
    await shoot("documents");
    const download = page().waitForEvent("download");
    await button("Download page.html").click();
    assert.deepEqual(readFileSync(await (await download).path()), FILES[1].buffer);
  });

  await step("a file picker that is left alone keeps its documents", async () => {
    await page().getByRole("button", { name: "Complete", exact: true }).click();
    await work(call, "archive", 1, async (job) => {
      const found = job.variables.files.map(({ metadata }) => [metadata.fileName, metadata.contentType, metadata.size]);
      assert.deepEqual(found, FILES.map(({ name, mimeType, buffer }) => [name, mimeType, buffer.length]));
      await call(`jobs/${job.jobKey}/completion`, {});
    });
  });
}
