//! Holds the inputs that `order.rs` blocks, and processes them later.

use tidemill_record::frame::RefusalFrame;
use tidemill_record::value::{ProcessMessageSubscriptionValue, Value};
use tidemill_record::{JobIntent, TimerIntent, UserTaskIntent, ValueType};

use super::Engine;
use super::order::Input;
use super::preemption::Abandons;
use crate::backlog::{DueTimer, Held, IN_TRANSIT, Origin, Place, Rank, Task, TimerOwner, root_of};
use crate::command::{Blocked, Command, Processed};
use crate::effects::Effects;
use crate::inbox::races;
use crate::limits::LATE_TIMER_MS;
use crate::log::Log;
use crate::state::{Search, texts_hash};

/// Why a held input has not run in its turn.
enum NotRun {
    Blocked(Task),
    Refused(RefusalFrame<'static>),
}

/// Inputs keep their order if they are for one instance, have one correlation key or signal name, or are distributed.
fn lane_of(input: Input<'_>, command: &Command<'_>, ticket: u64) -> i64 {
    let named = |name: &str| texts_hash(&[command.value_type.name(), name]) as i64 | i64::MIN;
    match input {
        Input::Instance(root) => root,
        _ if command.request_id < 0 => named(""),
        Input::Message(message) if !message.correlation_key.is_empty() => named(message.correlation_key),
        Input::Signal(name) => named(name),
        _ => -ticket.cast_signed(),
    }
}

impl Engine {
    /// The lane in which a new command has to wait. `now_ms` is the time of the entry.
    #[inline]
    pub(super) fn lane_if_blocked(
        &mut self,
        command: &Command<'_>,
        arrived_ms: i64,
        now_ms: i64,
    ) -> Option<i64> {
        let may_start = matches!(command.value_type, ValueType::Message | ValueType::MessageCorrelation)
            && !self.state.message_starts_by_name.is_empty();
        if self.is_at_rest()
            && !self.has_late_timers(now_ms)
            && !may_start
            && self.awaiting_root(command).is_none()
        {
            return None;
        }
        self.find_lane(command, arrived_ms, now_ms)
    }

    #[inline]
    fn has_late_timers(&self, now_ms: i64) -> bool {
        let timers = &self.state.due_timers;
        !timers.is_empty()
            && timers.first().is_some_and(|(due_ms, _)| due_ms <= now_ms - LATE_TIMER_MS)
            && !self.is_memory_exhausted()
    }

    fn find_lane(&mut self, command: &Command<'_>, arrived_ms: i64, now_ms: i64) -> Option<i64> {
        let input = self.input_of(command)?;
        let ticket = self.origin.ticket;
        let lane = lane_of(input, command, ticket);
        let is_blocked = self.hold_late_timers(input, command, now_ms).is_some()
            || self.backlog.held.first(lane).is_some()
            || self.awaiting_root(command).is_some()
            || self.blocker(input, Rank::of_input(ticket)).is_some()
            || matches!(input, Input::Message(message) if self.may_overtake_subscription(message, arrived_ms));
        is_blocked.then_some(lane)
    }

    /// While the sweeps are behind, an input must not overtake an earlier deadline of its element. Moves the late timers of that
    /// instance into its lane, and returns the lane.
    fn hold_late_timers(&mut self, input: Input<'_>, command: &Command<'_>, arrived_ms: i64) -> Option<Task> {
        if !self.has_late_timers(arrived_ms) {
            return None;
        }
        let (state, mut end_ms) = (&*self.state, arrived_ms - LATE_TIMER_MS);
        let targets = match (input, command.value_type) {
            (Input::Message(message), _) => self.receivers_of(message),
            (_, ValueType::Job) => vec![state.job_place(command.key)?.1.element_instance_key],
            (_, ValueType::UserTask) => vec![state.user_task(command.key)?.element_instance_key],
            (_, ValueType::ProcessMessageSubscription) => {
                let message = ProcessMessageSubscriptionValue::take(command.value).ok()?;
                end_ms = end_ms.min(message.published_at);
                vec![message.element_instance_key]
            }
            _ => return None,
        };
        let late = |owner| state.scheduled_timers(owner).filter(move |(due_ms, _)| *due_ms <= end_ms);
        let (target, deadline) = targets
            .into_iter()
            .find_map(|target| Some((target, state.ancestry(target).flat_map(late).max()?)))?;
        let root = root_of(state, state.element(target)?.process_instance_key);
        let first = self
            .backlog
            .held
            .last_timer(root)
            .map_or((i64::MIN, i64::MIN), |(due_ms, key)| (due_ms, key + 1));
        if first <= deadline {
            let search =
                Search { top: root, small_count: self.config.work.related_elements, count_max: usize::MAX };
            let all = state.due_timers.range_from(first).take_while(|(due_ms, _)| *due_ms <= end_ms);
            let owner =
                |timer: DueTimer| Some(state.timer(timer.1).filter(|_| timer >= first)?.element_instance_key);
            for timer in state.related(search, all, late, owner) {
                self.backlog.hold_timer(root, timer, self.origin.ticket, false);
            }
        }
        Some(Task::Lane(root))
    }

