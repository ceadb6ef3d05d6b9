//! A page of results, merged from the parts of all brokers.

use serde::{Serialize, Serializer};
use serde_json::value::RawValue;
use tidemill_cluster::BrokerId;
use tidemill_core::ids::PartitionId;

use crate::limits::{SEARCH_COUNT_MAX, SEARCH_RESPONSE_BYTES_MAX};
use crate::part::first_beyond;
use crate::value::encode_cursor;
use crate::{Found, Item, Query, SearchError, Start};

/// The response to a list search.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Page {
    /// The items.
    pub items: Vec<Box<RawValue>>,
    /// The total and the cursors.
    pub page: PageInfo,
}

/// The position of a page among all matches.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PageInfo {
    /// The number of matches, as far as they were counted.
    pub total_items: u64,
    /// Whether there may be more matches.
    pub has_more_total_items: bool,
    /// The cursor of the first item.
    pub start_cursor: Option<String>,
    /// The cursor of the last item.
    pub end_cursor: Option<String>,
    /// The sources that are not fully included.
    #[serde(flatten)]
    pub coverage: Coverage,
}

/// The sources that a response does not fully include.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Coverage {
    /// No broker responded for these partitions.
    #[serde(skip_serializing_if = "Vec::is_empty", serialize_with = "numbers")]
    pub missing_partitions: Vec<PartitionId>,
    /// The history of these partitions lags or has a gap.
    #[serde(skip_serializing_if = "Vec::is_empty", serialize_with = "numbers")]
    pub incomplete_partitions: Vec<PartitionId>,
    /// These brokers did not send their audit entries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_brokers: Vec<BrokerId>,
}

fn numbers<S: Serializer>(partitions: &[PartitionId], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(partitions.iter().map(|partition| partition.get()))
}

impl Page {
    /// Merges parts into the requested page. A page that grows too large ends early, at the side from which its reader
    /// continues.
    ///
    /// # Errors
    /// An item is not valid JSON.
    pub fn merge(query: &Query, parts: Vec<Found>) -> Result<Self, SearchError> {
        let in_order = |one: &Item, other: &Item| query.compare(&one.sort_key, &other.sort_key);
        let totals = parts.iter().map(|part| part.total);
        // All partitions have the same definitions.
        let total = if query.entity.is_deployed { totals.max().unwrap_or(0) } else { totals.sum() };
        let has_more = total > SEARCH_COUNT_MAX || parts.iter().any(|part| part.has_more);
        // Items may be missing after the last one of a truncated part.
        let ends =
            parts.iter().filter(|part| part.is_truncated).filter_map(|part| part.items.last().cloned());
        let end = ends.min_by(in_order);
        let mut items: Vec<Item> = parts.into_iter().flat_map(|part| part.items).collect();
        items.sort_by(in_order);
        if query.entity.is_deployed {
            items.dedup_by(|one, other| one.sort_key == other.sort_key);
        }
        if let Some(end) = end {
            items.truncate(items.partition_point(|item| in_order(item, &end).is_le()));
        }
        items.drain(..query.page.offset().min(items.len()));
        items.truncate(query.page.limit);
        items.truncate(first_beyond(&items, SEARCH_RESPONSE_BYTES_MAX).map_or(items.len(), |last| last + 1));
        if matches!(query.page.start, Start::Before(_)) {
            items.reverse();
        }
        let cursor = |item: &Item| encode_cursor(&item.sort_key);
        let page = PageInfo {
            total_items: total.min(SEARCH_COUNT_MAX),
            has_more_total_items: has_more,
            start_cursor: items.first().map(cursor),
            end_cursor: items.last().map(cursor),
            coverage: Coverage::default(),
        };
        let items =
            items.into_iter().map(|item| RawValue::from_string(item.json).map_err(SearchError::storage));
        Ok(Self { items: items.collect::<Result<_, _>>()?, page })
    }
}
