//! Raft messages as peer frames: a header, followed by the entries of an append or a repair.

use std::collections::VecDeque;
use std::task::{Poll, ready};

use tidemill_core::exit::Fatal;
use tidemill_core::ids::Index;
use tidemill_journal::{ENTRY_HEADER_BYTES, EntryHeader, Identity};
use tidemill_raft::message::codec::{self, FRAME_HEADER_BYTES};
use tidemill_raft::message::{Body, Message};
use tidemill_raft::{ConfigurationChange, EntryKind, EntryMeta, NodeId};

use super::{Consensus, Peers, ReplicaFrame};
use crate::log::{ReplicaLog, meta_of};
use crate::snapshot::SnapshotDriver;

/// The bytes read from the disk per turn for lagging followers. The last message may exceed this.
const READ_BYTES_PER_TURN: usize = 256 * 1024;
/// The maximum number of messages that wait for a disk read.
const WAITING_FOR_DISK_COUNT_MAX: usize = 1024;
/// The maximum number of unsent messages. Beyond it, incoming messages are dropped.
const UNSENT_COUNT_MAX: usize = 16_384;

/// An index of the entries in the payload of the message that is being processed.
#[derive(Default)]
pub(crate) struct ReceivedEntries {
    metas: Vec<EntryMeta>,
    /// Each entry's header and its offset in the payload.
    headers: Vec<(EntryHeader, usize)>,
}

impl ReceivedEntries {
    fn clear(&mut self) {
        self.metas.clear();
        self.headers.clear();
    }

    /// Parses and validates the entries of a message. Returns `false` if the payload is invalid.
    fn read(&mut self, message: &Message, payload: &[u8], identity: Identity) -> bool {
        let partition = identity.partition;
        self.clear();
        match message.body {
            Body::Append(_) | Body::RepairReply { .. } => {}
            Body::Snapshot(chunk) => return payload.len() as u64 == chunk.length,
            _ => return payload.is_empty(),
        }
        let mut at = 0;
        while at < payload.len() {
            let header = EntryHeader::decode(&payload[at..]).filter(|header| header.identity == identity);
            let Some(header) = header else {
                tracing::warn!(
                    partition,
                    "received an entry that is corrupt or belongs to another cluster or partition"
                );
                return false;
            };
            let meta = meta_of(&header);
            let body = &payload[at + ENTRY_HEADER_BYTES..at + header.length as usize];
            if meta.kind == EntryKind::Configuration && ConfigurationChange::decode(body).is_none() {
                tracing::warn!(partition, "received an entry with an unknown configuration change");
                return false;
            }
            self.metas.push(meta);
            self.headers.push((header, at));
            at += header.stride();
        }
        at == payload.len()
    }

    /// The entries `first..=last`, each with its body.
    pub(crate) fn range<'a>(
        &'a self,
        (first, last): (Index, Index),
        payload: &'a [u8],
    ) -> impl Iterator<Item = (&'a EntryHeader, &'a [u8])> {
        let in_range =
            self.headers.iter().filter(move |(header, _)| (first.get()..=last.get()).contains(&header.index));
        in_range.map(|(header, at)| (header, &payload[at + ENTRY_HEADER_BYTES..at + header.length as usize]))
    }

    /// The entry at `index`, including its header.
    pub(crate) fn entry<'a>(&'a self, index: Index, payload: &'a [u8]) -> (&'a EntryHeader, &'a [u8]) {
        let found = self.headers.iter().find(|(header, _)| header.index == index.get());
        let (header, at) = found.expect("Raft refers only to received entries");
        (header, &payload[*at..at + header.length as usize])
    }
}

/// Buffers for outgoing messages.
#[derive(Default)]
pub(super) struct Outgoing {
    /// Appends whose entries have to be read from the disk, in a later turn.
    waiting_for_disk: VecDeque<Message>,
    /// Entries of the message that is being sent.
    from_disk: Vec<u8>,
}

impl Consensus {
    /// Whether incoming messages can be handled: the replica has not failed, and its outbox is not full.
    pub(crate) fn can_receive(&mut self) -> bool {
        self.failed.is_none() && self.raft.output().messages.len() < UNSENT_COUNT_MAX
    }

    /// Decodes the header of a peer frame. Returns `None` if it is corrupt, or has the wrong partition or sender.
    pub(crate) fn decode(&self, from: NodeId, header: &[u8]) -> Option<Message> {
        match codec::decode(header) {
            Ok(frame) if frame.partition == self.partition && frame.message.from == from => {
                Some(frame.message)
            }
            Ok(_) => None,
            Err(error) => {
                tracing::warn!(
                    partition = self.partition.get(),
                    "received an invalid message from broker {}: {error}",
                    super::broker(from)
                );
                None
            }
        }
    }

    /// Validates the payload of a message. Returns `false` if it is invalid or the journal has no capacity for it.
    pub(crate) fn receive(&mut self, message: &Message, payload: &[u8], log: &ReplicaLog) -> bool {
        let has_entries = matches!(message.body, Body::Append(append) if append.count > 0);
        self.received.read(message, payload, log.journal().identity())
            && (!has_entries || log.journal().can_append_raw(payload.len()))
    }

