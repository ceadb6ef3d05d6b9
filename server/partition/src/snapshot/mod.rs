//! Takes, verifies, loads, sends and receives the snapshots of one partition, and compacts the log that they cover.
//!
//! The shard's thread performs I/O only by submitting operations to its `Io`. Blocking reads, such as verifying a
//! snapshot or loading a received one, run on a helper thread.
//!
//! Fault model: a crash at any operation, arbitrary corruption at rest, and a full disk. Invariants:
//! - A snapshot is valid once its entry is committed and durable in the local log, its file is durable under its final
//!   name, and everything written for it has been read back and matches the digests of the tables.
//! - At most two are retained. They share only spill files, which have two copies. The log after the *older* snapshot
//!   is retained, or the whole log while there is only one. Startup therefore survives the loss of any one file,
//!   except for a snapshot that was received, which can be the only local copy until the next one is taken.
//! - A spill file is deleted only when neither the tables nor a retained or unfinished snapshot refer to it.
//! - An error in this module fails the snapshot, never the partition.

mod ahead;
mod backup;
mod block;
mod checkpoint;
mod compaction;
mod compat;
mod content;
mod driver;
mod encoder;
mod export;
mod helper;
mod listing;
mod meta;
mod part_reader;
mod read;
mod receiving;
mod schedule;
mod sending;
mod startup;
mod store;
mod stored;
mod task;
#[cfg(test)]
mod tests;
mod verification;

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use tidemill_core::io::{Completion, Files, Io, Operation, Token};
use tidemill_engine::Engine;
use tidemill_engine::table::DIGEST_VERSION;
use tidemill_journal::{Identity, Journal, LogPosition, Options};

pub use ahead::LoadAhead;
pub use backup::{OpenSnapshot, SnapshotWriter, open_up_to};
pub use block::{FORMAT_VERSION, ROW_BYTES_DEFAULT, ROWS_VERSION};
pub(crate) use block::{u32_at, u64_at};
pub use checkpoint::CheckpointSettings;
pub(crate) use driver::SnapshotDriver;
pub use helper::{Helper, Task};
pub use meta::{SnapshotMeta, first_difference};
pub(crate) use meta::{TABLE_BYTES, put_tables, take_tables};
pub use read::SnapshotError;
pub use receiving::{ChunkResult, IncomingId, Installed};
pub use sending::Offer;
pub use startup::{LoadedPartition, load_partition};
pub use store::{Origin, RetainedSnapshot, SnapshotStore, newest_on_disk, next_on_disk};
pub use stored::StoredState;

use compaction::Compaction;
use receiving::{IncomingSnapshot, RECEIVING};
use schedule::Schedule;
use sending::{SENDING, Transfers};
use task::{SnapshotTask, TaskResult, WRITING};
use verification::Verification;

use crate::spill::{SpillFiles, SpillSettings};

/// The delay before a failed snapshot is retried, ns.
const RETRY_NS: u64 = 10_000_000_000;
const REMOVING: u64 = 2;

/// How a partition takes snapshots.
#[derive(Clone, Debug)]
pub struct SnapshotSettings {
    /// The snapshot directory.
    pub directory: PathBuf,
    /// The cluster and partition that the snapshots belong to.
    pub identity: Identity,
    /// The base of the I/O tokens, whose lowest [`Options::TOKEN_BITS`] bits identify the operation. It must differ
    /// from the journal's base.
    pub token_base: Token,
    /// Whether to bypass the page cache where the filesystem allows it.
    pub direct: bool,
    /// Bytes of rows written at a time.
    pub slice_bytes: usize,
    /// The snapshot interval, in bytes of log. `schedule.rs` extends it for a large state.
    pub log_bytes: u64,
    /// The amount of covered log that is retained for readers, unless the disk is nearly full.
    pub retention_bytes: u64,
    /// The snapshot that was preloaded before the partition is opened.
    pub ahead: LoadAhead,
    /// The maximum size of the instance rows that loading keeps in memory. The limit may be lower at runtime.
    pub hot_bytes_max: usize,
    /// When checkpoints are taken.
    pub checkpoints: CheckpointSettings,
    /// The last number given to a spill file, initially 0. Clones share it, so threads never choose the same number.
    pub last_spill_file: Arc<AtomicU32>,
}

