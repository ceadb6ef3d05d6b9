//! Resumed process instances. An instance *catches up*: it processes the messages, signals, timers and conditions of its
//! suspension one at a time, in the order in which they occurred, so that it takes the path that it would have taken.
//!
//! - The messages are buffered on other partitions. Each subscription that the instance opens is therefore deferred as
//!   *unanswered* until that partition has sent its oldest message, or has confirmed that there is none. Unanswered
//!   subscriptions come first in the order, and block all later deferrals.
//! - A message that arrives is deferred with the time of its publication. Its partition keeps it for this subscription.
//! - Before the next event is released, the instance runs until it waits, because it may open further subscriptions.
//! - A mark with the time of the resumption ends all this.
//!
//! The instances of a call hierarchy that are not suspended catch up together, with one order and one mark.

use tidemill_record::value::{
    DeferralValue, MessageSubscriptionValue, ProcessMessageSubscriptionValue, TimerValue, Value,
};
use tidemill_record::{
    DeferralIntent, Intent, MessageSubscriptionIntent, ProcessInstanceIntent,
    ProcessMessageSubscriptionIntent, ValueType,
};

use super::suspension::{self, UNANSWERED};
use super::{deferred_signals, events, lag, partitions, push, races, subscriptions, timers};
use crate::backlog::{Role, queue_of, root_of};
use crate::context::{Context, FollowUp};
use crate::instance::Instance;
use crate::limits::LEFTOVERS_SEARCHED_MAX;
use crate::state::{ElementState, JobState, State};

/// The attempt of a RELEASE command that continues one that was divided.
pub const CONTINUED: i32 = -1;

/// Writes PROCESS_INSTANCE RESUMED and requests the release of the deferrals.
pub fn resume(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    context.element_event(instance, ProcessInstanceIntent::Resumed, 1);
    lag::set_stopped(context, instance.key, false);
    if context.state.next_deferral(instance.key).is_some() {
        catch_up(context, instance.key);
    }
}

/// Makes the call hierarchy of a process instance process the events up to now in their order.
pub fn catch_up(context: &mut Context<'_, '_, '_>, process_instance_key: i64) {
    let root = suspension::shared_order(context, process_instance_key);
    let key = root.unwrap_or(process_instance_key);
    let mark = DeferralValue {
        process_instance_key: key,
        value_type: ValueType::Deferral,
        target_key: key,
        occurred_at: context.now_ms().max(suspension::BEFORE_EVENTS),
        rank: i64::MAX,
        root_key: root.unwrap_or(-1),
        reached_at: root.and_then(|root| context.state.shared_mark(root)).map_or(-1, |mark| mark.reached_at),
        ..DeferralValue::default()
    };
    context.event(key, ValueType::Deferral, DeferralIntent::Deferred, &mark);
    request_release(context, key, 0);
}

