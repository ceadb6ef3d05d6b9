// The current state of a running instance, read from the engine instead of the history.

import { get } from "../api";

/** A reason why an element instance does not continue. */
export interface Wait {
  type: string;
  /** Of a catch event or a joining gateway, where it differs from the waiting element. */
  elementId?: string;
  jobType?: string;
  state?: string;
  worker?: string;
  /** The part of a job policy that holds a job. */
  waitsFor?: string;
  jobKeyText?: string;
  userTaskKeyText?: string;
  messageName?: string;
  correlationKey?: string;
  signalName?: string;
  condition?: string;
  assignee?: string;
  bpmnProcessId?: string;
  processInstanceKeyText?: string;
  /** Of a called instance. */
  isStuck?: boolean;
  /** Why an instance is stuck. */
  reason?: string;
  calledProcessInstanceKeyText?: string;
  dueDate?: number;
  recurringTime?: number;
}

export interface EngineState {
  elements: {
    elementInstanceKeyText: string;
    flowScopeKeyText: string;
    processInstanceKeyText: string;
    elementId: string;
    waitsFor?: Wait[];
  }[];
  variables: { scopeKeyText: string; name: string }[];
  /** The lists that were too long to be returned in full. */
  incomplete: string[];
}

export const engineState = (instance: string) => get<EngineState>(`/query/instance/${instance}`);
