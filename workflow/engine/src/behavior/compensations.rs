//! Compensation: a throw event triggers the compensation handlers of completed activities. An activity has a
//! subscription for each of its handlers. A sub-process without a handler has one for the activities in it.

use tidemill_model::{Element, ElementType, EventType};
use tidemill_record::value::CompensationSubscriptionValue;
use tidemill_record::{CompensationSubscriptionIntent as Intent, Document, List, ValueType};

use super::compensation_walk::{Selection, Walk};
use super::{transitions, variables};
use crate::backlog::Subject;
use crate::context::Context;
use crate::definition::Definition;
use crate::instance::{Instance, StepResult, with_instance};
use crate::state::{ElementState, Relation};

/// The compensation boundary events of an activity with their handlers.
pub fn handlers<'d>(
    definition: &'d Definition,
    activity: &'d Element,
) -> impl Iterator<Item = (&'d Element, &'d Element)> {
    activity.boundary_events.iter().filter_map(|event| {
        let event = definition.element(*event);
        Some((event, definition.element(event.compensation_handler?)))
    })
}

/// Writes COMPENSATION_SUBSCRIPTION CREATED for a completing activity with a handler, or for a scope that contains such
/// activities. Compensation handlers themselves cannot be compensated.
pub fn subscribe(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    let holds_others = instance.element.element_type.is_scope() && contains_subscriptions(context, instance);
    if instance.element.is_for_compensation {
        if holds_others {
            delete_in_scope(context, instance);
        }
        return;
    }
    let mut has_handler = false;
    for (_, handler) in handlers(instance.definition, instance.element) {
        create(context, instance, &handler.id);
        has_handler = true;
    }
    if holds_others && !has_handler {
        create(context, instance, "");
    }
}

fn create(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, handler_id: &str) {
    let mut locals = context.buffers.take();
    let element_type = instance.element.element_type;
    if matches!(
        element_type,
        ElementType::SubProcess | ElementType::EventSubProcess | ElementType::AdHocSubProcessInnerInstance
    ) && contains_subscriptions(context, instance)
    {
        context.state.collect_variables(
            instance.key,
            List::EMPTY,
            true,
            &mut context.buffers.collection,
            &mut locals,
        );
    }
    let value = CompensationSubscriptionValue {
        process_instance_key: instance.process_instance_key,
        process_definition_key: instance.definition.key,
        compensable_activity_id: &instance.element.id,
        compensable_activity_instance_key: instance.key,
        compensable_activity_scope_key: instance.flow_scope_key,
        compensation_handler_id: handler_id,
        is_indexed: true,
        scope_variables: if Document(&locals).is_empty() { &[] } else { &locals },
        ..CompensationSubscriptionValue::default()
    };
    let key = context.next_key();
    context.event(key, ValueType::CompensationSubscription, Intent::Created, &value);
    context.buffers.give(locals);
}

fn contains_subscriptions(context: &Context<'_, '_, '_>, scope: &Instance<'_>) -> bool {
    context.state.related_compensation(scope.process_instance_key, (Relation::Scope, scope.key)).is_some()
}

/// Gives a handler the local variables that the scopes around its activity had when they completed. Inner scopes take precedence.
pub fn restore_variables(context: &mut Context<'_, '_, '_>, handler: &Instance<'_>) {
    let instance = handler.process_instance_key;
    let Some((_, own)) = context.state.related_compensation(instance, (Relation::Handler, handler.key))
    else {
        return;
    };
    let mut scope_key = own.compensable_activity_scope_key;
    while let Some((_, scope)) = context.state.related_compensation(instance, (Relation::Activity, scope_key))
    {
        scope_key = scope.compensable_activity_scope_key;
        let document = context.buffers.copy(scope.scope_variables);
        for (name, value) in Document(&document).entries() {
            if context.state.local_variable(handler.key, name).is_none() {
                variables::set(context, &handler.into(), handler.key, name, value);
            }
        }
        context.buffers.give(document);
    }
}

/// Activates a compensation throw event. It completes when all handlers have completed.
pub fn activate_throw_event(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    transitions::activated(context, instance);
    Walk::of_throw_event(context, instance).trigger(context, instance);
    Ok(())
}

/// Writes COMPENSATION_SUBSCRIPTION TRIGGERED and activates the handler.
pub fn trigger(context: &mut Context<'_, '_, '_>, thrower: &Instance<'_>, activity: &Element, key: i64) {
    let value = context.state.compensation(key).expect("the caller has found it");
    let mut handler_key = -1;
    // An instance of a multi-instance activity has the id of its body, but not its handlers.
    let handler_id = value.compensation_handler_id;
    let mut handlers = handlers(thrower.definition, activity);
    if let Some((event, handler)) = handlers.find(|(_, handler)| *handler.id == *handler_id) {
        let event_key = context.next_key();
        let event = thrower.sibling(event.index, event_key);
        transitions::activating(context, &event);
        transitions::activated(context, &event);
        transitions::completing(context, &event);
        transitions::completed(context, &event);
        handler_key = context.next_key();
        transitions::request_activation(context, &thrower.sibling(handler.index, handler_key));
    }
    let value = context.state.compensation(key).expect("a subscription exists until its handler completes");
    let triggered = CompensationSubscriptionValue {
        throw_event_id: &thrower.element.id,
        throw_event_instance_key: thrower.key,
        compensation_handler_instance_key: handler_key,
        ..value
    };
    let intent = Intent::Triggered;
    let written = context.log.event(key, ValueType::CompensationSubscription, intent, &triggered);
    context.apply(written);
}

