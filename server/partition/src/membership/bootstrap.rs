//! Determines whether an empty disk belongs to an *initial member* of the group, or replaces a lost disk.
//!
//! The disk itself cannot show this, so a fresh replica queries its peers. The *core* of a group consists of the
//! initial members with the lowest IDs that form a majority.
//!
//! - A fresh core replica is an initial member if every other core replica is fresh too, or is a member that lists this
//!   disk among the initial members' disks.
//! - Any other fresh replica is an initial member if all core replicas are members and list its disk.
//! - If a core replica is no longer fresh and does not list the disk, the replica has lost its disk or started too
//!   late. Both cases are handled alike: it waits for the leader to add it as a learner.
//!
//! Each reply names the disk that sent the query, so it is no older than that disk. There are two rounds of queries,
//! and the second starts when the first is complete. If the same disks give the same replies in both rounds, all
//! replies were true at one moment between them (a double collect).
//!
//! # No committed entry is lost
//!
//! This holds as long as the core's disks, which are a majority, are never all empty at once. Let t be the moment at
//! which the last core replica becomes a member.
//!
//! Before t there is no majority, because no replica outside the core is a member and one core replica is missing. So
//! no leader is elected and nothing is committed. A list of initial members is created only by a replica that has seen
//! the entire core fresh at one moment, which precedes t. The others copy the list. Every disk on the list therefore
//! existed before t. Any promise made with an earlier disk was made before t, to a replica whose disk was empty later.
//!
//! A group waits for a core replica that is unreachable from the start. That replica may hold entries that were
//! committed together with a disk that is now empty, and no other replica can know this.

use tidemill_raft::{MemberSet, NodeId};

use crate::membership::replica_state::{InitialMembers, REPLICA_STATUS_BYTES, ReplicaState, ReplicaStatus};
use crate::settings::TICK_NS_DEFAULT;

/// Ticks between two queries to a replica.
const QUERY_INTERVAL_TICKS: u32 = 2;
/// Ticks for which the core waits for unresponsive initial members, one of which may have the data that the core has
/// lost. A running broker responds within this time even if its connection failed silently, so only a broker that is
/// down or partitioned is left out.
const GRACE_TICKS: u32 = 400;
/// The bootstrap grace period in nanoseconds. The transport asserts that it detects a dead connection sooner.
pub const BOOTSTRAP_GRACE_NS: u64 = GRACE_TICKS as u64 * TICK_NS_DEFAULT;
/// Ticks between two warnings in the log.
const WARNING_INTERVAL_TICKS: u32 = 400;
/// Messages from a leader in more than this many ticks prove that the group exists, whatever the core replies.
const LEADER_CONTACT_TICKS: u32 = 20;
/// The size of an encoded query.
const QUERY_BYTES: usize = 24;

/// A message of the bootstrap protocol.
#[expect(clippy::large_enum_variant, reason = "a handful of them exist at a time")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BootstrapMessage {
    /// Asks a replica for its status.
    Query {
        /// Echoed in the reply.
        round: u64,
        /// The incarnation of the sender's disk.
        of: u64,
    },
    /// The reply to a query.
    Reply {
        /// The query's round.
        round: u64,
        /// The incarnation of the disk that sent the query.
        of: u64,
        /// The sender's durable status.
        status: ReplicaStatus,
    },
    /// The seed of a restored group asks whether a replica has ever taken part in the group (`seed.rs`).
    SeedQuery {
        /// Echoed in the reply.
        round: u64,
    },
    /// The reply to a seed query.
    SeedReply {
        /// The query's round.
        round: u64,
        /// Whether the replica has neither a term nor a log.
        is_unused: bool,
    },
}

impl BootstrapMessage {
    /// Appends the kind (0 query, 1 reply, 2 seed query, 3 seed reply), the round and the querying disk, each as a u64.
    /// A reply is followed by the status. A seed reply has 1 in place of the disk if the replica is unused.
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        let (kind, round, of) = match *self {
            Self::Query { round, of } => (0_u64, round, of),
            Self::Reply { round, of, .. } => (1, round, of),
            Self::SeedQuery { round } => (2, round, 0),
            Self::SeedReply { round, is_unused } => (3, round, u64::from(is_unused)),
        };
        for number in [kind, round, of] {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        if let Self::Reply { status, .. } = self {
            let start = bytes.len();
            bytes.resize(start + REPLICA_STATUS_BYTES, 0);
            status.encode(&mut bytes[start..]);
        }
    }

    /// The inverse of [`BootstrapMessage::encode`]. Returns `None` for invalid input.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (header, rest) = bytes.split_at_checked(QUERY_BYTES)?;
        let number = |at: usize| u64::from_le_bytes(header[at..at + 8].try_into().expect("eight bytes"));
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
    /// Wait for replies.
    Wait,
    /// Send the queries now.
    SendQueries,
    /// Become an initial member of a group with these disks.
    InitialMember(InitialMembers),
    /// Join as a learner, for this reason.
    Amnesiac(&'static str),
}

/// The state of the bootstrap protocol on one fresh replica.
#[derive(Debug)]
pub struct Bootstrap {
    me: NodeId,
    incarnation: u64,
    core: MemberSet,
    others: Vec<NodeId>,
    round: u64,
    replies: Vec<(NodeId, ReplicaStatus)>,
    /// The replies of the previous round, if they qualified this replica as an initial member.
    confirmed: Vec<(NodeId, ReplicaStatus)>,
    ticks: u32,
    leader_contact_ticks: u32,
    has_leader_contact: bool,
}

impl Bootstrap {
    /// `nonce` is a random number that distinguishes the replies to this run from those to earlier ones.
    pub fn new(me: NodeId, incarnation: u64, initial_members: &MemberSet, nonce: u64) -> Self {
        assert!(initial_members.contains(me) && initial_members.len() > 1, "one of several initial members");
        let mut core = MemberSet::default();
        for initial_member in initial_members.iter().take(initial_members.len() / 2 + 1) {
            assert!(core.insert(initial_member), "the core is a subset of the initial members");
        }
        Self {
            me,
            incarnation,
            core,
            others: initial_members.iter().filter(|initial_member| *initial_member != me).collect(),
            round: nonce,
            replies: Vec::new(),
            confirmed: Vec::new(),
            ticks: 0,
            leader_contact_ticks: 0,
            has_leader_contact: false,
        }
    }

