// The assignments of users, groups and claim rules to groups, roles and tenants. They can be changed from either side.

import { useState } from "preact/hooks";

import { address } from "../shell/address";
import { type Call, type Page, ask, search, searchCall } from "../api";
import { useData } from "../api/live";
import { Act, CloseButton, Dialog, Loaded, May, More, Typed } from "../ui/parts";
import { limitOf } from "../api/query";
import { Confirm, Opener } from "../ui/request";
import { session } from "../api/session";
import { text } from "../text";
import { type Entity, EntityLink, type Kind, filterOf, idOf, pathOf } from "./entities";

const ROWS = 100;
const CHOICES = 20;

export interface Assigned {
  id: string;
  /** Where it comes from, if it cannot be removed here. */
  origin?: string;
}

/** `pathTo` returns the path of the assignment for an entity of this kind. */
interface Side {
  kind: Kind;
  pathTo: (id: string) => string;
}

function Picker({ kind, pathTo, assigned, onClose }: Side & { assigned: string[]; onClose: () => void }) {
  const [wanted, setWanted] = useState("");
  const data = useData(() => search(kind, { filter: filterOf(kind, wanted), limit: CHOICES + assigned.length }), [wanted], true);
  const assign = (id: string) => async () => {
    await ask({ method: "PUT", path: pathTo(id) });
    onClose();
  };
  return (
    <Dialog title={text.access.assign[kind]} onClose={onClose}>
      <Typed label={text.tasks.search} value={wanted} onValue={(typed) => setWanted(typed.trim())} />
      <Loaded data={data}>
        {({ items, page }) => {
          const offered = items.filter((it) => !assigned.includes(idOf(kind, it)));
          // An identity provider has users that the broker does not know.
          const isNew = kind === "users" && session.value.login === "oidc" && wanted !== "" && !items.some((it) => idOf(kind, it) === wanted);
          return (
            <>
              <ul class="colleagues">
                {offered.map((it) => (
                  <li key={idOf(kind, it)}>
                    <Act do={assign(idOf(kind, it))}>
                      {idOf(kind, it)} {it.name !== idOf(kind, it) && <span class="hint">{it.name}</span>}
                    </Act>
                  </li>
                ))}
                {isNew && (
                  <li>
                    <Act do={assign(wanted)}>{text.tasks.assignUnlisted(wanted)}</Act>
                  </li>
                )}
              </ul>
              {offered.length === 0 && !isNew && <p class="hint">{text.finder.nothing}</p>}
              {items.length < page.totalItems && <p class="hint">{text.tasks.moreColleagues}</p>}
            </>
          );
        }}
      </Loaded>
      <p class="actions end">
        <CloseButton onClose={onClose} />
      </p>
    </Dialog>
  );
}

export function Assignments({ kind, pathTo, items, children }: Side & { items: Assigned[]; children?: preact.ComponentChildren }) {
  const { access } = text;
  const own = items.filter((it) => !it.origin).map(({ id }) => id);
  const removal = (id: string): Call => ({ method: "DELETE", path: pathTo(id) });
  return (
    <section class="panel" aria-label={access.kinds[kind]}>
      <header class="head">
        <h2>{access.kinds[kind]}</h2>
        <May do="system:change">
          <Opener name={access.assign[kind]}>{(onClose) => <Picker kind={kind} pathTo={pathTo} assigned={own} onClose={onClose} />}</Opener>
        </May>
      </header>
      {items.length === 0 && <p class="hint">{access.none}</p>}
      <ul class="planned">
        {items.map(({ id, origin }) => (
          <li key={id}>
            <EntityLink kind={kind} id={id} />
            {origin ? (
              <span class="hint">{origin}</span>
            ) : (
              <May do="system:change">
                <Confirm
                  kind="quiet"
                  title={access.unassign(id)}
                  action={access.remove}
                  effect={access.unassignEffect}
                  call={removal(id)}
                  done={access.unassigned(id)}
                />
              </May>
            )}
          </li>
        ))}
      </ul>
      {children}
    </section>
  );
}

/** The entities of one kind that the API lists under `owner`. */
export function Related({ owner, kind, pathTo = (id) => `${owner}/${pathOf(kind, id)}` }: { owner: string; kind: Kind; pathTo?: Side["pathTo"] }) {
  const limit = limitOf(address.value.query.rows, ROWS);
  const data = useData(() => ask<Page<Entity>>(searchCall(`${owner}/${kind}`, { limit })), [owner, kind, limit]);
  return (
    <Loaded data={data}>
      {({ items, page }) => (
        <Assignments kind={kind} pathTo={pathTo} items={items.map((it) => ({ id: idOf(kind, it) }))}>
          {items.length < page.totalItems && <More shown={items.length} page={page} />}
        </Assignments>
      )}
    </Loaded>
  );
}
