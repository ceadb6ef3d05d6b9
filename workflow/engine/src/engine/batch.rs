//! A batch: a command from a client or a sweep, and its follow-up commands in the order in which they were written.
//!
//! A command that panics is rolled back. An ERROR record bans its process instance. A command whose records do not fit
//! into the batch is also rolled back. If it is the first one, it is rejected. A follow-up command is left for a later
//! batch.

use tidemill_base::running_step;
use tidemill_feel::budget;
use tidemill_record::value::ErrorValue;
use tidemill_record::{
    DeferralIntent, ErrorIntent, Intent, MessageSubscriptionIntent, RecordView, RejectionType, ValueType,
};

use super::Engine;
use super::preemption::CommandLimit;
use crate::backlog::{NO_INSTANCE, Role, Subject, queue_of};
use crate::context::{CommandHeader, Context, FollowUp, Rejected};
use crate::effects::{Effects, EffectsSavepoint};
use crate::inbox::Release;
use crate::keys::KeyGenerator;
use crate::limits::{
    AUTOMATIC_TIMER_MS_MIN, BYTES_PER_COMMAND, FOLLOW_UP_BYTES_WITHOUT_MEMORY, RECORDS_IN_BATCH_MAX,
    STEPS_PER_COMMAND,
};
use crate::log::{Log, LogSavepoint, WrittenRecord};
use crate::processor;
use crate::state::{BytesRow, StateSavepoint};
use crate::table::hash_bytes;
use crate::unwind::{Unwound, catch};

/// The state of everything that a command can change, from before the command.
struct CommandSavepoint {
    log: LogSavepoint,
    effects: EffectsSavepoint,
    keys: KeyGenerator,
    state: StateSavepoint,
    definition_count: u64,
}

/// The result of processing a command.
pub(super) enum CommandResult {
    Done,
    Overflow,
    Preempted,
    Panicked(String),
}

/// The progress of a batch.
pub(super) struct Batch {
    /// The queue whose leftover commands it continues, or [`NO_INSTANCE`].
    pub root: i64,
    pub first_record: u32,
    pub command_count: usize,
    /// The size of the entry at which a follow-up command is left for later, bytes.
    pub end_max: usize,
}

/// A selection of follow-up commands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FollowUps {
    Continuations,
    All,
}

impl Engine {
    /// Processes the command in `self.current` and its follow-ups until the batch reaches a limit.
    pub(super) fn run_batch(&mut self, log: &mut Log<'_, '_>, effects: &mut Effects, request_id: i64) {
        let batch = self.begin_batch(log);
        self.target = None;
        self.run_first_command(log, effects, request_id);
        self.finish_batch(batch, log, effects);
    }

    #[inline]
    pub(super) fn begin_batch(&mut self, log: &Log<'_, '_>) -> Batch {
        assert!(self.queue.is_empty(), "a batch starts without follow-ups");
        self.may_cross_instances = false;
        self.buffers.has_terminations = false;
        Batch {
            root: NO_INSTANCE,
            first_record: log.record_count,
            command_count: 1,
            end_max: self.follow_up_end(log),
        }
    }

    #[inline]
    fn follow_up_end(&self, log: &Log<'_, '_>) -> usize {
        if self.is_memory_exhausted() { log.end() + FOLLOW_UP_BYTES_WITHOUT_MEMORY } else { usize::MAX }
    }

    fn finish_batch(&mut self, mut batch: Batch, log: &mut Log<'_, '_>, effects: &mut Effects) {
        batch.end_max = self.follow_up_end(log);
        if !self.run_follow_ups(&mut batch, FollowUps::All, log, effects) {
            self.delay_acknowledgement(log, effects);
            self.leave_follow_ups(&batch, log);
        }
    }

    /// The acknowledgement of a message follows the steps that the message has caused, also if they need further batches.
    fn delay_acknowledgement(&mut self, log: &mut Log<'_, '_>, effects: &mut Effects) {
        effects.withdraw_last(|frame| {
            let (record, _) = RecordView::read(frame.record).expect("the engine sends complete records");
            let mut roots =
                self.queue.iter().filter_map(|it| Some(queue_of(&self.state, &log.view(it.written)?)));
            let is_delayed = record.header.value_type == ValueType::MessageSubscription
                && record.header.intent == MessageSubscriptionIntent::Correlate.into();
            let Some(root) = roots.find(|root| *root >= 0).filter(|_| is_delayed) else { return false };
            let (savepoint, value) = (
                log.savepoint(),
                Release::Acknowledgement { partition: frame.partition_id, command: record.body }.value(root),
            );
            let written = log.command(root, ValueType::Deferral, DeferralIntent::Release, &value);
            if log.overflowed() || log.record_count as usize > RECORDS_IN_BATCH_MAX {
                log.roll_back_to(savepoint);
                return false;
            }
            self.queue.push_back(FollowUp { written, target: None, role: Role::Step });
            true
        });
    }

