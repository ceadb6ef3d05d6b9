//! Connects the snapshots of a partition with its engine, its log and consensus.
//!
//! ```text
//! leader     requested ─▶ offer ─▶ opened ─▶ chunks, under Raft's flow control ─▶ finished
//! follower   chunks ─▶ file ─▶ complete ─▶ verified and loaded ─▶ tables, log and configuration replaced at once
//! ```
//!
//! A follower keeps its old tables and log until the new file is durable under its final name and has been verified.
//! After a crash, it recovers either the old state or the new one (`restore.rs`). Until then, it votes based on its old
//! log, which contains all that it has acknowledged. Entries after the snapshot stay in the log if they match it,
//! because a follower receives a snapshot in the middle of its log when no replica can repair corrupt entries.

use tidemill_core::ids::{BrokerId, Index, PartitionId, Term};
use tidemill_core::io::Io;
use tidemill_engine::Engine;
use tidemill_journal::LogPosition;
use tidemill_raft::message::codec::{self, FRAME_HEADER_BYTES};
use tidemill_raft::message::{Body, Message, SnapshotChunk};
use tidemill_raft::{NodeId, Raft, SnapshotEvent};

use super::{ChunkResult, IncomingId, Installed, Offer, SnapshotPoint, Snapshots};
use crate::log::{ReplicaLog, entry_id};
use crate::membership::Membership;
use crate::spill::Spill;
use crate::{Peers, ReplicaFrame};

/// The snapshots of one partition, and their transfers to and from other replicas.
pub(crate) struct SnapshotDriver {
    partition: PartitionId,
    pub(crate) snapshots: Snapshots,
    /// The chunk in the message that is being processed.
    chunk: Option<SnapshotChunk>,
    /// The sender of that message.
    sender: NodeId,
    /// A reply that requests more chunks. It is delayed until the disk has caught up (backpressure).
    reply: Option<Message>,
    /// Whether Raft is waiting for an installation to finish.
    is_installing: bool,
}

impl SnapshotDriver {
    pub(crate) fn new(partition: PartitionId, snapshots: Snapshots) -> Self {
        Self { partition, snapshots, chunk: None, sender: NodeId::NONE, reply: None, is_installing: false }
    }

    /// Advances the local snapshot, and notifies Raft when the log has been compacted.
    pub(crate) fn drive(
        &mut self,
        io: &mut dyn Io,
        (engine, applied, spill): (&mut Engine, u64, &mut Spill),
        log: &mut ReplicaLog,
        raft: &mut Raft,
        membership: &Membership,
        now_ns: u64,
    ) {
        let log_position = applied_position(raft, applied, engine);
        // The other replicas may have committed entries that are not on this disk yet. After a crash the log could end
        // before a snapshot of them, and the next start would report lost writes.
        let committed = log.stored_commit();
        let configuration = |out: &mut Vec<u8>| membership.encode_as_of(applied, out);
        let point = SnapshotPoint {
            log_position,
            committed,
            configuration: &configuration,
            is_copying: spill.is_copying(),
        };
        self.snapshots.request_from(log.journal().requested_snapshot());
        self.snapshots.track_receivers(raft);
        let compacted = self.snapshots.drive(io, engine, log.journal_mut(), &mut spill.files, point, now_ns);
        if compacted && let Some(base) = self.snapshots.replication_base(log.journal()) {
            raft.compacted(entry_id(base));
        }
    }

    /// Makes Raft send a snapshot instead of the log up to `index`, after an entry turned out to be unreadable.
    pub(crate) fn replace_log_up_to(&mut self, index: u64, raft: &mut Raft) {
        match self.snapshots.store().newest().map(|newest| newest.log_position()) {
            Some(newest) if newest.index >= index => raft.compacted(entry_id(newest)),
            _ => self.snapshots.request(),
        }
    }

    /// Records the sender of an incoming message, and its snapshot chunk if it has one.
    pub(crate) fn note_chunk(&mut self, message: &Message) {
        self.sender = message.from;
        self.chunk = match message.body {
            Body::Snapshot(chunk) => Some(chunk),
            _ => None,
        };
    }

    /// Intercepts an outgoing message that cannot be sent yet: a chunk whose bytes must be read first, or a reply that
    /// requests more chunks while the disk is behind. Returns false if the message can be sent now.
    pub(crate) fn intercept_outgoing(&mut self, message: &Message) -> bool {
        match message.body {
            Body::Snapshot(chunk) => self.snapshots.request_chunk(message, &chunk),
            Body::SnapshotReply { rejected: false, .. } if self.snapshots.is_backlogged() => {
                // Replies are cumulative, so the later one replaces the earlier one.
                self.reply = Some(*message);
            }
            _ => return false,
        }
        true
    }

    pub(crate) fn on_events(&mut self, raft: &mut Raft, is_leader: bool, payload: &[u8]) {
        let mut at = 0;
        while let Some(event) = raft.output().snapshots.get(at).copied() {
            at += 1;
            match event {
                SnapshotEvent::Requested { to } => self.snapshots.offer(to),
                SnapshotEvent::Finished { to } => self.on_finished(raft, is_leader, to),
                SnapshotEvent::Write { index, offset, .. } => self.write_chunk(raft, index, offset, payload),
                SnapshotEvent::Install { last_included } => {
                    self.is_installing = self.snapshots.install(last_included.index.get());
                    if !self.is_installing {
                        raft.snapshot_refused();
                    }
                }
            }
        }
        raft.output().snapshots.clear();
        self.take_offers(raft);
    }

