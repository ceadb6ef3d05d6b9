//! An instance that catches up takes the entries of its inbox one at a time, and so follows the path it would have taken.
//!
//! - Messages are buffered on other partitions. Each subscription that the instance opens is therefore an entry, until that
//!   partition has responded.
//! - A message that arrives has the time of its publication. Its partition keeps it for this subscription.
//! - Before the next event is released, the instance runs until it waits, because it may open further subscriptions.
//! - A mark with the time at which the catch-up began ends all this.

use tidemill_record::value::{DeferralValue, MessageSubscriptionValue, TimerValue, Value};
use tidemill_record::{
    DeferralIntent, MessageSubscriptionIntent, ProcessInstanceIntent, ProcessMessageSubscriptionIntent,
    ValueType,
};

use super::{BEFORE_EVENTS, Entry, Item, Mark, Release, lag, races, signals};
use crate::backlog::{Role, queue_of, root_of};
use crate::behavior::{events, partitions, push, subscriptions, timers};
use crate::context::{Context, FollowUp};
use crate::instance::Instance;
use crate::limits::LEFTOVERS_SEARCHED_MAX;
use crate::state::{ElementState, JobState};

const NEXT: Release<'_> = Release::Next { attempt: 0 };

/// Writes PROCESS_INSTANCE RESUMED and requests the release of the entries.
pub fn resume(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    context.element_event(instance, ProcessInstanceIntent::Resumed, 1);
    lag::set_stopped(context, instance.key, false);
    if context.state.next_deferral(instance.key).is_some() {
        catch_up(context, instance.key);
    }
}

/// Makes the call hierarchy of a process instance process the events up to now in their order.
pub fn catch_up(context: &mut Context<'_, '_, '_>, instance: i64) {
    let root = super::root_for(context.state, instance);
    let (key, reached_at) =
        (root.unwrap_or(instance), root.and_then(|root| super::mark(context.state, root)?.reached_at));
    let mark = Entry {
        key,
        instance: key,
        occurred_at: context.now_ms().max(BEFORE_EVENTS),
        root,
        was_suspended: false,
        item: Item::Mark(Mark { reached_at, round_key: key, past_timer_at: -1, stalled_round_count: 0 }),
    };
    context.event(key, ValueType::Deferral, DeferralIntent::Deferred, &mark.row());
    request(context, key, NEXT);
}

/// The key of the inbox of a process instance.
fn inbox_of(context: &Context<'_, '_, '_>, instance: i64) -> i64 {
    super::root_for(context.state, instance).unwrap_or(instance)
}

/// A process instance is suspended or ends. The rest of its call hierarchy may have waited for it.
pub fn leave_order(context: &mut Context<'_, '_, '_>, instance: i64) {
    super::wake_completions(context, instance);
    let inbox = inbox_of(context, instance);
    let has_others = inbox != instance || context.state.is_suspended(inbox);
    if has_others && super::next(context.state, inbox).is_some() {
        request(context, inbox, NEXT);
    }
}

/// Writes a command RELEASE.
pub fn request(context: &mut Context<'_, '_, '_>, inbox: i64, release: Release<'_>) {
    context.command(inbox, ValueType::Deferral, DeferralIntent::Release, &release.value(inbox));
}

/// No message waits for a subscription, or it was closed.
pub fn subscription_settled(context: &mut Context<'_, '_, '_>, instance: i64, key: i64) {
    super::wake_completions(context, instance);
    if super::entry(context.state, instance, key).is_some_and(|it| matches!(it.item, Item::Unanswered { .. }))
    {
        super::remove(context, instance, key);
        continue_if_unblocked(context, instance);
    }
}

pub(super) fn continue_if_unblocked(context: &mut Context<'_, '_, '_>, instance: i64) {
    let inbox = inbox_of(context, instance);
    if super::next(context.state, inbox).is_some() && !super::is_blocked(context.state, inbox) {
        request(context, inbox, NEXT);
    }
}

