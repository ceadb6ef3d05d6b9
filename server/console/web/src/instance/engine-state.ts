// The current state of a running instance, read from the engine instead of the history.

import type { Api } from "../api/types";
import { get } from "../api";

export type Wait = Api["Wait"];
export type EngineState = Api["RunningInstance"];

export const engineState = (instance: string) => get(`/query/instance/${instance}`);
