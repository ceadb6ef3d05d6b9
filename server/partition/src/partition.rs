//! [`Partition`]: one replica with all its parts, and the steps of a shard's turn.
//!
//! ```text
//! work ─▶ completions ─▶ submit ─▶ release ─▶ send ─▶ write
//! ```

use std::fmt;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::Index;
use tidemill_core::io::{Completion, Io};
use tidemill_core::limits;
use tidemill_core::shard::Context;
use tidemill_core::time::{Clock, Now};
use tidemill_engine::table::{MemoryUse, Registry};
use tidemill_engine::{Command, Engine};
use tidemill_journal::{Journal, JournalFatal};
use tidemill_raft::message::codec::FRAME_HEADER_BYTES;
use tidemill_raft::message::{Body, Message};
use tidemill_raft::{Configuration, Leadership, NodeId, SuspectTail, generation_of};
use tidemill_record::frame::QueryFrame;

use crate::compiler::Compiler;
use crate::consensus::Consensus;
use crate::consensus::hard_state_file::{CommitHints, HardStateFile};
use crate::consistency_check::ConsistencyCheck;
use crate::fairness::Fairness;
use crate::log::{ReplicaLog, fatal};
use crate::membership::{Membership, ReplicaState};
use crate::pacing::Pacing;
use crate::snapshot::{SnapshotDriver, SnapshotStatus, Snapshots};
use crate::spill::Spill;
use crate::state_machine::{EffectKind, MemoryRoom, Pressure, Refusal, StateMachine, refusal};
use crate::{LaggingReplica, PartitionSettings, Peers, RecordMetrics, ReplicaFrame};

/// gRPC's RESOURCE_EXHAUSTED.
pub const RESOURCE_EXHAUSTED: i32 = 8;

/// A shard's turn holds partitions by value in some of its rarer branches, and each turn touches every page of its
/// stack frame, whichever branch it takes. So a partition has to be small.
const _: () = assert!(size_of::<Partition>() <= 12 << 10);

/// Why a partition takes no commands at the moment: answered UNAVAILABLE, for another replica may.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unavailable {
    /// Which partition.
    pub partition: u32,
    /// Why.
    pub cause: UnavailableCause,
}

/// What keeps a partition from taking commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnavailableCause {
    /// Another replica leads.
    LedBy(NodeId),
    /// This replica knows no leader.
    NoLeader,
    /// This replica leads since a moment ago and is not ready yet.
    NotReady,
    /// This replica is handing its leadership over.
    Transferring,
    /// This replica leads, and its broker is stopping.
    Stopping,
}

impl fmt::Display for Unavailable {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let partition = self.partition;
        match self.cause {
            // Brokers count from 0, replicas from 1.
            UnavailableCause::LedBy(leader) => {
                write!(formatter, "partition {partition} is led by broker {}", leader.get() - 1)
            }
            UnavailableCause::NoLeader => write!(
                formatter,
                "partition {partition} has no leader: an election is in progress, or too few of its replicas are reachable"
            ),
            UnavailableCause::NotReady => {
                write!(formatter, "the new leader of partition {partition} is not ready yet")
            }
            UnavailableCause::Transferring => {
                write!(formatter, "partition {partition} is transferring its leadership")
            }
            UnavailableCause::Stopping => {
                write!(formatter, "the leader of partition {partition} is shutting down")
            }
        }
    }
}

/// What a partition has in memory, bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct PartitionMemory {
    /// Its tables.
    pub tables: MemoryUse,
    /// Compiled processes and decisions.
    pub models: usize,
    /// Recent entries of the log.
    pub log: usize,
    /// The file of rows that are not in memory; on the disk.
    pub cold_file: u64,
}

