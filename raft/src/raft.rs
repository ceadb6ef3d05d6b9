//! The state of a replica and the driver's main entry points. The sibling modules implement the message handlers.

use tidemill_core::ids::{Index, Term};
use tidemill_core::random::Random;

use crate::confchange::fresh_progress;
use crate::configuration::Configuration;
use crate::entry::{EntryMeta, HardState};
use crate::failover::Failover;
use crate::ids::NodeId;
use crate::inflights::Inflights;
use crate::limits::OUTPUT_MESSAGE_COUNT_MAX;
use crate::log::Log;
use crate::member_set::MemberSet;
use crate::message::{Body, Message};
use crate::options::{Boot, Options};
use crate::output::{HardStateWrite, Leadership, Output, PendingEntry, Role};
use crate::progress::Progress;
use crate::read_index::Reads;
use crate::recovery::{Nack, Recovery};
use crate::replies::Replies;
use crate::snapshot::Incoming;

/// The condition of the replica's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Health {
    Good,
    Slow,
    Failed,
    /// The group has continued without this replica, whose log is obsolete.
    Superseded,
}

impl Health {
    /// Whether the replica has stopped receiving and sending messages.
    pub(crate) fn is_silent(self) -> bool {
        matches!(self, Self::Failed | Self::Superseded)
    }
}

/// The Raft state machine of one replica. The crate documentation explains how to drive it.
#[derive(Debug)]
pub struct Raft {
    pub(crate) options: Options,
    pub(crate) id: NodeId,
    pub(crate) hard_state: HardState,
    pub(crate) hard_state_version: u64,
    pub(crate) hard_state_durable: u64,
    pub(crate) role: Role,
    pub(crate) leader: NodeId,
    pub(crate) log: Log,
    pub(crate) configuration: Configuration,
    /// One element per member, sorted by ID.
    pub(crate) progress: Vec<Progress>,
    pub(crate) election_elapsed: u32,
    /// The ticks since the leader's last message that were not counted because of congestion.
    pub(crate) congested_ticks: u32,
    pub(crate) heartbeat_elapsed: u32,
    pub(crate) election_timeout: u32,
    /// The election timeouts and refused vote requests since the last message from a leader.
    pub(crate) leaderless_elections: u32,
    /// The remaining ticks during which this replica probes its peers for a later generation.
    pub(crate) generation_probe_ticks: u32,
    pub(crate) random: Random,
    /// The version of the hard state that makes this candidate's vote for itself durable.
    pub(crate) own_vote: Option<u64>,
    pub(crate) transferee: NodeId,
    /// Whether the transfer to `transferee` waits until the whole log is committed.
    pub(crate) transfer_awaits_commit: bool,
    pub(crate) pending_configuration: Index,
    pub(crate) uncommitted_bytes: u64,
    pub(crate) pending_entry: Option<PendingEntry>,
    pub(crate) replies: Replies,
    pub(crate) reads: Reads,
    pub(crate) recovery: Recovery,
    pub(crate) incoming: Option<Incoming>,
    pub(crate) health: Health,
    /// Members that cannot take new work because their disks are full, possibly including this one.
    pub(crate) full_disks: MemberSet,
    pub(crate) failover: Box<Failover>,
    /// The zone of each node; empty without zones.
    pub(crate) zones: Vec<(NodeId, u32)>,
    pub(crate) reported: Option<Leadership>,
    pub(crate) output: Output,
}

impl Raft {
    /// Creates a follower from its durable state.
    pub fn new(options: Options, boot: Boot<'_>) -> Self {
        options.assert_valid();
        let mut log = boot.log;
        assert!(
            boot.applied >= log.base().index && boot.applied <= log.last(),
            "the applied index must be within the log"
        );
        let commit = boot.commit.min(log.last()).max(boot.applied);
        (log.applied, log.commit, log.durable) = (boot.applied, commit, log.last());
        let inflights = Inflights::new(options.inflight_count_max, options.inflight_bytes_max);
        let recovery =
            Recovery::new(boot.suspect_tail, boot.corrupt_ranges, (boot.amnesia, boot.incarnation), &log);
        let mut raft = Self {
            id: options.id,
            hard_state: boot.hard_state,
            hard_state_version: 0,
            hard_state_durable: 0,
            role: Role::Follower,
            leader: NodeId::NONE,
            progress: fresh_progress(&boot.configuration, log.last(), &inflights),
            log,
            configuration: boot.configuration,
            election_elapsed: 0,
            congested_ticks: 0,
            heartbeat_elapsed: 0,
            election_timeout: 0,
            leaderless_elections: 0,
            generation_probe_ticks: options.generation_probe_ticks,
            random: Random::new(options.seed),
            own_vote: None,
            transferee: NodeId::NONE,
            transfer_awaits_commit: false,
            pending_configuration: Index::ZERO,
            uncommitted_bytes: 0,
            pending_entry: None,
            replies: Replies::new(),
            reads: Reads::new(),
            recovery,
            incoming: None,
            health: Health::Good,
            full_disks: MemberSet::EMPTY,
            failover: Box::default(),
            zones: Vec::new(),
            reported: None,
            output: Output::default(),
            options,
        };
        // Entries may have become durable before their term did. In that case, nothing was promised in that term.
        let entries = raft.log.last() > raft.log.base().index;
        let entry_term = if entries { raft.log.last_term() } else { Term::ZERO };
        raft.become_follower(raft.hard_state.term.max(entry_term), NodeId::NONE);
        raft.reported = Some(raft.leadership());
        raft.output.commit = (commit > boot.applied).then_some(commit);
        raft
    }

