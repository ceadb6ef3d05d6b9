// The instances that the user has started with a form. This page needs only the permission `form:start`.

import type { Api } from "../api/types";
import { address, refine } from "../shell/address";
import { get } from "../api";
import { useData } from "../api/live";
import { Empty, Loaded, Switch, Time } from "../ui/parts";
import { named, locale, text } from "../text";

const VIEWS = ["all", "open", "finished"] as const;

function Entry({ request }: { request: Api["OwnRequest"] }) {
  const { requests } = text;
  const { state, steps = [], startDate, endDate } = request;
  return (
    <li>
      <div>
        <strong>{request.processDefinitionName ?? request.processDefinitionId}</strong>
        {steps.length > 0 && <p>{(endDate ? requests.outcome : requests.step)(steps.join(", "))}</p>}
        <p class="hint">
          {startDate && requests.submitted(new Date(startDate).toLocaleString(locale(), { dateStyle: "medium", timeStyle: "short" }))}
          {endDate && (
            <>
              {" · "}
              {named(requests.states, state)} <Time at={endDate} />
            </>
          )}
        </p>
      </div>
      {/* A finished request is not green, because it may have been rejected. */}
      <span class={state === "ACTIVE" ? "pill active" : "pill"}>{named(requests.states, state)}</span>
    </li>
  );
}

export function Requests() {
  const { view: wanted, after = "" } = address.value.query;
  const view = VIEWS.find((it) => it === wanted) ?? "all";
  const query = new URLSearchParams({ after, ...(view !== "all" && { state: view }) }).toString();
  const data = useData(() => get(`start-forms/requests?${query}`), [query]);
  const { requests } = text;
  return (
    <>
      <h1>{text.pages.requests}</h1>
      {data.problem?.lacksLogins ? (
        <Empty title={requests.empty} hint={requests.needsLogin} />
      ) : (
        <>
          <Switch
            label={text.pages.requests}
            value={view}
            options={VIEWS.map((name) => [name, requests.views[name]])}
            onValue={(view) => refine({ view, after: "" })}
          />
          <Loaded data={data}>
            {({ items, page: { endCursor } }) => (
              <>
                {items.length === 0 ? (
                  <Empty title={requests.empty} hint={requests.emptyHint} />
                ) : (
                  <ul class="task-cards start-form">
                    {items.map((request) => (
                      <Entry key={request.processInstanceKey} request={request} />
                    ))}
                  </ul>
                )}
                <p class="more">
                  {after && (
                    <button type="button" onClick={() => refine({ after: "" })}>
                      {requests.newest}
                    </button>
                  )}
                  {endCursor && (
                    <button type="button" onClick={() => refine({ after: endCursor })}>
                      {requests.older}
                    </button>
                  )}
                </p>
              </>
            )}
          </Loaded>
        </>
      )}
    </>
  );
}