/// One replica of one partition.
pub struct Partition {
    pub(crate) id: u32,
    pub(crate) log: ReplicaLog,
    pub(crate) consensus: Consensus,
    pub(crate) hard_state: HardStateFile,
    pub(crate) membership: Membership,
    pub(crate) state: StateMachine,
    pub(crate) snapshots: SnapshotDriver,
    pub(crate) consistency: ConsistencyCheck,
    /// Boxed, because a partition has to be small.
    pub(crate) spill: Box<Spill>,
    pub(crate) fairness: Box<Fairness>,
    pub(crate) pacing: Box<Pacing>,
    pub(crate) compiler: Box<Compiler>,
    pub(crate) compactor: tidemill_record::compact::Compactor,
    /// Counts what it writes; boxed, because a partition has to be small.
    pub(crate) records: Option<Box<RecordMetrics>>,
    pub(crate) disk_full: bool,
    /// Other brokers that report a nearly full disk.
    pub(crate) full_peers: Vec<NodeId>,
    /// Since when this replica gives its leadership away before a stop, monotonic ns. It takes no commands any more.
    pub(crate) leaving_since_ns: Option<u64>,
    /// The last entry that makes a forced replica a member; 0 before it is appended.
    pub(crate) forced_at: u64,
    /// When a forced replica may append that entry, monotonic ns; 0 before it leads.
    pub(crate) recovery_due_ns: u64,
    /// For when the replica has to start again within the process.
    pub(crate) settings: Box<PartitionSettings>,
    pub(crate) restart_count: u64,
    pub(crate) lacks_streams: bool,
}

/// What others may know of it.
impl Partition {
    /// Which partition this is.
    pub fn id(&self) -> u32 {
        self.id
    }

    /// Its engine, for streams and their credits.
    pub fn engine_mut(&mut self) -> &mut Engine {
        &mut self.state.engine
    }

    /// Its engine, for reading.
    pub fn engine(&self) -> &Engine {
        &self.state.engine
    }

    /// Its journal, for readers and metrics.
    pub fn journal(&self) -> &Journal {
        self.log.journal()
    }

    /// Its snapshots, to ask for one and for metrics.
    pub fn snapshots_mut(&mut self) -> &mut Snapshots {
        &mut self.snapshots.snapshots
    }

    /// Counters and facts about its snapshots.
    pub fn snapshot_status(&self) -> &SnapshotStatus {
        self.snapshots.snapshots.status()
    }

    /// Up to where its log is committed.
    pub fn committed_index(&self) -> u64 {
        self.log.committed()
    }

    /// The last entry that the tables hold: behind the commit index at a replica that catches up, ahead of it at a
    /// leader.
    pub fn applied_index(&self) -> u64 {
        self.state.applied()
    }

    /// A recent entry as it stands, or will stand, in the journal: for observers, since commit may be ahead of the own
    /// disk. `None` when memory no longer holds it.
    pub fn recent_entry(&self, index: u64) -> Option<&[u8]> {
        self.log.cached(index)
    }

    /// Entries that are not committed: what waits here.
    pub fn waiting_entries(&self) -> u32 {
        u32::try_from(self.log.uncommitted_count()).unwrap_or(u32::MAX)
    }

    /// Who leads, as far as this replica knows.
    pub fn leadership(&self) -> Leadership {
        self.consensus.raft.leadership()
    }

    /// Who belongs to the group, as of what is applied here.
    pub fn configuration(&self) -> &Configuration {
        self.consensus.raft.configuration()
    }

    /// Whether commands are processed here: this replica leads, its tables hold its whole log, and its first own entry
    /// is committed.
    pub fn is_serving(&self) -> bool {
        self.consensus.is_serving(self.log.committed(), self.state.applied())
    }