/// Changes the mark of the call hierarchy that contains a process instance, if there is one.
pub fn update_mark(
    context: &mut Context<'_, '_, '_>,
    process_instance_key: i64,
    change: impl FnOnce(&mut DeferralValue<'_>),
) {
    let Some(before) = context.state.shared_mark(process_instance_key) else { return };
    let mut mark = before;
    change(&mut mark);
    if mark != before {
        let written = context.log.event(mark.root_key, ValueType::Deferral, DeferralIntent::Deferred, &mark);
        context.apply(written);
    }
}

/// The key of the RELEASE commands for a process instance.
fn order_key(context: &Context<'_, '_, '_>, process_instance_key: i64) -> i64 {
    suspension::shared_order(context, process_instance_key).unwrap_or(process_instance_key)
}

/// A process instance is suspended or ends. The rest of its call hierarchy may have waited for it.
pub fn leave_order(context: &mut Context<'_, '_, '_>, process_instance_key: i64) {
    let key = order_key(context, process_instance_key);
    let has_others = key != process_instance_key || context.state.is_suspended(key);
    if has_others && context.state.next_to_release(key).is_some() {
        request_release(context, key, 0);
    }
}

fn request_release(context: &mut Context<'_, '_, '_>, process_instance_key: i64, attempt: i32) {
    let value = DeferralValue { process_instance_key, attempt, ..Default::default() };
    context.command(process_instance_key, ValueType::Deferral, DeferralIntent::Release, &value);
}

/// Defers the current command, which correlates a message to the subscription `key` of an instance that is suspended or
/// catches up.
pub fn defer_message(
    context: &mut Context<'_, '_, '_>,
    process_instance_key: i64,
    key: i64,
    (occurred_at, message_key): (i64, i64),
    body: &[u8],
) {
    let previous = context.state.deferral(process_instance_key, key);
    if previous.is_some_and(|previous| previous.rank == message_key) {
        // The command was sent again.
        return;
    }
    let was_unanswered = previous.is_some_and(|previous| previous.rank == UNANSWERED);
    let value = DeferralValue {
        process_instance_key,
        value_type: ValueType::ProcessMessageSubscription,
        // The key distinguishes the released command from newly arrived ones.
        target_key: key,
        intent: ProcessMessageSubscriptionIntent::Correlate as i32,
        payload: body,
        occurred_at,
        rank: message_key,
        ..DeferralValue::default()
    };
    suspension::defer(context, key, &value);
    if was_unanswered {
        continue_if_unblocked(context, process_instance_key);
    }
}

/// No message waits for a subscription, or it was closed.
pub fn subscription_settled(context: &mut Context<'_, '_, '_>, process_instance_key: i64, key: i64) {
    if context.state.deferral(process_instance_key, key).is_some_and(|value| value.rank == UNANSWERED) {
        released(context, process_instance_key, key);
        continue_if_unblocked(context, process_instance_key);
    }
}

fn continue_if_unblocked(context: &mut Context<'_, '_, '_>, process_instance_key: i64) {
    let key = order_key(context, process_instance_key);
    if context.state.next_to_release(key).is_some_and(|(_, next)| next.rank != UNANSWERED) {
        request_release(context, key, 0);
    }
}

fn released(context: &mut Context<'_, '_, '_>, process_instance_key: i64, key: i64) {
    let value = context.state.deferral(process_instance_key, key).expect("the caller has found it");
    let value = DeferralValue { payload: &[], ..value };
    let key = if key == State::SHARED_MARK { process_instance_key } else { key };
    let written = context.log.event(key, ValueType::Deferral, DeferralIntent::Released, &value);
    context.apply(written);
}

/// Releases the next deferrals of an order. A further command continues with the rest, unless they wait for a subscription or
/// for a suspended instance.
pub fn release(context: &mut Context<'_, '_, '_>, order_key: i64, attempt: i32) {
    let mut previous_time = None;
    for count in 0.. {
        let Some((key, next)) = context.state.next_to_release(order_key) else { return };
        let (instance_key, is_mark) = (next.process_instance_key, next.value_type == ValueType::Deferral);
        let is_ending = is_terminating(context, instance_key) || context.state.banned.contains(&instance_key);
        let is_ordered = !is_ending && (next.root_key >= 0 || context.state.is_catching_up(instance_key));
        if is_ordered && next.rank == UNANSWERED {
            return;
        }
        let is_event = is_ordered && is_event(&next);
        // Only steps of the same moment are released together.
        if is_ordered && count > 0 && (is_event || previous_time != Some(next.occurred_at)) {
            break;
        }
        previous_time = Some(next.occurred_at);
        let work = &context.config.work;
        if count == work.releases_per_command
            || context.log.overflowed()
            || (count > 0 && context.log.end() >= work.batch_bytes)
        {
            return request_release(context, order_key, CONTINUED);
        }
        if is_ordered && count == 0 && attempt != CONTINUED {
            let other = other_commands(context, order_key).next();
            match other {
                Some(OtherCommand::Release) => return,
                Some(OtherCommand::Step) if !is_looping(context, order_key) => {
                    return request_release(context, order_key, attempt.saturating_add(1));
                }
                _ => {}
            }
        }
        let event = races::Event::of_deferral(context, key, &next)
            .filter(|it| events::can_trigger(context, it.owner));
        let has_effect = !is_ending
            && (!is_event || event.is_some() || next.value_type == ValueType::ConditionalSubscription);
        if is_event && next.reached_at >= 0 {
            // These timers may still end a called instance before the deadline of its suspended caller.
            if races::defer_overdue_timers(context, instance_key, next.occurred_at) {
                break;
            }
        } else if let Some(event) = event.filter(|_| is_event) {
            if next.was_suspended && next.root_key >= 0 && races::has_suspended_rival(context, event) {
                return;
            }
            if context.state.is_catching_up(instance_key) && races::defer_rivals(context, event) {
                break;
            }
        }
        let bytes = context
            .buffers
            .copy(context.state.deferrals.get(&(instance_key, key)).expect("it was just found"));
        let value = DeferralValue::take(&bytes).expect("rows contain valid values");
        released(context, instance_key, key);
        if has_effect {
            note_progress(context, &value);
        }
        let is_complete = continue_work(context, &value, is_ending);
        context.buffers.give(bytes);
        if !is_complete {
            return request_release(context, order_key, CONTINUED);
        }
        if is_event && !is_mark {
            break;
        }
    }
    request_release(context, order_key, 0);
}

/// Releases one deferral out of its turn.
pub fn release_one(context: &mut Context<'_, '_, '_>, process_instance_key: i64, key: i64) {
    let Some(bytes) = context.state.deferrals.get(&(process_instance_key, key)).map(<[u8]>::to_vec) else {
        return;
    };
    released(context, process_instance_key, key);
    continue_work(context, &DeferralValue::take(&bytes).expect("rows contain valid values"), false);
}

/// Records the time of the suspension that has been reached. It determines which expired messages a new subscription gets, and
/// when a called instance returns to a suspended caller.
fn note_progress(context: &mut Context<'_, '_, '_>, released: &DeferralValue<'_>) {
    if released.occurred_at > suspension::BEFORE_EVENTS {
        if released.was_suspended && released.value_type != ValueType::Job {
            lag::begin(context, released);
        }
        update_mark(context, released.process_instance_key, |mark| {
            if released.was_suspended || mark.reached_at >= 0 {
                mark.reached_at = mark.reached_at.max(released.occurred_at);
            }
        });
    }
}

/// The RELEASE command that acknowledges a message to a partition once a call hierarchy has reached its wait states. Until
/// then, the partition retains the later messages for the subscriptions that those steps open.
pub fn delayed_acknowledgement(root: i64, partition_id: i32, command: &[u8]) -> DeferralValue<'_> {
    DeferralValue {
        process_instance_key: root,
        value_type: ValueType::MessageSubscription,
        rank: partition_id.into(),
        payload: command,
        ..DeferralValue::default()
    }
}

