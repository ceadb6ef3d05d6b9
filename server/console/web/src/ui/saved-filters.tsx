// Named filters of a list. They are stored in the browser, for each user and list.

import { useState } from "preact/hooks";

import { type Query, address, href } from "../shell/address";
import { CloseButton, Dialog, tellFailure } from "./parts";
import { Opener, TextField } from "./request";
import { session } from "../api/session";
import { text } from "../text";

const COUNT_MAX = 20;

interface SavedFilter {
  name: string;
  query: Query;
}

function read(key: string): SavedFilter[] {
  try {
    const stored: unknown = JSON.parse(localStorage.getItem(key) ?? "[]");
    return Array.isArray(stored) ? (stored as SavedFilter[]).filter((it) => typeof it?.name === "string" && it.query) : [];
  } catch {
    return [];
  }
}

/** The parameters that select and sort the rows, in a form that can be compared. */
const canonical = (query: Query): Query =>
  Object.fromEntries(Object.entries(query).filter(([name, value]) => name !== "rows" && value !== "").sort());

function Save({ names, onSave, onClose }: { names: string[]; onSave: (name: string) => void; onClose: () => void }) {
  const [typed, setTyped] = useState("");
  const name = typed.trim();
  const isFull = names.length >= COUNT_MAX && !names.includes(name);
  const submit = (event: Event) => {
    event.preventDefault();
    onSave(name);
    onClose();
  };
  return (
    <Dialog title={text.saved.save} onClose={onClose}>
      <form onSubmit={submit}>
        <TextField label={text.saved.name} value={typed} onValue={setTyped} />
        <p class={isFull ? "warning" : "hint"}>{isFull ? text.saved.full(COUNT_MAX) : names.includes(name) ? text.saved.replaces : text.saved.hint}</p>
        <p class="actions end">
          <CloseButton onClose={onClose} />
          <button class="main" disabled={name === "" || isFull}>
            {text.common.save}
          </button>
        </p>
      </form>
    </Dialog>
  );
}

export function SavedFilters({ page }: { page: string }) {
  const key = `tidemill-filters:${page}:${session.value.name ?? ""}`;
  const [, setRevision] = useState(0);
  const [saved, query] = [read(key), canonical(address.value.query)];
  const current = saved.find((it) => JSON.stringify(canonical(it.query)) === JSON.stringify(query));
  // The list is read again, because another tab may have changed it.
  const change = (name: string, added: SavedFilter[]) => {
    try {
      localStorage.setItem(key, JSON.stringify([...read(key).filter((it) => it.name !== name), ...added]));
    } catch {
      tellFailure(text.saved.failed);
    }
    setRevision((revision) => revision + 1);
  };
  const canSave = !current && Object.keys(query).length > 0;
  if (saved.length === 0 && !canSave) return null;
  return (
    <div class="saved actions" role="group" aria-label={text.saved.label}>
      {saved.map((it) => (
        <a key={it.name} class="chip" href={href([page], it.query)} aria-current={it === current ? "true" : undefined}>
          {it.name}
        </a>
      ))}
      {current && (
        <button type="button" class="quiet" onClick={() => change(current.name, [])}>
          {text.saved.remove}
        </button>
      )}
      {canSave && (
        <Opener name={text.saved.save} kind="quiet">
          {(onClose) => <Save names={saved.map(({ name }) => name)} onSave={(name) => change(name, [{ name, query }])} onClose={onClose} />}
        </Opener>
      )}
    </div>
  );
}