    /// Processes a due command that is already written, and its follow-ups. Returns false if the records of the command
    /// do not fit into the entry.
    pub(super) fn run_due_command(
        &mut self,
        written: WrittenRecord,
        position: i64,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) -> bool {
        let batch = self.begin_batch(log);
        self.earliest_timer_ms = log.timestamp.saturating_add(AUTOMATIC_TIMER_MS_MIN);
        log.source_position = position;
        self.target = None;
        self.current.clear();
        self.current.extend_from_slice(log.bytes(written));
        let limit = self.preemption.begin_batch(log);
        match self.run_step(log, effects, -1, (usize::MAX, limit)) {
            CommandResult::Done => {}
            CommandResult::Preempted => unreachable!("a due command has no limit"),
            CommandResult::Overflow => return false,
            CommandResult::Panicked(message) => self.ban_instance(log, effects, -1, &message),
        }
        log.mark_processed(written);
        self.finish_batch(batch, log, effects);
        true
    }

    /// Whether a batch starts no further command.
    #[inline]
    pub(super) fn is_full(&self, batch: &Batch, log: &Log<'_, '_>) -> bool {
        (log.record_count - batch.first_record) as usize >= self.config.work.batch_records
            || log.end() >= self.config.work.batch_bytes
            || self.is_out_of_steps()
            || batch.command_count >= self.config.max_commands_in_batch
    }

    /// Whether a follow-up command could overtake the steps of another instance. It is then left to the backlog.
    fn may_overtake(&self, batch: &Batch, follow_up: FollowUp, log: &Log<'_, '_>) -> bool {
        let queue =
            |it: &FollowUp| log.view(it.written).map_or(NO_INSTANCE, |record| queue_of(&self.state, &record));
        match follow_up.role {
            Role::Continuation => false,
            Role::Throw => {
                let mut roots = self.queue.iter().map(queue).filter(|root| *root >= 0);
                let first = roots.next();
                self.backlog.has_running() || roots.any(|root| Some(root) != first)
            }
            Role::Step => {
                self.backlog.has_running() && {
                    let root = queue(&follow_up);
                    root != batch.root && self.backlog.running_queue(root).is_some()
                }
            }
        }
    }

    /// Processes the selected follow-up commands. Returns false if the batch ends before the last one.
    pub(super) fn run_follow_ups(
        &mut self,
        batch: &mut Batch,
        selected: FollowUps,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) -> bool {
        while let Some(follow_up @ FollowUp { written, role, .. }) = self.queue.front().copied() {
            if selected == FollowUps::Continuations && role != Role::Continuation {
                break;
            }
            let may_cross = self.may_cross_instances || role == Role::Throw;
            if self.is_full(batch, log) || may_cross && self.may_overtake(batch, follow_up, log) {
                return false;
            }
            self.queue.pop_front();
            self.target = follow_up.target;
            self.current.clear();
            self.current.extend_from_slice(log.bytes(written));
            log.mark_processed(written);
            match self.run_command(log, effects, -1, (batch.end_max, self.preemption.follow_up_limit())) {
                CommandResult::Done => {}
                result @ (CommandResult::Overflow | CommandResult::Preempted) => {
                    self.usage.is_preempted = matches!(result, CommandResult::Preempted);
                    log.mark_unprocessed(written);
                    self.queue.push_front(follow_up);
                    return false;
                }
                CommandResult::Panicked(message) => self.ban_instance(log, effects, -1, &message),
            }
            batch.command_count += 1;
        }
        true
    }

    /// Whether the current entry has used its share of evaluation work and must yield to other commands.
    pub(super) fn is_out_of_steps(&self) -> bool {
        self.entry_start.steps_since() >= self.config.work.batch_steps as u64
    }

    fn run_first_command(&mut self, log: &mut Log<'_, '_>, effects: &mut Effects, request_id: i64) {
        let limit = self.preemption.begin_batch(log);
        match self.run_step(log, effects, request_id, (usize::MAX, limit)) {
            CommandResult::Done => {}
            CommandResult::Preempted => unreachable!("the entry is abandoned"),
            CommandResult::Overflow => self.reject_oversized(log, effects, request_id),
            CommandResult::Panicked(message) => self.ban_instance(log, effects, request_id, &message),
        }
    }

