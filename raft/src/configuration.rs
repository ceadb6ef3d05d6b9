//! Group membership and configuration changes. Both are `Copy` and of bounded size.

use std::fmt;

use crate::ids::NodeId;
use crate::member_set::{MEMBER_COUNT_MAX, MemberSet};

/// The members of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Configuration {
    /// The voters.
    pub voters: MemberSet,
    /// The voters before the change, in a joint configuration; otherwise empty.
    pub outgoing: MemberSet,
    /// Members that receive the log but do not vote.
    pub learners: MemberSet,
    /// Outgoing voters that become learners when the joint configuration is left.
    pub learners_next: MemberSet,
    /// The leader leaves the joint configuration as soon as it is applied.
    pub auto_leave: bool,
}

impl Configuration {
    /// Creates a configuration without learners.
    pub fn of_voters(voters: MemberSet) -> Self {
        Self { voters, ..Self::default() }
    }

    /// Whether two majorities are needed.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether `id` is an incoming or outgoing voter.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(id) || self.outgoing.contains(id)
    }

    /// Whether `id` is a voter or a learner.
    pub fn contains(&self, id: NodeId) -> bool {
        self.is_voter(id) || self.learners.contains(id)
    }
}

impl fmt::Display for Configuration {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "voters={}", self.voters)?;
        if self.is_joint() {
            write!(formatter, "&&{}", self.outgoing)?;
        }
        if !self.learners.is_empty() {
            write!(formatter, " learners={}", self.learners)?;
        }
        if !self.learners_next.is_empty() {
            write!(formatter, " learners_next={}", self.learners_next)?;
        }
        formatter.write_str(if self.auto_leave { " autoleave" } else { "" })
    }
}

/// One step of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Add a voter, or promote a learner.
    Voter(NodeId),
    /// Add a learner, or demote a voter.
    Learner(NodeId),
    /// Remove a member.
    Remove(NodeId),
    /// Update metadata such as an address. Has no effect on Raft.
    Update(NodeId),
}

/// How to go from one configuration to the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Transition {
    /// A simple change if there is at most one step, otherwise like `JointImplicit`.
    #[default]
    Auto,
    /// Enters a joint configuration, which the leader leaves automatically.
    JointImplicit,
    /// Enters a joint configuration, which must be left with [`ConfigurationChange::LEAVE`].
    JointExplicit,
    /// Forced by an operator: the steps name all members of the group, and no majority of the old voters is needed.
    Forced,
    /// Like `Forced`, and the members that it names enter the next generation with their logs. Since release 0.3.
    Failover,
}

/// A configuration change: the payload of an entry of kind [`crate::EntryKind::Configuration`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConfigurationChange {
    /// How the group moves to the new configuration.
    pub transition: Transition,
    steps: [Change; MEMBER_COUNT_MAX],
    count: u8,
}

impl ConfigurationChange {
    /// Leaves a joint configuration.
    pub const LEAVE: Self = Self {
        transition: Transition::Auto,
        steps: [Change::Update(NodeId::NONE); MEMBER_COUNT_MAX],
        count: 0,
    };
    /// The maximum encoded size of a change.
    pub const BYTES_MAX: usize = 2 + MEMBER_COUNT_MAX * 9;

    /// Returns `None` if there are more than [`MEMBER_COUNT_MAX`] steps.
    pub fn new(transition: Transition, steps: &[Change]) -> Option<Self> {
        let mut change = Self { transition, ..Self::LEAVE };
        change.steps.get_mut(..steps.len())?.copy_from_slice(steps);
        change.count = steps.len() as u8;
        Some(change)
    }

    /// The steps in order.
    pub fn steps(&self) -> &[Change] {
        &self.steps[..self.count as usize]
    }

    /// The surviving voters, if this change is a failover.
    pub fn survivors(&self) -> Option<MemberSet> {
        if self.transition != Transition::Failover {
            return None;
        }
        let mut survivors = MemberSet::EMPTY;
        let add = |step: &Change| matches!(*step, Change::Voter(id) if id.is_some() && survivors.insert(id));
        self.steps().iter().all(add).then_some(survivors)
    }

    /// Whether it only leaves a joint configuration.
    pub fn leaves_joint(&self) -> bool {
        self.count == 0 && self.transition == Transition::Auto
    }

    /// Returns `Some(auto_leave)` if this change enters a joint configuration.
    pub fn enters_joint(&self) -> Option<bool> {
        match self.transition {
            Transition::Auto if self.count <= 1 => None,
            Transition::Auto | Transition::JointImplicit => Some(true),
            Transition::JointExplicit => Some(false),
            Transition::Forced | Transition::Failover => None,
        }
    }

    /// Appends the encoding to `bytes`: the transition, the step count, and each step's kind and little-endian ID.
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.push(self.transition as u8);
        bytes.push(self.count);
        for step in self.steps() {
            let (kind, id) = match *step {
                Change::Voter(id) => (0, id),
                Change::Learner(id) => (1, id),
                Change::Remove(id) => (2, id),
                Change::Update(id) => (3, id),
            };
            bytes.push(kind);
            bytes.extend_from_slice(&id.get().to_le_bytes());
        }
    }

    /// Decodes the output of [`Self::encode`]. Returns `None` if `bytes` is malformed.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (&[transition, count], steps) = bytes.split_first_chunk()?;
        let transition = match transition {
            0 => Transition::Auto,
            1 => Transition::JointImplicit,
            2 => Transition::JointExplicit,
            3 => Transition::Forced,
            4 => Transition::Failover,
            _ => return None,
        };
        if steps.len() != usize::from(count) * 9 || usize::from(count) > MEMBER_COUNT_MAX {
            return None;
        }
        let mut change = Self { transition, count, ..Self::LEAVE };
        for (slot, step) in change.steps.iter_mut().zip(steps.as_chunks::<9>().0) {
            let id = NodeId::new(u64::from_le_bytes(step[1..].try_into().ok()?));
            *slot = match step[0] {
                0 => Change::Voter(id),
                1 => Change::Learner(id),
                2 => Change::Remove(id),
                3 => Change::Update(id),
                _ => return None,
            };
        }
        Some(change)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_round_trip() {
        let id = NodeId::new;
        let steps =
            [Change::Voter(id(1)), Change::Learner(id(2)), Change::Remove(id(3)), Change::Update(id(4))];
        let joint = [Transition::JointImplicit, Transition::JointExplicit];
        for transition in
            joint.into_iter().chain([Transition::Auto, Transition::Forced, Transition::Failover])
        {
            for count in 0..=steps.len() {
                let change = ConfigurationChange::new(transition, &steps[..count]).unwrap();
                let mut bytes = Vec::new();
                change.encode(&mut bytes);
                assert_eq!(ConfigurationChange::decode(&bytes), Some(change));
                assert_eq!(ConfigurationChange::decode(&bytes[..bytes.len() - 1]), None);
            }
        }
    }
}
