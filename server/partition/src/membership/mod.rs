//! The membership of a partition's Raft group: joining and reconfiguration.

mod configuration;
mod join;
mod reconfigure;
pub(crate) mod replica_state;
mod seed;

use std::collections::VecDeque;

use tidemill_core::ids::{Index, PartitionId};
use tidemill_core::invariant::{Violation, ensure};
use tidemill_raft::{Configuration, ConfigurationChange, MemberSet, NodeId, Raft};

pub(crate) use configuration::{changed, put_configuration, take_configuration};
pub(crate) use join::JoinState;
pub(crate) use reconfigure::MemberStep;
pub use replica_state::ReplicaState;

/// One replica's view of its group.
pub(crate) struct Membership {
    partition: PartitionId,
    /// This replica's own status.
    pub(crate) join: JoinState,
    /// The desired voters, according to the catalog.
    target: MemberSet,
    /// The configuration as of the last entry that is applied and committed.
    configuration: Configuration,
    /// The index of that configuration's entry, or a later index at which the replica started or installed a snapshot.
    configured_at: u64,
    /// Changes in the log that are not applied or not committed, with their indices.
    changes: VecDeque<(u64, ConfigurationChange)>,
    /// Ticks for which the group has had its desired configuration, and a majority has stored it.
    settled_ticks: u32,
}

impl Membership {
    pub(crate) fn new(
        partition: PartitionId,
        join: JoinState,
        target: MemberSet,
        (configuration, configured_at): (Configuration, u64),
        changes: VecDeque<(u64, ConfigurationChange)>,
    ) -> Self {
        Self { partition, join, target, configuration, configured_at, changes, settled_ticks: 0 }
    }

    /// Whether incoming Raft messages must be dropped.
    pub(crate) fn ignores_consensus(&self) -> bool {
        self.join.is_checking_seed() || self.is_superseded()
    }

    /// Whether a forced recovery is in progress.
    pub(crate) fn is_forced(&self) -> bool {
        self.join.state() == ReplicaState::Forced
    }

    /// Whether a forced recovery or a restore keeps this replica from processing commands.
    pub(crate) fn is_recovering(&self) -> bool {
        self.is_forced() || self.join.is_seed()
    }

    /// Whether a majority of the intended members are voters.
    pub(crate) fn has_voting_majority(&self, raft: &Raft) -> bool {
        let configuration = raft.configuration();
        let voters = self.target.iter().filter(|member| configuration.voters.contains(*member));
        !configuration.is_joint() && 2 * voters.count() > self.target.len()
    }

    /// Whether the group has continued without this replica, which no longer sends Raft messages.
    pub(crate) fn is_superseded(&self) -> bool {
        self.join.state() == ReplicaState::Superseded
    }

    pub(crate) fn target(&self) -> &MemberSet {
        &self.target
    }

    pub(crate) fn configured_at(&self) -> u64 {
        self.configured_at
    }

    /// Sets the desired voters.
    pub(crate) fn set_target(&mut self, members: &[NodeId]) {
        let mut target = MemberSet::default();
        for member in members {
            assert!(target.insert(*member), "the catalog has too many or duplicate members");
        }
        if target != self.target {
            (self.target, self.settled_ticks) = (target, 0);
        }
    }

    /// The applied configuration, and the one after each later change in the log.
    pub(crate) fn configurations(&self) -> impl Iterator<Item = Configuration> {
        let later = self.changes.iter().scan(self.configuration, |configuration, (_, change)| {
            *configuration = changed(*configuration, change);
            Some(*configuration)
        });
        std::iter::once(self.configuration).chain(later)
    }

    /// Reports the unapplied failover entry to Raft, which does not see the contents of entries.
    pub(crate) fn note_failover_entry(&self, raft: &mut Raft) {
        let mut changes = self.changes.iter().rev();
        raft.set_failover_entry(
            changes.find_map(|(index, change)| Some((Index::new(*index), change.survivors()?))),
        );
    }

    /// Records the configuration change in the newest entry.
    pub(crate) fn push_change(&mut self, index: u64, change: ConfigurationChange) {
        assert!(self.changes.back().is_none_or(|(last, _)| *last < index), "changes are added in log order");
        self.changes.push_back((index, change));
    }

    /// Records the configuration change in a repaired entry.
    pub(crate) fn restore_change(&mut self, index: u64, change: ConfigurationChange) {
        let at = self.changes.partition_point(|(known, _)| *known < index);
        self.changes.insert(at, (index, change));
    }

    /// Drops the changes in the truncated entries after `last`.
    pub(crate) fn truncate_after(&mut self, last: u64) {
        self.changes.retain(|(index, _)| *index <= last);
    }

    /// Applies the changes up to `settled`, which is applied and committed. Returns whether there were any.
    pub(crate) fn apply_up_to(&mut self, settled: u64, raft: &mut Raft) -> bool {
        let count = self.changes.len();
        while let Some((index, change)) = self.changes.pop_front_if(|(index, _)| *index <= settled) {
            match raft.apply_change(&change) {
                Ok(configuration) => {
                    (self.configuration, self.configured_at, self.settled_ticks) = (configuration, index, 0);
                    if change.survivors().is_some_and(|survivors| survivors.contains(raft.id())) {
                        raft.complete_failover(
                            raft.log().term(Index::new(index)).expect("the entry is in the log"),
                        );
                    }
                }
                Err(error) => {
                    let partition = self.partition;
                    tracing::warn!(
                        partition = partition.get(),
                        "ignoring the configuration change in entry {index}: {error}"
                    );
                }
            }
            self.note_failover_entry(raft);
            raft.applied(Index::new(index));
        }
        raft.applied(Index::new(settled));
        self.changes.len() < count
    }

    /// Switches to the configuration of a snapshot that was installed at `index`.
    pub(crate) fn adopt(&mut self, configuration: Configuration, index: u64, keeps_log: bool) {
        if keeps_log {
            self.changes.retain(|(changed_at, _)| *changed_at > index);
        } else {
            self.changes.clear();
        }
        (self.configuration, self.configured_at) = (configuration, index);
    }

    /// Checks that Raft has the same configuration, and that the pending changes are ordered and in `(settled, last]`.
    pub(crate) fn validate(&self, raft: &Raft, settled: u64, last: u64) -> Result<(), Violation> {
        ensure!(self.configuration == *raft.configuration(), self.configuration, raft.configuration());
        ensure!(self.configured_at <= settled, self.configured_at, settled);
        let mut previous = settled;
        for &(index, _) in &self.changes {
            ensure!(previous < index && index <= last, previous, index, last);
            previous = index;
        }
        Ok(())
    }

    /// Appends the configuration as of entry `applied`, which may be ahead of the commit index.
    pub(crate) fn encode_as_of(&self, applied: u64, out: &mut Vec<u8>) {
        let ahead = self.changes.iter().filter(|(index, _)| *index <= applied);
        let configuration = ahead.fold(self.configuration, |before, (_, change)| changed(before, change));
        put_configuration(&configuration, out);
    }
}
