//! Lets the earlier event win when a token arrives at several events that have already occurred.
//!
//! Buffered messages come from different partitions, in any order. If a message or a timer may have an earlier rival, its
//! instance catches up like a resumed one ([`super::resumption`]). Rivals are the events of the same element instance, of the
//! scopes around it, and of the first elements inside it.

use tidemill_base::level::Level;
use tidemill_record::ValueType;
use tidemill_record::value::{ProcessMessageSubscriptionValue, Value};

use super::messages::{self, Subscriber};
use super::{partitions, resumption, subscriptions, suspension};
use crate::context::Context;
use crate::limits::RELATED_ELEMENTS_MAX;
use crate::state::{ProcessMessageSubscriptionRow, SubscriptionState};

/// A message or a timer that is about to trigger its event.
#[derive(Clone, Copy, Debug)]
pub struct Event {
    /// The process instance.
    pub process_instance_key: i64,
    /// The element instance that waits for it.
    pub owner: i64,
    /// The key of the subscription or the timer.
    pub key: i64,
    /// When it occurred, epoch ms.
    pub occurred_at: i64,
    /// The key of a message, which orders those of one millisecond. `None` for a timer.
    pub message_key: Option<i64>,
}

/// Makes the instance catch up if another event may have occurred before this one. The caller then has to defer it.
pub fn has_earlier_rival(context: &mut Context<'_, '_, '_>, event: Event) -> bool {
    let (state, now_ms) = (&*context.state, context.now_ms());
    if context.level < Level::RELEASE_0_5
        || event.message_key.is_none() && state.pending_subscriptions.is_empty()
    {
        return false;
    }
    let is_own = |key: &i64| {
        state.element(*key).is_some_and(|row| row.process_instance_key == event.process_instance_key)
    };
    let owners = || {
        let inside = state.subtree(event.owner).skip(1).take(RELATED_ELEMENTS_MAX).filter(is_own);
        state.ancestry(event.owner).take_while(is_own).chain(inside)
    };
    let rows = owners().flat_map(|owner| {
        state.process_subscriptions.range_from((owner, 0)).take_while(move |(key, _)| key.0 == owner)
    });
    let rows =
        rows.map(|(_, bytes)| ProcessMessageSubscriptionRow::take(bytes).expect("rows contain valid values"));
    let rivals = rows.filter(|row| row.key != event.key && may_have_earlier_message(context, row, event));
    let rivals: Vec<(i64, Vec<u8>)> = rivals.map(|row| (row.key, row.value.to_vec())).collect();
    let has_due_timers = state
        .due_timers
        .first()
        .is_some_and(|(due_ms, _)| due_ms <= now_ms + crate::limits::AUTOMATIC_TIMER_MS_MIN);
    // The sweeps fire timers in their order.
    let timers = (event.message_key.is_some() && has_due_timers).then(owners).into_iter().flatten();
    let timers = timers.flat_map(|owner| state.scheduled_timers(owner)).map(|(_, key)| key);
    let is_earlier = |key: &i64| {
        state.timer(*key).is_some_and(|it| it.due_date - it.delay < event.occurred_at.min(now_ms))
    };
    let timers: Vec<i64> = timers.filter(is_earlier).collect();
    if rivals.is_empty() && timers.is_empty() {
        return false;
    }
    resumption::catch_up(context, event.process_instance_key);
    for (key, bytes) in rivals {
        let subscription = ProcessMessageSubscriptionValue::take(&bytes).expect("rows contain valid values");
        // A local subscription responds in a follow-up command, which the release waits for.
        if !partitions::is_local_subscription(context, subscription.subscription_partition_id) {
            subscriptions::creating(context, key, &subscription);
        }
    }
    for key in timers {
        suspension::defer_entity(context, event.process_instance_key, ValueType::Timer, key);
    }
    true
}

fn may_have_earlier_message(
    context: &Context<'_, '_, '_>,
    row: &ProcessMessageSubscriptionRow<'_>,
    event: Event,
) -> bool {
    let subscription = row.decoded();
    if !partitions::is_local_subscription(context, subscription.subscription_partition_id) {
        return row.state == SubscriptionState::Creating as i32;
    }
    let other_side =
        context.state.message_subscription(subscription.element_instance_key, subscription.message_name);
    let sent = other_side
        .filter(|it| it.correlating)
        .map(|it| it.decoded().message_key)
        .filter(|key| *key != subscription.message_key);
    let next = sent.or_else(|| {
        messages::next_for_subscription(
            context,
            &subscriptions::create_command(&subscription),
            Subscriber::New,
        )
    });
    let published =
        next.and_then(|key| Some((messages::published_at(&context.state.message(key)?), Some(key))));
    row.state != SubscriptionState::Deleting as i32
        && published.is_some_and(|it| it < (event.occurred_at, event.message_key))
}
