//! Finds out whether an empty disk is that of a founder, or replaces one that was lost.
//!
//! The disk alone cannot tell, so a fresh replica asks the others. The *core* of a group is the majority of its
//! founders with the lowest numbers.
//!
//! - A fresh replica of the core is a founder when each other one of the core is fresh as well, or is a member that
//!   names this disk as one of the founders'.
//! - Another fresh replica is a founder when all of the core are members and name its disk.
//! - A fresh replica has lost its disk when one of the core is no longer fresh and does not name the disk. Or it starts
//!   too late, which makes no difference to the others. It waits until the leader takes it in as a learner.
//!
//! Each answer is to a question of this disk, so it is no older than the disk. There are two rounds of questions, and
//! the second begins when all of the first are answered. When the same disks answer alike in both rounds, all answers
//! were true at one moment between them.
//!
//! # No committed entry is lost
//!
//! This holds as long as the disks of the core, which are a majority, are never all empty at once. Let t be the moment
//! when the last replica of the core becomes a member.
//!
//! Before t there is no majority: no replica outside of the core is a member, and one of the core is missing. So
//! nothing is elected or committed. Only a replica that has seen all of the core fresh at one moment writes a list of
//! founders, and that moment lies before t. Others copy the list. So a disk on the list existed before t. Anything that
//! its replica promised with an earlier disk was promised before t, to a replica whose disk was empty later.
//!
//! A group waits for a replica of its core that is missing from the start. That replica may hold entries that were
//! committed with a disk that is empty now, and no other one can know that.

use tidemill_raft::{MemberSet, NodeId};

use crate::membership::replica_state::{Founders, REPLICA_STATUS_BYTES, ReplicaState, ReplicaStatus};
use crate::settings::TICK_NS_DEFAULT;

/// Ticks between two questions to a replica.
const ASK_TICKS: u32 = 2;
/// Ticks that the core waits for founders that do not answer. One of them may belong to a group that the core has lost.
/// A broker that runs answers within this time even if its connection died unnoticed. So only one that is down or cut
/// off is left out.
const GRACE_TICKS: u32 = 400;
/// The same, nanoseconds. The transport asserts that a broker that runs answers in less time.
pub const BOOTSTRAP_GRACE_NS: u64 = GRACE_TICKS as u64 * TICK_NS_DEFAULT;
/// Ticks between two warnings in the log.
const COMPLAIN_TICKS: u32 = 400;
/// Ticks with messages of a leader that prove that the group was founded, whatever the core answers.
const LED_TICKS: u32 = 20;
/// Bytes of a question.
const QUERY_BYTES: usize = 24;

/// A message of the bootstrap.
#[expect(clippy::large_enum_variant, reason = "a handful of them exist at a time")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BootstrapMessage {
    /// Asks a replica for its status.
    Query {
        /// To be repeated in the answer.
        round: u64,
        /// The disk that asks.
        of: u64,
    },
    /// The answer.
    Reply {
        /// Of the question.
        round: u64,
        /// Which disk asked.
        of: u64,
        /// What is durable there.
        status: ReplicaStatus,
    },
    /// The seed of a restored group asks whether a replica has ever taken part in the group (`seed.rs`).
    SeedQuery {
        /// To be repeated in the response.
        round: u64,
    },
    /// The response.
    SeedReply {
        /// Of the query.
        round: u64,
        /// Whether the replica has neither a term nor a log.
        is_unused: bool,
    },
}

impl BootstrapMessage {
    /// Appends: what u64 (0 question, 1 answer), round u64, asking disk u64, for an answer the status. The
    /// messages of a seed are 2 and 3, and have 1 for an unused replica in place of the disk.
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        let (what, round, of) = match *self {
            Self::Query { round, of } => (0_u64, round, of),
            Self::Reply { round, of, .. } => (1, round, of),
            Self::SeedQuery { round } => (2, round, 0),
            Self::SeedReply { round, is_unused } => (3, round, u64::from(is_unused)),
        };
        for number in [what, round, of] {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        if let Self::Reply { status, .. } = self {
            let start = bytes.len();
            bytes.resize(start + REPLICA_STATUS_BYTES, 0);
            status.encode(&mut bytes[start..]);
        }
    }

    /// Reads what [`BootstrapMessage::encode`] wrote; `None` for anything else.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (head, rest) = bytes.split_at_checked(QUERY_BYTES)?;
        let number = |at: usize| u64::from_le_bytes(head[at..at + 8].try_into().expect("eight bytes"));
        let (round, of) = (number(8), number(16));
        match number(0) {
            0 if rest.is_empty() => Some(Self::Query { round, of }),
            1 if rest.len() == REPLICA_STATUS_BYTES => {
                Some(Self::Reply { round, of, status: ReplicaStatus::decode(rest)? })
            }
            2 if rest.is_empty() => Some(Self::SeedQuery { round }),
            3 if rest.is_empty() => Some(Self::SeedReply { round, is_unused: of == 1 }),
            _ => None,
        }
    }
}

/// What a fresh replica does next.
#[expect(clippy::large_enum_variant, reason = "one exists at a time")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BootstrapStep {
    /// Wait for answers.
    Wait,
    /// Send questions now.
    Ask,
    /// It is a founder, with these disks.
    Founder(Founders),
    /// It is no founder, for this reason.
    Amnesiac(&'static str),
}

/// The questions of one fresh replica.
#[derive(Debug)]
pub struct Bootstrap {
    me: NodeId,
    incarnation: u64,
    core: MemberSet,
    others: Vec<NodeId>,
    round: u64,
    answers: Vec<(NodeId, ReplicaStatus)>,
    /// The answers of the round before, if they made this replica a founder.
    confirmed: Vec<(NodeId, ReplicaStatus)>,
    ticks: u32,
    led_ticks: u32,
    hears_leader: bool,
}

