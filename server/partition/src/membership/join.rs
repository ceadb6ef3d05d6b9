//! The transitions of a replica's status. `raft/src/recovery.rs` explains how a replica with amnesia rejoins.

use tidemill_core::ids::{BrokerId, Index, PartitionId, Term};
use tidemill_core::random::Random;
use tidemill_raft::{NodeId, Raft};

use super::replica_state::{ReplicaState, ReplicaStatus};
use super::seed::{SeedCheck, SeedMessage};
use crate::consensus::hard_state_file::HardStateFile;
use crate::{ConsensusSettings, Peers, ReplicaFrame};

/// The maximum number of unsent messages. Further ones are dropped, and the queries are retried.
const MESSAGE_COUNT_MAX: usize = 64;

/// This replica's membership status and its transitions.
#[derive(Debug)]
pub(crate) struct JoinState {
    partition: PartitionId,
    status: ReplicaStatus,
    /// While the replica is a seed that has not heard from all other members.
    seed_check: Option<SeedCheck>,
    messages: Vec<(NodeId, SeedMessage)>,
}

impl JoinState {
    pub(crate) fn new(partition: PartitionId, status: ReplicaStatus, consensus: &ConsensusSettings) -> Self {
        let seed_check = (status.state == ReplicaState::Forced && status.is_seed())
            .then(|| SeedCheck::new(consensus.node, &consensus.target, mixed(consensus.seed)));
        Self { partition, status, seed_check, messages: Vec::new() }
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
        self.seed_check = None;
        hard_state.write_status(self.status);
    }

    /// Advances the seed check by one tick.
    pub(crate) fn tick(&mut self, raft: &mut Raft) {
        if self.seed_check.take_if(|check| check.has_passed()).is_some() {
            raft.campaign();
        }
        if let Some(check) = &mut self.seed_check {
            check.tick(self.partition).into_iter().for_each(|(to, query)| self.send(to, query));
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
    }

    pub(crate) fn on_message(
        &mut self,
        from: NodeId,
        body: &[u8],
        hard_state: &mut HardStateFile,
        raft: &Raft,
    ) {
        match SeedMessage::decode(body) {
            None => {
                let broker = from.broker().map(BrokerId::get);
                tracing::warn!(partition = self.partition.get(), broker, "cannot decode a seed message");
            }
            Some(SeedMessage::Query { round }) => {
                let is_unused = raft.hard_state().term == Term::ZERO && raft.log().last() == Index::ZERO;
                self.send(from, SeedMessage::Reply { round, is_unused });
            }
            Some(SeedMessage::Reply { round, is_unused }) => {
                if self.seed_check.as_mut().is_some_and(|check| check.on_reply(from, round, is_unused)) {
                    self.discard_seed(hard_state);
                }
            }
        }
    }

    fn send(&mut self, to: NodeId, message: SeedMessage) {
        if self.messages.len() < MESSAGE_COUNT_MAX {
            self.messages.push((to, message));
        }
    }

    pub(crate) fn send_messages(&mut self, peers: &mut dyn Peers) {
        for (to, message) in self.messages.drain(..) {
            // Lost queries are retried.
            let _ =
                peers.send(to, self.partition, ReplicaFrame::Bootstrap, &[message.encode().as_flattened()]);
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
