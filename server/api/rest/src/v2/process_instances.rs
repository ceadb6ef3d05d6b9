//! Process instances: their creation, cancellation and suspension, their variables and their incidents.

use axum::Json;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::commands::{
    AssignBusinessId, AwaitResult, CancelProcessInstance, CreateProcessInstance, ResolveIncident,
    SetSuspended, SetVariables,
};
use tidemill_dispatch::variables::document_text;
use tidemill_dispatch::{RequestContext, call};
use tidemill_record::value::{ProcessInstanceCreationValue, ProcessInstanceResultValue};
use utoipa::ToSchema;

use super::{Done, non_empty, raw, version_tags};
use crate::Routes;
use crate::extract::Context;
use crate::fields::{Variables, words};
use crate::json_body::{Body, Optional};
use crate::key::{Key, KeyOf};
use crate::problem::{ApiResult, Problem};
use crate::validation::validate;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Process instance";
    routes.add("POST /v2/process-instances", ById(ProcessStart), create,
        "Create a process instance and optionally wait for its result").long_lived();
    routes.add("POST /v2/process-instances/{processInstanceKey}/cancellation", ById(ProcessChange), cancel,
        "Cancel a process instance").audit(AuditKind::new(EntityType::ProcessInstance, Cancel));
    routes.add("POST /v2/process-instances/{processInstanceKey}/suspension", ById(ProcessChange), set_suspended::<true>,
        "Suspend a process instance").audit(AuditKind::new(EntityType::ProcessInstance, Suspend));
    routes.add("POST /v2/process-instances/{processInstanceKey}/resumption", ById(ProcessChange), set_suspended::<false>,
        "Resume a suspended process instance").audit(AuditKind::new(EntityType::ProcessInstance, Resume));
    routes.add("POST /v2/process-instances/{processInstanceKey}/business-id-assignment", ById(ProcessChange), assign_business_id,
        "Assign a business ID to a process instance").audit(AuditKind::new(EntityType::ProcessInstance, Update));
    routes.tag = "Element instance";
    routes.add("PUT /v2/element-instances/{elementInstanceKey}/variables", ById(ProcessChange), set_variables,
        "Set the variables of a scope").audit(AuditKind::new(EntityType::Variable, Update));
    routes.tag = "Incident";
    routes.add("POST /v2/incidents/{incidentKey}/resolution", ById(ProcessChange), resolve, "Resolve an incident")
        .audit(AuditKind::new(EntityType::Incident, Resolve));
}

/// The newest version of a process.
const LATEST: i32 = -1;

/// The process to start, given by ID or by key, and the options for the new instance.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct CreationRequest {
    /// The ID of the process in its BPMN model.
    process_definition_id: Option<String>,
    process_definition_key: Option<Key>,
    /// The version of the process with this ID. The default is the latest.
    process_definition_version: Option<i32>,
    process_definition_version_tag: Option<String>,
    #[serde(default)]
    variables: Variables,
    tenant_id: Option<String>,
    start_instructions: Option<Vec<StartInstruction>>,
    runtime_instructions: Option<Vec<RuntimeInstruction>>,
    /// Waits until the instance has completed, and returns its variables.
    await_completion: Option<bool>,
    /// How long to wait for the completion, in milliseconds.
    request_timeout: Option<i64>,
    /// The variables to return on completion. The default is all.
    fetch_variables: Option<Vec<String>>,
    operation_reference: Option<u64>,
    tags: Option<Vec<String>>,
    business_id: Option<String>,
}

impl CreationRequest {
    /// Replaces a process ID and a version tag by the key of their definition.
    async fn resolve_version_tag(&mut self, context: &RequestContext) -> ApiResult<()> {
        let Some(tag) = self.process_definition_version_tag.take() else { return Ok(()) };
        if self.process_definition_key.is_some()
            || self.process_definition_version.is_some_and(|it| it != LATEST)
        {
            return Err(Problem::invalid(
                "Only one of [processDefinitionKey, processDefinitionVersion, processDefinitionVersionTag] is allowed.",
            ));
        }
        let (tenant, id) = (self.tenant_id.as_deref().unwrap_or_default(), self.process_definition_id.take());
        let key = version_tags::definition_key(context, tenant, &id.unwrap_or_default(), &tag).await?;
        self.process_definition_key = Some(key);
        Ok(())
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct StartInstruction {
    element_id: String,
}

/// Terminates the instance when an element has completed or was terminated.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct RuntimeInstruction {
    #[serde(rename = "type")]
    _kind: Option<RuntimeInstructionType>,
    after_element_id: String,
}

words! {
    /// What a runtime instruction does.
    RuntimeInstructionType { TerminateProcessInstance = "TERMINATE_PROCESS_INSTANCE" }
}

/// The instance that was created.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct CreationResponse {
    pub(super) process_definition_id: String,
    process_definition_version: i32,
    tenant_id: String,
    #[schema(value_type = Object)]
    variables: Box<RawValue>,
    process_definition_key: Key,
    process_instance_key: Key,
    tags: Vec<String>,
    business_id: Option<String>,
}

