//! Resumed process instances. An instance *catches up*: it processes the messages, timers and conditions of its
//! suspension one at a time, in the order in which they occurred, so that it takes the path that it would have taken.
//!
//! - The messages are buffered on other partitions. Each subscription that the instance opens is therefore deferred as
//!   *unanswered* until that partition has sent its oldest message, or has confirmed that there is none. Unanswered
//!   subscriptions come first in the order, and block all later deferrals.
//! - A message that arrives is deferred with the time of its publication. Its partition keeps it for this subscription.
//! - Before the next event is released, the instance runs until it waits, because it may open further subscriptions.
//! - A mark with the time of the resumption ends all this. It is the deferral that has the key of the process instance.

use tidemill_base::level::Level;
use tidemill_record::value::{DeferralValue, ProcessMessageSubscriptionValue, TimerValue, Value};
use tidemill_record::{
    DeferralIntent, Intent, ProcessInstanceIntent, ProcessMessageSubscriptionIntent, RecordHeader, ValueType,
};

use super::suspension::{self, UNANSWERED};
use super::{events, push, subscriptions, timers};
use crate::backlog::{Role, queue_of, root_of};
use crate::context::{Context, FollowUp};
use crate::instance::{Instance, with_instance};
use crate::limits::LEFTOVERS_SEARCHED_MAX;
use crate::state::{ElementState, JobState, State};

/// The attempt of a RELEASE command that continues one that was divided.
pub const CONTINUED: i32 = -1;

/// Writes PROCESS_INSTANCE RESUMED and requests the release of the deferrals.
pub fn resume(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    context.element_event(instance, ProcessInstanceIntent::Resumed, 1);
    if context.state.first_deferral(instance.key).is_some() {
        catch_up(context, instance.key);
    }
}

/// Makes a process instance process the events up to now in their order.
pub fn catch_up(context: &mut Context<'_, '_, '_>, key: i64) {
    if context.level >= Level::RELEASE_0_4 {
        let mark = DeferralValue {
            process_instance_key: key,
            value_type: ValueType::Deferral,
            target_key: key,
            occurred_at: context.now_ms(),
            rank: i64::MAX,
            ..DeferralValue::default()
        };
        suspension::defer(context, key, &mark);
    }
    request_release(context, key, 0);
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
    let next = context.state.next_deferral(process_instance_key);
    if next.is_some_and(|(_, next)| next.rank != UNANSWERED)
        && !context.state.is_suspended(process_instance_key)
    {
        request_release(context, process_instance_key, 0);
    }
}

fn released(context: &mut Context<'_, '_, '_>, process_instance_key: i64, key: i64) {
    let value = context.state.deferral(process_instance_key, key).expect("the caller has found it");
    let value = DeferralValue { payload: &[], ..value };
    let written = context.log.event(key, ValueType::Deferral, DeferralIntent::Released, &value);
    context.apply(written);
}

/// Releases the next deferrals of an instance that is not suspended. A further command continues with the rest, unless
/// they wait for a subscription.
pub fn release(context: &mut Context<'_, '_, '_>, instance_key: i64, attempt: i32) {
    let is_ending = is_terminating(context, instance_key);
    let mut previous_time = None;
    for count in 0.. {
        let Some((key, next)) = context.state.next_deferral(instance_key) else { return };
        let is_ordered = !is_ending && context.state.is_catching_up(instance_key);
        if is_ordered && next.rank == UNANSWERED {
            return;
        }
        let is_event = is_ordered && is_event(&next);
        // Only steps of the same moment are released together.
        if is_ordered
            && previous_time
                .replace(next.occurred_at)
                .is_some_and(|time| is_event || time != next.occurred_at)
        {
            break;
        }
        let work = &context.config.work;
        if count == work.releases_per_command
            || context.log.overflowed()
            || (count > 0 && context.log.end() >= work.batch_bytes)
        {
            return request_release(
                context,
                instance_key,
                if context.level >= Level::RELEASE_0_4 { CONTINUED } else { 0 },
            );
        }
        if is_ordered && count == 0 && attempt != CONTINUED {
            // The event may be the deadline of an endless loop.
            let is_looping = context
                .backlog
                .queue(root_of(context.state, instance_key))
                .is_some_and(|queue| queue.is_open());
            match other_command(context, instance_key) {
                Some(OtherCommand::Release) => return,
                Some(OtherCommand::Step) if !is_looping => {
                    return request_release(context, instance_key, attempt.saturating_add(1));
                }
                _ => {}
            }
        }
        if is_event && key != instance_key && waits_for_relative(context, instance_key) {
            return;
        }
        if is_event {
            wake_callers(context, instance_key);
        }
        let bytes = context
            .buffers
            .copy(context.state.deferrals.get(&(instance_key, key)).expect("it was just found"));
        released(context, instance_key, key);
        continue_work(context, &DeferralValue::take(&bytes).expect("rows contain valid values"), is_ending);
        context.buffers.give(bytes);
        if is_event && key != instance_key {
            break;
        }
    }
    request_release(context, instance_key, 0);
}

