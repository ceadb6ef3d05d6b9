// People who log in at an identity provider: there and back, beside a page that must not lose anything, and out again.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { provider } from "./provider.mjs";
import { button, drop, folder, open, page, see, shoot, start, step } from "./tools.mjs";

/** So short that logins are renewed while the test runs. */
const LIFETIME_SECONDS = 3;

export async function atProvider() {
  const people = join(folder, "provider.toml");
  writeFileSync(people, '[users.ann]\nroles = ["admin"]\n');
  const id = await provider(LIFETIME_SECONDS);
  const flags = ["--oidc-issuer", id.issuer, "--oidc-audience", "tidemill", "--users-file", people];
  const url = await start("provider", "--auth", "oidc", ...flags);
  const itIsMe = (tab) => tab.getByRole("link", { name: "It is me" }).click();

  await step("one logs in at the identity provider, and comes back to where one was", async () => {
    await open(url, {}, { place: "#/processes", others: [id.issuer] });
    await see("You will be redirected to your identity provider");
    await shoot("provider-login");
    await button("Sign in").click();
    await itIsMe(page());
    await page().getByRole("heading", { name: "Processes", level: 1 }).waitFor();
    assert.equal(page().url(), `${url}#/processes`);
    const kept = await page().evaluate(() => JSON.stringify([{ ...localStorage }, { ...sessionStorage }, document.cookie]));
    assert.equal(kept, '[{},{},""]');
    const cookies = await page().context().cookies(url);
    assert.deepEqual(cookies.map(({ httpOnly, sameSite }) => [httpOnly, sameSite]), [[true, "Strict"]]);
  });

  await step("a login that ends is begun anew beside the page, which stays as it is", async () => {
    await drop("samples/order.bpmn");
    await page().locator("dialog").getByRole("button", { name: "Deploy files" }).click();
    await page().getByRole("link", { name: "order v1" }).click();
    await button("Start instance").click();
    await page().getByLabel("Variables").fill('{"total": 17}');
    id.end();
    await see("Your session has expired");
    const opened = page().waitForEvent("popup");
    await button("Sign in").click();
    const tab = await opened;
    const closed = tab.waitForEvent("close");
    await Promise.all([closed, itIsMe(tab)]);
    await page().getByText("Your session has expired").waitFor({ state: "detached" });
    assert.equal(await page().getByLabel("Variables").inputValue(), '{"total": 17}');
    await button("Start").click();
    await page().getByRole("link", { name: "View instance" }).waitFor();
  });

  await step("who signs out does so at the provider too", async () => {
    await button("Sign out").click();
    await page().getByRole("link", { name: "Yes, sign out" }).click();
    await see("You will be redirected to your identity provider");
    assert.ok(id.isOver(), "the provider has the login back");
    id.stop();
  });
}
