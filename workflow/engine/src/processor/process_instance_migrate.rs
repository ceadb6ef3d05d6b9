//! PROCESS_INSTANCE_MIGRATION MIGRATE: migrates a process instance to another definition, completely or not at all.
//! Parents are migrated before their children. Active elements without a mapping are rejected.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use tidemill_model::{Element, ElementIndex, ElementType, EventType};
use tidemill_record::value::{ProcessInstanceMigrationValue, ProcessInstanceValue, Value};
use tidemill_record::{
    MessageSubscriptionIntent, ProcessInstanceIntent, ProcessInstanceMigrationIntent, RejectionType,
    ValueType,
};

use super::decode;
use crate::backlog::root_of;
use crate::behavior::migration::{self, Plan};
use crate::behavior::user_task_migration::is_native;
use crate::behavior::{business_ids, compensation_migration, deletions, waiting_tokens};
use crate::context::{Context, Outcome, Rejected};
use crate::definition::Definition;
use crate::instance::Instance;
use crate::limits::LEFTOVERS_IN_MIGRATION_MAX;
use crate::state::{ElementRow, ElementState};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ProcessInstanceMigrationValue<'_> = decode(context, body)?;
    let (key, target_key) = (value.process_instance_key, value.target_process_definition_key);
    let Some(row) = context.state.element(key).filter(|row| row.process_instance_key == key) else {
        let reason =
            format!("Expected to migrate process instance but no process instance found with key '{key}'");
        return context.reject(RejectionType::NotFound, &reason, body);
    };
    deletions::reject_if_draining(context, "migrate an instance to", target_key, body)?;
    let target = Some(target_key).filter(|key| context.state.is_available(*key));
    let Some(target) = target.and_then(|key| context.definition(key)) else {
        let reason = format!(
            "Expected to migrate process instance to process definition but no process definition found with key \
             '{target_key}'"
        );
        return context.reject(RejectionType::NotFound, &reason, body);
    };
    let source =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let plan = match read_plan(source, target, &value) {
        Ok(plan) => plan,
        Err(error) => {
            return context.reject(RejectionType::InvalidArgument, &error_message(key, &error), body);
        }
    };
    if context.state.first_deferral(key).is_some() || is_activating(context, key) {
        let error =
            "it is going on: there are elements that are still to be activated. Please try again later.";
        return context.reject(RejectionType::InvalidState, &error_message(key, error), body);
    }
    let mut waiting = VecDeque::from([key]);
    let business_id = business_ids::held_by(context, key);
    while let Some(element_key) = waiting.pop_front().filter(|_| !context.log.overflowed()) {
        migrate(context, &plan, element_key).map_err(|error| roll_back(key, &error))?;
        let mut from = i64::MIN;
        while let Some(child) = context.state.child_from(element_key, from) {
            from = child + 1;
            // A called process instance has its own definition.
            if context.state.element(child).is_some_and(|row| row.flow_scope_key >= 0) {
                waiting.push_back(child);
            }
        }
    }
    compensation_migration::migrate_all(context, &plan, key).map_err(|error| roll_back(key, &error))?;
    business_ids::release(context, business_id);
    let intent = ProcessInstanceMigrationIntent::Migrated;
    let written = context.event(key, ValueType::ProcessInstanceMigration, intent, &value);
    context.respond(written);
    deletions::instance_ended(context, row.process_definition_key);
    Ok(())
}

/// Whether the instance is about to activate an element or to open a subscription, which would belong to the old definition.
/// Above [`LEFTOVERS_IN_MIGRATION_MAX`] leftover commands to search, the result is always true.
fn is_activating(context: &Context<'_, '_, '_>, process_instance_key: i64) -> bool {
    let indexed = context.backlog.positions(root_of(context.state, process_instance_key));
    let positions = indexed.chain(context.backlog.unindexed(context.state));
    for (count, position) in positions.enumerate() {
        let Some(record) = context.state.pending_command(position) else { continue };
        let is_activation = record.header.value_type == ValueType::ProcessInstance
            && record.header.intent == ProcessInstanceIntent::ActivateElement.into();
        let of_instance = || {
            let value = ProcessInstanceValue::take(record.body);
            value.is_ok_and(|value| value.process_instance_key == process_instance_key)
        };
        let is_subscribing = record.header.value_type == ValueType::MessageSubscription
            && record.header.intent == MessageSubscriptionIntent::Create.into()
            && super::instance_of(context.state, &record) == Some(process_instance_key);
        if is_activation && of_instance() || is_subscribing || count >= LEFTOVERS_IN_MIGRATION_MAX {
            return true;
        }
    }
    false
}

