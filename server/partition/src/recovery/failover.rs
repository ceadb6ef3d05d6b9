//! Failover of a running partition: what its replicas report, whether it is safe, and how its leader carries it out.
//! `raft/src/failover.rs` describes the protocol.
//!
//! [`judge_failover`] only explains and plans. Safety does not depend on its reports being current, because the replica
//! checks each order against its own log, and then needs the vote of every survivor.

use serde::{Deserialize, Serialize};
use tidemill_core::ids::BrokerId;
use tidemill_raft::{Change, ConfigurationChange, MemberSet, NodeId, Transition, generation_of};

use super::survey::brokers;
use crate::Partition;

/// The state of a running replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaReport {
    /// Its generation.
    pub generation: u64,
    /// Whether its vote counts. It does not after the loss of its disk.
    pub is_member: bool,
    /// Whether its log has corrupt entries.
    pub is_corrupt: bool,
    /// Term and index of its last entry.
    pub end: (u64, u64),
    /// Term and index of the last entry that it may have acknowledged and lost.
    pub suspect_tail: Option<(u64, u64)>,
    /// Its commit index.
    pub committed: u64,
    /// The sets of voters that may be in effect. There are several during a change.
    pub voter_sets: Vec<Vec<BrokerId>>,
    /// The leader that it has heard from recently.
    pub leader: Option<BrokerId>,
    /// Whether it accepts commands.
    pub is_serving: bool,
}

/// An operator's order to continue with the survivors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailoverOrder {
    /// The generation that is to end. A delayed order has no effect in a later one.
    pub generation: u64,
    /// The brokers that continue.
    pub survivors: Vec<BrokerId>,
}

/// What a partition needs after the loss of brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FailoverVerdict {
    /// Nothing, because these brokers are a majority.
    HasQuorum(Vec<BrokerId>),
    /// A failover, which loses nothing.
    FailOver(FailoverOrder),
    /// A failover could lose acknowledged commands, for this reason.
    Unsafe(String),
}

/// Compares the number of `survivors` with that of the other voters, in the set where they are weakest.
fn strength(survivors: &[BrokerId], voter_sets: &[Vec<BrokerId>]) -> std::cmp::Ordering {
    let compare = |voters: &Vec<BrokerId>| {
        (2 * voters.iter().filter(|voter| survivors.contains(voter)).count()).cmp(&voters.len())
    };
    voter_sets.iter().map(compare).min().unwrap_or(std::cmp::Ordering::Less)
}

/// Judges a partition whose replicas should be on `members`, from the reports of brokers that are not `lost`.
pub fn judge_failover(
    members: &[BrokerId],
    lost: &[BrokerId],
    reports: &[(BrokerId, &ReplicaReport)],
) -> FailoverVerdict {
    let usable = reports.iter().map(|(_, report)| *report).filter(|it| it.is_member && !it.is_corrupt);
    let unknown = ReplicaReport { voter_sets: vec![members.to_vec()], ..ReplicaReport::default() };
    let best = usable.max_by_key(|report| (report.end, report.committed)).unwrap_or(&unknown);
    let mut voters = best.voter_sets.concat();
    voters.sort_unstable();
    voters.dedup();
    let (mut survivors, mut obstacle, mut empty) = (Vec::new(), None, None);
    for broker in voters.into_iter().filter(|voter| !lost.contains(voter)) {
        match reports.iter().find(|(other, _)| *other == broker).map(|(_, report)| report) {
            None => obstacle = Some(format!("its replica on broker {broker} is not responding")),
            Some(report) if !report.is_member => {
                empty =
                    Some(format!("its replica on broker {broker} has lost its disk or has not joined yet"));
            }
            Some(report) if report.end.max(report.suspect_tail.unwrap_or_default()) > best.end => {
                obstacle =
                    Some(format!("its log on broker {broker} is corrupt or ends in an incomplete write"));
            }
            Some(_) => survivors.push(broker),
        }
    }
    let strength = strength(&survivors, &best.voter_sets);
    if strength.is_gt() {
        FailoverVerdict::HasQuorum(survivors)
    } else if strength.is_eq() && obstacle.is_none() {
        FailoverVerdict::FailOver(FailoverOrder { generation: best.generation, survivors })
    } else {
        let outnumbered = || "a majority of its voters is in the lost zone".to_owned();
        FailoverVerdict::Unsafe(obstacle.or(empty).unwrap_or_else(outnumbered))
    }
}

impl Partition {
    /// The state of this replica, for [`judge_failover`].
    pub fn report(&self) -> ReplicaReport {
        let raft = &self.consensus.raft;
        ReplicaReport {
            generation: generation_of(self.consensus.term()),
            is_member: self.is_member(),
            is_corrupt: self.corrupt_range_count() > 0,
            end: (raft.log().last_term().get(), raft.log().last().get()),
            suspect_tail: raft.suspect_tail().map(|tail| (tail.last_term.get(), tail.last_index.get())),
            committed: self.log.committed(),
            voter_sets: self.voter_sets(),
            leader: raft.leadership().leader.broker().filter(|_| raft.has_recent_leader()),
            is_serving: self.unavailable().is_none(),
        }
    }

    fn voter_sets(&self) -> Vec<Vec<BrokerId>> {
        let sets = self.membership.configurations().flat_map(|it| [it.voters, it.outgoing]);
        sets.filter(|set| !set.is_empty()).map(|set| brokers(&set)).collect()
    }

    /// Starts a failover, unless it is unsafe or unnecessary. Repeat the order until the partition accepts commands.
    pub fn fail_over(&mut self, order: &FailoverOrder) {
        let ids: Vec<u64> = order.survivors.iter().map(|broker| NodeId::of(*broker).get()).collect();
        if let Some(survivors) = MemberSet::of(&ids)
            && order.generation == generation_of(self.consensus.term())
            && self.is_member()
            && strength(&order.survivors, &self.voter_sets()).is_eq()
        {
            self.consensus.raft.order_failover(survivors);
        }
    }

    /// The step of a leader that the survivors have elected, once its configuration is not joint.
    pub(crate) fn propose_failover(&mut self, survivors: MemberSet) {
        if strength(&brokers(&survivors), &self.voter_sets()).is_gt() {
            // A change that was in progress has given them a majority.
            return self.consensus.raft.cancel_failover();
        }
        let votes = |id: &NodeId| self.configuration().voters.contains(*id);
        let steps: Vec<Change> = survivors.iter().filter(votes).map(Change::Voter).collect();
        let change = ConfigurationChange::new(Transition::Failover, &steps).expect("one step per member");
        if self.append_change(&change).is_ok() {
            tracing::warn!(partition = self.id.get(), brokers = ?brokers(&survivors), "failing over to these brokers");
        }
    }
}
