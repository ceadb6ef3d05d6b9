//! The inbox of a root process instance: the durable list of what its call hierarchy has yet to do, in the order of occurrence.
//!
//! An inbox has entries only while an instance is suspended or *catches up*. A suspension only marks the instance, so its cost
//! does not depend on the instance's size. Work enters the inbox when its turn comes: a command when it is processed, a job when
//! a worker would get it, a timer when it is due, and a message or a signal when it arrives. An instance catches up after its
//! resumption, and when an event may have an earlier rival ([`races`]). [`release`] then takes the entries one at a time.

mod entry;
pub mod lag;
pub mod races;
pub mod release;
pub mod signals;

pub use entry::{BEFORE_EVENTS, Entry, Item, Mark, Release};

use tidemill_record::value::{DeferralValue, ProcessMessageSubscriptionValue, Value};
use tidemill_record::{DeferralIntent, ValueType};

use crate::backlog::{Task, root_of};
use crate::context::Context;
use crate::state::State;

/// The entry of a process instance with this key.
#[inline]
pub fn entry(state: &State, instance: i64, key: i64) -> Option<Entry<'_>> {
    state.deferral(instance, key).map(|row| Entry::of(key, row))
}

/// The entries of a process instance from a key on, in the order of their keys.
pub fn entries(state: &State, instance: i64, first_key: i64) -> impl Iterator<Item = Entry<'_>> {
    let rows =
        state.deferrals.range_from((instance, first_key)).take_while(move |((of, _), _)| *of == instance);
    rows.map(|((_, key), row)| Entry::of(key, DeferralValue::take(row).expect("rows contain valid values")))
}

/// The first entry of the inbox with this key whose process instance is not suspended.
pub fn next(state: &State, inbox: i64) -> Option<Entry<'_>> {
    state.next_to_release(inbox).map(|(key, row)| Entry::of(key, row))
}

/// Whether the inbox with this key waits for another partition.
pub fn is_blocked(state: &State, inbox: i64) -> bool {
    next(state, inbox).is_some_and(|it| matches!(it.item, Item::Unanswered { .. }))
}

/// The progress of the call hierarchy that contains a process instance, if it catches up.
pub fn mark(state: &State, instance: i64) -> Option<Mark> {
    match Entry::of(State::SHARED_MARK, state.shared_mark(instance)?).item {
        Item::Mark(mark) => Some(mark),
        _ => unreachable!("only a mark has this key"),
    }
}

/// The key of the message that waits for a subscription.
pub fn message_for(state: &State, instance: i64, subscription_key: i64) -> Option<i64> {
    match entry(state, instance, subscription_key)?.item {
        Item::Message { message_key, .. } => Some(message_key),
        _ => None,
    }
}

/// Whether a command repeats a message that is in an inbox. Its partition sends it again until the instance takes it.
pub fn is_repeated_message(state: &State, body: &[u8]) -> bool {
    let Ok(command) = ProcessMessageSubscriptionValue::take(body) else { return false };
    let subscription = state.process_subscription(command.element_instance_key, command.message_name);
    subscription.and_then(|row| message_for(state, command.process_instance_key, row.key))
        == Some(command.message_key)
}

/// The root process instance whose inbox a new entry of this instance joins. An instance with entries from before release 0.5
/// has an inbox of its own until they are released.
pub fn root_for(state: &State, instance: i64) -> Option<i64> {
    match state.next_deferral(instance) {
        Some((key, row)) => Entry::of(key, row).root,
        None => Some(state.outermost_instance(instance)),
    }
}

/// Lets the completions in a call hierarchy check again whether they [wait](races::awaits_other_partition).
#[inline]
pub fn wake_completions(context: &mut Context<'_, '_, '_>, instance: i64) {
    if context.backlog.held.has_lanes() {
        context.backlog.turns.wake(Task::Queue(root_of(context.state, instance)));
    }
}

/// Adds an entry, or replaces the one with its key. A job, a timer or a subscription thus has at most one.
pub fn add(context: &mut Context<'_, '_, '_>, instance: i64, key: i64, occurred_at: i64, item: Item<'_>) {
    let entry = Entry {
        key,
        instance,
        occurred_at: occurred_at.max(BEFORE_EVENTS),
        root: root_for(context.state, instance),
        was_suspended: context.state.is_suspended(instance),
        item,
    };
    context.event(key, ValueType::Deferral, DeferralIntent::Deferred, &entry.row());
}

/// Adds a job. Jobs are released last, so that no worker gets one that an earlier event cancels.
pub fn add_job(context: &mut Context<'_, '_, '_>, instance: i64, key: i64) {
    add(context, instance, key, i64::MAX, Item::Job);
}

/// Adds a timer that exists.
pub fn add_timer(context: &mut Context<'_, '_, '_>, instance: i64, key: i64) {
    let timer = context.state.timer(key).expect("the caller has found it");
    add(context, instance, key, timer.due_date - timer.delay, Item::Timer);
}

/// Adds the current command, which correlates a message to a subscription. Returns false for a duplicate.
pub fn add_message(
    context: &mut Context<'_, '_, '_>,
    event: races::Event,
    message_key: i64,
    command: &[u8],
) -> bool {
    let races::Event { process_instance_key: instance, key, occurred_at, .. } = event;
    let was_unanswered = match entry(context.state, instance, key).map(|it| it.item) {
        // The command was sent again.
        Some(Item::Message { message_key: known, .. }) if known == message_key => return false,
        previous => matches!(previous, Some(Item::Unanswered { .. })),
    };
    add(context, instance, key, occurred_at, Item::Message { message_key, command });
    if was_unanswered {
        release::continue_if_unblocked(context, instance);
    }
    true
}

/// Removes an entry that exists.
fn remove(context: &mut Context<'_, '_, '_>, instance: i64, key: i64) {
    let row = context.state.deferral(instance, key).expect("the caller has found it");
    let key = if key == State::SHARED_MARK { instance } else { key };
    let written = context.log.event(
        key,
        ValueType::Deferral,
        DeferralIntent::Released,
        &DeferralValue { payload: &[], ..row },
    );
    context.apply(written);
}

/// Changes the mark of the call hierarchy that contains a process instance, if there is one.
fn update_mark(context: &mut Context<'_, '_, '_>, instance: i64, change: impl FnOnce(&mut Mark)) {
    let Some(row) = context.state.shared_mark(instance) else { return };
    let mut entry = Entry::of(State::SHARED_MARK, row);
    let before = entry.item;
    if let Item::Mark(mark) = &mut entry.item {
        change(mark);
    }
    if entry.item != before {
        let written =
            context.log.event(entry.instance, ValueType::Deferral, DeferralIntent::Deferred, &entry.row());
        context.apply(written);
    }
}