    /// Why commands are to be refused before anything is appended, if they are.
    pub fn unavailable(&self) -> Option<Unavailable> {
        let raft = &self.consensus.raft;
        let accepts = !self.is_recovering()
            && self.leaving_since_ns.is_none()
            && !self.engine().needs_initial_recovery();
        if self.is_serving() && !raft.is_transferring() && accepts {
            return None;
        }
        let leader = raft.leadership().leader;
        let cause = match leader {
            leader if !leader.is_some() => UnavailableCause::NoLeader,
            leader if leader != raft.id() => UnavailableCause::LedBy(leader),
            _ if self.leaving_since_ns.is_some() => UnavailableCause::Stopping,
            _ if raft.is_transferring() => UnavailableCause::Transferring,
            _ => UnavailableCause::NotReady,
        };
        Some(Unavailable { partition: self.id, cause })
    }

    /// Whether what this replica writes waits for long, or did a moment ago.
    pub fn is_disk_slow(&self) -> bool {
        self.consensus.is_disk_slow()
    }

    /// Whether this replica refuses new work for lack of disk space.
    pub fn is_disk_full(&self) -> bool {
        self.disk_full || self.log.journal().status().lacks_space
    }

    /// Whether this replica's votes and acknowledgements count, as far as it knows.
    pub fn is_member(&self) -> bool {
        self.membership.join.state() == ReplicaState::Member
    }

    /// Whether it has an empty disk and does not know yet whether its group was founded before.
    pub fn is_fresh(&self) -> bool {
        self.membership.is_fresh()
    }

    /// Whether it was restored, was forced to continue alone or is failing over, and does not accept commands yet.
    pub fn is_recovering(&self) -> bool {
        self.membership.is_recovering() || self.consensus.raft.survivors().is_some()
    }

    /// Whether it has founded its group since the process started. Nothing was in the group's log before.
    pub fn has_founded(&self) -> bool {
        self.membership.join.has_founded
    }

    /// Damaged ranges of the log that other replicas have not repaired yet.
    pub fn damage_count(&self) -> usize {
        self.consensus.raft.damages().len()
    }

    /// Entries that the log may have lost at its end, until other replicas have told.
    pub fn suspect_tail(&self) -> Option<SuspectTail> {
        self.consensus.raft.suspect_tail()
    }

    /// Whether this replica counts and its disk knows that, all who should vote do, and nothing of the log is missing.
    pub fn is_whole(&self) -> bool {
        let counts = self.is_member() && self.hard_state.status().state == ReplicaState::Member;
        let has_whole_log = self.damage_count() == 0 && self.suspect_tail().is_none();
        counts && has_whole_log && self.membership.is_complete(&self.consensus.raft)
    }

    /// Whether this replica does its part: it votes if it should, its log is complete, and it follows its leader. For a
    /// leader, whether it can commit.
    pub fn is_in_sync(&self) -> bool {
        let has_whole_log = self.damage_count() == 0 && self.suspect_tail().is_none();
        let raft = &self.consensus.raft;
        // Until a learner is promoted, its group tolerates one failure less.
        let awaits_promotion =
            self.membership.target().contains(raft.id()) && !raft.configuration().voters.contains(raft.id());
        self.is_member() && !awaits_promotion && has_whole_log && !self.consensus.is_stalled()
    }

    /// Replicas that do not follow this one, which leads.
    pub fn lagging_replicas(&self) -> impl Iterator<Item = LaggingReplica> {
        self.consensus.lagging_replicas()
    }

    /// The same, if others lag than at the last call.
    pub fn take_lag_change(&mut self) -> Option<Vec<LaggingReplica>> {
        self.consensus.take_lag_change().then(|| self.lagging_replicas().collect())
    }

    /// Whether this replica leads, and the group has become what the catalog wants, which the disk knows as well:
    /// replicas that left the group are no longer needed.
    pub fn has_arrived(&self) -> bool {
        // Otherwise a crash could bring back a group that needs the vote of a replica that is gone since.
        let is_durable = self.hard_state.durable_committed().get() >= self.membership.configured_at();
        let is_alone = self.consensus.is_alone();
        self.is_serving() && is_durable && self.membership.has_settled(&self.consensus.raft, is_alone)
    }

