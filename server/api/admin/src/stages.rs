//! `/stages`: command latency by stage, in finer buckets than `/metrics`.

use std::sync::Arc;

use tidemill_api::operations::{PartitionLatencies, StageLatencies};
use tidemill_core::histogram::HistogramSnapshot;
use tidemill_core::metrics::Registry;
use tidemill_core::stages::{Stage, StageHistograms};
use tidemill_dispatch::auth::declare::*;
use tidemill_rest::Routes;

use tidemill_cluster::ClusterView;

/// Upper bound of the first bucket.
const FIRST_NS: u64 = 1_000;
/// Growth factor between buckets.
const GROWTH: f64 = 1.02;
/// The last bucket ends above this.
const LAST_NS: u64 = 60_000_000_000;

/// Declares the routes.
pub fn declare(routes: &mut Routes, view: Arc<ClusterView>, registry: Registry) {
    let handler = move |_: &_| Ok(describe(&view, &registry));
    routes.tag = "Monitoring";
    routes.add_blocking(
        "GET /stages",
        Full(SystemRead),
        handler,
        "Get latency histograms for each stage of command processing",
    );
}

fn describe(view: &ClusterView, registry: &Registry) -> StageLatencies {
    let map = view.map();
    let held = map.partitions().filter(|partition| map.is_held(*partition));
    let partitions = held.map(|partition| {
        let labels = view.metric_labels(partition);
        let labels: Vec<(&str, &str)> = labels.iter().map(|(name, value)| (*name, value.as_str())).collect();
        // Registering a name again returns the partition's existing histograms.
        let stages = StageHistograms::register(registry, &labels);
        let one = |(name, snapshot): (&str, HistogramSnapshot)| (name.to_owned(), buckets(&snapshot));
        let all = Stage::ALL.into_iter().map(|stage| (stage.name(), stages.of(stage).snapshot()));
        PartitionLatencies {
            partition,
            stages: all.chain([("whole", stages.whole().snapshot())]).map(one).collect(),
        }
    });
    StageLatencies { partitions: partitions.collect() }
}

fn buckets(snapshot: &HistogramSnapshot) -> Vec<[u64; 2]> {
    let (mut bound, mut below, mut found) = (FIRST_NS, 0, Vec::new());
    while bound < LAST_NS {
        let count = snapshot.count_up_to(bound);
        if count > below {
            found.push([bound, count - below]);
        }
        below = count;
        bound = (bound as f64 * GROWTH) as u64 + 1;
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemill_core::histogram::Histogram;

    #[test]
    fn buckets_count_each_sample_once_near_its_value() {
        let histogram = Histogram::new();
        for ns in [10, 250_000, 250_000, 71_000_000] {
            histogram.record(ns);
        }
        let found = buckets(&histogram.snapshot());
        assert_eq!(found.iter().map(|[_, count]| count).sum::<u64>(), 4);
        assert_eq!(found[0], [FIRST_NS, 1]);
        let near = |bound: u64, ns: f64| (ns * 0.94..ns * 1.06).contains(&(bound as f64));
        assert!(
            near(found[1][0], 250_000.0) && found.last().is_some_and(|[bound, _]| near(*bound, 71e6)),
            "{found:?}"
        );
    }
}