/// Whether a caller or a called instance has to process an earlier event before the next one of this instance.
fn waits_for_relative(context: &mut Context<'_, '_, '_>, instance_key: i64) -> bool {
    let state = &*context.state;
    if waits_for_called(state, instance_key) {
        return true;
    }
    let (_, next) = state.next_deferral(instance_key).expect("the caller has found it");
    let earlier = state.callers(instance_key).find(|caller| {
        state.is_catching_up(*caller)
            && state
                .next_deferral(*caller)
                .is_some_and(|(_, it)| it.rank != UNANSWERED && it.occurred_at < next.occurred_at)
            && !waits_for_called(state, *caller)
    });
    if let Some(caller) = earlier {
        request_release(context, caller, 0);
        request_release(context, instance_key, 0);
    }
    earlier.is_some()
}

/// Whether the next event of an instance belongs to an element that contains a called instance with an earlier deferral. That one
/// calls [`wake_callers`] when it advances, which a suspended one does after its resumption.
fn waits_for_called(state: &State, instance_key: i64) -> bool {
    let Some((key, next)) = state.next_deferral(instance_key) else { return false };
    let owner = match next.value_type {
        ValueType::Timer => state.timer(key).map(|timer| timer.element_instance_key),
        ValueType::SignalSubscription => {
            state.signal_subscription(next.target_key).map(|it| it.catch_event_instance_key)
        }
        ValueType::ProcessMessageSubscription if is_event(&next) => {
            ProcessMessageSubscriptionValue::take(next.payload).ok().map(|it| it.element_instance_key)
        }
        _ => None,
    };
    let is_earlier = |called: i64| {
        let first = if state.is_suspended(called) {
            suspension::BEFORE_EVENTS + 1
        } else {
            suspension::BEFORE_EVENTS
        };
        let found = state.deferral_order.first_from((called, first, i64::MIN, 0));
        found.is_some_and(|(instance, occurred_at, ..)| instance == called && occurred_at < next.occurred_at)
            && (state.is_suspended(called) || state.is_catching_up(called))
    };
    // Called instances have higher keys than their callers.
    let owner = owner.filter(|owner| state.deferrals.keys().first_from(&(owner + 1, 0)).is_some());
    owner.is_some_and(|owner| state.subtree(owner).skip(1).any(is_earlier))
}

/// Lets the callers of an instance check whether they still have to wait for it.
pub fn wake_callers(context: &mut Context<'_, '_, '_>, instance_key: i64) {
    let callers = context.state.callers(instance_key).filter(|caller| context.state.is_catching_up(*caller));
    for caller in callers.collect::<Vec<i64>>() {
        request_release(context, caller, 0);
    }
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
        ValueType::Timer
        | ValueType::SignalSubscription
        | ValueType::ConditionalSubscription
        | ValueType::Deferral => true,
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

fn other_command(context: &Context<'_, '_, '_>, instance_key: i64) -> Option<OtherCommand> {
    let state = &*context.state;
    let root = root_of(state, instance_key);
    let queued = context.queue.iter().filter_map(|follow_up| context.log.view(follow_up.written));
    let queued = queued.filter(|record| queue_of(state, record) == root);
    let left_over = context.backlog.positions(root).filter_map(|position| state.pending_command(position));
    let classify = |header: RecordHeader| match header.value_type {
        ValueType::Deferral => (header.key == instance_key).then_some(OtherCommand::Release),
        _ => Some(OtherCommand::Step),
    };
    left_over.chain(queued).take(LEFTOVERS_SEARCHED_MAX).find_map(|record| classify(record.header))
}

fn is_terminating(context: &Context<'_, '_, '_>, key: i64) -> bool {
    context.state.element(key).is_none_or(|row| row.element_state() == ElementState::Terminating)
}

/// Continues what was deferred. A process instance that is terminating continues only what its termination may wait for.
fn continue_work(context: &mut Context<'_, '_, '_>, value: &DeferralValue<'_>, is_ending: bool) {
    let (key, intent) = (value.target_key, Intent(value.intent as u8));
    let is_listener = value.value_type == ValueType::UserTask
        || (value.value_type == ValueType::ProcessInstance
            && intent == ProcessInstanceIntent::CompleteExecutionListener.into());
    match value.value_type {
        ValueType::Deferral => {}
        ValueType::Job => {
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
        ValueType::SignalSubscription => signal(context, key, value.payload),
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

fn signal(context: &mut Context<'_, '_, '_>, subscription_key: i64, variables: &[u8]) {
    let Some(subscription) = context.state.signal_subscription(subscription_key) else { return };
    let (owner, id) = (subscription.catch_event_instance_key, subscription.catch_event_id.to_owned());
    if events::can_trigger(context, owner) {
        with_instance(context, owner, |context, instance| {
            let event = instance
                .definition
                .process
                .find(&id)
                .expect("the process contains the event of the subscription");
            events::trigger(context, instance, event.index, variables);
        });
    }
}
