//! Authorizes commands of callers whose permission is limited to some processes or decisions.

use crate::auth::{AllowedIds, Principal};
use tidemill_core::ids::PartitionId;
use tidemill_record::query::response::Owner;
use tidemill_record::query::{EventKind, FindReceivers, GetOwner};

use crate::commands::{Command, Subject};
use crate::error::{excerpt, unknown_key, unreadable};
use crate::{ApiError, ErrorCode, RequestContext, query_key, query_page, topics};

/// Pages of definitions that are scanned for a name.
pub(crate) const PAGE_COUNT_MAX: usize = 1_000;

/// Checks that a command affects only ids that the caller's permission covers.
///
/// # Errors
/// PERMISSION_DENIED, or the error of a partition that was queried.
pub(crate) async fn check(
    command: &impl Command,
    context: &RequestContext,
    ids: AllowedIds,
) -> Result<(), ApiError> {
    let (kind, name) = match command.subject() {
        None => return Err(denied(&ids, "a command that may affect any process")),
        Some(Subject::Entities { id, keys }) => {
            return check_entities(&context.principal, &ids, id, keys).await;
        }
        Some(Subject::Message(name)) => (EventKind::Message, name),
        Some(Subject::Signal(name)) => (EventKind::Signal, name),
    };
    // A deleted definition remains only on the partitions where it has instances, and those can receive from any other.
    let mut is_received = false;
    for partition in topics::choose_own(context, command.tenants(), command.topic_key())?.partitions() {
        is_received |= check_receivers(&context.principal, &ids, kind, name, partition).await?;
    }
    if !is_received {
        let (kind, name) = (kind.name(), excerpt(name));
        return Err(denied(
            &ids,
            &format!("the {kind} '{name}', which none of the permitted processes receives"),
        ));
    }
    Ok(())
}

fn denied(ids: &AllowedIds, what: &str) -> ApiError {
    let message =
        format!("the permission {} is limited to specific IDs and does not cover {what}", ids.permission);
    ApiError::new(ErrorCode::PermissionDenied, message)
}

async fn check_entities(
    principal: &Principal,
    ids: &AllowedIds,
    id: &str,
    keys: [i64; 2],
) -> Result<(), ApiError> {
    if !id.is_empty() && !ids.contains(id) {
        return Err(denied(ids, &format!("'{}'", excerpt(id))));
    }
    for key in keys.into_iter().filter(|key| *key != 0) {
        topics::of_key(principal, key).ok_or_else(|| unknown_key(key))?;
        let owner = query_key(principal, &GetOwner { key }).await?.parse()?;
        let (Owner::ProcessId(id) | Owner::DecisionId(id)) = owner.ok_or_else(|| unknown_key(key))?;
        // The partition checks the assignee and the candidates of a task.
        if !ids.may_contain(&id) {
            return Err(denied(ids, &format!("the entity with the key '{key}'")));
        }
    }
    Ok(())
}

/// Checks that all of a partition's receivers of a message or signal are allowed. Returns whether it has any.
async fn check_receivers(
    principal: &Principal,
    ids: &AllowedIds,
    kind: EventKind,
    name: &str,
    partition: PartitionId,
) -> Result<bool, ApiError> {
    let request = FindReceivers { kind, name, patterns: ids.patterns.iter().map(|it| &**it).collect() };
    let (mut is_received, mut from, kind, name) = (false, -1, kind.name(), excerpt(name));
    for _ in 0..PAGE_COUNT_MAX {
        let response = query_page(principal, partition, &request, from).await?;
        let receivers = response.parse()?.ok_or_else(|| unreadable("it is empty"))?;
        if receivers.has_others {
            return Err(denied(ids, &format!("the {kind} '{name}', which other processes also receive")));
        }
        is_received |= receivers.is_taken;
        match response.next {
            Some(next) => from = next,
            None => return Ok(is_received),
        }
    }
    Err(denied(ids, "a message or signal with too many receivers to check"))
}
