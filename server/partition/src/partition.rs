//! [`Partition`]: one replica with all its components, and the steps of a turn (one iteration of the shard's loop).
//!
//! ```text
//! work ─▶ completions ─▶ submit ─▶ release ─▶ send ─▶ write
//! ```

use std::fmt;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::{Index, PartitionId};
use tidemill_core::io::{Completion, Io};
use tidemill_core::limits;
use tidemill_core::shard::Context;
use tidemill_core::time::{Clock, Now, Timestamp};
use tidemill_engine::table::{MemoryUse, Registry};
use tidemill_engine::{Command, Engine};
use tidemill_journal::{FlushPolicy, Journal, JournalFatal};
use tidemill_raft::message::codec::FRAME_HEADER_BYTES;
use tidemill_raft::message::{Body, Message};
use tidemill_raft::{Configuration, Leadership, NodeId, SuspectTail, generation_of};
use tidemill_record::frame::QueryFrame;
use tidemill_record::query::{CloseForDeletion, Request};

use crate::compiler::Compiler;
use crate::consensus::Consensus;
use crate::consensus::hard_state_file::{CommitHints, HardStateFile};
use crate::consistency_check::ConsistencyCheck;
use crate::fairness::Fairness;
use crate::log::{ReplicaLog, fatal};
use crate::membership::{Membership, ReplicaState};
use crate::pacing::Pacing;
use crate::recovery::losses::LossFile;
use crate::snapshot::{SnapshotDriver, SnapshotStatus, Snapshots};
use crate::spill::Spill;
use crate::state_machine::{EffectKind, MemoryHeadroom, Pressure, Refusal, StateMachine, refusal};
use crate::{LaggingReplica, PartitionSettings, Peers, RecordMetrics, ReplicaFrame};

/// How often the progress of other partitions is checked while a message waits for it, ns.
const TRANSIT_POLL_NS: u64 = 2_000_000;

/// gRPC's RESOURCE_EXHAUSTED.
pub const RESOURCE_EXHAUSTED: i32 = 8;

/// The shard's loop holds partitions by value in some rare branches, and every turn touches each page of its stack
/// frame, whichever branch it takes. A partition must therefore be small.
const _: () = assert!(size_of::<Partition>() <= 12 << 10);

/// Why a partition currently accepts no commands. Clients get UNAVAILABLE, because another replica may accept them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unavailable {
    /// The partition's ID.
    pub partition: PartitionId,
    /// The reason.
    pub cause: UnavailableCause,
}

/// The reason for [`Unavailable`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnavailableCause {
    /// Another replica is the leader.
    LedBy(NodeId),
    /// This replica does not know of a leader.
    NoLeader,
    /// This replica is the leader, but has not finished catching up or recovering.
    NotReady,
    /// This replica is transferring its leadership.
    Transferring,
    /// This replica is the leader, and its broker is shutting down.
    Stopping,
}

