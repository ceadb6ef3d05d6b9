//! The *seed* of a restored group: the one replica that a restore gives the data to.
//!
//! A restored directory cannot show whether its group is new. The same broker may have been restored a second time,
//! while the others hold everything that was committed since. So the seed takes no part in consensus until it has asked
//! them:
//!
//! ```text
//!   forced, asking ─ all other members are unused ─▶ forced, leads ─▶ member, replicating ─ a majority votes ─▶ member
//!        └─ one of them has a term or a log, or leads ─▶ superseded
//! ```
//!
//! It asks all members, not a majority, because a single one may be the last that has the committed entries. It sends
//! no entry before its disk says that it is a member, so a seed that asks again after a crash finds no trace of itself.
//! It accepts no command before a majority of the members are voters, so no acknowledged command has only one copy.
//!
//! A seed is stored as a status whose list of initial members contains nothing but its own disk.

use tidemill_core::ids::PartitionId;
use tidemill_raft::{MemberSet, NodeId};

/// Ticks between two queries to a member.
const QUERY_INTERVAL_TICKS: u32 = 2;
/// Ticks between two warnings about members that do not respond.
const WARNING_INTERVAL_TICKS: u32 = 400;

/// The queries of a seed that has not started its group yet.
#[derive(Debug)]
pub(super) struct SeedCheck {
    /// Members that have not confirmed that they are unused.
    missing: Vec<NodeId>,
    /// A random nonce for this run, which the replies echo.
    round: u64,
    ticks: u32,
}

impl SeedCheck {
    pub(super) fn new(me: NodeId, members: &MemberSet, round: u64) -> Self {
        Self { missing: members.iter().filter(|member| *member != me).collect(), round, ticks: 0 }
    }

    /// Whether all other members are unused.
    pub(super) fn has_passed(&self) -> bool {
        self.missing.is_empty()
    }

    /// Counts a tick. Returns the queries to send.
    pub(super) fn tick(&mut self, partition: PartitionId) -> Vec<(NodeId, SeedMessage)> {
        self.ticks = self.ticks.wrapping_add(1);
        if self.ticks.is_multiple_of(WARNING_INTERVAL_TICKS) {
            let brokers: Vec<_> = self.missing.iter().filter_map(|id| id.broker()).collect();
            tracing::warn!(
                partition = partition.get(),
                ?brokers,
                "the restored partition is waiting for these brokers; restore them from the same backup with the same \
                 --copy and start them, or use `tidemill cluster force` if they are lost"
            );
        }
        if self.ticks % QUERY_INTERVAL_TICKS != 1 {
            return Vec::new();
        }
        self.missing.iter().map(|to| (*to, SeedMessage::Query { round: self.round })).collect()
    }

    /// Handles a response. Returns whether it shows that the group has been started before.
    pub(super) fn on_reply(&mut self, from: NodeId, round: u64, is_unused: bool) -> bool {
        if round != self.round {
            return false;
        }
        if is_unused {
            self.missing.retain(|member| *member != from);
        }
        !is_unused
    }
}

/// A message of the check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SeedMessage {
    /// Asks whether a replica has ever taken part in the group.
    Query { round: u64 },
    /// The replica is unused if it has neither a term nor a log.
    Reply { round: u64, is_unused: bool },
}

impl SeedMessage {
    /// The kind, the round and the result, each as a little-endian u64.
    pub(super) fn encode(self) -> [[u8; 8]; 3] {
        let numbers = match self {
            Self::Query { round } => [2, round, 0],
            Self::Reply { round, is_unused } => [3, round, is_unused.into()],
        };
        numbers.map(u64::to_le_bytes)
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (&[kind, round, result], []) = bytes.as_chunks() else { return None };
        match [kind, round, result].map(u64::from_le_bytes) {
            [2, round, _] => Some(Self::Query { round }),
            [3, round, result] => Some(Self::Reply { round, is_unused: result == 1 }),
            _ => None,
        }
    }
}