impl Bootstrap {
    /// `chance` is a random number of this start. With it, answers to earlier questions are told apart.
    pub fn new(me: NodeId, incarnation: u64, founders: &MemberSet, chance: u64) -> Self {
        assert!(founders.contains(me) && founders.len() > 1, "one of several founders");
        let mut core = MemberSet::default();
        for founder in founders.iter().take(founders.len() / 2 + 1) {
            assert!(core.insert(founder), "a part of a set");
        }
        Self {
            me,
            incarnation,
            core,
            others: founders.iter().filter(|founder| *founder != me).collect(),
            round: chance,
            answers: Vec::new(),
            confirmed: Vec::new(),
            ticks: 0,
            led_ticks: 0,
            hears_leader: false,
        }
    }

    /// A tick passed.
    pub fn tick(&mut self) -> BootstrapStep {
        self.ticks += 1;
        self.led_ticks += u32::from(std::mem::take(&mut self.hears_leader));
        if self.led_ticks > LED_TICKS {
            return BootstrapStep::Amnesiac("the group already has a leader");
        }
        match self.judge() {
            BootstrapStep::Wait if (self.ticks - 1).is_multiple_of(ASK_TICKS) => BootstrapStep::Ask,
            outcome => outcome,
        }
    }

    /// The replicas that have not answered in this round, and the question for them.
    pub fn queries(&mut self) -> (Vec<NodeId>, BootstrapMessage) {
        if self.is_complete() {
            // All have answered, and their answers do not decide: a new round begins.
            self.next_round();
            self.confirmed.clear();
        }
        let missing = self.others.iter().copied().filter(|other| self.answer(*other).is_none());
        (missing.collect(), BootstrapMessage::Query { round: self.round, of: self.incarnation })
    }

    /// A message of a leader of the group came.
    pub fn hear_leader(&mut self) {
        self.hears_leader = true;
    }

    /// The replicas of the core that have not answered, when a warning is due.
    pub fn silent(&self) -> Option<Vec<NodeId>> {
        let silent = self.core.iter().filter(|id| *id != self.me && self.answer(*id).is_none());
        let silent: Vec<NodeId> = silent.collect();
        let due = self.ticks > 0 && self.ticks.is_multiple_of(COMPLAIN_TICKS);
        (due && !silent.is_empty()).then_some(silent)
    }

    /// Takes an answer to one of this replica's questions.
    pub fn on_reply(
        &mut self,
        from: NodeId,
        (round, of): (u64, u64),
        status: ReplicaStatus,
    ) -> BootstrapStep {
        let asked = round == self.round && of == self.incarnation && self.others.contains(&from);
        if !asked {
            return BootstrapStep::Wait;
        }
        self.answers.retain(|(other, _)| *other != from);
        self.answers.push((from, status));
        self.judge()
    }

    fn answer(&self, of: NodeId) -> Option<&ReplicaStatus> {
        self.answers.iter().find(|(other, _)| *other == of).map(|(_, status)| status)
    }

    fn is_complete(&self) -> bool {
        self.core.iter().all(|id| id == self.me || self.answer(id).is_some())
    }

    fn next_round(&mut self) {
        self.round = self.round.wrapping_add(1);
        self.confirmed = std::mem::take(&mut self.answers);
    }

    fn names_me(&self, status: &ReplicaStatus) -> bool {
        status.state == ReplicaState::Member && status.founders.contains(self.me, self.incarnation)
    }

    fn judge(&mut self) -> BootstrapStep {
        let of_core = |(id, status): &(NodeId, ReplicaStatus)| self.core.contains(*id).then_some(*status);
        let denies = |status: &ReplicaStatus| status.state != ReplicaState::Fresh && !self.names_me(status);
        if self.answers.iter().filter_map(of_core).any(|status| denies(&status)) {
            return BootstrapStep::Amnesiac("the group was bootstrapped without this disk");
        }
        if !self.is_complete() {
            return BootstrapStep::Wait;
        }
        let list =
            self.answers.iter().filter_map(of_core).find(|status| status.state == ReplicaState::Member);
        let list = list.map(|member| member.founders);
        let founds = list.is_none();
        let has_log =
            |status: &ReplicaStatus| matches!(status.state, ReplicaState::Member | ReplicaState::Forced);
        if founds && self.answers.iter().any(|(_, status)| has_log(status)) {
            return BootstrapStep::Amnesiac(
                "the group was already bootstrapped, but a majority of its disks are empty",
            );
        }
        let any_fresh =
            self.answers.iter().filter_map(of_core).any(|answer| answer.state == ReplicaState::Fresh);
        if !self.core.contains(self.me) && any_fresh {
            return BootstrapStep::Wait;
        }
        if founds && self.answers.len() < self.others.len() && self.ticks < GRACE_TICKS {
            return BootstrapStep::Wait;
        }
        let same = |(id, status): &(NodeId, ReplicaStatus)| {
            let before = self.confirmed.iter().find(|(other, _)| other == id);
            before.is_some_and(|(_, before)| before.incarnation == status.incarnation)
        };
        let of_core = |id: NodeId| self.core.contains(id);
        if !self.answers.iter().filter(|(id, _)| of_core(*id)).all(same) {
            self.next_round();
            return BootstrapStep::Ask;
        }
        BootstrapStep::Founder(list.unwrap_or_else(|| {
            let mut founders = Founders::default();
            founders.insert(self.me, self.incarnation);
            for answer in self.answers.iter().filter(|answer| same(answer)) {
                if answer.1.state == ReplicaState::Fresh {
                    founders.insert(answer.0, answer.1.incarnation);
                }
            }
            founders
        }))
    }
}

#[cfg(test)]
mod tests;
