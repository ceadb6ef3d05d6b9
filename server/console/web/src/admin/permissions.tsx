// The permissions of a role. The broker lists the permissions that exist, and how each can be limited.

import { useState } from "preact/hooks";

import type { Api } from "../api/types";
import { type Call, ask, get } from "../api";
import { Act, Choice } from "../ui/parts";
import { Opener, RequestDialog, TextField } from "../ui/request";
import { text } from "../text";
import { pathOf } from "./entities";

type Permission = Api["PermissionSummary"];

export async function loadRole(name: string) {
  const { roles, permissions } = await get("/roles");
  return { role: roles.find((role) => role.name === name), known: permissions };
}

const change = (role: string, body: { add?: string[]; remove?: string[] }): Call => ({ method: "PATCH", path: `/${pathOf("roles", role)}/permissions`, body });

function Grant({ role, known, onClose }: { role: string; known: Permission[]; onClose: () => void }) {
  const [name, setName] = useState("");
  const [pattern, setPattern] = useState("");
  const [relation, setRelation] = useState("");
  const { access } = text;
  const permission = known.find((it) => it.name === name);
  const ids = permission?.isById ? pattern.trim() : "";
  const granted = permission?.isForTasks && relation ? `${name}@${ids || "*"}[${relation}]` : ids ? `${name}@${ids}` : name;
  return (
    <RequestDialog title={access.grant} action={text.common.save} call={permission && change(role, { add: [granted] })} done={access.saved(role)} onClose={onClose}>
      <Choice label={access.permission} value={name} options={[["", text.common.choose], ...known.map(({ name }): [string, string] => [name, name])]} onValue={setName} />
      {permission && (
        <p class="hint" lang="en">
          {permission.description}
        </p>
      )}
      {permission?.isById && <TextField label={access.pattern} hint="order-*" value={pattern} onValue={setPattern} />}
      {permission?.isForTasks && (
        <Choice label={access.relation} value={relation} options={[["", text.common.all], ...Object.entries(access.relations)]} onValue={setRelation} />
      )}
    </RequestDialog>
  );
}

export function Permissions({ role, known }: { role: Api["RolePermissions"]; known: Permission[] }) {
  const { access } = text;
  return (
    <section class="panel" aria-label={access.permissions}>
      <header class="head">
        <h2>{access.permissions}</h2>
        {!role.isBuiltIn && <Opener name={access.grant}>{(onClose) => <Grant role={role.name} known={known} onClose={onClose} />}</Opener>}
      </header>
      {role.isBuiltIn && <p class="hint">{access.builtIn}</p>}
      {role.permissions.length === 0 && <p class="hint">{access.none}</p>}
      <ul class="planned">
        {role.permissions.map((permission) => (
          <li key={permission}>
            <span class="what">
              <code>{permission}</code>
              <span class="hint" lang="en">
                {known.find(({ name }) => name === permission.split("@")[0])?.description}
              </span>
            </span>
            {!role.isBuiltIn && (
              <Act kind="quiet" label={access.unassign(permission)} do={() => ask(change(role.name, { remove: [permission] }))}>
                {access.remove}
              </Act>
            )}
          </li>
        ))}
      </ul>
    </section>
  );
}
