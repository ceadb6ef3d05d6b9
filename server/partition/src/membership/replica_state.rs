//! The membership status of a replica: whether its votes count, and the identity of its disk.
//!
//! ```text
//!   empty disk ─ it has the claim to bootstrap ─▶ member
//!   any other empty or incomplete disk ─▶ amnesiac ─ rejoined as a learner ─▶ member
//!   any ─ an operator forces it ─▶ forced ─ its recovery entries are committed ─▶ member
//!   any ─ learns of a later generation, or is outvoted ─▶ superseded ─ its files are quarantined ─▶ amnesiac
//!
//!   0 state u64 (1 fresh, 2 member, 3 amnesiac, 4 forced, 5 superseded)    8 incarnation u64   16 count u64
//!  24 initial members: sixteen pairs of node u64, incarnation u64, zero beyond the count      all little-endian
//! ```

use serde::{Deserialize, Serialize};
use tidemill_raft::{MEMBER_COUNT_MAX, NodeId};

use crate::snapshot::u64_at;

/// Bytes of an encoded [`ReplicaStatus`].
pub const REPLICA_STATUS_BYTES: usize = 24 + MEMBER_COUNT_MAX * 16;

/// Whether a replica may vote and acknowledge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReplicaState {
    /// Its disk is empty: the replica was never started, or it lost its disk. It neither votes nor acknowledges.
    #[default]
    Fresh,
    /// It votes and acknowledges. Its disk has all of its votes and acknowledged entries.
    Member,
    /// Its disk may have lost votes or acknowledged entries. It does not count until it has rejoined as a learner.
    #[serde(rename = "forgetful")]
    Amnesiac,
    /// It starts a new generation from its own log, after a forced recovery (`recovery/mod.rs`) or a restore (`seed.rs`).
    Forced,
    /// Its group has continued without it. Its log is obsolete.
    Superseded,
}

/// The disks with which a group was bootstrapped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InitialMembers {
    disks: [(NodeId, u64); MEMBER_COUNT_MAX],
    count: usize,
}

impl InitialMembers {
    /// Adds a disk. One that exceeds the bound is left out, and its replica joins as a learner instead.
    pub fn insert(&mut self, node: NodeId, incarnation: u64) {
        if let Some(slot) = self.disks.get_mut(self.count) {
            *slot = (node, incarnation);
            self.count += 1;
        }
    }
}

/// The status of a replica, stored with its vote.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// Whether it may vote and acknowledge.
    pub state: ReplicaState,
    /// Identifies its disk. It is a random number that is drawn whenever the disk is found empty or corrupt, or 0 if
    /// the disk predates this field.
    pub incarnation: u64,
    /// The disk of a seed. Releases up to 0.3 listed the disks of all initial members.
    pub initial_members: InitialMembers,
}

impl ReplicaStatus {
    /// A status without initial members.
    pub fn new(state: ReplicaState, incarnation: u64) -> Self {
        Self { state, incarnation, initial_members: InitialMembers::default() }
    }

    /// Whether this is the seed of a restored group whose other members do not have the data yet (`seed.rs`). Any other
    /// list of initial members has at least two disks.
    pub fn is_seed(&self) -> bool {
        self.initial_members.count == 1
    }

    /// Encodes the status at the start of `bytes`.
    pub fn encode(&self, bytes: &mut [u8]) {
        let state = match self.state {
            ReplicaState::Fresh => 1,
            ReplicaState::Member => 2,
            ReplicaState::Amnesiac => 3,
            ReplicaState::Forced => 4,
            ReplicaState::Superseded => 5,
        };
        let header = [state, self.incarnation, self.initial_members.count as u64];
        let disks =
            self.initial_members.disks.iter().flat_map(|(node, incarnation)| [node.get(), *incarnation]);
        for (slot, number) in header.into_iter().chain(disks).enumerate() {
            bytes[8 * slot..][..8].copy_from_slice(&number.to_le_bytes());
        }
    }

    /// The inverse of [`ReplicaStatus::encode`]. Returns `None` for invalid input.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        if bytes.len() < REPLICA_STATUS_BYTES {
            return None;
        }
        let state = match u64_at(bytes, 0) {
            1 => ReplicaState::Fresh,
            2 => ReplicaState::Member,
            3 => ReplicaState::Amnesiac,
            4 => ReplicaState::Forced,
            5 => ReplicaState::Superseded,
            _ => return None,
        };
        let count = usize::try_from(u64_at(bytes, 16)).ok().filter(|count| *count <= MEMBER_COUNT_MAX)?;
        let mut status = Self::new(state, u64_at(bytes, 8));
        for slot in 0..count {
            let at = 24 + 16 * slot;
            status.initial_members.insert(NodeId::new(u64_at(bytes, at)), u64_at(bytes, at + 8));
        }
        Some(status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statuses_round_trip() {
        let states = [
            ReplicaState::Fresh,
            ReplicaState::Member,
            ReplicaState::Amnesiac,
            ReplicaState::Forced,
            ReplicaState::Superseded,
        ];
        for state in states {
            let mut status = ReplicaStatus::new(state, u64::MAX);
            for node in 0..=MEMBER_COUNT_MAX as u64 {
                let mut bytes = [0; REPLICA_STATUS_BYTES];
                status.encode(&mut bytes);
                assert_eq!(ReplicaStatus::decode(&bytes), Some(status));
                assert_eq!(ReplicaStatus::decode(&bytes[1..]), None);
                status.initial_members.insert(NodeId::new(node + 1), node + 70);
            }
        }
        assert_eq!(ReplicaStatus::decode(&[9; REPLICA_STATUS_BYTES]), None);
    }
}
