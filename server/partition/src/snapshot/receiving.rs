//! A snapshot that comes from a leader, piece by piece.
//!
//! ```text
//! pieces ─▶ *.tmp, one write at a time ─▶ complete ─▶ fdatasync ─▶ loaded into a new engine on the helper thread,
//! which proves it ─▶ rename to *.installed ─▶ fsync directory ─▶ taken by the pipeline
//! ```
//!
//! Pieces are taken in order; a piece out of order is answered with the byte that is wanted, so that a lost connection
//! costs the pieces under way. What was received goes with the process: after a restart the sender starts again.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use tidemill_core::io::{AlignedBuffer, Completion, Durability, File, Io, OpenOptions, Operation, Outcome};
use tidemill_engine::state::State;

use super::helper::Task;
use super::meta::SnapshotMeta;
use super::read::{Blocks, LoadedState, Reading, SnapshotError, load_rows};
use super::store::{Kept, Origin, name, temporary_name};
use super::{LoadAhead, Snapshots};
use crate::membership::take_configuration;
use crate::spill::{SpillFile, SpillFiles};

/// Our part of a token.
pub(super) const RECEIVING: u64 = 3;
/// Bytes that may wait for the disk; a sender that is faster loses its snapshot.
const WAITING_BYTES_MAX: usize = 16 << 20;
/// With more bytes waiting than this, the next answer to the sender is delayed.
const BACKLOG_BYTES: usize = 1 << 20;

/// Which snapshot comes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arriving {
    /// The entry that it stands for.
    pub index: u64,
    /// Its term.
    pub term: u64,
    /// Its chain value.
    pub chain: u64,
    /// Length of the file, bytes.
    pub total: u64,
}

/// What became of a piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receipt {
    /// It was taken; this byte is wanted next.
    Next(u64),
    /// It was not; this byte is wanted.
    Wanted(u64),
    /// Nothing of this snapshot is wanted any more: it failed, or the disk does not keep up. Begin it anew.
    Failed,
}

/// A snapshot that has arrived: durable, proven and loaded.
pub struct Installed {
    /// What it is of.
    pub meta: SnapshotMeta,
    /// The state; see `Engine::adopt`.
    pub state: Box<State>,
    /// The files of its rows that are not in memory.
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
    Arrived,
    Failed(String),
}

/// One snapshot on its way here.
pub(super) struct Receiving {
    what: Arriving,
    temporary: PathBuf,
    received: u64,
    written: u64,
    waiting: VecDeque<u8>,
    file: Option<File>,
    step: Step,
    is_under_way: bool,
    /// Asked for: everything has come and is to be installed.
    is_wanted: bool,
    loaded: Option<(SnapshotMeta, LoadedState)>,
}

impl Receiving {
    fn new(what: Arriving, temporary: PathBuf) -> Self {
        Self {
            what,
            temporary,
            received: 0,
            written: 0,
            waiting: VecDeque::new(),
            file: None,
            step: Step::Open,
            is_under_way: false,
            is_wanted: false,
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
        self.is_under_way
    }
}

impl Snapshots {
    /// Takes the piece at `offset` of a snapshot. A piece at offset 0 starts it anew.
    pub fn receive(&mut self, what: Arriving, offset: u64, bytes: &[u8]) -> Receipt {
        let Arriving { index, total, .. } = what;
        let end = offset.saturating_add(bytes.len() as u64);
        if total == 0 || end > total || index <= self.status.newest_index {
            return Receipt::Failed;
        }
        let same = |known: &Receiving| known.what == what;
        let is_known = self.receiving.as_ref().is_some_and(same);
        let is_anew =
            offset == 0 && self.receiving.as_ref().is_none_or(|known| !same(known) || known.received > 0);
        if is_anew {
            if self.receiving.as_ref().is_some_and(|known| known.is_under_way) {
                // Its operation has to come back first; the sender repeats.
                return Receipt::Wanted(0);
            }
            self.attempt_count += 1;
            let temporary =
                self.settings.directory.join(temporary_name(index, Origin::Installed, self.attempt_count));
            let before = self.receiving.replace(Receiving::new(what, temporary));
            self.removals.extend(before.into_iter().flat_map(Receiving::into_paths));
        } else if !is_known {
            return Receipt::Wanted(0);
        }
        let receiving = self.receiving.as_mut().expect("just seen");
        if matches!(receiving.step, Step::Failed(_)) {
            return Receipt::Failed;
        }
        if offset != receiving.received {
            return Receipt::Wanted(receiving.received);
        }
        if receiving.waiting.len() + bytes.len() > WAITING_BYTES_MAX {
            receiving.step = Step::Failed("the disk cannot keep up with the sender".to_owned());
            return Receipt::Failed;
        }
        receiving.waiting.extend(bytes);
        receiving.received = end;
        Receipt::Next(end)
    }

    /// Everything has come: proves it and makes it ready for [`Snapshots::take_installed`]. False when nothing
    /// complete of that index is here.
    pub fn install(&mut self, index: u64) -> bool {
        let complete =
            |known: &&mut Receiving| known.what.index == index && known.received == known.what.total;
        let Some(receiving) = self.receiving.as_mut().filter(complete) else { return false };
        receiving.is_wanted = true;
        true
    }

    /// Whether the disk has so much to catch up with that no more should be asked for.
    pub fn is_backlogged(&self) -> bool {
        self.receiving.as_ref().is_some_and(|receiving| receiving.waiting.len() > BACKLOG_BYTES)
    }

