//! Deletion of processes, decisions, forms and other resources.

use tidemill_record::value::{
    DecisionRequirementsValue, DecisionValue, FormValue, HistoryDeletionValue, ProcessValue, ResourceValue,
};
use tidemill_record::{
    DecisionIntent, DecisionRequirementsIntent, FormIntent, HistoryDeletionIntent, HistoryDeletionType,
    ProcessIntent, RejectionType, ResourceIntent, ValueType,
};

use super::start_events::{self, VersionChange};
use crate::context::{Context, Outcome};
use crate::state::State;

/// Writes PROCESS DELETING, after which no new instances can be created, and PROCESS DELETED when no instance is left.
pub fn process(context: &mut Context<'_, '_, '_>, process_definition_key: i64) {
    let latest = |context: &Context<'_, '_, '_>| {
        let id =
            context.state.process(process_definition_key).expect("a process is deleted once").bpmn_process_id;
        context.state.latest_process(id).expect("it has a latest version").process_definition_key
    };
    let from = latest(context);
    write_process_event(context, process_definition_key, ProcessIntent::Deleting);
    let to = latest(context);
    if from != to {
        // Errors of the previous version's start events do not prevent the deletion.
        start_events::change_timers(context, VersionChange { from, to });
        start_events::change_subscriptions(context, VersionChange { from, to });
    }
    instance_ended(context, process_definition_key);
}

/// The error for an `action` that needs a definition, such as "call", if a matching definition is draining.
pub fn draining_error(
    state: &State,
    action: &str,
    matches: impl Fn(&ProcessValue<'_>) -> bool,
) -> Option<String> {
    let ProcessValue { bpmn_process_id, version, process_definition_key, .. } =
        state.draining_process(matches)?;
    Some(format!(
        "Expected to {action} version {version} of process '{bpmn_process_id}' (key {process_definition_key}), but it \
         is being deleted: it is draining until its running instances have finished"
    ))
}

/// Rejects a command that needs the definition with this key if that is draining.
pub fn reject_if_draining(context: &mut Context<'_, '_, '_>, action: &str, key: i64, body: &[u8]) -> Outcome {
    match draining_error(context.state, action, |process| process.process_definition_key == key) {
        Some(reason) => context.reject(RejectionType::InvalidState, &reason, body),
        None => Ok(()),
    }
}

/// A process instance ended or was migrated. Deletes the definition if that drains and has no instance left, and the
/// history of the forms that have drained.
pub fn instance_ended(context: &mut Context<'_, '_, '_>, process_definition_key: i64) {
    if !context.state.deleting.is_empty()
        && context.state.deleting.contains(&process_definition_key)
        && !context.state.running.contains(&process_definition_key)
    {
        let deletes_history = context.state.deleting_history.contains(&process_definition_key);
        write_process_event(context, process_definition_key, ProcessIntent::Deleted);
        if deletes_history {
            delete_history(context, process_definition_key);
        }
    }
    if !context.state.deleting_history.is_empty() {
        let state = &*context.state;
        for form_key in
            Vec::from_iter(state.deleting_history.range_from(0).filter(|key| !is_draining(state, *key)))
        {
            delete_history(context, form_key);
        }
    }
}

/// Whether a deleted process or form is still in use.
pub fn is_draining(state: &State, key: i64) -> bool {
    state.deleting.contains(&key) || state.draining_forms.contains(&key)
}

fn delete_history(context: &mut Context<'_, '_, '_>, resource_key: i64) {
    let value = HistoryDeletionValue {
        resource_key,
        resource_type: HistoryDeletionType::Resource,
        ..Default::default()
    };
    let key = context.next_key();
    context.event(key, ValueType::HistoryDeletion, HistoryDeletionIntent::Deleted, &value);
}

fn write_process_event(
    context: &mut Context<'_, '_, '_>,
    process_definition_key: i64,
    intent: ProcessIntent,
) {
    let key = context.next_key();
    let row = context.state.process(process_definition_key).expect("a process is deleted once");
    let value = ProcessValue { checksum: &[], resource: &[], ..row };
    let written = context.log.event(key, ValueType::Process, intent, &value);
    context.apply(written);
}

/// Writes DECISION DELETED for each decision of a graph, then DECISION_REQUIREMENTS DELETED.
pub fn decisions(context: &mut Context<'_, '_, '_>, requirements_key: i64) {
    for decision_key in context.state.decisions_in(requirements_key) {
        let key = context.next_key();
        let value: DecisionValue<'_> =
            context.state.decision(decision_key).expect("an indexed decision exists");
        let written = context.log.event(key, ValueType::Decision, DecisionIntent::Deleted, &value);
        context.apply(written);
    }
    let key = context.next_key();
    let row = context.state.requirements(requirements_key).expect("a graph is deleted once");
    let value = DecisionRequirementsValue { namespace: "", ..row };
    let intent = DecisionRequirementsIntent::Deleted;
    let written = context.log.event(key, ValueType::DecisionRequirements, intent, &value);
    context.apply(written);
}

/// Writes FORM DELETED.
pub fn form(context: &mut Context<'_, '_, '_>, form_key: i64) {
    let key = context.next_key();
    let value: FormValue<'_> = context.state.form(form_key).expect("a form is deleted once");
    let drains = !context.state.user_tasks.is_empty();
    let written = context.log.versioned_event(
        1 + u16::from(drains),
        key,
        ValueType::Form,
        FormIntent::Deleted.into(),
        &value,
    );
    context.apply(written);
}

/// Writes RESOURCE DELETED.
pub fn resource(context: &mut Context<'_, '_, '_>, resource_key: i64) {
    let key = context.next_key();
    let row = context.state.resource(resource_key).expect("a resource is deleted once");
    let value = ResourceValue { resource: &[], ..row };
    let written = context.log.event(key, ValueType::Resource, ResourceIntent::Deleted, &value);
    context.apply(written);
}