impl SnapshotSettings {
    /// The settings of the spill files, which are stored next to the snapshots.
    pub(crate) fn spill_settings(&self) -> SpillSettings {
        SpillSettings {
            directory: self.directory.clone(),
            direct: self.direct,
            hot_bytes_max: self.hot_bytes_max,
            copied_above: self.checkpoints.copied_above,
            file_bytes: self.checkpoints.file_bytes,
            is_temporary: false,
            last_number: Arc::clone(&self.last_spill_file),
        }
    }
}

/// The partition's progress, which determines the entry of a new snapshot.
#[derive(Clone, Copy)]
pub struct SnapshotPoint<'a> {
    /// The last entry that the engine has processed or applied. It is `None` while the entry's chain value is unknown,
    /// in which case no snapshot can start.
    pub log_position: Option<LogPosition>,
    /// The highest index that is both committed and durable in the local log.
    pub committed: u64,
    /// Appends the encoded Raft configuration as of `log_position`.
    pub configuration: &'a dyn Fn(&mut Vec<u8>),
    /// Whether rows are being copied to spill files, so that a later checkpoint would be smaller.
    pub is_copying: bool,
}

/// Snapshot statistics for metrics and health checks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SnapshotStatus {
    /// Snapshots that were taken and verified.
    pub taken_count: u64,
    /// Snapshots that failed.
    pub failed_count: u64,
    /// Failed snapshots whose rows did not match the digests of the tables.
    pub digest_mismatch_count: u64,
    /// Snapshots that were received from other replicas and installed.
    pub installed_count: u64,
    /// The replica that last started to send a snapshot to this one.
    pub received_from: Option<tidemill_raft::NodeId>,
    /// The index of the newest verified snapshot, or 0 if there is none.
    pub newest_index: u64,
    /// The size of its rows, including those in spill files.
    pub newest_bytes: u64,
    /// Log segments that compaction has removed.
    pub compacted_segment_count: u64,
    /// Snapshots that were taken as checkpoints.
    pub checkpoint_count: u64,
    /// Whether a checkpoint was loaded at startup.
    pub has_loaded_checkpoint: bool,
}

/// The snapshots of one partition, on its shard's thread.
pub struct Snapshots {
    settings: SnapshotSettings,
    store: SnapshotStore,
    helper: Helper,
    task: Option<SnapshotTask>,
    receiving: Option<IncomingSnapshot>,
    outgoing: Transfers,
    /// The number of files that this process has started to write. It makes temporary names unique.
    attempt_count: u64,
    removals: VecDeque<PathBuf>,
    is_removing: bool,
    is_requested: bool,
    /// A snapshot of this entry or a later one has been requested.
    needed_index: u64,
    schedule: Schedule,
    /// The scrub round of the first checkpoint. It differs from start to start.
    first_scrub_round: u64,
    /// Whether the next checkpoint verifies all of its segments.
    needs_full_scrub: bool,
    disk_full: bool,
    compaction: Compaction,
    status: SnapshotStatus,
}

impl Snapshots {
    fn new(settings: SnapshotSettings, store: SnapshotStore, helper: Helper) -> Self {
        let mut status = SnapshotStatus::default();
        if let Some(meta) = store.newest() {
            (status.newest_index, status.newest_bytes) = (meta.index, meta.state_bytes);
            status.has_loaded_checkpoint = meta.is_checkpoint();
        }
        Self {
            settings,
            store,
            helper,
            task: None,
            receiving: None,
            outgoing: Transfers::default(),
            attempt_count: 0,
            removals: VecDeque::new(),
            is_removing: false,
            is_requested: false,
            needed_index: 0,
            schedule: Schedule::default(),
            first_scrub_round: status.newest_index,
            needs_full_scrub: false,
            disk_full: false,
            compaction: Compaction::default(),
            status,
        }
    }

