//! Due items: timers, job deadlines, retry back-offs, expired messages, expired idempotency keys, unanswered commands, and
//! steps of batch operations, growths and job limits.
//!
//! Each due item becomes a command without a source, which runs in a batch of its own. All commands of a kind are
//! written first. If one of them makes a later one invalid, the later one is rejected, as in Zeebe. A sweep handles a
//! limited number of items. The rest stays due. Timers that a sweep creates are left for the next sweep even if they
//! are already due. A timer that restarts itself can thus not extend a sweep.

use tidemill_record::value::{JobValue, MessageBatchValue, Value};
use tidemill_record::{
    Document, GrowthIntent, IdempotencyKeyIntent, Intent, JobIntent, JobPermitIntent, MessageBatchIntent,
    RecordType, SliceOut, TimerIntent, ValueType,
};

use super::Engine;
use super::timer_shares::TimerShares;
use crate::backlog::{DueTimer, TimerOwner, root_of};
use crate::behavior::idempotency;
use crate::command::{Blocked, Command, Processed};
use crate::effects::Effects;
use crate::limits::{AUTOMATIC_TIMER_MS_MIN, RESEND_INTERVAL_MS};
use crate::log::{Log, WrittenRecord};
use crate::state::ShownTime;
use crate::{growth, job_limits};

/// The kinds of due items that have a command of their own.
#[derive(Clone, Copy, Debug)]
pub(super) enum Due {
    Timers,
    Deadlines,
    Backoffs,
}

/// The first and the last position of the commands that a sweep has written but not processed. Their items are still
/// due, but must not be swept again. The range is not stored, because a repeated command is only rejected.
#[derive(Clone, Copy, Debug)]
pub(super) struct UnprocessedDue(i64, i64);

impl UnprocessedDue {
    pub const NONE: Self = Self(0, -1);
}

/// A timer that the current sweep has seen. The backlog learns of it when the entry can no longer be abandoned.
#[derive(Clone, Copy, Debug)]
pub(super) struct SweptTimer {
    timer: DueTimer,
    /// Its instance, if it has to wait.
    held_for: Option<TimerOwner>,
}

/// The leader's in-memory state between sweeps.
#[derive(Debug)]
pub(super) struct Sweeps {
    pub unprocessed: UnprocessedDue,
    timers: Vec<SweptTimer>,
    pub shares: TimerShares,
    /// Whether timer start events are postponed, because there is no capacity for new instances.
    pub postpones_starts: bool,
    /// The earliest time of the next step of a growth, epoch ms.
    pub growth_at_ms: i64,
    /// The earliest time of the next step of job limits or idempotency keys after one has failed, epoch ms.
    pub upkeep_at_ms: i64,
}

impl Sweeps {
    pub fn new() -> Self {
        Self {
            unprocessed: UnprocessedDue::NONE,
            timers: Vec::new(),
            shares: TimerShares::default(),
            postpones_starts: false,
            growth_at_ms: 0,
            upkeep_at_ms: 0,
        }
    }
}

impl Engine {
    /// When [`Self::process_due`] has to run next, epoch ms.
    pub fn next_due_ms(&self) -> Option<i64> {
        let state = &self.state;
        let held = &self.backlog.held;
        let own = match held.is_empty() {
            true => [&state.due_timers, &state.deadlines, &state.backoffs].map(|index| index.first()),
            false => [
                held.unswept_timers(state).next(),
                self.due_jobs(Due::Deadlines).next(),
                state.backoffs.first(),
            ],
        };
        // Timers wait while the memory is exhausted.
        let own = own.into_iter().skip(usize::from(self.is_memory_exhausted()));
        let firsts = own.filter(|_| !self.has_unprocessed_due()).chain([self.next_expiry()]).flatten();
        let upkeep = self
            .next_upkeep()
            .into_iter()
            .filter_map(|(at_ms, _)| Some(at_ms?.max(self.sweeps.upkeep_at_ms)));
        let next = firsts.map(|(at_ms, _)| at_ms).chain(upkeep).min();
        let next = match state.shown_time() {
            ShownTime::Machine => next,
            ShownTime::Ahead(offset_ms) => next.map(|at_ms| at_ms.saturating_sub(offset_ms)),
            // Items up to the pinned time are due at once, and the others not before the clock changes.
            ShownTime::Pinned(pinned_ms) => next.filter(|at_ms| *at_ms <= pinned_ms).map(|_| 0),
        };
        next.into_iter()
            .chain(self.next_resend_ms())
            .chain(self.next_permit_resend_ms())
            .chain(self.next_batch_ms())
            .chain(self.next_growth_ms())
            .chain(self.due_repair().map(|_| 0))
            .chain((self.is_migration_due() || !self.dead_end_checks.postponed.is_empty()).then_some(0))
            .min()
    }

