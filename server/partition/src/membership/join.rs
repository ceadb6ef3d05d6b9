//! How a replica becomes a member: it bootstraps the group, or the leader adds it. [`super::bootstrap`] explains why
//! the replicas have to query each other, and `raft/src/recovery.rs` explains how a replica with amnesia rejoins.

use tidemill_core::ids::{BrokerId, Index, PartitionId, Term};
use tidemill_core::random::Random;
use tidemill_raft::{NodeId, Raft};

use super::bootstrap::{Bootstrap, BootstrapMessage, BootstrapStep};
use super::replica_state::{ReplicaState, ReplicaStatus};
use super::seed::SeedCheck;
use crate::consensus::hard_state_file::HardStateFile;
use crate::{ConsensusSettings, Peers, ReplicaFrame};

/// The maximum number of unsent messages. Further ones are dropped, and the queries are retried.
const MESSAGE_COUNT_MAX: usize = 64;

/// This replica's membership status and its transitions.
#[derive(Debug)]
pub(crate) struct JoinState {
    partition: PartitionId,
    status: ReplicaStatus,
    /// While the replica is fresh.
    bootstrap: Option<Bootstrap>,
    /// While the replica is a seed that has not heard from all other members.
    seed_check: Option<SeedCheck>,
    /// The status that takes effect once it is durable.
    undurable: Option<ReplicaStatus>,
    messages: Vec<(NodeId, BootstrapMessage)>,
    /// Whether the replica has bootstrapped its group since startup.
    pub(crate) has_founded: bool,
}

impl JoinState {
    pub(crate) fn new(partition: PartitionId, status: ReplicaStatus, consensus: &ConsensusSettings) -> Self {
        let bootstrap = (status.state == ReplicaState::Fresh).then(|| {
            let (me, initial_members) = (consensus.node, &consensus.initial_members.voters);
            Bootstrap::new(me, status.incarnation, initial_members, mixed(consensus.seed))
        });
        let seed_check = (status.state == ReplicaState::Forced && status.is_seed())
            .then(|| SeedCheck::new(consensus.node, &consensus.target, mixed(consensus.seed)));
        Self {
            partition,
            status,
            bootstrap,
            seed_check,
            undurable: None,
            messages: Vec::new(),
            has_founded: false,
        }
    }

    pub(crate) fn state(&self) -> ReplicaState {
        self.status.state
    }

    /// Whether this replica was restored, and too few other members have its data yet.
    pub(crate) fn is_seed(&self) -> bool {
        self.status.is_seed()
    }

    /// Whether it is a seed that does not know yet whether its group is new.
    pub(crate) fn is_checking_seed(&self) -> bool {
        self.seed_check.is_some()
    }

    /// A forced replica becomes a member. A seed remains a seed.
    pub(crate) fn finish_forced(&mut self, hard_state: &mut HardStateFile) {
        assert!(self.state() == ReplicaState::Forced && self.seed_check.is_none(), "not a forced leader");
        self.status.state = ReplicaState::Member;
        hard_state.write_status(self.status);
    }

    /// Discards the restored data, which is outdated because the seed's group has already run.
    fn discard_seed(&mut self, hard_state: &mut HardStateFile) {
        tracing::warn!(
            partition = self.partition.get(),
            "the restored cluster has already run; this replica discards its restored data and copies the current data \
             from the other brokers"
        );
        self.enter(ReplicaState::Superseded, hard_state);
    }

    /// Changes the state, drops the list of initial members, and queues the write.
    pub(crate) fn enter(&mut self, state: ReplicaState, hard_state: &mut HardStateFile) {
        self.status = ReplicaStatus::new(state, self.status.incarnation);
        (self.bootstrap, self.seed_check, self.undurable) = (None, None, None);
        hard_state.write_status(self.status);
    }

    /// Advances the bootstrap protocol or the seed check by one tick.
    pub(crate) fn tick(&mut self, hard_state: &mut HardStateFile, raft: &mut Raft) {
        if self.seed_check.take_if(|check| check.has_passed()).is_some() {
            raft.campaign();
        }
        if let Some(check) = &mut self.seed_check {
            check.tick(self.partition).into_iter().for_each(|(to, query)| self.send(to, query));
        }
        if self.undurable.is_some() {
            return;
        }
        let Some(bootstrap) = &mut self.bootstrap else { return };
        if let Some(silent) = bootstrap.silent() {
            let brokers: Vec<_> = silent.iter().filter_map(|id| id.broker()).collect();
            tracing::warn!(
                partition = self.partition.get(),
                ?brokers,
                "waiting for these brokers, which are needed to bootstrap the partition or to confirm that it already exists"
            );
        }
        let step = bootstrap.tick();
        self.take_step(step, hard_state);
    }

