//! The instances that the caller has started with a form. Their variables are omitted, because others can change them.

use axum::extract::State;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tidemill_dispatch::Reason;
use tidemill_search::entity::requester_key;
use tidemill_search::limits::SEARCH_PAGE_MAX;

use super::{Access, check_parameters, find, with_next_cursor};
use crate::QueryParams;
use crate::extract::Context;
use crate::key::Key;
use crate::problem::{ApiResult, Problem};
use crate::state::AppState;
use crate::v2::search::Found;

const REQUESTS_PER_PAGE: usize = 50;

#[derive(Deserialize, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct OwnRequest {
    process_instance_key: Key,
    process_definition_id: String,
    process_definition_name: Option<String>,
    start_date: Option<String>,
    end_date: Option<String>,
    state: String,
    /// The names of the active top-level elements, or of the end events of a completed instance.
    #[serde(default)]
    steps: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Step {
    process_instance_key: Key,
    element_id: String,
    element_name: String,
}

pub(super) async fn requests(
    State(state): AppState,
    Context(context): Context,
    query: QueryParams,
) -> ApiResult<Found> {
    check_parameters(&query, &["state", "after"])?;
    let caller = context.principal.caller().ok_or_else(|| {
        Problem::disabled(
            Reason::AuthenticationDisabled,
            "Without authentication, instances have no requester",
        )
    })?;
    let mut filter = json!({"requesterKey": Key(requester_key(&caller.name))});
    match query.text("state") {
        None => {}
        Some("open") => filter["state"] = json!({"$in": ["ACTIVE", "SUSPENDED"]}),
        Some("finished") => filter["state"] = json!({"$in": ["COMPLETED", "TERMINATED"]}),
        Some(other) => {
            return Err(Problem::invalid(format!(
                "The value for state is '{other:.100}' but must be open or finished"
            )));
        }
    }
    let body = json!({
        "filter": filter,
        "sort": [{"field": "startDate", "order": "DESC"}],
        "page": {"limit": REQUESTS_PER_PAGE, "after": query.text("after")},
    });
    let source = (&*state, &context);
    let (mut items, page) = find::<OwnRequest>(source, Access::Unchecked, "process-instances", body).await?;
    for (states, mut filter) in [
        (&["ACTIVE", "SUSPENDED"][..], json!({"state": "ACTIVE"})),
        (&["COMPLETED"][..], json!({"state": "COMPLETED", "type": "END_EVENT"})),
    ] {
        let keys = Vec::from_iter(
            items.iter().filter(|it| states.contains(&&*it.state)).map(|it| it.process_instance_key),
        );
        if keys.is_empty() {
            continue;
        }
        filter["processInstanceKey"] = json!({"$in": keys});
        filter["elementInstanceScopeKey"] = json!({"$in": keys});
        let body = json!({"filter": filter, "page": {"limit": SEARCH_PAGE_MAX}});
        for step in find::<Step>(source, Access::Unchecked, "element-instances", body).await?.0 {
            // The history substitutes the ID for a missing name.
            if step.element_name != step.element_id
                && let Some(item) =
                    items.iter_mut().find(|it| it.process_instance_key == step.process_instance_key)
                && !item.steps.contains(&step.element_name)
            {
                item.steps.push(step.element_name);
            }
        }
    }
    let page = with_next_cursor(page, items.len() == REQUESTS_PER_PAGE);
    Ok(Found::json(&json!({"items": items, "page": page})))
}
