//! Snapshots of one partition's state: taken while commands go on, proven, loaded at start, sent and received; and
//! the compaction of the log behind them.
//!
//! Sans-io but for submissions through the shard's `Io`; blocking reads (proof, loading of a received one) go to the
//! helper thread.
//!
//! Fault model: a crash at any operation, any bits changed at rest, a full disk. What must hold:
//! - A snapshot counts once its entry is committed and durable in the log here, its file is durable under its final
//!   name, and all that was written of it was read back and adds up to the digests that the tables had.
//! - At most two are kept. They share only spill files, each of which has two copies. The log after the *older* snapshot
//!   is retained, or the whole log while there is only one. A start therefore survives the loss of any one of these files.
//! - A spill file is deleted only when neither the tables nor a retained or unfinished snapshot refer to it.
//! - Whatever fails here fails the snapshot, never the partition.

mod ahead;
mod backup;
mod block;
mod checkpoint;
mod compaction;
mod content;
mod driver;
mod encoder;
mod export;
mod helper;
mod layers;
mod listing;
mod meta;
mod part_reader;
mod read;
mod receiving;
mod restore;
mod schedule;
mod sending;
mod store;
mod stored;
mod taking;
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
pub use block::{FORMAT_VERSION, ROW_BYTES_USUAL, ROWS_VERSION};
pub use checkpoint::CheckpointSettings;
pub(crate) use driver::SnapshotDriver;
pub use helper::{Helper, Task};
pub use meta::{SnapshotMeta, first_difference};
pub use read::SnapshotError;
pub use receiving::{Arriving, Installed, Receipt};
pub use restore::{Restored, restore};
pub use sending::Offer;
pub use store::{Kept, Origin, SnapshotStore, newest_on_disk, next_on_disk};
pub use stored::StoredState;

use compaction::Compaction;
use receiving::{RECEIVING, Receiving};
use schedule::{Schedule, allows_checkpoints};
use sending::{SENDING, Sendings};
use taking::{Ended, TAKING, Taking};
use verification::Verification;

use crate::spill::{ColdFileSettings, SpillFiles};

/// After a snapshot that failed the next one waits so long, nanoseconds.
const RETRY_NS: u64 = 10_000_000_000;
const REMOVING: u64 = 2;

/// How a partition takes snapshots.
#[derive(Clone, Debug)]
pub struct SnapshotSettings {
    /// Where its snapshots lie.
    pub directory: PathBuf,
    /// Their cluster and partition.
    pub identity: Identity,
    /// Tokens of its operations are this one with the lowest [`Options::TOKEN_BITS`] bits set by it; another than
    /// the journal's.
    pub token_base: Token,
    /// Whether to write past the page cache where the filesystem allows.
    pub direct: bool,
    /// Bytes of rows written at a time.
    pub slice_bytes: usize,
    /// The snapshot interval, in bytes of log. `schedule.rs` extends it for a large state.
    pub log_bytes: u64,
    /// The newest segments of at least so many bytes stay for readers of records while the disk has room.
    pub retention_bytes: u64,
    /// What was loaded before the partition is opened.
    pub ahead: LoadAhead,
    /// Rows of instances beyond so many bytes are not kept in memory when the state is loaded. Later fewer may be.
    pub hot_bytes_max: usize,
    /// When checkpoints are taken.
    pub checkpoints: CheckpointSettings,
    /// The last number given to a spill file, initially 0. Clones share it, so threads never choose the same number.
    pub last_spill_file: Arc<AtomicU32>,
}

