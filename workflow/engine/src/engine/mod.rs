//! The engine of one partition.

mod batch;
mod batch_items;
mod batch_operations;
mod compilation;
mod counters;
mod dead_ends;
mod dry_run;
mod due;
mod held_inputs;
mod in_flight;
mod leftovers;
mod memory;
mod migration;
mod missing_rows;
mod order;
mod preemption;
mod push;
mod query;
mod replay;
mod resend;
mod rewind;
mod snapshot;
mod spilling;
mod timer_shares;
mod transit;
mod waiting;
mod wanted_rows;

pub use batch::step_fingerprint;
pub use leftovers::Pending;
pub use memory::MemoryLimits;
pub use query::{InstanceEvents, QueryError, QueryResult, event_of_row, instance_of_row};
pub use snapshot::{StateCheck, StateCheckpointLoader, StateLoader};
pub use spilling::Spilling;

use std::collections::VecDeque;

use thiserror::Error;
use tidemill_dmn::DecisionEvaluator;
use tidemill_feel::Evaluator;
use tidemill_feel::budget::Reading;
use tidemill_record::frame::{RefusalFrame, StreamOpenFrame};
use tidemill_record::print::check_value;
use tidemill_record::{Malformed, RejectionType, SliceOut, ValueType};

use self::counters::Counters;
use self::preemption::{Abandons, Preemption};
use crate::awaiting_clients::AwaitingClients;
use crate::backlog::{Arrival, Backlog, Origin, Place, Usage};
use crate::buffers::Buffers;
use crate::command::{Blocked, Command, Entry, Processed};
use crate::config::{EngineConfig, OnlineConfig};
use crate::context::FollowUp;
use crate::definition::Definitions;
use crate::document_order::DocumentOrder;
use crate::effects::Effects;
use crate::inbox;
use crate::input_collections::InputCollectionCache;
use crate::instance::Target;
use crate::keys::KeyGenerator;
use crate::log::Log;
use crate::positions::{is_recovery, lost_positions};
use crate::state::{Counter, ShownTime, State};
use crate::streams::JobStreams;
use crate::table::{Registry, WantedRows};

/// An error in records that were to be applied. The log was not written by this engine.
#[derive(Debug, Error)]
pub enum ApplyError {
    /// The bytes are not records.
    #[error("the entry contains a {0}")]
    Malformed(#[from] Malformed),
    /// No applier exists for the event.
    #[error("no applier for {value_type} {intent} of record version {version} at position {position}")]
    NoApplier {
        /// The name of the value type.
        value_type: &'static str,
        /// The name of the intent.
        intent: &'static str,
        /// The version of the record.
        version: u16,
        /// The position of the event.
        position: i64,
    },
    /// The value of the event cannot be decoded.
    #[error("cannot decode the event at position {position}: {error}")]
    Value {
        /// The position of the event.
        position: i64,
        /// The decoding error.
        error: Malformed,
    },
    /// The position of a record does not follow that of the previous one.
    #[error("unexpected record position {found} after position {last}")]
    Gap {
        /// The position of the previous record.
        last: i64,
        /// The position of the record.
        found: i64,
    },
    /// These rows have to come back into memory before. The state is unchanged.
    #[error("the rows of {} key ranges are not in memory", .0.len())]
    Missing(Vec<WantedRows>),
    /// The large model with this key has to be compiled first. The state is unchanged.
    #[error("model {0} is not compiled")]
    MissingModel(i64),
    /// This release cannot read a model that the entry needs. The state is unchanged.
    #[error("{0}")]
    UnreadableModel(String),
}

/// The engine of one partition.
pub struct Engine {
    config: EngineConfig,
    config_version: u64,
    /// Boxed, because the table headers take more than 100 KB.
    state: Box<State>,
    definitions: Definitions,
    streams: JobStreams,
    awaiting: AwaitingClients,
    queue: VecDeque<FollowUp>,
    backlog: Backlog,
    /// The origin of the commands that the current entry leaves.
    origin: Origin,
    /// The work of the batch that has left them.
    usage: Usage,
    /// Whether the current batch may have follow-up commands for several root process instances.
    may_cross_instances: bool,
    sweeps: due::Sweeps,
    dead_end_checks: dead_ends::DeadEndChecks,
    migration: migration::Migration,
    repair_cursor: rewind::RepairCursor,
    /// Not stored.
    memory_limits: MemoryLimits,
    /// The earliest due date of timers that the current command creates, epoch ms.
    earliest_timer_ms: i64,
    /// The wall-clock time of the current entry, epoch ms. The entry has another timestamp if the clock shows another time.
    wall_clock_ms: i64,
    /// Whether the clock showed another time than the machine's when the current entry began.
    was_changed: bool,
    /// The counters of the state; `None` after it was rolled back or replaced.
    counters: Option<Counters>,
    /// The key generator of the current entry.
    keys: KeyGenerator,
    /// The scopes whose tokens the current command has moved.
    changed_scopes: Vec<i64>,
    input_collections: InputCollectionCache,
    buffers: Buffers,
    evaluator: Evaluator,
    decision_evaluator: DecisionEvaluator,
    /// The reading of the evaluation budget when the current entry began.
    entry_start: Reading,
    preemption: Preemption,
    document_order: DocumentOrder,
    /// A copy of the current command. The log buffer changes while it is processed.
    current: Vec<u8>,
    /// What the current command activates, if that is known without reading it.
    target: Option<Target>,
    resending: resend::Resending,
    transit: transit::Transit,
}

impl Engine {
    /// Changes settings for later commands.
    pub fn reconfigure(&mut self, version: u64, online: OnlineConfig) {
        self.config_version = version;
        self.config.zone = online.zone;
        self.config.has_unique_business_ids = online.has_unique_business_ids;
        self.config.idempotency_ms = online.idempotency_ms;
    }

