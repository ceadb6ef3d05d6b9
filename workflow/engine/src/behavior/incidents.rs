//! Creation and resolution of incidents.

use std::borrow::Cow;

use tidemill_model::{Element, ElementIndex, ElementType};
use tidemill_record::value::IncidentValue;
use tidemill_record::{IncidentIntent, List, ListBuffer, ValueType};

use crate::context::Context;
use crate::failure::Failure;
use crate::instance::{Instance, StepResult};
use crate::limits::{CALL_DEPTH_MAX, MESSAGE_TEXT_CHARS_MAX, SCOPE_WALK_MAX};
use crate::log::WrittenRecord;
use crate::state::{ElementRow, NumberRow};

/// Creates an incident if a step failed. An element instance has one at most, so it replaces that of a failed event.
pub fn raise(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, step: StepResult) {
    if let Err(failure) = step {
        resolve_of(context, instance);
        create(context, instance, &failure, -1, &instance.element.id);
    }
}

/// Creates an incident for a timer cycle or a condition that has failed, unless the element instance has one. The
/// resolution of any incident retries all of its failed events.
pub fn raise_for_event(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, failure: Failure) {
    if !context.state.element_incidents.contains(&instance.key) {
        raise(context, instance, Err(failure));
    }
}

/// Creates an incident for a job that cannot be activated, unless it has one.
pub fn create_for_job(context: &mut Context<'_, '_, '_>, job_key: i64, failure: &Failure) {
    let (_, job) = context.state.job_place(job_key).expect("the caller has found the job");
    let element_instance_key = job.element_instance_key;
    let Some(row) = context.state.element(element_instance_key) else { return };
    if !context.state.job_incidents.contains(&job_key) {
        let definition =
            context.definition(row.process_definition_key).expect("the definition of an instance exists");
        let instance = Instance::from_row(&definition, element_instance_key, &row);
        create(context, &instance, failure, job_key, &instance.element.id);
    }
}

/// Writes INCIDENT CREATED.
pub fn create(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    failure: &Failure,
    job_key: i64,
    element_id: &str,
) {
    let path = path(context, instance.key);
    let value = IncidentValue {
        error_type: failure.error_type,
        error_message: &failure.message,
        bpmn_process_id: &instance.definition.process.id,
        process_definition_key: instance.definition.key,
        process_instance_key: instance.process_instance_key,
        element_id,
        element_instance_key: instance.key,
        job_key,
        variable_scope_key: failure.variable_scope_key.unwrap_or(instance.key),
        element_instance_path: path.instances.as_list(),
        process_definition_path: path.processes.as_list(),
        calling_element_path: path.calling_elements.as_list(),
        ..IncidentValue::default()
    };
    let key = context.next_key();
    context.event(key, ValueType::Incident, IncidentIntent::Created, &value);
}

/// The path to an element instance, from the root of the call hierarchy down.
#[derive(Default)]
struct Path {
    /// Keys of element instances, one list for each process instance.
    instances: ListBuffer,
    /// Keys of the process definitions.
    processes: ListBuffer,
    /// The index of each call activity among the call activities of its process, sorted by id.
    calling_elements: ListBuffer,
}

fn path(context: &mut Context<'_, '_, '_>, key: i64) -> Path {
    let mut found: Vec<(Vec<i64>, i64, Option<i32>)> = Vec::new();
    let mut at = key;
    while let Some(row) = context.state.element(at).filter(|_| found.len() <= CALL_DEPTH_MAX) {
        let calls = (!found.is_empty()).then(|| index_of_call(context, &row));
        let keys = scopes_down_to(context, at);
        let root = context.state.element(keys[0]).expect("the instances on a path exist");
        found.push((keys, row.process_definition_key, calls));
        at = root.parent_element_instance_key;
    }
    let mut path = Path::default();
    for (keys, process, calls) in found.iter().rev() {
        let mut instances = ListBuffer::default();
        keys.iter().for_each(|key| instances.push(key));
        path.instances.push::<List<'_, i64>>(&instances.as_list());
        path.processes.push(process);
        calls.iter().for_each(|index| path.calling_elements.push(index));
    }
    path
}

fn index_of_call(context: &mut Context<'_, '_, '_>, call: &ElementRow) -> i32 {
    let definition =
        context.definition(call.process_definition_key).expect("the definition of an instance exists");
    let id = &definition.element(ElementIndex(call.element_index as u32)).id;
    let is_before = |other: &&Element| other.element_type == ElementType::CallActivity && other.id < *id;
    definition.process.elements.iter().filter(is_before).count() as i32
}

/// Keys of the element instances from the process instance down to this one.
fn scopes_down_to(context: &Context<'_, '_, '_>, key: i64) -> Vec<i64> {
    let mut keys = vec![key];
    while let Some(parent) = context.state.parent_scope(keys[keys.len() - 1]) {
        keys.push(parent);
        assert!(keys.len() <= SCOPE_WALK_MAX, "scopes nest without end above {key}");
    }
    keys.reverse();
    keys
}

/// Shortens a worker's message to 10,000 UTF-16 code units. A surrogate pair that is split becomes a question mark, as
/// in Zeebe.
pub fn truncated(message: &str) -> Cow<'_, str> {
    let mut units = 0;
    for (at, character) in message.char_indices() {
        units += character.len_utf16();
        if units > MESSAGE_TEXT_CHARS_MAX {
            let is_cut = units - character.len_utf16() < MESSAGE_TEXT_CHARS_MAX;
            return format!("{}{}...", &message[..at], if is_cut { "?" } else { "" }).into();
        }
    }
    message.into()
}

/// Resolves the incident of an element instance that ends.
pub fn resolve_of(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    if let Some(NumberRow { number }) = context.state.element_incidents.row(&instance.key) {
        resolved(context, number, false);
    }
}

/// Resolves the incident of a job that ends.
pub fn resolve_of_job(context: &mut Context<'_, '_, '_>, job_key: i64) {
    if let Some(NumberRow { number }) = context.state.job_incidents.row(&job_key) {
        resolved(context, number, false);
    }
}

/// Writes INCIDENT RESOLVED and returns the record. The listeners of the element instance start again from the first one,
/// unless `keeps_listeners` is set and all replicas support that.
pub fn resolved(context: &mut Context<'_, '_, '_>, key: i64, keeps_listeners: bool) -> WrittenRecord {
    let incident: IncidentValue<'_> =
        context.state.incidents.row(&key).expect("the caller checked that the incident exists");
    // The incident of a process instance may have paused its leftover commands.
    context.backlog.resume(incident.element_instance_key);
    let has_called =
        incident.job_key < 0 && context.state.listener_indexes.contains(&incident.element_instance_key);
    let (version, intent) =
        (if keeps_listeners && has_called { 2 } else { 1 }, IncidentIntent::Resolved.into());
    let written = context.log.versioned_event(version, key, ValueType::Incident, intent, &incident);
    context.apply(written);
    written
}
