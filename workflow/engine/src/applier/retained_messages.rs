//! Retained messages. An expired message is retained while every process that waits for it is correlating another
//! message.
//!
//! A retained message is removed when each of these processes has correlated it, or has no subscription to its name and
//! correlation key left. A resumed instance may subscribe again, so the messages of its last subscription are *kept* for it.
//! See [`crate::inbox::lag`].

use tidemill_record::value::{MessageSubscriptionValue, MessageValue, Value};

use super::ApplierContext;
use super::message_expired::remove_message;
use crate::state::{State, instance_slot, kept_until, retention_slot, texts_hash};
use crate::table::text_hash_wide;

/// MESSAGE EXPIRED, version 2: the message has expired and is retained.
pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let (key, message): (i64, MessageValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    let slots = state.busy_processes(key, &message);
    assert!(!slots.is_empty() || message.kept_at >= 0, "message {key} is retained for a process");
    state.message_deadlines.remove(&mut state.undo, (message.deadline, key));
    if !message.message_id.is_empty() {
        let id = texts_hash(&[message.name, message.correlation_key, message.message_id]);
        state.message_ids.remove(&mut state.undo, &id);
    }
    slots.into_iter().for_each(|slot| retain(state, slot, key));
}

/// Removes all retentions of a message, but not the message.
pub fn forget(state: &mut State, key: i64) {
    while let Some((_, slot)) =
        state.retentions_by_message.first_from((key, 0)).filter(|(other, _)| *other == key)
    {
        state.retained_messages.remove(&mut state.undo, (slot, key));
        state.retentions_by_message.remove(&mut state.undo, (key, slot));
    }
}

/// Retains a stored message under a [`retention_slot`].
pub fn retain(state: &mut State, slot: u128, key: i64) {
    state.retained_messages.insert(&mut state.undo, (slot, key));
    state.retentions_by_message.insert(&mut state.undo, (key, slot));
}

/// Retains a message whose subscription ended before it was correlated, for other subscriptions of the process. An
/// expired message is stored again.
pub fn retain_uncorrelated(state: &mut State, uncorrelated: &MessageSubscriptionValue<'_>, now_ms: i64) {
    let key = uncorrelated.message_key;
    let has_others =
        has_subscription(state, uncorrelated, uncorrelated.bpmn_process_id, uncorrelated.message_business_id);
    if state.is_waiting(key) || !(has_others || uncorrelated.keeps_messages && uncorrelated.time_to_live >= 0)
    {
        return;
    }
    if !state.messages.contains(&key) {
        super::message_published::store(state, key, &uncorrelated.message());
    }
    if has_others {
        retain(state, slot_of(uncorrelated, uncorrelated.message_business_id), key);
    } else {
        keep(state, key, uncorrelated.root_key, now_ms);
    }
}

/// A process correlates the message of its subscription.
pub fn correlated(state: &mut State, value: &MessageSubscriptionValue<'_>) {
    if !state.retained_messages.is_empty() {
        remove(state, slot_of(value, value.message_business_id), value.message_key);
        remove(state, instance_slot(value.root_key), value.message_key);
    }
}

/// Keeps a message for a root process instance, unless a client waits for its correlation or it never expires.
fn keep(state: &mut State, key: i64, process_instance_key: i64, now_ms: i64) {
    let message = state.message(key).filter(|it| it.time_to_live >= 0 && it.deadline < i64::MAX);
    if let Some(deadline) = message.map(|it| it.deadline) {
        set_kept_at(state, key, now_ms.max(deadline));
        retain(state, instance_slot(process_instance_key), key);
    }
}

fn set_kept_at(state: &mut State, key: i64, kept_at: i64) {
    let bytes = state.messages.get(&key).expect("a retained message exists").to_vec();
    let message = MessageValue::take(&bytes).expect("rows contain valid values");
    if let Some(until_ms) = kept_until(&message) {
        state.message_deadlines.remove(&mut state.undo, (until_ms, key));
        state.kept_messages.remove(&mut state.undo, key);
    }
    super::message_published::store(state, key, &MessageValue { kept_at, ..message });
}