    /// Advances the logical clock by one tick.
    pub fn tick(&mut self) {
        if self.health.is_silent() {
            return;
        }
        self.tick_repairs();
        self.tick_failover();
        match self.role {
            Role::Leader => self.tick_leader(),
            _ => {
                self.tick_streams();
                self.tick_election();
            }
        }
        self.finish_input();
    }

    /// Processes a message. `entries` describes the payload of an append or a repair response. The driver must have
    /// verified the checksums of those entries.
    pub fn step(&mut self, message: &Message, entries: &[EntryMeta]) {
        if self.health.is_silent() || message.to != self.id || message.from == self.id {
            return;
        }
        if !message.body.has_term() {
            self.dispatch(message, entries);
        } else if self.accept_generation(message) {
            self.note_repair_peer(message.from);
            if self.accept_term(message) {
                self.dispatch(message, entries);
            }
        }
        self.finish_input();
    }

    /// Reports that the hard state is durable up to `version`.
    pub fn hard_state_durable(&mut self, version: u64) {
        assert!(version <= self.hard_state_version, "unknown hard state version");
        self.hard_state_durable = self.hard_state_durable.max(version);
        self.release_replies();
        self.count_own_vote();
        self.finish_input();
    }

    /// Reports that all entries up to `index` are durable. `epoch` is the [`Raft::log_epoch`] at which they were
    /// stored. A report from before a truncation is ignored.
    pub fn log_durable(&mut self, index: Index, epoch: u64) {
        assert!(epoch <= self.log.epoch, "unknown log epoch");
        if epoch != self.log.epoch || index <= self.log.durable {
            return;
        }
        assert!(index <= self.log.last(), "the durable index must be within the log");
        self.log.durable = index;
        self.resolve_suspect_tail();
        self.release_replies();
        if self.role == Role::Leader {
            self.acknowledge_own(index);
        }
        self.finish_input();
    }

    /// Reports that the state machine has applied all entries up to `index`.
    pub fn applied(&mut self, index: Index) {
        assert!(index <= self.log.commit, "cannot apply uncommitted entries");
        self.log.applied = self.log.applied.max(index);
        self.leave_joint_when_applied();
        self.maybe_end_amnesia();
        self.finish_input();
    }

    /// Reports that a snapshot covers all entries up to `base`, and that the journal has removed them.
    pub fn compacted(&mut self, base: crate::entry::EntryId) {
        if base.index > self.log.base().index {
            self.log.compact(base);
        }
    }

    /// The pending actions. Perform all of them, then call [`Output::clear`].
    pub fn output(&mut self) -> &mut Output {
        &mut self.output
    }

    /// The entry that Raft itself needs the leader to append, if any. Append it to the journal, then call
    /// [`Raft::propose`], or [`Raft::propose_change`] with [`crate::ConfigurationChange::LEAVE`]. It is returned until
    /// it has been proposed.
    pub fn pending_entry(&self) -> Option<PendingEntry> {
        self.pending_entry
    }

    /// This replica's ID.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// This replica's view of the current term and leader.
    pub fn leadership(&self) -> Leadership {
        Leadership { term: self.hard_state.term, leader: self.leader, role: self.role }
    }

    /// The current term and vote, which may not be durable yet.
    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// The log's metadata.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The number of truncations so far. Pass it to [`Raft::log_durable`].
    pub fn log_epoch(&self) -> u64 {
        self.log.epoch
    }

    /// The applied configuration.
    pub fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    /// The replication progress of each member. Most of it is meaningful only on the leader.
    pub fn progress(&self) -> &[Progress] {
        &self.progress
    }

