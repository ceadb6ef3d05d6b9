//! Receives a snapshot from another replica in chunks.
//!
//! ```text
//! chunks ─▶ *.tmp, one write at a time ─▶ complete ─▶ fdatasync ─▶ loaded into a new engine on the helper thread,
//! which verifies it ─▶ rename to *.installed ─▶ fsync directory ─▶ installed by the partition
//! ```
//!
//! Chunks are accepted in order. The response to an out-of-order chunk is the expected offset, so a lost connection
//! costs only the chunks in flight. Progress is not persistent: after a restart, the sender starts over.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use tidemill_core::io::{AlignedBuffer, Completion, Durability, File, Io, OpenOptions, Operation, Outcome};
use tidemill_engine::state::State;

use super::helper::Task;
use super::meta::SnapshotMeta;
use super::read::{Blocks, LoadedState, Reader, SnapshotError, load_rows};
use super::store::{Origin, RetainedSnapshot, name, temporary_name};
use super::{LoadAhead, Snapshots};
use crate::membership::take_configuration;
use crate::spill::{SpillFile, SpillFiles};

/// The local value of the I/O token for receiving.
pub(super) const RECEIVING: u64 = 3;
/// The limit on buffered bytes that have not been written yet. The transfer fails if it is exceeded.
const WAITING_BYTES_MAX: usize = 16 << 20;
/// Above this many buffered bytes, the next reply to the sender is delayed (backpressure).
const BACKLOG_BYTES: usize = 1 << 20;

/// Identifies the snapshot that a chunk belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IncomingId {
    /// The index of the snapshot's last entry.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// The chain value of that entry.
    pub chain: u64,
    /// Length of the file, bytes.
    pub total: u64,
}

/// The result of receiving a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChunkResult {
    /// The chunk was accepted. Contains the offset of the next chunk.
    Next(u64),
    /// The chunk was ignored. Contains the expected offset.
    Expected(u64),
    /// The transfer has failed, for example because the disk cannot keep up. The sender must start over.
    Failed,
}

/// A received snapshot that is durable, verified and loaded.
pub struct Installed {
    /// The snapshot's metadata.
    pub meta: SnapshotMeta,
    /// The state; see `Engine::adopt`.
    pub state: Box<State>,
    /// The spill files that were created while loading the state.
    pub spill_files: SpillFiles,
}

type Loaded = Result<(SnapshotMeta, LoadedState), SnapshotError>;

enum Step {
    Open,
    Write,
    Sync,
    Load(Option<Task<Loaded>>),
    Rename,
    SyncDirectory,
    Done,
    Failed(String),
}

pub(super) struct IncomingSnapshot {
    id: IncomingId,
    temporary: PathBuf,
    received: u64,
    written: u64,
    waiting: VecDeque<u8>,
    file: Option<File>,
    step: Step,
    is_in_flight: bool,
    /// Whether all chunks have arrived and Raft has requested the installation.
    is_install_requested: bool,
    loaded: Option<(SnapshotMeta, LoadedState)>,
}

impl IncomingSnapshot {
    fn new(id: IncomingId, temporary: PathBuf) -> Self {
        Self {
            id,
            temporary,
            received: 0,
            written: 0,
            waiting: VecDeque::new(),
            file: None,
            step: Step::Open,
            is_in_flight: false,
            is_install_requested: false,
            loaded: None,
        }
    }

    /// The files to delete if the snapshot is abandoned.
    fn into_paths(self) -> impl Iterator<Item = PathBuf> {
        let spill_files =
            self.loaded.into_iter().flat_map(|(_, loaded)| loaded.spill_files.by_number.into_values());
        spill_files.flat_map(SpillFile::into_paths).chain(self.file.map(|_| self.temporary))
    }

    pub(super) fn is_busy(&self) -> bool {
        self.is_in_flight
    }

    /// Whether the installation has succeeded or failed, and no operation is in flight.
    fn is_finished(&self) -> bool {
        !self.is_in_flight && matches!(self.step, Step::Done | Step::Failed(_))
    }
}