    /// Counts a tick and returns the next step.
    pub fn tick(&mut self) -> BootstrapStep {
        self.ticks += 1;
        self.leader_contact_ticks += u32::from(std::mem::take(&mut self.has_leader_contact));
        if self.leader_contact_ticks > LEADER_CONTACT_TICKS {
            return BootstrapStep::Amnesiac("the group already has a leader");
        }
        match self.decide() {
            BootstrapStep::Wait if (self.ticks - 1).is_multiple_of(QUERY_INTERVAL_TICKS) => {
                BootstrapStep::SendQueries
            }
            outcome => outcome,
        }
    }

    /// The replicas that have not replied in this round, and the query for them.
    pub fn queries(&mut self) -> (Vec<NodeId>, BootstrapMessage) {
        if self.is_complete() {
            // The entire core has replied, but the replies are inconclusive. Start over.
            self.next_round();
            self.confirmed.clear();
        }
        let missing = self.others.iter().copied().filter(|other| self.reply(*other).is_none());
        (missing.collect(), BootstrapMessage::Query { round: self.round, of: self.incarnation })
    }

    /// Notes that a message from the group's leader has arrived.
    pub fn note_leader_contact(&mut self) {
        self.has_leader_contact = true;
    }

    /// The core replicas that have not replied, if a warning is due.
    pub fn silent(&self) -> Option<Vec<NodeId>> {
        let silent = self.core.iter().filter(|id| *id != self.me && self.reply(*id).is_none());
        let silent: Vec<NodeId> = silent.collect();
        let due = self.ticks > 0 && self.ticks.is_multiple_of(WARNING_INTERVAL_TICKS);
        (due && !silent.is_empty()).then_some(silent)
    }

    /// Handles a reply. Replies to other rounds or disks are ignored.
    pub fn on_reply(
        &mut self,
        from: NodeId,
        (round, of): (u64, u64),
        status: ReplicaStatus,
    ) -> BootstrapStep {
        let was_queried = round == self.round && of == self.incarnation && self.others.contains(&from);
        if !was_queried {
            return BootstrapStep::Wait;
        }
        self.replies.retain(|(other, _)| *other != from);
        self.replies.push((from, status));
        self.decide()
    }

    fn reply(&self, of: NodeId) -> Option<&ReplicaStatus> {
        self.replies.iter().find(|(other, _)| *other == of).map(|(_, status)| status)
    }

    fn is_complete(&self) -> bool {
        self.core.iter().all(|id| id == self.me || self.reply(id).is_some())
    }

    fn next_round(&mut self) {
        self.round = self.round.wrapping_add(1);
        self.confirmed = std::mem::take(&mut self.replies);
    }

    fn lists_this_disk(&self, status: &ReplicaStatus) -> bool {
        status.state == ReplicaState::Member && status.initial_members.contains(self.me, self.incarnation)
    }

    fn decide(&mut self) -> BootstrapStep {
        let of_core = |(id, status): &(NodeId, ReplicaStatus)| self.core.contains(*id).then_some(*status);
        let denies =
            |status: &ReplicaStatus| status.state != ReplicaState::Fresh && !self.lists_this_disk(status);
        if self.replies.iter().filter_map(of_core).any(|status| denies(&status)) {
            return BootstrapStep::Amnesiac("the group was bootstrapped without this disk");
        }
        if !self.is_complete() {
            return BootstrapStep::Wait;
        }
        let list =
            self.replies.iter().filter_map(of_core).find(|status| status.state == ReplicaState::Member);
        let list = list.map(|member| member.initial_members);
        let founds = list.is_none();
        let has_log =
            |status: &ReplicaStatus| matches!(status.state, ReplicaState::Member | ReplicaState::Forced);
        if founds && self.replies.iter().any(|(_, status)| has_log(status)) {
            return BootstrapStep::Amnesiac(
                "the group was already bootstrapped, but a majority of its disks are empty",
            );
        }
        let any_fresh =
            self.replies.iter().filter_map(of_core).any(|reply| reply.state == ReplicaState::Fresh);
        if !self.core.contains(self.me) && any_fresh {
            return BootstrapStep::Wait;
        }
        if founds && self.replies.len() < self.others.len() && self.ticks < GRACE_TICKS {
            return BootstrapStep::Wait;
        }
        let same = |(id, status): &(NodeId, ReplicaStatus)| {
            let before = self.confirmed.iter().find(|(other, _)| other == id);
            before.is_some_and(|(_, before)| before.incarnation == status.incarnation)
        };
        let of_core = |id: NodeId| self.core.contains(id);
        if !self.replies.iter().filter(|(id, _)| of_core(*id)).all(same) {
            self.next_round();
            return BootstrapStep::SendQueries;
        }
        BootstrapStep::InitialMember(list.unwrap_or_else(|| {
            let mut initial_members = InitialMembers::default();
            initial_members.insert(self.me, self.incarnation);
            for reply in self.replies.iter().filter(|reply| same(reply)) {
                if reply.1.state == ReplicaState::Fresh {
                    initial_members.insert(reply.0, reply.1.incarnation);
                }
            }
            initial_members
        }))
    }
}

#[cfg(test)]
mod tests;