impl fmt::Display for Unavailable {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let partition = self.partition;
        match self.cause {
            UnavailableCause::LedBy(leader) => {
                write!(
                    formatter,
                    "partition {partition} is led by broker {}",
                    crate::consensus::broker(leader)
                )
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

/// The memory usage of a partition, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct PartitionMemory {
    /// The engine's tables.
    pub tables: MemoryUse,
    /// Compiled processes and decisions.
    pub models: usize,
    /// The cache of recent log entries.
    pub log: usize,
    /// The size of the spill files on disk.
    pub cold_file: u64,
}

/// One replica of one partition.
pub struct Partition {
    pub(crate) id: PartitionId,
    pub(crate) log: ReplicaLog,
    pub(crate) consensus: Consensus,
    pub(crate) hard_state: Box<HardStateFile>,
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
    /// Metrics of the records that this replica writes as the leader.
    pub(crate) records: Option<Box<RecordMetrics>>,
    pub(crate) disk_full: bool,
    /// Brokers that should not lead, because of a wrong clock or, unless it is this one, a nearly full disk.
    pub(crate) unfit_brokers: Vec<NodeId>,
    pub(crate) loss: LossFile,
    /// When it started to transfer leadership in order to stop, monotonic ns. It accepts no commands afterward.
    pub(crate) leaving_since_ns: Option<u64>,
    /// The leader writes no records before this time, because its topic is about to be deleted, monotonic ns.
    pub(crate) closed_until_ns: u64,
    /// The index of the last entry of a forced recovery; 0 until it is appended.
    pub(crate) forced_at: u64,
    /// The earliest time at which that entry may be appended, monotonic ns; 0 until this replica is the leader.
    pub(crate) recovery_due_ns: u64,
    /// See [`Partition::defer_write`]: the last index at that call, and the deadline in monotonic ns.
    pub(crate) deferred_write: Option<(u64, u64)>,
    /// Retained for reopening the replica within the process.
    pub(crate) settings: Box<PartitionSettings>,
    pub(crate) restart_count: u64,
    pub(crate) has_lost_streams: bool,
}

/// Accessors and status.
impl Partition {
    /// The partition's ID.
    pub fn id(&self) -> PartitionId {
        self.id
    }

    /// The engine, for managing job streams and their credits.
    pub fn engine_mut(&mut self) -> &mut Engine {
        &mut self.state.engine
    }

    /// The engine.
    pub fn engine(&self) -> &Engine {
        &self.state.engine
    }

    /// The journal, for readers and metrics.
    pub fn journal(&self) -> &Journal {
        self.log.journal()
    }

    /// The snapshots, for requesting one and for metrics.
    pub fn snapshots_mut(&mut self) -> &mut Snapshots {
        &mut self.snapshots.snapshots
    }

    /// Snapshot statistics.
    pub fn snapshot_status(&self) -> &SnapshotStatus {
        self.snapshots.snapshots.status()
    }

    /// The commit index.
    pub fn committed_index(&self) -> u64 {
        self.log.committed()
    }

    /// The applied index. It trails the commit index while a replica catches up, and runs ahead of it on a leader.
    pub fn applied_index(&self) -> u64 {
        self.state.applied()
    }

    /// A recent entry in the journal's format, or `None` if it is not cached. Observers need this because an entry can
    /// be committed before it is on the local disk.
    pub fn recent_entry(&self, index: u64) -> Option<&[u8]> {
        self.log.cached(index)
    }

    /// The number of uncommitted entries.
    pub fn uncommitted_entry_count(&self) -> u32 {
        u32::try_from(self.log.uncommitted_count()).unwrap_or(u32::MAX)
    }

    /// The term, the role and the leader, as known to this replica.
    pub fn leadership(&self) -> Leadership {
        self.consensus.raft.leadership()
    }

    /// The Raft configuration as of the last entry that is applied and committed.
    pub fn configuration(&self) -> &Configuration {
        self.consensus.raft.configuration()
    }

    /// Whether this replica is the leader, and has committed and applied the first entry of its term. It may still refuse
    /// commands, for example during a recovery or a transfer of leadership.
    pub fn is_serving(&self) -> bool {
        self.consensus.is_serving(self.log.committed(), self.state.applied())
    }

    /// Why commands must be refused, or `None` if the partition accepts them.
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

    /// Whether this replica's writes are stalled, or were recently.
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

    /// Whether it refuses commands after a restore, a forced recovery, a failover or a loss of entries.
    pub fn is_recovering(&self) -> bool {
        self.membership.is_recovering()
            || self.consensus.raft.survivors().is_some()
            || self.leads_after_loss()
    }

    /// Whether it leads a group that may have lost committed entries, and has not skipped their keys yet.
    pub(crate) fn leads_after_loss(&self) -> bool {
        self.consensus.raft.follows_loss(tidemill_journal::ENTRY_HEADER_BYTES as u32) && self.is_serving()
    }

    /// The commit index in the hard state file.
    pub fn stored_commit_index(&self) -> u64 {
        self.hard_state.committed().get()
    }

    /// The number of corrupt log ranges that have not been repaired from other replicas yet.
    pub fn corrupt_range_count(&self) -> usize {
        self.consensus.raft.corrupt_ranges().len()
    }

    /// The entries that may have been lost from the end of the log, until the other replicas have resolved this.
    pub fn suspect_tail(&self) -> Option<SuspectTail> {
        self.consensus.raft.suspect_tail()
    }

    /// Whether this replica is durably a member, its log is intact, and all desired members are voters.
    pub fn is_fully_replicated(&self) -> bool {
        let counts = self.is_member() && self.hard_state.status().state == ReplicaState::Member;
        let has_intact_log = self.corrupt_range_count() == 0 && self.suspect_tail().is_none();
        counts && has_intact_log && self.membership.is_complete(&self.consensus.raft)
    }

    /// Whether this replica is healthy: it is a voter if it should be, its log is intact, and it keeps up with the
    /// leader. A leader must be able to commit.
    pub fn is_in_sync(&self) -> bool {
        let has_intact_log = self.corrupt_range_count() == 0 && self.suspect_tail().is_none();
        let raft = &self.consensus.raft;
        // Until a learner is promoted, its group tolerates one failure less.
        let awaits_promotion =
            self.membership.target().contains(raft.id()) && !raft.configuration().voters.contains(raft.id());
        self.is_member() && !awaits_promotion && has_intact_log && !self.consensus.is_stalled()
    }

    /// The lagging followers, if this replica is the leader.
    pub fn lagging_replicas(&self) -> impl Iterator<Item = LaggingReplica> {
        self.consensus.lagging_replicas()
    }

    /// The lagging followers, if that set has changed since the last call.
    pub fn take_lag_change(&mut self) -> Option<Vec<LaggingReplica>> {
        self.consensus.take_lag_change().then(|| self.lagging_replicas().collect())
    }

    /// Whether this replica is the leader and the group has durably reached the configuration in the catalog, so that
    /// the removed replicas are no longer needed.
    pub fn has_reached_target(&self) -> bool {
        // Otherwise, a crash could restore a configuration that needs the vote of a deleted replica.
        let is_durable = self.hard_state.durable_committed().get() >= self.membership.configured_at();
        let is_alone = self.consensus.is_alone();
        self.is_serving() && is_durable && self.membership.has_settled(&self.consensus.raft, is_alone)
    }

    /// The first index at which another replica's tables differed from the local ones, until all voters agree again.
    pub fn differs_at(&self) -> Option<u64> {
        self.consistency.differs_at()
    }

    /// The number of comparisons in which another replica's tables matched the local ones.
    pub fn comparison_count(&self) -> u64 {
        self.consistency.equal_count()
    }

    /// The current memory usage.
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

    /// The number of spilled rows that were loaded back into memory on demand.
    pub fn thawed_row_count(&self) -> u64 {
        self.spill.thawed_row_count()
    }

    /// How often the replica was reopened within this process because it was superseded.
    pub fn restart_count(&self) -> u64 {
        self.restart_count
    }

    /// Returns `true` once after the replica was reopened, which drops its job streams.
    pub fn take_streams_lost(&mut self) -> bool {
        std::mem::take(&mut self.has_lost_streams)
    }
}

/// Runtime settings.
impl Partition {
    /// Sets the memory that is available to this partition.
    pub fn set_memory_headroom(&mut self, headroom: MemoryHeadroom) {
        self.state.set_memory_headroom(headroom);
        self.spill.set_hot_bytes_max(headroom.hot_rows);
    }

    /// Frees memory that its tables and buffers have allocated and no longer use.
    pub fn release_unused_memory(&mut self) {
        self.state.release_unused_memory();
    }

    /// Sets whether the disk of the data directory is nearly full.
    pub fn set_disk_full(&mut self, full: bool) {
        self.disk_full = full;
        self.snapshots.snapshots.set_disk_full(full);
        self.spill.set_disk_full(full);
    }

    /// Sets the brokers that leadership avoids. The replica checks its own disk space.
    pub fn set_unfit_brokers(&mut self, brokers: &[NodeId]) {
        brokers.clone_into(&mut self.unfit_brokers);
    }

    /// Sets the desired voters. The broker must have stored this decision of the catalog durably.
    pub fn set_target(&mut self, members: &[NodeId]) {
        self.membership.set_target(members);
        // If this replica is reopened in this process, it must not act as the only initial member again.
        self.settings.consensus.has_moved |=
            *self.membership.target() != self.settings.consensus.initial_members.voters;
    }

    /// Sets the zone of each broker, as a number.
    pub fn set_zones(&mut self, zones: &[(NodeId, u32)]) {
        zones.clone_into(&mut self.settings.consensus.zones);
        self.consensus.raft.set_zones(zones);
    }

    /// Notes that the cluster was restored or forcibly recovered.
    pub fn mark_restored(&mut self) {
        self.settings.engine.is_restored = true;
        self.state.engine.mark_restored();
    }

    /// Starts a leadership transfer to `to`.
    pub fn transfer_leadership(&mut self, to: NodeId, now_ns: u64) {
        self.consensus.raft.transfer_leadership(to);
        self.pump(now_ns);
    }
}

/// Admission control.
impl Partition {
    /// The current load, as the input of admission control.
    pub fn pressure(&self, now: Now) -> Pressure {
        Pressure {
            uncommitted_entries: self.log.uncommitted_count(),
            disk_full: self.is_disk_full(),
            sinks_behind: self.log.journal().is_hold_exceeded(),
            ..self.state.pressure(now.monotonic_ns)
        }
    }

    /// Why admission control refuses a command, or `None` if it is admitted.
    pub fn refusal(&self, command: &Command<'_>, now: Now) -> Option<Refusal> {
        refusal(command.value_type, command.intent, command.value.len(), &self.pressure(now))
    }

    /// Whether the shard may read frames for this partition. Backpressure applies while a leader's window is full, and
    /// until a sole replica serves. A follower, or a leader during a transfer, reads frames in order to refuse them.
    pub fn has_room(&self) -> bool {
        // After a disk loss, the sole initial member of a grown group seems to be alone. It must not block its shard.
        let is_rejoining = self.consensus.raft.is_amnesiac();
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

    /// Whether this replica is serving and has capacity for one more entry of any size.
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

    /// Starts a query. Its response is held back until the last entry of the log is committed.
    ///
    /// # Errors
    /// The partition is unavailable on this replica.
    pub fn query(&mut self, frame: &QueryFrame<'_>, now_ns: u64) -> Result<(), Unavailable> {
        if let Some(unavailable) = self.unavailable() {
            return Err(unavailable);
        }
        if frame.question == CloseForDeletion::NAME {
            self.closed_until_ns = now_ns + CloseForDeletion::SECONDS * 1_000_000_000;
            self.refuse_waiting();
        }
        self.state.query(frame, &mut self.consensus.raft);
        self.pump(now_ns);
        Ok(())
    }
}

/// The steps of a turn.
impl Partition {
    /// Submits the hard state to the disk and does all other work that must precede sending. Buffered entries are
    /// written later, by [`Partition::write`].
    ///
    /// # Errors
    /// The disk failed. The process must exit.
    pub fn submit(&mut self, io: &mut dyn Io, now: Now) -> Result<(), Fatal> {
        let now_ns = now.monotonic_ns;
        if self.consensus.has_failed() {
            return Ok(());
        }
        self.store_loss(|| io.files());
        if self.membership.is_superseded() {
            return self.restart(io);
        }
        // If the disk of another voter is rolled back now, only the commit index shows that entries were lost.
        if self.consensus.has_trailing_voter() && self.hard_state.is_idle() {
            let hints = self.commit_hints();
            self.hard_state.track_commit(hints, now_ns);
        }
        if self.next_hints_ns().is_some_and(|due_ns| due_ns <= now_ns) {
            self.store_hints(now_ns);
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
        self.exit_if_overruled(&*io, now_ns);
        self.drive_transfers(now_ns);
        self.consensus.send_deferred(self.state.oldest_uncommitted_ns(), now_ns);
        Ok(())
    }

    /// Passes the effects of committed entries to `take`, which returns whether it sent the effect. An unsent effect is
    /// offered again in the next call. Returns `true` if there is one.
    pub fn release(&mut self, now_ns: u64, take: impl FnMut(EffectKind, &[u8]) -> bool) -> bool {
        let committed = self.log.committed();
        assert!(committed <= self.consensus.raft.log().commit().get(), "effects wait for Raft's commit");
        self.state.release(committed, now_ns, take)
    }

    /// Records that a pushed job did not reach its client. The job is yielded when this replica is the leader.
    pub fn note_undelivered_job(&mut self, job_key: i64) {
        self.state.undelivered.add(job_key);
    }

    /// Sends the pending messages to the other replicas. Call it after [`Partition::release`], because followers assume
    /// that the effects up to the leader's commit index have been released.
    ///
    /// # Errors
    /// An earlier fatal error, such as a disk failure, now that the last messages are sent. The process must exit.
    pub fn send(&mut self, peers: &mut dyn Peers) -> Result<(), Fatal> {
        if !self.consensus.has_failed() && (self.has_undurable_configuration() || self.has_undurable_join()) {
            return Ok(());
        }
        self.consensus.raft.replicate();
        self.consensus.send_messages(&mut self.log, &mut self.snapshots, peers);
        self.membership.join.send_messages(peers);
        self.snapshots.send_chunks(&self.consensus.raft, self.consensus.is_leader(), peers);
        self.consistency.exchange(&self.consensus.raft, self.log.committed(), peers);
        self.consensus.send_lag_notices(peers);
        self.consensus.take_failure().map_or(Ok(()), Err)
    }

    /// Submits the buffered entries to the disk. Call it after [`Partition::send`], because replication takes longer.
    ///
    /// # Errors
    /// The disk failed. The process must exit.
    pub fn write(&mut self, io: &mut dyn Io, now: Now) -> Result<(), Fatal> {
        if self.consensus.has_failed() || self.membership.is_superseded() {
            return Ok(());
        }
        let (last, is_awaited) = (self.log.journal().last_index().get(), self.state.is_awaited());
        self.deferred_write
            .take_if(|(index, due_ns)| *index != last || is_awaited || *due_ns <= now.monotonic_ns);
        if self.deferred_write.is_some() {
            return Ok(());
        }
        self.log.journal_mut().submit(io, now.monotonic_ns).map_err(|error| fatal(&error))
    }

    /// Lets the buffered entries wait briefly for the flush of the next one, as long as no effect and no query waits for them.
    /// That suits the acknowledgements of other partitions. Followers would flush them anyway.
    pub fn defer_write(&mut self, now_ns: u64) {
        const DELAY_NS: u64 = 10_000_000;
        let due_ns = self.deferred_write.map_or(now_ns + DELAY_NS, |(_, due_ns)| due_ns);
        self.deferred_write =
            self.consensus.is_alone().then_some((self.log.journal().last_index().get(), due_ns));
    }

    /// Starts a write before the end of the turn if a large batch has accumulated.
    ///
    /// # Errors
    /// The disk failed. The process must exit.
    pub fn submit_ahead(&mut self, io: &mut dyn Io, now: Now) -> Result<(), Fatal> {
        self.log.journal_mut().submit_ahead(io, now.monotonic_ns).map_err(|error| fatal(&error))
    }

    /// Whether an I/O completion belongs to this partition.
    pub fn owns(&self, completion: &Completion) -> bool {
        let token = completion.token;
        let is_of_rows = self.snapshots.snapshots.owns(token) || self.spill.owns(token);
        self.log.journal().owns(token) || self.hard_state.owns(token) || is_of_rows
    }

    /// Handles a completion that this partition [owns](Partition::owns). A disk failure is returned by the next
    /// [`Partition::send`], after another replica has been asked to take over.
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
                    self.acknowledge_durable();
                }
                Err(error) => self.consensus.fail(fatal(&JournalFatal::Io(error))),
            }
        } else {
            match self.log.journal_mut().on_completion(io, completion) {
                Ok(Some(durable)) => {
                    self.state.note_durable(durable.get(), now_ns);
                    self.acknowledge_durable();
                }
                Ok(None) => return,
                Err(error) => self.consensus.fail(fatal(&error)),
            }
        }
        self.pump(now_ns);
    }