/// DEFERRAL RELEASED for a message: it is no longer kept for any process instance.
pub fn stop_keeping(state: &mut State, key: i64) {
    while let Some((_, slot)) =
        state.retentions_by_message.first_from((key, 0)).filter(|it| *it <= (key, instance_slot(i64::MAX)))
    {
        remove(state, slot, key);
    }
    if state.messages.contains(&key) {
        set_kept_at(state, key, -1);
    }
}

/// Keeps the buffered messages that a subscription has not received, up to the first one that is kept already.
fn keep_buffered(state: &mut State, value: &MessageSubscriptionValue<'_>, now_ms: i64) {
    let (name, process) =
        (texts_hash(&[value.message_name, value.correlation_key]), text_hash_wide(value.bpmn_process_id));
    let keys = state
        .messages_by_name
        .range_from((name, value.message_key))
        .take_while(|(other, _)| *other == name)
        .map(|(_, key)| key);
    let keys =
        keys.take_while(|key| !state.retained_messages.contains(&(instance_slot(value.root_key), *key)));
    let keys: Vec<i64> =
        keys.filter(|key| state.is_waiting(*key) && !state.correlated.contains(&(*key, process))).collect();
    keys.into_iter().for_each(|key| keep(state, key, value.root_key, now_ms));
}

/// A subscription was removed. If it was the last one of its process, the messages that are retained for that process
/// are removed.
pub fn subscription_removed(state: &mut State, value: &MessageSubscriptionValue<'_>, now_ms: i64) {
    if value.keeps_messages {
        keep_buffered(state, value, now_ms);
    }
    for business_id in value.accepted_business_ids() {
        let slot = slot_of(value, business_id);
        let first = |state: &State| {
            state.retained_messages.first_from((slot, i64::MIN)).filter(|(other, _)| *other == slot)
        };
        if first(state).is_none() || has_subscription(state, value, value.bpmn_process_id, business_id) {
            continue;
        }
        while let Some((_, key)) = first(state) {
            if value.keeps_messages {
                keep(state, key, value.root_key, now_ms);
            }
            remove(state, slot, key);
        }
    }
}

/// A subscription was migrated to another process than `before`. The messages retained for the old process are retained
/// for the new one, unless the old one has other subscriptions.
pub fn subscription_migrated(state: &mut State, value: &MessageSubscriptionValue<'_>, before: &str) {
    for business_id in value.accepted_business_ids() {
        let old = retention_slot(value.message_name, value.correlation_key, before, business_id);
        let new = slot_of(value, business_id);
        if old == new || has_subscription(state, value, before, business_id) {
            continue;
        }
        while let Some((_, key)) =
            state.retained_messages.first_from((old, i64::MIN)).filter(|(slot, _)| *slot == old)
        {
            retain(state, new, key);
            remove(state, old, key);
        }
    }
}

fn slot_of(value: &MessageSubscriptionValue<'_>, business_id: &str) -> u128 {
    retention_slot(value.message_name, value.correlation_key, value.bpmn_process_id, business_id)
}

/// Whether a process has a subscription that accepts messages with this business id.
fn has_subscription(
    state: &State,
    value: &MessageSubscriptionValue<'_>,
    bpmn_process_id: &str,
    business_id: &str,
) -> bool {
    let rows = state.subscriptions_to(value.message_name, value.correlation_key);
    rows.map(|row| row.decoded())
        .any(|other| other.bpmn_process_id == bpmn_process_id && other.accepts(business_id))
}

fn remove(state: &mut State, slot: u128, key: i64) {
    if !state.retained_messages.remove(&mut state.undo, (slot, key)) {
        return;
    }
    state.retentions_by_message.remove(&mut state.undo, (key, slot));
    if state.retentions_by_message.first_from((key, 0)).is_none_or(|(other, _)| other != key) {
        let is_buffered = state.kept_messages.contains(&key) && state.is_waiting(key);
        if is_buffered { set_kept_at(state, key, -1) } else { remove_message(state, key) }
    }
}
