// What a page costs that stays open beside a load: does it grow, and how much of a core does the broker spend on it?
//
//   node test/hours.mjs PATH/TO/tidemill [FOLDER]
//
// SECONDS=600 is how long each page is open, PAGES=overview,instances which ones, RATE=200 how many instances a second
// complete meanwhile. They look for news three times as often as they do for people, so that ten minutes are half an hour.
// The broker's time is measured with pages that look as often as they do for people, in turn with none.

import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";

import { latest, open, page, run, start } from "./tools.mjs";

const SECONDS = Number(process.env.SECONDS ?? 600);
const PAGES = (process.env.PAGES ?? "overview,instances,processes/load_one_task,live").split(",");
const RATE = Number(process.env.RATE ?? 200);
/** Times that the broker is measured with a page and without one. */
const TURNS = 3;
const TURN_SECONDS = 20;
const TICKS_PER_SECOND = 100;

const pause = (seconds) => new Promise((done) => setTimeout(done, 1_000 * seconds));

/** Processor time of a process, s. */
function spent(pid) {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1).split(" ");
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
}

async function share(pid) {
  const [before, began] = [spent(pid), performance.now()];
  await pause(TURN_SECONDS);
  return (100_000 * (spent(pid) - before)) / (performance.now() - began);
}

/** Instances that have completed since the broker's start. */
async function completed(url) {
  const metrics = await (await fetch(`${url}metrics`)).text();
  const counts = metrics.matchAll(/^zeebe_executed_instances_total\{[^}]*action="completed"[^}]*\} (\d+)/gm);
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
}

async function size(session) {
  for (let time = 0; time < 3; time += 1) await session.send("HeapProfiler.collectGarbage");
  const { metrics } = await session.send("Performance.getMetrics");
  const of = (name) => metrics.find((metric) => metric.name === name).value;
  return `${(of("JSHeapUsedSize") / 1e6).toFixed(1)} MB, ${of("Nodes")} nodes, ${of("JSEventListeners")} listeners`;
}

async function hours() {
  const url = await start("hours");
  const broker = latest();
  const address = broker.spawnargs[broker.spawnargs.indexOf("--grpc-addr") + 1];
  const load = ["load", "--address", address, "--mode", "open", "--rate", String(RATE), "--duration", "86400"];
  load.push("--concurrency", "1024");
  const loader = spawn(broker.spawnfile, load, { stdio: "ignore" });
  try {
    await pause(10);
    for (const name of PAGES) {
      const [before, began] = [await completed(url), performance.now()];
      const shares = { with: [], without: [] };
      for (let turn = 0; turn < TURNS; turn += 1) {
        await open("about:blank", {}, { isHurried: false });
        shares.without.push(await share(broker.pid));
        await open(url, {}, { place: `#/${name}`, isHurried: false });
        shares.with.push(await share(broker.pid));
      }
      const told = (all) => all.map((one) => one.toFixed(1)).join(" ");
      console.log(`${name}: the broker takes ${told(shares.with)} % of a core, without the page ${told(shares.without)}`);
      const rate = (1_000 * ((await completed(url)) - before)) / (performance.now() - began);
      console.log(`${name}: ${rate.toFixed(0)} instances a second meanwhile`);
      await open(url, {}, { place: `#/${name}` });
      const session = await page().context().newCDPSession(page());
      await session.send("Performance.enable");
      await pause(10);
      for (let part = 0; part <= 4; part += 1) {
        if (part > 0) await pause(SECONDS / 4);
        console.log(`${name}: after ${(part * SECONDS) / 4} s ${await size(session)}`);
      }
    }
  } finally {
    loader.kill();
  }
}

await run([hours]);