    /// Tells Raft of the durable entries. Those of a new segment wait until the hard state names it, so that a start
    /// notices if its file is lost.
    fn acknowledge_durable(&mut self) {
        let (journal, raft) = (self.log.journal(), &mut self.consensus.raft);
        let durable = match self.settings.journal.flush {
            FlushPolicy::EveryBatch => {
                journal.durable_index_within(self.hard_state.note_segment(journal.durable_segment()))
            }
            _ => journal.durable_index(),
        };
        raft.log_durable(durable.min(raft.log().last()), raft.log_epoch());
    }

    /// Handles a frame from another replica. It is dropped if it is corrupt, misaddressed or exceeds a buffer limit.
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
                return tracing::debug!(
                    partition = self.id.get(),
                    "ignoring a consensus message without a header"
                );
            }
        }
        let (header, payload) = body.split_at(FRAME_HEADER_BYTES);
        let Some(message) = self.consensus.decode(from, header) else { return };
        let is_from_leader = matches!(message.body, Body::Append(_) | Body::Heartbeat { .. });
        if self.membership.ignores_consensus() {
            if is_from_leader || matches!(message.body, Body::Snapshot(_)) {
                self.membership.join.note_leader_contact(&mut self.hard_state);
            }
            return;
        }
        if !self.consensus.receive(&message, payload, &self.log) {
            return;
        }
        if is_from_leader {
            self.state.undelivered.note_leader_contact();
        }
        self.snapshots.note_chunk(&message);
        self.consensus.step(&message);
        self.pump_with(payload, now.monotonic_ns);
    }

    /// Handles a heartbeat or heartbeat reply that was batched with those of other partitions.
    pub fn on_heartbeat(&mut self, from: NodeId, message: &Message, now: Now) {
        let is_from_leader = matches!(message.body, Body::Heartbeat { .. });
        assert!(
            is_from_leader || matches!(message.body, Body::HeartbeatReply { .. }),
            "a batch contains only heartbeats and their replies"
        );
        if !self.consensus.can_receive() || message.from != from {
            return;
        }
        if self.membership.ignores_consensus() {
            if is_from_leader {
                self.membership.join.note_leader_contact(&mut self.hard_state);
            }
            return;
        }
        if is_from_leader {
            self.state.undelivered.note_leader_contact();
        }
        self.consensus.step_without_entries(message);
        self.pump(now.monotonic_ns);
    }

    /// The broker of another replica is alive, but its messages are late because a connection is congested.
    pub fn note_congestion(&mut self, peer: NodeId) {
        self.consensus.raft.note_congestion(peer);
    }

    /// When [`Partition::on_tick`] is due, monotonic ns. The leader of a group of one needs no ticks unless it grows.
    pub fn next_tick_ns(&self) -> Option<u64> {
        let stays_alone = self.membership.target().as_slice() == [self.consensus.raft.id()];
        let is_quiescent = self.consensus.is_alone() && self.consensus.is_leader() && stays_alone;
        (!is_quiescent).then_some(self.consensus.next_tick_ns())
    }

    /// When a replica without ticks has to store its commit index, monotonic ns.
    fn next_hints_ns(&self) -> Option<u64> {
        self.hard_state.next_hints_ns(self.log.stored_commit()).filter(|_| self.next_tick_ns().is_none())
    }

    /// Lets a tick pass without effect, so that the replica starts no election.
    pub fn skip_tick(&mut self, now: Now) {
        self.consensus.schedule_tick(now.monotonic_ns);
    }

    /// Advances Raft's logical clock and runs the periodic checks.
    pub fn on_tick(&mut self, now: Now) {
        self.consensus.schedule_tick(now.monotonic_ns);
        let journal = self.log.journal();
        let log = (journal.last_index().get(), journal.durable_index().get());
        self.consensus.watch_fitness(self.is_disk_full(), &self.unfit_brokers);
        self.consensus.watch_disk(log, self.hard_state.requested_and_written());
        self.consensus.watch_replicas(self.log.committed(), now.monotonic_ns);
        if !self.consensus.is_leader() {
            self.state.undelivered.tick(self.log.committed());
        }
        self.store_hints(now.monotonic_ns);
        self.log.close_readers(false);
        self.membership.join.tick(&mut self.consensus.raft);
        if !self.membership.join.is_checking_seed() && !self.membership.is_superseded() {
            self.consensus.raft.tick();
        }
        if self.consensus.is_leader() && self.log.journal().take_confirmation_request() {
            self.state.confirm_leadership(&mut self.consensus.raft, now.wall.ms());
        }
        self.pump(now.monotonic_ns);
        self.reconcile_members(now.monotonic_ns);
    }

    /// When [`Partition::work`] has to run the next sweep, monotonic ns.
    pub fn next_due_ns(&self, clock: &Clock) -> Option<u64> {
        let due_ns = self.state.next_sweep_ns(clock).filter(|_| self.is_serving())?;
        Some(due_ns.max(self.pacing.sink_throttle.timers_open_ns()))
    }

    /// The next deadline for work that no command or completion triggers, monotonic ns.
    pub fn next_work_ns(&self, context: &Context<'_>) -> Option<u64> {
        // Internal work may be waiting for spilled rows.
        let reopening = Some(self.closed_until_ns).filter(|until_ns| *until_ns > context.now.monotonic_ns);
        let can_work = self.is_serving()
            && !self.is_recovering()
            && !self.spill.waiting.has_own()
            && reopening.is_none();
        let due = self.next_due_ns(context.clock).filter(|_| can_work);
        let throttled = self.state.next_throttled_ns(context.now.monotonic_ns).filter(|_| can_work);
        let spill = self.spill.next_deadline_ns(&self.state.engine);
        let flush = self.deferred_write.map(|(_, due_ns)| due_ns).or(self.log.journal().next_flush_ns());
        let snapshots = self.snapshots.snapshots.next_deadline_ns();
        let deferred = self.consensus.next_deferred_ns(self.state.oldest_uncommitted_ns());
        let (tick, pause) = (self.next_tick_ns(), self.fairness.next_deadline_ns());
        let recovery = Some(self.recovery_due_ns).filter(|due_ns| *due_ns > context.now.monotonic_ns);
        let paced = self.pacing.next_deadline_ns(self.engine(), context.now.monotonic_ns);
        let transit = self.engine().awaits_arrival().then_some(context.now.monotonic_ns + TRANSIT_POLL_NS);
        let timeout = self.engine().next_timeout_ms().map(|ms| context.clock.monotonic_ns_at(Timestamp(ms)));
        [
            due,
            throttled,
            flush,
            snapshots,
            spill,
            tick,
            deferred,
            pause,
            recovery,
            reopening,
            paced,
            timeout,
            transit,
            self.next_hints_ns(),
        ]
        .into_iter()
        .flatten()
        .min()
    }
}

