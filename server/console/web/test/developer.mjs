// A developer whose one instance does not go on: found by a business value, understood by its path and its values, and
// compared with one that went well. Then the process owner's question: is the new version better?

import assert from "node:assert/strict";

import { button, client, deploy, open, page, see, shoot, start, step, until, work } from "./tools.mjs";

const ORDER = "samples/order.bpmn";

const row = (text) => page().locator("main tr", { hasText: text });

export async function developer() {
  const url = await start("developer");
  const call = client(url);
  const begin = (variables) => call("process-instances", { processDefinitionId: "order", variables });
  const fail = (job) => call(`jobs/${job.jobKey}/failure`, { retries: 0, errorMessage: "no credit for customer 7" });
  const complete = (job) => call(`jobs/${job.jobKey}/completion`, { variables: { checked: job.type } });

  await step("one instance stands still while others pass", async () => {
    await deploy(url, ORDER);
    await begin({ total: 1_250, orderId: "A-1" });
    await work(call, "check-credit", 1, complete);
    await work(call, "ship", 1, complete);
    await begin({ total: 9_000, orderId: "A-17" });
    await work(call, "check-credit", 1, fail);
  });

  await step("it is found by a value, and its path is seen", async () => {
    await open(url);
    await see("Needs attention");
    await page().keyboard.press("/");
    await page().locator("dialog input").fill("A-17");
    await see("Variable orderId in instance");
    await page().keyboard.press("Enter");
    await see("no credit for customer 7");
    await page().locator(".has-incident[data-element-id=check-credit]").waitFor();
    await shoot("developer-instance");
  });

  await step("the keys go through its time", async () => {
    await page().keyboard.press("Home");
    await page().locator(".travel.is-past").waitFor();
    await page().locator(".has-incident").waitFor({ state: "detached" });
    await shoot("developer-past");
    assert.match(page().url(), /at=\d+/, "the address has the moment");
    await page().keyboard.press("End");
    await page().locator(".has-incident[data-element-id=check-credit]").waitFor();
  });

  await step("each value tells where it came from, and what it was before", async () => {
    await button("Variables").click();
    await row("total").getByRole("button", { name: "Edit" }).click();
    await page().getByLabel("Value").fill("90");
    await button("Save").click();
    await row("total").getByText("through the API or console").waitFor();
    await row("total").getByRole("button", { name: "1 previous value" }).click();
    await row("total").getByText("at instance start").waitFor();
    await shoot("developer-variables");
    await page().keyboard.press("ArrowLeft");
    await row("total").getByText("9000").waitFor();
    await page().keyboard.press("End");
    await page().getByRole("button", { name: /^Records/ }).click();
    await row("no credit for customer 7").first().waitFor();
    await shoot("developer-records");
    await page().getByRole("button", { name: /^History/ }).click();
  });

  await step("steps are a list, a tree or a timeline", async () => {
    for (const [name, view] of [["Timeline", "time"], ["Tree", "tree"], ["List", "list"]]) {
      await button(name).click();
      await row("Check credit").waitFor();
      await shoot(`developer-${view}`);
    }
  });

  await step("the first step that differs from a healthy one is told", async () => {
    await button("Compare").click();
    await see("First difference");
    const sides = await page().locator(".pair .panel").allInnerTexts();
    assert.deepEqual(sides.map((side) => side.match(/Incident|Completed/)[0]), ["Incident", "Completed"]);
    await row("orderId").waitFor();
    await shoot("developer-compare");
  });

  await step("its token is moved past the step", async () => {
    await button("Modify").click();
    await page().locator(".djs-shape[data-element-id=ship]").click();
    await button("Move token here").click();
    await shoot("developer-move");
    await button("Apply").click();
    await page().locator(".is-active[data-element-id=ship]").waitFor();
    await work(call, "ship", 1, complete);
    await page().locator("h1 .pill.completed").waitFor();
  });

  await step("an instance is taken to a new version", async () => {
    await begin({ total: 20, orderId: "A-18" });
    await deploy(url, ORDER, (text) => text.replace('type="ship"', 'type="ship-fast"').replace('name="Ship it"', 'name="Ship it fast"'));
    await page().goto(`${url}#/instances?state=ACTIVE`);
    await page().locator("main td a.key").click();
    await button("Migrate").click();
    await see("Mapped automatically: Ship it");
    await page().locator("dialog").getByRole("button", { name: "Migrate", exact: true }).click();
    await see("Version 2");
    await work(call, "ship", 1, complete);
  });

  await step("the process owner sees where time goes, and what a new version changes", async () => {
    await page().goto(`${url}#/processes/order`);
    await page().getByLabel("Version").selectOption({ label: "v1" });
    const label = await page().locator(".head .field > span").evaluate((span) => span.clientHeight / parseFloat(getComputedStyle(span).lineHeight));
    assert.equal(Math.round(label), 1, "the label is not broken into lines");
    await button("Duration").click();
    await page().locator(".diagram [class*=heat-]").first().waitFor();
    await shoot("owner-heat");
    await page().getByRole("link", { name: "Compare versions" }).click();
    await see("Order: v1 → v2");
    const change = row("taskDefinition type");
    await change.waitFor();
    assert.match(await change.innerText(), /ship\s+ship-fast/);
    await page().locator(".is-changed[data-element-id=ship]").first().waitFor();
    await shoot("owner-compare");
  });

  await step("records are seen as they come, and thinned", async () => {
    await page().goto(`${url}#/live?type=PROCESS_INSTANCE_CREATION`);
    await begin({ total: 30, orderId: "A-19" });
    await row("created").first().waitFor();
    await shoot("live");
    const kept = (await page().goto(`${url}#/live`), page());
    await until(async () => (await kept.locator("main tr").count()) > 10, "records");
  });

  await step("the history can be paused", async () => {
    await page().goto(`${url}#/sinks`);
    await row("history").getByRole("button", { name: "Pause" }).click();
    await row("history").getByText("Paused").waitFor();
    await shoot("cluster-paused");
    await row("history").getByRole("button", { name: "Resume" }).click();
    await row("history").getByText("Running").waitFor();
  });

  await step("backups and problems are shown", async () => {
    const backups = { last_backup_ms: 1_800_000_000_000, restorable_ms: null };
    const problems = [{ kind: "backups", message: "a scheduled backup has <b>failed</b>" }];
    await page().route("**/health", (route) => route.fulfill({ json: { status: "DEGRADED", backups, problems } }));
    await page().goto(`${url}#/cluster`);
    await page().getByText(problems[0].message).waitFor();
    await page().locator('dt:text("Last backup") + dd time[datetime^="2027-01-15"]').waitFor();
    await page().unroute("**/health");
  });

  await step("a failing exporter is shown with its reason", async () => {
    const body = JSON.stringify({ type: "file", path: "out", "min-free-bytes": "1000TiB" });
    await fetch(`${url}sinks/archive`, { method: "POST", headers: { "content-type": "application/json" }, body });
    await page().goto(`${url}#/sinks`);
    await row("archive").getByText("min-free-bytes").first().waitFor();
    await shoot("cluster-exporter");
    await fetch(`${url}sinks/archive/remove`, { method: "POST" });
  });
}
