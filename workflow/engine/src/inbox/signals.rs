//! The signals that reach an instance while it is suspended or catches up. A signal has one entry for the instance, and
//! triggers the subscriptions that are open when it is released. A loop therefore receives each broadcast.
//!
//! The root process instance also keeps a copy until an event has received it, for subscriptions that open after a job or in a
//! later called instance. See [`super::lag`].

use tidemill_record::frame::encoded;
use tidemill_record::value::{DeferralValue, SignalValue, Value};
use tidemill_record::{DeferralIntent, ValueType};

use super::entry::Signal;
use super::{BEFORE_EVENTS, Entry, Item, lag, release};
use crate::behavior::events;
use crate::context::Context;
use crate::instance::with_instance;
use crate::state::Search;
use crate::table::text_hash_wide;

/// Whether an instance has a signal for the broadcast or the subscription with this key.
fn has_signal(context: &Context<'_, '_, '_>, instance: i64, wanted: i64) -> bool {
    super::entries(context.state, instance, wanted)
        .any(|it| matches!(it.item, Item::Signal(Signal { id, .. }) | Item::RestOfSignal { id, .. } if id == wanted))
}

fn add(context: &mut Context<'_, '_, '_>, instance: i64, occurred_at: i64, item: Item<'_>) {
    let key = context.next_key();
    super::add(context, instance, key, occurred_at, item);
}

/// Adds a signal that has reached a subscription.
pub fn defer(
    context: &mut Context<'_, '_, '_>,
    instance: i64,
    subscription_key: i64,
    signal: &SignalValue<'_>,
) {
    // If no event can repeat, only the first broadcast for a subscription has an effect.
    let (may_repeat, broadcast) = (lag::may_repeat_events(context, instance), signal.end_key);
    let id = if may_repeat { broadcast } else { subscription_key };
    if has_signal(context, instance, id) {
        return;
    }
    // An instance does not catch its own signal at the events that it reaches after the throw event.
    let is_suspended = context.state.is_suspended(instance);
    let end_key = if !is_suspended && release::has_steps(context, instance) { broadcast } else { i64::MAX };
    let (value, now_ms) =
        (&encoded(&SignalValue { last_subscription_key: -1, end_key, ..*signal }), context.now_ms());
    add(context, instance, now_ms, Item::Signal(Signal { id, broadcast, value }));
    let (root, name) =
        (context.state.outermost_instance(instance), text_hash_wide(signal.signal_name) as i64);
    if may_repeat && is_suspended && !context.state.kept_signals.contains(&(root, name, broadcast)) {
        add(context, root, now_ms, Item::KeptSignal { name, broadcast, value });
    }
}

/// An instance has subscribed to a signal. If it is behind, it gets the next one that was kept.
pub fn subscribed(context: &mut Context<'_, '_, '_>, instance: i64, name: &str) {
    let Some((root, reached_at)) = lag::position(context, instance) else { return };
    let name = text_hash_wide(name) as i64;
    let rows = context
        .state
        .kept_signals
        .range_from((root, name, 0))
        .take_while(|(key, _)| (key.0, key.1) == (root, name));
    let next = rows
        .map(|(_, row)| Entry::of(-1, DeferralValue::take(row).expect("rows contain valid values")))
        .find_map(|it| match it.item {
            Item::KeptSignal { broadcast, value, .. } if it.occurred_at >= reached_at => {
                Some((it.occurred_at, broadcast, value.to_vec()))
            }
            _ => None,
        });
    let Some((occurred_at, broadcast, value)) =
        next.filter(|(_, broadcast, _)| !has_signal(context, instance, *broadcast))
    else {
        return;
    };
    if !context.state.is_catching_up(instance) && !context.state.is_suspended(instance) {
        release::catch_up(context, instance);
    }
    add(context, instance, occurred_at, Item::Signal(Signal { id: broadcast, broadcast, value: &value }));
}

/// The first subscriptions of a process instance that an encoded signal would trigger now.
pub fn receivers(context: &Context<'_, '_, '_>, top: i64, value: &[u8], count_max: usize) -> Vec<i64> {
    let (state, signal) = (&*context.state, SignalValue::take(value).expect("the engine has encoded it"));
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

/// Triggers a limited number of the subscriptions of a released signal. Returns false if the rest is in the inbox again.
pub fn release(context: &mut Context<'_, '_, '_>, entry: &Entry<'_>, id: i64, value: &[u8]) -> bool {
    let mut signal = SignalValue::take(value).expect("the engine has encoded it");
    signal.end_key = signal.end_key.min(context.keys.upper_bound());
    let work = context.config.work;
    let receivers = receivers(context, entry.instance, value, work.signals_per_command + 1);
    let (root, name) =
        (context.state.outermost_instance(entry.instance), text_hash_wide(signal.signal_name) as i64);
    if let Item::Signal(Signal { broadcast, .. }) = entry.item
        && !receivers.is_empty()
        && context.state.kept_signals.contains(&(root, name, broadcast))
    {
        let kept = Entry { instance: root, item: Item::KeptSignal { name, broadcast, value: &[] }, ..*entry };
        context.event(root, ValueType::Deferral, DeferralIntent::Released, &kept.row());
    }
    for (count, key) in receivers.into_iter().enumerate() {
        if count == work.signals_per_command || count > 0 && context.log.end() >= work.batch_bytes {
            add(context, entry.instance, BEFORE_EVENTS, Item::RestOfSignal { id, value: &encoded(&signal) });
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
                    lag::advance(context, entry.instance, entry.occurred_at);
                }
                events::trigger(context, instance, event.index, signal.variables.0);
            });
        }
    }
    true
}
