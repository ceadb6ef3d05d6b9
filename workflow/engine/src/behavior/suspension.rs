//! Suspended process instances.
//!
//! A suspension only marks the instance, so its cost does not depend on the instance's size. Work is *deferred* when its
//! turn comes: a command when it is processed, a job when a worker would get it, a timer when it is due, and a message or
//! a signal when it arrives. [`super::resumption`] releases the deferrals in the order of their times.

use tidemill_record::value::{DeferralValue, ProcessMessageSubscriptionValue};
use tidemill_record::{DeferralIntent, ValueType};

use crate::context::Context;

/// The time of the deferrals that precede all events: those of subscriptions.
pub const BEFORE_EVENTS: i64 = 0;
/// The rank of a signal that has reached only some of its subscriptions.
pub const DIVIDED: i64 = -3;
/// The rank of a subscription that has to be opened again.
pub const CLOSED: i64 = -2;
/// The rank of a subscription that waits for a response from the partition of its messages.
pub const UNANSWERED: i64 = -1;

/// The root process instance whose order a new deferral of this instance joins. An instance with deferrals from before release
/// 0.5 keeps its own order until they are released.
pub fn shared_order(context: &Context<'_, '_, '_>, process_instance_key: i64) -> Option<i64> {
    let state = &*context.state;
    match state.next_deferral(process_instance_key) {
        Some((_, other)) => Some(other.root_key).filter(|root| *root >= 0),
        None => Some(state.outermost_instance(process_instance_key)),
    }
}

/// Writes DEFERRAL DEFERRED. A job, a timer or a subscription is deferred under its own key, and thus at most once.
pub fn defer(context: &mut Context<'_, '_, '_>, key: i64, value: &DeferralValue<'_>) {
    let occurred_at = value.occurred_at.max(BEFORE_EVENTS);
    let root_key = shared_order(context, value.process_instance_key).unwrap_or(-1);
    let was_suspended = context.state.is_suspended(value.process_instance_key);
    context.event(
        key,
        ValueType::Deferral,
        DeferralIntent::Deferred,
        &DeferralValue { occurred_at, root_key, was_suspended, ..*value },
    );
}

/// Defers a job or a timer. Jobs are released last, so that no worker gets one that an earlier event cancels.
pub fn defer_entity(
    context: &mut Context<'_, '_, '_>,
    process_instance_key: i64,
    value_type: ValueType,
    key: i64,
) {
    let timer = (value_type == ValueType::Timer).then(|| context.state.timer(key)).flatten();
    let occurred_at = timer.map_or(i64::MAX, |timer| timer.due_date - timer.delay);
    let value = DeferralValue {
        process_instance_key,
        value_type,
        target_key: key,
        occurred_at,
        ..Default::default()
    };
    defer(context, key, &value);
}

/// Defers a message subscription with the rank [`CLOSED`] or [`UNANSWERED`].
pub fn defer_subscription(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    subscription: &ProcessMessageSubscriptionValue<'_>,
    rank: i64,
) {
    let value = DeferralValue {
        process_instance_key: subscription.process_instance_key,
        value_type: ValueType::ProcessMessageSubscription,
        target_key: subscription.element_instance_key,
        payload: subscription.message_name.as_bytes(),
        occurred_at: BEFORE_EVENTS,
        rank,
        ..DeferralValue::default()
    };
    defer(context, key, &value);
}
