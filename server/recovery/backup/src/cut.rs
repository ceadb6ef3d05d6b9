//! One consistent cut over all partitions of all brokers.

use std::collections::BTreeMap;
use std::time::Duration;

use tidemill_cluster::cut::{CutStep, LeaderStatus};
use tidemill_cluster::{ClusterView, ReplicaPlacement, Topic};
use tidemill_core::ids::{BrokerId, PartitionId};

use crate::{BackupError, Cut};

/// The maximum number of attempts. An election, a partition move or a topic change invalidates an attempt.
const ATTEMPT_COUNT_MAX: u32 = 20;
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// How long to wait for the marks to be committed.
const COMMIT_NS_MAX: u64 = 5_000_000_000;
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// How often the mark is retried on a partition that cannot append another entry.
const MARK_COUNT_MAX: u32 = 100;

/// Each partition with the broker that led it at the cut.
pub type Cuts = Vec<(BrokerId, Cut)>;

/// A cut, and the catalog at that cut.
pub struct ClusterCut {
    /// The cut of each partition.
    pub cuts: Cuts,
    /// All ranges, including deleted ones. The stage of a growing range may be behind the log, but not ahead of it.
    pub topics: Vec<Topic>,
    /// The brokers and the placement of replicas.
    pub placement: ReplicaPlacement,
}

/// The leader of each partition and its status, in one phase of a cut.
type Phase = BTreeMap<PartitionId, (BrokerId, LeaderStatus)>;

/// The brokers of a cluster, as seen by the one that coordinates a cut. The simulator implements this as well.
pub trait Brokers {
    /// The coordinator's view of the cluster.
    fn view(&self) -> &ClusterView;
    /// Runs a step on all reachable brokers. Returns each partition leader's status, with its broker.
    fn step(&mut self, step: CutStep) -> Vec<(BrokerId, LeaderStatus)>;
    /// The coordinator's monotonic clock.
    fn now_ns(&self) -> u64;
    /// Blocks for `time`, or advances the simulated clock.
    fn sleep(&mut self, time: Duration);
}

/// Takes a consistent cut of all partitions, with retries.
///
/// # Errors
/// The reason why the last attempt failed.
pub fn cut(brokers: &mut dyn Brokers) -> Result<ClusterCut, BackupError> {
    let mut why = String::new();
    for number in 0..ATTEMPT_COUNT_MAX {
        if number > 0 {
            brokers.sleep(RETRY_DELAY);
        }
        match try_cut(brokers) {
            Ok(cuts) => return Ok(cuts),
            Err(reason) => why = reason,
        }
    }
    Err(BackupError::local(why))
}

fn take_step(brokers: &mut dyn Brokers, step: CutStep) -> Phase {
    let mut phase = Phase::new();
    for (broker, status) in brokers.step(step) {
        let Some(partition) = PartitionId::new(status.partition) else { continue };
        if phase.get(&partition).is_none_or(|(_, known)| known.term < status.term) {
            phase.insert(partition, (broker, status));
        }
    }
    phase
}