    /// Rejects `self.current`, because its records do not fit into an entry.
    pub(super) fn reject_oversized(&mut self, log: &mut Log<'_, '_>, effects: &mut Effects, request_id: i64) {
        let reason = format!(
            "Expected to process the command, but what follows from it exceeds the size of a batch, in bytes or in \
             records. A batch has at most {RECORDS_IN_BATCH_MAX} records, and each variable needs one"
        );
        self.reject_current(log, effects, request_id, (RejectionType::ExceededBatchRecordSize, &reason));
    }

    /// Like [`Self::run_command`], for a command that is tried again after a restart. If it or its follow-ups have ended the
    /// process twice, it fails like one that panics.
    pub(super) fn run_step(
        &mut self,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
        request_id: i64,
        limits: (usize, Option<CommandLimit>),
    ) -> CommandResult {
        let (record, _) = RecordView::read(&self.current).expect("the engine copies complete records");
        let header = &record.header;
        let fingerprint = match header.key {
            0.. => step_fingerprint(header.value_type, header.intent, &header.key.to_le_bytes()),
            _ if request_id < 0 => step_fingerprint(header.value_type, header.intent, record.body),
            _ => 0,
        };
        running_step::replace(fingerprint);
        if self.config.fatal_steps.contains(&fingerprint)
            && processor::instance_of(&self.state, &record).is_some_and(|instance| instance >= 0)
        {
            return CommandResult::Panicked("This step has ended the broker's process twice".to_owned());
        }
        self.run_command(log, effects, request_id, limits)
    }

    /// Processes `self.current`. Its changes are rolled back if it fails, if its records end after `end_max` bytes, or
    /// if it is preempted.
    pub(super) fn run_command(
        &mut self,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
        request_id: i64,
        (end_max, limit): (usize, Option<CommandLimit>),
    ) -> CommandResult {
        let savepoint = CommandSavepoint {
            log: log.savepoint(),
            effects: effects.savepoint(),
            keys: self.keys,
            state: self.state.savepoint(),
            definition_count: self.definitions.count(),
        };
        let _budget = budget::command();
        self.streams.command_begins();
        self.awaiting.command_begins();
        let current = std::mem::take(&mut self.current);
        let (record, _) = RecordView::read(&current).expect("the engine copies complete records");
        self.may_cross_instances |= matches!(
            record.header.value_type,
            ValueType::Signal
                | ValueType::Message
                | ValueType::MessageCorrelation
                | ValueType::MessageSubscription
                | ValueType::ProcessMessageSubscription
        );
        let failing_on = self.config.failing_on;
        let mut context = self.context(log, effects, &record, request_id);
        let result = catch(|| {
            let _limit = limit.map(|limit| budget::preempt_after(limit.start, limit.steps));
            let outcome = processor::process(&mut context, record.body);
            // The test hook panics after the processor, so that there are changes to roll back.
            let must_fail = failing_on.is_some_and(|pattern| contains(record.body, pattern));
            assert!(!must_fail, "told to fail");
            outcome
        });
        let records = log.record_count as usize;
        if matches!(result, Ok(Err(_))) {
            self.note_subject(Subject::of(&record));
        }
        let rejection = match &result {
            Ok(Err(Rejected::RollBack(rejection_type, reason))) => Some((*rejection_type, reason.clone())),
            _ => None,
        };
        let command_result = match result {
            Ok(_) if limit.is_some_and(|limit| log.end() > limit.end) => CommandResult::Preempted,
            Err(Unwound::Preempted) => CommandResult::Preempted,
            Ok(_) if log.overflowed() || records > RECORDS_IN_BATCH_MAX || log.end() > end_max => {
                CommandResult::Overflow
            }
            Err(Unwound::RowTooLarge) => CommandResult::Overflow,
            Ok(_) => CommandResult::Done,
            // The whole entry waits for the row or the model (missing_rows.rs).
            Err(missing @ (Unwound::Rows(_) | Unwound::Model(_))) => missing.resume(),
            Err(panic @ Unwound::Panic(_)) => CommandResult::Panicked(panic.message()),
        };
        self.current = current;
        if matches!(command_result, CommandResult::Preempted)
            && limit.is_some_and(|limit| limit.abandons_entry)
        {
            Unwound::Preempted.resume();
        }
        if !matches!(command_result, CommandResult::Done) {
            self.roll_back(log, effects, &savepoint);
        } else if let Some((rejection_type, reason)) = rejection {
            self.roll_back(log, effects, &savepoint);
            self.reject_current(log, effects, request_id, (rejection_type, &reason));
        }
        command_result
    }

