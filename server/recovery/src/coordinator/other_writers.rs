//! Notices another running cluster that uses the same backup store.

use std::collections::BTreeMap;

/// A cluster counts as running for this long after its last write.
const LIVE_NS: u64 = 900_000_000_000;

/// Compares consecutive reads of the store, so it does not depend on the clocks of other clusters.
#[derive(Default)]
pub(super) struct OtherWriters {
    /// The time of each other cluster's last write, by its clock; `None` before the first read.
    known: Option<BTreeMap<u64, i64>>,
    /// When each of them was last seen to write, monotonic ns.
    seen_ns: BTreeMap<u64, u64>,
    /// When a copy of this cluster's disks was last seen to write, monotonic ns.
    copy_seen_ns: Option<u64>,
}

impl OtherWriters {
    /// Notes a write of a cluster that has the same ID.
    pub(super) fn note_copy(&mut self, now_ns: u64) {
        self.copy_seen_ns = Some(now_ns);
    }

    /// Takes the result of a read, and returns the problem, if there is one.
    pub(super) fn observe(&mut self, writers: BTreeMap<u64, i64>, now_ns: u64) -> Option<String> {
        if let Some(known) = &self.known {
            let active = writers.iter().filter(|(cluster, ms)| known.get(cluster) < Some(ms));
            self.seen_ns.extend(active.map(|(cluster, _)| (*cluster, now_ns)));
        }
        self.seen_ns.retain(|cluster, ns| writers.contains_key(cluster) && now_ns - *ns < LIVE_NS);
        self.known = Some(writers);
        let copy =
            self.copy_seen_ns.filter(|ns| now_ns - ns < LIVE_NS).map(|_| "a copy of this cluster".to_owned());
        let writer = self.seen_ns.keys().next().map(|cluster| format!("cluster {cluster:016x}")).or(copy)?;
        Some(format!(
            "{writer} also writes to this backup store, so `restore --to latest` may be unable to choose between the two; \
             give one of them another --backup-store, and delete any backups of it from this one"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cluster_that_writes_after_the_start_is_reported() {
        let mut others = OtherWriters::default();
        let mut has_problem = |writers: &[(u64, i64)], now_ns| {
            others.observe(writers.iter().copied().collect(), now_ns).is_some()
        };
        assert!(!has_problem(&[(1, 50)], 0) && !has_problem(&[(1, 50)], 1), "it has stopped before");
        assert!(has_problem(&[(1, 60)], 2) && has_problem(&[(1, 60)], 3));
        assert!(!has_problem(&[(1, 60)], 2 + LIVE_NS));
        assert!(has_problem(&[(1, 60), (2, 10)], 3 + LIVE_NS), "a new cluster");
        assert!(!has_problem(&[(1, 40)], 4 + LIVE_NS), "their backups were deleted");
        others.note_copy(LIVE_NS);
        assert!(others.observe(BTreeMap::new(), 5 + LIVE_NS).is_some());
        assert!(others.observe(BTreeMap::new(), 2 * LIVE_NS).is_none());
    }
}
