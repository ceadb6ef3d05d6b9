// Dialogs that suspend, resume or cancel a running instance, or migrate it to another version.

import { useState } from "preact/hooks";

import { type Call, type Instance, ask } from "../api";
import { tidemill } from "../api/command";
import { late } from "../ui/late";
import type { Model } from "../diagram/model";
import { Act, Dialog } from "../ui/parts";
import { may } from "../api/session";
import { text } from "../text";
import { SendActions } from "../ui/request";

export interface Change {
  instance: Instance;
  model: Model;
  onClose: () => void;
}

function Cancel({ instance: { processInstanceKey: key }, onClose }: Change) {
  const call: Call = { method: "POST", path: `process-instances/${key}/cancellation` };
  return (
    <Dialog title={text.instance.cancel} onClose={onClose}>
      <p>{text.instance.cancelAsk}</p>
      <SendActions
        call={call}
        command={tidemill("cancel", key)}
        action={text.instance.cancel}
        done={text.instance.cancelled}
        isDanger
        closeLabel={text.common.close}
        onClose={onClose}
      />
    </Dialog>
  );
}

const Migrate = late(async () => (await import("./editors")).MigrateInstance);
const DIALOGS = { migrate: Migrate, cancel: Cancel };
type Name = keyof typeof DIALOGS;

/** The buttons that open these dialogs. */
export function Changes(props: Omit<Change, "onClose">) {
  const [open, setOpen] = useState<Name>();
  const names: Record<Name, string> = {
    migrate: text.migrate.title,
    cancel: text.instance.cancel,
  };
  const Open = open && DIALOGS[open];
  if (!may("process:change")) return null;
  const isSuspended = props.instance.state === "SUSPENDED";
  const path = `process-instances/${props.instance.processInstanceKey}/${isSuspended ? "resumption" : "suspension"}`;
  const offered: Name[] = isSuspended ? ["cancel"] : ["migrate", "cancel"];
  return (
    <>
      <Act do={() => ask({ method: "POST", path })}>{isSuspended ? text.instance.resume : text.instance.suspend}</Act>
      {offered.map((name) => (
        <button type="button" key={name} onClick={() => setOpen(name)}>
          {names[name]}
        </button>
      ))}
      {Open && <Open {...props} onClose={() => setOpen(undefined)} />}
    </>
  );
}
