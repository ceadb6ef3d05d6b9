//! Hints for interactive clients that request them: a name may be misspelt, or an instance is still running after its
//! request timed out. Hints are best effort, so errors only suppress them.

use crate::auth::Principal;
use tidemill_core::ids::PartitionId;
use tidemill_record::TopicStage;
use tidemill_record::query::{GetAwaitedInstance, IsJobTypeKnown, IsMessageAwaited};

use crate::authorization::PAGE_COUNT_MAX;
use crate::call::call_attempt;
use crate::commands::{ActivateJobs, Command, CreateProcessInstance, PublishMessage};
use crate::requests::Attempt;
use crate::route::correlation_hash;
use crate::{ApiError, ErrorCode, Event, RequestContext, query, query_page, topics};

/// Whether no instance waits for a message and no process starts with it. Call this before publishing the message.
pub async fn is_message_unknown(message: &PublishMessage, context: &RequestContext) -> bool {
    let Ok(topic) = topics::choose(context, message.tenants(), 0) else { return false };
    if topic.added.iter().any(|range| range.stage == TopicStage::Moving) {
        return false;
    }
    let partition = topic.message_partition(correlation_hash(&message.correlation_key));
    let request = IsMessageAwaited { name: &message.name, correlation_key: &message.correlation_key };
    let response = query(&context.principal, partition, &request).await.and_then(|it| it.parse());
    matches!(response, Ok(Some(it)) if !it.is_awaited)
}

/// Whether no process has jobs of the requested type. A request for several topics gets no hint.
pub async fn is_job_type_unknown(request: &ActivateJobs, context: &RequestContext) -> bool {
    let Ok(topic) = topics::choose(context, request.tenants(), 0) else { return false };
    !request.uses_assigned_tenants
        && context.principal.allowed_ids().is_none()
        && is_known(&context.principal, topic.first(), &request.job_type).await == Some(false)
}

async fn is_known(principal: &Principal, partition: PartitionId, job_type: &str) -> Option<bool> {
    let mut from = -1;
    for _ in 0..PAGE_COUNT_MAX {
        let response = query_page(principal, partition, &IsJobTypeKnown { job_type }, from).await.ok()?;
        match (response.parse().ok()??.is_known, response.next) {
            (false, Some(next)) => from = next,
            (is_known, _) => return Some(is_known),
        }
    }
    None
}

/// Creates an instance and awaits its result.
///
/// # Errors
/// As for [`call`](crate::call). After a timeout, the error has the key of the instance that is still running.
pub async fn await_result(
    command: CreateProcessInstance,
    context: &RequestContext,
) -> Result<Event, ApiError> {
    let mut attempt = Attempt::default();
    match call_attempt(command, context, &mut attempt).await {
        Err(error) if context.options.hints && error.code == ErrorCode::DeadlineExceeded => {
            Err(ApiError { instance_key: running_instance(&context.principal, &attempt).await, ..error })
        }
        result => result,
    }
}

async fn running_instance(principal: &Principal, attempt: &Attempt) -> Option<i64> {
    let (partition, request_id) = attempt.last_sent?;
    let response = query(principal, partition, &GetAwaitedInstance { request_id }).await.ok()?;
    Some(response.parse().ok()??.process_instance_key)
}
