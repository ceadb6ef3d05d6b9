//! Creates batch operations: selects the items, sends them to their partitions, and starts the operation.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use serde::Deserialize;
use serde_json::{Value, json};
use tidemill_api::batches::Mapping;
use tidemill_api::batches::{BatchCreationResponse, Pace};
use tidemill_dispatch::Reason;
use tidemill_dispatch::commands::{
    AddBatchItems, BatchChange, BatchPace, ChangeBatchOperation, CreateBatchOperation,
};
use tidemill_dispatch::tenant::Tenants;
use tidemill_dispatch::{RequestContext, call, topics};
use tidemill_record::BatchOperationType;
use tidemill_search::entity::{DECISION_INSTANCES, INCIDENTS, JOBS, PROCESS_INSTANCES};
use tidemill_search::{Condition, Query};
use tokio::time::sleep;
use utoipa::ToSchema;

use super::checked_pace;
use super::selection::{Criteria, Filter, Selection, select};
use crate::extract::Context;
use crate::json_body::{Body, Optional};
use crate::key::{Key, KeyOf};
use crate::problem::{ApiResult, Problem};
use crate::state::{AppState, RestState};
use crate::v2::jobs::{self, JobChangeset};
use crate::v2::migration;
use crate::v2::plan;
use crate::v2::search::searched_partitions;
use crate::validation::{Checks, validate};

/// Items per command. The engine requires exactly this many, except in the last one.
const ITEMS_IN_CHUNK: usize = 1_000;
/// Attempts to send items after a lost response or while there is no leader.
const ATTEMPTS_MAX: u32 = 20;
/// Delay between attempts.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(250);
/// The filter is stored with the operation, for display, up to this size.
const FILTER_BYTES_MAX: usize = 8_192;

/// Options of every creation. `planOnly` and `pace` are not part of Camunda's API.
#[derive(Default)]
struct CommonOptions {
    filter: Option<Filter>,
    /// Empty unless incidents are resolved.
    incidents: Filter,
    operation_reference: Option<u64>,
    plan_only: Option<bool>,
    pace: Option<Pace>,
}