    /// The root process instance of a command that would end a job or a user task, if it has to wait for another partition.
    fn awaiting_root(&self, command: &Command<'_>) -> Option<i64> {
        if self.state.pending_subscriptions.is_empty() {
            return None;
        }
        let state = &*self.state;
        let target = match (command.value_type, command.intent) {
            (ValueType::Job, intent)
                if [JobIntent::Complete.into(), JobIntent::ThrowError.into()].contains(&intent) =>
            {
                state.job_place(command.key).map(|(_, place)| place.element_instance_key)
            }
            (ValueType::UserTask, intent) if intent == UserTaskIntent::Complete.into() => {
                state.user_task(command.key).map(|task| task.element_instance_key)
            }
            _ => None,
        }?;
        let instance = state.element(target)?.process_instance_key;
        races::awaits_other_partition(state, target, instance).then(|| root_of(state, instance))
    }

    /// Describes a root process instance if its due timer has to be held.
    pub(super) fn blocked_timer_owner(&mut self, root: i64, is_throttled: bool) -> Option<TimerOwner> {
        let is_blocked = is_throttled
            || self.backlog.held.first(root).is_some()
            || self.blocker(Input::Timer(root), Rank::of_input(u64::MAX)).is_some();
        is_blocked.then(|| TimerOwner { root, is_throttled, uses_signals: self.uses_signals(root) })
    }

    /// Processes the first input of a lane, unless it is still blocked.
    pub(super) fn run_held(&mut self, lane: i64, log: &mut Log<'_, '_>, effects: &mut Effects) -> Processed {
        let input = self.backlog.held.first(lane).expect("a scheduled lane has an input");
        let result = match input {
            // The response from the other partition must not wait behind it.
            Held::Command(id)
                if lane >= 0 && self.awaiting_root(&self.backlog.held.command(id).command()).is_some() =>
            {
                self.end_entry(log);
                self.backlog.move_command(id, Place::Lane(-id.cast_signed()));
                return Processed::Blocked(Blocked::Steps);
            }
            Held::Command(id) => self.run_held_command(id, log, effects),
            Held::Timer { timer, ticket, .. } => self
                .run_held_timer(lane, timer, ticket, log, effects)
                .map_or(Ok(()), |it| Err(NotRun::Blocked(it))),
        };
        let processed = self.end_entry(log);
        if let Err(NotRun::Blocked(blocker)) = result {
            self.backlog.turns.block(Task::Lane(lane), blocker);
            return Processed::Blocked(Blocked::Steps);
        }
        self.backlog.release(Place::Lane(lane), input);
        if let Err(NotRun::Refused(refusal)) = result { Processed::Refused(refusal) } else { processed }
    }

    fn run_held_command(
        &mut self,
        id: u64,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) -> Result<(), NotRun> {
        let held = self.backlog.held.command(id).clone();
        let command = held.command();
        self.origin.ticket = held.ticket;
        if let Some(input) = self.input_of(&command) {
            let mut blocker = self.blocker(input, Rank::of_input(held.ticket));
            match (input, blocker) {
                (Input::Message(message), None)
                    if self.may_overtake_subscription(message, held.arrival.at_ms) =>
                {
                    blocker = Some(Task::Queue(IN_TRANSIT));
                }
                (Input::Message(_), None) => {
                    blocker = self.hold_late_timers(
                        input,
                        &command,
                        self.state.shown_time().at(held.arrival.at_ms),
                    );
                }
                (Input::Instance(_), None) => blocker = self.awaiting_root(&command).map(Task::Queue),
                (Input::Signal(_), Some(Task::Queue(root)))
                    if self.backlog.queue(root).is_some_and(|it| it.is_expensive()) =>
                {
                    self.backlog.set_stalled(id, true);
                }
                (_, None) if held.is_stalled => {
                    self.backlog.set_stalled(id, false);
                    return self.run_held_command(id, log, effects);
                }
                _ => {}
            }
            if let Some(blocker) = blocker {
                return Err(NotRun::Blocked(blocker));
            }
        }
        // Job activations evaluate nothing, and are large by design.
        if command.request_id >= 0 && command.value_type != ValueType::JobBatch {
            self.preemption.abandons = Abandons::Batch;
        }
        self.run_input(&command, log, effects).map_err(NotRun::Refused)
    }

    fn run_held_timer(
        &mut self,
        root: i64,
        timer @ (due_ms, key): DueTimer,
        ticket: u64,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) -> Option<Task> {
        if !self.state.due_timers.contains(&timer) {
            return None;
        }
        if due_ms > log.timestamp {
            // The controlled clock was set back.
            self.backlog.held.note_timer(timer);
            return None;
        }
        let blocker = self.blocker(Input::Timer(root), Rank::of_input(ticket));
        if blocker.is_none() {
            self.origin = Origin { ticket, is_due: true, ..self.origin };
            let (position, value) = (log.next_position, self.state.timer(key).expect("a due timer exists"));
            let written = log.command(key, ValueType::Timer, TimerIntent::Trigger, &value);
            if !self.run_due_command(written, position, log, effects) {
                self.add_pending(position, log.bytes(written));
            }
            self.mark_dead_ends(log, effects);
        }
        blocker
    }

    /// The number of due timers that wait for their instances.
    pub fn held_timer_count(&self) -> usize {
        self.backlog.held.timer_count()
    }
}
