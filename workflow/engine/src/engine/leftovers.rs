//! Processes the commands that earlier batches have left.
//!
//! The follow-up commands of an instance run in the order in which they were written, wherever its batches end. An entry
//! therefore takes the leftover commands of a queue first, and their follow-ups only if none remains.

use tidemill_record::{RecordView, RejectionType, SliceOut, ValueType};

use super::Engine;
use super::batch::{Batch, CommandResult, FollowUps};
use super::preemption::Abandons;
use crate::backlog::{
    Classified, DueTimer, Held, Leftover, Origin, Pause, Role, SWEEP, Task, TimerOwner, UNINDEXED, Usage,
    root_of,
};
use crate::command::Processed;
use crate::effects::Effects;
use crate::limits::{AUTOMATIC_TIMER_MS_MIN, DEPTH_FIRST_REPETITIONS};
use crate::log::Log;
use crate::state::BytesRow;

/// The next leftover commands of an instance, or the next held input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pending {
    task: Task,
    /// Whether its instance has run for long without a wait state, or its command was preempted.
    pub is_throttled: bool,
}

impl Pending {
    /// Whether it is a held input.
    pub fn is_input(self) -> bool {
        matches!(self.task, Task::Lane(_))
    }
}

impl Engine {
    /// Throttles instances after fewer records or timers than usual.
    pub fn set_congested(&mut self, is_congested: bool) {
        self.backlog.is_congested = is_congested;
        self.sweeps.shares.is_congested = is_congested;
    }

    /// Whether there are leftover commands or held inputs.
    pub fn has_pending(&self) -> bool {
        !self.is_at_rest()
    }

    /// The number of leftover commands that others may have to wait for. A long queue takes turns with them, so its
    /// excess does not count.
    pub fn pending_count(&self) -> usize {
        self.state.pending.len().saturating_sub(self.backlog.excess_count())
    }

    /// The work that has the next turn, or, with `skips_throttled`, the next one that is not throttled.
    pub fn next_pending(&self, skips_throttled: bool) -> Option<Pending> {
        if self.is_at_rest() {
            return None;
        }
        if self.backlog.unindexed(&self.state).next().is_some() {
            return Some(Pending { task: Task::Queue(UNINDEXED), is_throttled: false });
        }
        self.backlog.turns.next(skips_throttled).map(|(task, is_throttled)| Pending { task, is_throttled })
    }

    /// Whether an input waits for this work, so that throttling would delay it.
    pub fn is_awaited(&self, pending: Pending) -> bool {
        matches!(pending.task, Task::Lane(lane) if self.backlog.held.has_command(lane))
            || self.backlog.turns.waiters(pending.task).next().is_some()
    }

    /// Processes the work from [`Self::next_pending`] in one entry.
    pub fn process_pending(
        &mut self,
        entry_index: u64,
        pending: Pending,
        mut now_ms: i64,
        out: &mut SliceOut<'_>,
        effects: &mut Effects,
    ) -> Processed {
        if let Task::Lane(lane) = pending.task
            && let Some(Held::Command(id)) = self.backlog.held.first(lane)
        {
            // A command from another partition has at least its sender's time. Point-in-time recovery relies on that.
            let arrival = &self.backlog.held.command(id).arrival;
            now_ms = now_ms.max(arrival.at_ms);
            self.definitions.deployment.clone_from(&arrival.parsed);
        }
        self.attempt(Some(pending.task), out, effects, |engine, out, effects| {
            let mut log = engine.begin_entry(entry_index, now_ms, out);
            match pending.task {
                Task::Queue(UNINDEXED) => engine.index_found_leftovers(&log),
                Task::Queue(root) => engine.run_queue(root, &mut log, effects),
                Task::Lane(lane) => engine.run_held(lane, &mut log, effects),
            }
        })
    }

