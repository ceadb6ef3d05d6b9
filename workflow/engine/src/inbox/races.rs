//! Lets the earlier event win when a token arrives at several events that have already occurred.
//!
//! Buffered messages come from different partitions, in any order. If an event may have an earlier rival, its
//! instance catches up like a resumed one ([`super::release`]). Rivals are the events of the same element instance, of the
//! scopes around it, and of the elements inside it, across call activities.
//!
//! A message that another partition has acknowledged may still be on its way. So an event first asks the partitions of
//! its rivals, by opening their subscriptions again with the current time.

use tidemill_model::ElementIndex;
use tidemill_record::value::{ProcessMessageSubscriptionValue, Value};

use super::{BEFORE_EVENTS, Entry, Item, release, signals};
use crate::applier::Pending;
use crate::behavior::messages::{self, Subscriber};
use crate::behavior::{events, partitions, subscriptions};
use crate::context::Context;
use crate::limits::{AUTOMATIC_TIMER_MS_MIN, LOOPING_REPETITIONS, RELATED_ELEMENTS_MAX, RIVAL_ELEMENTS_MAX};
use crate::state::{ProcessMessageSubscriptionRow, Search, State, SubscriptionState};

/// A message, a signal or a timer that is about to trigger its event.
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
    /// The partition of a message. It sends the first message of each subscription in order.
    pub source: Option<i32>,
    /// Its kind.
    pub kind: Kind,
}

/// The kind of an [`Event`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A timer that has become due.
    Timer,
    /// A signal that has reached a subscription.
    Signal,
    /// A message that has arrived. Its key orders the messages of one millisecond.
    Message { key: i64, is_local: bool, interrupts: bool },
    /// An event that is next in the order of a catch-up.
    Deferred,
}

impl Event {
    /// The event of an entry, if it is one and still has a receiver.
    pub fn of_entry(context: &Context<'_, '_, '_>, entry: &Entry<'_>) -> Option<Self> {
        let (state, Entry { key, instance: process_instance_key, occurred_at, .. }) =
            (&*context.state, *entry);
        let (owner, source) = match entry.item {
            Item::Timer => (state.timer(key)?.element_instance_key, None),
            Item::Signal(signal) => {
                let receiver = *signals::receivers(context, process_instance_key, signal.value, 1).first()?;
                (state.signal_subscription(receiver)?.catch_event_instance_key, None)
            }
            Item::Message { command, .. } => {
                let message = ProcessMessageSubscriptionValue::take(command).ok()?;
                (message.element_instance_key, Some(message.subscription_partition_id))
            }
            _ => return None,
        };
        Some(Self { process_instance_key, owner, key, occurred_at, source, kind: Kind::Deferred })
    }

    /// Whether the last answer for a subscription leaves open that it has an earlier message.
    fn may_follow_message_of(self, subscription: &ProcessMessageSubscriptionValue<'_>) -> bool {
        (self.source != Some(subscription.subscription_partition_id) || !subscription.interrupting)
            && subscriptions::asked_at(subscription) < self.occurred_at
    }

    fn search(self, context: &Context<'_, '_, '_>, count_max: usize) -> Search {
        Search { top: self.owner, small_count: context.config.work.related_elements, count_max }
    }
}

/// Makes the instance catch up if another event may have occurred before this one, and defers a limited number of such rivals.
/// The event then has to be deferred too, and asks again when it is next.
pub fn defer_rivals(context: &mut Context<'_, '_, '_>, event: Event) -> bool {
    let (mut unanswered, timers) = (unanswered_subscriptions(context, event), earlier_timers(context, event));
    unanswered.extend(open_subscriptions(context, event));
    let has_rivals = !unanswered.is_empty()
        || !timers.is_empty()
        || has_local_rival(context, event)
        || may_have_successor(context, event);
    if !has_rivals || !takes_part(context.state, event.process_instance_key) {
        return false;
    }
    // An entry can be later than the mark of the catch-up during which it was added.
    if event.kind != Kind::Deferred || !context.state.is_catching_up(event.process_instance_key) {
        release::catch_up(context, event.process_instance_key);
    }
    for row_key in unanswered {
        let row: ProcessMessageSubscriptionRow<'_> =
            context.state.process_subscriptions.row(&row_key).expect("it was just found");
        let (key, bytes) = (row.key, row.value.to_vec());
        let value = ProcessMessageSubscriptionValue::take(&bytes).expect("rows contain valid values");
        if event.may_follow_message_of(&value) {
            subscriptions::ask(context, key, &value, event.occurred_at);
        } else {
            subscriptions::creating(context, key, &value);
        }
    }
    defer_timers(context, &timers);
    true
}

/// Defers some of the timers of a call hierarchy that are due before a time. Returns false if there are none.
pub fn defer_overdue_timers(context: &mut Context<'_, '_, '_>, root: i64, occurred_at: i64) -> bool {
    let event = Event {
        process_instance_key: root,
        owner: root,
        key: root,
        occurred_at,
        source: None,
        kind: Kind::Deferred,
    };
    let timers = earlier_timers(context, event);
    defer_timers(context, &timers);
    !timers.is_empty()
}

