//! Converts request messages to commands.
#![allow(missing_docs, reason = "each function converts the message that its signature names")]

use tidemill_dispatch::ApiError;
use tidemill_dispatch::commands::{self, *};
use tidemill_dispatch::error::invalid;
use tidemill_record::JobResultType;

use crate::proto::gateway::modify_process_instance_request::VariableInstruction;
use crate::proto::gateway::{self, *};

type Converted<C> = Result<C, ApiError>;

/// Converts messages that have the same fields as their commands. A new field in a message fails to compile here.
macro_rules! same_fields {
    ($($name:ident: $message:ident => $command:ident { $($field:ident),+ })+) => {$(
        pub fn $name($message { $($field),+ }: $message) -> Converted<$command> {
            Ok($command { $($field),+ })
        }
    )+};
}

same_fields! {
    assign_business_id: AssignProcessInstanceBusinessIdRequest => AssignBusinessId { process_instance_key, business_id }
    broadcast_signal: BroadcastSignalRequest => BroadcastSignal { signal_name, variables, tenant_id }
    cancel: CancelProcessInstanceRequest => CancelProcessInstance { process_instance_key, operation_reference }
    evaluate_conditional: EvaluateConditionalRequest => EvaluateConditional { process_definition_key, variables, tenant_id }
    evaluate_decision: EvaluateDecisionRequest => EvaluateDecision { decision_key, decision_id, variables, tenant_id }
    resolve_incident: ResolveIncidentRequest => ResolveIncident { incident_key, operation_reference }
    set_variables: SetVariablesRequest => SetVariables { element_instance_key, variables, local, operation_reference }
}

/// Like `same_fields`, for messages that also have a lease token.
macro_rules! job_fields {
    ($($name:ident: $message:ident => $command:ident { $($field:ident),+ })+) => {$(
        pub fn $name($message { $($field,)+ job_lease_token }: $message) -> Converted<$command> {
            Ok($command { $($field,)+ lease_token: job_lease_token.unwrap_or_default() })
        }
    )+};
}

job_fields! {
    fail_job: FailJobRequest => FailJob { job_key, retries, error_message, retry_back_off, variables }
    throw_error: ThrowErrorRequest => ThrowError { job_key, error_code, error_message, variables }
    update_job_retries: UpdateJobRetriesRequest => UpdateJobRetries { job_key, retries, operation_reference }
    update_job_timeout: UpdateJobTimeoutRequest => UpdateJobTimeout { job_key, timeout, operation_reference }
}

pub fn publish_message(request: PublishMessageRequest) -> Converted<PublishMessage> {
    let PublishMessageRequest {
        name,
        correlation_key,
        time_to_live,
        message_id,
        variables,
        tenant_id,
        business_id,
    } = request;
    let business_id = business_id.unwrap_or_default();
    Ok(PublishMessage { name, correlation_key, time_to_live, message_id, business_id, variables, tenant_id })
}