// OpenAPI schema names are unique, so these differ from those for single process instances.
macro_rules! creation_request {
    ($(#[$doc:meta])* $name:ident { $($(#[$field_doc:meta])* $field:ident: $type:ty,)* }) => {
        $(#[$doc])*
        #[derive(Default, Deserialize, ToSchema)]
        #[serde(rename_all = "camelCase", deny_unknown_fields)]
        pub(super) struct $name {
            /// Selects the items, with the same syntax as a search filter. At least one criterion is required.
            #[schema(value_type = Object)]
            filter: Option<Filter>,
            operation_reference: Option<u64>,
            /// Only selects and counts the items. To start the operation, resume it within an hour.
            plan_only: Option<bool>,
            pace: Option<Pace>,
            $($(#[$field_doc])* $field: $type,)*
        }

        impl $name {
            fn common(&mut self) -> CommonOptions {
                CommonOptions {
                    filter: self.filter.take(),
                    incidents: Filter::new(),
                    operation_reference: self.operation_reference,
                    plan_only: self.plan_only,
                    pace: self.pace,
                }
            }
        }
    };
}

creation_request! {
    /// Process instances to cancel.
    BatchCancellationRequest {}
}

creation_request! {
    /// Process instances to suspend or to resume.
    BatchSuspensionRequest {}
}

creation_request! {
    /// Finished process instances or decision instances to delete from the history.
    BatchDeletionRequest {}
}

creation_request! {
    /// Jobs to update.
    BatchJobUpdateRequest {
        changeset: Option<JobChangeset>,
    }
}

creation_request! {
    /// Process instances to migrate.
    BatchMigrationRequest {
        migration_plan: Option<MigrationPlan>,
    }
}

creation_request! {
    /// Process instances to modify by moving their tokens.
    BatchModificationRequest {
        move_instructions: Option<Vec<Mapping>>,
    }
}

creation_request! {
    /// Process instances whose incidents are to be resolved.
    BatchResolutionRequest {
        /// Narrows down the incidents, with the same syntax as an incident search. Not part of Camunda's API.
        #[schema(value_type = Object)]
        incident_filter: Option<Filter>,
        /// The number of retries to give to jobs that have none left. Not part of Camunda's API.
        retries: Option<i32>,
    }
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct MigrationPlan {
    target_process_definition_key: Option<Key>,
    /// Required unless `autoMapping` is set.
    mapping_instructions: Option<Vec<Mapping>>,
    auto_mapping: Option<migration::AutoMapping>,
}

pub(super) async fn cancel(
    State(state): AppState,
    Context(context): Context,
    Body(mut request): Body<BatchCancellationRequest>,
) -> ApiResult<Json<BatchCreationResponse>> {
    create(&state, context, request.common(), BatchOperationType::CancelProcessInstance).await
}

pub(super) async fn suspend(
    State(state): AppState,
    Context(context): Context,
    Body(mut request): Body<BatchSuspensionRequest>,
) -> ApiResult<Json<BatchCreationResponse>> {
    create(&state, context, request.common(), BatchOperationType::SuspendProcessInstance).await
}

pub(super) async fn resume(
    State(state): AppState,
    Context(context): Context,
    Body(mut request): Body<BatchSuspensionRequest>,
) -> ApiResult<Json<BatchCreationResponse>> {
    create(&state, context, request.common(), BatchOperationType::ResumeProcessInstance).await
}

pub(super) async fn delete_process_instances(
    State(state): AppState,
    Context(context): Context,
    Body(mut request): Body<BatchDeletionRequest>,
) -> ApiResult<Json<BatchCreationResponse>> {
    create(&state, context, request.common(), BatchOperationType::DeleteProcessInstance).await
}

pub(super) async fn delete_decision_instances(
    State(state): AppState,
    Context(context): Context,
    Body(mut request): Body<BatchDeletionRequest>,
) -> ApiResult<Json<BatchCreationResponse>> {
    create(&state, context, request.common(), BatchOperationType::DeleteDecisionInstance).await
}

pub(super) async fn update_jobs(
    State(state): AppState,
    Context(context): Context,
    Body(mut request): Body<BatchJobUpdateRequest>,
) -> ApiResult<Json<BatchCreationResponse>> {
    let job_changes = jobs::changes(request.changeset.take())?;
    let operation = CreateBatchOperation { job_changes, ..BatchOperationType::UpdateJob.into() };
    create(&state, context, request.common(), operation).await
}

pub(super) async fn migrate(
    State(state): AppState,
    Context(context): Context,
    Body(mut request): Body<BatchMigrationRequest>,
) -> ApiResult<Json<BatchCreationResponse>> {
    let operation = validate(|checks| {
        let plan = checks.required("migrationPlan", request.migration_plan.take());
        let target = checks.required("targetProcessDefinitionKey", plan.target_process_definition_key);
        let (mappings, auto_mapping) =
            migration::mappings(checks, plan.mapping_instructions, plan.auto_mapping);
        CreateBatchOperation {
            target_process_definition_key: target.0,
            mappings,
            auto_mapping,
            ..BatchOperationType::MigrateProcessInstance.into()
        }
    })?;
    create(&state, context, request.common(), operation).await
}

pub(super) async fn modify(
    State(state): AppState,
    Context(context): Context,
    Body(mut request): Body<BatchModificationRequest>,
) -> ApiResult<Json<BatchCreationResponse>> {
    let moves = request.move_instructions.take().filter(|moves| !moves.is_empty());
    let mappings = plan::pairs(validate(|checks| checks.required("moveInstructions", moves))?);
    let operation = CreateBatchOperation { mappings, ..BatchOperationType::ModifyProcessInstance.into() };
    create(&state, context, request.common(), operation).await
}

pub(super) async fn resolve(
    State(state): AppState,
    Context(context): Context,
    Optional(mut request): Optional<BatchResolutionRequest>,
) -> ApiResult<Json<BatchCreationResponse>> {
    let retries = validate(|checks| checks.above_zero("retries", request.retries.or(Some(1))))?;
    let incidents = request.incident_filter.take().unwrap_or_default();
    let operation = CreateBatchOperation { retries, ..BatchOperationType::ResolveIncident.into() };
    create(&state, context, CommonOptions { incidents, ..request.common() }, operation).await
}

pub(super) async fn resolve_of_instance(
    KeyOf(key): KeyOf,
    State(state): AppState,
    Context(context): Context,
    Optional(_): Optional<Value>,
) -> ApiResult<Json<BatchCreationResponse>> {
    let filter = Some(Filter::from_iter([("processInstanceKey".to_owned(), key.to_string().into())]));
    let options = CommonOptions { filter, ..CommonOptions::default() };
    create(&state, context, options, BatchOperationType::ResolveIncident).await
}

/// Refuses filters that select everything by omission, for example because a script's variable was empty.
fn check_criteria(filters: &[Condition; 2]) -> ApiResult<()> {
    let mut checks = Checks::default();
    let is_empty = filters.iter().all(Condition::is_empty);
    if is_empty {
        checks.fail("At least one of filter criteria is required".to_owned());
    }
    if filters.iter().any(Condition::has_empty_alternative) {
        checks.fail("Each alternative of $or requires at least one criterion".to_owned());
    }
    let reason = if is_empty { Reason::EmptyFilter } else { Reason::InvalidArgument };
    checks.finish().map_err(|problem| Problem { reason, ..problem })
}

/// Parses and checks the filters of instances and incidents.
fn parse_filters(criteria: &Criteria) -> ApiResult<[Condition; 2]> {
    let parse = |entity, filter: &Filter, path| {
        Query::with_filter(entity, &filter.clone().into(), path).map(|it| it.filter)
    };
    let entity = match criteria.operation {
        BatchOperationType::DeleteDecisionInstance => &DECISION_INSTANCES,
        BatchOperationType::UpdateJob => &JOBS,
        _ => &PROCESS_INSTANCES,
    };
    let filters = [
        parse(entity, &criteria.instances, "filter")?,
        parse(&INCIDENTS, &criteria.incidents, "incidentFilter")?,
    ];
    check_criteria(&filters)?;
    Ok(filters)
}

/// The filters as they are stored with the operation; empty if they are too large.
fn filter_text(Criteria { instances, incidents, .. }: &Criteria) -> String {
    let text = match incidents.is_empty() {
        true => Value::Object(instances.clone()).to_string(),
        false => json!({"filter": instances, "incidentFilter": incidents}).to_string(),
    };
    if text.len() <= FILTER_BYTES_MAX { text } else { String::new() }
}

async fn create(
    state: &RestState,
    mut context: RequestContext,
    options: CommonOptions,
    operation: impl Into<CreateBatchOperation>,
) -> ApiResult<Json<BatchCreationResponse>> {
    let mut operation = operation.into();
    let instances = match operation.operation_type {
        BatchOperationType::ResolveIncident => options.filter.unwrap_or_default(),
        _ => validate(|checks| checks.required("filter", options.filter))
            .map_err(|problem| Problem { reason: Reason::EmptyFilter, ..problem })?,
    };
    let criteria = Criteria { operation: operation.operation_type, instances, incidents: options.incidents };
    let filters = parse_filters(&criteria)?;
    operation.filter = filter_text(&criteria);
    operation.operation_reference = options.operation_reference;
    let (plan_only, pace) = (options.plan_only.unwrap_or(false), options.pace.unwrap_or_default());
    checked_pace(pace, 0)?;
    let keys: Vec<i64> = filters.iter().flat_map(Condition::required_keys).collect();
    let tenants = match filters.iter().find_map(|filter| filter.required_value("tenantId")) {
        Some(tidemill_search::Value::Text(tenant)) => Tenants::One(tenant),
        _ => Tenants::None,
    };
    let topic_key = keys.iter().copied().find(|key| topics::of_key(&context.principal, *key).is_some());
    let topic = topics::choose_own(&context, tenants, topic_key.unwrap_or(0))?;
    let selection = select(state, criteria, searched_partitions(&context, &keys)?).await?;
    selection.check_topic(&topic)?;
    // Camunda's clients would not notice `incompletePartitions`, so only a plan can be incomplete.
    if let Some(partition) = selection.incomplete_partitions.first().filter(|_| !plan_only) {
        let detail = format!(
            "The history of partition {partition} is lagging, so the selection could be incomplete; try again later"
        );
        return Err(Problem::new(503, "UNAVAILABLE", detail));
    }
    context.options.topic = Some(topic.name);
    let pace = checked_pace(pace, selection.largest_partition())?;
    let batch_operation_type = operation.operation_type.name();
    let has_dry_run = plan_only
        && matches!(
            operation.operation_type,
            BatchOperationType::MigrateProcessInstance | BatchOperationType::ModifyProcessInstance
        );
    let key =
        call(CreateBatchOperation { actor: context.principal.actor(), ..operation }, &context).await?.key;
    let started = start(key, &selection, (!plan_only).then_some(pace), &context).await;
    context.principal.audit(|target| target.key = key);
    if let Err(problem) = started {
        // It has not started, or its client does not know that it has. Otherwise it would expire as a plan.
        let _ = call(ChangeBatchOperation { key, change: BatchChange::Cancel }, &context).await;
        return Err(problem);
    }
    let plan = plan_only.then(|| selection.plan());
    let dry_run = if has_dry_run { Some(super::dry_run::sample(key, &selection.items).await) } else { None };
    Ok(Json(BatchCreationResponse {
        batch_operation_key: Key(key),
        batch_operation_type: batch_operation_type.to_owned(),
        plan,
        dry_run,
        incomplete_partitions: selection.incomplete_partitions.iter().map(|it| it.get()).collect(),
    }))
}

/// Sends the items to their partitions. With a pace, also starts the operation.
async fn start(
    key: i64,
    selection: &Selection,
    pace: Option<BatchPace>,
    context: &RequestContext,
) -> ApiResult<()> {
    for items in selection.by_partition() {
        for (chunk, items) in items.chunks(ITEMS_IN_CHUNK).enumerate() {
            add(key, (chunk * ITEMS_IN_CHUNK) as i64, items, context).await?;
        }
    }
    if let Some(pace) = pace {
        call(ChangeBatchOperation { key, change: BatchChange::Resume(pace) }, context).await?;
    }
    Ok(())
}

/// Sends items until their partition has them. The command is idempotent.
async fn add(key: i64, first_index: i64, items: &[(i64, i64)], context: &RequestContext) -> ApiResult<()> {
    let are_instances = items.iter().all(|(item, instance)| item == instance);
    let instances = items.iter().map(|(_, instance)| *instance).filter(|_| !are_instances);
    let instances: Vec<i64> = instances.collect();
    for attempt in 1.. {
        let request = AddBatchItems {
            key,
            first_index,
            item_keys: items.iter().map(|(item, _)| *item).collect(),
            process_instance_keys: instances.clone(),
        };
        match call(request, context).await.map_err(Problem::from) {
            Err(problem) if attempt < ATTEMPTS_MAX && problem.is_transient() => sleep(ATTEMPT_PAUSE).await,
            other => return other.map(drop),
        }
    }
    unreachable!("the last attempt returns")
}
