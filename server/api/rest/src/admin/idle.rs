//! `/actuator/idle`: waits until the engine has nothing left to do, so that a test can make its assertions.

use std::time::Duration;

use axum::Json;
use serde::Serialize;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::tenant::Tenants;
use tidemill_dispatch::{RequestContext, query, thread_local, topics};
use tidemill_record::query::GetIdlePosition;

use crate::Routes;
use crate::extract::{Context, QueryParams};
use crate::problem::{ApiResult, Problem};

const WAIT_MS_DEFAULT: u64 = 15_000;
const WAIT_MS_MAX: u64 = 60_000;
const POLL_INTERVAL: Duration = Duration::from_millis(2);

pub(super) fn routes(routes: &mut Routes) {
    routes
        .add("GET /actuator/idle", Full(SystemRead), wait, "Wait until the engine is idle")
        .query(&["wait_ms"]);
}

#[derive(Serialize, utoipa::ToSchema)]
struct IdleResponse {
    partitions: Vec<IdlePartition>,
}

#[derive(PartialEq, Eq, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
struct IdlePartition {
    partition_id: u32,
    /// The position of the last record.
    position: i64,
}

async fn wait(Context(context): Context, parameters: QueryParams) -> ApiResult<Json<IdleResponse>> {
    let wait_ms = parameters.number("wait_ms").ok().map(|given| given.unwrap_or(WAIT_MS_DEFAULT));
    let wait_ms = wait_ms.filter(|wait_ms| *wait_ms <= WAIT_MS_MAX);
    let wait_ms = wait_ms
        .ok_or_else(|| Problem::invalid(format!("wait_ms must be a number from 0 to {WAIT_MS_MAX}")))?;
    let deadline_ms = thread_local::now_ms() + wait_ms;
    loop {
        // Partitions send commands to each other. Two equal rounds show that all of them were idle at the same time.
        if let Some(partitions) = positions(&context).await?
            && positions(&context).await?.as_ref() == Some(&partitions)
        {
            return Ok(Json(IdleResponse { partitions }));
        }
        if thread_local::now_ms() >= deadline_ms {
            let detail = format!("The engine is still busy after {wait_ms} ms. A process may be in a loop");
            return Err(Problem::new(504, "DEADLINE_EXCEEDED", detail));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The positions of the topic's partitions; `None` if one of them is busy.
async fn positions(context: &RequestContext) -> ApiResult<Option<Vec<IdlePartition>>> {
    let mut partitions = Vec::new();
    for partition in topics::choose(context, Tenants::None, 0)?.partitions() {
        let request = GetIdlePosition { now_ms: thread_local::wall_ms() };
        let response = query(&context.principal, partition, &request).await?.parse()?;
        let detail = "The leader of a partition has not reported whether it is idle";
        let Some(position) = response.ok_or_else(|| Problem::new(409, "INVALID_STATE", detail))? else {
            return Ok(None);
        };
        partitions.push(IdlePartition { partition_id: partition.get(), position });
    }
    Ok(Some(partitions))
}