    fn roll_back(&mut self, log: &mut Log<'_, '_>, effects: &mut Effects, savepoint: &CommandSavepoint) {
        log.roll_back_to(savepoint.log);
        effects.roll_back_to(savepoint.effects);
        self.queue
            .retain(|follow_up| follow_up.written.start < log.end() && follow_up.written.end <= log.end());
        self.keys = savepoint.keys;
        self.state.return_to(savepoint.state);
        self.streams.command_failed();
        self.awaiting.command_failed();
        self.definitions.remove_since(savepoint.definition_count);
        self.input_collections.clear();
    }

    /// Writes an ERROR record, which bans the process instance, and rejects the command.
    pub(super) fn ban_instance(
        &mut self,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
        request_id: i64,
        message: &str,
    ) {
        let current = std::mem::take(&mut self.current);
        let (record, _) = RecordView::read(&current).expect("the engine copies complete records");
        let instance = processor::instance_of(&self.state, &record).unwrap_or(-1);
        self.dead_end_checks.noted.push(instance);
        let value = ErrorValue {
            exception_message: message,
            stacktrace: "",
            error_event_position: record.header.position,
            process_instance_key: instance,
        };
        let mut context = self.context(log, effects, &record, request_id);
        context.event(record.header.key, ValueType::Error, ErrorIntent::Created, &value);
        self.current = current;
        self.reject_current(log, effects, request_id, (RejectionType::ProcessingError, message));
    }

    /// Rejects `self.current`. The rejection has no value if the value does not fit.
    pub(super) fn reject_current(
        &mut self,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
        request_id: i64,
        rejection: (RejectionType, &str),
    ) {
        let current = std::mem::take(&mut self.current);
        let (record, _) = RecordView::read(&current).expect("the engine copies complete records");
        let (savepoint, effects_savepoint) = (log.savepoint(), effects.savepoint());
        for value in [record.body, &[]] {
            let mut context = self.context(log, effects, &record, request_id);
            let _ = context.reject(rejection.0, rejection.1, value);
            if !log.overflowed() {
                break;
            }
            log.roll_back_to(savepoint);
            effects.roll_back_to(effects_savepoint);
        }
        self.current = current;
    }

    /// Leaves follow-ups that were not processed for later batches.
    pub(super) fn leave_follow_ups(&mut self, batch: &Batch, log: &Log<'_, '_>) {
        let command_count = batch.command_count.max(log.end() / BYTES_PER_COMMAND) as u64;
        self.usage.cost = command_count + self.entry_start.steps_since() / STEPS_PER_COMMAND;
        while let Some(FollowUp { written, .. }) = self.queue.pop_front() {
            let record = log.view(written).expect("the log contains complete records");
            self.add_pending(record.header.position, log.bytes(written));
        }
    }

    /// Stores a command that is written but not processed.
    pub(super) fn add_pending(&mut self, position: i64, bytes: &[u8]) {
        self.state.pending.put(&mut self.state.undo, position, &BytesRow { bytes });
    }

    fn context<'e, 'b, 'm>(
        &'e mut self,
        log: &'e mut Log<'b, 'm>,
        effects: &'e mut Effects,
        record: &RecordView<'_>,
        request_id: i64,
    ) -> Context<'e, 'b, 'm> {
        self.context_for(log, effects, CommandHeader::of(&record.header, request_id))
    }

    /// The context of processing a command with this header.
    pub(super) fn context_for<'e, 'b, 'm>(
        &'e mut self,
        log: &'e mut Log<'b, 'm>,
        effects: &'e mut Effects,
        header: CommandHeader,
    ) -> Context<'e, 'b, 'm> {
        Context {
            state: &mut self.state,
            log,
            definitions: &mut self.definitions,
            streams: &mut self.streams,
            awaiting: &mut self.awaiting,
            effects,
            queue: &mut self.queue,
            backlog: &mut self.backlog,
            origin: &mut self.origin,
            keys: &mut self.keys,
            changed_scopes: &mut self.changed_scopes,
            input_collections: &mut self.input_collections,
            buffers: &mut self.buffers,
            evaluator: &mut self.evaluator,
            decision_evaluator: &mut self.decision_evaluator,
            document_order: &mut self.document_order,
            config: &self.config,
            earliest_timer_ms: self.earliest_timer_ms,
            postpones_starts: self.sweeps.postpones_starts,
            free_memory_bytes: self.memory_limits.free_bytes,
            warnings: String::new(),
            header,
            target: self.target,
            input_branches: None,
        }
    }
}

/// Identifies a command across restarts, by the bytes of its key, or by its value if it has no key.
pub fn step_fingerprint(value_type: ValueType, intent: Intent, subject: &[u8]) -> u64 {
    hash_bytes((value_type as u64) << 16 | u64::from(intent.0), subject)
}

fn contains(body: &[u8], pattern: &[u8]) -> bool {
    body.windows(pattern.len()).any(|part| part == pattern)
}