    /// Steps Raft with a message and the entries that [`Self::receive`] has parsed.
    pub(crate) fn step(&mut self, message: &Message) {
        self.raft.step(message, &self.received.metas);
    }

    /// Steps Raft with a message that has no payload.
    pub(crate) fn step_without_entries(&mut self, message: &Message) {
        self.received.clear();
        self.step(message);
    }

    /// Sends the queued messages. Raft retransmits those that the transport drops.
    pub(crate) fn send_messages(
        &mut self,
        log: &mut ReplicaLog,
        snapshots: &mut SnapshotDriver,
        peers: &mut dyn Peers,
    ) {
        let mut budget = READ_BYTES_PER_TURN;
        for message in std::mem::take(&mut self.outgoing.waiting_for_disk) {
            self.send_one(&message, log, snapshots, peers, &mut budget);
        }
        let mut at = 0;
        while let Some(message) = self.raft.output().messages.get(at).copied() {
            at += 1;
            if !peers.gather(self.partition, &message) {
                self.send_one(&message, log, snapshots, peers, &mut budget);
            }
        }
        self.raft.output().messages.clear();
    }

    /// Whether any messages are waiting for a disk read.
    pub(crate) fn waits_for_disk(&self) -> bool {
        !self.outgoing.waiting_for_disk.is_empty()
    }

    /// Drops the appends that wait for a disk read, after a loss of leadership.
    pub(crate) fn drop_waiting_messages(&mut self) {
        self.outgoing.waiting_for_disk.clear();
    }

    fn wait_for_disk(&mut self, message: Message) {
        if self.outgoing.waiting_for_disk.len() < WAITING_FOR_DISK_COUNT_MAX {
            self.outgoing.waiting_for_disk.push_back(message);
        } else {
            self.raft.unreachable(message.to);
        }
    }

    fn send_one(
        &mut self,
        message: &Message,
        log: &mut ReplicaLog,
        snapshots: &mut SnapshotDriver,
        peers: &mut dyn Peers,
        budget: &mut usize,
    ) {
        let range = match message.body {
            Body::Append(append) => {
                if !self.is_leader || message.term != self.term() {
                    return;
                }
                if self.outgoing.waiting_for_disk.iter().any(|other| other.to == message.to) {
                    return self.wait_for_disk(*message);
                }
                Some((append.previous_index.get() + 1, append.last_index().get()))
            }
            Body::RepairReply { index, .. } => Some((index.get(), index.get())),
            // A snapshot chunk has to be read first, and a reply may be delayed as backpressure from the disk.
            Body::Snapshot(_) | Body::SnapshotReply { .. } if snapshots.intercept_outgoing(message) => return,
            _ => None,
        };
        self.outgoing.from_disk.clear();
        let mut cached: (&[u8], &[u8]) = (&[], &[]);
        if let Some((first, last)) = range.filter(|(first, last)| first <= last) {
            let mut next = first;
            if !log.is_cached(first) {
                if *budget == 0 {
                    return self.wait_for_disk(*message);
                }
                match self.read_from_disk(first, last, log, snapshots) {
                    Poll::Ready(Some(read_to)) => next = read_to + 1,
                    Poll::Ready(None) => return self.raft.unreachable(message.to),
                    Poll::Pending => {
                        *budget = 0;
                        return self.wait_for_disk(*message);
                    }
                }
                *budget = budget.saturating_sub(self.outgoing.from_disk.len());
            }
            if next <= last {
                match log.cached_range(next, last) {
                    Some(found) => cached = found,
                    None => return self.raft.unreachable(message.to),
                }
            }
        }
        let mut header = [0; FRAME_HEADER_BYTES];
        codec::encode(self.partition, message, &mut header);
        let parts = [&header[..], &self.outgoing.from_disk, cached.0, cached.1];
        let sent = peers.send(message.to, self.partition, ReplicaFrame::Consensus, &parts);
        if !sent && matches!(message.body, Body::Append(_)) {
            self.raft.unreachable(message.to);
        }
    }

    /// Reads entries from `first` on, stopping at `last` or within the cache. Returns the last index that was
    /// read, or `None` if an entry is unreadable.
    fn read_from_disk(
        &mut self,
        first: u64,
        last: u64,
        log: &mut ReplicaLog,
        snapshots: &mut SnapshotDriver,
    ) -> Poll<Option<u64>> {
        let (index, error) = match ready!(log.read_for_follower(first, last, &mut self.outgoing.from_disk)) {
            Ok(read_to) => return Poll::Ready(read_to),
            Err(unreadable) => unreadable,
        };
        let partition = self.partition;
        tracing::warn!(
            partition = partition.get(),
            index,
            "cannot read an entry to send to another replica: {error}"
        );
        if index > log.committed() {
            // No snapshot can replace an uncommitted entry. It is repaired after the restart.
            let reason = format!("partition {partition}: entry {index}: {error}");
            self.fail(Fatal::new(error.exit_code(), reason));
        } else {
            snapshots.replace_log_up_to(index, &mut self.raft);
        }
        Poll::Ready(None)
    }
}
