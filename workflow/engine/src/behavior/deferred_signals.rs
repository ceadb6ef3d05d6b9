//! The signals that reach an instance while it is suspended or catches up. A signal is deferred once for the instance, and
//! triggers the subscriptions that are open when it is released. A loop therefore receives each broadcast.
//!
//! The root process instance also keeps a copy until an event has received it, for subscriptions that open after a job or in a
//! later called instance. See [`super::lag`]. The end key of a broadcast identifies it, and is the rank of its deferrals.

use tidemill_record::value::{DeferralValue, SignalValue, Value};
use tidemill_record::{DeferralIntent, ValueType};

use super::{events, lag, resumption, suspension};
use crate::context::Context;
use crate::instance::with_instance;
use crate::state::Search;
use crate::table::text_hash_wide;

/// Whether an instance has deferred a signal for a broadcast or a subscription with this key.
fn is_deferred(context: &Context<'_, '_, '_>, process_instance_key: i64, id: i64) -> bool {
    let later = context.state.deferrals.keys().range_from((process_instance_key, id));
    later
        .take_while(|(instance, _)| *instance == process_instance_key)
        .filter_map(|(instance, key)| context.state.deferral(instance, key))
        .any(|other| other.value_type == ValueType::Signal && other.target_key == id)
}

/// Defers a signal that has reached a subscription.
pub fn defer(
    context: &mut Context<'_, '_, '_>,
    process_instance_key: i64,
    subscription_key: i64,
    signal: &SignalValue<'_>,
) {
    // If no event can repeat, only the first broadcast for a subscription has an effect.
    let (may_repeat, rank) = (lag::may_repeat_events(context, process_instance_key), signal.end_key);
    let id = if may_repeat { rank } else { subscription_key };
    if is_deferred(context, process_instance_key, id) {
        return;
    }
    // An instance does not catch its own signal at the events that it reaches after the throw event.
    let is_suspended = context.state.is_suspended(process_instance_key);
    let is_own = !is_suspended && resumption::has_steps(context, process_instance_key);
    let signal =
        SignalValue { last_subscription_key: -1, end_key: if is_own { rank } else { i64::MAX }, ..*signal };
    let value = DeferralValue {
        process_instance_key,
        value_type: ValueType::Signal,
        target_key: id,
        occurred_at: context.now_ms(),
        rank,
        ..DeferralValue::default()
    };
    write(context, &value, &signal);
    let (key, copy) = kept_copy(context, &value, signal.signal_name);
    if may_repeat && is_suspended && !context.state.kept_signals.contains(&key) {
        write(context, &copy, &signal);
    }
}

/// The key and the value under which the root process instance keeps a deferred signal.
fn kept_copy<'v>(
    context: &Context<'_, '_, '_>,
    value: &DeferralValue<'v>,
    name: &str,
) -> ((i64, i64, i64), DeferralValue<'v>) {
    let (root, name) =
        (context.state.outermost_instance(value.process_instance_key), text_hash_wide(name) as i64);
    let copy = DeferralValue {
        process_instance_key: root,
        value_type: ValueType::SignalSubscription,
        target_key: name,
        payload: &[],
        ..*value
    };
    ((root, name, value.rank), copy)
}

/// An instance has subscribed to a signal. If it is behind, it gets the next one that was kept.
pub fn subscribed(context: &mut Context<'_, '_, '_>, process_instance_key: i64, name: &str) {
    let Some((root, reached_at)) = lag::position(context, process_instance_key) else { return };
    let name = text_hash_wide(name) as i64;
    let mut kept = context
        .state
        .kept_signals
        .range_from((root, name, 0))
        .take_while(|(key, _)| (key.0, key.1) == (root, name));
    let next = kept
        .find(|(_, row)| DeferralValue::take(row).is_ok_and(|it| it.occurred_at >= reached_at))
        .map(|(_, row)| row.to_vec());
    drop(kept);
    let Some(bytes) = next else { return };
    let copy = DeferralValue::take(&bytes).expect("rows contain valid values");
    if is_deferred(context, process_instance_key, copy.rank) {
        return;
    }
    if !context.state.is_catching_up(process_instance_key)
        && !context.state.is_suspended(process_instance_key)
    {
        resumption::catch_up(context, process_instance_key);
    }
    let key = context.next_key();
    suspension::defer(
        context,
        key,
        &DeferralValue { process_instance_key, value_type: ValueType::Signal, target_key: copy.rank, ..copy },
    );
}

