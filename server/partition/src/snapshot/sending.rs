//! The newest snapshot on its way to replicas that need it: one transfer for each, a piece read at a time.
//!
//! ```text
//! offer ─▶ open ─▶ Opened: consensus asks for pieces ─▶ read, one at a time ─▶ piece ─▶ handed to the transport
//! ```
//!
//! A checkpoint is sent as a full snapshot, which the helper thread generates (`export.rs`).
//!
//! During a transfer its file stays readable, even if newer snapshots come. The log behind its entry stays as well,
//! unless the disk is nearly full, because the receiver goes on from there. It gets some time to do so. After a failed
//! transfer the file may be damaged: it is read back before it is offered again, and given up when it is.

use std::collections::VecDeque;
use std::path::PathBuf;

use tidemill_core::io::{AlignedBuffer, Completion, File, Io, OpenOptions, Operation, Outcome};
use tidemill_journal::Identity;
use tidemill_raft::message::{Message, SnapshotChunk};
use tidemill_raft::{NodeId, Raft};

use super::backup::OpenSnapshot;
use super::export::Export;
use super::helper::{Helper, Task};
use super::meta::SnapshotMeta;
use super::read::{SnapshotError, prove};
use super::{LogPosition, Snapshots};
use crate::spill::SpillFiles;

/// Our part of a token; the lower bits number the transfers.
pub(super) const SENDING: u64 = 0x8000;
/// Pieces asked for that are not read yet; more than consensus has under way at once.
const ASKED_COUNT_MAX: usize = 64;

/// What consensus is to be told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offer {
    /// The file is open.
    Opened {
        /// Who asked for it.
        to: NodeId,
        /// The entry that it stands for.
        log_position: LogPosition,
        /// How much there is to send.
        bytes: u64,
    },
    /// There is none, or it cannot be read.
    Failed {
        /// Who asked for one.
        to: NodeId,
    },
}

/// One transfer.
struct Sending {
    number: u64,
    to: NodeId,
    meta: SnapshotMeta,
    path: PathBuf,
    file: Option<File>,
    /// The number of bytes to send, once the snapshot is open.
    length: Option<u64>,
    is_under_way: bool,
    /// To be read, in this order.
    asked: VecDeque<(Message, SnapshotChunk)>,
    /// Read and not handed over.
    ready: Option<(Message, usize)>,
    buffer: Option<AlignedBuffer>,
    /// The export of a checkpoint, unless the helper is working on it.
    export: Option<Box<Export>>,
    task: Option<Task<Exported>>,
}

/// A receiver that has its snapshot and catches up from the log behind it.
struct Trailing {
    to: NodeId,
    log_position: LogPosition,
    /// It has caught up here.
    target: u64,
    /// The last entry that it was known to have.
    matched: u64,
    /// It does not catch up, after this: monotonic nanoseconds; 0 while the clock was not looked at.
    until_ns: u64,
}

/// How long the log is retained for a receiver that makes no progress.
const TRAILING_NS_MAX: u64 = 60_000_000_000;

/// An export after it was opened, or after a chunk was read into the buffer.
type Exported = Result<(Box<Export>, Option<AlignedBuffer>), SnapshotError>;
type Proof = Task<Result<SnapshotMeta, SnapshotError>>;

/// All transfers of a partition.
#[derive(Default)]
pub(super) struct Sendings {
    transfers: Vec<Sending>,
    trailing: Vec<Trailing>,
    offers: VecDeque<Offer>,
    pub(super) number: u64,
    /// A snapshot whose transfer has failed, until it has been read back.
    suspect: Option<PathBuf>,
    proof: Option<Proof>,
    /// Whether the helper has just delivered a result, which the next iteration of the event loop passes on.
    has_exported: bool,
}

