//! Sends the newest snapshot to replicas that need it. Each has its own transfer, which reads one chunk at a time.
//!
//! ```text
//! offer ─▶ open ─▶ Opened: Raft requests chunks ─▶ read, one at a time ─▶ chunk ─▶ passed to the transport
//! ```
//!
//! A checkpoint is sent as a full snapshot, which the helper thread generates (`export.rs`).
//!
//! A transfer keeps its file open, so newer snapshots can replace it. Unless the disk is nearly full, the log after the
//! snapshot is retained for a limited time, so that the receiver can catch up. After a failed transfer, the file is
//! verified before it is offered again, and it is discarded if it is corrupt.

use std::collections::VecDeque;
use std::path::PathBuf;

use tidemill_core::ids::BrokerId;
use tidemill_core::io::{AlignedBuffer, Completion, File, Io, OpenOptions, Operation, Outcome};
use tidemill_journal::Identity;
use tidemill_raft::message::{Message, SnapshotChunk};
use tidemill_raft::{NodeId, Raft};

use super::backup::OpenSnapshot;
use super::export::Export;
use super::helper::{Helper, Task};
use super::meta::SnapshotMeta;
use super::read::{SnapshotError, verify};
use super::{LogPosition, Snapshots};
use crate::spill::SpillFiles;

/// The base of the I/O tokens for sending. The lower bits are the number of the transfer.
pub(super) const SENDING: u64 = 0x8000;
/// The limit on requested chunks that have not been read yet. It exceeds Raft's window.
const REQUESTED_COUNT_MAX: usize = 64;

/// The result of opening a snapshot for a transfer, which is reported to Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offer {
    /// The file is open.
    Opened {
        /// The receiver.
        to: NodeId,
        /// The position of the snapshot's last entry.
        log_position: LogPosition,
        /// The number of bytes to send.
        bytes: u64,
    },
    /// There is no snapshot, or it cannot be read.
    Failed {
        /// The receiver.
        to: NodeId,
    },
}

struct Transfer {
    number: u64,
    to: NodeId,
    meta: SnapshotMeta,
    path: PathBuf,
    file: Option<File>,
    /// The number of bytes to send, once the snapshot is open.
    length: Option<u64>,
    is_in_flight: bool,
    /// The chunks to read, in order.
    requested: VecDeque<(Message, SnapshotChunk)>,
    /// A chunk that has been read into `buffer` but not sent yet, and its length.
    ready: Option<(Message, usize)>,
    buffer: Option<AlignedBuffer>,
    /// The export of a checkpoint, unless the helper is working on it.
    export: Option<Box<Export>>,
    task: Option<Task<Exported>>,
}

/// A receiver that has installed its snapshot and is catching up from the log.
struct CatchingUp {
    to: NodeId,
    log_position: LogPosition,
    /// The index at which it has caught up.
    target: u64,
    /// The last entry that it was known to have.
    matched: u64,
    /// When to stop retaining the log for it, monotonic ns. It is 0 until the first progress check.
    until_ns: u64,
}

/// How long the log is retained for a receiver that makes no progress.
const CATCH_UP_NS_MAX: u64 = 60_000_000_000;

/// An export after it was opened, or after a chunk was read into the buffer.
type Exported = Result<(Box<Export>, Option<AlignedBuffer>), SnapshotError>;
type VerifyTask = Task<Result<SnapshotMeta, SnapshotError>>;

/// All transfers of a partition.
#[derive(Default)]
pub(super) struct Transfers {
    transfers: Vec<Transfer>,
    catching_up: Vec<CatchingUp>,
    offers: VecDeque<Offer>,
    pub(super) number: u64,
    /// A snapshot whose transfer has failed and that has not been verified since.
    suspect: Option<PathBuf>,
    verify_task: Option<VerifyTask>,
    /// Whether the helper has just delivered a result, which the next iteration of the event loop passes on.
    has_exported: bool,
}

impl Snapshots {
    /// Starts a transfer to `to`, replacing any previous one. [`Snapshots::take_offer`] reports the result.
    pub fn offer(&mut self, to: NodeId) {
        self.stop_sending(to);
        let newest = self.store.retained.last().filter(|it| self.outgoing.suspect.as_ref() != Some(&it.path));
        let Some(retained) = newest else { return self.outgoing.offers.push_back(Offer::Failed { to }) };
        self.outgoing.number = (self.outgoing.number + 1) % SENDING;
        self.outgoing.transfers.push(Transfer {
            number: self.outgoing.number,
            to,
            meta: retained.meta.clone(),
            path: retained.path.clone(),
            file: None,
            length: None,
            is_in_flight: false,
            requested: VecDeque::new(),
            ready: None,
            buffer: None,
            export: None,
            task: None,
        });
    }

    /// The next result to report to Raft.
    pub fn take_offer(&mut self) -> Option<Offer> {
        self.outgoing.offers.pop_front()
    }