    /// Indexes a limited number of the commands that a new leader has found in the table.
    fn index_found_leftovers(&mut self, log: &Log<'_, '_>) -> Processed {
        for position in self.backlog.unindexed(&self.state).take(self.config.work.indexed_per_turn) {
            let at_ms =
                self.state.pending_command(position).expect("an ordered key has a row").header.timestamp;
            let origin = Origin { at_ms, ..Origin::default() };
            self.backlog.push(Classified::at(&self.state, position), origin, Usage::default());
        }
        self.end_entry(log)
    }

    /// The commands that the current entry leaves, unless older ones are still to be indexed. A spilled row abandons the
    /// entry, so the index changes only after all of them are classified.
    pub(super) fn new_leftovers(&self) -> Vec<Classified> {
        let mut positions = self.backlog.unindexed(&self.state).peekable();
        if positions.peek().is_none_or(|position| *position < self.next_position()) {
            return Vec::new();
        }
        positions.map(|position| Classified::at(&self.state, position)).collect()
    }

    /// Adds them to the backlog. The work of the batch counts for the instance that it has stopped at.
    pub(super) fn index(&mut self, leftovers: Vec<Classified>, mut usage: Usage) {
        for leftover in leftovers {
            let mut own = Usage::default();
            if leftover.root >= 0 {
                own = std::mem::take(&mut usage);
                own.cost += self.config.assumed_commands;
            }
            self.backlog.push(leftover, self.origin, own);
        }
    }

    fn run_queue(&mut self, root: i64, log: &mut Log<'_, '_>, effects: &mut Effects) -> Processed {
        let queue = self.backlog.queue(root).expect("a scheduled queue exists");
        let (origin, first) = (queue.origin, *queue.commands().next().expect("no queue is empty"));
        let is_automatic = origin.is_due || root == SWEEP || queue.is_open();
        if let Some(pause) = self.check_memory((first.position, root), log, effects) {
            return self.pause(root, pause, log);
        }
        if let Some(blocker) = self.step_blocker(root) {
            self.backlog.turns.block(Task::Queue(root), blocker);
            return self.end_entry(log);
        }
        self.earliest_timer_ms =
            if is_automatic { log.timestamp.saturating_add(AUTOMATIC_TIMER_MS_MIN) } else { i64::MIN };
        self.origin = match root {
            SWEEP => Origin { is_due: true, ..self.origin },
            _ => Origin { hop_count: origin.hop_count.saturating_add(1), ..origin },
        };
        let bytes_before = self.table_bytes();
        let held_timer = if root == SWEEP { self.reject_blocked_timer(first, log, effects) } else { None };
        let count = if held_timer.is_some() { 1 } else { self.run_leftovers(root, log, effects) };
        if count == 0 {
            return self.pause(root, Pause::Incident, log);
        }
        self.mark_dead_ends(log, effects);
        let leftovers = self.new_leftovers();
        self.backlog.pop(root, count);
        self.index(leftovers, if root >= 0 { Usage::default() } else { self.usage });
        let processed = self.end_entry(log);
        let growth = self.table_bytes() - bytes_before;
        self.backlog.account(root, self.usage, growth, (log.entry(), log.record_count));
        if let Some((owner, timer)) = held_timer {
            self.backlog.hold_swept(timer, owner);
        }
        processed
    }

    fn pause(&mut self, root: i64, pause: Pause, log: &Log<'_, '_>) -> Processed {
        if log.record_count > 0 {
            self.backlog.reset_usage(root);
        }
        self.backlog.pause(root, pause);
        self.end_entry(log)
    }

    /// Rejects a command of a sweep if an earlier one has left steps for its instance. Returns the instance and the timer.
    fn reject_blocked_timer(
        &mut self,
        command: Leftover,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) -> Option<(TimerOwner, DueTimer)> {
        let header = self.state.pending_command(command.position)?.header;
        let timer = (header.value_type == ValueType::Timer).then(|| self.state.timer(header.key))??;
        let (owner, due_ms) = (self.state.element(timer.element_instance_key)?, timer.due_date);
        let root = root_of(&self.state, owner.process_instance_key);
        let owner = self.blocked_timer_owner(root, false)?;
        self.take_leftover(command.position, log);
        let reason = "Expected to trigger the timer, but its process instance has earlier steps. The timer fires after them";
        self.reject_current(log, effects, -1, (RejectionType::InvalidState, reason));
        Some((owner, (due_ms, header.key)))
    }

