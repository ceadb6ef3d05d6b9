//! Snapshots of one partition's state: taken while commands go on, proven, loaded at start, sent and received; and
//! the compaction of the log behind them.
//!
//! Sans-io but for submissions through the shard's `Io`; blocking reads (proof, loading of a received one) go to the
//! helper thread.
//!
//! Fault model: a crash at any operation, any bits changed at rest, a full disk. What must hold:
//! - A snapshot counts once its entry is committed and durable in the log here, its file is durable under its final
//!   name, and all that was written of it was read back and adds up to the digests that the tables had.
//! - At most two are kept, and they share no byte. The log behind the *older* of two stays; with one alone the whole log
//!   stays. So a start can do without the newest, and with one alone without any.
//! - Whatever fails here fails the snapshot, never the partition.

mod ahead;
mod assembling;
mod assembly;
mod backup;
mod block;
mod checkpoint;
mod checkpoints;
mod compaction;
mod content;
mod copying;
mod driver;
mod helper;
mod layers;
mod listing;
mod meta;
mod pace;
mod part_reader;
mod read;
mod receiving;
mod restore;
mod sending;
mod store;
mod stored;
mod taking;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::VecDeque;
use std::path::PathBuf;

use tidemill_core::io::{Completion, File, Files, Io, Operation, Token};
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
pub(crate) use store::hexadecimal;
pub use store::{Kept, Origin, SnapshotStore, newest_on_disk, next_on_disk};
pub use stored::StoredState;

use assembling::Assembling;
use checkpoint::Checkpoint;
use checkpoints::Checkpoints;
use compaction::Compaction;
use pace::Pace;
use receiving::{RECEIVING, Receiving};
use sending::{SENDING, Sendings};
use store::Found;

use crate::spill::ColdFileSettings;
use taking::{CheckpointParts, Ended, TAKING, Taking};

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
    /// A snapshot is taken after so many bytes of log; of a large state under load after as many as the newest one has.
    pub log_bytes: u64,
    /// The newest segments of at least so many bytes stay for readers of records while the disk has room.
    pub retention_bytes: u64,
    /// What was loaded before the partition is opened.
    pub ahead: LoadAhead,
    /// Rows of instances beyond so many bytes are not kept in memory when the state is loaded. Later fewer may be.
    pub hot_bytes_max: usize,
    /// When checkpoints are taken.
    pub checkpoints: CheckpointSettings,
}

