// Lists cluster variables, with a dialog to add, change and delete them.

import { useState } from "preact/hooks";

import type { Api } from "../api/types";
import { address } from "../shell/address";
import { type Json, type Call, type Page, RawJson, ask, get, search } from "../api";
import { tidemill } from "../api/command";
import { JsonField, fault } from "../ui/json";
import { useData } from "../api/live";
import { Act, Dialog, Empty, InputField, LoadedPage, May, Message, PageHead, Row, Table, Take, tell } from "../ui/parts";
import { limitOf, sortOf } from "../api/query";
import { text } from "../text";
import { SendActions } from "../ui/request";

const ROWS = 100;

type ClusterVariable = Api["ClusterVariable"];

const scopePath = (tenant: string | null) =>
  tenant ? (`cluster-variables/tenants/${encodeURIComponent(tenant)}` as const) : "cluster-variables/global";
const pathOf = ({ tenantId, name }: ClusterVariable) => `${scopePath(tenantId)}/${encodeURIComponent(name)}` as const;

function Edit({ stored, onClose }: { stored: ClusterVariable | null; onClose: () => void }) {
  const labels = text.clusterVariables;
  const [name, setName] = useState(stored?.name ?? "");
  const [tenant, setTenant] = useState(stored?.tenantId ?? "");
  const [json, setJson] = useState(stored?.value ?? "{}");
  const value = new RawJson(json);
  const request: Call = stored
    ? { method: "PUT", path: pathOf(stored), body: { value, metadata: stored.metadata as Json } }
    : { method: "POST", path: scopePath(tenant), body: { name, value } };
  const call = name !== "" && !fault(json, false) ? request : undefined;
  const command = tidemill("cluster-variable", "set", name, json, ...(tenant ? ["--tenant", tenant] : []));
  const remove = (variable: ClusterVariable) => async () => {
    await ask({ method: "DELETE", path: pathOf(variable) });
    onClose();
    tell(labels.removed);
  };
  return (
    <Dialog title={stored ? labels.edit : labels.add} onClose={onClose}>
      <InputField label={labels.name} value={name} readOnly={stored !== null} onValue={setName} />
      <InputField label={labels.tenantField} value={tenant} readOnly={stored !== null} onValue={setTenant} />
      <JsonField label={labels.value} value={json} onValue={setJson} />
      <SendActions call={call} command={command} action={text.common.save} done={labels.saved} onClose={onClose}>
        {stored && <Act do={remove(stored)}>{labels.remove}</Act>}
      </SendActions>
    </Dialog>
  );
}

export function ClusterVariables() {
  const labels = text.clusterVariables;
  // Null while a new variable is being added.
  const [edited, setEdited] = useState<ClusterVariable | null>();
  const { rows, sort = "name" } = address.value.query;
  const query = { sort: sortOf(sort), limit: limitOf(rows, ROWS) };
  const data = useData<Page<ClusterVariable>>(() => search("cluster-variables", query), [query]);
  const head = [{ label: labels.name, sort: "name" }, { label: labels.tenant, sort: "tenantId" }, labels.value, ""];
  return (
    <>
      <PageHead title={text.pages.variables}>
        <p class="actions">
          <Take what="cluster-variables" search={query} />
          <May do="process:deploy">
            <button type="button" onClick={() => setEdited(null)}>
              {labels.add}
            </button>
          </May>
        </p>
      </PageHead>
      <LoadedPage data={data} empty={<Empty title={labels.empty} hint={labels.emptyHint} />}>
        {(items) => (
          <Table head={head} sort={sort}>
            {items.map((item) => (
              <Row key={pathOf(item)}>
                <td class="name">{item.name}</td>
                <td class="name">{item.tenantId ?? <span class="hint">{labels.global}</span>}</td>
                <td>
                  <Message of={item.value} />
                </td>
                <td>
                  <May do="process:deploy">
                    {/* The list may have only the start of the value. */}
                    <Act kind="quiet" do={async () => setEdited(await get(pathOf(item)))}>
                      {labels.edit}
                    </Act>
                  </May>
                </td>
              </Row>
            ))}
          </Table>
        )}
      </LoadedPage>
      {edited !== undefined && <Edit stored={edited} onClose={() => setEdited(undefined)} />}
    </>
  );
}