impl SnapshotSettings {
    /// The settings of the spill files, which are stored next to the snapshots.
    pub(crate) fn cold_file(&self) -> ColdFileSettings {
        ColdFileSettings {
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

/// Where a partition stands when a snapshot may begin.
#[derive(Clone, Copy)]
pub struct SnapshotPoint<'a> {
    /// The entry that the engine's state is the state after, the last one processed or applied; `None` while its
    /// chain value is not at hand, and no snapshot may begin.
    pub log_position: Option<LogPosition>,
    /// The highest index that is committed, and durable in this log.
    pub committed: u64,
    /// Appends the group's configuration as of `log_position`, opaque here.
    pub configuration: &'a dyn Fn(&mut Vec<u8>),
    /// Whether rows are being copied to spill files, so that a later checkpoint would be smaller.
    pub is_copying: bool,
}

/// Counters and facts for metrics and health.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SnapshotStatus {
    /// Snapshots taken and proven.
    pub taken_count: u64,
    /// Snapshots that failed.
    pub failed_count: u64,
    /// Those among them whose rows were not what the tables had.
    pub wrong_count: u64,
    /// Snapshots installed from elsewhere.
    pub installed_count: u64,
    /// The replica that last started to send a snapshot to this one.
    pub received_from: Option<tidemill_raft::NodeId>,
    /// Entry of the newest proven one; 0 without one.
    pub newest_index: u64,
    /// The size of its rows, including those in spill files.
    pub newest_bytes: u64,
    /// Segments that left the log behind snapshots.
    pub compacted_segment_count: u64,
    /// Snapshots that were taken as checkpoints.
    pub checkpoint_count: u64,
    /// Whether the last start loaded one.
    pub has_loaded_checkpoint: bool,
}

/// The snapshots of one partition, on its shard's thread.
pub struct Snapshots {
    settings: SnapshotSettings,
    store: SnapshotStore,
    helper: Helper,
    taking: Option<Taking>,
    receiving: Option<Receiving>,
    sendings: Sendings,
    /// Files begun by this process.
    attempt_count: u64,
    removals: VecDeque<PathBuf>,
    is_removing: bool,
    is_requested: bool,
    /// A snapshot of this entry or a later one is wanted.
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
            taking: None,
            receiving: None,
            sendings: Sendings::default(),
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

    /// The proven snapshots.
    pub fn store(&self) -> &SnapshotStore {
        &self.store
    }

    /// Counters and facts.
    pub fn status(&self) -> &SnapshotStatus {
        &self.status
    }

    /// Whether a completion is ours.
    pub fn owns(&self, token: Token) -> bool {
        token.0 >> Options::TOKEN_BITS == self.settings.token_base.0 >> Options::TOKEN_BITS
    }

    /// Asks for a snapshot as soon as one can be taken, whatever the log's length.
    pub fn request(&mut self) {
        self.is_requested = true;
    }

    /// Asks for a snapshot of entry `index` or a later one, unless there is one.
    pub(crate) fn request_from(&mut self, index: u64) {
        self.needed_index = self.needed_index.max(index);
    }

    /// Whether no operation is under way that changes files.
    pub(crate) fn is_at_rest(&self) -> bool {
        let is_taking = self.taking.as_ref().is_some_and(Taking::is_busy);
        let is_receiving = self.receiving.as_ref().is_some_and(Receiving::is_busy);
        !is_taking && !is_receiving && !self.is_removing
    }

    /// Takes the place of `former`, whose replica has started again within the process. Reads for other replicas may
    /// still be under way, and their completions must not be taken for those of later ones.
    pub(crate) fn succeed(&mut self, former: &Self) {
        assert!(former.is_at_rest(), "snapshots are left with operations under way");
        (self.sendings.number, self.attempt_count) = (former.sendings.number, former.attempt_count);
    }

    /// Whether a snapshot is being taken.
    pub fn is_taking(&self) -> bool {
        self.taking.is_some()
    }