impl SnapshotSettings {
    /// Where rows lie that are not in memory: beside the snapshots, where a start removes what is left of them.
    pub(crate) fn cold_file(&self) -> ColdFileSettings {
        ColdFileSettings {
            directory: self.directory.clone(),
            direct: self.direct,
            hot_bytes_max: self.hot_bytes_max,
            copied_above: self.checkpoints.copied_above,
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
    /// The file of rows, while a checkpoint may rely on it.
    pub rows: Option<&'a File>,
}

/// Counters and facts for metrics and health.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SnapshotStatus {
    /// Snapshots taken and proven.
    pub taken_count: u64,
    /// Those among them that were made of a checkpoint.
    pub assembled_count: u64,
    /// Those among them that were appended to the file of an earlier one.
    pub appended_count: u64,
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
    /// Its bytes.
    pub newest_bytes: u64,
    /// Segments that left the log behind snapshots.
    pub compacted_segment_count: u64,
    /// Checkpoints taken.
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
    assembling: Option<Assembling>,
    checkpoints: Checkpoints,
    receiving: Option<Receiving>,
    sendings: Sendings,
    /// Files begun by this process.
    attempt_count: u64,
    removals: VecDeque<PathBuf>,
    is_removing: bool,
    is_requested: bool,
    /// A snapshot of this entry or a later one is wanted.
    needed_index: u64,
    /// Bytes of log behind the last snapshot when it began, less what the journal's counter stood at.
    log_bytes_mark: i128,
    pace: Pace,
    not_before_ns: u64,
    disk_full: bool,
    /// The partition's share of what is free on the disk.
    room_bytes: u64,
    compaction: Compaction,
    status: SnapshotStatus,
}

impl Snapshots {
    fn new(
        settings: SnapshotSettings,
        store: SnapshotStore,
        checkpoint: Option<Checkpoint>,
        helper: Helper,
    ) -> Self {
        let mut status = SnapshotStatus::default();
        if let Some(meta) = store.newest() {
            (status.newest_index, status.newest_bytes) = (meta.index, meta.bytes);
        }
        status.has_loaded_checkpoint = checkpoint.is_some();
        Self {
            settings,
            store,
            helper,
            taking: None,
            assembling: None,
            checkpoints: Checkpoints::new(checkpoint),
            receiving: None,
            sendings: Sendings::default(),
            attempt_count: 0,
            removals: VecDeque::new(),
            is_removing: false,
            is_requested: false,
            needed_index: 0,
            log_bytes_mark: 0,
            pace: Pace::default(),
            not_before_ns: 0,
            disk_full: false,
            room_bytes: 0,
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
        let is_assembling = self.assembling.as_ref().is_some_and(Assembling::is_busy);
        !is_taking && !is_assembling && !is_receiving && !self.is_removing
    }

    /// Takes the place of `former`, whose replica has started again within the process. Reads for other replicas may
    /// still be under way, and their completions must not be taken for those of later ones.
    pub(crate) fn succeed(&mut self, former: &Self) {
        assert!(former.is_at_rest(), "snapshots are left with operations under way");
        (self.sendings.number, self.attempt_count) = (former.sendings.number, former.attempt_count);
    }

    /// Whether a snapshot is being taken.
    pub fn is_taking(&self) -> bool {
        self.taking.is_some() || self.assembling.is_some()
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
        self.drop_checkpoint(files);
        self.distrust_checkpoints();
        self.assembling.iter_mut().for_each(Assembling::cancel);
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

    /// Tells how much of the free disk is for this partition.
    pub fn set_disk_room(&mut self, bytes: u64) {
        self.room_bytes = bytes;
    }

    /// So many bytes of log lie behind what the start has loaded.
    pub fn note_log_bytes(&mut self, bytes: u64, journal: &Journal) {
        let bytes = self.note_start(bytes);
        self.log_bytes_mark = -i128::from(bytes);
        // Each start begins a segment: many of them make a long log of little content.
        let between = self.settings.log_bytes.max(self.store.state_bytes());
        let factor = self.settings.checkpoints.roomy_log_factor;
        let count = if self.status.has_loaded_checkpoint { 3 * factor } else { 4 };
        let usual = self.settings.retention_bytes.saturating_add(between.saturating_mul(count));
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
        self.log_bytes_mark = i128::from(journal.status().content_bytes);
    }

    /// Takes the next steps: begins a snapshot when it is time, writes a slice of the one under way, removes what is
    /// superfluous, cuts the log. Call it between entries, once a turn and after completions. `true` when the log
    /// was cut.
    pub fn drive(
        &mut self,
        io: &mut dyn Io,
        engine: &mut Engine,
        journal: &mut Journal,
        point: SnapshotPoint<'_>,
        now_ns: u64,
    ) -> bool {
        if let Some(log_position) = point.log_position.filter(|_| self.taking.is_none()) {
            let checkpoint = self.due_checkpoint(engine, journal, &point, now_ns);
            // On a slow disk the next snapshot is due when one ends, and there would never be a first checkpoint.
            let goes_first = checkpoint.is_some() && self.checkpoints.kept.is_none() && !self.is_urgent();
            if !goes_first && self.is_due(engine, journal, log_position.index, now_ns) {
                match self.source_of_snapshot(engine, log_position.index) {
                    Some(source) => self.assemble(io, engine, source),
                    None => self.begin(engine, journal, log_position, None, point.configuration),
                }
                self.pace.begin(now_ns);
            } else if checkpoint.is_some() {
                self.begin(engine, journal, log_position, checkpoint, point.configuration);
            }
        }
        if let Some(taking) = &mut self.taking {
            let now = (point.committed, now_ns);
            if let Some(ended) = taking.drive(io, engine, &self.settings, &self.helper, now) {
                self.on_taken(engine, ended, now_ns);
            }
        }
        if let Some(ended) = self.assembling.as_mut().and_then(|it| it.drive(io, &self.helper, now_ns)) {
            self.on_assembled(engine, ended, now_ns);
        }
        self.drive_receiving(io);
        self.drive_sending(io);
        self.drive_removals(io);
        self.compact(journal, now_ns)
    }

    fn is_due(&self, engine: &Engine, journal: &Journal, index: u64, now_ns: u64) -> bool {
        let log_bytes = i128::from(journal.status().content_bytes) - self.log_bytes_mark;
        let (usual_bytes, state_bytes) = (self.settings.log_bytes, self.store.state_bytes());
        let is_due = match self.has_checkpoints(engine) {
            true => log_bytes >= i128::from(self.log_bytes_between().max(usual_bytes)),
            false => self.pace.is_due(log_bytes, usual_bytes, state_bytes, now_ns),
        };
        let newest = self.store.newest().map_or(0, |meta| meta.index);
        let is_wanted = is_due || self.is_urgent();
        let is_clear = self.is_clear() && self.assembling.is_none();
        is_wanted && is_clear && now_ns >= self.not_before_ns && index > newest
    }

    /// Whether somebody waits for a snapshot.
    fn is_urgent(&self) -> bool {
        self.is_requested || self.store.newest().map_or(0, |meta| meta.index) < self.needed_index
    }

    /// Whether a file may be begun. One of the same name may be in removal.
    fn is_clear(&self) -> bool {
        self.removals.is_empty() && !self.is_removing && self.receiving.is_none()
    }

    fn begin(
        &mut self,
        engine: &mut Engine,
        journal: &Journal,
        log_position: LogPosition,
        checkpoint: Option<CheckpointParts>,
        put_configuration: &dyn Fn(&mut Vec<u8>),
    ) {
        let LogPosition { index, chain, term, next_position } = log_position;
        let mut configuration = Vec::new();
        put_configuration(&mut configuration);
        assert_eq!(engine.next_position(), next_position, "the state is that after the entry");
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
            state_bytes: 0,
            changed_bytes: 0,
            layer_count: 0,
            block_count: 0,
        };
        self.attempt_count += 1;
        let log_bytes = i128::from(journal.status().content_bytes);
        self.checkpoints.begin(log_bytes);
        if checkpoint.is_none() {
            self.is_requested = false;
            self.log_bytes_mark = log_bytes;
        }
        self.taking = Some(Taking::begin(engine, meta, checkpoint, &self.settings, self.attempt_count));
    }

    fn on_taken(&mut self, engine: &mut Engine, ended: Ended, now_ns: u64) {
        let taking = self.taking.take().expect("it has just ended");
        if taking.is_checkpoint() {
            self.on_checkpoint_ended(engine, taking, ended, now_ns);
        } else if self.on_ended(taking.index(), ended, now_ns) {
            self.outdate_checkpoint(engine);
        }
    }

    /// The snapshot of entry `index` has ended. Returns whether it is the newest one now.
    fn on_ended(&mut self, index: u64, ended: Ended, now_ns: u64) -> bool {
        let partition = self.settings.identity.partition;
        let reason = match ended {
            Ended::Proven(meta, path) => return self.on_proven(*meta, path, now_ns),
            Ended::Wrong(reason) => {
                self.status.wrong_count += 1;
                self.distrust_checkpoints();
                Some(reason)
            }
            Ended::Unreadable(reason) => {
                self.replace_checkpoint(None);
                Some(reason)
            }
            Ended::Failed(reason) => reason,
        };
        self.status.failed_count += 1;
        self.is_requested = true;
        // Without a reason its entry was taken back: the next one may begin at once.
        self.not_before_ns = now_ns + if reason.is_some() { RETRY_NS } else { 0 };
        if let Some(reason) = reason {
            tracing::error!(partition, index, "snapshot failed: {reason}");
        }
        false
    }

    fn on_proven(&mut self, meta: SnapshotMeta, path: PathBuf, now_ns: u64) -> bool {
        let partition = self.settings.identity.partition;
        tracing::debug!(partition, index = meta.index, bytes = meta.bytes, "snapshot verified");
        self.pace.end(now_ns);
        if meta.index <= self.status.newest_index {
            // One that came from a leader meanwhile goes further.
            self.removals.push_back(path);
            return false;
        }
        self.status.taken_count += 1;
        self.keep(Kept { meta, origin: Origin::Taken, path });
        true
    }

    /// A proven one: what is older than the one before it goes.
    fn keep(&mut self, kept: Kept) {
        assert!(self.status.newest_index < kept.meta.index, "snapshots go forward");
        (self.status.newest_index, self.status.newest_bytes) = (kept.meta.index, kept.meta.bytes);
        let before = if kept.origin == Origin::Installed { 0 } else { 1 };
        let gone = self.store.kept.len().saturating_sub(before);
        self.removals.extend(self.store.kept.drain(..gone).map(|kept| kept.path));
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
        let assembling = self.assembling.as_ref().and_then(Assembling::next_deadline_ns);
        [taking, assembling, reading].into_iter().flatten().min()
    }
}

/// The files view that a store is opened with.
fn open_store(
    files: &dyn Files,
    settings: &SnapshotSettings,
) -> Result<(SnapshotStore, Vec<Found>), tidemill_core::io::IoError> {
    SnapshotStore::open(files, &settings.directory)
}