/// Recovery hints and fatal errors.
impl Partition {
    /// The hints for the next startup: the durable commit index, and the index up to which effects were released.
    pub(crate) fn commit_hints(&self) -> CommitHints {
        let committed = self.log.stored_commit();
        let settled = self.state.settled(self.log.committed(), self.is_serving());
        CommitHints { committed: Index::new(committed), settled: Index::new(settled.min(committed)) }
    }

    /// Whether a crash could restore the previous configuration. No messages are sent meanwhile, because the peers
    /// would adopt the new configuration, in which none of them may be able to vote for this replica.
    fn has_undurable_configuration(&self) -> bool {
        let configured_at = self.membership.configured_at();
        let is_known = self.hard_state.durable_committed().get() >= configured_at;
        !is_known && configured_at <= self.log.stored_commit()
    }

    /// Whether this replica has joined its group, but would have to join again after a crash. It sends nothing
    /// meanwhile, so that the leader does not promote it to a voter that the quorum depends on.
    fn has_undurable_join(&self) -> bool {
        self.hard_state.status().state == ReplicaState::Amnesiac && !self.consensus.raft.is_amnesiac()
    }

    /// Writes the hints periodically, or immediately and durably if they cover a new configuration change.
    fn store_hints(&mut self, now_ns: u64) {
        self.consensus.note_suspect_tail(&mut self.hard_state);
        let is_urgent = self.has_undurable_configuration() && self.hard_state.is_idle();
        let hints = self.commit_hints();
        self.hard_state.refresh_hints(hints, is_urgent, now_ns);
    }

    /// Transfers leadership and exits if this replica's tables differ from those of the majority.
    fn exit_if_overruled(&mut self, io: &dyn Io, now_ns: u64) {
        if !self.consistency.is_overruled() || self.consensus.has_failed() || !self.hand_over(now_ns) {
            return;
        }
        let (mut reason, agreed) = self.consistency.take_overruled().expect("checked above");
        let is_log_complete = self.log.journal().first_index().get() == 1;
        let discarded = self.snapshots.snapshots.discard_taken_after(&*io.files(), agreed, is_log_complete);
        if let Err(why) = discarded {
            reason.push_str("; ");
            reason.push_str(&why);
        }
        self.consensus.schedule_exit(Fatal::new(ExitCode::Divergence, reason));
    }
}
