//! Converts request messages to commands.
#![allow(missing_docs, reason = "each function converts the message that its signature names")]

use tidemill_dispatch::ApiError;
use tidemill_dispatch::commands::*;
use tidemill_dispatch::error::unimplemented;

use crate::proto::gateway::modify_process_instance_request::VariableInstruction;
use crate::proto::gateway::*;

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
    broadcast_signal: BroadcastSignalRequest => BroadcastSignal { signal_name, variables, tenant_id }
    cancel: CancelProcessInstanceRequest => CancelProcessInstance { process_instance_key, operation_reference }
    evaluate_decision: EvaluateDecisionRequest => EvaluateDecision { decision_key, decision_id, variables, tenant_id }
    fail_job: FailJobRequest => FailJob { job_key, retries, error_message, retry_back_off, variables }
    publish_message: PublishMessageRequest => PublishMessage {
        name, correlation_key, time_to_live, message_id, variables, tenant_id
    }
    resolve_incident: ResolveIncidentRequest => ResolveIncident { incident_key, operation_reference }
    set_variables: SetVariablesRequest => SetVariables { element_instance_key, variables, local, operation_reference }
    throw_error: ThrowErrorRequest => ThrowError { job_key, error_code, error_message, variables }
    update_job_retries: UpdateJobRetriesRequest => UpdateJobRetries { job_key, retries, operation_reference }
    update_job_timeout: UpdateJobTimeoutRequest => UpdateJobTimeout { job_key, timeout, operation_reference }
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
        ..ActivateJobs::default()
    }
}

/// Newer clients always send a result for listeners and ad-hoc sub-processes. One without an effect is accepted.
pub fn complete_job(
    CompleteJobRequest { job_key, variables, result }: CompleteJobRequest,
) -> Converted<CompleteJob> {
    let has_effect = |result: JobResult| {
        result.denied == Some(true)
            || result.denied_reason.is_some_and(|reason| !reason.is_empty())
            || result.corrections.is_some()
            || !result.activate_elements.is_empty()
            || result.is_completion_condition_fulfilled == Some(true)
            || result.is_cancel_remaining_instances == Some(true)
    };
    if result.is_some_and(has_effect) {
        return Err(unimplemented("The job result of CompleteJob"));
    }
    Ok(CompleteJob { job_key, variables })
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
    if !request.runtime_instructions.is_empty() {
        return Err(unimplemented(&format!("The field 'runtimeInstructions' of {rpc}")));
    }
    Ok(CreateProcessInstance {
        process_definition_key: request.process_definition_key,
        bpmn_process_id: request.bpmn_process_id,
        version: request.version,
        variables: request.variables,
        start_instructions: request.start_instructions.into_iter().map(|it| it.element_id).collect(),
        tenant_id: request.tenant_id,
        operation_reference: request.operation_reference,
        tags: request.tags,
        business_id: request.business_id.unwrap_or_default(),
        await_result,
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