    fn take_step(&mut self, step: BootstrapStep, hard_state: &mut HardStateFile) {
        let Some(bootstrap) = &mut self.bootstrap else { return };
        let incarnation = self.status.incarnation;
        let decided = match step {
            BootstrapStep::Wait => return,
            BootstrapStep::SendQueries => {
                let (recipients, query) = bootstrap.queries();
                recipients.into_iter().for_each(|to| self.send(to, query));
                return;
            }
            BootstrapStep::InitialMember(initial_members) => {
                ReplicaStatus { state: ReplicaState::Member, incarnation, initial_members }
            }
            BootstrapStep::Amnesiac(why) => {
                tracing::warn!(
                    partition = self.partition.get(),
                    "{why}; this replica waits for the leader to add it as a learner and send it the log"
                );
                ReplicaStatus::new(ReplicaState::Amnesiac, incarnation)
            }
        };
        self.undurable = Some(decided);
        hard_state.write_status(decided);
    }

    /// Called after each write of the hard state file. Adopts the result of the bootstrap once it is durable.
    pub(crate) fn on_written(&mut self, hard_state: &HardStateFile, raft: &mut Raft) {
        let Some(decided) = self.undurable.filter(|decided| *decided == hard_state.status()) else { return };
        assert!(self.state() == ReplicaState::Fresh, "only a fresh replica bootstraps");
        (self.status, self.undurable, self.bootstrap) = (decided, None, None);
        if decided.state == ReplicaState::Member {
            tracing::info!(partition = self.partition.get(), "founded");
            raft.bootstrap();
            self.has_founded = true;
        }
    }

    /// Persists the changes of Raft's amnesia flag. If a crash precedes the write, the replica detects the amnesia
    /// again, or rejoins again.
    pub(crate) fn note_amnesia(&mut self, hard_state: &mut HardStateFile, raft: &Raft) {
        match (self.state(), raft.is_amnesiac()) {
            (ReplicaState::Member, true) => self.enter(ReplicaState::Amnesiac, hard_state),
            (ReplicaState::Amnesiac, false) => {
                tracing::info!(partition = self.partition.get(), "this replica has rejoined its group");
                self.enter(ReplicaState::Member, hard_state);
            }
            _ => {}
        }
    }

    /// Handles a leader's message that arrives before this replica takes part in Raft.
    pub(crate) fn note_leader_contact(&mut self, hard_state: &mut HardStateFile) {
        if self.is_checking_seed() {
            self.discard_seed(hard_state);
        }
        if let Some(bootstrap) = &mut self.bootstrap {
            bootstrap.note_leader_contact();
        }
    }

    pub(crate) fn on_message(
        &mut self,
        from: NodeId,
        body: &[u8],
        hard_state: &mut HardStateFile,
        raft: &Raft,
    ) {
        match BootstrapMessage::decode(body) {
            None => {
                let broker = from.broker().map(BrokerId::get);
                tracing::warn!(partition = self.partition.get(), broker, "cannot decode a bootstrap message");
            }
            // Do not reply while the status is being written.
            Some(_) if self.undurable.is_some() => {}
            Some(BootstrapMessage::Query { round, of }) => {
                self.send(from, BootstrapMessage::Reply { round, of, status: hard_state.status() });
            }
            Some(BootstrapMessage::Reply { round, of, status }) => {
                let Some(bootstrap) = &mut self.bootstrap else { return };
                let step = bootstrap.on_reply(from, (round, of), status);
                self.take_step(step, hard_state);
            }
            Some(BootstrapMessage::SeedQuery { round }) => {
                let is_unused = raft.hard_state().term == Term::ZERO && raft.log().last() == Index::ZERO;
                self.send(from, BootstrapMessage::SeedReply { round, is_unused });
            }
            Some(BootstrapMessage::SeedReply { round, is_unused }) => {
                if self.seed_check.as_mut().is_some_and(|check| check.on_reply(from, round, is_unused)) {
                    self.discard_seed(hard_state);
                }
            }
        }
    }

    fn send(&mut self, to: NodeId, message: BootstrapMessage) {
        if self.messages.len() < MESSAGE_COUNT_MAX {
            self.messages.push((to, message));
        }
    }

    pub(crate) fn send_messages(&mut self, peers: &mut dyn Peers) {
        let mut bytes = Vec::new();
        for (to, message) in self.messages.drain(..) {
            bytes.clear();
            message.encode(&mut bytes);
            // Lost queries are retried.
            let _ = peers.send(to, self.partition, ReplicaFrame::Bootstrap, &[&bytes]);
        }
    }
}

/// The first number of the random sequence of `seed`.
fn mixed(seed: u64) -> u64 {
    Random::new(seed).next_u64()
}

impl ConsensusSettings {
    /// The incarnation number for a disk that is found empty or corrupt at this startup.
    pub(crate) fn new_incarnation(&self) -> u64 {
        mixed(mixed(self.seed)).max(1)
    }
}
