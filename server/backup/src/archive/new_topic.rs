//! Topics that the archived log creates. Their partitions count for a restore even before any of their log is archived.

use std::ops::Range;

use tidemill_record::value::{TopicValue, Value};
use tidemill_record::{RecordType, RecordView, ValueType};

use super::piece::folder;

/// The creation of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NewTopic {
    pub(crate) partitions: Range<u32>,
    /// Epoch ms.
    pub(crate) created_ms: i64,
}

impl NewTopic {
    /// `None` unless the record creates a topic.
    pub(crate) fn of_record(record: &RecordView<'_>) -> Option<Self> {
        let header = &record.header;
        if (header.record_type, header.value_type) != (RecordType::Event, ValueType::Topic) {
            return None;
        }
        let topic = TopicValue::take(record.body).ok()?;
        let (first, count) = (topic.first_partition.try_into().ok()?, topic.partition_count.try_into().ok()?);
        Self::new(first, count, header.timestamp.max(0))
    }

    /// `None` for the name of another kind of object.
    pub(crate) fn of_object(name: &str) -> Option<Self> {
        let mut fields = name.rsplit_once("/topic-")?.1.splitn(3, '-');
        let (first, count) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        Self::new(first, count, fields.next()?.parse().ok()?)
    }

    fn new(first: u16, count: u16, created_ms: i64) -> Option<Self> {
        let partitions = u32::from(first)..u32::from(first) + u32::from(count);
        (first > 0 && count > 0).then_some(Self { partitions, created_ms })
    }

    pub(crate) fn object(&self, cluster_id: u64) -> String {
        let Self { partitions, created_ms } = self;
        format!("{}/topic-{}-{}-{created_ms}", folder(cluster_id), partitions.start, partitions.len())
    }
}
