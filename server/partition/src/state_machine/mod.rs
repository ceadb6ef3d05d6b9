//! The engine of a partition and the state that depends on its progress: effects that wait for their commit, queries,
//! undelivered jobs, and the pacing of sweeps and throttled instances.
//!
//! The state machine does not access the journal or other replicas. The caller passes in the index of each entry and
//! the commit index.

mod admission;
mod pending_effects;
mod query;
mod stage_times;
mod undelivered_jobs;

use tidemill_core::ids::PartitionId;
use tidemill_core::stages::StageHistograms;
use tidemill_core::time::{Clock, Now, Timestamp};
use tidemill_engine::state::{JobState, State};
use tidemill_engine::{ApplyError, Effects, Engine, MemoryLimits, Pending, Processed};
use tidemill_record::frame::{FrameKind, RefusalFrame, encoded};
use tidemill_record::{Input, SliceOut};

pub use admission::{MemoryHeadroom, Pressure, Refusal};
pub(crate) use admission::{is_out_of_space, refusal};
pub use pending_effects::EffectKind;
pub(crate) use pending_effects::PendingEffects;
pub(crate) use query::PendingQuery;
pub use query::QueryMetrics;
pub(crate) use undelivered_jobs::UndeliveredJobs;

use query::Queries;
use stage_times::StageTimes;

/// The pause after a sweep that wrote nothing although something was due, ns.
const EMPTY_SWEEP_PAUSE_NS: u64 = 10_000_000;
/// The pause after a small sweep, ns. It batches the work that becomes due meanwhile into one entry, and keeps a timer
/// that reschedules itself immediately from making the shard spin.
const SMALL_SWEEP_PAUSE_NS: u64 = 1_000_000;
/// A sweep with at least this many records is followed by the next one without a pause.
const LARGE_SWEEP_RECORD_COUNT: u32 = 200;
/// The pause of throttled instances for each record that they write, ns. A record costs 1.5 us, so together they use
/// about an eighth of a core, and a similar share of the disk.
const THROTTLED_PAUSE_NS_PER_RECORD: u64 = 10_000;
/// The pause is also at least this long for each byte of the records, ns: 20 MB per second.
const THROTTLED_PAUSE_NS_PER_BYTE: u64 = 50;
/// Shorter pauses are accumulated first, so that small entries share a write, ns.
const THROTTLED_PAUSE_NS_MIN: u64 = 5_000_000;
/// The pause is this many times as long while a sink lags, so that other instances are not refused.
const SINK_LAG_PAUSE_FACTOR: u64 = 30;
/// The interval at which the lag is checked during such a pause, ns.
const SINK_LAG_CHECK_NS: u64 = 20_000_000;
/// The number of entries between two measurements of the memory usage, each of which visits all tables.
const MEMORY_CHECK_ENTRY_COUNT: u64 = 16;
/// After an entry of this size the memory is measured at once, bytes.
const LARGE_ENTRY_BYTES: usize = 32 << 10;

/// With this much headroom, both thresholds are multiplied by the factor. At most 32 MiB of entries then go unmeasured.
const AMPLE_HEADROOM_BYTES: usize = 256 << 20;
const AMPLE_HEADROOM_FACTOR: usize = 8;
/// gRPC's ABORTED. Gateways do not retry the command, because its outcome is unknown.
const ABORTED: i32 = 10;
const OUTCOME_UNKNOWN: &str =
    "The partition's leader changed before the command was committed, so its outcome is unknown";

/// The status code for a command that was passed to the leader and whose outcome is unknown.
#[cfg(not(feature = "sabotage"))]
pub fn aborted() -> i32 {
    ABORTED
}

/// The status code for an unknown outcome, or a retryable code if that fault is injected.
#[cfg(feature = "sabotage")]
pub fn aborted() -> i32 {
    let planted = crate::sabotage::is_injected(crate::sabotage::InjectedFault::RetryAfterHandOver);
    if planted { 14 } else { ABORTED }
}

