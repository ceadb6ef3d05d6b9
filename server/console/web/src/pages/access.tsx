// Manages users, groups, roles, tenants and claim rules.

import { useState } from "preact/hooks";

import type { Api } from "../api/types";
import { Assignments, Related } from "../admin/assignments";
import {
  DeleteEntity, EditEntity, type Entity, EntityLink, KINDS, type Kind, ResetPassword, filterOf, hasProvider, idOf, isKind, pathOf, propertiesOf,
} from "../admin/entities";
import { Permissions, loadRole } from "../admin/permissions";
import { address, href, refine } from "../shell/address";
import { type Page, type Call, get, search } from "../api";
import { useData } from "../api/live";
import { Empty, Loaded, May, More, PageHead, Row, Table, Tabs, Take, Typed } from "../ui/parts";
import { limitOf, sortOf } from "../api/query";
import { Opener, RequestDialog, TextField } from "../ui/request";
import { may, session } from "../api/session";
import { text } from "../text";

const ROWS = 100;
const DEFAULT_TENANT = "<default>";

const memberKinds = (): Kind[] => (hasProvider() ? ["users", "mapping-rules"] : ["users"]);

const ASSIGNED = ["roles", "groups"] as const;
type Listed = Entity & Partial<Pick<Api["UserAccount"], (typeof ASSIGNED)[number]>>;

/** Adds the groups of users, and their roles including the inherited ones. */
async function withAssignments(users: Entity[]): Promise<Listed[]> {
  const summaries = new Map((await get("/users")).users.map((it) => [it.name, it]));
  return users.map((user) => {
    const { roles, groups } = summaries.get(idOf("users", user)) ?? {};
    return { ...user, roles, groups };
  });
}

function AssignedCell({ kind, ids = [] }: { kind: Kind; ids?: string[] }) {
  return (
    <td class="name">
      {ids.length === 0 && <span class="hint">{text.common.none}</span>}
      {ids.map((id, index) => (
        <span key={id}>
          {index > 0 && ", "}
          <EntityLink kind={kind} id={id} />
        </span>
      ))}
    </td>
  );
}

function List({ kind }: { kind: Kind }) {
  const { search: wanted = "", rows, sort = KINDS[kind].id } = address.value.query;
  const query = { filter: filterOf(kind, wanted), sort: sortOf(sort), limit: limitOf(rows, ROWS) };
  const [extend, assigned] = kind === "users" ? [withAssignments, ASSIGNED] : [undefined, []];
  const data = useData(async () => {
    const { items, page }: Page<Listed> = await search(kind, query);
    return { items: extend ? await extend(items) : items, page };
  }, [query]);
  const { access } = text;
  const sortable = [KINDS[kind].id, ...propertiesOf(kind)].map((name) => ({ label: access.properties[name], sort: name }));
  const kinds = (Object.keys(KINDS) as Kind[]).filter((it) => it !== "mapping-rules" || hasProvider());
  return (
    <>
      <PageHead title={text.pages.access}>
        <div class="actions">
          <Take what={kind} search={query} extend={extend} />
          {may("system:change") && !(kind === "users" && hasProvider()) && (
            <Opener name={access.add[kind]} kind="main">
              {(onClose) => <EditEntity kind={kind} onClose={onClose} />}
            </Opener>
          )}
        </div>
      </PageHead>
      <Tabs label={text.pages.access} current={kind} tabs={kinds.map((it) => ({ id: it, name: access.kinds[it], to: href(["access", it]) }))} />
      <div class="filters">
        <Typed label={text.tasks.search} value={wanted} onValue={(search) => refine({ search })} />
      </div>
      <Loaded data={data}>
        {({ items, page }) => (
          <>
            {items.length > 0 && (
              <Table head={[...sortable, ...assigned.map((it) => access.kinds[it])]} sort={sort}>
                {items.map((item) => (
                  <Row key={idOf(kind, item)}>
                    <th scope="row">
                      <EntityLink kind={kind} id={idOf(kind, item)} />
                    </th>
                    {propertiesOf(kind).map((name) => (
                      <td key={name} class="name">
                        {item[name]}
                      </td>
                    ))}
                    {assigned.map((it) => (
                      <AssignedCell key={it} kind={it} ids={item[it]} />
                    ))}
                  </Row>
                ))}
              </Table>
            )}
            <More shown={items.length} page={page} />
          </>
        )}
      </Loaded>
    </>
  );
}