    /// The retained snapshots.
    pub fn store(&self) -> &SnapshotStore {
        &self.store
    }

    /// Statistics for metrics and health checks.
    pub fn status(&self) -> &SnapshotStatus {
        &self.status
    }

    /// Whether the token belongs to a snapshot operation.
    pub fn owns(&self, token: Token) -> bool {
        token.0 >> Options::TOKEN_BITS == self.settings.token_base.0 >> Options::TOKEN_BITS
    }

    /// Requests a snapshot as soon as possible, regardless of the length of the log.
    pub fn request(&mut self) {
        self.is_requested = true;
    }

    /// Requests a snapshot of entry `index` or a later one, unless one already exists.
    pub(crate) fn request_from(&mut self, index: u64) {
        self.needed_index = self.needed_index.max(index);
    }

    /// Whether no operation that modifies files is in flight.
    pub(crate) fn is_at_rest(&self) -> bool {
        let is_taking = self.task.as_ref().is_some_and(SnapshotTask::is_busy);
        let is_receiving = self.receiving.as_ref().is_some_and(IncomingSnapshot::is_busy);
        !is_taking && !is_receiving && !self.is_removing
    }

    /// Continues the counters of `former` after its replica has restarted within the process. Reads for other replicas
    /// may still be in flight, and their completions must not be mistaken for those of new transfers.
    pub(crate) fn continue_from(&mut self, former: &Self) {
        assert!(former.is_at_rest(), "the previous snapshots still have I/O in flight");
        (self.outgoing.number, self.attempt_count) = (former.outgoing.number, former.attempt_count);
    }

    /// Whether a snapshot is being taken.
    pub fn is_taking(&self) -> bool {
        self.task.is_some()
    }

    /// Deletes locally taken snapshots after entry `agreed`, because their tables may have diverged. `has_full_log`
    /// indicates whether the state can be rebuilt from the log alone. Blocking: the process is about to exit.
    ///
    /// # Errors
    /// A file cannot be deleted, or nothing would be left to start from. The message is for the operator.
    pub(crate) fn discard_taken_after(
        &mut self,
        files: &dyn Files,
        agreed: u64,
        has_full_log: bool,
    ) -> Result<(), String> {
        let is_suspect = |it: &RetainedSnapshot| it.origin == Origin::Taken && it.meta.index > agreed;
        if !has_full_log && self.store.retained.iter().all(is_suspect) {
            return Err("the local snapshots may have diverged too, and the state cannot be rebuilt from the log alone; \
                if this happens again, replace the replica's data"
                .to_owned());
        }
        let suspects = self.store.retained.extract_if(.., |it| is_suspect(it));
        for retained in suspects {
            files.unlink(&retained.path).map_err(|error| format!("cannot remove a snapshot: {error}"))?;
        }
        Ok(())
    }

    /// Sets whether the disk is nearly full. While it is, the log is compacted as far as the snapshots allow.
    pub fn set_disk_full(&mut self, full: bool) {
        self.disk_full = full;
        self.is_requested |= full;
        self.compaction.request();
    }

    /// Makes the next start verify the spill files before it relies on them. Blocking: the process is about to exit.
    pub(crate) fn verify_at_next_start(&self, files: &dyn Files) {
        if let Err(error) = checkpoint::request_verification(files, &self.settings.directory) {
            tracing::error!("cannot request a verification of the spill files: {error}");
        }
    }

    /// Records the size of the log after the snapshot that was loaded at startup.
    pub fn note_log_bytes(&mut self, bytes: u64, journal: &Journal) {
        self.schedule.log_mark = -i128::from(bytes);
        // Each startup begins a new segment, so frequent restarts produce a large log with little content.
        let usual = self.settings.retention_bytes.saturating_add(self.interval_bytes().saturating_mul(4));
        if journal.handle().segment_bytes() > usual {
            self.request_from(self.status.newest_index + 1);
        }
    }

