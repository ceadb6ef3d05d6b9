//! Records that committed entries were lost, until the broker has stored that fact in the metadata store.
//!
//! A replica that is superseded by a later generation does not know yet whether its entries are part of that generation. It
//! remembers its last one, and looks for it in the log that it receives.
//!
//! ```text
//! loss       0 kind u64   8 index u64   16 term u64      all little-endian; replaced atomically
//! ```

use std::path::Path;

use tidemill_core::ids::{Index, Term};
use tidemill_core::io::{Files, OpenOptions, replace_file};
use tidemill_journal::ENTRY_HEADER_BYTES;
use tidemill_raft::{Alarm, Log, generation_of};

use crate::Partition;
use crate::snapshot::u64_at;

const FILE: &str = "loss";
const FILE_BYTES: usize = 24;

/// The evidence of a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LossKind {
    /// The replica has discarded committed entries that its group does not have.
    Discarded = 1,
    /// It has discarded committed entries, and the group has compacted that part of its log.
    Unverifiable = 2,
    /// Its disk was rolled back, and no intact replica could vouch for the log.
    RolledBack = 3,
    /// It has discarded committed entries, and has not received the group's log yet.
    Unchecked = 4,
    /// It has voted with a disk that was rolled back, and the log is compacted, so that no replica can compare its entries.
    LateRollback = 5,
}

/// The finding that a broker's disk is an old copy.
#[derive(Clone, Copy, Debug)]
pub struct RollbackNotice {
    /// See [`tidemill_raft::Raft::note_rollback`].
    pub term_count: u64,
    /// Whether the broker has been running with the copy for a while.
    pub is_late: bool,
}

/// A loss of committed entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Loss {
    /// The evidence.
    pub kind: LossKind,
    /// The last committed entry with records in the replica's log at the time.
    pub index: Index,
    /// The term of that entry.
    pub term: Term,
}

impl Loss {
    fn decode(bytes: &[u8; FILE_BYTES]) -> Option<Self> {
        let kinds = [
            LossKind::Discarded,
            LossKind::Unverifiable,
            LossKind::RolledBack,
            LossKind::Unchecked,
            LossKind::LateRollback,
        ];
        let kind = kinds.into_iter().find(|kind| *kind as u64 == u64_at(bytes, 0))?;
        Some(Self { kind, index: Index::new(u64_at(bytes, 8)), term: Term::new(u64_at(bytes, 16)) })
    }

    /// Compares an unchecked loss with the log of a later generation. Returns `None` if that log has the entry.
    fn check(self, log: &Log) -> Option<Self> {
        let base = log.base();
        let kind = match log.term(self.index) {
            Some(term) if term == self.term => return None,
            None if self.index < base.index && generation_of(base.term) == generation_of(self.term) => {
                return None;
            }
            None if self.index < base.index => LossKind::Unverifiable,
            _ => LossKind::Discarded,
        };
        Some(Self { kind, ..self })
    }
}

/// The loss of a replica, and its file.
#[derive(Debug, Default)]
pub(crate) struct LossFile {
    loss: Option<Loss>,
    is_unsaved: bool,
}

impl LossFile {
    /// Reads the file in a partition's directory.
    pub(crate) fn read(files: &dyn Files, directory: &Path) -> Self {
        let mut bytes = [0; FILE_BYTES];
        let file = files.open(&directory.join(FILE), OpenOptions::default());
        let length = file.and_then(|file| files.read_at(&file, 0, &mut bytes));
        Self { loss: length.ok().and_then(|_| Loss::decode(&bytes)), is_unsaved: false }
    }

    fn set(&mut self, loss: Option<Loss>) {
        self.is_unsaved |= std::mem::replace(&mut self.loss, loss) != loss;
    }
}

impl Partition {
    /// The loss that the broker must report.
    pub fn loss(&self) -> Option<Loss> {
        self.loss.loss.filter(|loss| loss.kind != LossKind::Unchecked)
    }

    /// Forgets a loss that is stored elsewhere.
    pub fn forget_loss(&mut self, loss: Loss) {
        if self.loss() == Some(loss) {
            self.loss.set(None);
        }
    }

    /// Records the loss that an alarm implies, unless an earlier one is not reported yet.
    pub(crate) fn note_loss(&mut self, alarm: Alarm) {
        let log = self.consensus.raft.log();
        let index = log.last_committed_with_data(ENTRY_HEADER_BYTES as u32);
        let kind = match alarm {
            _ if self.loss().is_some() => return,
            #[cfg(feature = "sabotage")]
            _ if crate::sabotage::is_injected(crate::sabotage::InjectedFault::HideLoss) => return,
            Alarm::RollbackAccepted => LossKind::RolledBack,
            Alarm::Outvoted { .. } => LossKind::Discarded,
            Alarm::Superseded { .. } if index > Index::ZERO && self.loss.loss.is_none() => {
                LossKind::Unchecked
            }
            _ => return,
        };
        self.loss.set(Some(Loss { kind, index, term: log.term(index).unwrap_or(Term::ZERO) }));
    }

    /// Checks the loss if that is possible now, and writes the file if it has changed. That blocks, but is rare.
    pub(crate) fn store_loss(&mut self, files: impl FnOnce() -> std::sync::Arc<dyn Files>) {
        if let Some(loss) = self.loss.loss.filter(|loss| loss.kind == LossKind::Unchecked) {
            let log = self.consensus.raft.log();
            if log.term(log.commit()).is_some_and(|term| generation_of(term) > generation_of(loss.term)) {
                self.loss.set(loss.check(log));
            }
        }
        if !std::mem::take(&mut self.loss.is_unsaved) {
            return;
        }
        let (files, path) = (files(), self.settings.directory.join(FILE));
        let written = match self.loss.loss {
            Some(Loss { kind, index, term }) => replace_file(
                &*files,
                &path,
                &[kind as u64, index.get(), term.get()].map(u64::to_le_bytes).concat(),
            ),
            None => files.unlink(&path).and_then(|()| files.sync_directory(&self.settings.directory)),
        };
        if let Err(error) = written {
            tracing::warn!(partition = self.id.get(), "cannot update the record of lost entries: {error}");
        }
    }

    /// Reports that the disk is an old copy, so that this replica does not help to elect a leader that lacks the entries which
    /// it has forgotten. See [`tidemill_raft::Raft::note_rollback`].
    pub fn note_rollback(&mut self, notice: RollbackNotice, now_ns: u64) {
        if self.is_member() && (!self.is_recovering() || self.leads_after_loss()) {
            let raft = &self.consensus.raft;
            let (log, has_followed) = (raft.log(), notice.is_late && raft.leadership().leader.is_some());
            // A replica with the lost entries reports them itself, unless a snapshot replaces its log.
            if has_followed && log.base().index > Index::ZERO && self.loss().is_none() {
                self.loss.set(Some(Loss {
                    kind: LossKind::LateRollback,
                    index: log.last(),
                    term: log.last_term(),
                }));
            }
            self.consensus.raft.note_rollback(notice.term_count);
            self.pump(now_ns);
            self.consensus.note_suspect_tail(&mut self.hard_state);
        }
    }

    /// Whether the current term is on the disk, and with it the effect of [`Partition::note_rollback`].
    pub fn has_stored_term(&self) -> bool {
        self.hard_state.term() >= self.consensus.term() || !self.is_member() || self.hard_state.is_idle()
    }
}
