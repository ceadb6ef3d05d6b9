//! `/health`: serving state, leadership, replica lag, disk access mode and durability.

use std::sync::Arc;

use tidemill_api::health::{Health, HealthProblem, LoadingPartition};
use tidemill_cluster::topology::TopologySource;
use tidemill_cluster::{Access, COPY_NOTICE, ClusterView, Problem, ViewTopology};
use tidemill_core::ids::PartitionId;
use tidemill_core::metrics::Registry;
use tidemill_recovery::coordinator::Coordinator;
use tidemill_rest::{HealthStatus, TextSource};
use tidemill_shard::disk_space::{DiskGauges, journal_lacks_space};
use tidemill_shard::memory::MemoryGauges;

use crate::Certificates;

/// The parts of the health document that do not change while the broker runs.
pub struct BrokerFacts {
    /// A document with only these fields.
    pub fields: Health,
    /// Whether the broker has started with an empty data directory, and so knows no topics.
    pub needs_catalog: bool,
    /// Whether the broker was started without `--replication-factor`.
    pub has_default_replication: bool,
}

/// Warns if several brokers keep only one copy of the data, although the operator has not asked for that.
fn replication_warning(view: &ClusterView, has_default_replication: bool) -> Option<&'static str> {
    let (placement, initial) = (view.catalog().placement(), view.map().distribution().replication_factor());
    let is_single =
        placement.brokers().len() > 1 && placement.layout().factor(PartitionId::FIRST, initial) == 1;
    (has_default_replication && is_single).then_some(
        "the replication factor is 1, so each partition has only one replica, which is lost with its broker's disk; run \
         `tidemill cluster change --replication-factor N`, or confirm it with --replication-factor 1",
    )
}

/// The partitions without a leader, and the number of all partitions. This includes topics that the catalog has
/// created and this broker has not opened yet.
fn leaderless(view: &ClusterView) -> (Vec<PartitionId>, usize) {
    let led = view.live_leaders();
    let ranges = view.created_topics();
    let all = || ranges.iter().flat_map(|range| range.ids());
    (all().filter(|partition| !led.contains_key(partition)).collect(), all().count())
}

/// The local replicas of all topics whose journals cannot create their next segment.
fn without_disk_space(view: &ClusterView, registry: &Registry) -> Vec<PartitionId> {
    let held = view.map().partitions().filter(|partition| view.map().is_held(*partition));
    held.filter(|partition| journal_lacks_space(registry, *partition).get() != 0).collect()
}

/// A one-word status and the resulting health. A restart fixes neither missing leaders nor a full disk, and could cost other
/// partitions their quorum, so these affect only readiness.
fn assess(
    serves: bool,
    is_limited: bool,
    leaderless: usize,
    partitions: usize,
) -> (&'static str, HealthStatus) {
    let status = match (serves, is_limited || leaderless > 0) {
        (false, _) => "DOWN",
        (true, true) => "DEGRADED",
        (true, false) => "UP",
    };
    (status, HealthStatus { is_live: serves, is_ready: serves && leaderless < partitions })
}

/// The source of `/metrics`.
pub fn metrics(view: Arc<ClusterView>, registry: Registry) -> TextSource<()> {
    let help = "1 while the broker has a problem of this kind. /health and `tidemill status` describe it.";
    let gauges =
        Problem::ALL.map(|kind| (kind, registry.gauge("tidemill_problem", help, &[("kind", kind.name())])));
    Arc::new(move |out| {
        let problems = view.problems().list();
        gauges.iter().for_each(|(kind, gauge)| gauge.set(problems.contains_key(kind).into()));
        registry.render(out);
    })
}

