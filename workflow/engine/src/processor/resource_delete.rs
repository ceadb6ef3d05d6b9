//! RESOURCE_DELETION DELETE: deletes a version of a process, of a decision requirements graph or of a form on all
//! partitions.
//!
//! A process with running instances drains: each partition allows no new ones, and deletes the process with its last
//! instance.

use tidemill_record::value::{ResourceDeletionValue, Value};
use tidemill_record::{DEFAULT_TENANT, RejectionType, ResourceDeletionIntent, TopicStage, ValueType};

use super::decode;
use crate::behavior::{deletions, distribute};
use crate::context::{Context, Outcome};
use crate::state::State;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ResourceDeletionValue<'_> = decode(context, body)?;
    let resource_key = value.resource_key;
    // A client's command has the key of the resource. A distributed command has the key of the deletion.
    let is_from_client = context.header.key == resource_key;
    if !exists(context.state, resource_key) {
        if is_from_client {
            deletions::reject_if_draining(context, "delete", resource_key, body)?;
        } else {
            distribute::acknowledge(context, context.header.key);
        }
        let reason = format!("Expected to delete resource but no resource found with key `{resource_key}`");
        return context.reject(RejectionType::NotFound, &reason, body);
    }
    let found = ResourceDeletionValue { tenant_id: DEFAULT_TENANT, ..value };
    if let Some(obstacle) = obstacle(context, resource_key).filter(|_| is_from_client) {
        let reason = format!("Expected to delete resource with key `{resource_key}` but {obstacle}");
        let mut encoded = context.buffers.take();
        found.put(&mut encoded);
        let outcome = context.reject(RejectionType::InvalidState, &reason, &encoded);
        context.buffers.give(encoded);
        return outcome;
    }
    let key = if is_from_client { context.next_key() } else { context.header.key };
    context.event(key, ValueType::ResourceDeletion, ResourceDeletionIntent::Deleting, &value);
    delete(context, resource_key);
    let intent = ResourceDeletionIntent::Deleted;
    let written = context.event(key, ValueType::ResourceDeletion, intent, &found);
    if is_from_client {
        let delete = (ValueType::ResourceDeletion, ResourceDeletionIntent::Delete.into());
        distribute::command(context, key, delete, &value, written);
    } else {
        distribute::acknowledge(context, key);
    }
    Ok(())
}

/// Deletes a resource that [`exists`] on this partition.
pub(super) fn delete(context: &mut Context<'_, '_, '_>, key: i64) {
    if context.state.is_available(key) {
        deletions::process(context, key);
    } else if context.state.form(key).is_some() {
        deletions::form(context, key);
    } else if context.state.resource(key).is_some() {
        deletions::resource(context, key);
    } else {
        deletions::decisions(context, key);
    }
}

/// Whether a resource is deployed.
pub(super) fn exists(state: &State, key: i64) -> bool {
    state.is_available(key)
        || state.form(key).is_some()
        || state.requirements(key).is_some()
        || state.resource(key).is_some()
}

/// Why a resource cannot be deleted now. If its deployment were still being distributed, other partitions would create
/// it again.
pub(super) fn obstacle(context: &Context<'_, '_, '_>, resource_key: i64) -> Option<&'static str> {
    let state = &*context.state;
    if state.growth().is_some_and(|growth| growth.stage <= TopicStage::Copying) {
        return Some("the resources are being copied to new partitions");
    }
    let deployment_key = match (state.process(resource_key), state.form(resource_key)) {
        (Some(process), _) => process.deployment_key,
        (None, Some(form)) => form.deployment_key,
        (None, None) => match state.resource(resource_key) {
            Some(resource) => resource.deployment_key,
            None => state.decision(*state.decisions_in(resource_key).first()?)?.deployment_key,
        },
    };
    state.distributions.contains(&deployment_key).then_some("it is still being deployed")
}
