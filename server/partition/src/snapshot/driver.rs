//! Connects the snapshots of a partition with its engine, its log and consensus.
//!
//! ```text
//! leader     wanted ─▶ offer ─▶ opened ─▶ pieces, as consensus paces them ─▶ finished
//! follower   pieces ─▶ file ─▶ complete ─▶ proven and loaded ─▶ tables, log and configuration replaced in one turn
//! ```
//!
//! A follower keeps its old tables and log until the new file is durable under its final name and was read back. A
//! crash before that finds the old state, a crash after it the new one (`restore.rs`). Meanwhile it votes by its old
//! log, which is all that it has acknowledged. Entries behind the snapshot stay in the log if they continue it: a
//! follower gets a snapshot in the middle of its log when no replica can repair damaged entries.

use tidemill_core::ids::{Index, PartitionId, Term};
use tidemill_core::io::Io;
use tidemill_engine::Engine;
use tidemill_journal::LogPosition;
use tidemill_raft::message::codec::{self, FRAME_HEADER_BYTES};
use tidemill_raft::message::{Body, Message, SnapshotChunk};
use tidemill_raft::{NodeId, Raft, SnapshotEvent};

use super::{Arriving, Installed, Offer, Receipt, SnapshotPoint, Snapshots};
use crate::log::{ReplicaLog, entry_id};
use crate::membership::Membership;
use crate::spill::Spill;
use crate::{Peers, ReplicaFrame};

/// The snapshots of one partition, and what of them is on its way to or from other replicas.
pub(crate) struct SnapshotDriver {
    partition: u32,
    pub(crate) snapshots: Snapshots,
    /// The piece that came with the message that is being processed.
    piece: Option<SnapshotChunk>,
    /// The sender of that message.
    sender: NodeId,
    /// An answer that asks for more, and waits until the disk has caught up.
    reply: Option<Message>,
    /// Consensus waits for the end of an installation.
    is_installing: bool,
}

impl SnapshotDriver {
    pub(crate) fn new(partition: u32, snapshots: Snapshots) -> Self {
        Self { partition, snapshots, piece: None, sender: NodeId::NONE, reply: None, is_installing: false }
    }