    /// Whether an item is due at this time of the engine's clock, or a follow-up command is waiting.
    pub(super) fn has_work_due_at(&self, shown_ms: i64) -> bool {
        let state = &self.state;
        let indexes = [&state.due_timers, &state.deadlines, &state.backoffs, &state.message_deadlines];
        indexes.into_iter().filter_map(|index| index.first()).any(|(at_ms, _)| at_ms <= shown_ms)
            || state.due_pools.first().is_some_and(|(at_ms, _)| at_ms <= shown_ms)
            || self.has_pending()
    }

    /// Whether only a client or the passing of time can make the partition write another record.
    pub(super) fn is_idle_at(&self, now_ms: i64) -> bool {
        let clock = self.state.shown_time();
        // A timer that follows another one is delayed, although it may be due.
        let is_delayed = |(due_ms, _)| due_ms <= clock.at(now_ms.saturating_add(AUTOMATIC_TIMER_MS_MIN));
        !self.has_work_due_at(clock.at(now_ms))
            && !self.state.due_timers.first().is_some_and(is_delayed)
            && !self.expects_answer(now_ms)
            && self.next_batch_ms().is_none_or(|due_ms| due_ms > now_ms)
    }

    /// Processes a limited number of items that are due at `now_ms`, in one entry.
    pub fn process_due(
        &mut self,
        entry_index: u64,
        now_ms: i64,
        out: &mut SliceOut<'_>,
        effects: &mut Effects,
    ) -> Processed {
        let mut processed = self.attempt(None, out, effects, |engine, out, effects| {
            engine.run_due(entry_index, now_ms, out, effects)
        });
        if let Processed::Blocked(Blocked::Rows(rows)) = &mut processed {
            let shown_ms = self.state.shown_time().at(now_ms);
            let candidates = self.migration_candidates();
            let limit = job_limits::next_unsettled(&self.state, &self.config);
            let repaired = self.due_repair().into_iter().flat_map(|cursor| cursor.items(&self.state));
            let repaired =
                Vec::from_iter(repaired.take(self.config.work.due_per_sweep).map(|(_, key, _)| key));
            let first_timer = self.backlog.held.sweep_start();
            self.want_more(rows, |wanted| {
                limit.iter().for_each(|limit| wanted.add_limit_step(limit));
                wanted.add_due_accounts();
                wanted.add_due(first_timer, shown_ms);
                wanted.add_batch_items();
                repaired.into_iter().for_each(|key| wanted.add_key(key));
                candidates.into_iter().for_each(|key| wanted.add_element(key));
            });
        }
        processed
    }

    fn run_due(
        &mut self,
        entry_index: u64,
        now_ms: i64,
        out: &mut SliceOut<'_>,
        effects: &mut Effects,
    ) -> Processed {
        let mut log = self.begin_entry(entry_index, now_ms, out);
        let now_ms = log.timestamp;
        self.sweeps.shares.begin(self.wall_clock_ms);
        self.origin.is_due = true;
        self.sweeps.timers.clear();
        self.resend(self.wall_clock_ms, effects);
        self.resend_permits(self.wall_clock_ms, effects);
        if self.next_growth_ms().is_some_and(|at_ms| at_ms <= self.wall_clock_ms) {
            self.continue_growth(&mut log, effects);
        }
        let kinds = [Due::Timers, Due::Deadlines, Due::Backoffs];
        for due in kinds.into_iter().skip(usize::from(self.is_memory_exhausted())) {
            if self.has_unprocessed_due() || log.record_count as usize > self.config.work.batch_records {
                break;
            }
            self.sweep(due, now_ms, &mut log, effects);
        }
        self.expire_messages(now_ms, &mut log, effects);
        self.run_upkeep(now_ms, &mut log, effects);
        if log.record_count as usize <= self.config.work.batch_records
            && log.end() < self.config.work.batch_bytes
        {
            self.run_batch_operations(&mut log, effects);
        }
        let repair_cursor = self.continue_repair(&mut log, effects);
        let migration = self.continue_migration(&mut log, effects);
        let checks = &mut self.dead_end_checks;
        checks.noted.extend(&checks.postponed);
        let postponed_count = checks.postponed.len();
        self.mark_dead_ends(&mut log, effects);
        let processed = self.end_entry(&log);
        self.dead_end_checks.postponed.drain(..postponed_count);
        (self.migration, self.repair_cursor) = (migration, repair_cursor);
        self.sweeps.shares.end();
        for SweptTimer { timer, held_for } in self.sweeps.timers.drain(..) {
            self.backlog.held.note_swept(timer, held_for.is_some());
            if let Some(owner) = held_for {
                self.backlog.hold_swept(timer, owner);
            }
        }
        processed
    }