    /// Removes snapshots that were taken here behind entry `agreed`: their tables are not to be trusted. Not when that
    /// would leave nothing to start from: `log_is_whole` says whether the log alone would do. Blocking: for the end.
    ///
    /// # Errors
    /// What is to be done by hand.
    pub fn discard_taken_behind(
        &mut self,
        files: &dyn Files,
        agreed: u64,
        log_is_whole: bool,
    ) -> Result<(), String> {
        let is_suspect = |kept: &Kept| kept.origin == Origin::Taken && kept.meta.index > agreed;
        if !log_is_whole && self.store.kept.iter().all(is_suspect) {
            return Err("the local snapshots may have diverged too, and the state cannot be rebuilt from the log alone; \
                if this happens again, replace the replica's data"
                .to_owned());
        }
        let suspects = self.store.kept.extract_if(.., |kept| is_suspect(kept));
        for kept in suspects {
            files.unlink(&kept.path).map_err(|error| format!("cannot remove a snapshot: {error}"))?;
        }
        Ok(())
    }

    /// Tells whether the disk is nearly full: then the log is cut as short as snapshots allow.
    pub fn set_disk_full(&mut self, full: bool) {
        self.disk_full = full;
        self.is_requested |= full;
        self.compaction.repeat();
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
        // Each start begins a segment: many of them make a long log of little content.
        let usual = self.settings.retention_bytes.saturating_add(self.interval_bytes().saturating_mul(4));
        if journal.handle().segment_bytes() > usual {
            self.request_from(self.status.newest_index + 1);
        }
    }

    /// Up to where the log is superfluous, for consensus.
    pub fn covered(&self) -> Option<LogPosition> {
        self.store.covered().map(SnapshotMeta::log_position)
    }

    /// The same, except for entries that replicas need after a snapshot that is being sent to them.
    pub fn superfluous(&self) -> Option<LogPosition> {
        let sent = self.sent_position().filter(|_| !self.disk_full);
        self.covered()
            .into_iter()
            .chain(sent)
            .min_by_key(|log_position| log_position.index)
            .filter(|_| self.covered().is_some())
    }

    /// The journal starts anew behind a snapshot.
    pub fn log_restarts(&mut self, journal: &Journal) {
        self.schedule.log_mark = i128::from(journal.status().content_bytes);
    }

