//! How a replica becomes a member of its group: it founds the group, or the leader takes it in. [`super::bootstrap`]
//! says why the replicas have to ask each other for that. `tidemill_raft`'s recovery says how a replica with amnesia
//! rejoins.

use tidemill_core::ids::{Index, Term};
use tidemill_raft::{NodeId, Raft};

use super::bootstrap::{Bootstrap, BootstrapMessage, BootstrapStep};
use super::replica_state::{ReplicaState, ReplicaStatus};
use super::seed::SeedCheck;
use crate::consensus::hard_state_file::{Found, HardStateFile};
use crate::{ConsensusSettings, EmptyReplica, Peers, ReplicaFrame};

/// Messages that wait for the end of the turn. Beyond that they are dropped, and asked for again.
const MESSAGE_COUNT_MAX: usize = 64;

/// What this replica is to its group, and how that changes.
#[derive(Debug)]
pub(crate) struct JoinState {
    partition: u32,
    status: ReplicaStatus,
    /// While the replica is fresh.
    bootstrap: Option<Bootstrap>,
    /// While the replica is a seed that has not heard from all other members.
    seed_check: Option<SeedCheck>,
    /// What the replica will be once that is durable.
    undurable: Option<ReplicaStatus>,
    messages: Vec<(NodeId, BootstrapMessage)>,
    /// Whether the replica has founded its group since this start.
    pub(crate) has_founded: bool,
}

impl JoinState {
    pub(crate) fn new(partition: u32, status: ReplicaStatus, consensus: &ConsensusSettings) -> Self {
        let bootstrap = (status.state == ReplicaState::Fresh).then(|| {
            let (me, founders) = (consensus.node, &consensus.founders.voters);
            Bootstrap::new(me, status.incarnation, founders, mixed(consensus.seed))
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
        assert!(self.state() == ReplicaState::Forced && self.seed_check.is_none(), "it leads by an order");
        self.status.state = ReplicaState::Member;
        hard_state.write_status(self.status);
    }

    /// The group of a seed has been started before: the restored data is outdated.
    fn give_up_seed(&mut self, hard_state: &mut HardStateFile) {
        tracing::warn!(
            partition = self.partition,
            "the restored cluster has already run; this replica discards its restored data and copies the current data \
             from the other brokers"
        );
        self.enter(ReplicaState::Superseded, hard_state);
    }

    /// The replica is in another state from now on. The disks of the founders no longer matter.
    pub(crate) fn enter(&mut self, state: ReplicaState, hard_state: &mut HardStateFile) {
        self.status = ReplicaStatus::new(state, self.status.incarnation);
        (self.bootstrap, self.seed_check, self.undurable) = (None, None, None);
        hard_state.write_status(self.status);
    }

    /// A tick of consensus's clock.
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
            let brokers: Vec<u64> = silent.iter().map(|id| id.get() - 1).collect();
            tracing::warn!(
                partition = self.partition,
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
            BootstrapStep::Ask => {
                let (asked, query) = bootstrap.queries();
                asked.into_iter().for_each(|to| self.send(to, query));
                return;
            }
            BootstrapStep::Founder(founders) => {
                ReplicaStatus { state: ReplicaState::Member, incarnation, founders }
            }
            BootstrapStep::Amnesiac(why) => {
                tracing::warn!(
                    partition = self.partition,
                    "{why}; this replica waits for the leader to add it as a learner and send it the log"
                );
                ReplicaStatus::new(ReplicaState::Amnesiac, incarnation)
            }
        };
        self.undurable = Some(decided);
        hard_state.write_status(decided);
    }

    /// The hard state file was written: what was decided may be durable now.
    pub(crate) fn on_written(&mut self, hard_state: &HardStateFile, raft: &mut Raft) {
        let Some(decided) = self.undurable.filter(|decided| *decided == hard_state.status()) else { return };
        assert!(self.state() == ReplicaState::Fresh, "only a fresh replica decides what it is");
        (self.status, self.undurable, self.bootstrap) = (decided, None, None);
        if decided.state == ReplicaState::Member {
            tracing::info!(partition = self.partition, "founded");
            raft.found();
            self.has_founded = true;
        }
    }

    /// Consensus says when a member turns out to have amnesia, and when it has rejoined. After a crash before that is
    /// durable it finds out, or rejoins, again.
    pub(crate) fn note_amnesia(&mut self, hard_state: &mut HardStateFile, raft: &Raft) {
        match (self.state(), raft.is_amnesiac()) {
            (ReplicaState::Member, true) => self.enter(ReplicaState::Amnesiac, hard_state),
            (ReplicaState::Amnesiac, false) => {
                tracing::info!(partition = self.partition, "this replica has rejoined its group");
                self.enter(ReplicaState::Member, hard_state);
            }
            _ => {}
        }
    }

    /// Another replica acts as leader towards this one, which takes no part yet.
    pub(crate) fn hear_leader(&mut self, hard_state: &mut HardStateFile) {
        if self.is_checking_seed() {
            self.give_up_seed(hard_state);
        }
        if let Some(bootstrap) = &mut self.bootstrap {
            bootstrap.hear_leader();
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
                let broker = from.get() - 1;
                tracing::warn!(partition = self.partition, broker, "cannot decode a bootstrap message");
            }
            // A status that is not durable yet is not told.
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
                    self.give_up_seed(hard_state);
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
            // Questions that get lost are asked again.
            let _ = peers.send(to, self.partition, ReplicaFrame::Bootstrap, &[&bytes]);
        }
    }
}