    /// The version in the last call of [`Engine::reconfigure`]; 0 for a new engine.
    pub fn config_version(&self) -> u64 {
        self.config_version
    }

    /// Creates an engine with an empty state.
    pub fn new(config: EngineConfig) -> Self {
        assert!(config.partition_id >= config.first_partition, "a partition is one of its topic's");
        assert!(config.max_commands_in_batch >= 1, "a batch holds at least its own command");
        let keys = KeyGenerator::new(config.partition_id, 0, 0);
        let definitions = Definitions::new(config.compiled_bytes_max);
        Self {
            config_version: 0,
            config,
            state: Box::new(State::new()),
            definitions,
            streams: JobStreams::default(),
            awaiting: AwaitingClients::default(),
            queue: VecDeque::new(),
            backlog: Backlog::default(),
            origin: Origin::default(),
            usage: Usage::default(),
            may_cross_instances: false,
            sweeps: due::Sweeps::new(),
            dead_end_checks: dead_ends::DeadEndChecks::default(),
            migration: migration::Migration::default(),
            repair_cursor: rewind::RepairCursor::START,
            memory_limits: MemoryLimits::NONE,
            earliest_timer_ms: i64::MIN,
            wall_clock_ms: 0,
            was_changed: false,
            counters: None,
            keys,
            changed_scopes: Vec::new(),
            input_collections: InputCollectionCache::default(),
            buffers: Buffers::default(),
            evaluator: Evaluator::new(),
            decision_evaluator: DecisionEvaluator::new(),
            entry_start: Reading::now(),
            preemption: Preemption::new(),
            document_order: DocumentOrder::default(),
            current: Vec::new(),
            target: None,
            resending: resend::Resending::NEW,
            transit: transit::Transit::UNKNOWN,
        }
    }

    /// Processes a command and its follow-ups in one entry. `entry_index` has to increase with each call. `out` has to
    /// be empty and receives the records. The caller has to hold back `effects` until the entry is committed.
    pub fn process(
        &mut self,
        entry_index: u64,
        command: &Command<'_>,
        now_ms: i64,
        out: &mut SliceOut<'_>,
        effects: &mut Effects,
    ) -> Processed {
        self.process_arrived(entry_index, (command, &Arrival::at(now_ms, -1)), now_ms, out, effects)
    }

