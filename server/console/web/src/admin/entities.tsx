// The entities of the identity API, and the dialogs that create, change and delete them.

import { useState } from "preact/hooks";

import { go, href } from "../shell/address";
import type { Call, Filter } from "../api";
import { containsAnywhere } from "../api/query";
import { Confirm, RequestDialog, TextField } from "../ui/request";
import { session } from "../api/session";
import { text } from "../text";

type Property = keyof typeof text.access.properties;

/** By their name in paths. `required` are the properties without which the API refuses an entity. */
export const KINDS = {
  users: { id: "username", required: [], optional: ["name", "email"] },
  groups: { id: "groupId", required: ["name"], optional: ["description"] },
  roles: { id: "roleId", required: ["name"], optional: ["description"] },
  tenants: { id: "tenantId", required: ["name"], optional: ["description"] },
  "mapping-rules": { id: "mappingRuleId", required: ["name", "claimName", "claimValue"], optional: [] },
} satisfies Record<string, { id: Property; required: Property[]; optional: Property[] }>;

export type Kind = keyof typeof KINDS;
export type Entity = Partial<Record<Property, string | null>>;

export const isKind = (name: string): name is Kind => Object.hasOwn(KINDS, name);
export const propertiesOf = (kind: Kind): Property[] => [...KINDS[kind].required, ...KINDS[kind].optional];
export const idOf = (kind: Kind, entity: Entity) => entity[KINDS[kind].id]!;
/** Claim rules apply only to tokens, and passwords only without them. */
export const hasProvider = () => session.value.login === "oidc";

/** In a URL, these IDs would address another resource. */
const RESERVED_IDS = [".", "..", "search"];
/** Browsers resolve dot segments even if they are encoded. Encoded twice, they address nothing, and the request fails. */
export const pathOf = (kind: Kind, id: string): `${Kind}/${string}` =>
  `${kind}/${/^\.\.?$/.test(id) ? id.replaceAll(".", "%252E") : encodeURIComponent(id)}`;

/** Matches a part of the ID or the name. */
export const filterOf = (kind: Kind, wanted: string): Filter => (wanted.trim() ? { $or: containsAnywhere([KINDS[kind].id, "name"], wanted.trim()) } : {});

export function EntityLink({ kind, id }: { kind: Kind; id: string }) {
  // This is not a tenant, but means all of them.
  return kind === "tenants" && id === "*" ? <>{text.clusterVariables.global}</> : <a href={href(["access", kind, id])}>{id}</a>;
}

/** Creates an entity, or changes `stored`. */
export function EditEntity({ kind, stored, onClose }: { kind: Kind; stored?: Entity; onClose: () => void }) {
  const [values, setValues] = useState<Entity>(stored ?? {});
  const [password, setPassword] = useState("");
  const { access } = text;
  const id = values[KINDS[kind].id]?.trim() ?? "";
  const hasPassword = kind === "users" && !stored;
  // A required name defaults to the ID.
  const body: Entity = Object.fromEntries(propertiesOf(kind).map((name) => [name, values[name] || (name === "name" && kind !== "users" ? id : null)]));
  const call: Call = stored
    ? { method: "PUT", path: pathOf(kind, id), body }
    : { method: "POST", path: kind, body: { ...body, [KINDS[kind].id]: id, password: hasPassword ? password : undefined } };
  const isReserved = !stored && RESERVED_IDS.includes(id);
  const isComplete = id !== "" && !isReserved && KINDS[kind].required.every((name) => body[name]) && (!hasPassword || password !== "");
  return (
    <RequestDialog
      title={stored ? `${text.instance.edit}: ${id}` : access.add[kind]}
      action={text.common.save}
      call={isComplete ? call : undefined}
      done={access.saved(id)}
      hasSecret={hasPassword}
      onDone={() => go(["access", kind, id])}
      onClose={onClose}
    >
      {[...(stored ? [] : [KINDS[kind].id]), ...propertiesOf(kind)].map((name) => (
        <TextField key={name} label={access.properties[name]} value={values[name] ?? ""} onValue={(value) => setValues((old) => ({ ...old, [name]: value }))} />
      ))}
      {hasPassword && <TextField label={text.login.password} value={password} isPassword onValue={setPassword} />}
      {isReserved && <p class="trouble">{access.reserved(id)}</p>}
    </RequestDialog>
  );
}

export function ResetPassword({ user, onClose }: { user: string; onClose: () => void }) {
  const [password, setPassword] = useState("");
  const call: Call = { method: "PUT", path: `/${pathOf("users", user)}/password`, body: { password } };
  return (
    <RequestDialog title={text.access.resetPassword} action={text.password.save} call={password ? call : undefined} done={text.password.changed} hasSecret onClose={onClose}>
      <TextField label={text.password.next} value={password} isPassword onValue={setPassword} />
      <p class="hint">{text.access.resetEffect}</p>
    </RequestDialog>
  );
}

export function DeleteEntity({ kind, id }: { kind: Kind; id: string }) {
  return (
    <Confirm
      title={text.processes.delete(id)}
      action={text.common.delete}
      effect={hasProvider() && (kind === "users" || kind === "groups") ? text.access.providerDeleteEffect : text.access.deleteEffects[kind]}
      call={{ method: "DELETE", path: pathOf(kind, id) }}
      done={text.processes.deleted(id)}
      onDone={() => go(["access", kind])}
    />
  );
}
