// The dialog in which users change their own password.

import { Alert, CloseButton, Dialog, InputField, tell } from "../ui/parts";
import { type Refused, changePassword } from "../api/session";
import { text } from "../text";
import { useCredentials } from "./login";

const PASSWORD_LENGTH_RECOMMENDED = 8;

export function ChangePassword({ onClose }: { onClose: () => void }) {
  const { password } = text;
  const explain = ({ status, detail }: Refused) => (status === 403 ? password.wrong : detail);
  const { refusal, setRefusal, isBusy, send } = useCredentials(explain, () => {
    onClose();
    tell(password.changed);
  });
  const submit = async (event: Event) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    if (form.get("next") !== form.get("repeated")) setRefusal(password.mismatch);
    else await send(event, () => changePassword(form.get("current") as string, form.get("next") as string));
  };
  return (
    <Dialog title={password.change} onClose={onClose}>
      <form onSubmit={submit}>
        {refusal && <Alert>{refusal}</Alert>}
        <InputField label={password.current} name="current" type="password" required autofocus autocomplete="current-password" />
        <InputField label={password.next} name="next" type="password" required autocomplete="new-password" />
        <InputField label={password.repeated} name="repeated" type="password" required autocomplete="new-password" />
        <p class="hint">{password.hint(PASSWORD_LENGTH_RECOMMENDED)}</p>
        <p class="actions end">
          <CloseButton label={text.common.close} onClose={onClose} />
          <button class="main" disabled={isBusy} aria-busy={isBusy}>
            {password.save}
          </button>
        </p>
      </form>
    </Dialog>
  );
}
