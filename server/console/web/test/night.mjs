// The operator's night: 2,000 incidents of three causes, found, grouped and mended in few steps.

import assert from "node:assert/strict";

import { button, client, deploy, drop, open, page, see, shoot, start, step, until } from "./tools.mjs";

const FOLDER = "server/console/web/test";
/** Incidents by cause. */
const CHARGE = 1_200;
const SEND = 600;
const WRAP = 200;
const TOTAL = CHARGE + SEND + WRAP;
/** What an operator does before all of them are mended. */
const STEPS_MAX = 20;
/** Requests of other clients under way. */
const AT_ONCE = 32;

/** Calls `act` with the numbers from 1 to `count`, some at a time. */
async function each(count, act) {
  let next = 0;
  const run = async () => {
    while (next < count) await act((next += 1));
  };
  await Promise.all(Array.from({ length: AT_ONCE }, run));
}

/** Workers that go on until they are told to stop; `faults` has what goes wrong with a job, by its type. */
function workers(call, faults) {
  let isOver = false;
  const run = async (type) => {
    while (!isOver) {
      const asked = { type, timeout: 60_000, maxJobsToActivate: 200, requestTimeout: 500, worker: `${type}-1` };
      const { jobs } = await call("jobs/activation", asked);
      await each(jobs.length, async (at) => {
        const { jobKey, variables } = jobs[at - 1];
        const errorMessage = faults[type](variables.order);
        if (errorMessage) await call(`jobs/${jobKey}/failure`, { retries: 0, errorMessage });
        else await call(`jobs/${jobKey}/completion`, {});
      });
    }
  };
  const all = Promise.all(["charge", "send"].map(run));
  // Where the test has failed already, the broker is gone, and that is no news.
  all.catch(() => undefined);
  return () => {
    isOver = true;
    return all;
  };
}

export async function night() {
  const url = await start("night");
  const call = client(url);
  const count = async (what, filter) => (await call(`${what}/search`, { filter, page: { limit: 1 } })).page.totalItems;
  const faults = {
    charge: (order) => order <= CHARGE && `payment service 10.0.3.${order % 250} answered 503 for order ${order}`,
    send: (order) => order > CHARGE && order <= CHARGE + SEND && `carrier refused parcel ${order}: its token has expired`,
  };
  let stop;
  let steps = 0;
  const act = async (what) => {
    steps += 1;
    await what;
  };
  const cause = (text) => page().locator(".cause", { hasText: text });
  const isMended = (text) => until(async () => (await cause(text).count()) === 0, text);

  await step("2,000 instances meet incidents of three causes", async () => {
    await deploy(url, `${FOLDER}/night.bpmn`);
    await each(TOTAL, (order) => {
      const variables = { order, gift: order > CHARGE + SEND };
      return call("process-instances", { processDefinitionId: "shop", variables });
    });
    stop = workers(call, faults);
    await until(async () => (await count("incidents", { state: "ACTIVE" })) === TOTAL, "all incidents");
  });

  await step("the operator finds three causes", async () => {
    await act(open(url));
    await see("payment service");
    await shoot("night-overview");
    await act(page().keyboard.press("g"));
    await act(page().keyboard.press("i"));
    await see("2,000 open incidents, 3 causes");
    await shoot("night-causes");
  });

  await step("the payment service works again: ten are tried, and the rest follows", async () => {
    faults.charge = () => undefined;
    await act(cause("payment service").locator(".summary").click());
    await act(button("Retry all 1,200").click());
    await see("1,200 incidents will be retried");
    await shoot("night-plan");
    await page().locator("dialog select").selectOption("500");
    await act(button("Start").click());
    await isMended("payment service");
  });

  await step("the carrier still refuses: the first ones fail again, and the others are left alone", async () => {
    await act(cause("carrier refused").locator(".summary").click());
    await act(button("Retry all 600").click());
    await see("600 incidents will be retried");
    await act(button("Start").click());
    await page().locator(".run").getByText("Suspended").waitFor();
    await shoot("night-suspended");
    // The last of the first ones may still be on their way back.
    await until(async () => (await count("incidents", { state: "ACTIVE", elementId: "send" })) === SEND, "all that failed again");
    faults.send = () => undefined;
    await act(button("Cancel remaining").click());
    // A retry takes the incidents that the page has. On a slow machine these may still be the ten old ones.
    await page().locator(".run").getByText("Canceled").waitFor();
    await page().reload();
    await cause("carrier refused").locator(".summary").click();
    await act(button("Retry all 600").click());
    await see("600 incidents will be retried");
    await act(page().getByLabel("Try 10 first").uncheck());
    await act(button("Start").click());
    await isMended("carrier refused");
  });

  await step("a missing process is deployed, and those that wait for it go on", async () => {
    await act(drop(`${FOLDER}/wrapping.bpmn`));
    await act(page().locator("dialog").getByRole("button", { name: "Deploy files" }).click());
    await act(cause("wrapping").locator(".summary").click());
    await act(button("Retry all 200").click());
    await see("200 incidents will be retried");
    await act(page().getByLabel("Try 10 first").uncheck());
    await act(button("Start").click());
    await see("No open incident");
    await shoot("night-over");
    assert.ok(steps <= STEPS_MAX, `it took ${steps} steps`);
    console.log(`  ${steps} steps of the operator`);
  });

  await step("all orders are delivered", async () => {
    await until(async () => (await count("process-instances", { state: "COMPLETED", processDefinitionId: "shop" })) === TOTAL, "all orders");
    await stop();
  });
}