    /// Takes the next steps: begins a snapshot when it is time, writes a slice of the one under way, removes what is
    /// superfluous, cuts the log. Call it between entries, once a turn and after completions. `true` when the log
    /// was cut.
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
        if let Some(position) = point.log_position.filter(|_| self.taking.is_none())
            && self.is_due(engine, journal, position.index, point.is_copying, now_ns)
        {
            self.schedule.note_begin(journal);
            self.begin(engine, spill, position, point.configuration);
        }
        if let Some(taking) = &mut self.taking {
            let now = (point.committed, now_ns);
            if let Some(ended) = taking.drive(io, engine, &self.settings, &self.helper, now) {
                self.on_ended(spill, ended, now_ns);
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
        assert_eq!(engine.next_position(), next_position, "the state is that after the entry");
        let files: BTreeMap<_, _> = match allows_checkpoints(engine) {
            true => engine
                .spilling()
                .used_files()
                .keys()
                .map(|file| (*file, spill.by_number[file].clone()))
                .collect(),
            false => BTreeMap::new(),
        };
        let meta = SnapshotMeta {
            index,
            term,
            chain: chain.expect("the chain of what was appended is known"),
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
        let newest = self.store.kept.last();
        let verification = meta.is_checkpoint().then(|| Verification {
            files,
            verified: newest
                .filter(|_| !self.needs_full_scrub)
                .map(|kept| kept.meta.spill_files.clone())
                .unwrap_or_default(),
            round: self.first_scrub_round + self.status.checkpoint_count,
        });
        // A revision inherits the origin, because the log may not reach the entry of a received snapshot.
        let revised = newest.filter(|kept| kept.meta.index == index);
        let (revision, origin) = revised.map_or((0, Origin::Taken), |kept| (kept.revision + 1, kept.origin));
        let path = self.settings.directory.join(store::name(index, revision, origin));
        (self.attempt_count, self.is_requested) = (self.attempt_count + 1, self.is_requested && revision > 0);
        let target = Kept { meta, origin, revision, path };
        self.taking = Some(Taking::begin(engine, target, verification, &self.settings, self.attempt_count));
    }

    fn on_ended(&mut self, spill: &mut SpillFiles, ended: Ended, now_ns: u64) {
        let Taking { target, verification, .. } = self.taking.take().expect("it has just ended");
        for (number, file) in verification.into_iter().flat_map(|verification| verification.files) {
            spill.report(number, file.health);
        }
        self.schedule.note_end(now_ns);
        let (partition, index) = (self.settings.identity.partition, target.meta.index);
        let reason = match ended {
            // A snapshot that was received in the meantime is newer.
            Ended::Complete if !self.store.is_newer(&target) => return self.removals.push_back(target.path),
            Ended::Complete => {
                tracing::debug!(partition, index, bytes = target.meta.bytes, "snapshot verified");
                self.status.taken_count += 1;
                self.status.checkpoint_count += u64::from(target.meta.is_checkpoint());
                self.needs_full_scrub = false;
                return self.keep(target);
            }
            Ended::Wrong(reason) => {
                self.status.wrong_count += 1;
                Some(reason)
            }
            Ended::Failed(reason) => reason,
        };
        self.status.failed_count += 1;
        self.is_requested = true;
        // Without a reason its entry was taken back: the next one may begin at once.
        self.schedule.not_before_ns = now_ns + if reason.is_some() { RETRY_NS } else { 0 };
        if let Some(reason) = reason {
            tracing::error!(partition, index, "snapshot failed: {reason}");
        }
    }

    /// A proven one: what is older than the one before it goes.
    fn keep(&mut self, kept: Kept) {
        assert!(self.store.is_newer(&kept), "snapshots go forward");
        (self.status.newest_index, self.status.newest_bytes) = (kept.meta.index, kept.meta.state_bytes);
        let before = if (kept.origin, kept.revision) == (Origin::Installed, 0) { 0 } else { 1 };
        let gone = self.store.kept.len().saturating_sub(before);
        for deleted in self.store.kept.drain(..gone) {
            if deleted.meta.is_checkpoint() {
                self.compaction.note_deleted_checkpoint(deleted.meta.log_position());
            }
            self.removals.push_back(deleted.path);
        }
        self.store.kept.push(kept);
        self.compaction.repeat();
    }

    fn drive_removals(&mut self, io: &mut dyn Io) {
        if self.is_removing || io.in_flight() + 2 >= io.depth_max() {
            return;
        }
        if let Some(path) = self.removals.pop_front() {
            let submitted = io.submit(self.settings.token(REMOVING), Operation::Unlink { path });
            assert!(submitted.is_ok(), "room was checked above");
            self.is_removing = true;
        }
    }

    /// Takes a completion that [`Snapshots::owns`].
    pub fn on_completion(&mut self, engine: &mut Engine, completion: Completion, now_ns: u64) {
        assert!(self.owns(completion.token), "a completion of these snapshots");
        match completion.token.0 - self.settings.token_base.0 {
            TAKING => {
                let taking = self.taking.as_mut().expect("a snapshot is being taken");
                taking.on_completion(engine, completion, now_ns);
            }
            RECEIVING => self.on_received(completion),
            REMOVING => {
                assert!(std::mem::take(&mut self.is_removing), "a removal was under way");
                if let Err(error) = completion.result {
                    // The next start removes what is older than two.
                    tracing::warn!("cannot remove an old snapshot: {error}");
                }
            }
            sending if sending >= SENDING => self.on_sent(sending - SENDING, completion),
            other => panic!("unknown completion {other:#x}"),
        }
    }

    /// When a call of [`Snapshots::drive`] is wanted, monotonic nanoseconds.
    pub fn next_deadline_ns(&self) -> Option<u64> {
        let reading = self.has_to_read().then_some(0);
        let taking = self.taking.as_ref().and_then(Taking::next_deadline_ns);
        [taking, reading].into_iter().flatten().min()
    }
}