fn error_message(key: i64, error: &str) -> String {
    format!("Expected to migrate process instance '{key}' but {error}")
}

fn roll_back(key: i64, error: &str) -> Rejected {
    Rejected::RollBack(RejectionType::InvalidState, error_message(key, error))
}

/// Reads the mapping instructions. Each source element can be mapped once, and both elements have to exist.
fn read_plan<'a>(
    source: Arc<Definition>,
    target: Arc<Definition>,
    value: &ProcessInstanceMigrationValue<'a>,
) -> Result<Plan<'a>, String> {
    let (mut mapped, mut repeated) = (BTreeMap::new(), BTreeSet::new());
    for it in value.mapping_instructions.iter() {
        if mapped.insert(it.source_element_id, it.target_element_id).is_some() {
            repeated.insert(it.source_element_id);
        }
    }
    if !repeated.is_empty() {
        let ids = repeated.into_iter().collect::<Vec<_>>().join(", ");
        return Err(format!("the mapping instructions contain duplicate source element ids '[{ids}]'."));
    }
    for it in value.mapping_instructions.iter() {
        let ids = [(&source, it.source_element_id, "source"), (&target, it.target_element_id, "target")];
        for (definition, id, side) in ids {
            if definition.process.find(id).is_none() {
                return Err(format!(
                    "mapping instructions contain a non-existing {side} element id '{id}'. \
                     Elements provided in mapping instructions must exist in the {side} process definition."
                ));
            }
        }
    }
    let targets = mapped.values().copied().collect();
    Ok(Plan { source, target, mapped, targets })
}

fn migrate(context: &mut Context<'_, '_, '_>, plan: &Plan<'_>, key: i64) -> Result<(), String> {
    let row = context.state.element(key).expect("indexed children exist");
    let element = plan.source.element(ElementIndex(row.element_index as u32));
    let target = target_of(plan, element)?;
    let id = &element.id;
    if let Some(scope) = context.state.element(row.flow_scope_key) {
        let expected = ElementIndex(scope.element_index as u32);
        // A compensation handler runs in the scope of the throw event. The migration of its subscription checks its own.
        let is_handler =
            element.is_for_compensation && plan.source.element(element.scope).multi_instance.is_none();
        if target.scope != expected && !is_handler {
            let (expected, found) =
                (&plan.target.element(expected).id, &plan.target.element(target.scope).id);
            return Err(format!(
                "the flow scope of active element with id '{id}' is changed. The flow scope of the active element is \
                 expected to be '{expected}' but was '{found}'. The flow scope of an element cannot be changed during \
                 migration yet."
            ));
        }
    }
    check_state(context, element, key, &row)?;
    let instance = Instance { element: target, ..Instance::from_row(&plan.source, key, &row) };
    let instance = Instance { definition: &plan.target, ..instance };
    migration::migrate(context, plan, &instance)
}

