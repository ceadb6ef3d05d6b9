//! A batch: a command from a client or a sweep, and its follow-up commands in the order in which they were written.
//!
//! A command that panics is rolled back. An ERROR record bans its process instance. A command whose records do not fit
//! into the batch is also rolled back. If it is the first one, it is rejected. A follow-up command is left for a later
//! batch.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use tidemill_base::level::UPGRADE_UNFINISHED;
use tidemill_feel::budget::{self, Preempted};
use tidemill_record::value::ErrorValue;
use tidemill_record::{ErrorIntent, ProcessInstanceIntent, RawRecord, RecordView, RejectionType, ValueType};

use super::Engine;
use super::preemption::CommandLimit;
use crate::backlog::Subject;
use crate::context::{CommandHeader, Context, FollowUp, Rejected};
use crate::definition::MissingModel;
use crate::effects::{Effects, EffectsSavepoint};
use crate::keys::KeyGenerator;
use crate::limits::{
    AUTOMATIC_TIMER_MS_MIN, BYTES_PER_CHAIN_COMMAND, FOLLOW_UP_BYTES_WITHOUT_MEMORY,
    RECORDS_IN_BATCH_MAX, STEPS_PER_CHAIN_COMMAND,
    THROTTLED_CHAIN_COMMANDS,
};
use crate::log::{Log, LogSavepoint, WrittenRecord};
use crate::processor;
use crate::state::{BytesRow, StateSavepoint};
use crate::table::MissingRows;

/// The state of everything that a command can change, from before the command.
struct CommandSavepoint {
    log: LogSavepoint,
    effects: EffectsSavepoint,
    queue_length: usize,
    keys: KeyGenerator,
    state: StateSavepoint,
    definition_count: u64,
}

/// The result of processing a command.
enum CommandResult {
    Done,
    Overflow,
    Preempted,
    Panicked(String),
}

fn is_activation(command: &[u8]) -> bool {
    RawRecord::split_first(command).is_some_and(|(record, _)| {
        record.value_type() == Some(ValueType::ProcessInstance)
            && record.intent() == ProcessInstanceIntent::ActivateElement.into()
    })
}

impl Engine {
    /// Processes the command in `self.current` and its follow-ups until the batch reaches a limit.
    pub(super) fn run_batch(&mut self, log: &mut Log<'_, '_>, effects: &mut Effects, request_id: i64) {
        assert!(self.queue.is_empty(), "a batch starts without follow-ups");
        let first_record = log.record_count;
        self.target = None;
        self.run_first_command(log, effects, request_id);
        self.run_follow_ups(log, effects, first_record, false);
    }

    /// Processes a due command that is already written, and its follow-ups. Returns false if the records of the command
    /// do not fit into the entry. With `is_throttled`, the elements that it activates are left for later.
    pub(super) fn run_due_command(
        &mut self,
        written: WrittenRecord,
        position: i64,
        is_throttled: bool,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) -> bool {
        assert!(self.queue.is_empty(), "a batch starts without follow-ups");
        self.chain_lengths.begin_chain();
        self.earliest_timer_ms = log.timestamp.saturating_add(AUTOMATIC_TIMER_MS_MIN);
        let first_record = log.record_count;
        log.source_position = position;
        self.target = None;
        self.current.clear();
        self.current.extend_from_slice(log.bytes(written));
        let limit = self.preemption.begin_batch(log);
        match self.run_command(log, effects, -1, (usize::MAX, limit)) {
            CommandResult::Done => {}
            CommandResult::Preempted => unreachable!("a due command has no limit"),
            CommandResult::Overflow => return false,
            CommandResult::Panicked(message) => self.ban_instance(log, effects, -1, &message),
        }
        log.mark_processed(written);
        self.run_follow_ups(log, effects, first_record, is_throttled);
        true
    }

    fn run_follow_ups(
        &mut self,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
        first_record: u32,
        is_throttled: bool,
    ) {
        let mut command_count = 1;
        let end_max =
            if self.is_memory_exhausted() { log.end() + FOLLOW_UP_BYTES_WITHOUT_MEMORY } else { usize::MAX };
        while let Some(follow_up) = self.queue.front().copied() {
            let records = (log.record_count - first_record) as usize;
            let is_full = records >= self.config.work.batch_records || log.end() >= self.config.work.batch_bytes;
            if is_full || self.is_out_of_steps() || command_count >= self.config.max_commands_in_batch {
                break;
            }
            let written = follow_up.written;
            // Earlier commands end the element that has waited. Leaving them would let other commands overtake the event.
            if is_throttled && is_activation(log.bytes(written)) {
                command_count += THROTTLED_CHAIN_COMMANDS as usize;
                break;
            }
            self.queue.pop_front();
            self.target = follow_up.target;
            self.current.clear();
            self.current.extend_from_slice(log.bytes(written));
            log.mark_processed(written);
            match self.run_command(log, effects, -1, (end_max, self.preemption.follow_up_limit())) {
                CommandResult::Done => {}
                result @ (CommandResult::Overflow | CommandResult::Preempted) => {
                    if matches!(result, CommandResult::Preempted) {
                        command_count += THROTTLED_CHAIN_COMMANDS as usize;
                    }
                    log.mark_unprocessed(written);
                    self.queue.push_front(follow_up);
                    break;
                }
                CommandResult::Panicked(message) => self.ban_instance(log, effects, -1, &message),
            }
            command_count += 1;
        }
        self.leave_follow_ups(log, command_count);
    }

