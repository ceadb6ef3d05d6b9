//! Batch operations: one action on everything that a filter matches.
//!
//! ```text
//! filter ─▶ Selection: keys, from the history ─▶ partitions: the operation, its items ─▶ it starts, or waits as a plan
//! ```
//!
//! The engine executes an operation and stores its progress; see `workflow/engine/src/engine/batch_operations.rs`.

mod cause;
mod creation;
mod dry_run;
mod listing;
mod progress;
mod selection;

use super::search::Found;
use axum::Json;
use axum::extract::State;
use progress::Progress;
use tidemill_api::batches::{BatchItem, BatchOperationResponse, Pace, ResumptionRequest};
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::commands::{BatchChange, BatchPace, ChangeBatchOperation};
use tidemill_dispatch::{RequestContext, call};

use super::Done;
use crate::Routes;
use crate::extract::Context;
use crate::json_body::{Optional, SearchBody};
use crate::key::KeyOf;
use crate::problem::{ApiResult, Problem};
use crate::state::AppState;
use crate::validation::Checks;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Decision instance";
    routes.add("POST /v2/decision-instances/deletion", Full(ProcessChange), creation::delete_decision_instances,
        "Delete matching decision instances from the history").audit(AuditKind::batch(BatchType::DeleteDecisionInstance));
    routes.tag = "Job";
    routes.add("POST /v2/jobs/batch-update", Full(ProcessChange), creation::update_jobs,
        "Update all matching jobs").audit(AuditKind::batch(BatchType::UpdateJob));
    routes.tag = "Process instance";
    routes.add("POST /v2/process-instances/deletion", Full(ProcessChange), creation::delete_process_instances,
        "Delete matching finished instances from the history").audit(AuditKind::batch(BatchType::DeleteProcessInstance));
    routes.add("POST /v2/process-instances/cancellation", Full(ProcessChange), creation::cancel,
        "Cancel all matching instances").audit(AuditKind::batch(BatchType::CancelProcessInstance));
    routes.add("POST /v2/process-instances/suspension", Full(ProcessChange), creation::suspend,
        "Suspend all matching instances").audit(AuditKind::batch(BatchType::SuspendProcessInstance));
    routes.add("POST /v2/process-instances/resumption", Full(ProcessChange), creation::resume,
        "Resume all matching instances").audit(AuditKind::batch(BatchType::ResumeProcessInstance));
    routes.add("POST /v2/process-instances/migration", Full(ProcessChange), creation::migrate,
        "Migrate all matching instances").audit(AuditKind::batch(BatchType::MigrateProcessInstance));
    routes.add("POST /v2/process-instances/modification", Full(ProcessChange), creation::modify,
        "Move tokens in all matching instances").audit(AuditKind::batch(BatchType::ModifyProcessInstance));
    routes.add("POST /v2/process-instances/incident-resolution", Full(ProcessChange), creation::resolve,
        "Resolve the incidents of all matching instances").audit(AuditKind::batch(BatchType::ResolveIncident));
    routes.add("POST /v2/process-instances/{processInstanceKey}/incident-resolution", Full(ProcessChange),
        creation::resolve_of_instance, "Resolve the incidents of an instance and of those that it has called")
        .audit(AuditKind::batch(BatchType::ResolveIncident));
    routes.tag = "Batch operation";
    routes.add("GET /v2/batch-operations/{batchOperationKey}", Full(ProcessRead), get, "Get a batch operation");
    routes.add("POST /v2/batch-operations/search", Full(ProcessRead), search, "Search batch operations")
        .returns_page::<BatchOperationResponse>();
    routes.add("POST /v2/batch-operation-items/search", Full(ProcessRead), search_items, "Search batch operation items")
        .returns_page::<BatchItem>();
    routes.add("POST /v2/batch-operations/{batchOperationKey}/suspension", Full(ProcessChange), suspend,
        "Suspend a batch operation").audit(AuditKind::new(EntityType::Batch, Suspend));
    routes.add("POST /v2/batch-operations/{batchOperationKey}/resumption", Full(ProcessChange), resume,
        "Resume or start a batch operation").audit(AuditKind::new(EntityType::Batch, Resume));
    routes.add("POST /v2/batch-operations/{batchOperationKey}/cancellation", Full(ProcessChange), end,
        "Cancel a batch operation").audit(AuditKind::new(EntityType::Batch, Cancel));
}