pub fn activate_jobs(request: ActivateJobsRequest) -> Converted<ActivateJobs> {
    let uses_assigned_tenants = request.tenant_filter() == TenantFilter::Assigned;
    let ActivateJobsRequest { worker, timeout, max_jobs_to_activate, request_timeout, tenant_ids, .. } =
        request;
    let (job_type, fetch_variables) = (request.r#type, request.fetch_variable);
    Ok(ActivateJobs {
        job_type,
        worker,
        timeout,
        fetch_variables,
        tenant_ids,
        uses_assigned_tenants,
        with_lease: request.with_lease,
        max_jobs_to_activate,
        request_timeout,
    })
}

pub fn stream_jobs(request: StreamActivatedJobsRequest) -> ActivateJobs {
    let uses_assigned_tenants = request.tenant_filter() == TenantFilter::Assigned;
    let StreamActivatedJobsRequest { r#type: job_type, worker, timeout, fetch_variable, tenant_ids, .. } =
        request;
    ActivateJobs {
        job_type,
        worker,
        timeout,
        fetch_variables: fetch_variable,
        tenant_ids,
        uses_assigned_tenants,
        with_lease: request.with_lease,
        ..ActivateJobs::default()
    }
}

pub fn update_job_priority(request: UpdateJobPriorityRequest) -> Converted<UpdateJob> {
    let UpdateJobPriorityRequest { job_key, priority, operation_reference, job_lease_token } = request;
    if priority.is_none() {
        return Err(invalid("No priority provided"));
    }
    let changes = JobChanges { priority, ..JobChanges::default() };
    Ok(UpdateJob { job_key, changes, operation_reference, lease_token: job_lease_token.unwrap_or_default() })
}

pub fn complete_job(request: CompleteJobRequest) -> Converted<CompleteJob> {
    let CompleteJobRequest { job_key, variables, result, job_lease_token, business_id } = request;
    Ok(CompleteJob {
        job_key,
        variables,
        result: result.map(job_result).transpose()?,
        lease_token: job_lease_token.unwrap_or_default(),
        business_id: business_id.unwrap_or_default(),
    })
}

fn job_result(result: gateway::JobResult) -> Converted<Box<commands::JobResult>> {
    let result_type = match result.r#type.as_deref() {
        None | Some("") => None,
        Some("userTask") => Some(JobResultType::UserTask),
        Some("adHocSubProcess") => Some(JobResultType::AdHocSubProcess),
        Some(_) => return Err(invalid("The type of a job result must be 'userTask' or 'adHocSubProcess'")),
    };
    let corrections = result.corrections.unwrap_or_default();
    Ok(Box::new(commands::JobResult {
        result_type,
        denied: result.denied.unwrap_or_default(),
        denied_reason: result.denied_reason.unwrap_or_default(),
        corrected_assignee: corrections.assignee,
        corrections: UserTaskChanges {
            candidate_groups: corrections.candidate_groups.map(|list| list.values),
            candidate_users: corrections.candidate_users.map(|list| list.values),
            due_date: corrections.due_date,
            follow_up_date: corrections.follow_up_date,
            priority: corrections.priority,
        },
        activate_elements: result
            .activate_elements
            .into_iter()
            .map(|it| (it.element_id, it.variables))
            .collect(),
        is_completion_condition_fulfilled: result.is_completion_condition_fulfilled.unwrap_or_default(),
        is_cancel_remaining_instances: result.is_cancel_remaining_instances.unwrap_or_default(),
    }))
}

pub fn create(request: CreateProcessInstanceRequest) -> Converted<CreateProcessInstance> {
    creation("CreateProcessInstance", request, None)
}

pub fn create_with_result(
    request: CreateProcessInstanceWithResultRequest,
) -> Converted<CreateProcessInstance> {
    let CreateProcessInstanceWithResultRequest { request, request_timeout, fetch_variables } = request;
    let await_result = Some(AwaitResult { request_timeout, fetch_variables });
    creation("CreateProcessInstanceWithResult", request.unwrap_or_default(), await_result)
}

fn creation(
    rpc: &str,
    request: CreateProcessInstanceRequest,
    await_result: Option<AwaitResult>,
) -> Converted<CreateProcessInstance> {
    use crate::proto::gateway::process_instance_creation_runtime_instruction::Instruction;
    let terminate_after = request.runtime_instructions.into_iter().map(|it| match it.instruction {
        Some(Instruction::Terminate(terminate)) => Ok(terminate.after_element_id),
        None => Err(tidemill_dispatch::error::invalid(format!(
            "Expected each of the runtimeInstructions of {rpc} to be 'terminate', but one is empty or unknown"
        ))),
    });
    Ok(CreateProcessInstance {
        process_definition_key: request.process_definition_key,
        bpmn_process_id: request.bpmn_process_id,
        version: request.version,
        variables: request.variables,
        start_instructions: request.start_instructions.into_iter().map(|it| it.element_id).collect(),
        terminate_after: terminate_after.collect::<Result<_, _>>()?,
        tenant_id: request.tenant_id,
        operation_reference: request.operation_reference,
        tags: request.tags,
        business_id: request.business_id.unwrap_or_default(),
        await_result,
        is_form_submission: false,
    })
}

pub fn migrate(request: MigrateProcessInstanceRequest) -> Converted<MigrateProcessInstance> {
    let plan = request.migration_plan.unwrap_or_default();
    Ok(MigrateProcessInstance {
        process_instance_key: request.process_instance_key,
        target_process_definition_key: plan.target_process_definition_key,
        mappings: plan
            .mapping_instructions
            .into_iter()
            .map(|it| (it.source_element_id, it.target_element_id))
            .collect(),
        auto_mapping: tidemill_record::AutoMapping::None,
        operation_reference: request.operation_reference,
    })
}

pub fn modify(request: ModifyProcessInstanceRequest) -> Converted<ModifyProcessInstance> {
    let activation = |element_id, ancestor_key, variables: Vec<VariableInstruction>| {
        let scope = |VariableInstruction { scope_id, variables }| ScopeVariables { scope_id, variables };
        Activation { element_id, ancestor_key, variables: variables.into_iter().map(scope).collect() }
    };
    let activations = request.activate_instructions.into_iter();
    let activations = activations
        .map(|it| activation(it.element_id, it.ancestor_element_instance_key, it.variable_instructions));
    let terminations = request.terminate_instructions.into_iter();
    let moves = request.move_instructions.into_iter().map(|it| Move {
        source: Elements { id: it.source_element_id, key: it.source_element_instance_key },
        target: activation(it.target_element_id, it.ancestor_element_instance_key, it.variable_instructions),
        infers_ancestor_scope: it.infer_ancestor_scope_from_source_hierarchy,
        uses_source_scope: it.use_source_parent_key_as_ancestor_scope_key,
    });
    Ok(ModifyProcessInstance {
        process_instance_key: request.process_instance_key,
        activations: activations.collect(),
        terminations: terminations
            .map(|it| Elements { id: it.element_id, key: it.element_instance_key })
            .collect(),
        moves: moves.collect(),
        operation_reference: request.operation_reference,
    })
}

pub fn deploy_resource(
    DeployResourceRequest { resources, tenant_id }: DeployResourceRequest,
) -> Converted<DeployResource> {
    Ok(DeployResource {
        resources: resources.into_iter().map(|file| (file.name, file.content)).collect(),
        tenant_id,
    })
}

pub fn deploy_process(DeployProcessRequest { processes }: DeployProcessRequest) -> Converted<DeployResource> {
    let resources = processes.into_iter().map(|file| (file.name, file.definition)).collect();
    Ok(DeployResource { resources, tenant_id: String::new() })
}

pub fn delete_resource(request: DeleteResourceRequest) -> Converted<DeleteResource> {
    Ok(DeleteResource {
        resource_key: request.resource_key,
        deletes_history: request.delete_history.unwrap_or(false),
        operation_reference: request.operation_reference,
    })
}