fn write(context: &mut Context<'_, '_, '_>, value: &DeferralValue<'_>, signal: &SignalValue<'_>) {
    let mut payload = context.buffers.take();
    signal.put(&mut payload);
    let key = context.next_key();
    suspension::defer(context, key, &DeferralValue { payload: &payload, ..*value });
    context.buffers.give(payload);
}

/// The first subscriptions that a deferred signal would trigger now.
pub fn receivers(context: &Context<'_, '_, '_>, value: &DeferralValue<'_>, count_max: usize) -> Vec<i64> {
    let (state, top) = (&*context.state, value.process_instance_key);
    let signal = SignalValue::take(value.payload).expect("the engine has encoded it");
    let (name, keys) =
        (text_hash_wide(signal.signal_name), signal.last_subscription_key.max(top) + 1..signal.end_key);
    let all = state.signal_names.range_from((name, keys.start)).take_while(|entry| *entry < (name, keys.end));
    let of_element =
        |owner| state.signal_owners.range_from((owner, 0)).take_while(move |it| it.0 == owner).map(|it| it.1);
    let owner_if_receiver = |key| {
        let is_match = keys.contains(&key) && state.signal_names.contains(&(name, key));
        let owner = is_match.then(|| state.signal_subscription(key))??.catch_event_instance_key;
        (state.element(owner)?.process_instance_key == top).then_some(owner)
    };
    let search = Search { top, small_count: context.config.work.related_elements, count_max };
    state.related(search, all.map(|(_, key)| key), of_element, owner_if_receiver)
}

/// Triggers a limited number of the subscriptions of a released signal. Returns false if it has deferred the rest again.
pub fn release(context: &mut Context<'_, '_, '_>, value: &DeferralValue<'_>) -> bool {
    let mut signal = SignalValue::take(value.payload).expect("the engine has encoded it");
    signal.end_key = signal.end_key.min(context.keys.upper_bound());
    let work = context.config.work;
    let receivers = receivers(context, value, work.signals_per_command + 1);
    let (key, copy) = kept_copy(context, value, signal.signal_name);
    if !receivers.is_empty() && context.state.kept_signals.contains(&key) {
        context.event(copy.process_instance_key, ValueType::Deferral, DeferralIntent::Released, &copy);
    }
    for (count, key) in receivers.into_iter().enumerate() {
        if count == work.signals_per_command || count > 0 && context.log.end() >= work.batch_bytes {
            // The rest precedes all other deferrals.
            write(
                context,
                &DeferralValue {
                    occurred_at: suspension::BEFORE_EVENTS,
                    rank: suspension::DIVIDED,
                    ..*value
                },
                &signal,
            );
            return false;
        }
        signal.last_subscription_key = key;
        // An earlier event may have closed the subscription.
        let Some(subscription) = context.state.signal_subscription(key) else { continue };
        let (owner, id) = (subscription.catch_event_instance_key, subscription.catch_event_id.to_owned());
        if events::can_trigger(context, owner) {
            with_instance(context, owner, |context, instance| {
                let event = instance
                    .definition
                    .process
                    .find(&id)
                    .expect("the process contains the event of the subscription");
                if event.interrupting {
                    lag::advance(context, value.process_instance_key, value.occurred_at);
                }
                events::trigger(context, instance, event.index, signal.variables.0);
            });
        }
    }
    true
}