    /// Overrides the randomized election timeout, for scripted tests.
    #[doc(hidden)]
    pub fn set_election_timeout(&mut self, ticks: u32) {
        self.election_timeout = ticks;
    }

    pub(crate) fn set_hard_state(&mut self, term: Term, vote: NodeId) {
        assert!(term >= self.hard_state.term, "the term must not decrease");
        let state = HardState { term, vote };
        if state != self.hard_state {
            self.hard_state = state;
            self.hard_state_version += 1;
            self.output.hard_state = Some(HardStateWrite { version: self.hard_state_version, state });
        }
    }

    pub(crate) fn progress_index(&self, id: NodeId) -> Option<usize> {
        self.progress.binary_search_by_key(&id, |member| member.id).ok()
    }

    pub(crate) fn send(&mut self, to: NodeId, body: Body) {
        let term = if body.has_term() { self.hard_state.term } else { Term::ZERO };
        self.send_in_term(to, term, body);
    }

    pub(crate) fn send_in_term(&mut self, to: NodeId, term: Term, body: Body) {
        assert!(to.is_some() && to != self.id, "the recipient must be another replica");
        assert!(self.output.messages.len() < OUTPUT_MESSAGE_COUNT_MAX, "the driver must drain the output");
        self.output.messages.push(Message { from: self.id, to, term, body });
    }

    /// Runs after each input: reports leadership changes and checks the basic invariants.
    pub(crate) fn finish_input(&mut self) {
        let leadership = self.leadership();
        if self.reported != Some(leadership) {
            self.reported = Some(leadership);
            self.output.leadership = Some(leadership);
        }
        self.validate_basics().unwrap_or_else(|violation| panic!("{violation}"));
    }

    fn dispatch(&mut self, message: &Message, entries: &[EntryMeta]) {
        let from = message.from;
        if message.body.is_from_leader() && !self.follow(from) {
            return;
        }
        match message.body {
            Body::Append(append) => self.on_append(from, &append, entries),
            Body::AppendReply(reply) => self.on_append_reply(from, &reply),
            Body::Heartbeat { commit, read_round, rejoin, rejoin_of } => {
                self.on_heartbeat(from, commit, read_round, (rejoin, rejoin_of));
            }
            Body::HeartbeatReply { read_round, losses } => self.on_heartbeat_reply(from, read_round, losses),
            Body::Vote { pre, last_index, last_term, commit, .. } => {
                self.learn_commit(from, commit);
                self.on_vote(message, pre, last_term, last_index)
            }
            Body::VoteReply { pre, rejected } => self.on_vote_reply(from, pre, rejected),
            Body::Snapshot(chunk) => self.on_snapshot(from, &chunk),
            Body::SnapshotReply { index, offset, rejected, sender_is_not_leader } => {
                self.on_snapshot_reply(from, index, offset, rejected, sender_is_not_leader);
            }
            Body::DelegateSnapshot { to, first, last } => self.on_delegate_snapshot(from, to, first, last),
            Body::DelegateReply { to, received, failed } => {
                self.on_delegate_reply(from, to, received, failed)
            }
            Body::TimeoutNow => self.on_timeout_now(),
            Body::TransferLeader => self.on_transfer(from),
            Body::Read { request } => self.on_read(from, request),
            Body::ReadReply { request, index } => self.on_read_reply(request, index),
            Body::SuspectTailQuery { applied, commit } => self.on_suspect_tail_query(from, applied, commit),
            Body::SuspectTailReply { last, last_term, commit, may_have_lost, unapplied_change } => {
                let nack = Nack { peer: from, last, last_term, may_have_lost, unapplied_change };
                self.on_suspect_tail_reply(message, nack, commit);
            }
            Body::RepairRequest { index, chain, wants_snapshot } => {
                self.on_repair_request(from, index, chain, wants_snapshot)
            }
            Body::RepairReply { index, chain } => self.on_repair_reply(from, index, chain, entries),
        }
    }

    /// Accepts the sender of a message as the leader of the current term. Returns `false` if it cannot be the leader.
    fn follow(&mut self, leader: NodeId) -> bool {
        match self.role {
            // A term has one leader, which is this replica.
            Role::Leader => return false,
            Role::Follower => {}
            Role::PreCandidate | Role::Candidate => self.become_follower(self.hard_state.term, leader),
        }
        (self.election_elapsed, self.congested_ticks) = (0, 0);
        (self.leaderless_elections, self.recovery.unserved_request_count) = (0, 0);
        self.leader = leader;
        self.cancel_failover();
        true
    }
}