function UserAccess({ name }: { name: string }) {
  const data = useData(async () => (await get(`/users?${new URLSearchParams({ name })}`)).users.find((it) => it.name === name), [name]);
  const originOf = (id: string, own: string[] | null) => (!own?.includes(id) ? text.access.inherited : id === "*" ? text.access.inFile : undefined);
  const side = (kind: Kind, all: string[], own: string[] | null, hint?: string) => (
    <Assignments
      kind={kind}
      pathTo={(id) => `${pathOf(kind, id)}/${pathOf("users", name)}`}
      items={all.map((id) => ({ id, origin: originOf(id, own) }))}
    >
      {hint && <p class="hint">{hint}</p>}
    </Assignments>
  );
  return (
    <Loaded data={data}>
      {(user) => (
        <>
          {side("tenants", user.tenants, user.ownTenants, user.ownTenants === null && user.roles.length === 0 ? text.access.tenantFirst : undefined)}
          {side("roles", user.roles, user.ownRoles)}
          {side("groups", user.groups, user.groups)}
        </>
      )}
    </Loaded>
  );
}

function NewTopic({ tenant, onClose }: { tenant: string; onClose: () => void }) {
  const [name, setName] = useState(tenant);
  const [partitions, setPartitions] = useState("1");
  const call: Call = { method: "POST", path: `/topics?${new URLSearchParams({ name, partitions, tenant })}` };
  return (
    <RequestDialog title={text.access.addTopic} action={text.common.save} call={name ? call : undefined} done={text.access.saved(name)} onClose={onClose}>
      <TextField label={text.columns.name} value={name} onValue={setName} />
      <TextField label={text.cluster.partitions} value={partitions} onValue={setPartitions} />
    </RequestDialog>
  );
}

/** A tenant's data is in its topics, so it cannot deploy anything without one. */
function Topics({ tenant }: { tenant: string }) {
  const load = async () => (await get("/topics")).topics.filter((it) => (it.tenant || DEFAULT_TENANT) === tenant);
  const { access } = text;
  return (
    <section class="panel" aria-label={access.topics}>
      <header class="head">
        <h2>{access.topics}</h2>
        {may("topic:create") && tenant !== DEFAULT_TENANT && <Opener name={access.addTopic}>{(onClose) => <NewTopic tenant={tenant} onClose={onClose} />}</Opener>}
      </header>
      <Loaded data={useData(load, [tenant])}>
        {(topics) => (topics.length > 0 ? <p>{topics.map(({ name }) => name).join(", ")}</p> : <p class="warning">{access.noTopic}</p>)}
      </Loaded>
    </section>
  );
}

function Details({ kind, id }: { kind: Kind; id: string }) {
  const path = pathOf(kind, id);
  const hasPermissions = kind === "roles" && may("system:change");
  const load = (): Promise<Entity> => get(path);
  const data = useData(async () => ({ entity: await load(), ...(hasPermissions ? await loadRole(id) : undefined) }), [path]);
  const { access } = text;
  if (data.problem?.status === 404) return <Empty title={text.notFound} hint={data.problem.message} />;
  const members: Kind[] = kind === "groups" ? memberKinds() : kind === "roles" || kind === "tenants" ? [...memberKinds(), "groups"] : [];
  return (
    <Loaded data={data}>
      {({ entity, role, known }) => (
        <>
          <header class="head">
            <div>
              <p class="hint">
                <a href={href(["access", kind])}>{access.kinds[kind]}</a>
              </p>
              <h1>{id}</h1>
              <p class="hint">{propertiesOf(kind).map((name) => entity[name]).filter((value) => value && value !== id).join(" · ")}</p>
            </div>
            {!role?.isBuiltIn && (
              <May do="system:change">
                <div class="actions">
                  <Opener name={text.instance.edit}>{(onClose) => <EditEntity kind={kind} stored={entity} onClose={onClose} />}</Opener>
                  {kind === "users" && !hasProvider() && <Opener name={access.resetPassword}>{(onClose) => <ResetPassword user={id} onClose={onClose} />}</Opener>}
                  {!(kind === "tenants" && id === DEFAULT_TENANT) && <DeleteEntity kind={kind} id={id} />}
                </div>
              </May>
            )}
          </header>
          <div class="cards">
            {kind === "users" && <UserAccess name={id} />}
            {role && known && <Permissions role={role} known={known} />}
            {kind === "tenants" && may("topic:read") && <Topics tenant={id} />}
            {kind === "groups" && <Related owner={path} kind="roles" pathTo={(role) => `${pathOf("roles", role)}/${path}`} />}
            {members.map((member) => (
              <Related key={member} owner={path} kind={member} />
            ))}
          </div>
        </>
      )}
    </Loaded>
  );
}

export function Access() {
  const [, kind = "users", id] = address.value.path;
  if (session.value.login === "none") {
    return (
      <>
        <h1>{text.pages.access}</h1>
        <Empty title={text.access.off} hint={text.access.offHint} command="tidemill start --auth basic --users-file users.toml" />
      </>
    );
  }
  if (!isKind(kind)) return <Empty title={text.notFound} />;
  return id === undefined ? <List key={kind} kind={kind} /> : <Details key={pathOf(kind, id)} kind={kind} id={id} />;
}