/// The state machine of one replica.
pub(crate) struct StateMachine {
    partition: PartitionId,
    pub(crate) engine: Engine,
    /// Effects of the entry that is being processed.
    effects: Effects,
    pub(crate) pending: PendingEffects,
    /// The applied index. It exceeds the commit index only on a leader.
    applied: u64,
    pub(crate) undelivered: UndeliveredJobs,
    queries: Queries,
    stage_times: StageTimes,
    stages: StageHistograms,
    /// The memory usage of the tables at the last measurement, in bytes.
    memory_bytes: usize,
    /// The size at which new instances are refused, and the additional headroom for other work.
    pub(crate) memory_bytes_max: usize,
    memory_bytes_beyond: usize,
    /// The size at which the memory is exhausted, and the most that one instance may use without waiting.
    memory_bytes_exhausted: usize,
    instance_bytes_max: usize,
    /// The size of all entries that were processed or applied.
    pub(crate) entry_bytes: u64,
    /// The earliest time of the next sweep, monotonic ns.
    next_sweep_ns: u64,
    /// Throttled instances are paused until this time, monotonic ns.
    throttled_until_ns: u64,
    /// The accumulated pause that has not been applied yet, ns.
    owed_pause_ns: u64,
    /// Until this time, they also wait while a sink lags.
    sink_pause_until_ns: u64,
}

impl StateMachine {
    pub(crate) fn new(
        partition: PartitionId,
        mut engine: Engine,
        (applied, undelivered): (u64, UndeliveredJobs),
        (stages, queries): (StageHistograms, QueryMetrics),
        memory_bytes_max: usize,
    ) -> Self {
        engine.start_upgrade_scans();
        Self {
            partition,
            memory_bytes: engine.memory_bytes(),
            engine,
            effects: Effects::default(),
            pending: PendingEffects::default(),
            applied,
            undelivered,
            queries: Queries::new(queries),
            stage_times: StageTimes::default(),
            stages,
            memory_bytes_max,
            memory_bytes_beyond: memory_bytes_max / 8,
            memory_bytes_exhausted: usize::MAX,
            instance_bytes_max: usize::MAX,
            entry_bytes: 0,
            next_sweep_ns: 0,
            throttled_until_ns: 0,
            owed_pause_ns: 0,
            sink_pause_until_ns: 0,
        }
    }

    pub(crate) fn applied(&self) -> u64 {
        self.applied
    }

    pub(crate) fn set_applied(&mut self, index: u64) {
        self.applied = index;
    }

    /// Recomputes the memory limits from the current usage and the memory that is still available.
    pub(crate) fn set_memory_headroom(&mut self, headroom: MemoryHeadroom) {
        self.memory_bytes = self.engine.memory_bytes();
        self.memory_bytes_max = self.memory_bytes.saturating_add(headroom.for_new);
        self.memory_bytes_beyond = headroom.beyond;
        self.memory_bytes_exhausted = self.memory_bytes.saturating_add(headroom.for_running);
        self.instance_bytes_max = headroom.for_instance;
        self.update_memory_limits();
    }

    /// Buffers keep the size of the largest entry until this is called.
    pub(crate) fn release_unused_memory(&mut self) {
        self.engine.release_unused_memory();
        self.effects = Effects::default();
        if self.pending.is_empty() {
            self.pending = PendingEffects::default();
        }
    }

    fn update_memory_limits(&mut self) {
        self.engine.set_memory_limits(MemoryLimits {
            free_bytes: self.memory_bytes_exhausted.saturating_sub(self.memory_bytes),
            instance_bytes_max: self.instance_bytes_max,
        });
    }

    /// The state machine's part of the load. The caller adds that of the log.
    pub(crate) fn pressure(&self, now_ns: u64) -> Pressure {
        Pressure {
            held_bytes: self.pending.byte_count(),
            leftover_commands: self.engine.pending_count(),
            stalled_ns: self.stage_times.stalled_ns(now_ns),
            waits_for_others: self.stage_times.waits_for_others(),
            held_message_bytes: self.engine.held_message_bytes(),
            state_bytes: self.memory_bytes,
            state_bytes_max: self.memory_bytes_max,
            state_bytes_beyond: self.memory_bytes_beyond,
            state_bytes_exhausted: self.memory_bytes_exhausted,
            ..Pressure::default()
        }
    }

