// The console shows what can be recovered, on a primary and on its standby.

import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { binary, folder, open, page, see, shoot, start, step } from "./tools.mjs";

/** A broker reopens its ports when it is promoted. */
const REOPENED_PORTS = /net::ERR_(CONNECTION_|EMPTY_RESPONSE)/;

// With FILES=1, this process forwards the requests of the command, so it must not block.
const tidemill = (...words) => promisify(execFile)(binary, words);
const timeOf = (name) => page().locator(".facts div", { hasText: name }).locator("time").waitFor();

export async function standby() {
  const store = `file://${join(folder, "backups")}`;
  // A single standby can only replace a single broker.
  const primary = await start("primary", "--cluster-size", "1", "--backup-store", store, "--backup-log");
  const url = await start("standby", "--standby-of", store);

  await step("a standby without a backup cannot be promoted", async () => {
    await open(url);
    await see("has not copied a complete backup yet");
  });

  await step("the primary shows its last backup, its restorable time and its sinks", async () => {
    await tidemill("backup", "create", "--address", primary);
    await open(primary, {}, { place: "#/cluster" });
    await timeOf("Last backup");
    await timeOf("Restorable up to");
    await open(primary, {}, { place: "#/sinks" });
    for (const name of [/^backup-log/, /^history/]) await page().getByRole("rowheader", { name }).waitFor();
  });

  await step("a standby shows its problems", async () => {
    await open(await start("blocked", "--standby-of", store));
    writeFileSync(join(folder, "blocked", "stray"), "");
    await see("not ready for a promotion");
    await see("it contains stray");
  });

  await step("a standby shows its recovery point, and the whole console after its promotion", async () => {
    await open(url);
    await see("This broker can be promoted.");
    await timeOf("Recovery point");
    await shoot("standby");
    await tidemill("standby", "promote", "--force", "--brokers", url);
    await see("No processes deployed yet");
  }, REOPENED_PORTS);
}