    /// The first entry after which another replica's tables differed from the ones here, until all agree again.
    pub fn differs_at(&self) -> Option<u64> {
        self.consistency.differs_at()
    }

    /// How often the tables here were found equal to another replica's.
    pub fn comparison_count(&self) -> u64 {
        self.consistency.equal_count()
    }

    /// What it has in memory.
    pub fn memory(&self) -> PartitionMemory {
        PartitionMemory {
            tables: self.engine().state().memory(),
            models: self.engine().compiled_bytes(),
            log: self.log.memory_bytes(),
            cold_file: self.spill.files.disk_bytes(),
        }
    }

    /// The size of the entries that it has processed or applied since it was opened, bytes.
    pub fn entry_bytes(&self) -> u64 {
        self.state.entry_bytes
    }

    /// How many rows have come back into memory because something needed them.
    pub fn thawed_row_count(&self) -> u64 {
        self.spill.thawed_row_count()
    }

    /// How often it has started again since its process started, because its group went on without it.
    pub fn restart_count(&self) -> u64 {
        self.restart_count
    }

    /// Whether it has started again and knows no streams; asked once.
    pub fn take_lack_of_streams(&mut self) -> bool {
        std::mem::take(&mut self.lacks_streams)
    }
}

/// Settings that change while it runs.
impl Partition {
    /// How much memory is left for it from now on.
    pub fn set_memory_room(&mut self, room: MemoryRoom) {
        self.state.set_memory_room(room);
        self.spill.set_hot_bytes_max(room.hot_rows);
    }

    /// Frees memory that its tables and buffers have allocated and no longer use.
    pub fn release_unused_memory(&mut self) {
        self.state.release_unused_memory();
    }

    /// Tells whether the disk of the data directory is nearly full.
    pub fn set_disk_full(&mut self, full: bool) {
        self.disk_full = full;
        self.snapshots.snapshots.set_disk_full(full);
        self.spill.set_disk_full(full);
    }

    /// Sets the other brokers whose disks are nearly full, so that leadership avoids them.
    pub fn set_full_peers(&mut self, peers: &[NodeId]) {
        peers.clone_into(&mut self.full_peers);
    }

    /// Says who should vote from now on, as the catalog has decided and this broker's disk knows.
    pub fn set_target(&mut self, members: &[NodeId]) {
        self.membership.set_target(members);
        // If this replica is reopened in this process, it must not take itself for the only founder again.
        self.settings.consensus.has_moved |=
            *self.membership.target() != self.settings.consensus.founders.voters;
    }

    /// Sets the zone of each broker, as a number. Only clusters with the formats of release 0.3 have zones.
    pub fn set_zones(&mut self, zones: &[(NodeId, u32)]) {
        zones.clone_into(&mut self.settings.consensus.zones);
        self.consensus.raft.set_zones(zones);
    }

    /// Notes that the cluster was restored or forcibly recovered.
    pub fn mark_restored(&mut self) {
        self.settings.engine.is_restored = true;
        self.state.engine.mark_restored();
    }

    /// Hands leadership over.
    pub fn transfer_leadership(&mut self, to: NodeId, now_ns: u64) {
        self.consensus.raft.transfer_leadership(to);
        self.pump(now_ns);
    }
}

/// Admission.
impl Partition {
    /// What it holds at the moment, for admission.
    pub fn pressure(&self, now: Now) -> Pressure {
        Pressure {
            uncommitted_entries: self.log.uncommitted_count(),
            disk_full: self.is_disk_full(),
            sinks_behind: self.log.journal().is_hold_exceeded(),
            ..self.state.pressure(now.monotonic_ns)
        }
    }

    /// Why a command is refused now, if it is.
    pub fn refusal(&self, command: &Command<'_>, now: Now) -> Option<Refusal> {
        refusal(command.value_type, command.intent, command.value.len(), &self.pressure(now))
    }

