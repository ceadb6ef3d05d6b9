// The dialog in which users change their own password.

import { useState } from "preact/hooks";

import { problemOf } from "../api";
import { Alert, CloseButton, Dialog, Field, InputField, tell } from "../ui/parts";
import { changePassword } from "../api/session";
import { text } from "../text";

const PASSWORD_LENGTH_RECOMMENDED = 8;

export function ChangePassword({ onClose }: { onClose: () => void }) {
  const [refusal, setRefusal] = useState("");
  const [isBusy, setBusy] = useState(false);
  const submit = async (event: Event) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    if (form.get("next") !== form.get("repeated")) {
      setRefusal(text.password.mismatch);
      return;
    }
    setBusy(true);
    try {
      const refused = await changePassword(form.get("current") as string, form.get("next") as string);
      if (refused?.seconds) setRefusal(text.login.wait(refused.seconds));
      else if (refused) setRefusal(refused.status === 403 ? text.password.wrong : refused.detail);
      else {
        onClose();
        tell(text.password.changed);
      }
    } catch (error) {
      setRefusal(problemOf(error).message);
    } finally {
      setBusy(false);
    }
  };
  return (
    <Dialog title={text.password.change} onClose={onClose}>
      <form onSubmit={submit}>
        {refusal && <Alert>{refusal}</Alert>}
        <Field label={text.password.current}>
          <input name="current" type="password" required autofocus autocomplete="current-password" />
        </Field>
        <InputField label={text.password.next} name="next" type="password" required autocomplete="new-password" />
        <InputField label={text.password.repeated} name="repeated" type="password" required autocomplete="new-password" />
        <p class="hint">{text.password.hint(PASSWORD_LENGTH_RECOMMENDED)}</p>
        <p class="actions end">
          <CloseButton label={text.common.close} onClose={onClose} />
          <button class="main" disabled={isBusy} aria-busy={isBusy}>
            {text.password.save}
          </button>
        </p>
      </form>
    </Dialog>
  );
}