/// Processes a command RELEASE.
pub fn run(context: &mut Context<'_, '_, '_>, inbox: i64, release: Release<'_>) {
    match release {
        Release::Next { attempt } => release_next(context, inbox, Some(attempt)),
        Release::Rest => release_next(context, inbox, None),
        Release::Subscription(key) if context.state.deferrals.contains(&(inbox, key)) => {
            _ = take(context, inbox, key, false, false)
        }
        Release::Subscription(_) => {}
        Release::Acknowledgement { .. } if has_steps(context, inbox) => request(context, inbox, release),
        Release::Acknowledgement { partition, command } => {
            let command = MessageSubscriptionValue::take(command).expect("the engine has encoded it");
            partitions::send(
                context,
                partition,
                ValueType::MessageSubscription,
                MessageSubscriptionIntent::Correlate,
                &command,
            );
            if super::next(context.state, inbox).is_some() {
                request(context, inbox, NEXT);
            }
        }
    }
}

/// Releases the next entries. A further command continues with the rest, unless they wait for a subscription or for a suspended
/// instance. The rest of a divided command has no `attempt`, and waits for no steps.
fn release_next(context: &mut Context<'_, '_, '_>, inbox: i64, attempt: Option<i32>) {
    let mut previous_time = None;
    for count in 0.. {
        let Some(next @ Entry { key, instance, occurred_at, root, was_suspended, item }) =
            super::next(context.state, inbox)
        else {
            return;
        };
        let is_ending = is_terminating(context, instance) || context.state.banned.contains(&instance);
        let is_ordered = !is_ending && (root.is_some() || context.state.is_catching_up(instance));
        if is_ordered && matches!(item, Item::Unanswered { .. }) {
            return;
        }
        let is_event = is_ordered && item.is_event();
        // Only steps of the same moment are released together.
        if is_ordered && count > 0 && (is_event || previous_time != Some(occurred_at)) {
            break;
        }
        previous_time = Some(occurred_at);
        let work = &context.config.work;
        if count == work.releases_per_command
            || context.log.overflowed()
            || (count > 0 && context.log.end() >= work.batch_bytes)
        {
            return request(context, inbox, Release::Rest);
        }
        if let Some(attempt) = attempt.filter(|_| is_ordered && count == 0) {
            let other = other_commands(context, inbox).next();
            match other {
                Some(OtherCommand::Release) => return,
                Some(OtherCommand::Step) if !is_looping(context, inbox) => {
                    return request(context, inbox, Release::Next { attempt: attempt.saturating_add(1) });
                }
                _ => {}
            }
        }
        let event =
            races::Event::of_entry(context, &next).filter(|it| events::can_trigger(context, it.owner));
        let has_effect = !is_ending
            && (!is_event || event.is_some() || item.is_command(ValueType::ConditionalSubscription));
        let is_mark = matches!(item, Item::Mark(_));
        if is_event && matches!(item, Item::Mark(Mark { reached_at: Some(_), .. })) {
            // These timers may still end a called instance before the deadline of its suspended caller.
            if races::defer_overdue_timers(context, instance, occurred_at) {
                break;
            }
        } else if let Some(event) = event.filter(|_| is_event) {
            if was_suspended && root.is_some() && races::has_suspended_rival(context, event) {
                return;
            }
            if races::defer_rivals(context, event) {
                break;
            }
        }
        if !take(context, instance, key, has_effect, is_ending) {
            return request(context, inbox, Release::Rest);
        }
        if is_event && !is_mark {
            break;
        }
    }
    request(context, inbox, NEXT);
}

/// Removes an entry and does its work. Returns false if the next command has to do the rest.
fn take(
    context: &mut Context<'_, '_, '_>,
    instance: i64,
    key: i64,
    has_effect: bool,
    is_ending: bool,
) -> bool {
    let bytes =
        context.buffers.copy(context.state.deferrals.get(&(instance, key)).expect("the caller has found it"));
    let entry = Entry::of(key, DeferralValue::take(&bytes).expect("rows contain valid values"));
    super::remove(context, instance, key);
    if has_effect && entry.occurred_at > BEFORE_EVENTS {
        note_progress(context, &entry);
    }
    let is_complete = continue_work(context, &entry, is_ending);
    context.buffers.give(bytes);
    is_complete
}

/// Records the time of the suspension that has been reached. It determines which expired messages a new subscription gets, and
/// when a called instance returns to a suspended caller.
fn note_progress(context: &mut Context<'_, '_, '_>, entry: &Entry<'_>) {
    if entry.was_suspended && entry.item != Item::Job && !entry.item.is_command(ValueType::Job) {
        lag::begin(context, entry.instance, entry.occurred_at);
    }
    super::update_mark(context, entry.instance, |mark| {
        if entry.was_suspended || mark.reached_at.is_some() {
            mark.reached_at = mark.reached_at.max(Some(entry.occurred_at));
        }
    });
}

