//! Delays a requested stop while it would cost a partition its quorum.

use std::collections::BTreeMap;
use std::sync::mpsc::channel;
use std::time::Duration;

use tidemill_cluster::topology::{Health, Topology, TopologySource};
use tidemill_cluster::{ClusterView, joined};
use tidemill_core::ids::PartitionId;
use tidemill_core::time::Clock;

use super::supervisor::Supervisor;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Whether a voter must keep running. `others` has the health of each other replica; `None` if its broker is unreachable.
/// Waiting does not help if there is no quorum even with this replica, or if none can exist without it.
fn is_needed(others: &[Option<Health>]) -> bool {
    let (replica_count, reachable_count) = (others.len() + 1, others.iter().flatten().count() + 1);
    let (quorum, healthy_count) =
        (replica_count / 2 + 1, others.iter().filter(|it| **it == Some(Health::Healthy)).count());
    reachable_count >= quorum && healthy_count < quorum.min(others.len())
}

fn dependent_partitions(view: &ClusterView, topology: &dyn TopologySource) -> Vec<PartitionId> {
    let voting = Vec::from_iter(view.map().partitions().filter(|it| view.is_voting(*it)));
    let (done, confirmed) = channel();
    topology.confirm(voting.clone(), Box::new(move |it| drop(done.send(it))));
    let Ok(Topology { brokers, .. }) = confirmed.recv() else { return voting };
    let own = view.broker_id();
    let replicas = brokers.iter().flat_map(|it| {
        it.partitions.iter().map(|replica| ((it.node_id, replica.partition_id), replica.health))
    });
    let health = BTreeMap::from_iter(replicas);
    let depends = |partition: &PartitionId| {
        let others = view.map().members(*partition).into_iter().filter(|it| *it != own).map(|broker| {
            // A broker that is starting has not published its replicas yet.
            let starting = brokers.iter().any(|it| it.node_id == broker).then_some(Health::Unhealthy);
            health.get(&(broker, partition.get())).copied().or(starting)
        });
        is_needed(&Vec::from_iter(others))
    };
    voting.into_iter().filter(depends).collect()
}

/// Returns when the broker may stop, or after `patience_seconds`.
pub(super) fn wait(
    view: &ClusterView,
    topology: &dyn TopologySource,
    patience_seconds: u32,
    supervisor: &Supervisor,
) {
    if patience_seconds == 0 {
        return;
    }
    let (clock, mut is_logged) = (Clock::system(), false);
    let deadline_ns = clock.monotonic_ns() + u64::from(patience_seconds) * 1_000_000_000;
    while let partitions @ [_, ..] = &dependent_partitions(view, topology)[..] {
        let partitions = joined(partitions);
        // No replica can return to a broker whose name is gone, as when a Helm release is uninstalled.
        let deleted = view.is_name_deleted().then_some("this broker's host name was deleted");
        let passed = (clock.monotonic_ns() >= deadline_ns).then_some("--stop-patience-seconds has passed");
        if let Some(cause) = deleted.or(passed) {
            return tracing::warn!(partitions, "{cause}; these partitions lose their quorum");
        }
        if !std::mem::replace(&mut is_logged, true) {
            tracing::warn!(
                partitions,
                "delaying the shutdown until these partitions have a quorum without this broker"
            );
            supervisor.status("waiting for other replicas before shutting down");
        }
        supervisor.keep_alive();
        std::thread::sleep(POLL_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_is_needed_only_if_waiting_can_save_the_quorum() {
        let (up, behind, down) = (Some(Health::Healthy), Some(Health::Unhealthy), None);
        for others in [&[behind][..], &[up, behind], &[up, down], &[behind, down], &[up, up, behind, down]] {
            assert!(is_needed(others), "{others:?}");
        }
        for others in
            [&[][..], &[up], &[down], &[up, up], &[down, down], &[up, up, up, down], &[up, down, down, down]]
        {
            assert!(!is_needed(others), "{others:?}");
        }
    }
}
