// Migrations and modifications in the console leave an instance in the same state as those of the command line.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";

import { accessible, binary, button, client, deploy, open, page, see, shoot, start, step, told, until, visit, work } from "./tools.mjs";

const PARCELS = "server/console/web/test/parcels.bpmn";
const dialog = () => page().locator("dialog");

const boundary = (id, name, definition) => `<boundaryEvent id="${id}" name="${name}" attachedToRef="each">
  <outgoing>from-${id}</outgoing>${definition}</boundaryEvent>
  <endEvent id="${id}-end" /><sequenceFlow id="from-${id}" sourceRef="${id}" targetRef="${id}-end" />`;
const timer = (id, name, days) => boundary(id, name, `<timerEventDefinition><timeDuration>P${days}D</timeDuration></timerEventDefinition>`);
const SHIP = `<serviceTask id="ship" name="Ship"><extensionElements><zeebe:taskDefinition type="ship" /></extensionElements></serviceTask>
  <sequenceFlow id="to-ship" sourceRef="each" targetRef="ship" />`;
const version = (more) => (text) => text.replace("</process>", `${SHIP}${timer("deadline", "Deadline", 14)}${more}</process>`);

export async function plans() {
  const url = await start("plans");
  const call = client(url);
  const cli = (...words) => promisify(execFile)(binary, [...words, "--address", url.slice(0, -1)]);
  const begin = async () => (await call("process-instances", { processDefinitionId: "parcels", processDefinitionVersion: 1 })).processInstanceKey;
  const query = async (key) => (await fetch(`${url}query/instance/${key}`)).json();
  const dueDates = async (key) => (await query(key)).elements.flatMap(({ waitsFor }) => waitsFor).filter(({ elementId }) => elementId === "deadline").map(({ dueDate }) => dueDate);
  const state = async (key) => {
    const { version, elements } = await query(key);
    return [version, elements.map(({ elementId, waitsFor }) => [elementId, ...waitsFor.map((wait) => wait.elementId ?? wait.type)].join()).sort()];
  };
  await deploy(url, PARCELS, version(timer("reminder", "Reminder", 7)));
  await deploy(url, PARCELS, (text) => version("")(text).replaceAll('"pack"', '"wrap"').replace('"Pack"', '"Wrap"'));

  await step("all tokens that leave a multi-instance subprocess merge into one", async () => {
    const [key, control] = [await begin(), await begin()];
    await open(url, {}, { place: `#/instances/${key}` });
    await button("Modify").click();
    const element = page().getByRole("region", { name: "Modify instance" }).getByLabel("Element");
    await element.selectOption({ label: "Pack" });
    await button("Move token").click();
    await element.selectOption({ label: "Ship" });
    await button("Move token here").click();
    await see("The timer “Deadline” will be canceled.");
    await button("Apply").click();
    await told("Instance modified.");
    await cli("modify", control, "--move", "pack=ship");
    assert.deepEqual(await state(key), [1, ["parcels", "ship,JOB"]]);
    assert.deepEqual(await state(key), await state(control));
    await work(call, "ship", 2, (job) => call(`jobs/${job.jobKey}/completion`, {}));
  });

  await step("a migration asks for the missing mapping, shows its warnings, and keeps deadlines", async () => {
    const [key, control] = [await begin(), await begin()];
    const due = await dueDates(key);
    await visit(`#/instances/${key}`, "Parcels");
    await button("Migrate").click();
    await see("“Pack” is active");
    const confirm = dialog().getByRole("button", { name: "Migrate", exact: true });
    assert.ok(await confirm.isDisabled());
    await dialog().getByLabel("Map “Pack” to").selectOption({ label: "Wrap" });
    await see("The timer “Reminder” will be canceled.");
    await dialog().getByLabel("Restart the timers").check();
    await see("The timer “Deadline” will restart.");
    await dialog().getByText("Map other elements").click();
    await dialog().getByLabel("Map “Print label” to").waitFor();
    await shoot("migration");
    await accessible("a migration");
    await dialog().getByLabel("Restart the timers").uncheck();
    await confirm.click();
    await told("Instance migrated.");
    await cli("migrate", control, "--to", "parcels", "--map", "pack=wrap");
    assert.deepEqual([due.length, await dueDates(key)], [1, due]);
    assert.deepEqual(await state(key), await state(control));
    await Promise.all([key, control].map((key) => call(`process-instances/${key}/cancellation`, {})));
  });

  await step("a batch migration maps an instance that has moved on while the dialog was open", async () => {
    const key = await begin();
    const due = await dueDates(key);
    await page().goto(`${url}#/processes/parcels/compare?a=1&b=2`);
    await page().getByRole("button", { name: /^Migrate/ }).click();
    await see("Instances checked: 1. Would fail: 1.");
    await dialog().getByLabel("Map “Pack” to").selectOption({ label: "Wrap" });
    await see("The timer “Reminder” will be canceled. (1)");
    await shoot("batch-migration");
    await work(call, "pack", 2, (job) => call(`jobs/${job.jobKey}/completion`, {}));
    await button("Start").click();
    await until(async () => (await query(key)).version === 2, "the migration");
    assert.deepEqual(await dueDates(key), due);
  });
}
