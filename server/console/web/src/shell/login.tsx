// Asks who is there: as a page at first, and over the page that one was at when a login has ended.

import { useEffect, useState } from "preact/hooks";

import { address } from "./address";
import { problemOf } from "../api";
import { Act, Alert, Dialog, Empty, InputField, Languages } from "../ui/parts";
import { SIGNED_IN, type Refused, lastName, logIn, loadSession, logInAtProvider, session } from "../api/session";
import { text } from "../text";

/** Time between two looks whether somebody has logged in in another tab. */
const LOOK_MS = 1_000;

/** Why one came back from the identity provider without a login; told once. */
const failure = new URLSearchParams(location.search).get("login") as keyof typeof text.login.failures | null;
if (failure) history.replaceState(null, "", location.pathname + location.hash);

/** Sends a request with credentials, and says why it was refused. */
export function useCredentials(wrong: (refused: Refused) => string, onAccepted?: () => void) {
  const [refusal, setRefusal] = useState("");
  const [isBusy, setBusy] = useState(false);
  const send = async (event: Event, request: () => Promise<Refused | undefined>) => {
    event.preventDefault();
    setBusy(true);
    try {
      const refused = await request();
      if (refused?.seconds) setRefusal(text.login.wait(refused.seconds));
      else setRefusal(refused ? wrong(refused) : "");
      if (!refused) onAccepted?.();
    } catch (error) {
      setRefusal(problemOf(error).message);
    } finally {
      setBusy(false);
    }
  };
  return { refusal, setRefusal, isBusy, send };
}

function Go({ isBusy }: { isBusy: boolean }) {
  return (
    <p class="actions end">
      <Languages />
      <button class="main" disabled={isBusy} aria-busy={isBusy}>
        {text.login.go}
      </button>
    </p>
  );
}

function Password() {
  const [name, setName] = useState(lastName.value);
  const [password, setPassword] = useState("");
  const { refusal, isBusy, send } = useCredentials(() => text.login.wrong);
  return (
    <form onSubmit={(event) => send(event, () => logIn({ name: name.trim(), password }))}>
      {refusal && <Alert>{refusal}</Alert>}
      <InputField
        label={text.login.name}
        required
        autofocus={name === ""}
        autocomplete="username"
        autocapitalize="none"
        value={name}
        onValue={setName}
      />
      <InputField
        label={text.login.password}
        type="password"
        required
        autofocus={name !== ""}
        autocomplete="current-password"
        onValue={setPassword}
      />
      <Go isBusy={isBusy} />
    </form>
  );
}

function Token() {
  const [token, setToken] = useState("");
  const { refusal, isBusy, send } = useCredentials((refused) => `${text.login.wrongToken} ${refused.detail}`);
  return (
    <form onSubmit={(event) => send(event, () => logIn({ token }))}>
      {refusal && <Alert>{refusal}</Alert>}
      <InputField label={text.login.token} type="password" required autofocus autocomplete="off" onValue={setToken} />
      <p class="hint">{text.login.tokenHint}</p>
      <Go isBusy={isBusy} />
    </form>
  );
}

/** Leads to the identity provider: with the page itself, or beside it where something may stand on it. */
function AtProvider({ onToken }: { onToken: () => void }) {
  const [refusal, setRefusal] = useState(failure ? text.login.failures[failure] : "");
  const [isAway, setAway] = useState(false);
  useEffect(() => {
    if (!isAway) return;
    const timer = window.setInterval(() => void loadSession(), LOOK_MS);
    return () => window.clearInterval(timer);
  }, [isAway]);
  const leave = async () => {
    const refused = await logInAtProvider(lastName.value !== "");
    setRefusal(refused?.detail ?? "");
    setAway(!refused);
  };
  return (
    <>
      {refusal && <Alert>{refusal}</Alert>}
      <p class="hint">{isAway ? text.login.away : text.login.providerHint}</p>
      <p class="actions end">
        <Languages />
        <button type="button" class="quiet" onClick={onToken}>
          {text.login.withToken}
        </button>
        <Act kind="main" do={leave}>
          {text.login.go}
        </Act>
      </p>
    </>
  );
}

export function Login() {
  const [isToken, setToken] = useState(false);
  const { login, hasProvider } = session.value;
  return (
    <Dialog title={text.login.title}>
      {lastName.value !== "" && <p>{text.login.ended}</p>}
      {login === "basic" && <Password />}
      {login === "oidc" && (hasProvider && !isToken ? <AtProvider onToken={() => setToken(true)} /> : <Token />)}
    </Dialog>
  );
}

/** The tab that was opened for a login closes itself; browsers may keep it. */
export function SignedIn() {
  useEffect(() => window.close(), []);
  return <Empty title={text.login.done} />;
}

export const isSignedInTab = () => address.value.path[0] === SIGNED_IN;