    /// Whether the shard may read frames for this partition. They wait while a leader's window is full, and until a
    /// single replica serves. A follower, or a leader during a transfer, reads them in order to refuse them.
    pub fn has_room(&self) -> bool {
        // After a disk loss, the founder of a group that has grown seems to be alone. It must not block its shard.
        let is_rejoining = self.consensus.raft.is_amnesiac() || self.membership.is_fresh();
        let will_serve = self.consensus.is_alone() && !is_rejoining;
        let is_leaving = self.leaving_since_ns.is_some() || self.consensus.raft.is_transferring();
        let processes = !is_leaving && (self.is_serving() || will_serve);
        if processes {
            let is_starting =
                will_serve && (self.membership.is_forced() || self.engine().needs_initial_recovery());
            !is_starting && self.can_append() && self.spill.waiting.has_room()
        } else {
            self.has_room_for_effects()
        }
    }

    /// Whether there is room for one more entry of any kind, and it may be appended.
    pub(crate) fn can_append(&self) -> bool {
        self.is_serving()
            && self.leaving_since_ns.is_none()
            && self.log.uncommitted_count() < limits::UNCOMMITTED_ENTRY_COUNT_MAX as u64
            && self.has_room_for_effects()
            && self.consensus.raft.check_proposal(limits::BATCH_BYTES_MAX as u32).is_ok()
            && self.log.journal().can_begin_entry()
    }

    fn has_room_for_effects(&self) -> bool {
        self.state.pending.byte_count() < limits::HELD_OUTPUT_BYTES_MAX
    }

    /// Answers a query; the answer waits with the effects of the last entry.
    ///
    /// # Errors
    /// Another replica leads, or none.
    pub fn query(&mut self, question: &QueryFrame<'_>, now_ns: u64) -> Result<(), Unavailable> {
        if let Some(unavailable) = self.unavailable() {
            return Err(unavailable);
        }
        self.state.query(question, &mut self.consensus.raft);
        self.pump(now_ns);
        Ok(())
    }
}

/// The steps of a turn.
impl Partition {
    /// Hands votes to the disk, and does everything else that has to happen before messages leave. Gathered entries
    /// wait for [`Partition::write`].
    ///
    /// # Errors
    /// The disk failed: the process ends.
    pub fn submit(&mut self, io: &mut dyn Io, now: Now) -> Result<(), Fatal> {
        let now_ns = now.monotonic_ns;
        if self.consensus.has_failed() {
            return Ok(());
        }
        if self.membership.is_superseded() {
            return self.restart(io);
        }
        self.hard_state.submit(io);
        let applied = self.state.applied();
        let state = (&mut self.state.engine, applied, &mut *self.spill);
        let raft = &mut self.consensus.raft;
        // No snapshot may replace a failover entry before the generation that it starts is durable.
        if generation_of(self.hard_state.term()) == generation_of(raft.hard_state().term) {
            self.snapshots.drive(io, state, &mut self.log, raft, &self.membership, now_ns);
        }
        self.spill.drive(io, &mut self.state.engine, now_ns);
        self.log.drive_rebuild(&*io);
        self.start_compilation(&*io);
        self.end_if_overruled(&*io, now_ns);
        self.drive_transfers(now_ns);
        self.consensus.send_deferred(self.state.oldest_uncommitted_ns(), now_ns);
        Ok(())
    }

    /// Hands effects of committed entries to `take`, which says whether it could send one. What it could not send is
    /// offered again. True when something has to wait.
    pub fn release(&mut self, now_ns: u64, take: impl FnMut(EffectKind, &[u8]) -> bool) -> bool {
        let committed = self.log.committed();
        assert!(committed <= self.consensus.raft.log().commit().get(), "released before it was committed");
        self.state.release(committed, now_ns, take)
    }

    /// A pushed job did not reach its client: it is yielded when this replica leads.
    pub fn give_back(&mut self, job_key: i64) {
        self.state.undelivered.add(job_key);
    }