impl Snapshots {
    /// Handles the chunk at `offset` of a snapshot. A chunk at offset 0 restarts the transfer.
    pub fn receive(&mut self, id: IncomingId, offset: u64, bytes: &[u8]) -> ChunkResult {
        let IncomingId { index, total, .. } = id;
        let end = offset.saturating_add(bytes.len() as u64);
        if total == 0 || end > total || index <= self.status.newest_index {
            return ChunkResult::Failed;
        }
        let same = |known: &IncomingSnapshot| known.id == id;
        let is_known = self.receiving.as_ref().is_some_and(same);
        let is_restart =
            offset == 0 && self.receiving.as_ref().is_none_or(|known| !same(known) || known.received > 0);
        if is_restart {
            if self.receiving.as_ref().is_some_and(|known| known.is_in_flight) {
                // The operation in flight must complete first. This transfer is refused, and the leader starts another.
                return ChunkResult::Expected(0);
            }
            self.attempt_count += 1;
            let temporary =
                self.settings.directory.join(temporary_name(index, Origin::Installed, self.attempt_count));
            let before = self.receiving.replace(IncomingSnapshot::new(id, temporary));
            self.removals.extend(before.into_iter().flat_map(IncomingSnapshot::into_paths));
        } else if !is_known {
            return ChunkResult::Expected(0);
        }
        let receiving = self.receiving.as_mut().expect("checked above");
        if matches!(receiving.step, Step::Failed(_)) {
            return ChunkResult::Failed;
        }
        if offset != receiving.received {
            return ChunkResult::Expected(receiving.received);
        }
        if receiving.waiting.len() + bytes.len() > WAITING_BYTES_MAX {
            receiving.step = Step::Failed("the disk cannot keep up with the sender".to_owned());
            return ChunkResult::Failed;
        }
        receiving.waiting.extend(bytes);
        receiving.received = end;
        ChunkResult::Next(end)
    }

    /// Starts to verify and load a fully received snapshot, for [`Snapshots::take_installed`]. Returns false if no
    /// snapshot of entry `index` has been received in full.
    pub fn install(&mut self, index: u64) -> bool {
        let complete =
            |known: &&mut IncomingSnapshot| known.id.index == index && known.received == known.id.total;
        let Some(receiving) = self.receiving.as_mut().filter(complete) else { return false };
        receiving.is_install_requested = true;
        true
    }

    /// Whether the buffer has reached its limit, so that no more chunks should be requested.
    pub fn is_backlogged(&self) -> bool {
        self.receiving.as_ref().is_some_and(|receiving| receiving.waiting.len() > BACKLOG_BYTES)
    }

    /// Whether the installation has succeeded or failed, so that [`Snapshots::take_installed`] returns its result.
    pub fn is_install_finished(&self) -> bool {
        self.receiving.as_ref().is_some_and(IncomingSnapshot::is_finished)
    }

    /// The index of the snapshot that is being received.
    pub fn receiving_index(&self) -> Option<u64> {
        self.receiving.as_ref().map(|receiving| receiving.id.index)
    }

    /// Drops the received part of a snapshot, unless it is being installed or written at this moment.
    pub fn cancel_receiving(&mut self) {
        let idle = |known: &mut IncomingSnapshot| !known.is_in_flight && !known.is_install_requested;
        self.removals.extend(self.receiving.take_if(idle).into_iter().flat_map(IncomingSnapshot::into_paths));
    }

    /// Returns the received snapshot once it is durable and verified, or the reason why it is unusable. The caller
    /// replaces the engine's state and restarts the journal after the snapshot (`Journal::reset_to`).
    pub(crate) fn take_installed(&mut self) -> Option<Result<Installed, String>> {
        let receiving = self.receiving.take_if(|known| known.is_finished())?;
        if let Step::Failed(reason) = &receiving.step {
            let reason = reason.clone();
            self.removals.extend(receiving.into_paths());
            self.status.failed_count += 1;
            return Some(Err(reason));
        }
        let (meta, LoadedState { state, spill_files }) =
            receiving.loaded.expect("a finished snapshot has been loaded");
        let path = self.settings.directory.join(name(meta.index, 0, Origin::Installed));
        self.status.installed_count += 1;
        self.retain(RetainedSnapshot { meta: meta.clone(), origin: Origin::Installed, revision: 0, path });
        Some(Ok(Installed { meta, state, spill_files }))
    }