    /// Lets the engine write entry `index` into `out`. If it does, the caller
    /// appends the entry and calls [`Self::hold_effects`].
    pub(crate) fn process(
        &mut self,
        index: u64,
        now_ms: i64,
        out: &mut SliceOut<'_>,
        process: impl FnOnce(&mut Engine, u64, i64, &mut SliceOut<'_>, &mut Effects) -> Processed,
    ) -> Processed {
        let first_position = self.engine.next_position();
        self.effects.clear();
        let processed = process(&mut self.engine, index, now_ms, out, &mut self.effects);
        assert!(!out.overflowed(), "the engine bounds its batch");
        let Processed::Entry(entry) = processed else {
            // Commands that are sent to other partitions again depend on entries that were appended before.
            self.pending.hold(index - 1, &self.effects);
            self.engine.undo_after(index - 1);
            if let Processed::Refused(refusal) = &processed {
                self.push_refusal(refusal, index - 1);
            }
            return processed;
        };
        assert_eq!(entry.first_position, first_position, "positions have no gaps");
        self.entry_bytes += out.bytes().len() as u64;
        let has_headroom = self.memory_bytes_max.saturating_sub(self.memory_bytes) >= AMPLE_HEADROOM_BYTES;
        let factor = if has_headroom { AMPLE_HEADROOM_FACTOR } else { 1 };
        if index.is_multiple_of(MEMORY_CHECK_ENTRY_COUNT * factor as u64)
            || out.bytes().len() >= LARGE_ENTRY_BYTES * factor
        {
            self.memory_bytes = self.engine.memory_bytes();
            self.update_memory_limits();
        }
        processed
    }

    /// Holds the effects of the entry that was just appended until it is committed. `sent_ns` is when the gateway sent
    /// its command, or -1 if that is unknown.
    pub(crate) fn hold_effects(&mut self, index: u64, sent_ns: i64, turn_ns: u64) {
        self.pending.hold(index, &self.effects);
        self.stage_times.appended(index, sent_ns, turn_ns, &self.stages);
    }

    /// Applies an entry that another leader wrote, or that was written before the last startup.
    pub(crate) fn apply(&mut self, index: u64, records: &[u8]) -> Result<(), ApplyError> {
        self.engine.apply(index, records)?;
        self.entry_bytes += records.len() as u64;
        self.undelivered.note(index, records);
        Ok(())
    }

    /// Records the latency of the entries that are now durable locally.
    pub(crate) fn note_durable(&mut self, index: u64, now_ns: u64) {
        self.stage_times.durable(index, now_ns, &self.stages);
    }

    /// Records the latency of the entries that are now committed.
    pub(crate) fn note_committed(&mut self, index: u64, now_ns: u64) {
        self.stage_times.committed(index, now_ns, &self.stages);
    }

    /// When the oldest entry that is not committed was appended, monotonic ns.
    pub(crate) fn oldest_uncommitted_ns(&self) -> Option<u64> {
        self.stage_times.oldest_reached_ns()
    }

    /// Whether an effect or a query waits for a commit.
    pub(crate) fn is_awaited(&self) -> bool {
        !self.pending.is_empty() || !self.queries.is_empty()
    }

    /// Passes the effects of committed entries to `take` until it returns `false`. Returns whether any remain.
    pub(crate) fn release(
        &mut self,
        committed: u64,
        now_ns: u64,
        take: impl FnMut(EffectKind, &[u8]) -> bool,
    ) -> bool {
        self.pending.release(committed, take);
        self.stage_times.answered(committed, now_ns, &self.stages);
        self.pending.has_releasable(committed)
    }

    /// The index up to which all effects were released, so that the next startup need not repeat them.
    pub(crate) fn settled(&self, committed: u64, is_serving: bool) -> u64 {
        if is_serving && self.undelivered.is_empty() {
            self.pending.first_index().map_or(committed, |first| committed.min(first - 1))
        } else {
            self.undelivered.settled()
        }
    }

    /// Rolls the tables back to the commit index. The commands of later entries fail with an unknown outcome,
    /// because these entries stay in the log and may still be committed.
    pub(crate) fn lose_leadership(&mut self, committed: u64) {
        let (pending, engine) = (&mut self.pending, &mut self.engine);
        let mut refused = Vec::new();
        pending.drop_after(committed, |kind, bytes| {
            let EffectKind::Frame(tag) = kind else { return };
            let id = Input::new(bytes).take_signed().expect("gateway frames start with an ID");
            match FrameKind::from_tag(tag) {
                Some(FrameKind::Answer | FrameKind::QueryAnswer | FrameKind::Refusal) => refused.push(id),
                Some(FrameKind::Push) => engine.add_credit(id, 1),
                _ => {}
            }
        });
        #[cfg(feature = "sabotage")]
        let keeps = crate::sabotage::is_injected(crate::sabotage::InjectedFault::SkipUndo);
        #[cfg(not(feature = "sabotage"))]
        let keeps = false;
        let last_kept = if keeps { self.applied.max(committed) } else { committed };
        engine.lose_leadership(last_kept, |request_id| refused.push(request_id));
        // The marks of the scan may have been undone.
        engine.start_upgrade_scans();
        for request_id in refused.into_iter().filter(|id| *id >= 0) {
            let refusal = RefusalFrame {
                request_id,
                code: aborted(),
                message: OUTCOME_UNKNOWN,
                transient: false,
                moved_to: 0,
            };
            pending.push(committed, EffectKind::Frame(FrameKind::Refusal as u32), &encoded(&refusal));
        }
        self.applied = self.applied.min(committed);
        self.stage_times.forget_uncommitted();
        self.undelivered = UndeliveredJobs::new(committed);
    }

    /// Replaces the state with that of a snapshot at `index`.
    pub(crate) fn adopt(&mut self, state: Box<State>, index: u64) {
        assert!(index > self.applied, "a snapshot is newer than the applied index");
        self.engine.adopt(state, index);
        self.applied = index;
        self.undelivered = UndeliveredJobs::new(index);
    }

    /// The next leftover command. Throttled instances are skipped while they wait, and while expensive work is paused.
    pub(crate) fn next_leftover(&self, is_paused: bool, now_ns: u64) -> Option<Pending> {
        let next = self.engine.next_pending(is_paused || now_ns < self.throttled_until_ns);
        next.filter(|_| !self.engine.is_undo_log_full())
    }

    /// Makes throttled instances wait, because one of them has written this many records and bytes.
    pub(crate) fn throttle(&mut self, record_count: u32, bytes: u64, now_ns: u64) {
        self.owed_pause_ns += (u64::from(record_count) * THROTTLED_PAUSE_NS_PER_RECORD)
            .max(bytes * THROTTLED_PAUSE_NS_PER_BYTE);
        if self.owed_pause_ns < THROTTLED_PAUSE_NS_MIN {
            return;
        }
        let pause_ns = std::mem::take(&mut self.owed_pause_ns);
        self.throttled_until_ns = now_ns + pause_ns;
        self.sink_pause_until_ns = now_ns + pause_ns * SINK_LAG_PAUSE_FACTOR;
    }

    /// Whether throttled instances have to wait if a sink lags. They do not while timers would wait behind them.
    pub(crate) fn may_wait_for_sink(&self, now_ns: u64) -> bool {
        now_ns < self.sink_pause_until_ns && !self.engine.has_unprocessed_due()
    }

    /// Accounts for the time that a client's command has waited for the shard.
    pub(crate) fn note_arrival(&mut self, sent_ns: i64, turn_ns: u64) {
        self.stage_times.arrived(sent_ns, turn_ns);
    }

    /// The total time that commands have waited for the shard since the last call, ns.
    pub(crate) fn take_queued_ns(&mut self) -> u64 {
        std::mem::take(&mut self.stage_times.queued_ns)
    }

    /// When throttled instances may continue, or `None` if none are paused.
    pub(crate) fn next_throttled_ns(&self, now_ns: u64) -> Option<u64> {
        let next_ns = if now_ns < self.throttled_until_ns {
            self.throttled_until_ns
        } else {
            self.sink_pause_until_ns.min(now_ns + SINK_LAG_CHECK_NS)
        };
        (now_ns < next_ns && self.engine.has_pending()).then_some(next_ns)
    }

    /// Whether work is due and the pause after the last sweep is over.
    pub(crate) fn is_sweep_due(&self, now: Now) -> bool {
        let is_due = self.engine.next_due_ms().is_some_and(|due| due <= now.wall.ms());
        is_due && self.next_sweep_ns <= now.monotonic_ns
    }

    /// Schedules the pause after a sweep that wrote `record_count` records.
    pub(crate) fn note_sweep(&mut self, record_count: u32, now_ns: u64) {
        let pause_ns = match record_count {
            0 => EMPTY_SWEEP_PAUSE_NS,
            LARGE_SWEEP_RECORD_COUNT.. => 0,
            _ => SMALL_SWEEP_PAUSE_NS,
        };
        self.next_sweep_ns = now_ns + pause_ns;
    }

    /// When the next sweep is due, monotonic ns.
    pub(crate) fn next_sweep_ns(&self, clock: &Clock) -> Option<u64> {
        let due = self.engine.next_due_ms()?;
        Some(clock.monotonic_ns_at(Timestamp(due)).max(self.next_sweep_ns))
    }

    /// The next job whose activation may not have reached its client, if it is still activated.
    pub(crate) fn take_undelivered(&mut self) -> Option<i64> {
        let (key, delivery) = self.undelivered.take().expect("the queue is not empty");
        if delivery == undelivered_jobs::Delivery::Unknown && self.engine.state().holds_permit(key) {
            return None;
        }
        let is_activated =
            |state: &State| state.job(key).is_some_and(|job| job.job_state() == JobState::Activated);
        // If the job is spilled, processing the command checks its state.
        self.engine.look(is_activated).unwrap_or(true).then_some(key)
    }

    fn partition(&self) -> PartitionId {
        self.partition
    }
}
