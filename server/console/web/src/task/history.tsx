// The events of a task: its creation, assignments, updates and end.

import { useState } from "preact/hooks";

import type { Api } from "../api/types";
import { get } from "../api";
import { useData } from "../api/live";
import { Loaded, Time } from "../ui/parts";
import { named, text } from "../text";

function describe({ type, assignee, changedAttributes: changed }: Api["TaskEvent"]): string {
  if (assignee) return text.tasks.isOf(assignee);
  const name = named(text.tasks.events, type);
  return changed?.length ? `${name}: ${changed.map((it) => named(text.tasks.attributes, it)).join(", ")}` : name;
}

function Events({ of }: { of: string }) {
  const data = useData(() => get(`user-tasks/${of}/history`), [of]);
  return (
    <Loaded data={data}>
      {({ items, isComplete }) => (
        <>
          <ol class="events">
            {items.map((event, at) => (
              <li key={at}>
                {describe(event)}{" "}
                <span class="hint">
                  {event.actorId && `${text.tasks.by(event.actorId)} · `}
                  <Time at={event.timestamp} />
                </span>
              </li>
            ))}
          </ol>
          {!isComplete && <p class="hint">{text.tasks.historyIncomplete}</p>}
        </>
      )}
    </Loaded>
  );
}

/** The events are requested only while they are visible, because all brokers search their audit logs for them. */
export function TaskHistory({ of }: { of: string }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{text.tasks.history}</summary>
      {isOpen && <Events of={of} />}
    </details>
  );
}