/// The default watch time if there is a failure limit.
const WATCH_SECONDS_DEFAULT: i32 = 10;
const WATCH_SECONDS_MAX: i32 = 600;

/// Validates the pace and converts it for partitions. `canary_partition` tries the first items.
fn checked_pace(pace: Pace, canary_partition: i32) -> ApiResult<BatchPace> {
    let mut checks = Checks::default();
    let mut number = |name: &str, value: Option<i32>, first: i32, last: i32| {
        if let Some(value) = value.filter(|value| !(first..=last).contains(value)) {
            checks.fail(format!(
                "The value for pace.{name} is '{value}' but must be between {first} and {last}"
            ));
        }
        value
    };
    let items_per_second = number("itemsPerSecond", pace.items_per_second, 1, 1_000_000);
    let canary_items = number("canaryItems", pace.canary_items, 1, 1_000);
    let percent = number("stopAboveFailedPercent", pace.stop_above_failed_percent, 0, 100);
    let watch_seconds = number("watchSeconds", pace.watch_seconds, 0, WATCH_SECONDS_MAX);
    checks.finish()?;
    // A canary implies a failure limit.
    let percent = percent.or(canary_items.map(|_| 0));
    let watch_seconds = watch_seconds.or(percent.map(|_| WATCH_SECONDS_DEFAULT)).unwrap_or(0);
    Ok(BatchPace {
        items_per_second: items_per_second.unwrap_or(0),
        canary_items: canary_items.unwrap_or(0),
        canary_partition: canary_items.map_or(0, |_| canary_partition),
        failed_percent_max: percent.unwrap_or(-1),
        watch_ms: i64::from(watch_seconds) * 1_000,
    })
}

async fn get(KeyOf(key): KeyOf, Context(context): Context) -> ApiResult<Json<BatchOperationResponse>> {
    Ok(Json(Progress::of(&context, key).await?.response()))
}

async fn search(Context(context): Context, SearchBody(body): SearchBody) -> ApiResult<Found> {
    listing::operations(&context, &body).await.map(Found::from)
}

async fn search_items(
    State(state): AppState,
    Context(context): Context,
    SearchBody(body): SearchBody,
) -> ApiResult<Found> {
    listing::items(&state, &context, &body).await.map(Found::from)
}

async fn change(key: i64, change: BatchChange, context: &RequestContext) -> ApiResult<Done> {
    call(ChangeBatchOperation { key, change }, context).await?;
    Ok(Done)
}

/// Loads an operation whose state allows a change.
async fn open(context: &RequestContext, key: i64, doing: &str) -> ApiResult<Progress> {
    let progress = Progress::of(context, key).await?;
    let state = progress.state();
    if progress.has_ended() {
        let detail =
            format!("Expected to {doing} a batch operation with key '{key}', but it is in state '{state}'");
        return Err(Problem::new(409, "INVALID_STATE", detail));
    }
    Ok(progress)
}

async fn suspend(
    KeyOf(key): KeyOf,
    Context(context): Context,
    Optional(_): Optional<serde_json::Value>,
) -> ApiResult<Done> {
    let progress = open(&context, key, "suspend").await?;
    change(key, BatchChange::Suspend(progress.pace()), &context).await
}

async fn resume(
    KeyOf(key): KeyOf,
    Context(context): Context,
    Optional(request): Optional<ResumptionRequest>,
) -> ApiResult<Done> {
    let progress = open(&context, key, "resume").await?;
    let pace = match request.pace {
        Some(pace) => checked_pace(pace, progress.largest_partition())?,
        None => progress.pace(),
    };
    change(key, BatchChange::Resume(pace), &context).await
}

async fn end(
    KeyOf(key): KeyOf,
    Context(context): Context,
    Optional(_): Optional<serde_json::Value>,
) -> ApiResult<Done> {
    open(&context, key, "cancel").await?;
    change(key, BatchChange::Cancel, &context).await
}