    /// Whether the follow-ups of a command overtake the rest of its queue. That is the case for independent commands, for
    /// terminations, for long loops, and for an instance that would otherwise exceed its share of the memory.
    fn is_depth_first(&self, root: i64) -> bool {
        let queue = self.backlog.queue(root).expect("a scheduled queue exists");
        root < 0
            || queue.is_urgent()
            || queue.repetition_count() >= DEPTH_FIRST_REPETITIONS
                && queue.cost() >= 2 * self.config.assumed_commands
            || queue.growth() > self.memory_limits.instance_bytes_max / 2
    }

    /// Processes one batch of a queue. Returns the number of its leftover commands, which is 0 if the first raised an incident.
    fn run_leftovers(&mut self, root: i64, log: &mut Log<'_, '_>, effects: &mut Effects) -> usize {
        self.preemption.abandons = Abandons::FirstCommand;
        let mut batch = Batch { root, ..self.begin_batch(log) };
        self.buffers.has_terminations = self.backlog.may_terminate(&self.state);
        let mut limits = (usize::MAX, self.preemption.begin_batch(log));
        let (mut count, count_max) = (0, if self.is_depth_first(root) { 1 } else { usize::MAX });
        let is_exhausted = loop {
            let next = self.backlog.queue(root).and_then(|queue| queue.commands().nth(count).copied());
            let Some(next) = next.filter(|_| count < count_max) else { break true };
            if count > 0 && (next.role == Role::Throw || self.is_full(&batch, log) || self.is_undo_log_full())
            {
                break false;
            }
            let (record_count, deferral_count) = (log.record_count, self.state.deferrals.len());
            self.take_leftover(next.position, log);
            match self.run_step(log, effects, -1, limits) {
                CommandResult::Done => {}
                CommandResult::Panicked(message) => self.ban_instance(log, effects, -1, &message),
                CommandResult::Overflow if count == 0 && !self.raise_oversized_step(root, log, effects) => {
                    self.reject_oversized(log, effects, -1);
                }
                result @ (CommandResult::Overflow | CommandResult::Preempted) => {
                    self.usage.is_preempted = matches!(result, CommandResult::Preempted);
                    self.state.pending.put(
                        &mut self.state.undo,
                        next.position,
                        &BytesRow { bytes: &self.current },
                    );
                    break false;
                }
            }
            if log.record_count == record_count {
                // A replay removes the pending command when it reads a record that the command has caused.
                let reason = "Expected to process the command, but there was nothing to do";
                self.reject_current(log, effects, -1, (RejectionType::InvalidState, reason));
            }
            // A command that was deferred is still in flight.
            if self.state.deferrals.len() <= deferral_count || log.record_count > record_count + 1 {
                self.note_subject(next.subject);
            }
            batch.command_count += usize::from(count > 0);
            count += 1;
            limits = (batch.end_max, self.preemption.follow_up_limit());
            if !self.run_follow_ups(&mut batch, FollowUps::Continuations, log, effects) {
                break false;
            }
        };
        if is_exhausted {
            self.run_follow_ups(&mut batch, FollowUps::All, log, effects);
        }
        self.leave_follow_ups(&batch, log);
        count
    }

    /// Removes a leftover command from its table, and makes it the current command.
    fn take_leftover(&mut self, position: i64, log: &mut Log<'_, '_>) {
        let row: BytesRow<'_> = self.state.pending.row(&position).expect("an indexed command exists");
        self.target = None;
        self.current.clear();
        self.current.extend_from_slice(row.bytes);
        self.state.pending.remove(&mut self.state.undo, &position);
        let (record, _) = RecordView::read(&self.current).expect("pending commands are complete records");
        (log.source_position, log.operation_reference) = (position, record.header.operation_reference);
    }
}