    /// Ends the transfer to `to`.
    pub fn stop_sending(&mut self, to: NodeId) {
        self.outgoing.transfers.retain(|sending| sending.to != to);
        self.outgoing.catching_up.retain(|catching_up| catching_up.to != to);
        self.outgoing
            .offers
            .retain(|offer| !matches!(offer, Offer::Opened { to: other, .. } if *other == to));
        self.compaction.request();
    }

    /// Cancels all transfers, after a loss of leadership.
    pub fn stop_all_sending(&mut self) {
        self.outgoing.transfers.clear();
        self.outgoing.catching_up.clear();
        self.outgoing.offers.clear();
        self.compaction.request();
    }

    /// Finishes a successful transfer. The log after the snapshot is retained for a while, until `to` reaches `target`.
    pub fn sent(&mut self, to: NodeId, target: u64) {
        let sending = self.outgoing.transfers.iter().find(|sending| sending.to == to);
        let log_position = sending.map(|sending| sending.meta.log_position());
        self.stop_sending(to);
        if let Some(log_position) = log_position {
            self.outgoing.catching_up.push(CatchingUp { to, log_position, target, matched: 0, until_ns: 0 });
        }
    }

    /// Ends transfers that Raft has dropped, such as those to removed members. Keeps the log for receivers whose
    /// snapshot comes from another follower.
    pub(super) fn track_receivers(&mut self, raft: &Raft) {
        let is_dropped =
            |to: &NodeId| !raft.progress().iter().any(|it| it.id == *to && it.is_sent_snapshot());
        if let Some(to) = self.outgoing.transfers.iter().map(|sending| sending.to).find(is_dropped) {
            self.stop_sending(to);
        }
        for receiver in raft.progress().iter().filter(|member| member.has_delegated_snapshot()) {
            let (to, base, target) = (receiver.id, raft.log().base(), raft.log().last().get());
            let (index, term, chain) = (base.index.get(), base.term.get(), Some(base.chain.get()));
            // Compaction does not use the record position.
            let log_position = LogPosition { index, term, chain, next_position: 0 };
            self.outgoing.catching_up.retain(|catching_up| catching_up.to != to);
            self.outgoing.catching_up.push(CatchingUp { to, log_position, target, matched: 0, until_ns: 0 });
        }
    }

    /// Stops retaining the log for receivers that have caught up or stalled. `matched` returns their progress.
    pub fn note_progress(&mut self, now_ns: u64, matched: impl Fn(NodeId) -> u64) {
        let before = self.outgoing.catching_up.len();
        self.outgoing.catching_up.retain_mut(|catching_up| {
            let before = std::mem::replace(&mut catching_up.matched, matched(catching_up.to));
            if catching_up.until_ns == 0 || catching_up.matched > before {
                catching_up.until_ns = now_ns + CATCH_UP_NS_MAX;
            }
            catching_up.matched < catching_up.target && now_ns < catching_up.until_ns
        });
        if self.outgoing.catching_up.len() < before {
            self.compaction.request();
        }
    }

    /// Marks the snapshot of a failed transfer as suspect, so that it is verified before it is offered again.
    pub fn mark_suspect(&mut self, to: NodeId) {
        let sent = self.outgoing.transfers.iter().find(|sending| sending.to == to);
        if let Some(path) = sent.map(|sending| &sending.path)
            && self.store.retained.last().is_some_and(|newest| newest.path == *path)
            && self.outgoing.verify_task.is_none()
        {
            self.outgoing.suspect = Some(path.clone());
        }
    }

    /// Queues a chunk that Raft wants to send. It is ignored if its snapshot is no longer being offered.
    pub fn request_chunk(&mut self, message: &Message, chunk: &SnapshotChunk) {
        let fits = |sending: &&mut Transfer| {
            sending.to == message.to
                && sending.meta.index == chunk.last_included.index.get()
                && sending.length == Some(chunk.total)
        };
        let Some(sending) = self.outgoing.transfers.iter_mut().find(fits) else { return };
        let known = sending.requested.iter().any(|(_, known)| known.offset == chunk.offset);
        // Dropping a request is safe, because Raft retransmits unacknowledged chunks.
        if !known && sending.requested.len() < REQUESTED_COUNT_MAX {
            sending.requested.push_back((*message, *chunk));
        }
    }

    /// Passes the chunks that have been read to `take`, which returns whether it accepted the chunk.
    pub fn send_ready_chunks(&mut self, mut take: impl FnMut(&Message, &[u8]) -> bool) {
        for sending in &mut self.outgoing.transfers {
            let Some((message, length)) = sending.ready else { continue };
            let buffer = sending.buffer.as_ref().expect("a ready chunk has a buffer");
            if take(&message, &buffer[..length]) {
                sending.ready = None;
            }
        }
    }