    /// The commands that maintain job limits and idempotency keys, and when each is due in the engine's time.
    fn next_upkeep(&self) -> [(Option<i64>, (ValueType, Intent)); 2] {
        let (state, config) = (&self.state, &self.config);
        [
            (
                job_limits::next_step_ms(state, config),
                (ValueType::JobPermit, JobPermitIntent::Continue.into()),
            ),
            (
                idempotency::next_expiry_ms(state, config),
                (ValueType::IdempotencyKey, IdempotencyKeyIntent::Expire.into()),
            ),
        ]
    }

    /// Runs those that are due. If one fails, they are retried after a pause.
    fn run_upkeep(&mut self, now_ms: i64, log: &mut Log<'_, '_>, effects: &mut Effects) {
        for (at_ms, (value_type, intent)) in self.next_upkeep() {
            let has_room = log.record_count as usize <= self.config.work.batch_records
                && log.end() < self.config.work.batch_bytes;
            if !has_room || at_ms.is_none_or(|at_ms| at_ms.max(self.sweeps.upkeep_at_ms) > now_ms) {
                continue;
            }
            let mut at = log.end();
            self.run_client_command(&Command::internal(value_type, intent, &[]), log, effects);
            self.sweeps.upkeep_at_ms = 0;
            while at < log.end() {
                let written = log.written_at(at);
                if log
                    .view(written)
                    .is_some_and(|record| record.header.record_type == RecordType::CommandRejection)
                {
                    self.sweeps.upkeep_at_ms = now_ms.saturating_add(RESEND_INTERVAL_MS);
                }
                at = written.end;
            }
        }
    }

    fn next_growth_ms(&self) -> Option<i64> {
        growth::has_step(&self.state).then_some(self.sweeps.growth_at_ms)
    }

    /// Runs one step of a growth. If it fails, it is retried after a pause.
    fn continue_growth(&mut self, log: &mut Log<'_, '_>, effects: &mut Effects) {
        let before = self.state.growth.get(&0).map(<[u8]>::to_vec);
        let command = Command::internal(ValueType::TopicGrowth, GrowthIntent::Continue, &[]);
        self.run_client_command(&command, log, effects);
        let has_failed = self.state.growth.get(&0) == before.as_deref();
        self.sweeps.growth_at_ms =
            if has_failed { self.wall_clock_ms.saturating_add(RESEND_INTERVAL_MS) } else { 0 };
    }

    /// Whether a sweep has left commands. No timers, job timeouts or back-offs are due until they are processed.
    pub fn has_unprocessed_due(&self) -> bool {
        let UnprocessedDue(first, last) = self.sweeps.unprocessed;
        first <= last && self.state.pending.keys().range_from(first).next().is_some_and(|at| at <= last)
    }

    /// Writes the commands of one kind and processes them until the entry reaches a limit.
    fn sweep(&mut self, due: Due, now_ms: i64, log: &mut Log<'_, '_>, effects: &mut Effects) {
        let (mut at, first) = (log.end(), log.next_position);
        (log.source_position, log.operation_reference) = (-1, -1);
        match due {
            Due::Timers => self.write_timers(now_ms, log),
            Due::Deadlines => self.write_jobs(due, JobIntent::TimeOut, log),
            Due::Backoffs => self.write_jobs(due, JobIntent::RecurAfterBackoff, log),
        }
        let (end, pending_count) = (log.next_position, self.state.pending.len());
        for position in first..end {
            let written = log.written_at(at);
            at = written.end;
            let is_full =
                log.record_count as usize > self.config.work.batch_records || self.is_out_of_steps();
            // The next timer may have to wait for the commands that the previous one has left.
            if is_full
                || self.state.pending.len() > pending_count
                || !self.run_due_command(written, position, log, effects)
            {
                return self.leave_due_commands(written, position..end, log);
            }
        }
    }

