//! The messages between the coordinator of a backup's consistent cut and the shards (`docs/internals/backup.md`).

use serde::{Deserialize, Serialize};

/// The tolerated clock skew between brokers, ms. With more, a point-in-time restore may contain a command from another
/// partition without the entry that sent it.
pub const CLOCK_DIFFERENCE_MS_MAX: i64 = 1000;

/// A step of a cut. The number identifies the cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CutStep {
    /// Start buffering the commands that arrive from other partitions.
    Hold(u64),
    /// Append a marker to the log of each led partition, provided that the hold has not expired.
    Mark(u64),
    /// Process the buffered commands, and stop buffering.
    Release(u64),
}

/// The state of a partition's leader after a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LeaderStatus {
    /// The partition.
    pub partition: u32,
    /// Its leader's term.
    pub term: u64,
    /// The log index of the marker, or 0 if none was appended.
    pub index: u64,
    /// The chain checksum at the marker.
    pub chain: u64,
    /// The commit index.
    pub committed: u64,
    /// The catalog's version: the number of partition ranges created or deleted, and the ID of the last cluster
    /// change. Only partition 1 reports it.
    pub catalog: Option<(u64, u64)>,
}
