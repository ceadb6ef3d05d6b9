//! `/actuator/cluster/purge`: deletes all process data. Camunda Process Test calls it between tests. Disabled by default.

use axum::extract::State;
use serde::Serialize;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::commands::Purge;
use tidemill_dispatch::{RequestContext, call, query, topics};
use tidemill_record::query::GetLastPurge;

use crate::extract::{Context, QueryParams};
use crate::problem::{ApiResult, Problem};
use crate::state::{AppState, RestState};
use crate::v2::documents::with_documents;
use crate::{Accepted, Reply, Routes};

/// Until a partition is purged, it can send commands, such as new message subscriptions, to those that already are. The
/// second round deletes what these have created.
const ROUND_COUNT: usize = 2;

pub(super) fn routes(routes: &mut Routes) {
    routes
        .add("POST /actuator/cluster/purge", Full(SystemChange), purge, "Delete all process data")
        .audit(AuditKind::admin(Delete))
        .query(&["dryRun"])
        .description()
        .json_response::<PurgeResponse>(202);
}

#[derive(Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
struct PurgeResponse {
    change_id: i64,
}

/// Purges all partitions of all topics and the documents, and responds when that is committed.
async fn purge(
    State(state): AppState,
    Context(context): Context,
    parameters: QueryParams,
) -> ApiResult<crate::HttpResponse> {
    if !state.config.allows_purge {
        let detail =
            "Purging is disabled. For tests, run `tidemill dev`, or start the broker with --allow-purge";
        return Err(Problem::disabled(tidemill_dispatch::Reason::FeatureDisabled, detail));
    }
    let topics = topics::all();
    if !topics.iter().all(|topic| context.principal.may_act_for(&topic.tenant)) {
        return Err(Problem::new(
            403,
            "FORBIDDEN",
            "A purge deletes the data of all tenants and requires access to all of them",
        ));
    }
    // A misspelled dry run must not delete anything.
    let round_count = match (parameters.text("dryRun"), parameters.names().all(|name| name == "dryRun")) {
        (None | Some("false"), true) => ROUND_COUNT,
        (Some("true"), true) => 0,
        _ => {
            return Err(Problem::invalid(
                "The only parameter of a purge is dryRun, which must be true or false".to_owned(),
            ));
        }
    };
    for topic in std::iter::repeat_n(&topics, round_count).flatten() {
        for partition_id in topic.partitions() {
            call(Purge { partition_id, tenant: topic.tenant.clone() }, &context).await?;
        }
    }
    if round_count > 0 && state.backends.documents.is_ok() {
        with_documents(&state, |documents| documents.purge()).await?;
    }
    Ok(Accepted(PurgeResponse { change_id: last_change_id(&state, &context).await? }).into_http())
}

/// The id of the last purge, or 0. It is the key of the purge's record on the first partition, so all brokers agree on it.
pub(crate) async fn last_change_id(state: &RestState, context: &RequestContext) -> ApiResult<i64> {
    let topics = if state.config.allows_purge { topics::all() } else { Vec::new() };
    let Some(default_topic) = topics.first() else { return Ok(0) };
    Ok(query(&context.principal, default_topic.first(), &GetLastPurge {}).await?.parse()?.unwrap_or(0))
}