/// Whether the call hierarchy of a process instance has steps that an event has to wait for.
pub fn has_steps(context: &Context<'_, '_, '_>, process_instance_key: i64) -> bool {
    other_commands(context, process_instance_key).any(|other| matches!(other, OtherCommand::Step))
        && !is_looping(context, process_instance_key)
}

/// Events do not wait for a loop, because one of them may be its deadline.
fn is_looping(context: &Context<'_, '_, '_>, process_instance_key: i64) -> bool {
    context.backlog.queue(root_of(context.state, process_instance_key)).is_some_and(|queue| queue.is_open())
}

/// A command that is written but not processed.
enum OtherCommand {
    /// Another RELEASE for the same instance, which takes over.
    Release,
    /// Possibly a step of the instance or of one that it has called.
    Step,
}

fn other_commands(context: &Context<'_, '_, '_>, instance_key: i64) -> impl Iterator<Item = OtherCommand> {
    let state = &*context.state;
    let root = root_of(state, instance_key);
    let queued = context.queue.iter().filter_map(|follow_up| context.log.view(follow_up.written));
    let queued = queued.filter(move |record| queue_of(state, record) == root);
    let left_over = context.backlog.positions(root).filter_map(|position| state.pending_command(position));
    left_over.chain(queued).take(LEFTOVERS_SEARCHED_MAX).filter_map(move |record| {
        match record.header.value_type {
            ValueType::Deferral => (record.header.key == instance_key).then_some(OtherCommand::Release),
            _ => Some(OtherCommand::Step),
        }
    })
}

fn is_terminating(context: &Context<'_, '_, '_>, key: i64) -> bool {
    context.state.element(key).is_none_or(|row| row.element_state() == ElementState::Terminating)
}

/// A process instance that is terminating continues only what its termination may wait for. Returns false if the next command has
/// to do the rest.
fn continue_work(context: &mut Context<'_, '_, '_>, entry: &Entry<'_>, is_ending: bool) -> bool {
    let key = entry.key;
    let is_listener = entry.item.is_command(ValueType::UserTask)
        || matches!(entry.item, Item::Command { value_type: ValueType::ProcessInstance, intent, .. }
            if intent == ProcessInstanceIntent::CompleteExecutionListener.into());
    let mut follow_up = |key, value_type, intent, value| {
        let written = context.log.raw_command(key, value_type, intent, value);
        context.queue.push_back(FollowUp { written, target: None, role: Role::Step });
    };
    match entry.item {
        Item::Mark(_) | Item::KeptSignal { .. } => {}
        Item::Job => {
            let row = context.state.job(key).filter(|row| row.job_state() == JobState::Activatable);
            if row.is_some_and(|row| !is_ending || is_terminating(context, row.job.element_instance_key)) {
                push::publish_again(context, key);
            }
        }
        _ if is_ending && !is_listener => {}
        // The next sweep finds a timer that is not fired here.
        Item::Timer if entry.occurred_at < 0 => {
            context.state.timer(key).inspect(|timer| context.backlog.held.note_timer((timer.due_date, key)));
        }
        Item::Timer => fire(context, key),
        Item::Signal(signal) => return signals::release(context, entry, signal.id, signal.value),
        Item::RestOfSignal { id, value } => return signals::release(context, entry, id, value),
        Item::Unanswered { element, name } | Item::Closed { element, name } => {
            subscriptions::reopen(context, element, std::str::from_utf8(name).expect("copied from a text"));
        }
        // The key distinguishes this command from one that has just arrived.
        Item::Message { command, .. } => {
            follow_up(
                key,
                ValueType::ProcessMessageSubscription,
                ProcessMessageSubscriptionIntent::Correlate.into(),
                command,
            );
        }
        Item::Command { value_type, intent, key, value } => follow_up(key, value_type, intent, value),
    }
    true
}

fn fire(context: &mut Context<'_, '_, '_>, key: i64) {
    let Some(bytes) = context.state.timers.get(&key).map(<[u8]>::to_vec) else { return };
    let timer = TimerValue::take(&bytes).expect("rows contain valid values");
    if events::can_trigger(context, timer.element_instance_key) {
        timers::fire(context, key, &timer);
    } else {
        // Otherwise it would stay due, and be deferred again.
        timers::cancel(context, key);
    }
}
