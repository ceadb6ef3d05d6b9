// Diagrams with collapsed subprocesses, modification on the diagram, missing workers, and decision tables.

import assert from "node:assert/strict";

import { accessible, button, client, deploy, open, page, see, shoot, start, step, told, until, visit, work } from "./tools.mjs";

const FOLDER = "server/console/web/test";
const VARIABLES = { claim: { amount: 900, kind: "theft" }, deductible: 100, limit: 500 };

const shape = (id) => page().locator(`.djs-shape[data-element-id="${id}"]`);
const badge = (id, kind) => page().locator(`[data-container-id="${id}"] .badge.${kind}`);
const panel = () => page().getByRole("region", { name: "Modify instance" });
const select = (label) => panel().getByLabel("Element").selectOption({ label });
const matchedRules = () => page().locator(".is-matched .rule-index").allInnerTexts();

/** The licenses of the bpmn.io libraries require that their logo is visible and not covered. */
async function assertLogoOnTop() {
  await page().locator(".bjs-powered-by").click({ trial: true });
}

export async function models() {
  const url = await start("models");
  const call = client(url);
  for (const name of ["risk.dmn", "claim.bpmn", "parcels.bpmn"]) await deploy(url, `${FOLDER}/${name}`);
  const begin = async (id) => (await call("process-instances", { processDefinitionId: id, variables: VARIABLES })).processInstanceKey;
  const activeElements = async (key) => {
    const { elements } = await (await fetch(`${url}query/instance/${key}`)).json();
    return elements.map(({ elementId }) => elementId).slice(1).sort();
  };
  const claim = await begin("Process_0claim1");

  await step("an instance explains that its jobs have no worker, and how to enable the REST connector", async () => {
    await open(url, {}, { place: `#/instances/${claim}` });
    await see("No worker has picked up jobs of type policy. Check that a worker for this job type is running.");
    await see("No worker has picked up jobs of type io.camunda:http-json:1. Check that the REST connector is running.");
    await work(call, "policy", 1, async (job) => {
      await see("Check policy is being handled by a worker");
      assert.equal(await page().locator(".warning").count(), 1);
      await call(`jobs/${job.jobKey}/failure`, { retries: 0, errorMessage: "The policy has expired" });
    });
  });

  await step("a collapsed subprocess shows the incidents and tokens inside it, and can be opened", async () => {
    await badge("checks", "incident").getByText("1").waitFor();
    assert.equal(await badge("checks", "active").innerText(), "1");
    assert.ok(await shape("Activity_0policy").isHidden());
    await button("Open Run checks").click();
    await badge("Activity_0policy", "incident").waitFor();
    await page().locator(".bjs-breadcrumbs").getByRole("link", { name: "Claim handling" }).click();
    await shape("Activity_0policy").waitFor({ state: "hidden" });
    await button("Show in diagram").click();
    await shape("Activity_0policy").waitFor();
    await page().getByRole("button", { name: /^Filtered by/ }).click();
    await page().locator("tbody").getByRole("button", { name: "Parallel gateway" }).waitFor();
    assert.doesNotMatch(await page().locator("main").innerText(), /Activity_0|Gateway_0|Process_0|StartEvent_1/);
    await accessible("an instance");
  });

  await step("the diagram zooms and fills the screen", async () => {
    const width = async () => Math.round((await shape("fraud").boundingBox()).width);
    await button("Fit to view").click();
    const fitted = await width();
    await button("Zoom in").click();
    assert.ok((await width()) > fitted);
    await button("Fit to view").click();
    assert.equal(await width(), fitted);
    await button("Zoom out").click();
    assert.ok((await width()) < fitted);
    const fillsWindow = () => page().locator(".canvas").evaluate((canvas) => canvas.clientHeight > 0.85 * innerHeight);
    await button("Full screen").click();
    await until(fillsWindow, "full screen");
    await assertLogoOnTop();
    await button("Exit full screen").click();
    await until(async () => !(await fillsWindow()), "the normal size");
  });

  await step("tokens are moved and canceled on the diagram, and nothing changes before the preview is applied", async () => {
    await button("Modify").click();
    await shape("fraud").click();
    await button("Cancel token").click();
    await shape("Activity_0policy").click();
    await button("Move token").click();
    await page().locator(".bjs-breadcrumbs").getByRole("link", { name: "Claim handling" }).click();
    await shape("rate").click();
    await see("Move the token from “Check policy” to “Rate the claim”");
    await see("“Run checks” will also be canceled");
    assert.deepEqual([await badge("rate", "added").innerText(), await badge("checks", "canceled").innerText()], ["+1", "−2"]);
    await panel().getByText("Set variables").click();
    await page().getByLabel("Process variables").fill('{"limit": 1000}');
    await shoot("modify");
    await accessible("a modification");
    assert.deepEqual(await activeElements(claim), ["Activity_0policy", "checks", "fraud"]);
    await button("Apply").click();
    await told("Instance modified.");
    assert.deepEqual(await activeElements(claim), ["pay"]);
  });

  await step("an instance links to its decision, which highlights the matched rule", async () => {
    await page().getByRole("button", { name: /^Decisions/ }).click();
    await page().getByRole("link", { name: "Claim risk" }).click();
    await see("Rule 1 matched.");
    await until(async () => (await matchedRules()).join() === "1", "the highlighted rule");
    await see("<b>Ask for the police report</b>");
    // The logo opens a notice. Both have inline styles, which the content security policy has to allow.
    await page().locator(".bjs-powered-by").click();
    await page().locator(".bjs-powered-by-lightbox .backdrop").click({ position: { x: 5, y: 5 } });
  });

  await step("a decision names its inputs, including those of the decisions it requires", async () => {
    const form = page().getByRole("region", { name: "Test this decision" });
    const values = { "Kind of claim (claim.kind)": "theft", limit: "500", "claim.amount": "900", deductible: "100" };
    assert.deepEqual((await form.locator("label").allInnerTexts()).sort(), Object.keys(values).sort());
    for (const [label, value] of Object.entries(values)) await form.getByLabel(label).fill(value);
    await button("Evaluate").click();
    await see("Rule 2 matched.");
    await until(async () => (await matchedRules()).join() === "2", "the highlighted rule");
    await shoot("decision");
    await button("Net loss").click();
    await see("floor(claim.amount - deductible)");
    assert.equal(await page().locator(".output").innerText(), "800");
    await assertLogoOnTop();
  });

  await step("the preview knows that a branch waiting at a join keeps the instance alive", async () => {
    const key = await begin("Process_0claim1");
    await work(call, "policy", 1, (job) => call(`jobs/${job.jobKey}/completion`, {}));
    await visit(`#/instances/${key}`, "Claim handling");
    await see("is waiting for another branch");
    await button("Modify").click();
    await select("Check for fraud");
    await button("Cancel token").click();
    await button("Apply").click();
    await panel().waitFor({ state: "detached" });
    assert.deepEqual(await activeElements(key), ["checks"]);
  });

  await step("one token of a multi-instance subprocess is moved within its own iteration", async () => {
    const key = await begin("parcels");
    await visit(`#/instances/${key}`, "Parcels");
    await button("Modify").click();
    await select("Pack");
    await panel().getByLabel("Token").selectOption({ index: 2 });
    await button("Move token").click();
    await select("Print label");
    await button("Move token here").click();
    await button("Apply").click();
    await panel().waitFor({ state: "detached" });
    assert.deepEqual(await activeElements(key), ["each", "each", "each", "label", "pack"]);
    await work(call, "label", 1, ({ variables }) => assert.equal(variables.parcel, 2));
  });

  await step("a worker that has gone quiet is reported", async () => {
    await visit(`#/instances/${await begin("Process_0claim1")}`, "Claim handling");
    await page().clock.setFixedTime(Date.now() + 3_600_000);
    await see("No worker is picking up jobs of type policy (last activity: 1 hr. ago).");
  });
}
