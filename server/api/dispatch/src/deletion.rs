//! Deletes resources. The partition that deletes one knows only its own instances, so the gateway queries the others.

use std::pin::Pin;
use std::sync::Arc;

use tidemill_record::BatchOperationType;
use tidemill_record::query::GetResourceKind;
use tidemill_record::query::response::ResourceKind;

use crate::commands::{BatchChange, BatchPace, ChangeBatchOperation, CreateBatchOperation, DeleteResource};
use crate::tenant::Tenants;
use crate::{ApiError, ErrorCode, RequestContext, call, query, query_key, topics};

/// The batch operation that represents the deletion of a resource's history.
#[derive(Clone, Copy, Debug)]
pub struct HistoryOperation {
    /// Its key.
    pub key: i64,
    /// Its type.
    pub operation_type: BatchOperationType,
}

/// The result of looking up a key that is not deployed in the history.
#[derive(Clone, Copy, Debug)]
pub enum FormerResource {
    /// It was a resource of this kind.
    Found(ResourceKind),
    /// It is not a process definition, a decision requirements graph or a form.
    Absent,
    /// The history is off or incomplete, or an external store may have the resource.
    Unknown,
}

/// Looks up a key in the history, which is a higher layer.
pub type ResourceHistory =
    Arc<dyn Fn(i64, RequestContext) -> Pin<Box<dyn Future<Output = FormerResource> + Send>> + Send + Sync>;

/// The result of a deletion, as far as it concerns the history.
#[derive(Clone, Copy, Debug)]
pub enum Deletion {
    /// The history has been deleted, or that was not requested.
    Done(Option<HistoryOperation>),
    /// The history is deleted when the last instance that uses the resource has ended.
    Draining,
    /// The deletion is recorded, but it is not known whether the key was a resource, or whether that drains.
    Unverified,
}

impl Deletion {
    /// The batch operation, if there is one.
    pub fn operation(self) -> Option<HistoryOperation> {
        if let Self::Done(operation) = self { operation } else { None }
    }
}

/// Deletes a resource. If this has deleted the history of a process or of decisions, it also creates a batch operation,
/// because Camunda's clients wait for one. The history is already gone, so the operation has no items.
///
/// # Errors
/// As for [`call`]. The engine accepts every key that it has issued, so NOT_FOUND can also come from the history.
pub async fn delete_resource(
    command: DeleteResource,
    history: Option<&ResourceHistory>,
    context: &RequestContext,
) -> Result<Deletion, ApiError> {
    let key = command.resource_key;
    if !command.deletes_history {
        return call(command, context).await.map(|_| Deletion::Done(None));
    }
    let resource = identify(key, history, context).await;
    // Another replica or a quarantined file may still have an absent resource.
    call(command.clone(), context).await?;
    let kind = match resource {
        FormerResource::Found(kind) => kind,
        FormerResource::Unknown => return Ok(Deletion::Unverified),
        FormerResource::Absent => {
            let message = format!(
                "Expected to delete the history of key `{key}` but no such key was found among the resources"
            );
            return Err(ApiError::new(ErrorCode::NotFound, message));
        }
    };
    let mut audited_key = 0;
    context.principal.audit(|target| audited_key = target.key);
    let deletion = conclude(&command, kind, context).await;
    context.principal.audit(|target| target.key = audited_key);
    // The deletion has succeeded, so the request must not fail.
    Ok(deletion.unwrap_or_else(|error| {
        tracing::warn!(resource_key = key, %error, "cannot create the batch operation of a deletion");
        Deletion::Unverified
    }))
}

/// If the query fails, the command reports the error.
async fn identify(key: i64, history: Option<&ResourceHistory>, context: &RequestContext) -> FormerResource {
    let response = query_key(&context.principal, &GetResourceKind { key }).await;
    match (response.ok().and_then(|it| it.parse().ok()), history) {
        (Some(Some(kind)), _) => FormerResource::Found(kind),
        (Some(None), Some(history)) => history(key, context.clone()).await,
        _ => FormerResource::Unknown,
    }
}

/// Creates the batch operation, unless the resource is draining.
async fn conclude(
    command: &DeleteResource,
    kind: ResourceKind,
    context: &RequestContext,
) -> Result<Deletion, ApiError> {
    let key = command.resource_key;
    let topic = topics::choose_own(context, Tenants::None, key)?;
    for partition in topic.partitions() {
        if query(&context.principal, partition, &GetResourceKind { key }).await?.json.is_some() {
            return Ok(Deletion::Draining);
        }
    }
    let mut context = context.clone();
    context.options.topic = Some(topic.name);
    let (operation_type, field) = match kind {
        ResourceKind::Process => (BatchOperationType::DeleteProcessInstance, "processDefinitionKey"),
        ResourceKind::Decisions => (BatchOperationType::DeleteDecisionInstance, "decisionRequirementsKey"),
        ResourceKind::Other => return Ok(Deletion::Done(None)),
    };
    let creation = CreateBatchOperation {
        filter: format!(r#"{{"{field}":"{key}"}}"#),
        operation_reference: command.operation_reference,
        actor: context.principal.actor(),
        ..operation_type.into()
    };
    let key = call(creation, &context).await?.key;
    call(ChangeBatchOperation { key, change: BatchChange::Resume(BatchPace::UNLIMITED) }, &context).await?;
    Ok(Deletion::Done(Some(HistoryOperation { key, operation_type })))
}
