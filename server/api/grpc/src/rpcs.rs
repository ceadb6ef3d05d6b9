//! The RPCs. Each is declared here once, with its permission, audit kind and handler.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost::Message;
use tidemill_dispatch::auth::Operation;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::commands::Command;
use tidemill_dispatch::tenant::Tenants;
use tidemill_dispatch::{ApiError, ErrorCode, Event, call, hints, topics};
use tidemill_identity::Requirement;
use tonic::Response;

use crate::handler::{Call, Reply, Rpc};
use crate::metadata::{
    DELETION_DRAINING, DELETION_METADATA, DELETION_UNVERIFIED, NEXT_TOPIC_METADATA, UNKNOWN_NAME_METADATA,
};
use crate::proto::gateway::batch_operation_created_result::BatchOperationTypeEnum;
use crate::proto::gateway::*;
use crate::{health, jobs, requests, responses};

#[rustfmt::skip]
fn declarations() -> Vec<Rpc> {
    use EntityType::{Incident, ProcessInstance, Resource, Variable};
    use responses::empty;
    vec![
        Rpc::streaming(&gateway("ActivateJobs"), ById(JobWork), jobs::activate).returns_jobs(),
        Rpc::streaming(&gateway("StreamActivatedJobs"), ById(JobWork), jobs::stream)
            .with_fast_path(jobs::stream_fast).returns_jobs(),
        command("CompleteJob", ById(JobWork), requests::complete_job, empty),
        command("FailJob", ById(JobWork), requests::fail_job, empty),
        command("ThrowError", ById(JobWork), requests::throw_error, empty),
        command("UpdateJobRetries", ById(JobWork), requests::update_job_retries, empty),
        command("UpdateJobTimeout", ById(JobWork), requests::update_job_timeout, empty),
        command("UpdateJobPriority", ById(JobWork), requests::update_job_priority, empty),

        command("CreateProcessInstance", ById(ProcessStart), requests::create, responses::created),
        Rpc::unary(&gateway("CreateProcessInstanceWithResult"), ById(ProcessStart), create_with_result).long_lived(),
        command("CancelProcessInstance", ById(ProcessChange), requests::cancel, empty)
            .audit(AuditKind::new(ProcessInstance, Cancel)),
        command("MigrateProcessInstance", ById(ProcessChange), requests::migrate, empty)
            .audit(AuditKind::new(ProcessInstance, Migrate)),
        command("ModifyProcessInstance", ById(ProcessChange), requests::modify, empty)
            .audit(AuditKind::new(ProcessInstance, Modify)),
        command("AssignProcessInstanceBusinessId", ById(ProcessChange), requests::assign_business_id, empty)
            .audit(AuditKind::new(ProcessInstance, Update)),
        command("ResolveIncident", ById(ProcessChange), requests::resolve_incident, empty)
            .audit(AuditKind::new(Incident, Resolve)),
        command("SetVariables", ById(ProcessChange), requests::set_variables, responses::variables_set)
            .audit(AuditKind::new(Variable, Update)),

        Rpc::unary(&gateway("PublishMessage"), ById(ProcessStart), publish_message),
        command("BroadcastSignal", ById(ProcessStart), requests::broadcast_signal, responses::signal),
        command("EvaluateConditional", ById(ProcessStart), requests::evaluate_conditional, responses::conditionals),
        command("EvaluateDecision", ById(DecisionEvaluate), requests::evaluate_decision, responses::evaluation),

        command("DeployResource", Full(ProcessDeploy), requests::deploy_resource, responses::deployment)
            .audit(AuditKind::new(Resource, Create)),
        command("DeployProcess", Full(ProcessDeploy), requests::deploy_process, responses::processes)
            .audit(AuditKind::new(Resource, Create)),
        Rpc::unary(&gateway("DeleteResource"), Full(ProcessDeploy), delete_resource)
            .audit(AuditKind::new(Resource, Delete)),

        Rpc::unary(&gateway("Topology"), Authenticated, topology),
        Rpc::unary("grpc.health.v1.Health/Check", Public, health::check),
        Rpc::unary("grpc.health.v1.Health/List", Public, health::list),
        Rpc::streaming("grpc.health.v1.Health/Watch", Public, health::watch),
    ]
}

