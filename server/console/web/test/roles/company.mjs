// The setup that the tests of all roles share: a broker with authentication, a model, and the checks of every view.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { accessible, binary, button, client, folder, launch, open, page, shoot, until } from "../tools.mjs";

export const DESKTOP = { width: 1366, height: 768 };
export const PHONE = { width: 390, height: 800 };
export const HOUR_MS = 3_600_000;

export const passwordOf = (user) => `secret of ${user}`;
export const loginOf = (user, password = passwordOf(user)) => ({ authorization: `Basic ${btoa(`${user}:${password}`)}` });

const property = (name, value) => `<zeebe:properties><zeebe:property name="io.tidemill:${name}" value="${value}"/></zeebe:properties>`;

/** A claim is reviewed, and then paid or rejected. `payment` is the ID of the payment task. */
export const claimModel = ({ id = "claim", payment = "pay" } = {}) => `<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
  xmlns:zeebe="http://camunda.org/schema/zeebe/1.0" targetNamespace="t"><process id="${id}" name="Travel ${id}" isExecutable="true">
  <extensionElements>${property("durationTarget", "PT5H")}</extensionElements>
  <startEvent id="start" name="Submitted"><extensionElements><zeebe:formDefinition formId="claim-start"/>
    ${property("startedByVariable", "employee")}</extensionElements></startEvent>
  <userTask id="review" name="Review claim"><extensionElements><zeebe:userTask/><zeebe:formDefinition formId="claim-review"/>
    <zeebe:assignmentDefinition candidateGroups='=if amount > 5000 then ["board"] else ["managers"]'/>
    <zeebe:priorityDefinition priority="=if amount > 1000 then 80 else 50"/>${property("durationTarget", "PT2H")}</extensionElements></userTask>
  <exclusiveGateway id="choice" name="Approved?" default="no"/>
  <serviceTask id="${payment}" name="Pay claim"><extensionElements><zeebe:taskDefinition type="pay"/>
    <zeebe:ioMapping><zeebe:input target="country" source='="local"'/></zeebe:ioMapping></extensionElements></serviceTask>
  <endEvent id="paid" name="Paid"/><endEvent id="rejected" name="Rejected"/>
  <sequenceFlow id="a" sourceRef="start" targetRef="review"/><sequenceFlow id="b" sourceRef="review" targetRef="choice"/>
  <sequenceFlow id="yes" sourceRef="choice" targetRef="${payment}"><conditionExpression>=approved</conditionExpression></sequenceFlow>
  <sequenceFlow id="no" sourceRef="choice" targetRef="rejected"/><sequenceFlow id="c" sourceRef="${payment}" targetRef="paid"/>
  </process></definitions>`;

/** A process with the start event `start`. */
export const model = (id, body) => `<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"
  targetNamespace="t"><process id="${id}" isExecutable="true"><startEvent id="start"/>${body}</process></definitions>`;
/** Its ID is also its name and its job type. */
export const serviceTask = (id) => `<serviceTask id="${id}" name="${id}"><extensionElements><zeebe:taskDefinition type="${id}"/></extensionElements></serviceTask>`;
export const chain = (...ids) => ids.slice(1).map((id, index) => `<sequenceFlow id="${ids[index]}-to-${id}" sourceRef="${ids[index]}" targetRef="${id}"/>`).join("");

const form = (id, ...components) => JSON.stringify({ id, type: "default", schemaVersion: 18, components });

export const CLAIM_FILES = {
  "claim.bpmn": claimModel(),
  "claim-start.form": form(
    "claim-start",
    { id: "amount", type: "number", key: "amount", label: "Amount", validate: { required: true } },
    { id: "country", type: "textfield", key: "country", label: "Country", defaultValue: "DE" },
    { id: "currency", type: "textfield", key: "currency", label: "Currency", defaultValue: "EUR", readonly: true },
  ),
  "claim-review.form": form(
    "claim-review",
    { id: "text", type: "text", text: "{{employee}} claims **{{amount}} EUR**." },
    { id: "approved", type: "checkbox", key: "approved", label: "Approve" },
  ),
};