fn target_of<'p>(plan: &'p Plan<'_>, element: &Element) -> Result<&'p Element, String> {
    if element.index == ElementIndex::PROCESS {
        return Ok(plan.target.process.root());
    }
    if element.element_type == ElementType::AdHocSubProcessInnerInstance {
        // Inner instances are not part of the diagram, so they follow their sub-process.
        let sub_process = target_of(plan, plan.source.element(element.scope))?;
        return Ok(plan
            .target
            .element(sub_process.ad_hoc.as_ref().expect("it has the same type").inner_instance));
    }
    let id = &element.id;
    let Some(target) = plan.target_of(id) else {
        return Err(format!(
            "no mapping instruction defined for active element with id '{id}'. \
             Elements cannot be migrated without a mapping."
        ));
    };
    let same = plan.target.process.find_typed(target, element.element_type);
    let Some(target) = same else {
        let target = plan.target.process.find(target).expect("checked before");
        return Err(format!(
            "active element with id '{id}' and type '{}' is mapped to an element with id '{}' and different type '{}'. \
             Elements must be mapped to elements of the same type.",
            element.element_type, target.id, target.element_type
        ));
    };
    let loop_type = |element: &Element| match element.multi_instance.as_deref() {
        Some(model) if model.sequential => "sequential",
        _ => "parallel",
    };
    if element.element_type == ElementType::MultiInstanceBody && loop_type(element) != loop_type(target) {
        return Err(format!(
            "active element with id '{id}' is a {} multi-instance element and is mapped to an element with id '{}' that \
             is a {} one. The loop characteristics of an active element cannot be changed during migration.",
            loop_type(element),
            target.id,
            loop_type(target)
        ));
    }
    let compensates =
        |element: &Element| (element.is_for_compensation, element.event_type == EventType::Compensation);
    if compensates(element) != compensates(target) {
        return Err(format!(
            "active element with id '{id}' is mapped to an element with id '{}', and one of them takes part in a \
             compensation where the other one does not. That cannot be changed during migration.",
            target.id
        ));
    }
    if element.ad_hoc.is_some() && element.task_definition.is_some() != target.task_definition.is_some() {
        return Err(format!(
            "active ad-hoc sub-process with id '{id}' is mapped to one with id '{}', and only one of them has a job worker. \
             Elements must be mapped to elements of the same implementation.",
            target.id
        ));
    }
    check_events(plan, element, target)?;
    if element.element_type == ElementType::UserTask && is_native(element) && !is_native(target) {
        return Err(format!(
            "active user task with id '{id}' and implementation 'zeebe user task' is mapped to an user task with id '{}' and \
             different implementation 'job worker'. Elements must be mapped to elements of the same implementation.",
            target.id
        ));
    }
    Ok(target)
}

/// Checks that mapped catch events stay attached to the same element and keep their type.
fn check_events(plan: &Plan<'_>, element: &Element, target: &Element) -> Result<(), String> {
    for event in element.subscriptions.iter().map(|index| plan.source.element(*index)) {
        let Some(id) = plan.target_of(&event.id) else { continue };
        let mut events = target.subscriptions.iter().map(|index| plan.target.element(*index));
        let error_message = format!(
            "active element with id '{}' is mapped to an element with id '{}' and has a catch event with id '{}' that is \
             mapped to a catch event with id '{id}'.",
            element.id, target.id, event.id
        );
        match events.find(|event| *event.id == *id) {
            None => {
                return Err(format!(
                    "{error_message} These mappings detach the catch event from the element in the target process. Catch events \
                     must stay attached to the same element instance."
                ));
            }
            Some(other) if other.event_type != event.event_type => {
                return Err(format!(
                    "{error_message} The first one is a {} event, the second one a {} event. Catch events must be mapped \
                     to catch events of the same type.",
                    event.event_type.name().to_lowercase(),
                    other.event_type.name().to_lowercase()
                ));
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// Checks that the element instance is active, or waits for an incident or an execution listener.
fn check_state(
    context: &Context<'_, '_, '_>,
    element: &Element,
    key: i64,
    row: &ElementRow,
) -> Result<(), String> {
    let state = row.element_state();
    let is_held = row.job_key >= 0 || context.state.element_incidents.contains(&key);
    let is_waiting = match state {
        ElementState::Activated => true,
        ElementState::Activating | ElementState::Completing => is_held,
        // A process instance waits for its cancel listeners.
        ElementState::Terminating => is_held && row.flow_scope_key < 0 && row.child_count == 0,
    };
    if is_waiting && state != ElementState::Activated && row.flow_scope_key < 0 {
        return Ok(());
    }
    let tokens_at_joins = waiting_tokens::count(&waiting_tokens::tokens_in_scope(context.state, key));
    let what = if !is_waiting {
        "is not in state 'ELEMENT_ACTIVATED'"
    } else if row.interrupted_by >= 0
        && state == ElementState::Activated
        && !context.state.has_instance_of(key, ElementIndex(row.interrupted_by as u32))
    {
        "is being interrupted"
    } else if row.interrupted_by < 0 && i64::from(row.active_flows) != tokens_at_joins {
        "has sequence flows that were taken and not gone on from"
    // A parallel gateway never consumes the results of its listeners.
    } else if element.element_type != ElementType::ParallelGateway
        && context.state.first_trigger(key).is_some()
    {
        "is handling an event"
    } else {
        return Ok(());
    };
    let id = &element.id;
    Err(format!("active element with id '{id}' {what}. Its migration is not supported by this broker yet."))
}