    fn on_finished(&mut self, raft: &Raft, is_leader: bool, to: NodeId) {
        let receiver = raft.progress().iter().find(|member| member.id == to);
        match receiver.filter(|_| is_leader) {
            Some(member) if member.matched >= raft.log().base().index => {
                return self.snapshots.sent(to, raft.log().last().get());
            }
            Some(_) => self.snapshots.mark_suspect(to),
            // Only a leader knows the receiver's progress.
            None => {}
        }
        self.snapshots.stop_sending(to);
    }

    /// Notifies Raft of snapshots that are ready to send or unavailable. Returns whether there were any.
    pub(crate) fn take_offers(&mut self, raft: &mut Raft) -> bool {
        let mut has_offers = false;
        while let Some(offer) = self.snapshots.take_offer() {
            has_offers = true;
            match offer {
                Offer::Opened { to, log_position, bytes } => {
                    let last_included = entry_id(log_position);
                    let reaches_log = last_included.index >= raft.log().base().index;
                    if !reaches_log || !raft.send_snapshot(to, last_included, bytes) {
                        self.snapshots.stop_sending(to);
                    } else {
                        let (partition, broker) = (self.partition.get(), to.broker().map(BrokerId::get));
                        tracing::info!(partition, broker, index = %last_included.index, bytes, "sending a snapshot");
                    }
                    if !reaches_log {
                        // The snapshot that the log continues was discarded.
                        self.snapshots.request_from(raft.log().base().index.get());
                        raft.snapshot_unavailable(to);
                    }
                }
                Offer::Failed { to } => raft.snapshot_unavailable(to),
            }
        }
        has_offers
    }

    fn write_chunk(&mut self, raft: &mut Raft, index: Index, offset: u64, payload: &[u8]) {
        let chunk = self.chunk.expect("the message contains a chunk");
        assert!(chunk.last_included.index == index && chunk.offset == offset, "unexpected chunk");
        if offset == 0 {
            self.snapshots.status.received_from = Some(self.sender);
        }
        let id = IncomingId {
            index: index.get(),
            term: chunk.last_included.term.get(),
            chain: chunk.last_included.chain.get(),
            total: chunk.total,
        };
        if !matches!(self.snapshots.receive(id, offset, payload), ChunkResult::Next(_)) {
            // The sender is notified and restarts the transfer.
            raft.snapshot_refused();
        }
    }

    /// Returns a received snapshot that must now replace the state, or the reason why it is unusable.
    pub(crate) fn poll_installed(
        &mut self,
        raft: &Raft,
        is_leader: bool,
        log: &ReplicaLog,
        now_ns: u64,
    ) -> Option<Result<Installed, String>> {
        let progress = raft.progress();
        self.snapshots.note_progress(now_ns, |to| {
            progress.iter().find(|member| member.id == to).map_or(u64::MAX, |member| member.matched.get())
        });
        let is_stale = |index: u64| is_leader || !raft.lacks_entries_up_to(Index::new(index));
        if !self.is_installing && self.snapshots.receiving_index().is_some_and(is_stale) {
            self.snapshots.cancel_receiving();
        }
        let can_restart_log = !log.journal().is_writing() && !log.journal().is_rebuilding();
        if !self.is_installing || !self.snapshots.is_install_finished() || !can_restart_log {
            return None;
        }
        self.is_installing = false;
        Some(self.snapshots.take_installed().expect("the installation has finished"))
    }

    /// Sends the chunks that have been read, and the reply that was delayed for the disk.
    pub(crate) fn send_chunks(&mut self, raft: &Raft, is_leader: bool, peers: &mut dyn Peers) {
        let (partition, term) = (self.partition, raft.hard_state().term);
        let mut send = |message: &Message, bytes: &[u8]| {
            let mut header = [0; FRAME_HEADER_BYTES];
            codec::encode(partition, message, &mut header);
            peers.send(message.to, partition, ReplicaFrame::Consensus, &[&header, bytes])
        };
        let is_current = |message: &Message| {
            let is_delegated = matches!(message.body, Body::Snapshot(chunk) if chunk.delegated);
            message.term == Term::ZERO || ((is_leader || is_delegated) && message.term == term)
        };
        self.snapshots.send_ready_chunks(|message, bytes| !is_current(message) || send(message, bytes));
        if !self.snapshots.is_backlogged()
            && let Some(reply) = self.reply.take_if(|reply| reply.term == term || reply.term == Term::ZERO)
        {
            // If the reply is lost, the sender retransmits its last chunks.
            send(&reply, &[]);
        }
    }
}

/// The position of the last applied entry, or `None` while its chain value is unknown.
fn applied_position(raft: &Raft, applied: u64, engine: &Engine) -> Option<LogPosition> {
    let (log, index) = (raft.log(), Index::new(applied));
    let (term, chain) = (log.term(index)?, log.chain(index)?);
    let next_position = engine.next_position();
    Some(LogPosition { index: applied, chain: Some(chain.get()), term: term.get(), next_position })
}