impl Snapshots {
    /// `to` needs a snapshot: tells of it by [`Snapshots::take_offer`]. What was on its way there is given up.
    pub fn offer(&mut self, to: NodeId) {
        self.stop_sending(to);
        let newest = self.store.kept.last().filter(|kept| self.sendings.suspect.as_ref() != Some(&kept.path));
        let Some(kept) = newest else { return self.sendings.offers.push_back(Offer::Failed { to }) };
        self.sendings.number = (self.sendings.number + 1) % SENDING;
        self.sendings.transfers.push(Sending {
            number: self.sendings.number,
            to,
            meta: kept.meta.clone(),
            path: kept.path.clone(),
            file: None,
            length: None,
            is_under_way: false,
            asked: VecDeque::new(),
            ready: None,
            buffer: None,
            export: None,
            task: None,
        });
    }

    /// What consensus is to be told next.
    pub fn take_offer(&mut self) -> Option<Offer> {
        self.sendings.offers.pop_front()
    }

    /// Ends the transfer to `to`.
    pub fn stop_sending(&mut self, to: NodeId) {
        self.sendings.transfers.retain(|sending| sending.to != to);
        self.sendings.trailing.retain(|trailing| trailing.to != to);
        self.sendings
            .offers
            .retain(|offer| !matches!(offer, Offer::Opened { to: other, .. } if *other == to));
        self.compaction.repeat();
    }

    /// Ends all transfers: leadership is lost.
    pub fn stop_all_sending(&mut self) {
        self.sendings.transfers.clear();
        self.sendings.trailing.clear();
        self.sendings.offers.clear();
        self.compaction.repeat();
    }

    /// `to` has its snapshot; the log behind it stays for a while, until it has the entry `target`.
    pub fn sent(&mut self, to: NodeId, target: u64) {
        let sending = self.sendings.transfers.iter().find(|sending| sending.to == to);
        let log_position = sending.map(|sending| sending.meta.log_position());
        self.stop_sending(to);
        if let Some(log_position) = log_position {
            self.sendings.trailing.push(Trailing { to, log_position, target, matched: 0, until_ns: 0 });
        }
    }

    /// Ends transfers that Raft has dropped, such as those to removed members. Keeps the log for receivers whose
    /// snapshot comes from another follower.
    pub(super) fn track_receivers(&mut self, raft: &Raft) {
        let is_dropped =
            |to: &NodeId| !raft.progress().iter().any(|it| it.id == *to && it.is_sent_snapshot());
        if let Some(to) = self.sendings.transfers.iter().map(|sending| sending.to).find(is_dropped) {
            self.stop_sending(to);
        }
        for receiver in raft.progress().iter().filter(|member| member.has_delegated_snapshot()) {
            let (to, base, target) = (receiver.id, raft.log().base(), raft.log().last().get());
            let (index, term, chain) = (base.index.get(), base.term.get(), Some(base.chain.get()));
            // Compaction does not use the record position.
            let log_position = LogPosition { index, term, chain, next_position: 0 };
            self.sendings.trailing.retain(|trailing| trailing.to != to);
            self.sendings.trailing.push(Trailing { to, log_position, target, matched: 0, until_ns: 0 });
        }
    }

    /// Releases the log that was kept for receivers that have caught up. `matched` says how far they are.
    pub fn note_progress(&mut self, now_ns: u64, matched: impl Fn(NodeId) -> u64) {
        let before = self.sendings.trailing.len();
        self.sendings.trailing.retain_mut(|trailing| {
            let before = std::mem::replace(&mut trailing.matched, matched(trailing.to));
            if trailing.until_ns == 0 || trailing.matched > before {
                trailing.until_ns = now_ns + TRAILING_NS_MAX;
            }
            trailing.matched < trailing.target && now_ns < trailing.until_ns
        });
        if self.sendings.trailing.len() < before {
            self.compaction.repeat();
        }
    }

    /// A transfer to `to` has failed: the file may be damaged, and is read back before it is offered again.
    pub fn suspect_sent(&mut self, to: NodeId) {
        let sent = self.sendings.transfers.iter().find(|sending| sending.to == to);
        if let Some(path) = sent.map(|sending| &sending.path)
            && self.store.kept.last().is_some_and(|newest| newest.path == *path)
            && self.sendings.proof.is_none()
        {
            self.sendings.suspect = Some(path.clone());
        }
    }

