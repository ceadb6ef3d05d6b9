// The tools of a developer in `tidemill dev`, with a role that can neither work on jobs nor change instances.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

import { button, drop, page, see, step, told, until, visit } from "../tools.mjs";
import { company, inspect, navigate, region } from "./company.mjs";

const ROLES = '[roles.developer]\npermissions = ["process:read", "process:deploy", "process:start", "system:read", "system:change"]\n';
const timer = (id, duration) => `<intermediateCatchEvent id="${id}"><timerEventDefinition><timeDuration>${duration}</timeDuration>
  </timerEventDefinition></intermediateCatchEvent>`;
const MODEL = `<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="t"><signal id="s" name="launch"/>
  <process id="trial" name="Trial" isExecutable="true"><startEvent id="start"/>${timer("first", "PT90M")}${timer("second", "P14D")}
  <intermediateCatchEvent id="signal"><signalEventDefinition signalRef="s"/></intermediateCatchEvent>${timer("last", "P300D")}
  <sequenceFlow id="a" sourceRef="start" targetRef="first"/><sequenceFlow id="b" sourceRef="first" targetRef="second"/>
  <sequenceFlow id="c" sourceRef="second" targetRef="signal"/><sequenceFlow id="d" sourceRef="signal" targetRef="last"/></process></definitions>`;

export async function developerRole() {
  const { send, find, signIn } = await company("developer-role", { dev: "--role developer" }, { roles: ROLES, command: "dev" });
  const waitsAt = (elementId) => until(async () => (await find("element-instances", { elementId, state: "ACTIVE" })).length === 1, elementId);
  const result = (text) => until(async () => (await region("Expression").locator("pre").allInnerTexts()).join() === text, `the result ${text}`);
  let key;

  await step("a developer deploys a model and starts it with a business ID", async () => {
    await signIn("dev");
    await drop("samples/order.bpmn", () => MODEL);
    await page().locator("dialog").getByRole("button", { name: "Deploy files" }).click();
    await page().getByRole("link", { name: "trial v1" }).click();
    await button("Start instance").click();
    await page().getByLabel("Business ID").fill("T-1");
    await button("Start").click();
    await waitsAt("first");
    [{ processInstanceKey: key }] = await find("process-instances", { businessId: "T-1" });
  });

  await step("a developer advances the clock by a duration and to the next timer", async () => {
    await navigate("Development");
    await page().getByLabel("Advance by").fill("2");
    await button("Advance").click();
    await waitsAt("second");
    await see("The next timer, “second”, is due in 14 days");
    await button("Advance to this timer").click();
    await waitsAt("signal");
  });

  await step("a developer sees a deadlock on the diagram, and saves an instance as a test", async () => {
    await visit(`#/instances/${key}`, "Trial");
    const [download] = await Promise.all([page().waitForEvent("download"), button("Save as test").click()]);
    assert.equal(JSON.parse(readFileSync(await download.path(), "utf8")).testCases[0].instructions[1].type, "CREATE_PROCESS_INSTANCE");
    await drop("tests/analysis/polling.bpmn");
    await page().locator("dialog").getByRole("button", { name: "Deploy files" }).click();
    await page().getByRole("link", { name: "polling v1" }).click();
    await see("can wait forever");
    await page().locator(".badge.finding").waitFor();
    await inspect("findings");
    await navigate("Development");
  });

  await step("a developer sends a signal, and evaluates expressions", async () => {
    await page().getByLabel("Signal name").fill("launch");
    await region("Signal").getByLabel("Variables").fill('{"serial": 9007199254740993}');
    await button("Send signal").click();
    await told("Signal launch sent.");
    await waitsAt("last");
    await page().getByLabel("FEEL expression").fill("1 +");
    await button("Evaluate").click();
    await region("Expression").locator(".trouble").waitFor();
    await page().getByLabel("FEEL expression").fill("serial + step");
    await region("Expression").getByLabel("Variables", { exact: true }).fill('{"step": 2}');
    await button("Evaluate").click();
    await result("null");
    await region("Expression").locator(".warning", { hasText: "serial" }).first().waitFor();
    await page().getByLabel("instance or element key").fill(key);
    await button("Evaluate").click();
    await result("9007199254740995");
    await inspect("developer-tools");
  });

  await step("other pages follow the engine's clock, until it is reset", async () => {
    await visit(`#/instances/${key}`, "Trial");
    await see("Started 14 days ago");
    await navigate("Development");
    await button("Reset to system time").click();
    const daysAhead = async () => Math.round(((await (await send("GET", "actuator/clock")).json()).epochMilli - Date.now()) / 86_400_000);
    await until(async () => (await daysAhead()) === 0, "the reset");
    assert.equal(await page().locator(".trouble").count(), 0);
  });
}
