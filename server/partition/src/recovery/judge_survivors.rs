//! Decides how a partition recovers from the permanent loss of brokers, based on the state of the surviving replicas.
//!
//! The replica with the most up-to-date log becomes the only voter, and all others rejoin as learners, so the survivors
//! need not agree. Every broker that may have a more recent log must be surveyed first.

use serde::{Deserialize, Serialize};
use tidemill_core::ids::{BrokerId, PartitionId};

use crate::{ReplicaState, ReplicaSurvey};

/// The replicas of one broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BrokerSurvey {
    /// The broker's number, starting at 0.
    pub broker: BrokerId,
    /// The ID of the broker's cluster.
    pub cluster_id: u64,
    /// One replica for each partition that it holds.
    #[serde(rename = "remains")]
    pub replicas: Vec<ReplicaSurvey>,
}

impl BrokerSurvey {
    fn of(&self, partition: PartitionId) -> Option<&ReplicaSurvey> {
        self.replicas.iter().find(|survey| survey.partition == partition.get())
    }
}

/// The action that a partition needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A majority of the voters remains, so the partition recovers by itself.
    HasQuorum,
    /// The replica on this broker should be forced to continue as the only voter.
    Force(BrokerId),
    /// The replica on this broker has already been forced, and only needs to be started.
    Ordered(BrokerId),
    /// These brokers may have a more recent log, and must be surveyed first.
    Ask(Vec<BrokerId>),
    /// No usable replica remains.
    Lost,
}

/// The usable replica with the highest rank is chosen. Ties are broken by broker number, so that every caller chooses
/// the same one.
fn rank(broker: BrokerId, survey: &ReplicaSurvey) -> Option<impl Ord + use<>> {
    let is_usable = survey.last_index > 0 && survey.damage.is_empty();
    let has_order = survey.state == ReplicaState::Forced && !survey.is_seed;
    let end = (survey.last_term, survey.last_index);
    let is_member = survey.state == ReplicaState::Member;
    (is_usable && survey.state != ReplicaState::Superseded).then_some((
        has_order,
        end,
        is_member,
        std::cmp::Reverse(broker),
    ))
}