    /// Takes the next steps of a snapshot of the own tables, and cuts the log behind older ones.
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
        let is_cut = self.snapshots.drive(io, engine, log.journal_mut(), &mut spill.files, point, now_ns);
        if is_cut && let Some(base) = self.snapshots.replication_base(log.journal()) {
            raft.compacted(entry_id(base));
        }
    }

    /// An entry that another replica needs cannot be read: that replica gets a snapshot instead.
    pub(crate) fn replace_log_up_to(&mut self, index: u64, raft: &mut Raft) {
        match self.snapshots.store().newest().map(|newest| newest.log_position()) {
            Some(newest) if newest.index >= index => raft.compacted(entry_id(newest)),
            _ => self.snapshots.request(),
        }
    }

    /// Keeps the piece of a snapshot that comes with a message.
    pub(crate) fn note_piece(&mut self, message: &Message) {
        self.sender = message.from;
        self.piece = match message.body {
            Body::Snapshot(chunk) => Some(chunk),
            _ => None,
        };
    }

    /// Takes a message that cannot leave yet: the bytes of a piece have to be read, and an answer that asks for more
    /// waits while the disk is behind. `false`: it can leave.
    pub(crate) fn takes(&mut self, message: &Message) -> bool {
        match message.body {
            Body::Snapshot(chunk) => self.snapshots.ask(message, &chunk),
            Body::SnapshotReply { rejected: false, .. } if self.snapshots.is_backlogged() => {
                // The later answer says all that the earlier one did.
                self.reply = Some(*message);
            }
            _ => return false,
        }
        true
    }

    /// Does what consensus asks for.
    pub(crate) fn on_events(&mut self, raft: &mut Raft, is_leader: bool, payload: &[u8]) {
        let mut at = 0;
        while let Some(event) = raft.output().snapshots.get(at).copied() {
            at += 1;
            match event {
                SnapshotEvent::Wanted { to } => self.snapshots.offer(to),
                SnapshotEvent::Finished { to } => self.on_finished(raft, is_leader, to),
                SnapshotEvent::Write { index, offset, .. } => self.write_piece(raft, index, offset, payload),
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
            Some(_) => self.snapshots.suspect_sent(to),
            // Only a leader knows how far the receiver came.
            None => {}
        }
        self.snapshots.stop_sending(to);
    }

    /// Tells consensus which snapshots can be sent; `false` when there was nothing to tell.
    pub(crate) fn take_offers(&mut self, raft: &mut Raft) -> bool {
        let mut told = false;
        while let Some(offer) = self.snapshots.take_offer() {
            told = true;
            match offer {
                Offer::Opened { to, log_position, bytes } => {
                    let last_included = entry_id(log_position);
                    let helps = last_included.index >= raft.log().base().index;
                    if !helps || !raft.send_snapshot(to, last_included, bytes) {
                        self.snapshots.stop_sending(to);
                    } else {
                        let (partition, broker) = (self.partition, to.get() - 1);
                        tracing::info!(partition, broker, index = %last_included.index, bytes, "sending a snapshot");
                    }
                    if !helps {
                        // The snapshot that the log continues was discarded.
                        self.snapshots.request_from(raft.log().base().index.get());
                        raft.snapshot_unavailable(to);
                    }
                }
                Offer::Failed { to } => raft.snapshot_unavailable(to),
            }
        }
        told
    }

    fn write_piece(&mut self, raft: &mut Raft, index: Index, offset: u64, payload: &[u8]) {
        let piece = self.piece.expect("a piece came with the message");
        assert!(piece.last_included.index == index && piece.offset == offset, "the piece at hand");
        if offset == 0 {
            self.snapshots.status.received_from = Some(self.sender);
        }
        let what = Arriving {
            index: index.get(),
            term: piece.last_included.term.get(),
            chain: piece.last_included.chain.get(),
            total: piece.total,
        };
        if !matches!(self.snapshots.receive(what, offset, payload), Receipt::Next(_)) {
            // The sender hears of it and begins anew.
            raft.snapshot_refused();
        }
    }

    /// A received snapshot that is to take the place of the state now, or why it cannot be used.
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
            self.snapshots.forget_receiving();
        }
        let can_restart_log = !log.journal().is_writing() && !log.journal().is_rebuilding();
        if !self.is_installing || !self.snapshots.has_arrived() || !can_restart_log {
            return None;
        }
        self.is_installing = false;
        Some(self.snapshots.take_installed().expect("it has arrived"))
    }

    /// Sends pieces that have been read, and the answer that waited for the disk.
    pub(crate) fn send_pieces(&mut self, raft: &Raft, is_leader: bool, peers: &mut dyn Peers) {
        let (id, term) = (self.partition, raft.hard_state().term);
        let partition = PartitionId::new(id).expect("partitions are numbered from 1");
        let mut send = |message: &Message, piece: &[u8]| {
            let mut head = [0; FRAME_HEADER_BYTES];
            codec::encode(partition, message, &mut head);
            peers.send(message.to, id, ReplicaFrame::Consensus, &[&head, piece])
        };
        let is_current = |message: &Message| {
            let is_delegated = matches!(message.body, Body::Snapshot(chunk) if chunk.delegated);
            message.term == Term::ZERO || ((is_leader || is_delegated) && message.term == term)
        };
        self.snapshots.hand_over(|message, piece| !is_current(message) || send(message, piece));
        if !self.snapshots.is_backlogged()
            && let Some(reply) = self.reply.take_if(|reply| reply.term == term || reply.term == Term::ZERO)
        {
            // Lost, the sender repeats its last pieces.
            send(&reply, &[]);
        }
    }
}

/// The entry whose effects the tables hold last; `None` while its chain value is not at hand.
fn applied_position(raft: &Raft, applied: u64, engine: &Engine) -> Option<LogPosition> {
    let (log, index) = (raft.log(), Index::new(applied));
    let (term, chain) = (log.term(index)?, log.chain(index)?);
    let next_position = engine.next_position();
    Some(LogPosition { index: applied, chain: Some(chain.get()), term: term.get(), next_position })
}
