//! SIGNAL BROADCAST: triggers all subscriptions of a signal on all partitions. Only the partition that receives the
//! client's command starts new instances, so that each process gets one.
//!
//! One command triggers a limited number of subscriptions. A follow-up command continues with the rest.

use tidemill_record::value::{SignalSubscriptionValue, SignalValue, Value};
use tidemill_record::{RejectionType, SignalIntent, ValueType};

use super::decode;
use crate::behavior::idempotency::events::{Request, check};
use crate::behavior::{distribute, events, start_events};
use crate::context::{Context, Outcome};
use crate::inbox::{races, signals};
use crate::instance::Instance;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: SignalValue<'_> = decode(context, body)?;
    let key = context.header.key;
    if value.last_subscription_key >= 0 {
        trigger_subscriptions(context, &value, key);
        return Ok(());
    }
    if !value.variables.is_well_formed() {
        let reason = "Expected to broadcast a signal with variables, but they are no document";
        return context.reject(RejectionType::InvalidArgument, reason, body);
    }
    if distribute::is_received(context, key) {
        distribute::acknowledge(context, key);
        if context.state.received_signals.contains(&key) {
            let reason =
                format!("Expected to broadcast signal with key '{key}', but it was broadcast already");
            return context.reject(RejectionType::AlreadyExists, &reason, body);
        }
        context.event_v2(key, ValueType::Signal, SignalIntent::Broadcasted, &value);
        trigger_subscriptions(context, &value, key);
        return Ok(());
    }
    let Some(new_key) = check(context, &Request::signal(&value))? else { return Ok(()) };
    let value = SignalValue { idempotency: Default::default(), ..value };
    let key = context.next_key();
    new_key.store(context, key, Some(&[]));
    let written = context.event(key, ValueType::Signal, SignalIntent::Broadcasted, &value);
    trigger_subscriptions(context, &value, key);
    distribute::command(context, key, (ValueType::Signal, SignalIntent::Broadcast.into()), &value, written);
    Ok(())
}

/// Triggers the subscriptions that are older than the broadcast `signal_key`.
fn trigger_subscriptions(context: &mut Context<'_, '_, '_>, signal: &SignalValue<'_>, signal_key: i64) {
    let end_key = match distribute::is_received(context, signal_key) {
        true => signal.end_key.min(context.keys.upper_bound()),
        false => signal_key,
    };
    let mut last_subscription_key = signal.last_subscription_key;
    for count in 0.. {
        let next = context.state.next_signal_subscription(signal.signal_name, last_subscription_key);
        let Some(key) = next.filter(|key| *key < end_key) else { return };
        // Each subscription writes a copy of the variables, and all copies together may not fit into a batch.
        let is_full = count > 0 && context.log.end() >= context.config.work.batch_bytes;
        if is_full || count == context.config.work.signals_per_command {
            break;
        }
        let row = context.state.signal_subscriptions.get(&key).expect("an indexed subscription exists");
        let bytes = context.buffers.copy(row);
        let subscription = SignalSubscriptionValue::take(&bytes).expect("rows contain valid values");
        trigger(context, (key, &subscription), &SignalValue { end_key, ..*signal }, signal_key);
        context.buffers.give(bytes);
        last_subscription_key = key;
    }
    let rest = SignalValue { last_subscription_key, end_key, ..*signal };
    context.command(signal_key, ValueType::Signal, SignalIntent::Broadcast, &rest);
}

fn trigger(
    context: &mut Context<'_, '_, '_>,
    (subscription_key, subscription): (i64, &SignalSubscriptionValue<'_>),
    signal: &SignalValue<'_>,
    signal_key: i64,
) {
    let instance_key = subscription.catch_event_instance_key;
    let definition = context.definition(subscription.process_definition_key);
    let definition = definition.expect("the definition of a subscription exists");
    let event = definition
        .process
        .find(subscription.catch_event_id)
        .expect("the process contains the event of the subscription");
    if instance_key < 0 {
        if !distribute::is_received(context, signal_key) {
            let key = context.next_key();
            start_events::start(context, &definition, event.index, key, signal.variables.0);
        }
    } else if events::can_trigger(context, instance_key) {
        let row = context.state.element(instance_key).expect("checked before");
        let key = row.process_instance_key;
        let occurrence = races::Event {
            process_instance_key: key,
            owner: instance_key,
            key: subscription_key,
            occurred_at: context.now_ms(),
            source: None,
            kind: races::Kind::Signal,
        };
        if context.state.is_suspended(key)
            || context.state.is_catching_up(key)
            || races::defer_rivals(context, occurrence)
        {
            return signals::defer(context, key, subscription_key, signal);
        }
        let instance = Instance::from_row(&definition, instance_key, &row);
        events::trigger(context, &instance, event.index, signal.variables.0);
    }
}