    /// Consensus wants the piece sent that `message` names. A piece of a snapshot that is no longer offered is ignored.
    pub fn ask(&mut self, message: &Message, chunk: &SnapshotChunk) {
        let fits = |sending: &&mut Sending| {
            sending.to == message.to
                && sending.meta.index == chunk.last_included.index.get()
                && sending.length == Some(chunk.total)
        };
        let Some(sending) = self.sendings.transfers.iter_mut().find(fits) else { return };
        let known = sending.asked.iter().any(|(_, known)| known.offset == chunk.offset);
        // Consensus repeats what it misses.
        if !known && sending.asked.len() < ASKED_COUNT_MAX {
            sending.asked.push_back((*message, *chunk));
        }
    }

    /// Hands over pieces that have been read; `take` says whether it could.
    pub fn hand_over(&mut self, mut take: impl FnMut(&Message, &[u8]) -> bool) {
        for sending in &mut self.sendings.transfers {
            let Some((message, length)) = sending.ready else { continue };
            let buffer = sending.buffer.as_ref().expect("read into it");
            if take(&message, &buffer[..length]) {
                sending.ready = None;
            }
        }
    }

    /// Whether a piece may be read at once.
    pub(super) fn has_to_read(&self) -> bool {
        let can = |sending: &Sending| {
            !sending.is_under_way
                && (sending.length.is_none() || sending.ready.is_none() && !sending.asked.is_empty())
        };
        self.sendings.has_exported || self.sendings.transfers.iter().any(can)
    }

    /// The lowest entry behind which receivers will need the log.
    pub(super) fn sent_position(&self) -> Option<LogPosition> {
        let sent = self.sendings.transfers.iter().map(|sending| sending.meta.log_position());
        sent.chain(self.sendings.trailing.iter().map(|trailing| trailing.log_position))
            .min_by_key(|log_position| log_position.index)
    }

    pub(super) fn drive_sending(&mut self, io: &mut dyn Io, spill: &SpillFiles) {
        let mut results = Vec::new();
        for sending in &mut self.sendings.transfers {
            if sending.meta.is_checkpoint() && sending.file.is_some() {
                let result = sending.drive_export(io, &self.helper, self.settings.identity, spill);
                results.extend(result.map(|result| (sending.to, result)));
                continue;
            }
            if sending.is_under_way || io.in_flight() + 2 >= io.depth_max() {
                continue;
            }
            let Some(operation) = sending.operation() else { continue };
            let token = self.settings.token(SENDING | sending.number);
            assert!(io.submit(token, operation).is_ok(), "room was checked above");
            sending.is_under_way = true;
        }
        self.sendings.has_exported = !results.is_empty();
        results.into_iter().for_each(|(to, result)| self.on_read(to, result));
        self.drive_proof(io);
    }

    /// The completion of an operation of transfer `number`, which may be over.
    pub(super) fn on_sent(&mut self, number: u64, completion: Completion) {
        let found = self.sendings.transfers.iter_mut().find(|sending| sending.number == number);
        let Some(sending) = found else { return };
        assert!(std::mem::take(&mut sending.is_under_way), "completion of what was not begun");
        let (to, result) = (sending.to, sending.on_completion(completion));
        self.on_read(to, result);
    }

    fn on_read(&mut self, to: NodeId, result: Result<Option<Offer>, String>) {
        let partition = self.settings.identity.partition;
        let problem = match result {
            Ok(None) => return,
            Ok(Some(offer)) => return self.sendings.offers.push_back(offer),
            Err(problem) => problem,
        };
        tracing::error!(
            partition,
            broker = to.get() - 1,
            "cannot read the snapshot to send to another replica: {problem}"
        );
        self.suspect_sent(to);
        self.stop_sending(to);
        self.sendings.offers.push_back(Offer::Failed { to });
    }

