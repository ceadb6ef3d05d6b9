// The engine's time. It differs from the browser's when the clock of a development broker has been changed.

import { signal } from "@preact/signals";

import { get } from "./index";
import { may, session } from "./session";

/** A smaller change of the difference is only the latency of the request. */
const TOLERANCE_MS = 1_000;

const offsetMs = signal(0);

/** Epoch milliseconds. */
export const now = () => Date.now() + offsetMs.value;

/** Reads the engine's time, if it can differ from the system time. */
export async function loadClock(): Promise<number> {
  const isReadable = session.value.isClockControlled && may("system:read");
  const time = isReadable ? (await get("/actuator/clock")).epochMilli : Date.now();
  if (Math.abs(time - now()) > TOLERANCE_MS) offsetMs.value = time - Date.now();
  return time;
}