/// Decides on the recovery of one partition. `members` are the brokers that its placement specifies, `lost` are those
/// that are permanently lost, and `surveys` has the replicas of the brokers that have responded.
pub fn judge(
    partition: PartitionId,
    members: &[BrokerId],
    lost: &[BrokerId],
    surveys: &[BrokerSurvey],
) -> Verdict {
    let found = surveys.iter().filter_map(|of| Some((of.broker, of.of(partition)?)));
    let found: Vec<(BrokerId, &ReplicaSurvey)> = found.collect();
    let is_lost = |broker: &BrokerId| lost.contains(broker);
    let has_majority =
        |voters: &[BrokerId]| 2 * voters.iter().filter(|it| is_lost(it)).count() < voters.len();
    let best = found.iter().filter_map(|(broker, survey)| Some((rank(*broker, survey)?, *broker, *survey)));
    let best = best.max_by(|one, other| one.0.cmp(&other.0)).map(|(_, broker, survey)| (broker, survey));
    let has_quorum = match best {
        // A restored replica waits for all other members.
        Some((_, survey)) if survey.is_seed => !members.iter().any(is_lost),
        Some((broker, survey)) if survey.state == ReplicaState::Forced => return Verdict::Ordered(broker),
        // The only voter refuses to start with a part of its log, or with none of it.
        _ if found.iter().any(|(broker, survey)| survey.is_short && members == [*broker]) => false,
        Some((_, survey)) => survey.quorums.iter().all(|voters| has_majority(voters)),
        None => has_majority(members),
    };
    if has_quorum {
        return Verdict::HasQuorum;
    }
    let holders = found.iter().flat_map(|(_, survey)| &survey.members).chain(members).copied();
    let is_surveyed = |broker: &BrokerId| surveys.iter().any(|of| of.broker == *broker);
    let mut missing: Vec<BrokerId> =
        holders.filter(|broker| !is_lost(broker) && !is_surveyed(broker)).collect();
    missing.sort_unstable();
    missing.dedup();
    match best {
        _ if !missing.is_empty() => Verdict::Ask(missing),
        Some((broker, _)) => Verdict::Force(broker),
        None => Verdict::Lost,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ReplicaState::{Amnesiac, Forced, Member, Superseded};

    /// A replica of partition 1, whose voters are brokers 0 to 4. `end` is the term and index of its last entry.
    fn copy(broker: u32, state: ReplicaState, end: (u64, u64)) -> BrokerSurvey {
        let voters: Vec<BrokerId> = BrokerId::below(5).collect();
        let (partition, (last_term, last_index)) = (1, end);
        let survey = ReplicaSurvey {
            partition,
            state,
            last_term,
            last_index,
            quorums: vec![voters.clone()],
            members: voters,
            ..ReplicaSurvey::default()
        };
        BrokerSurvey { broker: BrokerId(broker), cluster_id: 1, replicas: vec![survey] }
    }

    fn check(lost: &[u32], surveys: &[BrokerSurvey], expected: Verdict) {
        assert_eq!(
            judge(PartitionId::FIRST, &[0, 1, 2, 3, 4].map(BrokerId), &BrokerId::list(lost), surveys),
            expected
        );
    }

    #[test]
    fn the_most_recent_log_is_forced_once_all_brokers_are_surveyed() {
        let (three, four) = (copy(3, Member, (2, 70)), copy(4, Member, (3, 60)));
        check(&[0, 1], std::slice::from_ref(&three), Verdict::HasQuorum);
        check(&[0, 1, 2], std::slice::from_ref(&three), Verdict::Ask(BrokerId::list(&[4])));
        check(&[0, 1, 2], &[three.clone(), four.clone()], Verdict::Force(BrokerId(4)));
        check(&[0, 1, 2], &[three.clone(), copy(4, Member, (2, 70))], Verdict::Force(BrokerId(3)));
        check(&[0, 1, 2], &[copy(3, Forced, (2, 10)), four], Verdict::Ordered(BrokerId(3)));
        check(&[0, 1, 2, 4], &[copy(3, Amnesiac, (2, 10))], Verdict::Force(BrokerId(3)));
    }

    #[test]
    fn superseded_empty_or_corrupt_replicas_are_not_forced() {
        let all_lost = [0, 1, 2, 4];
        check(&all_lost, &[copy(3, Superseded, (9, 99))], Verdict::Lost);
        check(&all_lost, &[copy(3, Member, (0, 0))], Verdict::Lost);
        let mut damaged = copy(3, Member, (1, 9));
        damaged.replicas[0].damage.push("entries 3..=4".to_owned());
        check(&all_lost, &[damaged], Verdict::Lost);
        check(&[0, 1, 2, 3, 4], &[], Verdict::Lost);
    }

    #[test]
    fn a_restored_replica_can_be_forced_but_does_not_outrank_a_later_log() {
        let mut seed = copy(3, Forced, (2, 10));
        seed.replicas[0].is_seed = true;
        check(&[], std::slice::from_ref(&seed), Verdict::HasQuorum);
        check(&[0, 1, 2, 4], std::slice::from_ref(&seed), Verdict::Force(BrokerId(3)));
        check(&[0, 1, 2], &[seed, copy(4, Member, (3, 60))], Verdict::Force(BrokerId(4)));
    }

    /// A joint configuration needs a majority of both the old and the new voters.
    #[test]
    fn a_joint_configuration_needs_both_majorities() {
        let mut joint = copy(3, Member, (1, 9));
        joint.replicas[0].quorums = vec![BrokerId::list(&[2, 3, 4]), BrokerId::list(&[0, 1, 3])];
        check(&[4], std::slice::from_ref(&joint), Verdict::HasQuorum);
        joint.replicas[0].members = BrokerId::list(&[0, 1, 3]);
        assert_eq!(
            judge(PartitionId::FIRST, &[BrokerId(3)], &[0, 1].map(BrokerId), &[joint]),
            Verdict::Force(BrokerId(3))
        );
    }
}