    /// Whether a transfer can make progress immediately.
    pub(super) fn has_pending_read(&self) -> bool {
        let can = |sending: &Transfer| {
            !sending.is_in_flight
                && (sending.length.is_none() || sending.ready.is_none() && !sending.requested.is_empty())
        };
        self.outgoing.has_exported || self.outgoing.transfers.iter().any(can)
    }

    /// The oldest position after which a receiver still needs the log.
    pub(super) fn sent_position(&self) -> Option<LogPosition> {
        let sent = self.outgoing.transfers.iter().map(|sending| sending.meta.log_position());
        sent.chain(self.outgoing.catching_up.iter().map(|catching_up| catching_up.log_position))
            .min_by_key(|log_position| log_position.index)
    }

    pub(super) fn drive_sending(&mut self, io: &mut dyn Io, spill: &SpillFiles) {
        let mut results = Vec::new();
        for sending in &mut self.outgoing.transfers {
            if sending.meta.is_checkpoint() && sending.file.is_some() {
                let result = sending.drive_export(io, &self.helper, self.settings.identity, spill);
                results.extend(result.map(|result| (sending.to, result)));
                continue;
            }
            if sending.is_in_flight || io.in_flight() + 2 >= io.depth_max() {
                continue;
            }
            let Some(operation) = sending.operation() else { continue };
            let token = self.settings.token(SENDING | sending.number);
            assert!(io.submit(token, operation).is_ok(), "the queue has capacity");
            sending.is_in_flight = true;
        }
        self.outgoing.has_exported = !results.is_empty();
        results.into_iter().for_each(|(to, result)| self.on_read(to, result));
        self.drive_suspect_verification(io);
    }

    /// Handles a completion for transfer `number`, which may have been cancelled.
    pub(super) fn on_sent(&mut self, number: u64, completion: Completion) {
        let found = self.outgoing.transfers.iter_mut().find(|sending| sending.number == number);
        let Some(sending) = found else { return };
        assert!(std::mem::take(&mut sending.is_in_flight), "no operation is in flight");
        let (to, result) = (sending.to, sending.on_completion(completion));
        self.on_read(to, result);
    }

    fn on_read(&mut self, to: NodeId, result: Result<Option<Offer>, String>) {
        let partition = self.settings.identity.partition;
        let problem = match result {
            Ok(None) => return,
            Ok(Some(offer)) => return self.outgoing.offers.push_back(offer),
            Err(problem) => problem,
        };
        tracing::error!(
            partition,
            broker = to.broker().map(BrokerId::get),
            "cannot read the snapshot to send to another replica: {problem}"
        );
        self.mark_suspect(to);
        self.stop_sending(to);
        self.outgoing.offers.push_back(Offer::Failed { to });
    }

    fn drive_suspect_verification(&mut self, io: &mut dyn Io) {
        let Some(path) = self.outgoing.suspect.clone() else { return };
        let Some(at) = self.store.retained.iter().position(|it| it.path == path) else {
            (self.outgoing.verify_task, self.outgoing.suspect) = (None, None);
            return;
        };
        let (helper, identity, direct) = (&self.helper, self.settings.identity, self.settings.direct);
        let index = self.store.retained[at].meta.index;
        let verify_task = self.outgoing.verify_task.get_or_insert_with(|| {
            let files = io.files();
            helper.run(io.waker(), move || verify(&*files, &path, identity, index, direct))
        });
        let Some(found) = verify_task.poll() else { return };
        (self.outgoing.verify_task, self.outgoing.suspect) = (None, None);
        if let Err(error) = found {
            let partition = identity.partition;
            tracing::error!(partition, "{error}; discarding it and taking a new snapshot");
            self.removals.push_back(self.store.retained.remove(at).path);
            let newest = self.store.newest();
            (self.status.newest_index, self.status.newest_bytes) =
                newest.map_or((0, 0), |meta| (meta.index, meta.state_bytes));
            (self.is_requested, self.needs_full_scrub) = (true, true);
        }
    }
}

impl Transfer {
    fn opened(&mut self, bytes: u64) -> Offer {
        self.length = Some(bytes);
        Offer::Opened { to: self.to, log_position: self.meta.log_position(), bytes }
    }

    /// Opens the export of a checkpoint or reads its next chunk on the helper thread, and polls for the result.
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
        self.is_in_flight = self.task.is_some();
        let result = self.task.as_ref()?.poll()?;
        (self.task, self.is_in_flight) = (None, false);
        Some(result.map_err(|error| error.to_string()).map(|(export, buffer)| {
            let length = self.export.insert(export).length;
            if buffer.is_none() {
                return Some(self.opened(length));
            }
            let (message, chunk) = self.requested.pop_front().expect("it was requested");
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
        let (_, chunk) = self.requested.front()?;
        let length = usize::try_from(chunk.length).expect("chunks are small");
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
                let (message, chunk) = self.requested.pop_front().expect("it was requested");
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
            other => panic!("unexpected outcome of an open or a read: {other:?}"),
        }
    }
}
