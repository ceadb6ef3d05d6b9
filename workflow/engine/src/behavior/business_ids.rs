//! Business ids of process instances: assignment, inheritance and uniqueness.

use tidemill_record::limits::BUSINESS_ID_CHARS_MAX;
use tidemill_record::value::BusinessIdValue;
use tidemill_record::{BusinessIdIntent, RejectionType, ValueType};

use super::{business_id_claims, partitions};
use crate::context::{Context, Outcome};
use crate::definition::Definition;
use crate::expression;
use crate::failure::Failure;
use crate::instance::Instance;
use crate::log::WrittenRecord;
use crate::state::texts_hash;

/// The value of an assignment to a new root instance.
pub fn assignment<'a>(
    definition: &'a Definition,
    process_instance_key: i64,
    business_id: &'a str,
) -> BusinessIdValue<'a> {
    BusinessIdValue {
        process_instance_key,
        business_id,
        bpmn_process_id: &definition.process.id,
        process_definition_key: definition.key,
        ..BusinessIdValue::default()
    }
}

/// Writes ASSIGNED for an instance that is about to start, if it has an id.
pub fn assign_at_start(context: &mut Context<'_, '_, '_>, value: &BusinessIdValue<'_>) {
    if !value.business_id.is_empty() {
        write_assigned(context, value);
    }
}

fn write_assigned(context: &mut Context<'_, '_, '_>, value: &BusinessIdValue<'_>) -> WrittenRecord {
    let key = context.next_key();
    context.event(key, ValueType::ProcessInstanceBusinessId, BusinessIdIntent::Assigned, value)
}

/// Assigns a business id to a running instance, or rejects the current command, whose value is `body`.
pub fn assign_late(
    context: &mut Context<'_, '_, '_>,
    process_instance_key: i64,
    business_id: &str,
    body: &[u8],
) -> Result<WrittenRecord, crate::context::Rejected> {
    use RejectionType::{InvalidArgument, InvalidState, NotFound};
    let row = context.state.element(process_instance_key).filter(|row| row.flow_scope_key < 0);
    let (rejection, but) = match row {
        None => (NotFound, "no such process instance was found".to_owned()),
        Some(_) if !(1..=BUSINESS_ID_CHARS_MAX).contains(&business_id.chars().count()) => {
            (InvalidArgument, format!("the id must have 1 to {BUSINESS_ID_CHARS_MAX} characters"))
        }
        Some(row) if row.parent_process_instance_key >= 0 => {
            (InvalidState, "it was started by a call activity, and only root instances accept one".to_owned())
        }
        Some(_) if context.config.has_unique_business_ids => (
            InvalidState,
            "business ids are unique in this cluster, so they can only be set at the start".to_owned(),
        ),
        Some(_) if !context.state.labels_of(process_instance_key).business_id.is_empty() => {
            (InvalidState, "it already has a business id".to_owned())
        }
        Some(row) => {
            let definition =
                context.definition(row.process_definition_key).expect("the definition of an instance exists");
            let value = BusinessIdValue {
                is_late: true,
                ..assignment(&definition, process_instance_key, business_id)
            };
            return Ok(write_assigned(context, &value));
        }
    };
    let reason = format!(
        "Expected to assign a business id to process instance with key '{process_instance_key}', but {but}"
    );
    Err(context.reject(rejection, &reason, body).expect_err("a rejection was written"))
}

/// The business id of the instance that a call activity starts; empty for none.
///
/// # Errors
/// The expression does not return a valid id.
pub fn of_called(context: &mut Context<'_, '_, '_>, caller: &Instance<'_>) -> Result<String, Failure> {
    match &caller.definition.program(caller.element.index).called_business_id {
        Some(property) => expression::business_id(context, property, caller.key),
        None => Ok(context.state.labels_of(caller.process_instance_key).business_id.to_owned()),
    }
}

/// Rejects the creation of a root instance if business ids are unique and this one is in use.
pub fn check_unique(
    context: &mut Context<'_, '_, '_>,
    bpmn_process_id: &str,
    business_id: &str,
    body: &[u8],
) -> Outcome {
    if !context.config.has_unique_business_ids || business_id.is_empty() {
        return Ok(());
    }
    let expected = format!(
        "Expected to create instance of process '{bpmn_process_id}' with business id '{business_id}'"
    );
    if !context.is_own_partition(partitions::of_business_id(business_id, context.config)) {
        let reason = format!(
            "{expected}, but another partition is responsible for this id. Use the same --unique-business-ids setting on \
             all brokers"
        );
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    if context.state.is_business_id_taken(texts_hash(&[bpmn_process_id, business_id])) {
        let reason = format!("{expected}, but an active instance with this business id already exists");
        return context.reject(RejectionType::AlreadyExists, &reason, body);
    }
    Ok(())
}

/// A business id that somebody may wait for, with the root instance that has it.
pub struct HeldId {
    process_instance_key: i64,
    bpmn_process_id: String,
    business_id: String,
    is_claimed: bool,
}

/// Reads the id of a process instance before it ends or migrates, if [`release`] may have anything to do.
pub fn held_by(context: &Context<'_, '_, '_>, process_instance_key: i64) -> Option<HeldId> {
    let state = &*context.state;
    if state.business_ids.is_empty() {
        return None;
    }
    let labels = state.labels_of(process_instance_key);
    if !labels.is_claimed && (labels.business_id.is_empty() || state.queued_claims.is_empty()) {
        return None;
    }
    let process = state.process(state.element(process_instance_key)?.process_definition_key)?;
    Some(HeldId {
        process_instance_key,
        bpmn_process_id: process.bpmn_process_id.to_owned(),
        business_id: labels.business_id.to_owned(),
        is_claimed: labels.is_claimed,
    })
}

/// Passes a business id on to the next message that waits for it, unless the instance still has it.
pub fn release(context: &mut Context<'_, '_, '_>, held: Option<HeldId>) {
    let Some(held) = held else { return };
    let claim = BusinessIdValue {
        process_instance_key: held.process_instance_key,
        business_id: &held.business_id,
        bpmn_process_id: &held.bpmn_process_id,
        ..BusinessIdValue::default()
    };
    if held.is_claimed {
        business_id_claims::release_unless_running(context, &claim);
    }
    business_id_claims::grant_next(context, &claim);
}