    /// Whether the current entry has used its share of evaluation work and must yield to other commands.
    pub(super) fn is_out_of_steps(&self) -> bool {
        self.entry_start.steps_since() >= self.config.work.batch_steps as u64
    }

    fn run_first_command(&mut self, log: &mut Log<'_, '_>, effects: &mut Effects, request_id: i64) {
        let limit = self.preemption.begin_batch(log);
        match self.run_command(log, effects, request_id, (usize::MAX, limit)) {
            CommandResult::Done => {}
            CommandResult::Preempted => unreachable!("the entry is abandoned"),
            CommandResult::Overflow => {
                let reason = &format!(
                    "Expected to process the command, but what follows from it exceeds the size of a batch, in bytes or in \
                     records. A batch has at most {} records, and each variable needs one",
                    crate::limits::RECORDS_IN_BATCH_MAX
                );
                self.reject_current(
                    log,
                    effects,
                    request_id,
                    (RejectionType::ExceededBatchRecordSize, reason),
                );
            }
            CommandResult::Panicked(message) => self.ban_instance(log, effects, request_id, &message),
        }
    }

    /// Processes `self.current`. Its changes are rolled back if it fails, if its records end after `end_max` bytes, or
    /// if it is preempted.
    fn run_command(
        &mut self,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
        request_id: i64,
        (end_max, limit): (usize, Option<CommandLimit>),
    ) -> CommandResult {
        let savepoint = CommandSavepoint {
            log: log.savepoint(),
            effects: effects.savepoint(),
            queue_length: self.queue.len(),
            keys: self.keys,
            state: self.state.savepoint(),
            definition_count: self.definitions.count(),
        };
        let _budget = budget::command();
        self.streams.command_begins();
        self.awaiting.command_begins();
        let current = std::mem::take(&mut self.current);
        let (record, _) = RecordView::read(&current).expect("the engine copies complete records");
        let failing_on = self.config.failing_on;
        let mut context = self.context(log, effects, &record, request_id);
        let result = catch_unwind(AssertUnwindSafe(|| {
            let _limit = limit.map(|limit| budget::preempt_after(limit.start, limit.steps));
            let mut outcome = processor::process(&mut context, record.body);
            if context.exceeds_level {
                let reason = UPGRADE_UNFINISHED.to_owned();
                outcome = Err(Rejected::RollBack(RejectionType::InvalidState, reason));
            }
            // The test hook panics after the processor, so that there are changes to roll back.
            let must_fail = failing_on.is_some_and(|pattern| contains(record.body, pattern));
            assert!(!must_fail, "told to fail");
            outcome
        }));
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
            Err(panic) if panic.is::<Preempted>() => CommandResult::Preempted,
            Ok(_) if log.overflowed() || records > RECORDS_IN_BATCH_MAX || log.end() > end_max => {
                CommandResult::Overflow
            }
            Ok(_) => CommandResult::Done,
            // The whole entry waits for the row or the model (missing_rows.rs).
            Err(panic) if panic.is::<MissingRows>() || panic.is::<MissingModel>() => resume_unwind(panic),
            Err(panic) => CommandResult::Panicked(panic_message(panic.as_ref())),
        };
        self.current = current;
        if matches!(command_result, CommandResult::Preempted)
            && limit.is_some_and(|limit| limit.abandons_entry)
        {
            resume_unwind(Box::new(Preempted));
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
        self.queue.truncate(savepoint.queue_length);
        self.keys = savepoint.keys;
        self.state.return_to(savepoint.state);
        self.streams.command_failed();
        self.awaiting.command_failed();
        self.definitions.remove_since(savepoint.definition_count);
        self.input_collections.clear();
    }

    /// Writes an ERROR record, which bans the process instance, and rejects the command.
    fn ban_instance(&mut self, log: &mut Log<'_, '_>, effects: &mut Effects, request_id: i64, message: &str) {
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
    fn leave_follow_ups(&mut self, log: &Log<'_, '_>, command_count: usize) {
        while let Some(FollowUp { written, .. }) = self.queue.pop_front() {
            let bytes = log.bytes(written);
            let (record, _) = RecordView::read(bytes).expect("the log contains complete records");
            let position = record.header.position;
            self.add_pending(position, bytes);
            let steps = self.entry_start.steps_since();
            let weight = command_count.max(log.end() / BYTES_PER_CHAIN_COMMAND);
            self.chain_lengths.leave(position, weight + (steps / STEPS_PER_CHAIN_COMMAND) as usize);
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
            keys: &mut self.keys,
            changed_scopes: &mut self.changed_scopes,
            input_collections: &mut self.input_collections,
            buffers: &mut self.buffers,
            evaluator: &mut self.evaluator,
            decision_evaluator: &mut self.decision_evaluator,
            document_order: &mut self.document_order,
            config: &self.config,
            earliest_timer_ms: self.earliest_timer_ms,
            postpones_starts: self.postpones_starts,
            free_memory_bytes: self.memory_limits.free_bytes,
            level: self.level,
            exceeds_level: false,
            warnings: String::new(),
            header,
            target: self.target,
            input_branches: None,
        }
    }
}

fn contains(body: &[u8], pattern: &[u8]) -> bool {
    body.windows(pattern.len()).any(|part| part == pattern)
}

/// The message of a panic.
pub(super) fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
    text.unwrap_or_else(|| "processing failed without a message".to_owned())
}