fn try_cut(brokers: &mut dyn Brokers) -> Result<ClusterCut, String> {
    let view = brokers.view();
    let (topics, placement) = (view.catalog().topics(), view.catalog().placement());
    let (deleted, live): (Vec<&Topic>, Vec<&Topic>) = topics.iter().partition(|range| range.is_deleted());
    let initial = 1..=view.map().distribution().partition_count();
    let partitions: Vec<PartitionId> =
        initial.chain(live.into_iter().flat_map(Topic::range)).filter_map(PartitionId::new).collect();
    let catalog = ((topics.len() + deleted.len()) as u64, placement.change());
    let number = brokers.now_ns();
    let held = take_step(brokers, CutStep::Hold(number));
    let leaderless = partitions.iter().find(|partition| !held.contains_key(*partition));
    let marked = if leaderless.is_none() { mark(brokers, number) } else { Phase::new() };
    let mut released = take_step(brokers, CutStep::Release(number));
    if let Some(partition) = leaderless {
        return Err(format!("partition {partition} has no reachable leader"));
    }
    let known = marked.values().find_map(|(_, status)| status.catalog);
    if known != Some(catalog) || brokers.view().map().placement_change() != catalog.1 {
        return Err("a topic or membership change is in progress".to_owned());
    }
    let until_ns = brokers.now_ns() + COMMIT_NS_MAX;
    for partition in &partitions {
        while !is_committed(*partition, &held, &marked, &released)? {
            if brokers.now_ns() >= until_ns {
                return Err(format!("timed out waiting for partition {partition} to commit"));
            }
            brokers.sleep(POLL_INTERVAL);
            // The partitions are already released, so this only polls their commit indexes.
            released = take_step(brokers, CutStep::Release(number));
        }
    }
    let cut = |partition: PartitionId| {
        let (broker, LeaderStatus { term, index, chain, .. }) = marked[&partition];
        (broker, Cut { partition, index, term, chain })
    };
    Ok(ClusterCut { cuts: partitions.into_iter().map(cut).collect(), topics, placement })
}

/// Makes each leader append its mark. If one cannot append now, the step is retried while all partitions stay on hold.
fn mark(brokers: &mut dyn Brokers, number: u64) -> Phase {
    let mut marked = take_step(brokers, CutStep::Mark(number));
    for _ in 0..MARK_COUNT_MAX {
        if marked.values().all(|(_, status)| status.index > 0) {
            break;
        }
        brokers.sleep(POLL_INTERVAL);
        for (partition, again) in take_step(brokers, CutStep::Mark(number)) {
            let before = marked.entry(partition).or_insert(again);
            if before.1.index == 0 {
                *before = again;
            }
        }
    }
    marked
}

/// Whether a partition's mark was committed in the same term in which its hold started. Fails if it never will be.
fn is_committed(
    partition: PartitionId,
    held: &Phase,
    marked: &Phase,
    released: &Phase,
) -> Result<bool, String> {
    let term = |phase: &Phase| phase.get(&partition).map(|(_, status)| status.term);
    if term(held).is_none() || term(held) != term(marked) || term(held) != term(released) {
        return Err(format!("the leader of partition {partition} changed"));
    }
    match marked[&partition].1.index {
        0 => Err(format!("partition {partition} is too busy to append another entry")),
        index => Ok(released[&partition].1.committed >= index),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn phase(term: u64, index: u64, committed: u64) -> Phase {
        let status = LeaderStatus { partition: 1, term, index, chain: 0, committed, catalog: None };
        Phase::from([(PartitionId::FIRST, (BrokerId::FIRST, status))])
    }

    #[test]
    fn a_mark_counts_when_one_leader_held_wrote_and_committed_it() {
        assert_eq!(
            is_committed(PartitionId::FIRST, &phase(3, 0, 5), &phase(3, 8, 6), &phase(3, 0, 8)),
            Ok(true)
        );
        assert_eq!(
            is_committed(PartitionId::FIRST, &phase(3, 0, 5), &phase(3, 8, 6), &phase(3, 0, 7)),
            Ok(false)
        );
        for (held, marked, released) in [(2, 3, 3), (3, 4, 4), (3, 3, 4)] {
            let outcome = is_committed(
                PartitionId::FIRST,
                &phase(held, 0, 5),
                &phase(marked, 8, 9),
                &phase(released, 0, 9),
            );
            assert!(outcome.is_err(), "{held} {marked} {released}");
        }
        assert!(
            is_committed(PartitionId::FIRST, &phase(3, 0, 5), &phase(3, 0, 6), &phase(3, 0, 9)).is_err(),
            "no mark"
        );
        assert!(
            is_committed(PartitionId::FIRST, &phase(3, 0, 5), &phase(3, 8, 6), &Phase::new()).is_err(),
            "no leader"
        );
    }
}