    /// The last entry of the older snapshot. Recovery does not need the log up to this position.
    pub fn covered(&self) -> Option<LogPosition> {
        self.store.covered().map(SnapshotMeta::log_position)
    }

    /// Like [`Snapshots::covered`], but retains the entries that the receivers of a snapshot still need.
    pub fn compactable(&self) -> Option<LogPosition> {
        let sent = self.sent_position().filter(|_| !self.disk_full);
        self.covered()
            .into_iter()
            .chain(sent)
            .min_by_key(|log_position| log_position.index)
            .filter(|_| self.covered().is_some())
    }

    /// Resets the schedule when the journal restarts after a received snapshot.
    pub fn note_log_restart(&mut self, journal: &Journal) {
        self.schedule.log_mark = i128::from(journal.status().content_bytes);
    }

    /// Starts a snapshot if one is due, advances writes and transfers, deletes obsolete files and compacts the log.
    /// Call it between entries: once per event loop iteration and after completions. Returns whether the log was
    /// compacted.
    pub fn drive(
        &mut self,
        io: &mut dyn Io,
        engine: &mut Engine,
        journal: &mut Journal,
        spill: &mut SpillFiles,
        point: SnapshotPoint<'_>,
        now_ns: u64,
    ) -> bool {
        self.check_files(engine, journal, spill, now_ns);
        if let Some(position) = point.log_position.filter(|_| self.task.is_none())
            && self.is_due(engine, journal, position.index, point.is_copying, now_ns)
        {
            self.schedule.note_begin(journal);
            self.begin(engine, spill, position, point.configuration);
        }
        if let Some(task) = &mut self.task {
            let now = (point.committed, now_ns);
            if let Some(outcome) = task.drive(io, engine, &self.settings, &self.helper, now) {
                self.on_task_finished(spill, outcome, now_ns);
            }
        }
        self.drive_receiving(io);
        self.drive_sending(io, spill);
        self.drive_removals(io);
        self.compact(journal, now_ns)
    }

    fn begin(
        &mut self,
        engine: &mut Engine,
        spill: &SpillFiles,
        log_position: LogPosition,
        put_configuration: &dyn Fn(&mut Vec<u8>),
    ) {
        let LogPosition { index, chain, term, next_position } = log_position;
        let mut configuration = Vec::new();
        put_configuration(&mut configuration);
        assert_eq!(engine.next_position(), next_position, "the engine must be at the snapshot's entry");
        let files: BTreeMap<_, _> = engine
            .spilling()
            .used_files()
            .keys()
            .map(|file| (*file, spill.by_number[file].clone()))
            .collect();
        let meta = SnapshotMeta {
            index,
            term,
            chain: chain.expect("an appended entry has a chain value"),
            next_position,
            time_ms: engine.time_ms(),
            digest_version: DIGEST_VERSION,
            tables: engine.table_digests(),
            configuration,
            bytes: 0,
            state_bytes: engine.row_bytes(),
            spill_files: files.iter().map(|(number, file)| (*number, file.length)).collect(),
            block_count: 0,
        };
        let newest = self.store.retained.last();
        let verification = meta.is_checkpoint().then(|| Verification {
            files,
            verified: newest
                .filter(|_| !self.needs_full_scrub)
                .map(|it| it.meta.spill_files.clone())
                .unwrap_or_default(),
            round: self.first_scrub_round + self.status.checkpoint_count,
        });
        // A revision inherits the origin, because the log may not reach the entry of a received snapshot.
        let revised = newest.filter(|it| it.meta.index == index);
        let (revision, origin) = revised.map_or((0, Origin::Taken), |it| (it.revision + 1, it.origin));
        let path = self.settings.directory.join(store::name(index, revision, origin));
        (self.attempt_count, self.is_requested) = (self.attempt_count + 1, self.is_requested && revision > 0);
        let target = RetainedSnapshot { meta, origin, revision, path };
        self.task =
            Some(SnapshotTask::begin(engine, target, verification, &self.settings, self.attempt_count));
    }