/// The source of `/health` and `/health/ready`. `loading` returns the partitions that are being loaded, with percentages.
pub fn health(
    BrokerFacts { fields, needs_catalog, has_default_replication }: BrokerFacts,
    topology: ViewTopology,
    registry: Registry,
    loading: impl Fn() -> Vec<(PartitionId, u64)> + Send + Sync + 'static,
    (history, coordinator, certificates): (
        Option<tidemill_history::History>,
        Arc<Coordinator>,
        Arc<Certificates>,
    ),
) -> TextSource<HealthStatus> {
    let (disk, memory) = (DiskGauges::register(&registry), MemoryGauges::register(&registry));
    if let Some(warning) = replication_warning(&topology.0, has_default_replication) {
        tracing::warn!("{warning}");
    }
    Arc::new(move |out| {
        let lacking = without_disk_space(&topology.0, &registry);
        let refuses = disk.is_full.get() != 0;
        let full_brokers = topology.0.brokers_with_full_disk();
        let (leaderless, partition_count) = leaderless(&topology.0);
        let not_following = topology.0.replicas_not_following();
        let lacks_memory = memory.is_full.get() != 0;
        let lacks_disk = refuses || !lacking.is_empty() || !full_brokers.is_empty();
        let copying = history.as_ref().map(|history| history.copying()).unwrap_or_default();
        let problems = topology.0.problems().list();
        // Scripts wait for `UP` before they send requests, which backups, lost history and expiring certificates do not affect.
        let has_problem = problems.keys().any(|kind| {
            !matches!(
                kind,
                Problem::Backups
                    | Problem::LogArchive
                    | Problem::Certificates
                    | Problem::HistoryLoss
                    | Problem::HistorySize
            )
        });
        let problems: Vec<_> = problems
            .into_iter()
            .map(|(kind, message)| HealthProblem { kind: kind.name().to_owned(), message })
            .collect();
        let lacks_catalog = needs_catalog && !topology.0.topic_directory().is_complete();
        let is_limited = lacks_catalog
            || lacks_disk
            || lacks_memory
            || !not_following.is_empty()
            || !copying.is_empty()
            || has_problem;
        let (status, mut health) =
            assess(topology.is_healthy(), is_limited, leaderless.len(), partition_count);
        health.is_ready &=
            !lacks_catalog && matches!(topology.0.settings().access(), Access::Allowed | Access::Local);
        let loading = loading().into_iter();
        let loading: Vec<_> =
            loading.map(|(partition, percent)| LoadingPartition { partition, percent }).collect();
        let lineage = topology.0.lineage();
        let ancestors =
            Vec::from_iter(lineage.iter().flat_map(|it| &it.ancestors).map(|id| format!("{id:016x}")));
        let named = |(name, bytes): (&str, i64)| (name.to_owned(), bytes);
        let is_paused = topology.0.is_copy() && !topology.0.map().is_isolated();
        let warnings =
            [replication_warning(&topology.0, has_default_replication), is_paused.then_some(COPY_NOTICE)];
        let document = Health {
            status: status.to_owned(),
            ready: health.is_ready,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            time_zone: Some(topology.0.settings().current().time_zone.to_string()),
            cluster_id: lineage.map(|it| format!("{:016x}", it.id)),
            cluster_ancestors: ancestors,
            problems,
            warnings: warnings.into_iter().flatten().map(str::to_owned).collect(),
            partitions_loading: loading,
            partitions_without_leader: leaderless,
            partitions_without_disk_space: lacking,
            partitions_copying_history: copying,
            replicas_not_following: not_following,
            brokers_with_full_disk: full_brokers,
            disk_nearly_full: refuses,
            disk_free_bytes: disk.free_bytes.get(),
            memory_nearly_full: lacks_memory,
            memory_taken_bytes: memory.taken.get(),
            memory_budget_bytes: memory.budget.get(),
            memory_use_bytes: memory.uses().map(named).collect(),
            rows_on_disk_bytes: memory.cold().map(named).collect(),
            backups: coordinator.recoverability(),
            certificates: certificates.describe(),
            ..fields.clone()
        };
        // The fields are sorted by name, as in earlier releases.
        out.push_str(&serde_json::json!(document).to_string());
        health
    })
}

#[cfg(test)]
mod tests {
    use tidemill_core::ids::BrokerId;
    use tidemill_net::gossip::RoleKind;

    use super::*;
    use tidemill_cluster::{Condition, Distribution, PartitionMap, Topic};

    /// A broker that has lost all its peers must not report `UP`.
    #[test]
    fn a_broker_without_leaders_is_live_but_not_ready() {
        let fit = |is_live, is_ready| HealthStatus { is_live, is_ready };
        assert_eq!(assess(true, false, 0, 3), ("UP", fit(true, true)));
        assert_eq!(assess(true, false, 1, 3), ("DEGRADED", fit(true, true)), "others can be served");
        assert_eq!(assess(true, false, 3, 3), ("DEGRADED", fit(true, false)));
        assert_eq!(assess(true, true, 0, 3), ("DEGRADED", fit(true, true)));
        assert_eq!(assess(false, false, 0, 3), ("DOWN", fit(false, false)));
    }

    #[test]
    fn journals_of_later_topics_report_a_lack_of_space() {
        let map = PartitionMap::new(Distribution::new(1, 1, 1).unwrap(), BrokerId(0), 1);
        let (view, registry) = (ClusterView::new("h0:26500".into(), map), Registry::new());
        let topic =
            Topic { first_partition: 2, partition_count: 2, replication_factor: 1, ..Topic::default() };
        view.map().add(&topic);
        journal_lacks_space(&registry, PartitionId::of(3)).set(1);
        assert_eq!(without_disk_space(&view, &registry), [PartitionId::of(3)]);
    }

    #[test]
    fn leaderless_partitions_are_named() {
        let map = PartitionMap::new(Distribution::new(3, 3, 3).unwrap(), BrokerId(0), 1);
        let view = ClusterView::new("h0:26500".into(), map);
        view.leaders().note(PartitionId::of(2), BrokerId(0), 3);
        assert_eq!(leaderless(&view), (PartitionId::up_to(3).collect(), 3));
        view.set_role(PartitionId::of(2), RoleKind::Leader, Condition::Healthy);
        assert_eq!(leaderless(&view), ([1, 3].map(PartitionId::of).to_vec(), 3));
    }
}