    fn drive_proof(&mut self, io: &mut dyn Io) {
        let Some(path) = self.sendings.suspect.clone() else { return };
        let Some(at) = self.store.kept.iter().position(|kept| kept.path == path) else {
            (self.sendings.proof, self.sendings.suspect) = (None, None);
            return;
        };
        let (helper, identity, direct) = (&self.helper, self.settings.identity, self.settings.direct);
        let index = self.store.kept[at].meta.index;
        let proof = self.sendings.proof.get_or_insert_with(|| {
            let files = io.files();
            helper.run(io.waker(), move || prove(&*files, &path, identity, index, direct))
        });
        let Some(found) = proof.poll() else { return };
        (self.sendings.proof, self.sendings.suspect) = (None, None);
        if let Err(error) = found {
            let partition = identity.partition;
            tracing::error!(partition, "{error}; discarding it and taking a new snapshot");
            self.removals.push_back(self.store.kept.remove(at).path);
            let newest = self.store.newest();
            (self.status.newest_index, self.status.newest_bytes) =
                newest.map_or((0, 0), |meta| (meta.index, meta.state_bytes));
            (self.is_requested, self.needs_full_scrub) = (true, true);
        }
    }
}

impl Sending {
    fn opened(&mut self, bytes: u64) -> Offer {
        self.length = Some(bytes);
        Offer::Opened { to: self.to, log_position: self.meta.log_position(), bytes }
    }

    /// Has the helper open the export of a checkpoint or read its next chunk, and takes the result.
    fn drive_export(
        &mut self,
        io: &dyn Io,
        helper: &Helper,
        identity: Identity,
        spill: &SpillFiles,
    ) -> Option<Result<Option<Offer>, String>> {
        let files = io.files();
        if self.task.is_none() && self.length.is_none() {
            let file = self.file.clone().expect("the checkpoint is open");
            let source = OpenSnapshot { file, identity, index: self.meta.index, spill: spill.clone() };
            self.task =
                Some(helper.run(io.waker(), move || Ok((Box::new(Export::new(&*files, source)?), None))));
        } else if self.task.is_none()
            && let Some(Operation::Read { offset, mut buffer, length, .. }) = self.operation()
        {
            let mut export = self.export.take().expect("the helper has returned the export");
            let read =
                move || export.read(&*files, offset, &mut buffer[..length]).map(|()| (export, Some(buffer)));
            self.task = Some(helper.run(io.waker(), read));
        }
        self.is_under_way = self.task.is_some();
        let result = self.task.as_ref()?.poll()?;
        (self.task, self.is_under_way) = (None, false);
        Some(result.map_err(|error| error.to_string()).map(|(export, buffer)| {
            let length = self.export.insert(export).length;
            if buffer.is_none() {
                return Some(self.opened(length));
            }
            let (message, chunk) = self.asked.pop_front().expect("it was requested");
            (self.buffer, self.ready) = (buffer, Some((message, chunk.length as usize)));
            None
        }))
    }

    fn operation(&mut self) -> Option<Operation> {
        let Some(file) = self.file.clone() else {
            return Some(Operation::Open { path: self.path.clone(), options: OpenOptions::default() });
        };
        if self.ready.is_some() {
            return None;
        }
        let (_, chunk) = self.asked.front()?;
        let length = usize::try_from(chunk.length).expect("pieces are small");
        let fits = self.buffer.take().filter(|buffer| buffer.len() >= length);
        let buffer = fits.unwrap_or_else(|| AlignedBuffer::new(length));
        Some(Operation::Read { file, offset: chunk.offset, buffer, length })
    }

    fn on_completion(&mut self, completion: Completion) -> Result<Option<Offer>, String> {
        match completion.result.map_err(|error| error.to_string())? {
            Outcome::Opened(file) => {
                self.file = Some(file);
                Ok((!self.meta.is_checkpoint()).then(|| self.opened(self.meta.bytes)))
            }
            Outcome::Bytes(read) => {
                let (message, chunk) = self.asked.pop_front().expect("it was asked for");
                if read as u64 != chunk.length {
                    return Err(format!(
                        "{} is truncated at byte {}",
                        self.path.display(),
                        chunk.offset + read as u64
                    ));
                }
                (self.buffer, self.ready) = (completion.buffer, Some((message, read)));
                Ok(None)
            }
            other => panic!("neither an open nor a read gives {other:?}"),
        }
    }
}