    /// Sends what is new to the other replicas, after [`Partition::release`]: effects of entries that the others
    /// learn to be committed have left already.
    ///
    /// # Errors
    /// The disk failed before, and the others have been asked to take over now: the process ends.
    pub fn send(&mut self, peers: &mut dyn Peers) -> Result<(), Fatal> {
        if !self.consensus.has_failed() && (self.may_forget_group() || self.may_forget_joining()) {
            return Ok(());
        }
        self.consensus.raft.replicate();
        self.consensus.send_messages(&mut self.log, &mut self.snapshots, peers);
        self.membership.join.send_messages(peers);
        self.snapshots.send_pieces(&self.consensus.raft, self.consensus.is_leader(), peers);
        self.consistency.exchange(&self.consensus.raft, self.log.committed(), peers);
        self.consensus.send_lag_notices(peers);
        self.consensus.take_failure().map_or(Ok(()), Err)
    }

    /// Hands gathered entries to the disk, after [`Partition::send`]: the other replicas take longer.
    ///
    /// # Errors
    /// The disk failed: the process ends.
    pub fn write(&mut self, io: &mut dyn Io, now: Now) -> Result<(), Fatal> {
        if self.consensus.has_failed() || self.membership.is_superseded() {
            return Ok(());
        }
        self.log.journal_mut().submit(io, now.monotonic_ns).map_err(|error| fatal(&error))
    }

    /// Starts a write when a large batch has gathered, before the turn is over.
    ///
    /// # Errors
    /// The disk failed: the process ends.
    pub fn submit_ahead(&mut self, io: &mut dyn Io, now: Now) -> Result<(), Fatal> {
        self.log.journal_mut().submit_ahead(io, now.monotonic_ns).map_err(|error| fatal(&error))
    }

    /// Whether a completion belongs to it.
    pub fn owns(&self, completion: &Completion) -> bool {
        let token = completion.token;
        let is_of_rows = self.snapshots.snapshots.owns(token) || self.spill.owns(token);
        self.log.journal().owns(token) || self.hard_state.owns(token) || is_of_rows
    }

    /// Takes a completion that it [`Partition::owns`]. A failure of the disk comes back from the next
    /// [`Partition::send`], when the other replicas have been asked to take over.
    pub fn on_completion(&mut self, io: &mut dyn Io, completion: Completion, now_ns: u64) {
        if self.snapshots.snapshots.owns(completion.token) {
            return self.snapshots.snapshots.on_completion(&mut self.state.engine, completion, now_ns);
        }
        if self.spill.owns(completion.token) {
            if let Err(fatal) = self.spill.on_completion(&mut self.state.engine, completion, now_ns) {
                self.snapshots.snapshots.verify_at_next_start(&*io.files());
                self.consensus.fail(fatal);
            }
            return;
        }
        if self.hard_state.owns(completion.token) {
            match completion.result {
                Ok(_) => {
                    let version = self.hard_state.on_written();
                    self.consensus.raft.hard_state_durable(version);
                    self.membership.join.on_written(&self.hard_state, &mut self.consensus.raft);
                }
                Err(error) => self.consensus.fail(fatal(&JournalFatal::Io(error))),
            }
        } else {
            match self.log.journal_mut().on_completion(io, completion) {
                Ok(Some(durable)) => {
                    self.state.note_durable(durable.get(), now_ns);
                    let raft = &mut self.consensus.raft;
                    raft.log_durable(durable, raft.log_epoch());
                }
                Ok(None) => return,
                Err(error) => self.consensus.fail(fatal(&error)),
            }
        }
        self.pump(now_ns);
    }