    /// Writes the commands of the due timers that do not have to wait for their instances.
    fn write_timers(&mut self, now_ms: i64, log: &mut Log<'_, '_>) {
        let due = self.backlog.held.unswept_timers(&self.state).take_while(|(at_ms, _)| *at_ms <= now_ms);
        self.sweeps.timers.extend(
            due.take(self.config.work.due_per_sweep).map(|timer| SweptTimer { timer, held_for: None }),
        );
        let (first_position, mut holds_signaling) = (log.next_position, false);
        for at in 0..self.sweeps.timers.len() {
            let timer @ (_, key) = self.sweeps.timers[at].timer;
            if timer < self.backlog.held.sweep_start() && !self.state.due_timers.contains(&timer) {
                continue;
            }
            let (savepoint, value) = (log.savepoint(), self.state.timer(key).expect("a due timer exists"));
            log.command(key, ValueType::Timer, TimerIntent::Trigger, &value);
            if log.overflowed() {
                self.sweeps.timers.truncate(at);
                return log.roll_back_to(savepoint);
            }
            if value.element_instance_key >= 0 {
                let root = root_of(&self.state, value.process_instance_key);
                let is_throttled = self.sweeps.shares.count(root, self.config.work.timers_per_instance);
                let is_behind = holds_signaling && self.uses_signals(root);
                let behind = is_behind.then_some(TimerOwner { root, is_throttled, uses_signals: true });
                let Some(owner) = behind.or_else(|| self.blocked_timer_owner(root, is_throttled)) else {
                    continue;
                };
                log.roll_back_to(savepoint);
                self.sweeps.timers[at].held_for = Some(owner);
                holds_signaling |= owner.uses_signals && !is_throttled;
                if holds_signaling && log.next_position > first_position {
                    // A timer that is already written may still be held, and has to be ahead of this one.
                    return self.sweeps.timers.truncate(at);
                }
            }
        }
    }

    /// The jobs by their deadlines or back-offs. A job does not time out while its worker's response is held.
    fn due_jobs(&self, due: Due) -> impl Iterator<Item = (i64, i64)> {
        let is_timeout = matches!(due, Due::Deadlines);
        let index = if is_timeout { &self.state.deadlines } else { &self.state.backoffs };
        index
            .range_from((i64::MIN, i64::MIN))
            .filter(move |(_, key)| !(is_timeout && self.backlog.held.has_job(*key)))
    }

    fn write_jobs(&self, due: Due, intent: JobIntent, log: &mut Log<'_, '_>) {
        let now_ms = log.timestamp;
        for (_, key) in
            self.due_jobs(due).take_while(|(at_ms, _)| *at_ms <= now_ms).take(self.config.work.due_per_sweep)
        {
            let savepoint = log.savepoint();
            self.write_job(key, intent, log);
            if log.overflowed() {
                return log.roll_back_to(savepoint);
            }
        }
    }

    fn write_job(&self, key: i64, intent: JobIntent, log: &mut Log<'_, '_>) {
        let job = self.state.job(key).expect("a due job exists").job;
        log.command(key, ValueType::Job, intent, &JobValue { variables: Document::EMPTY, ..job });
    }

    /// Leaves the command at the first of these positions, and those behind it, for later batches.
    fn leave_due_commands(
        &mut self,
        mut written: WrittenRecord,
        positions: std::ops::Range<i64>,
        log: &Log<'_, '_>,
    ) {
        self.sweeps.unprocessed = UnprocessedDue(positions.start, positions.end - 1);
        for position in positions.clone() {
            self.add_pending(position, log.bytes(written));
            if position + 1 < positions.end {
                written = log.written_at(written.end);
            }
        }
    }

    fn expire_messages(&mut self, now_ms: i64, log: &mut Log<'_, '_>, effects: &mut Effects) {
        let due = self.state.message_deadlines.range_from((i64::MIN, i64::MIN));
        let (mut keys, until_ms) =
            (tidemill_record::ListBuffer::default(), now_ms.min(self.expiry_until_ms()));
        due.take_while(|(at_ms, _)| *at_ms <= until_ms)
            .take(self.config.work.expirations_per_sweep)
            .for_each(|(_, key)| keys.push(&key));
        if keys.is_empty() || log.record_count as usize > self.config.work.batch_records {
            return;
        }
        let mut value = self.buffers.take();
        MessageBatchValue { message_keys: keys.as_list() }.put(&mut value);
        let command = Command::internal(ValueType::MessageBatch, MessageBatchIntent::Expire, &value);
        self.run_client_command(&command, log, effects);
        self.buffers.give(value);
    }
}