/// Processes a [`delayed_acknowledgement`].
pub fn acknowledge_if_at_rest(context: &mut Context<'_, '_, '_>, value: &DeferralValue<'_>) {
    let root = value.process_instance_key;
    if has_steps(context, root) {
        return context.command(root, ValueType::Deferral, DeferralIntent::Release, value);
    }
    let command = MessageSubscriptionValue::take(value.payload).expect("the engine has encoded it");
    let intent = MessageSubscriptionIntent::Correlate;
    partitions::send(context, value.rank as i32, ValueType::MessageSubscription, intent, &command);
    if context.state.next_to_release(root).is_some() {
        request_release(context, root, 0);
    }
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

/// Whether a command repeats a message that is deferred. Its partition sends it again until the instance takes it.
pub fn is_repeated_message(state: &State, body: &[u8]) -> bool {
    let Ok(command) = ProcessMessageSubscriptionValue::take(body) else { return false };
    let subscription = state.process_subscription(command.element_instance_key, command.message_name);
    let deferral = subscription.and_then(|row| state.deferral(command.process_instance_key, row.key));
    command.message_key >= 0 && deferral.is_some_and(|deferral| deferral.rank == command.message_key)
}

/// Whether a deferral is released on its own: an event, or the mark of the resumption.
fn is_event(value: &DeferralValue<'_>) -> bool {
    match value.value_type {
        ValueType::Timer | ValueType::Signal | ValueType::ConditionalSubscription | ValueType::Deferral => {
            true
        }
        ValueType::ProcessMessageSubscription => value.intent >= 0,
        _ => false,
    }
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

/// Continues what was deferred. A process instance that is terminating continues only what its termination may wait for.
/// Returns false if the next command has to do the rest.
fn continue_work(context: &mut Context<'_, '_, '_>, value: &DeferralValue<'_>, is_ending: bool) -> bool {
    let (key, intent) = (value.target_key, Intent(value.intent as u8));
    let is_listener = value.value_type == ValueType::UserTask
        || (value.value_type == ValueType::ProcessInstance
            && intent == ProcessInstanceIntent::CompleteExecutionListener.into());
    match value.value_type {
        ValueType::Deferral => {}
        ValueType::Job if value.payload.is_empty() => {
            let row = context.state.job(key).filter(|row| row.job_state() == JobState::Activatable);
            if row.is_some_and(|row| !is_ending || is_terminating(context, row.job.element_instance_key)) {
                push::publish_again(context, key);
            }
        }
        _ if is_ending && !is_listener => {}
        // The next sweep finds a timer that is not fired here.
        ValueType::Timer if value.occurred_at < 0 => {
            context.state.timer(key).inspect(|timer| context.backlog.held.note_timer((timer.due_date, key)));
        }
        ValueType::Timer => fire(context, key),
        ValueType::Signal => return deferred_signals::release(context, value),
        ValueType::ProcessMessageSubscription if value.intent < 0 => {
            subscriptions::reopen(
                context,
                key,
                std::str::from_utf8(value.payload).expect("copied from a text"),
            );
        }
        value_type => {
            let written = context.log.raw_command(key, value_type, intent, value.payload);
            context.queue.push_back(FollowUp { written, target: None, role: Role::Step });
        }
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