    /// A frame came from another replica. What is damaged, foreign or has no room is dropped, as if it were lost.
    pub fn on_peer(&mut self, from: NodeId, kind: ReplicaFrame, body: &[u8], now: Now) {
        if !self.consensus.can_receive() {
            return;
        }
        match kind {
            ReplicaFrame::Bootstrap => {
                return self.membership.join.on_message(
                    from,
                    body,
                    &mut self.hard_state,
                    &self.consensus.raft,
                );
            }
            ReplicaFrame::StateDigests => return self.consistency.on_digests(from, body),
            ReplicaFrame::LagNotice => {
                let lacks_space = self.log.journal().status().lacks_space;
                return self.consensus.on_lag_notice(from, body, lacks_space, now.monotonic_ns);
            }
            ReplicaFrame::Consensus if body.len() >= FRAME_HEADER_BYTES => {}
            ReplicaFrame::Consensus => {
                return tracing::debug!(partition = self.id, "ignoring a consensus message without a header");
            }
        }
        let (head, payload) = body.split_at(FRAME_HEADER_BYTES);
        let Some(message) = self.consensus.decode(from, head) else { return };
        let is_from_leader = matches!(message.body, Body::Append(_) | Body::Heartbeat { .. });
        if self.membership.ignores_consensus() {
            if is_from_leader || matches!(message.body, Body::Snapshot(_)) {
                self.membership.join.hear_leader(&mut self.hard_state);
            }
            return;
        }
        if !self.consensus.receive(&message, payload, &self.log) {
            return;
        }
        if is_from_leader {
            self.state.undelivered.hear();
        }
        self.snapshots.note_piece(&message);
        self.consensus.step(&message);
        self.pump_with(payload, now.monotonic_ns);
    }

    /// A heartbeat, or an answer to one, that came together with those of other partitions.
    pub fn on_heartbeat(&mut self, from: NodeId, message: &Message, now: Now) {
        let is_from_leader = matches!(message.body, Body::Heartbeat { .. });
        assert!(
            is_from_leader || matches!(message.body, Body::HeartbeatReply { .. }),
            "batches hold heartbeats only"
        );
        if !self.consensus.can_receive() || message.from != from {
            return;
        }
        if self.membership.ignores_consensus() {
            if is_from_leader {
                self.membership.join.hear_leader(&mut self.hard_state);
            }
            return;
        }
        if is_from_leader {
            self.state.undelivered.hear();
        }
        self.consensus.step_without_entries(message);
        self.pump(now.monotonic_ns);
    }

    /// The broker of another replica is alive, but its messages are late because a connection is congested.
    pub fn note_congestion(&mut self, peer: NodeId) {
        self.consensus.raft.note_congestion(peer);
    }

    /// When [`Partition::on_tick`] wants to be called, monotonic nanoseconds; never in a group of one that leads itself
    /// and stays one.
    pub fn next_tick_ns(&self) -> Option<u64> {
        let stays_alone = self.membership.target().as_slice() == [self.consensus.raft.id()];
        let rests = self.consensus.is_alone() && self.consensus.is_leader() && stays_alone;
        (!rests).then_some(self.consensus.next_tick_ns())
    }

    /// A tick of consensus's clock.
    pub fn on_tick(&mut self, now: Now) {
        self.consensus.schedule_tick(now.monotonic_ns);
        let journal = self.log.journal();
        let log = (journal.last_index().get(), journal.durable_index().get());
        self.consensus.watch_disk_space(self.is_disk_full(), &self.full_peers);
        self.consensus.watch_disk(log, self.hard_state.wanted_and_written());
        self.consensus.watch_replicas(self.log.committed(), now.monotonic_ns);
        if !self.consensus.is_leader() {
            self.state.undelivered.tick(self.log.committed());
        }
        self.store_hints(now.monotonic_ns);
        self.log.close_idle_readers();
        self.membership.join.tick(&mut self.hard_state, &mut self.consensus.raft);
        if !self.membership.join.is_checking_seed() && !self.membership.is_superseded() {
            self.consensus.raft.tick();
        }
        self.pump(now.monotonic_ns);
        self.keep_members(now.monotonic_ns);
    }