async fn create(
    Context(context): Context,
    Body(mut request): Body<CreationRequest>,
) -> ApiResult<Json<CreationResponse>> {
    request.resolve_version_tag(&context).await?;
    let by_id = request.process_definition_id.is_some();
    let given = [by_id, request.process_definition_key.is_some()];
    validate(|checks| checks.one_of(["processDefinitionId", "processDefinitionKey"], given))?;
    let version = request.process_definition_version.unwrap_or(LATEST);
    let start_instructions = request.start_instructions.unwrap_or_default().into_iter();
    let awaits_result = request.await_completion == Some(true);
    let command = CreateProcessInstance {
        process_definition_key: request.process_definition_key.map_or(0, |key| key.0),
        bpmn_process_id: request.process_definition_id.unwrap_or_default(),
        version: if by_id { version } else { 0 },
        variables: request.variables.0,
        start_instructions: start_instructions.map(|instruction| instruction.element_id).collect(),
        terminate_after: request
            .runtime_instructions
            .into_iter()
            .flatten()
            .map(|it| it.after_element_id)
            .collect(),
        tenant_id: request.tenant_id.unwrap_or_default(),
        operation_reference: request.operation_reference,
        tags: request.tags.unwrap_or_default(),
        business_id: request.business_id.unwrap_or_default(),
        await_result: awaits_result.then(|| AwaitResult {
            request_timeout: request.request_timeout.unwrap_or_default(),
            fetch_variables: request.fetch_variables.unwrap_or_default(),
        }),
        is_form_submission: false,
    };
    send_creation(command, &context).await
}

pub(super) async fn send_creation(
    command: CreateProcessInstance,
    context: &RequestContext,
) -> ApiResult<Json<CreationResponse>> {
    let awaits_result = command.await_result.is_some();
    let event = call(command, context).await?;
    macro_rules! response {
        ($value:ident, $variables:expr) => {
            CreationResponse {
                process_definition_id: $value.bpmn_process_id.to_owned(),
                process_definition_version: $value.version,
                tenant_id: event.tenant_id().to_owned(),
                variables: raw($variables)?,
                process_definition_key: Key($value.process_definition_key),
                process_instance_key: Key($value.process_instance_key),
                tags: $value.tags.iter().map(str::to_owned).collect(),
                business_id: non_empty($value.business_id),
            }
        };
    }
    if awaits_result {
        let result: ProcessInstanceResultValue<'_> = event.value()?;
        return Ok(Json(response!(result, document_text(result.variables.0))));
    }
    let created: ProcessInstanceCreationValue<'_> = event.value()?;
    Ok(Json(response!(created, "{}".to_owned())))
}

/// An optional reference that the broker copies to the records of the operation.
#[derive(Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Reference {
    pub(super) operation_reference: Option<u64>,
}

async fn cancel(
    KeyOf(key): KeyOf,
    Context(context): Context,
    Optional(request): Optional<Reference>,
) -> ApiResult<Done> {
    let operation_reference = request.operation_reference;
    let message = CancelProcessInstance { process_instance_key: key, operation_reference };
    call(message, &context).await?;
    Ok(Done)
}

/// The business ID for an instance that has none.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct BusinessIdRequest {
    business_id: String,
}

async fn assign_business_id(
    KeyOf(key): KeyOf,
    Context(context): Context,
    Body(request): Body<BusinessIdRequest>,
) -> ApiResult<Done> {
    call(AssignBusinessId { process_instance_key: key, business_id: request.business_id }, &context).await?;
    Ok(Done)
}

async fn set_suspended<const IS_SUSPENDED: bool>(
    KeyOf(key): KeyOf,
    Context(context): Context,
    Optional(request): Optional<Reference>,
) -> ApiResult<Done> {
    let operation_reference = request.operation_reference;
    call(
        SetSuspended { process_instance_key: key, is_suspended: IS_SUSPENDED, operation_reference },
        &context,
    )
    .await?;
    Ok(Done)
}

/// The variables to set.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct VariablesRequest {
    #[schema(required = true)]
    variables: Option<Variables>,
    local: Option<bool>,
    operation_reference: Option<u64>,
}

async fn set_variables(
    KeyOf(key): KeyOf,
    Context(context): Context,
    Body(request): Body<VariablesRequest>,
) -> ApiResult<Done> {
    let variables = validate(|checks| checks.required("variables", request.variables).0)?;
    let message = SetVariables {
        element_instance_key: key,
        variables,
        local: request.local.unwrap_or_default(),
        operation_reference: request.operation_reference,
    };
    call(message, &context).await?;
    Ok(Done)
}

async fn resolve(
    KeyOf(incident_key): KeyOf,
    Context(context): Context,
    Optional(request): Optional<Reference>,
) -> ApiResult<Done> {
    let operation_reference = request.operation_reference;
    call(ResolveIncident { incident_key, operation_reference }, &context).await?;
    Ok(Done)
}