    fn on_task_finished(&mut self, spill: &mut SpillFiles, outcome: TaskResult, now_ns: u64) {
        let SnapshotTask { target, verification, .. } = self.task.take().expect("the task has just finished");
        for (number, file) in verification.into_iter().flat_map(|verification| verification.files) {
            spill.report(number, file.health);
        }
        self.schedule.note_end(now_ns);
        let (partition, index) = (self.settings.identity.partition, target.meta.index);
        let reason = match outcome {
            // A snapshot that was received in the meantime is newer.
            TaskResult::Complete if !self.store.is_newer(&target) => {
                return self.removals.push_back(target.path);
            }
            TaskResult::Complete => {
                tracing::debug!(partition, index, bytes = target.meta.bytes, "snapshot verified");
                self.status.taken_count += 1;
                self.status.checkpoint_count += u64::from(target.meta.is_checkpoint());
                self.needs_full_scrub = false;
                return self.retain(target);
            }
            TaskResult::DigestMismatch(reason) => {
                self.status.digest_mismatch_count += 1;
                Some(reason)
            }
            TaskResult::Failed(reason) => reason,
        };
        self.status.failed_count += 1;
        self.is_requested = true;
        // There is no reason if the entry was rolled back. In that case, the next snapshot can start immediately.
        self.schedule.not_before_ns = now_ns + if reason.is_some() { RETRY_NS } else { 0 };
        if let Some(reason) = reason {
            tracing::error!(partition, index, "snapshot failed: {reason}");
        }
    }

    /// Retains a verified snapshot and its predecessor, if that is still usable, and queues the others for deletion.
    fn retain(&mut self, new: RetainedSnapshot) {
        assert!(self.store.is_newer(&new), "a new snapshot must be the newest");
        (self.status.newest_index, self.status.newest_bytes) = (new.meta.index, new.meta.state_bytes);
        let before = if (new.origin, new.revision) == (Origin::Installed, 0) { 0 } else { 1 };
        let excess = self.store.retained.len().saturating_sub(before);
        for deleted in self.store.retained.drain(..excess) {
            if deleted.meta.is_checkpoint() {
                self.compaction.note_deleted_checkpoint(deleted.meta.log_position());
            }
            self.removals.push_back(deleted.path);
        }
        self.store.retained.push(new);
        self.compaction.request();
    }

    fn drive_removals(&mut self, io: &mut dyn Io) {
        if self.is_removing || io.in_flight() + 2 >= io.depth_max() {
            return;
        }
        if let Some(path) = self.removals.pop_front() {
            let submitted = io.submit(self.settings.token(REMOVING), Operation::Unlink { path });
            assert!(submitted.is_ok(), "the queue has capacity");
            self.is_removing = true;
        }
    }

    /// Handles a completion for which [`Snapshots::owns`] returns true.
    pub fn on_completion(&mut self, engine: &mut Engine, completion: Completion, now_ns: u64) {
        assert!(self.owns(completion.token), "not a snapshot completion");
        match completion.token.0 - self.settings.token_base.0 {
            WRITING => {
                let task = self.task.as_mut().expect("a snapshot is being taken");
                task.on_completion(engine, completion, now_ns);
            }
            RECEIVING => self.on_received(completion),
            REMOVING => {
                assert!(std::mem::take(&mut self.is_removing), "no removal is in flight");
                if let Err(error) = completion.result {
                    // The next startup deletes all but the two newest snapshots.
                    tracing::warn!("cannot remove an old snapshot: {error}");
                }
            }
            sending if sending >= SENDING => self.on_sent(sending - SENDING, completion),
            other => panic!("unknown completion {other:#x}"),
        }
    }

    /// When [`Snapshots::drive`] must be called next, monotonic ns.
    pub fn next_deadline_ns(&self) -> Option<u64> {
        let reading = self.has_pending_read().then_some(0);
        let task = self.task.as_ref().and_then(SnapshotTask::next_deadline_ns);
        [task, reading].into_iter().flatten().min()
    }
}