    /// Like [`Self::process`], for a command that may have waited.
    pub fn process_arrived(
        &mut self,
        entry_index: u64,
        (command, arrival): (&Command<'_>, &Arrival),
        mut now_ms: i64,
        out: &mut SliceOut<'_>,
        effects: &mut Effects,
    ) -> Processed {
        if command.request_id < 0 {
            // A command from another partition has at least its sender's time. Point-in-time recovery relies on that.
            now_ms = now_ms.max(arrival.at_ms);
        }
        self.definitions.deployment.clone_from(&arrival.parsed);
        self.attempt(None, out, effects, |engine, out, effects| {
            let mut log = engine.begin_entry(entry_index, now_ms, out);
            if rewind::is_reset(command.value_type, command.intent) {
                engine.rewind(now_ms, &mut log);
            }
            let early = if engine.needs_parsing(command) {
                Some(Processed::Blocked(Blocked::Parsing))
            } else if let Some(lane) = engine.lane_if_blocked(command, arrival.at_ms, log.timestamp) {
                let held =
                    engine.backlog.hold_command(Place::Lane(lane), command, engine.origin.ticket, arrival);
                Some(held.map_or_else(Processed::Refused, |()| Processed::Blocked(Blocked::Steps)))
            } else {
                if is_recovery(command.value_type, command.intent) {
                    log.next_position += lost_positions(log.next_position, now_ms);
                }
                if command.request_id >= 0 {
                    engine.preemption.abandons = Abandons::Batch;
                }
                engine.run_input(command, &mut log, effects).err().map(Processed::Refused)
            };
            let processed = engine.end_entry(&log);
            early.unwrap_or(processed)
        })
    }

    /// Processes a command of a client or of another partition that does not have to wait.
    #[inline]
    fn run_input(
        &mut self,
        command: &Command<'_>,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) -> Result<(), RefusalFrame<'static>> {
        if self.state.has_grown()
            && let Some(refusal) = crate::growth::forwarding::refusal(&self.state, &self.config, command)
        {
            return Err(refusal);
        }
        if dry_run::is_planned(command) {
            self.run_planned(command, log, effects);
        } else if command.value_type != ValueType::ProcessMessageSubscription
            || self.state.deferrals.is_empty()
            || !inbox::is_repeated_message(&self.state, command.value)
        {
            self.run_client_command(command, log, effects);
        }
        self.mark_dead_ends(log, effects);
        Ok(())
    }

    /// Writes a client's command and processes its batch.
    fn run_client_command(&mut self, command: &Command<'_>, log: &mut Log<'_, '_>, effects: &mut Effects) {
        self.earliest_timer_ms = i64::MIN;
        let savepoint = log.savepoint();
        (log.source_position, log.operation_reference) = (-1, command.operation_reference);
        let position = log.next_position;
        // The log contains only values that can be decoded. Exporters and followers depend on that.
        let readable = check_value(command.value_type, command.value);
        let value = if readable.is_ok() { command.value } else { &[] };
        let mut written = log.raw_command(command.key, command.value_type, command.intent, value);
        let fits = !log.overflowed();
        if !fits {
            log.roll_back_to(savepoint);
            written = log.raw_command(command.key, command.value_type, command.intent, &[]);
        }
        log.mark_processed(written);
        log.source_position = position;
        self.current.clear();
        self.current.extend_from_slice(log.bytes(written));
        if let Err(malformed) = readable {
            let reason = format!("Expected to read the command, but it holds a {malformed}");
            let rejection = (RejectionType::InvalidArgument, reason.as_str());
            self.reject_current(log, effects, command.request_id, rejection);
        } else if fits {
            self.run_batch(log, effects, command.request_id);
            if command.value_type == ValueType::JobBatch && log.next_position == position + 1 {
                // An activation that has changed nothing is only a read.
                log.roll_back_to(savepoint);
            }
        } else {
            let reason = "Expected to process the command, but it exceeds the size of a batch";
            let rejection = (RejectionType::ExceededBatchRecordSize, reason);
            self.reject_current(log, effects, command.request_id, rejection);
        }
    }

    fn begin_entry<'b, 'm>(
        &mut self,
        entry_index: u64,
        now_ms: i64,
        out: &'b mut SliceOut<'m>,
    ) -> Log<'b, 'm> {
        assert_eq!(out.bytes().len(), 0, "an entry starts with an empty output");
        self.entry_start = Reading::now();
        (self.origin, self.usage) =
            (Origin { ticket: self.backlog.next_ticket(), ..Origin::default() }, Usage::default());
        self.preemption.abandons = Abandons::Nothing;
        self.streams.entry_begins();
        self.awaiting.entry_begins();
        self.state.begin_entry(entry_index);
        self.dead_end_checks.noted.clear();
        let counters = self.counters();
        self.keys = KeyGenerator::new(self.config.partition_id, counters.key, now_ms);
        if counters.key == 0 && self.config.is_restored {
            self.keys.skip_lost();
        } else if let Some(time_ms) = self.config.restarted_ms {
            self.keys.skip_until(time_ms);
        }
        self.wall_clock_ms = now_ms.max(counters.timestamp);
        let shown = self.state.shown_time();
        self.was_changed = shown != ShownTime::Machine;
        let timestamp = shown.at(self.wall_clock_ms);
        self.origin.at_ms = timestamp;
        Log::new(out, counters.position + 1, timestamp)
    }

    /// The counters of the state. They are read from it once.
    fn counters(&mut self) -> Counters {
        *self.counters.get_or_insert_with(|| Counters::load(&self.state))
    }

    fn end_entry(&mut self, log: &Log<'_, '_>) -> Processed {
        assert!(!log.overflowed(), "records that did not fit were rolled back");
        let before = self.counters();
        if !self.state.pending.is_empty() {
            self.index(self.new_leftovers(), self.usage);
        }
        if log.record_count > 0 {
            let timestamp = if self.was_changed { before.timestamp } else { log.timestamp };
            self.store_counters(Counters {
                key: self.keys.last(),
                position: log.next_position - 1,
                timestamp,
            });
        }
        self.state.end_entry();
        self.plan_resend(self.wall_clock_ms, log.record_count > 0);
        self.note_transit(log.timestamp);
        match log.record_count {
            0 => Processed::Unchanged,
            record_count => Processed::Entry(Entry {
                record_count,
                first_position: before.position + 1,
                last_position: log.next_position - 1,
                timestamp: log.timestamp,
            }),
        }
    }

    fn store_counters(&mut self, counters: Counters) {
        counters.store(&self.counters(), &mut self.state);
        self.counters = Some(counters);
    }

    /// Undoes all entries after this one.
    pub fn undo_after(&mut self, entry_index: u64) {
        if self.undo_instances_after(entry_index) {
            self.definitions.clear();
        }
    }

    /// Like [`Self::undo_after`], but keeps the compiled models, so no undone entry may have deployed one. Returns whether
    /// any record was undone.
    pub fn undo_instances_after(&mut self, entry_index: u64) -> bool {
        let position = self.next_position();
        self.state.undo_after(entry_index);
        self.counters = None;
        let has_undone = self.next_position() != position;
        if has_undone {
            self.input_collections.clear();
            self.backlog.clear();
            self.sweeps.unprocessed = due::UnprocessedDue::NONE;
            self.awaiting = AwaitingClients::default();
        }
        has_undone
    }

    /// Undoes all entries after the committed one, because this replica is no longer the leader. `unanswered` is called
    /// with the ids of requests that were waiting for a result and will get no answer from this replica.
    pub fn lose_leadership(&mut self, committed_index: u64, unanswered: impl FnMut(i64)) {
        self.awaiting.remove_all(unanswered);
        self.backlog.clear();
        self.undo_after(committed_index);
    }

    /// Releases the undo data of entries up to this one. They are committed and cannot be undone any more.
    pub fn release(&mut self, up_to_entry_index: u64) {
        self.state.undo.release(up_to_entry_index);
    }

    /// Sets whether timer start events are postponed. The caller postpones them while it refuses new instances of
    /// clients.
    pub fn postpone_starts(&mut self, holds: bool) {
        self.sweeps.postpones_starts = holds;
    }

    /// Sets [`EngineConfig::logs_job_variables`].
    pub fn log_job_variables(&mut self, is_on: bool) {
        self.config.logs_job_variables = is_on;
    }

    /// A digest of all tables. Equal states have equal digests.
    pub fn digest(&self) -> u64 {
        self.state.digest()
    }

    /// The state, for tests and snapshots.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// The memory used by rows and indexes, bytes.
    pub fn memory_bytes(&self) -> usize {
        self.state.memory().used
    }

    /// The memory of compiled processes and decisions, bytes.
    pub fn compiled_bytes(&self) -> usize {
        self.definitions.memory_bytes()
    }

    /// The position of the next record.
    pub fn next_position(&self) -> i64 {
        self.counters.map_or_else(|| self.state.counter(Counter::Position), |counters| counters.position) + 1
    }

    /// A key above all that the leader has generated so far.
    pub fn key_bound(&self) -> i64 {
        self.keys.upper_bound()
    }

    /// Sets [`EngineConfig::is_restored`], which a broker may learn only after it has opened the partition.
    pub fn mark_restored(&mut self) {
        self.config.is_restored = true;
    }

    /// Whether the log has no records, and has to start with CLUSTER RECOVER because of [`EngineConfig::is_restored`].
    #[inline]
    pub fn needs_initial_recovery(&self) -> bool {
        self.config.is_restored && self.next_position() == 1
    }

    /// Opens a job stream. Returns false if there are too many streams.
    pub fn open_stream(&mut self, frame: &StreamOpenFrame<'_>) -> bool {
        self.streams.open(frame, true)
    }

    /// Opens a stream of a client that is connected to another broker. It gets the jobs for which no local stream has
    /// credit.
    pub fn open_remote_stream(&mut self, frame: &StreamOpenFrame<'_>) -> bool {
        self.streams.open(frame, false)
    }

    /// Adds credit to a stream for more jobs.
    pub fn add_credit(&mut self, stream_id: i64, credit: i32) {
        self.streams.add_credit(stream_id, credit);
    }

    /// Closes a stream. Jobs that were pushed to it but did not reach the client have to be returned with JOB YIELD
    /// commands.
    pub fn close_stream(&mut self, stream_id: i64) {
        self.streams.close(stream_id);
    }
}
