//! Signal subscriptions and signal throw events.

use tidemill_model::ElementIndex;
use tidemill_record::value::{SignalSubscriptionValue, SignalValue};
use tidemill_record::{Document, List, SignalIntent, SignalSubscriptionIntent, ValueType};

use super::variables;
use crate::context::Context;
use crate::expression;
use crate::instance::{Instance, StepResult};

/// Writes SIGNAL_SUBSCRIPTION CREATED for an element instance, or for a start event, whose instance has no key.
pub fn open(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, event: ElementIndex, name: &str) {
    let value = SignalSubscriptionValue {
        process_definition_key: instance.definition.key,
        bpmn_process_id: &instance.definition.process.id,
        catch_event_id: &instance.definition.element(event).id,
        catch_event_instance_key: instance.key,
        signal_name: name,
        ..SignalSubscriptionValue::default()
    };
    let key = context.next_key();
    context.event(key, ValueType::SignalSubscription, SignalSubscriptionIntent::Created, &value);
    crate::inbox::signals::subscribed(context, instance.process_instance_key, name);
}

/// Writes SIGNAL_SUBSCRIPTION DELETED for the selected events of an owner.
pub fn close_all(context: &mut Context<'_, '_, '_>, owner: i64, is_selected: impl Fn(&str) -> bool) {
    for key in context.state.signal_subscriptions_of(owner) {
        let value = context.state.signal_subscription(key).expect("listed just before");
        if !is_selected(value.catch_event_id) {
            continue;
        }
        let intent = SignalSubscriptionIntent::Deleted;
        let written = context.log.event(key, ValueType::SignalSubscription, intent, &value);
        context.apply(written);
    }
}

/// Writes SIGNAL_SUBSCRIPTION MIGRATED for the mapped events of an element instance.
pub fn migrate_all<'p>(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    target_of: impl Fn(&str) -> Option<&'p str>,
) {
    for key in context.state.signal_subscriptions_of(instance.key) {
        let value = context.state.signal_subscription(key).expect("listed just before");
        let Some(target) = target_of(value.catch_event_id) else { continue };
        let value = SignalSubscriptionValue {
            process_definition_key: instance.definition.key,
            bpmn_process_id: &instance.definition.process.id,
            catch_event_id: target,
            ..value
        };
        let intent = SignalSubscriptionIntent::Migrated;
        let written = context.log.event(key, ValueType::SignalSubscription, intent, &value);
        context.apply(written);
    }
}

/// Writes SIGNAL BROADCAST with the local variables of a throw event.
pub fn throw(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    variables::apply_inputs(context, instance)?;
    let program = instance.definition.program(instance.element.index);
    let name = program.signal.as_ref().expect("a signal event has a signal");
    let name = expression::text(context, name, instance.key)?;
    let mut document = context.buffers.take();
    let scratch = &mut context.buffers.collection;
    context.state.collect_variables(instance.key, List::EMPTY, true, scratch, &mut document);
    let value = SignalValue { signal_name: &name, variables: Document(&document), ..SignalValue::default() };
    let key = context.next_key();
    context.command(key, ValueType::Signal, SignalIntent::Broadcast, &value);
    context.buffers.give(document);
    Ok(())
}