/// The RPCs by path.
pub(crate) static RPCS: LazyLock<BTreeMap<String, Rpc>> = LazyLock::new(|| {
    let rpcs = declarations().into_iter().inspect(|rpc| rpc.operation.assert_audited());
    rpcs.map(|rpc| (rpc.operation.path.clone(), rpc)).collect()
});

/// The access rules of all RPCs.
pub fn operations() -> Vec<Operation> {
    RPCS.values().map(|rpc| rpc.operation.clone()).collect()
}

fn gateway(method: &str) -> String {
    format!("gateway_protocol.Gateway/{method}")
}

/// An RPC that converts its request to a command, and the resulting event to its response.
fn command<Q: Message + Default + 'static, C: Command, A: Message + 'static>(
    method: &str,
    requirement: Requirement,
    to_command: impl Fn(Q) -> Result<C, ApiError> + Copy + Send + Sync + 'static,
    to_response: impl Fn(&Event) -> Result<A, ApiError> + Copy + Send + Sync + 'static,
) -> Rpc {
    Rpc::unary(&gateway(method), requirement, move |request, Call { context, .. }| async move {
        to_response(&call(to_command(request)?, &context).await?).map(Response::new)
    })
}

async fn create_with_result(
    request: CreateProcessInstanceWithResultRequest,
    Call { context, .. }: Call,
) -> Reply<CreateProcessInstanceWithResultResponse> {
    responses::result(&hints::await_result(requests::create_with_result(request)?, &context).await?)
        .map(Response::new)
}

async fn delete_resource(
    request: DeleteResourceRequest,
    Call { context, shared }: Call,
) -> Reply<DeleteResourceResponse> {
    let command = requests::delete_resource(request)?;
    let resource_key = command.resource_key.to_string();
    let deletion =
        tidemill_dispatch::delete_resource(command, shared.resource_history.as_ref(), &context).await?;
    let batch_operation = deletion.operation().map(|it| {
        let operation_type = BatchOperationTypeEnum::from_str_name(it.operation_type.name());
        BatchOperationCreatedResult {
            batch_operation_key: it.key.to_string(),
            batch_operation_type: operation_type.expect("the protocol has both deletions").into(),
        }
    });
    let mut response = Response::new(DeleteResourceResponse { resource_key, batch_operation });
    let state = match deletion {
        tidemill_dispatch::Deletion::Done(_) => return Ok(response),
        tidemill_dispatch::Deletion::Draining => DELETION_DRAINING,
        tidemill_dispatch::Deletion::Unverified => DELETION_UNVERIFIED,
    };
    response.metadata_mut().insert(DELETION_METADATA, state.try_into().expect("it is ASCII"));
    Ok(response)
}

async fn publish_message(
    request: PublishMessageRequest,
    Call { context, .. }: Call,
) -> Reply<PublishMessageResponse> {
    let message = requests::publish_message(request)?;
    let is_unknown = context.options.hints && hints::is_message_unknown(&message, &context).await;
    let event = call(message, &context).await?;
    let mut response =
        Response::new(PublishMessageResponse { key: event.key, tenant_id: event.tenant_id().to_owned() });
    if is_unknown {
        response.metadata_mut().insert(UNKNOWN_NAME_METADATA, "message".try_into().expect("it is ASCII"));
    }
    Ok(response)
}

/// The topology of the topic that the metadata names, or of the default topic. With hints, as `tidemill status` requests
/// it, the replicas confirm their health first.
async fn topology(_: TopologyRequest, Call { context, shared }: Call) -> Reply<TopologyResponse> {
    let topic = topics::choose(&context, Tenants::None, 0)?;
    let topology = if context.options.hints {
        let (done, confirmed) = tokio::sync::oneshot::channel();
        shared.topology.confirm(topic.partitions().collect(), Box::new(move |it| drop(done.send(it))));
        let busy = "Too many requests for the status are waiting; try again later";
        confirmed.await.map_err(|_| ApiError::new(ErrorCode::Unavailable, busy))?
    } else {
        shared.topology.topology()
    };
    let mut response = Response::new(responses::topology(topology.of_topic(&topic)));
    if context.options.hints
        && let Some(next) = topics::visible(&context.principal).iter().find(|it| it.first() > topic.first())
        && let Ok(name) = next.name.parse()
    {
        response.metadata_mut().insert(NEXT_TOPIC_METADATA, name);
    }
    Ok(response)
}