    /// Whether the one that is installed has arrived, or failed: [`Snapshots::take_installed`] has something to tell.
    pub fn has_arrived(&self) -> bool {
        let is_over = |known: &Receiving| matches!(known.step, Step::Arrived | Step::Failed(_));
        self.receiving.as_ref().is_some_and(|known| !known.is_under_way && is_over(known))
    }

    /// The entry of the snapshot that is on its way here.
    pub fn receiving_index(&self) -> Option<u64> {
        self.receiving.as_ref().map(|receiving| receiving.what.index)
    }

    /// Drops the received part of a snapshot, unless it is being installed or written at this moment.
    pub fn forget_receiving(&mut self) {
        let idle = |known: &mut Receiving| !known.is_under_way && !known.is_wanted;
        self.removals.extend(self.receiving.take_if(idle).into_iter().flat_map(Receiving::into_paths));
    }

    /// The snapshot that has arrived, once it is durable and proven, or why it cannot be used. The caller replaces
    /// its engine's state and restarts its journal behind it (`Journal::reset_to`).
    pub fn take_installed(&mut self) -> Option<Result<Installed, String>> {
        let is_over = |known: &mut Receiving| {
            !known.is_under_way && matches!(known.step, Step::Arrived | Step::Failed(_))
        };
        let receiving = self.receiving.take_if(is_over)?;
        if let Step::Failed(reason) = &receiving.step {
            let reason = reason.clone();
            self.removals.extend(receiving.into_paths());
            self.status.failed_count += 1;
            return Some(Err(reason));
        }
        let (meta, LoadedState { state, spill_files }) =
            receiving.loaded.expect("what has arrived is loaded");
        let path = self.settings.directory.join(name(meta.index, 0, Origin::Installed));
        self.status.installed_count += 1;
        self.keep(Kept { meta: meta.clone(), origin: Origin::Installed, revision: 0, path });
        Some(Ok(Installed { meta, state, spill_files }))
    }

    pub(super) fn drive_receiving(&mut self, io: &mut dyn Io) {
        let Some(receiving) = &mut self.receiving else { return };
        if receiving.is_under_way || io.in_flight() + 2 >= io.depth_max() {
            return;
        }
        let directory = &self.settings.directory;
        if let Step::Load(task) = &mut receiving.step {
            if task.is_none() {
                let (files, identity, index) = (io.files(), self.settings.identity, receiving.what.index);
                let temporary = receiving.temporary.clone();
                let cold = self.settings.cold_file();
                let work = move || {
                    let reading =
                        Reading::begin(&*files, Blocks::open(&*files, &temporary, identity, index, false)?)?;
                    if reading.meta.is_checkpoint() {
                        return Err(reading.blocks.damaged("it refers to the sender's spill files"));
                    }
                    load_rows(&*files, reading, (&LoadAhead::default(), &cold), &mut |_| {})
                };
                *task = Some(self.helper.run(io.waker(), work));
            }
            let Some(loaded) = task.as_ref().expect("just begun").poll() else { return };
            receiving.step = match &loaded {
                Ok((meta, _)) if (meta.term, meta.chain) != (receiving.what.term, receiving.what.chain) => {
                    let Arriving { index, term, chain, .. } = receiving.what;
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
        assert!(io.submit(self.settings.token(RECEIVING), operation).is_ok(), "room was checked above");
        receiving.is_under_way = true;
    }

    pub(super) fn on_received(&mut self, completion: Completion) {
        let receiving = self.receiving.as_mut().expect("a snapshot is being received");
        assert!(std::mem::take(&mut receiving.is_under_way), "completion of what was not begun");
        receiving.on_completion(completion);
    }
}

impl Receiving {
    fn operation(&mut self, directory: &std::path::Path, write_bytes: usize) -> Option<Operation> {
        let temporary = || self.temporary.clone();
        let file = || self.file.clone().expect("opened by an earlier step");
        match &self.step {
            Step::Open => {
                let options = OpenOptions { write: true, create: true, ..OpenOptions::default() };
                Some(Operation::Open { path: temporary(), options })
            }
            Step::Write if self.written == self.what.total => {
                if !self.is_wanted {
                    return None;
                }
                self.step = Step::Sync;
                self.operation(directory, write_bytes)
            }
            Step::Write => {
                let length = self.waiting.len().min(write_bytes);
                let is_whole = length == write_bytes || self.received == self.what.total;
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
                let to = directory.join(name(self.what.index, 0, Origin::Installed));
                Some(Operation::Rename { from: temporary(), to })
            }
            Step::SyncDirectory => Some(Operation::SyncDirectory { path: directory.to_owned() }),
            Step::Load(_) | Step::Arrived | Step::Failed(_) => None,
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
        self.step = match std::mem::replace(&mut self.step, Step::Arrived) {
            Step::Open => {
                let Outcome::Opened(file) = outcome else { panic!("opening gives a file") };
                self.file = Some(file);
                Step::Write
            }
            Step::Sync => Step::Load(None),
            Step::Rename => Step::SyncDirectory,
            Step::SyncDirectory => Step::Arrived,
            step @ (Step::Write | Step::Failed(_)) => step,
            Step::Load(_) | Step::Arrived => panic!("no operation belongs to this step"),
        };
    }
}
