//! Subscriptions of element instances to messages, timers, signals and conditions.

use tidemill_model::{Element, ElementIndex, ElementType, EventType};
use tidemill_record::{Input, Malformed, Out};

use super::cycles::Occurrence;
use super::{conditions, signals, subscriptions, timers};
use crate::context::Context;
use crate::definition::Definition;
use crate::expression;
use crate::instance::{Instance, StepResult};
use crate::state::State;

/// The evaluated properties of subscriptions, encoded one after the other.
#[derive(Default)]
struct EvaluatedSubscriptions {
    /// Event, name, correlation key.
    messages: Vec<u8>,
    timers: Vec<(ElementIndex, Occurrence)>,
    /// Event, name.
    signals: Vec<u8>,
}

/// Creates all subscriptions of an element instance: to messages, timers and signals, each in reverse document order.
/// All expressions are evaluated before the first event is written.
///
/// # Errors
/// The evaluation of an expression fails. It may belong to another element, so the failure contains the scope.
pub fn subscribe(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    if instance.element.subscriptions.is_empty() {
        return Ok(());
    }
    let buffers = &mut context.buffers;
    let mut found = EvaluatedSubscriptions {
        messages: buffers.take(),
        timers: std::mem::take(&mut buffers.timers),
        signals: buffers.take(),
    };
    let evaluated = evaluate(context, instance, |_| true, &mut found);
    if evaluated.is_ok() {
        open(context, instance, &found).expect("encoded just before");
        conditions::open_all(context, instance, |_| true);
    }
    found.timers.clear();
    context.buffers.timers = found.timers;
    for buffer in [found.messages, found.signals] {
        context.buffers.give(buffer);
    }
    evaluated.map_err(|failure| failure.in_scope(instance.key))
}

/// Whether an active element instance has created its subscriptions. A scope does so when its start event completes.
pub fn has_subscribed(state: &State, definition: &Definition, key: i64) -> bool {
    let first = state.child_from(key, i64::MIN).and_then(|child| state.element(child));
    first.filter(|row| row.flow_scope_key == key).is_none_or(|row| {
        definition.element(ElementIndex(row.element_index as u32)).element_type != ElementType::StartEvent
    })
}

/// Updates subscriptions after a migration: deletes those to events that were not mapped and creates those to new
/// events.
///
/// # Errors
/// A subscription cannot be created.
pub(crate) fn renew(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    stays: impl Fn(&str) -> bool,
    is_mapped_target: impl Fn(&str) -> bool,
) -> Result<(), String> {
    let mut found = EvaluatedSubscriptions::default();
    let id = &instance.element.id;
    let is_new = |event: &Element| !is_mapped_target(&event.id);
    evaluate(context, instance, is_new, &mut found).map_err(|failure| {
        let problem = failure.message;
        format!("active element with id '{id}' cannot subscribe to catch event(s): {problem}")
    })?;
    check_names(context, instance, &found.messages)?;
    close(context, instance.key, |event| !stays(event));
    open(context, instance, &found).expect("encoded just before");
    conditions::open_all(context, instance, is_new);
    Ok(())
}

/// Deletes the selected subscriptions of an element instance: timers, messages, signals, conditions.
pub fn close(
    context: &mut Context<'_, '_, '_>,
    element_instance_key: i64,
    is_selected: impl Fn(&str) -> bool,
) {
    timers::cancel_all(context, element_instance_key, &is_selected);
    subscriptions::close_all(context, element_instance_key, &is_selected);
    signals::close_all(context, element_instance_key, &is_selected);
    conditions::close_all(context, element_instance_key, &is_selected);
}