fn defer_timers(context: &mut Context<'_, '_, '_>, timers: &[(i64, i64)]) {
    for &(_, key) in timers {
        let timer = context.state.timer(key).expect("it was just found");
        let (instance, occurred_at) = (timer.process_instance_key, timer.due_date - timer.delay);
        super::add_timer(context, instance, key);
        // A loop can create timers in the past forever.
        let end_key = context.keys.upper_bound();
        super::update_mark(context, instance, |mark| {
            if key >= mark.round_key {
                mark.stalled_round_count += i32::from(occurred_at <= mark.past_timer_at);
                (mark.round_key, mark.past_timer_at) = (end_key, mark.past_timer_at.max(occurred_at));
            }
        });
    }
}

/// Whether a process instance can catch up with the rest of its call hierarchy.
fn takes_part(state: &State, key: i64) -> bool {
    !state.is_suspended(key) && !state.banned.contains(&key) && super::root_for(state, key).is_some()
}

fn subscription_keys(state: &State, owner: i64) -> impl Iterator<Item = (i64, u128)> {
    state.process_subscriptions.keys().range_from((owner, 0)).take_while(move |key| key.0 == owner)
}

/// The key and the value of a subscription in this state, if it can take a message from another partition, and has no entry.
fn remote_subscription<'c>(
    context: &'c Context<'_, '_, '_>,
    key: (i64, u128),
    wanted: SubscriptionState,
) -> Option<(i64, ProcessMessageSubscriptionValue<'c>)> {
    let row: ProcessMessageSubscriptionRow<'_> = context.state.process_subscriptions.row(&key)?;
    let value = (row.state == wanted as i32).then(|| row.decoded())?;
    let is_wanted = !partitions::is_local_subscription(context, value.subscription_partition_id)
        && context.state.deferral(value.process_instance_key, row.key).is_none()
        && takes_part(context.state, value.process_instance_key)
        && events::can_trigger(context, value.element_instance_key);
    is_wanted.then_some((row.key, value))
}

/// Some of the related open subscriptions whose partitions have not been asked since the event occurred.
fn open_subscriptions(context: &Context<'_, '_, '_>, event: Event) -> Vec<(i64, u128)> {
    let state = &*context.state;
    #[cfg(feature = "sabotage")]
    if context.config.skips_rivals {
        return Vec::new();
    }
    if state.process_subscriptions.is_empty() || context.config.partition_count == 1 && !state.has_grown() {
        return Vec::new();
    }
    let owners =
        state.ancestry(event.owner).chain(state.subtree(event.owner).skip(1).take(RIVAL_ELEMENTS_MAX));
    let is_outdated = |key: &(i64, u128)| {
        remote_subscription(context, *key, SubscriptionState::Created)
            .is_some_and(|(own, value)| own != event.key && event.may_follow_message_of(&value))
    };
    owners
        .flat_map(|owner| subscription_keys(state, owner))
        .filter(is_outdated)
        .take(RELATED_ELEMENTS_MAX)
        .collect()
}

/// The newest related subscriptions for which another partition may still send a buffered message. The older ones have usually
/// been answered by the time that these are.
fn unanswered_subscriptions(context: &Context<'_, '_, '_>, event: Event) -> Vec<(i64, u128)> {
    let state = &*context.state;
    if state.pending_subscriptions.is_empty() {
        return Vec::new();
    }
    let owner_if_unanswered = |key: (i64, u128)| {
        remote_subscription(context, key, SubscriptionState::Creating)
            .filter(|(own, _)| *own != event.key)
            .map(|_| key.0)
    };
    let pending = state
        .pending_subscriptions
        .range_from((i64::MIN, i64::MIN, 0, 0))
        .map(|(_, owner, name, _)| (owner, name));
    let of_element = |owner| subscription_keys(state, owner);
    let mut found =
        state.related(event.search(context, usize::MAX), pending, of_element, owner_if_unanswered);
    found.drain(..found.len().saturating_sub(RELATED_ELEMENTS_MAX));
    found
}

/// The first related timers that have not fired, although they precede the event.
fn earlier_timers(context: &Context<'_, '_, '_>, event: Event) -> Vec<(i64, i64)> {
    let (state, now_ms) = (&*context.state, context.now_ms());
    let due_max = now_ms.saturating_add(AUTOMATIC_TIMER_MS_MIN);
    if event.kind == Kind::Signal || state.due_timers.first().is_none_or(|(due_ms, _)| due_ms > due_max) {
        return Vec::new();
    }
    let end_ms = match event.kind {
        // Further buffered messages may follow, and a later timer has to wait for them.
        Kind::Message { is_local: false, interrupts: false, .. } => now_ms,
        _ => event.occurred_at.min(now_ms),
    };
    let mark = super::mark(state, event.process_instance_key);
    let end_key = mark
        .filter(|mark| mark.stalled_round_count >= LOOPING_REPETITIONS as i32)
        .map_or(i64::MAX, |mark| mark.round_key);
    let owner_if_earlier = |(due_ms, key): (i64, i64)| {
        let timer = (due_ms <= due_max && key < end_key && key != event.key).then(|| state.timer(key))??;
        (due_ms - timer.delay < end_ms && takes_part(context.state, timer.process_instance_key))
            .then_some(timer.element_instance_key)
    };
    let due = state.due_timers.range_from((i64::MIN, i64::MIN)).take_while(|(due_ms, _)| *due_ms <= due_max);
    let search = event.search(context, context.config.work.releases_per_command);
    state.related(search, due, |owner| state.scheduled_timers(owner), owner_if_earlier)
}

