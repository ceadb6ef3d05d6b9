//! The signals that reach an instance while it is suspended or catches up. A signal is deferred once for the instance, and
//! triggers the subscriptions that are open when it is released. A loop therefore receives each broadcast.

use tidemill_base::level::Level;
use tidemill_record::ValueType;
use tidemill_record::value::{DeferralValue, SignalValue, Value};

use super::{events, resumption, suspension};
use crate::context::Context;
use crate::instance::with_instance;
use crate::state::Search;
use crate::table::text_hash_wide;

/// Defers a signal, unless the instance has deferred one with the same ID since the key `from`.
pub fn defer(
    context: &mut Context<'_, '_, '_>,
    process_instance_key: i64,
    (id, from): (i64, i64),
    signal: &SignalValue<'_>,
) {
    let recent = context.state.deferrals.keys().range_from((process_instance_key, from));
    let is_repeated = recent
        .take_while(|(instance, _)| *instance == process_instance_key)
        .filter_map(|(instance, key)| context.state.deferral(instance, key))
        .any(|other| other.value_type == ValueType::Signal && other.target_key == id);
    if context.level < Level::RELEASE_0_5 || is_repeated {
        return;
    }
    // An instance does not catch its own signal at the events that it reaches after the throw event.
    let is_own = !context.state.is_suspended(process_instance_key)
        && resumption::has_steps(context, process_instance_key);
    let rank = context.keys.upper_bound();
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
    for (count, key) in receivers(context, value, work.signals_per_command + 1).into_iter().enumerate() {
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
                events::trigger(context, instance, event.index, signal.variables.0);
            });
        }
    }
    true
}