/// Checks that the instance has only one subscription for each message name.
fn check_names(
    context: &Context<'_, '_, '_>,
    instance: &Instance<'_>,
    messages: &[u8],
) -> Result<(), String> {
    let mut input = Input::new(messages);
    while !input.is_empty() {
        let event =
            input.take_unsigned().map(|index| instance.definition.element(ElementIndex(index as u32)));
        let name = input.take_bytes().map(|name| String::from_utf8_lossy(name).into_owned());
        let _key = input.take_bytes();
        let (event, name) = (event.expect("encoded just before"), name.expect("encoded just before"));
        if context.state.process_subscription(instance.key, &name).is_some() {
            return Err(format!(
                "active element with id '{}' attempts to subscribe to a message it is already subscribed to with name \
                 '{name}'. Migrating active elements that subscribe to a message they are already subscribed to is not \
                 possible yet. Please provide a mapping instruction to message catch event with id '{}' to migrate the \
                 respective message subscription.",
                instance.element.id, event.id
            ));
        }
    }
    Ok(())
}

fn evaluate(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    is_selected: impl Fn(&Element) -> bool,
    found: &mut EvaluatedSubscriptions,
) -> StepResult {
    for index in instance.element.subscriptions.iter().rev().copied() {
        let event = instance.definition.element(index);
        if !is_selected(event) {
            continue;
        }
        match event.event_type {
            EventType::Timer => {
                let timer = timers::evaluate(context, instance, index)?;
                found.timers.push((index, Occurrence::first(context, &timer)?));
            }
            EventType::Signal => {
                let name = instance.definition.program(index).signal.as_ref().expect("it has a signal");
                let name = expression::text(context, name, instance.key)?;
                found.signals.put_unsigned(u64::from(index.0));
                found.signals.put_bytes(name.as_bytes());
            }
            // Conditions are evaluated when the command ends.
            EventType::Conditional => {}
            // Receive tasks have no event type, but also wait for a message.
            _ => evaluate_message(context, instance, index, &mut found.messages)?,
        }
    }
    // Timers that are postponed to the same time fire in the order of their keys.
    if found.timers.iter().filter(|(_, it)| it.due_date < context.earliest_timer_ms).count() > 1 {
        found.timers.sort_by_key(|(_, it)| it.due_date);
    }
    Ok(())
}

fn evaluate_message(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    event: ElementIndex,
    out: &mut Vec<u8>,
) -> StepResult {
    let definition = instance.definition;
    let program = definition.program(event).message.as_ref().expect("a message event has a message");
    let name = expression::text(context, &program.0, instance.key)?;
    let key = program.1.as_ref().expect("the message of a subscription has a correlation key");
    let mut correlation_key = context.buffers.take();
    let evaluated = expression::correlation_key(context, key, instance.key, &mut correlation_key);
    out.put_unsigned(u64::from(event.0));
    out.put_bytes(name.as_bytes());
    out.put_bytes(&correlation_key);
    context.buffers.give(correlation_key);
    evaluated
}

fn open(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    found: &EvaluatedSubscriptions,
) -> Result<(), Malformed> {
    let text = |bytes| std::str::from_utf8(bytes).expect("encoded from a text");
    let mut input = Input::new(&found.messages);
    while !input.is_empty() {
        let event = ElementIndex(input.take_unsigned()? as u32);
        let (name, correlation_key) = (text(input.take_bytes()?), text(input.take_bytes()?));
        subscriptions::open(context, instance, event, name, correlation_key);
    }
    for (event, occurrence) in &found.timers {
        timers::create(context, instance, *event, *occurrence);
    }
    let mut input = Input::new(&found.signals);
    while !input.is_empty() {
        let event = ElementIndex(input.take_unsigned()? as u32);
        signals::open(context, instance, event, text(input.take_bytes()?));
    }
    Ok(())
}

/// Deletes all subscriptions of an element instance.
pub fn unsubscribe(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    unsubscribe_from(context, instance, |_| true);
}

/// Deletes the subscriptions of event sub-processes, because one of them interrupted the scope.
pub fn unsubscribe_starts(context: &mut Context<'_, '_, '_>, scope: &Instance<'_>) {
    unsubscribe_from(context, scope, |event| event.element_type == ElementType::StartEvent);
}

fn unsubscribe_from(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    is_selected: fn(&Element) -> bool,
) {
    if instance.element.subscriptions.is_empty() {
        return;
    }
    let process = &instance.definition.process;
    close(context, instance.key, |event_id| process.find(event_id).is_some_and(is_selected));
}
