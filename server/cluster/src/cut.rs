//! The messages between the coordinator of a backup's consistent cut and the shards (`docs/internals/backup.md`).

use serde::{Deserialize, Serialize};

/// The tolerated clock skew between brokers, ms. With more, a point-in-time restore may contain a command from another
/// partition without the entry that sent it.
pub const CLOCK_DIFFERENCE_MS_MAX: i64 = 1000;

/// A step of a cut. The number identifies the cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CutStep {
    /// From now on commands of other partitions wait.
    Hold(u64),
    /// While they have waited ever since, each partition that is led here marks its log.
    Mark(u64),
    /// They need not wait any longer.
    Release(u64),
}

/// The state of a partition's leader after a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Standing {
    /// The partition.
    pub partition: u32,
    /// Its leader's term.
    pub term: u64,
    /// The mark; 0 without one.
    pub index: u64,
    /// The mark's chain value.
    pub chain: u64,
    /// Up to where the log is committed.
    pub committed: u64,
    /// How often the catalog has created or deleted a range of partitions, and the last change of the cluster. Only
    /// partition 1 has this.
    pub catalog: Option<(u64, u64)>,
}
