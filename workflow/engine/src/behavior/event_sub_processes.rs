//! Event sub-processes. An event in their scope starts them, and interrupts the other elements of the scope if the
//! start event is interrupting.
//!
//! The trigger belongs to the scope until the start event is activated.

use tidemill_model::{ElementIndex, ElementType};
use tidemill_record::value::ProcessEventValue;
use tidemill_record::{ProcessEventIntent, ValueType};

use super::migration::Plan;
use super::{jobs, scopes, transitions, waiting};
use crate::context::Context;
use crate::instance::Instance;
use crate::state::TriggerRow;

/// An event triggered the start event `start` in a scope.
pub fn trigger(context: &mut Context<'_, '_, '_>, scope: &Instance<'_>, start: ElementIndex) {
    let event = scope.definition.element(start);
    if event.interrupting {
        waiting::unsubscribe_starts(context, scope);
        if scope.element.ad_hoc.is_some() {
            jobs::cancel_of(context, scope);
        }
        if scopes::terminate_each_child(context, scope) {
            return;
        }
    }
    activate(context, scope, event.scope);
}

fn activate(context: &mut Context<'_, '_, '_>, scope: &Instance<'_>, event_sub_process: ElementIndex) {
    let instance = Instance { flow_scope_key: scope.key, ..scope.sibling(event_sub_process, -1) };
    transitions::request_activation(context, &instance);
}

/// Migrates the triggers of the event sub-processes in a scope that have not reached their start events yet.
pub fn migrate_triggers(context: &mut Context<'_, '_, '_>, plan: &Plan<'_>, scope: &Instance<'_>) {
    let starting = context.state.triggers_of(scope.key).filter(|trigger| trigger.row.starts);
    for key in starting.map(|trigger| trigger.key).collect::<Vec<i64>>() {
        let row: TriggerRow<'_> = context.state.triggers.row(&(scope.key, key)).expect("listed just before");
        let source = plan.source.element(plan.source.element(ElementIndex(row.element_index as u32)).scope);
        let target = plan
            .target_of(&source.id)
            .and_then(|id| plan.target.process.find_typed(id, ElementType::EventSubProcess));
        // An active event sub-process without such a target makes the migration fail.
        let Some(start) = target.and_then(|target| target.start_event) else { continue };
        let value = ProcessEventValue {
            scope_key: scope.key,
            target_element_id: &plan.target.element(start).id,
            variables: row.variables,
            process_definition_key: plan.target.key,
            process_instance_key: scope.process_instance_key,
            ..ProcessEventValue::default()
        };
        let intent = ProcessEventIntent::Triggering.into();
        let written = context.log.versioned_event(2, key, ValueType::ProcessEvent, intent, &value);
        context.apply(written);
    }
}

/// The last child of an interrupted scope ended. Activates the interrupting event sub-process.
pub fn children_ended(context: &mut Context<'_, '_, '_>, scope_key: i64) {
    let Some(event_sub_process) = context.state.interrupting_sub_process(scope_key) else { return };
    let row = context.state.element(scope_key).expect("the caller checked that the scope exists");
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    activate(context, &Instance::from_row(&definition, scope_key, &row), event_sub_process);
}
