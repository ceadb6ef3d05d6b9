//! Partitions that the archived log creates or deletes. A restore needs a partition for all times in between, even if
//! none of its log is archived.

use std::ops::Range;

use tidemill_core::ids::PartitionId;
use tidemill_record::value::{TopicValue, Value};
use tidemill_record::{RecordType, RecordView, TopicIntent, ValueType};

use super::piece::log_directory;

/// The creation or deletion of a range of partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicChange {
    pub(crate) partitions: Range<u32>,
    pub(crate) is_deletion: bool,
    /// Epoch ms.
    pub(crate) time_ms: i64,
}

impl TopicChange {
    /// `None` unless the record creates or deletes partitions.
    pub(crate) fn of_record(record: &RecordView<'_>) -> Option<Self> {
        let header = &record.header;
        let is = |intent: TopicIntent| header.intent == intent.into();
        if (header.record_type, header.value_type) != (RecordType::Event, ValueType::Topic)
            || is(TopicIntent::Updated)
        {
            return None;
        }
        let topic = TopicValue::take(record.body).ok()?;
        let (first, count) = (topic.first_partition.try_into().ok()?, topic.partition_count.try_into().ok()?);
        Self::new(first, count, is(TopicIntent::Deleted), header.timestamp.max(0))
    }

    /// `None` for the name of another kind of object.
    pub(crate) fn of_object(name: &str) -> Option<Self> {
        let mut fields = name.rsplit_once('/')?.1.splitn(4, '-');
        let is_deletion = fields.next().filter(|kind| ["topic", "deleted"].contains(kind))? == "deleted";
        let (first, count) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        Self::new(first, count, is_deletion, fields.next()?.parse().ok()?)
    }

    fn new(first: u16, count: u16, is_deletion: bool, time_ms: i64) -> Option<Self> {
        let partitions = u32::from(first)..u32::from(first) + u32::from(count);
        (first > 0 && count > 0).then_some(Self { partitions, is_deletion, time_ms })
    }

    pub(crate) fn partition_ids(&self) -> impl Iterator<Item = PartitionId> {
        self.partitions.clone().map_while(PartitionId::new)
    }

    pub(crate) fn object(&self, cluster_id: u64) -> String {
        let Self { partitions, is_deletion, time_ms } = self;
        let kind = if *is_deletion { "deleted" } else { "topic" };
        format!("{}/{kind}-{}-{}-{time_ms}", log_directory(cluster_id), partitions.start, partitions.len())
    }
}

/// The times for which a partition does not prevent a restore, in epoch milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Coverage {
    /// Its log is available up to this time.
    pub(crate) covered_ms: i64,
    /// It is not needed from this time on.
    pub(crate) deleted_ms: Option<i64>,
}

/// The latest time up to `limit_ms` at which each partition is either covered or deleted. The last seconds before a
/// deletion are not covered, because the log is removed before it is archived.
pub(crate) fn latest_covered_ms(partitions: impl Iterator<Item = Coverage>, limit_ms: i64) -> i64 {
    let mut partitions: Vec<Coverage> = partitions.collect();
    // Going back in time can only bring back partitions that come later in this order.
    partitions.sort_unstable_by_key(|it| std::cmp::Reverse(it.deleted_ms.unwrap_or(i64::MAX)));
    partitions.iter().fold(limit_ms, |time_ms, it| match it.deleted_ms {
        Some(deleted_ms) if deleted_ms <= time_ms => time_ms,
        _ => time_ms.min(it.covered_ms),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_covered_time_matches_a_search_of_all_times() {
        let choices = || {
            let deletions = || (0..5).map(Some).chain([None]);
            (0..5).flat_map(move |covered_ms| {
                deletions().map(move |deleted_ms| Coverage { covered_ms, deleted_ms })
            })
        };
        for all in choices().flat_map(|a| choices().flat_map(move |b| choices().map(move |c| [a, b, c]))) {
            let is_restorable = |ms: &i64| {
                all.iter().all(|it| *ms <= it.covered_ms || it.deleted_ms.is_some_and(|at| at <= *ms))
            };
            assert_eq!(
                Some(latest_covered_ms(all.into_iter(), 3)),
                (0..=3).rev().find(is_restorable),
                "{all:?}"
            );
        }
    }
}
