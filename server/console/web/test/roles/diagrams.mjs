// An operator reads large diagrams on a laptop and on a phone.

import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { button, page, root, see, step, until, visit, work } from "../tools.mjs";
import { DESKTOP, PHONE, chain, company, inspect, model, serviceTask } from "./company.mjs";

const PUBLIC = join(root, "../shared/conformance/bpmn/deployable");
const shape = (id) => page().locator(`.djs-shape[data-element-id="${id}"] .djs-visual`);

/** Whether an element is inside the canvas, at nearly the size that it has in a modeler. */
const isReadable = (id) =>
  shape(id).evaluate((element) => {
    const [box, canvas] = [element, element.closest(".canvas")].map((it) => it.getBoundingClientRect());
    return element.getScreenCTM().a > 0.85 && box.left >= canvas.left && box.right <= canvas.right && box.top >= canvas.top && box.bottom <= canvas.bottom;
  });
/** The zoom and the offset within the canvas, which itself moves when a line of the header wraps. */
const view = () => page().locator(".canvas .viewport").getAttribute("transform");
const readable = (id) => until(() => isReadable(id), `${id} to be readable`);

async function checkLayout(id) {
  for (const size of [PHONE, DESKTOP]) {
    await page().setViewportSize(size);
    await readable(id);
  }
  const ends = await page().locator("main tbody tr").evaluateAll((rows) => rows.slice(0, 4).map((row) => row.getBoundingClientRect().bottom + scrollY));
  assert.ok(ends.length > 1 && ends.at(-1) <= DESKTOP.height, `the first history rows end at ${ends}`);
}

export async function largeDiagrams() {
  const { call, deploy, create, find, signIn } = await company("large-diagrams", { olga: "--role operator" });
  const complete = (type) => work(call, type, 1, (job) => call(`jobs/${job.jobKey}/completion`, {}));
  const fail = (type) => work(call, type, 1, (job) => call(`jobs/${job.jobKey}/failure`, { retries: 0, errorMessage: "Connection refused\n  at Client.send\n".repeat(20) }));
  const branches = [..."abcdefgh"].map((letter) => Array.from({ length: 12 }, (_, index) => letter + index));
  const body = branches.map((ids) => ids.map(serviceTask).join("") + chain("fork", ...ids)).join("");
  await deploy({ "large.bpmn": model("large", `<parallelGateway id="fork"/>${chain("start", "fork")}${body}`) });
  await signIn("olga");

  await step("a large diagram follows an incident, and many waits leave the history in view", async () => {
    await visit(`#/instances/${await create({}, "large")}`, "large");
    await readable("a0");
    for (const type of branches[7].slice(0, 10)) await complete(type);
    await fail("h10");
    await see("No worker has picked up");
    await checkLayout("h10");
    await inspect("diagram-generated");
  });

  await step("a button visits all active elements, and updates keep the user's own view", async () => {
    const unseen = new Set(branches.slice(0, 7).map(([first]) => first));
    for (let clicks = 0; unseen.size > 0; clicks += 1) {
      assert.ok(clicks < 7, `${[...unseen]} never came into view`);
      await button("Show active elements").click();
      for (const id of unseen) if (await isReadable(id)) unseen.delete(id);
    }
    for (const [tool, type] of [["Zoom in", "b0"], ["Fit to view", "c0"]]) {
      await button(tool).click();
      const before = await view();
      await fail(type);
      await page().locator(`.has-incident[data-element-id=${type}]`).waitFor();
      assert.deepEqual(await view(), before, tool);
    }
    assert.equal(await isReadable("c0"), false);
  });

  if (!existsSync(PUBLIC)) return console.log("SKIP public diagrams: needs ../shared/conformance");
  await step("the active part of public models is readable", async () => {
    const names = ["miwg--C.9.0.bpmn", "miwg--C.9.2.bpmn"];
    await deploy(Object.fromEntries(names.map((name) => [name, readFileSync(join(PUBLIC, name))])));
    await visit(`#/instances/${await create({}, "customer_onboarding_en")}`, "Customer Onboarding");
    await checkLayout("ServiceTask_GetCreditScore");
    await complete("calculateScore");
    await page().locator(".incident-card").waitFor();
    await checkLayout("BusinessRuleTask_CheckApplicationAutomatically");
    await inspect("diagram-onboarding");
    const processInstanceKey = await create({ documentReferenceId: "1", fraudSuspectedId: "1" }, "ManualCheck");
    const [task] = await find("element-instances", { processInstanceKey, type: "USER_TASK" });
    await visit(`#/instances/${processInstanceKey}`, "Manual Check");
    await checkLayout(task.elementId);
    await inspect("diagram-manual-check");
    await visit("#/processes/customer_onboarding_en/report", "Customer Onboarding");
    await page().locator(".heat-5").waitFor();
    await inspect("diagram-report");
  });
}