/// A compensation handler completed. Completes the throw event if this was the last handler.
pub fn handler_completed(context: &mut Context<'_, '_, '_>, handler: &Instance<'_>) {
    end_of_handler(context, handler, Intent::Completed);
    // Without a waiting throw event the handler can be the last element in its scope.
    transitions::path_completed(context, handler.flow_scope_key);
}

/// A client terminated a compensation handler. The throw event no longer waits for it.
pub fn handler_terminated(context: &mut Context<'_, '_, '_>, handler: &Instance<'_>) {
    end_of_handler(context, handler, Intent::Deleted);
}

/// A compensation throw event was terminated. Its triggered subscriptions are removed.
pub fn throw_event_terminated(context: &mut Context<'_, '_, '_>, thrower: &Instance<'_>) {
    if thrower.element.event_type != EventType::Compensation {
        return;
    }
    Walk::new(Selection::Thrown, thrower).delete(context, thrower.key);
}

fn end_of_handler(context: &mut Context<'_, '_, '_>, handler: &Instance<'_>, intent: Intent) {
    let found = context
        .state
        .related_compensation(handler.process_instance_key, (Relation::Handler, handler.key))
        .map(|(key, value)| (key, value.throw_event_instance_key, value.compensable_activity_scope_key));
    let Some((key, thrower, mut scope_key)) = found else { return };
    write_event(context, key, intent);
    // A sub-process without a handler is compensated when all activities in it are.
    while let Some((key, around)) =
        completed_enclosing_scope(context, handler.process_instance_key, scope_key)
    {
        write_event(context, key, Intent::Completed);
        scope_key = around;
    }
    // A pause may have interrupted the walk.
    let is_pending = context
        .state
        .related_compensation(handler.process_instance_key, (Relation::Thrower, thrower))
        .is_some()
        || context
            .backlog
            .positions_of(Subject { key: thrower, terminates: false })
            .any(|at| context.state.pending.contains(&at));
    let thrower_row = context.state.element(thrower);
    let is_active = thrower_row.is_some_and(|row| row.element_state() == ElementState::Activated);
    if !is_pending && is_active {
        with_instance(context, thrower, transitions::request_completion);
    }
}

/// The subscription of a scope without any remaining subscriptions in it, and the key of its enclosing scope.
fn completed_enclosing_scope(
    context: &Context<'_, '_, '_>,
    process_instance_key: i64,
    scope_key: i64,
) -> Option<(i64, i64)> {
    let related = |relation| context.state.related_compensation(process_instance_key, (relation, scope_key));
    let (key, value) = related(Relation::Activity).filter(|_| related(Relation::Scope).is_none())?;
    let is_pending = value.compensation_handler_instance_key < 0 && value.throw_event_instance_key >= 0;
    is_pending.then_some((key, value.compensable_activity_scope_key))
}

/// Writes an event that removes a subscription.
pub fn write_event(context: &mut Context<'_, '_, '_>, key: i64, intent: Intent) {
    let value = context.state.compensation(key).expect("the caller checked that the subscription exists");
    let value = CompensationSubscriptionValue { scope_variables: &[], ..value };
    let written = context.log.event(key, ValueType::CompensationSubscription, intent, &value);
    context.apply(written);
}

/// Writes COMPENSATION_SUBSCRIPTION DELETED for all subscriptions in a scope that ends.
pub fn delete_in_scope(context: &mut Context<'_, '_, '_>, scope: &Instance<'_>) {
    if !context.state.compensations.is_empty() {
        let selection = if scope.flow_scope_key < 0 { Selection::All } else { Selection::InScope };
        Walk::new(selection, scope).delete(context, scope.key);
    }
}

/// A scope is interrupted. Its activities can no longer be compensated, except for the completed items of a multi-instance body.
pub fn scope_terminating(context: &mut Context<'_, '_, '_>, scope: &Instance<'_>) {
    let keeps_items = scope.element.element_type == ElementType::MultiInstanceBody
        && !scope.element.is_for_compensation
        && contains_subscriptions(context, scope)
        && context
            .state
            .element(scope.flow_scope_key)
            .is_some_and(|row| row.element_state() == ElementState::Activated);
    if keeps_items { create(context, scope, "") } else { delete_in_scope(context, scope) }
}
