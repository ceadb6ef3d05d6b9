//! Log entries whose timestamps are later than the time at which they were written.
//!
//! After a leader's clock was ahead, the timestamps of a partition stay at that time until the clock catches up or an
//! operator resets them. The archiver records both states, because timestamps cannot place such entries.

use tidemill_core::ids::PartitionId;

use super::piece::log_directory;

/// Evidence that the entries of a partition up to `index` existed at `seen_ms`, although they are dated up to
/// `stamped_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClockError {
    pub(crate) partition: PartitionId,
    pub(crate) index: u64,
    pub(crate) seen_ms: i64,
    pub(crate) stamped_ms: i64,
    /// Whether the next entry has a correct timestamp again. Otherwise later entries keep `stamped_ms`.
    pub(crate) is_reset: bool,
}

impl ClockError {
    /// `None` for the name of another kind of object.
    pub(crate) fn of_object(name: &str) -> Option<Self> {
        let mut fields = name.rsplit_once('/')?.1.splitn(5, '-');
        let is_reset = fields.next().filter(|kind| ["ahead", "reset"].contains(kind))? == "reset";
        let (partition, index) =
            (PartitionId::new(fields.next()?.parse().ok()?)?, fields.next()?.parse().ok()?);
        let (seen_ms, stamped_ms) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        Some(Self { partition, index, seen_ms, stamped_ms, is_reset })
    }

    pub(crate) fn object(&self, cluster_id: u64) -> String {
        let Self { partition, index, seen_ms, stamped_ms, is_reset } = *self;
        let kind = if is_reset { "reset" } else { "ahead" };
        format!("{}/{kind}-{partition}-{index}-{}-{stamped_ms}", log_directory(cluster_id), seen_ms.max(0))
    }

    /// Whether an entry of this partition was written before its timestamp.
    pub(crate) fn affects(&self, index: u64, time_ms: i64) -> bool {
        time_ms > self.seen_ms && (index <= self.index || (!self.is_reset && time_ms == self.stamped_ms))
    }

    /// The time from which timestamps place the entries again. `all` are the errors of the archive.
    pub(crate) fn end_ms(&self, all: &[Self]) -> i64 {
        let resets =
            all.iter().filter(|it| it.partition == self.partition && it.is_reset && it.index >= self.index);
        resets.map(|reset| reset.seen_ms).fold(self.stamped_ms, i64::min)
    }
}