    pub(super) fn drive_receiving(&mut self, io: &mut dyn Io) {
        let Some(receiving) = &mut self.receiving else { return };
        if receiving.is_in_flight || io.in_flight() + 2 >= io.depth_max() {
            return;
        }
        let directory = &self.settings.directory;
        if let Step::Load(task) = &mut receiving.step {
            if task.is_none() {
                let (files, identity, index) = (io.files(), self.settings.identity, receiving.id.index);
                let temporary = receiving.temporary.clone();
                let cold = self.settings.spill_settings();
                let work = move || {
                    let reading =
                        Reader::begin(&*files, Blocks::open(&*files, &temporary, identity, index, false)?)?;
                    if reading.meta.is_checkpoint() {
                        return Err(reading.blocks.corrupt("it refers to the sender's spill files"));
                    }
                    load_rows(&*files, reading, (&LoadAhead::default(), &cold), &mut |_| {})
                };
                *task = Some(self.helper.run(io.waker(), work));
            }
            let Some(loaded) = task.as_ref().expect("started above").poll() else { return };
            receiving.step = match &loaded {
                Ok((meta, _)) if (meta.term, meta.chain) != (receiving.id.term, receiving.id.chain) => {
                    let IncomingId { index, term, chain, .. } = receiving.id;
                    let (found, own) = (meta.term, meta.chain);
                    Step::Failed(format!(
                        "the snapshot at entry {index} has term {found} and chain value {own:016x}, but term {term} and \
                         chain value {chain:016x} were expected"
                    ))
                }
                Ok((meta, _)) if take_configuration(&meta.configuration).is_none() => {
                    Step::Failed("the snapshot's Raft configuration has an unknown format".to_owned())
                }
                Ok(_) => Step::Rename,
                Err(error) => Step::Failed(error.to_string()),
            };
            receiving.loaded = loaded.ok();
            return self.drive_receiving(io);
        }
        let Some(operation) = receiving.operation(directory, self.settings.slice_bytes) else { return };
        assert!(io.submit(self.settings.token(RECEIVING), operation).is_ok(), "the queue has capacity");
        receiving.is_in_flight = true;
    }

    pub(super) fn on_received(&mut self, completion: Completion) {
        let receiving = self.receiving.as_mut().expect("a snapshot is being received");
        assert!(std::mem::take(&mut receiving.is_in_flight), "no operation is in flight");
        receiving.on_completion(completion);
    }
}

impl IncomingSnapshot {
    fn operation(&mut self, directory: &std::path::Path, write_bytes: usize) -> Option<Operation> {
        let temporary = || self.temporary.clone();
        let file = || self.file.clone().expect("opened by an earlier step");
        match &self.step {
            Step::Open => {
                let options = OpenOptions { write: true, create: true, ..OpenOptions::default() };
                Some(Operation::Open { path: temporary(), options })
            }
            Step::Write if self.written == self.id.total => {
                if !self.is_install_requested {
                    return None;
                }
                self.step = Step::Sync;
                self.operation(directory, write_bytes)
            }
            Step::Write => {
                let length = self.waiting.len().min(write_bytes);
                let is_whole = length == write_bytes || self.received == self.id.total;
                if length == 0 || !is_whole {
                    return None;
                }
                let file = file();
                let mut buffer = AlignedBuffer::new(length);
                let (front, back) = self.waiting.as_slices();
                let from_front = front.len().min(length);
                buffer[..from_front].copy_from_slice(&front[..from_front]);
                buffer[from_front..length].copy_from_slice(&back[..length - from_front]);
                self.waiting.drain(..length);
                let offset = self.written;
                self.written += length as u64;
                let (buffer, range) = (Arc::new(buffer), 0..length);
                Some(Operation::Write { file, offset, buffer, range, durability: Durability::Volatile })
            }
            Step::Sync => Some(Operation::SyncData { file: file() }),
            Step::Rename => {
                let to = directory.join(name(self.id.index, 0, Origin::Installed));
                Some(Operation::Rename { from: temporary(), to })
            }
            Step::SyncDirectory => Some(Operation::SyncDirectory { path: directory.to_owned() }),
            Step::Load(_) | Step::Done | Step::Failed(_) => None,
        }
    }

    fn on_completion(&mut self, completion: Completion) {
        let outcome = match completion.result {
            Ok(outcome) => outcome,
            Err(error) => {
                self.step = Step::Failed(error.to_string());
                return;
            }
        };
        self.step = match std::mem::replace(&mut self.step, Step::Done) {
            Step::Open => {
                let Outcome::Opened(file) = outcome else { panic!("an open must return a file") };
                self.file = Some(file);
                Step::Write
            }
            Step::Sync => Step::Load(None),
            Step::Rename => Step::SyncDirectory,
            Step::SyncDirectory => Step::Done,
            step @ (Step::Write | Step::Failed(_)) => step,
            Step::Load(_) | Step::Done => panic!("no operation belongs to this step"),
        };
    }
}