/// `SplitMix64` (Steele, Lea, Flood 2014).
fn mixed(seed: u64) -> u64 {
    let mixed = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

impl ConsensusSettings {
    /// The number of a disk that is found empty or damaged at this start.
    pub(crate) fn disk_number(&self) -> u64 {
        mixed(mixed(self.seed)).max(1)
    }
}

/// The status of a replica whose log or snapshot ends at `last`, according to its files.
pub(crate) fn status_at_start(found: &Found, last: Index, consensus: &ConsensusSettings) -> ReplicaStatus {
    let disk = consensus.disk_number();
    let amnesiac = ReplicaStatus::new(ReplicaState::Amnesiac, disk);
    let founders = &consensus.founders.voters;
    match found {
        Found::State(vote) if vote.status.state == ReplicaState::Forced && last > Index::ZERO => vote.status,
        _ if consensus.is_alone() => ReplicaStatus::new(ReplicaState::Member, disk),
        Found::Lost => amnesiac,
        Found::Absent | Found::Nothing
            if last > Index::ZERO || consensus.has_moved || !founders.contains(consensus.node) =>
        {
            amnesiac
        }
        Found::Absent | Found::Nothing => match consensus.if_empty {
            EmptyReplica::Founds => ReplicaStatus::new(ReplicaState::Member, disk),
            EmptyReplica::Joins => amnesiac,
            EmptyReplica::Asks => ReplicaStatus::new(ReplicaState::Fresh, disk),
        },
        // There was a log when this was written.
        Found::State(vote) if last == Index::ZERO && vote.committed > Index::ZERO => amnesiac,
        Found::State(vote) => {
            let took_part = last > Index::ZERO || vote.state.term > Term::ZERO;
            let state = vote.status.state;
            // A fresh replica takes no part: amnesia was decided, and a crash came before that was durable.
            let forgot =
                state == ReplicaState::Fresh && (took_part || consensus.if_empty == EmptyReplica::Joins);
            // The leader may know that it has rejoined, which did not become durable here. A new disk number tells the
            // leader that it has to rejoin again.
            let forgets = forgot || state == ReplicaState::Amnesiac;
            if forgets { amnesiac } else { vote.status }
        }
    }
}