    /// When something becomes due that `work` processes, monotonic ns.
    pub fn next_due_ns(&self, clock: &Clock) -> Option<u64> {
        let due_ns = self.state.next_sweep_ns(clock).filter(|_| self.is_serving())?;
        Some(due_ns.max(self.pacing.sink_throttle.timers_open_ns()))
    }

    /// When there is something to do without a command or a completion, monotonic ns.
    pub fn next_work_ns(&self, context: &Context<'_>) -> Option<u64> {
        // Its own work may wait for rows.
        let goes_on = self.is_serving() && !self.is_recovering() && !self.spill.waiting.has_own();
        let due = self.next_due_ns(context.clock).filter(|_| goes_on);
        let throttled = self.state.next_throttled_ns(context.now.monotonic_ns).filter(|_| goes_on);
        let spill = self.spill.next_deadline_ns(&self.state.engine);
        let flush = self.log.journal().next_flush_ns();
        let snapshots = self.snapshots.snapshots.next_deadline_ns();
        let deferred = self.consensus.next_deferred_ns(self.state.oldest_uncommitted_ns());
        let (tick, pause) = (self.next_tick_ns(), self.fairness.next_deadline_ns());
        let recovery = Some(self.recovery_due_ns).filter(|due_ns| *due_ns > context.now.monotonic_ns);
        let paced = self.pacing.next_deadline_ns(context.now.monotonic_ns);
        [due, throttled, flush, snapshots, spill, tick, deferred, pause, recovery, paced]
            .into_iter()
            .flatten()
            .min()
    }
}

/// What the next start is told.
impl Partition {
    /// Up to where the log is committed, and up to where all effects have left: what the next start may take for
    /// granted.
    pub(crate) fn commit_hints(&self) -> CommitHints {
        let committed = self.log.stored_commit();
        let settled = self.state.settled(self.log.committed(), self.is_serving());
        CommitHints { committed: Index::new(committed), settled: Index::new(settled.min(committed)) }
    }

    /// Whether the next start could take the group for what it was before its latest change. Nothing is sent to others
    /// meanwhile: they would go by the new group, in which no other replica may be able to vote for this one.
    fn may_forget_group(&self) -> bool {
        let configured_at = self.membership.configured_at();
        let is_known = self.hard_state.durable_committed().get() >= configured_at;
        !is_known && configured_at <= self.log.stored_commit()
    }

    /// Whether this replica has joined its group, but would have to join again after a crash. It sends nothing meanwhile, so
    /// that the leader does not make it a voter that the group cannot do without.
    fn may_forget_joining(&self) -> bool {
        self.hard_state.status().state == ReplicaState::Amnesiac && !self.consensus.raft.is_amnesiac()
    }

    /// Writes the hints down now and then; at once, and for good, where they cover the entry that changed the group.
    fn store_hints(&mut self, now_ns: u64) {
        self.consensus.note_suspect_tail(&mut self.hard_state);
        let is_urgent = self.may_forget_group() && self.hard_state.is_idle();
        let hints = self.commit_hints();
        self.hard_state.refresh_hints(hints, is_urgent, now_ns);
    }

    /// Ends the process when a majority of the group has other tables than this replica, once another replica leads.
    fn end_if_overruled(&mut self, io: &dyn Io, now_ns: u64) {
        if !self.consistency.is_overruled() || self.consensus.has_failed() || !self.hand_over(now_ns) {
            return;
        }
        let (mut reason, agreed) = self.consistency.take_overruled().expect("just seen");
        let log_is_whole = self.log.journal().first_index().get() == 1;
        let discarded = self.snapshots.snapshots.discard_taken_behind(&*io.files(), agreed, log_is_whole);
        if let Err(why) = discarded {
            reason.push_str("; ");
            reason.push_str(&why);
        }
        self.consensus.end_process(Fatal::new(ExitCode::Divergence, reason));
    }
}