/** Starts a broker whose users have the given options of `tidemill user add`. Only the test itself acts as `root`. */
export async function company(name, users, { roles = "", command = "start", flags = [] } = {}) {
  const file = join(folder, `${name}.toml`);
  appendFileSync(file, roles);
  for (const [user, options] of Object.entries({ root: "--role admin", ...users })) {
    const added = spawnSync(binary, ["user", "add", user, ...options.split(" "), "--users-file", file, "--password-stdin"], { input: passwordOf(user) });
    assert.equal(added.status, 0, String(added.stderr));
  }
  const url = await launch(command, name, "--auth", "basic", "--users-file", file, ...flags);
  const send = (method, path, body, login = loginOf("root")) =>
    fetch(url + path, { method, headers: { "content-type": "application/json", ...login }, body: body && JSON.stringify(body) });
  const deploy = async (files) => {
    const body = new FormData();
    for (const [name, content] of Object.entries(files)) body.append("resources", new Blob([content]), name);
    const response = await fetch(`${url}v2/deployments`, { method: "POST", headers: loginOf("root"), body });
    assert.ok(response.ok, await response.text());
  };
  const call = client(url, loginOf("root"));
  const find = async (what, filter) => (await call(`${what}/search`, { filter, page: { limit: 1_000 } })).items;
  const create = async (variables, processDefinitionId = "claim") => (await call("process-instances", { processDefinitionId, variables })).processInstanceKey;
  const signIn = async (user, viewport = DESKTOP) => {
    await open(url, { viewport, reducedMotion: "reduce" });
    await page().getByLabel("Username", { exact: true }).fill(user);
    await page().getByLabel("Password").fill(passwordOf(user));
    await button("Sign in").click();
    await page().locator(".bar nav a").first().waitFor();
  };
  return { url, send, call, deploy, find, create, signIn };
}

export const dialog = () => page().locator("dialog");
export const link = (name, scope = page()) => scope.getByRole("link", { name, exact: true });
export const region = (name) => page().getByRole("region", { name, exact: true });
export const menu = () => page().locator(".bar nav").getByRole("link").allInnerTexts();

/** Follows links of the navigation. */
export async function navigate(...names) {
  for (const name of names) await link(name, page().locator(".bar nav")).click();
}

/** Clicks a button of the dialog, and waits for it to close. */
export async function submit(name) {
  await dialog().getByRole("button", { name }).click();
  await dialog().waitFor({ state: "detached" });
}

/** Clicks a button, and returns the text of the file that it downloads. */
export async function exported(name) {
  const [file] = await Promise.all([page().waitForEvent("download"), button(name).click()]);
  return readFileSync(await file.path(), "utf8");
}

/** Parses CSV with Python's reader. Every row must have all columns. */
export function readCsv(input, separator = ",") {
  const script = `import csv, json
head, *rows = csv.reader(open(0, encoding="utf-8-sig", newline=""), delimiter="${separator}", strict=True)
key = lambda cell: cell[1:] if cell[:1] == "'" and cell[1:].isdigit() else cell
print(json.dumps([dict(zip(head, map(key, row), strict=True)) for row in rows]))`;
  const { status, stdout, stderr } = spawnSync("python3", ["-c", script], { input });
  assert.equal(status, 0, String(stderr));
  return JSON.parse(stdout);
}

/** Checks the current view on a desktop and on a phone: it has no error, passes axe-core and does not scroll sideways. */
export async function inspect(name) {
  const before = page().viewportSize();
  await until(async () => (await page().getByText("Loading…").count()) === 0, name);
  assert.deepEqual(await page().locator(".trouble").allInnerTexts(), [], name);
  for (const size of [DESKTOP, PHONE]) {
    await page().setViewportSize(size);
    await shoot(`${name}-${size.width}`);
    await accessible(`${name} at ${size.width}`);
    assert.ok((await page().evaluate(() => document.documentElement.scrollWidth)) <= size.width, `${name} scrolls sideways at ${size.width}`);
  }
  await page().setViewportSize(before);
}
