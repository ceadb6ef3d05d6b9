// Dialogs that send one request, and show the broker's refusal next to the user's input.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";

import { type Call, type Problem, ask, problemOf } from "../api";
import { refresh } from "../api/live";
import { Act, CloseButton, CopyAs, Dialog, InputField, Trouble, tell } from "./parts";

interface RequestProps {
  /** The label of the submit button. */
  action: string;
  /** Undefined while the input is incomplete. */
  call?: Call;
  /** The notice after the request has succeeded. */
  done: string;
  isDanger?: boolean;
  /** A request with a password cannot be copied. */
  hasSecret?: boolean;
  onDone?: () => void;
  children?: ComponentChildren;
}

/** Without `onClose`, the form is part of a page. */
export function RequestForm({ action, call, done, isDanger, hasSecret, onDone, onClose, children }: RequestProps & { onClose?: () => void }) {
  const [problem, setProblem] = useState<Problem>();
  const [isBusy, setBusy] = useState(false);
  const submit = async (event: Event) => {
    event.preventDefault();
    if (!call || isBusy) return;
    setBusy(true);
    setProblem(undefined);
    try {
      await ask(call);
      onClose?.();
      onDone?.();
      tell(done);
      refresh();
    } catch (error) {
      setProblem(problemOf(error));
    } finally {
      setBusy(false);
    }
  };
  return (
    <form class="stack" onSubmit={submit}>
      {children}
      <Trouble problem={problem} />
      <p class="actions end">
        {call && !hasSecret && <CopyAs calls={[call]} />}
        {onClose && <CloseButton onClose={onClose} />}
        <button class={isDanger ? "danger" : "main"} disabled={!call || isBusy} aria-busy={isBusy}>
          {action}
        </button>
      </p>
    </form>
  );
}

export function RequestDialog(props: RequestProps & { title: string; onClose: () => void }) {
  return (
    <Dialog title={props.title} onClose={props.onClose}>
      <RequestForm {...props} />
    </Dialog>
  );
}

/** The buttons of a dialog that sends one request, and shows a refusal as a notice. */
export function SendActions(props: Pick<RequestProps, "action" | "call" | "done" | "isDanger" | "children"> & {
  /** The same request as a command line. */
  command?: string;
  closeLabel?: string;
  onClose: () => void;
}) {
  const { call, onClose } = props;
  const send = async () => {
    await ask(call!);
    onClose();
    tell(props.done);
  };
  return (
    <p class="actions end">
      {call && <CopyAs command={props.command} calls={[call]} />}
      {props.children}
      <CloseButton label={props.closeLabel} onClose={onClose} />
      <Act kind={props.isDanger ? "danger" : "main"} do={send} disabled={!call}>
        {props.action}
      </Act>
    </p>
  );
}

/** A button that opens a dialog. */
export function Opener(props: { name: string; label?: string; kind?: "main" | "quiet"; children: (onClose: () => void) => ComponentChildren }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" class={props.kind} aria-label={props.label} onClick={() => setOpen(true)}>
        {props.name}
      </button>
      {isOpen && props.children(() => setOpen(false))}
    </>
  );
}

/** A button for a request that cannot be undone. The dialog explains its effect. */
export function Confirm(props: Pick<RequestProps, "action" | "call" | "done" | "onDone"> & { title: string; effect: string; kind?: "quiet" }) {
  return (
    <Opener name={props.action} label={props.kind && props.title} kind={props.kind}>
      {(onClose) => (
        <RequestDialog {...props} isDanger onClose={onClose}>
          <p>{props.effect}</p>
        </RequestDialog>
      )}
    </Opener>
  );
}

export function TextField(props: { label: string; value: string; hint?: string; isPassword?: boolean; onValue: (value: string) => void }) {
  return (
    <InputField
      label={props.label}
      {...(props.isPassword ? { type: "password", autocomplete: "new-password" } : { type: "text", autocomplete: "off" })}
      value={props.value}
      placeholder={props.hint}
      onValue={props.onValue}
    />
  );
}