/// Whether further messages may have been buffered with this one. Another partition sends them one at a time, and later inputs
/// have to wait for the last.
fn may_have_successor(context: &Context<'_, '_, '_>, event: Event) -> bool {
    let state = &*context.state;
    matches!(event.kind, Kind::Message { is_local: false, interrupts: false, .. })
        && subscription_keys(state, event.owner)
            .filter_map(|key| state.process_subscriptions.row::<ProcessMessageSubscriptionRow<'_>>(&key))
            .any(|row| row.key == event.key && event.occurred_at < row.decoded().reached_at)
}

/// Whether the completion of an element has to wait until another partition has sent its buffered messages.
pub fn awaits_other_partition(state: &State, element: i64, instance: i64) -> bool {
    let is_unanswered = |key: (i64, u128)| {
        state.subscription_send_times.contains(&(key.0, key.1, Pending::Opening as u8))
            && state.process_subscriptions.row(&key).is_some_and(|row: ProcessMessageSubscriptionRow<'_>| {
                let instance = row.decoded().process_instance_key;
                state.deferral(instance, row.key).is_none()
                    && takes_part(state, instance)
                    && events::is_triggerable(state, key.0)
            })
    };
    takes_part(state, instance)
        && (super::is_blocked(state, state.outermost_instance(instance))
            || state.ancestry(element).flat_map(|owner| subscription_keys(state, owner)).any(is_unanswered))
}

/// A message from this partition arrives in a follow-up command, so it can overtake other steps and the events that they reach.
fn has_local_rival(context: &mut Context<'_, '_, '_>, event: Event) -> bool {
    let Kind::Message { key, is_local: true, .. } = event.kind else { return false };
    if context.queue.is_empty() && context.state.pending.is_empty() {
        return false;
    }
    let state = &*context.state;
    let keys = state.ancestry(event.owner).flat_map(|owner| subscription_keys(state, owner));
    let rows =
        keys.filter_map(|key| state.process_subscriptions.row::<ProcessMessageSubscriptionRow<'_>>(&key));
    let mut messages =
        rows.filter(|row| row.key != event.key).filter_map(|row| next_local_message(context, &row));
    if messages.any(|other| other < (event.occurred_at, key)) {
        return true;
    }
    // The owner has only just been activated, so its first elements stand for all.
    release::has_steps(context, event.process_instance_key)
        && context.state.subtree(event.owner).take(RELATED_ELEMENTS_MAX).any(|key| {
            let row = context.state.element(key).expect("a listed element exists");
            let element = (row.process_definition_key, ElementIndex(row.element_index as u32));
            context.definitions.may_reach_past_event(context.state, element, key == event.owner)
        })
}

/// The publication time and the key of the message that a subscription is about to receive from this partition.
fn next_local_message(
    context: &Context<'_, '_, '_>,
    row: &ProcessMessageSubscriptionRow<'_>,
) -> Option<(i64, i64)> {
    let subscription = row.decoded();
    if row.state == SubscriptionState::Deleting as i32
        || !partitions::is_local_subscription(context, subscription.subscription_partition_id)
        || !takes_part(context.state, subscription.process_instance_key)
    {
        return None;
    }
    let other_side =
        context.state.message_subscription(subscription.element_instance_key, subscription.message_name);
    let sent = other_side
        .filter(|it| it.correlating)
        .map(|it| it.decoded())
        .filter(|it| it.message_key != subscription.message_key);
    if let Some(sent) = sent.filter(|it| it.published_at >= 0) {
        // An expired message is no longer stored.
        return Some((sent.published_at, sent.message_key));
    }
    let key = sent.map(|it| it.message_key).or_else(|| {
        messages::next_for_subscription(
            context,
            &subscriptions::create_command(&subscription),
            Subscriber::New,
        )
    })?;
    Some((messages::published_at(&context.state.message(key)?), key))
}

/// Whether a suspended instance that is called inside the event's element has an earlier deferral.
pub fn has_suspended_rival(context: &Context<'_, '_, '_>, event: Event) -> bool {
    let state = &*context.state;
    // Called instances have higher keys than their callers.
    let if_earlier = |key: i64| {
        let (instance, occurred_at, ..) =
            state.deferral_order.first_from((key, BEFORE_EVENTS + 1, i64::MIN, 0))?;
        let is_earlier = key > event.owner && instance == key && occurred_at < event.occurred_at;
        (is_earlier && state.is_suspended(key) && super::root_for(context.state, key).is_some())
            .then_some(key)
    };
    !state
        .related(
            event.search(context, 1),
            state.suspended.range_from(event.owner + 1),
            std::iter::once,
            if_earlier,
        )
        .is_empty()
}
