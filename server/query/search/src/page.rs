//! A page of results, merged from the parts of all brokers.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::{Omissible, responses};

use crate::limits::{SEARCH_COUNT_MAX, SEARCH_PAGE_BYTES_MAX};
use crate::part::first_beyond;
use crate::value::{encode_cursor, parse_date, rfc3339};
use crate::{Found, Item, Query, SearchError, Start};

/// The response to a list search.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Page {
    /// The items.
    pub items: Vec<Box<RawValue>>,
    /// The total and the cursors.
    pub page: PageInfo,
}

/// The position of a page among all matches.
#[derive(Clone, Debug, Default, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PageInfo {
    /// The number of matches, as far as they were counted.
    #[schema(required)]
    pub total_items: u64,
    /// Whether there may be more matches.
    #[schema(required)]
    pub has_more_total_items: bool,
    /// The cursor of the first item.
    pub start_cursor: Option<String>,
    /// The cursor of the last item.
    pub end_cursor: Option<String>,
    /// Whether the page ends early because of its size. The next one continues from its cursor.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_truncated: bool,
    /// The sources that are not fully included.
    #[serde(flatten)]
    pub coverage: Coverage,
}

/// The sources that a response does not fully include.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Coverage {
    /// No broker responded for these partitions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<PartitionId>,
    /// The history of these partitions lags or has a gap.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub incomplete_partitions: Vec<PartitionId>,
    /// The completeness of the history; `None` for other stores.
    #[serde(flatten, serialize_with = "completeness", deserialize_with = "parse_completeness")]
    #[schema(value_type = CompletenessFields, inline)]
    pub history: Option<Completeness>,
    /// These brokers did not send their audit entries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_brokers: Vec<BrokerId>,
}

impl Coverage {
    /// Whether nothing from this time on can be missing.
    pub(crate) fn is_complete_since(&self, time_ms: i64) -> bool {
        let is_stored = self.history.is_none_or(|history| !history.is_sampled && history.since_ms <= time_ms);
        is_stored && self.missing_partitions.is_empty() && self.incomplete_partitions.is_empty()
    }

    /// Adds what a later request for the same page has lacked.
    pub(crate) fn include(&mut self, other: Self) {
        for (own, other) in [
            (&mut self.missing_partitions, other.missing_partitions),
            (&mut self.incomplete_partitions, other.incomplete_partitions),
        ] {
            own.extend(other);
            own.sort_unstable();
            own.dedup();
        }
        self.history = self.history.zip(other.history).map(|(own, other)| own.and(other));
    }
}

/// The completeness of a history. It is sent between brokers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Completeness {
    /// Instances that started at this time or later are complete; 0 if all are.
    pub since_ms: i64,
    /// Whether ended instances may be left out by design.
    pub is_sampled: bool,
}

impl Completeness {
    /// The completeness of two histories together.
    pub fn and(self, other: Self) -> Self {
        Self { since_ms: self.since_ms.max(other.since_ms), is_sampled: self.is_sampled || other.is_sampled }
    }
}

responses! {
    #![serde(rename_all = "camelCase")]
    /// The completeness of a history, as clients see it.
    CompletenessFields {} + {
        /// Instances that started at this time or later are complete; null if all are.
        #[serde(deserialize_with = "present")]
        complete_since: Option<Since>,
        /// Whether ended instances may be left out by design.
        is_sampled: bool,
    }
}

#[derive(Clone, Debug, Deserialize, Serialize, utoipa::ToSchema)]
#[schema(as = CompleteSince)]
pub struct Since(Option<String>);

/// Distinguishes null from a missing field.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Since>, D::Error> {
    Since::deserialize(deserializer).map(Some)
}

fn completeness<S: Serializer>(history: &Option<Completeness>, serializer: S) -> Result<S::Ok, S::Error> {
    let complete_since = history.map(|it| Since((it.since_ms > 0).then(|| rfc3339(it.since_ms))));
    CompletenessFields { complete_since, is_sampled: history.is_some_and(|it| it.is_sampled) }
        .serialize(serializer)
}

fn parse_completeness<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Completeness>, D::Error> {
    let CompletenessFields { complete_since, is_sampled } = CompletenessFields::deserialize(deserializer)?;
    let since_ms = complete_since.map(|Since(since)| since.as_deref().and_then(parse_date).unwrap_or(0));
    Ok(since_ms.map(|since_ms| Completeness { since_ms, is_sampled }))
}

impl Page {
    /// Merges parts into the requested page.
    ///
    /// # Errors
    /// As for [`Self::of`].
    pub fn merge(query: &Query, parts: Vec<Found>) -> Result<Self, SearchError> {
        Self::of(query, Found::merge(query, parts), query.page.offset())
    }

    /// The page that starts after `offset` of the found items. If it grows too large it ends early, at the side from which
    /// its reader continues.
    ///
    /// # Errors
    /// An item is not valid JSON, or a page that is addressed by its offset would end early. Its reader would skip items.
    pub fn of(query: &Query, found: Found, offset: usize) -> Result<Self, SearchError> {
        let Found { mut items, total, has_more, is_truncated } = found;
        items.drain(..offset.min(items.len()));
        items.truncate(query.page.limit);
        let count = items.len();
        items.truncate(first_beyond(&items, SEARCH_PAGE_BYTES_MAX).map_or(count, |last| last + 1));
        let is_truncated = items.len() < count || (is_truncated && count < query.page.limit);
        if is_truncated && query.page.offset() > 0 {
            return Err(SearchError::page_too_large(SEARCH_PAGE_BYTES_MAX));
        }
        if matches!(query.page.start, Start::Before(_)) {
            items.reverse();
        }
        let cursor = |item: &Item| encode_cursor(&item.sort_key);
        let page = PageInfo {
            total_items: total.min(SEARCH_COUNT_MAX),
            has_more_total_items: has_more,
            start_cursor: items.first().map(cursor),
            end_cursor: items.last().map(cursor),
            is_truncated,
            coverage: Coverage::default(),
        };
        let items =
            items.into_iter().map(|item| RawValue::from_string(item.json).map_err(SearchError::storage));
        Ok(Self { items: items.collect::<Result<_, _>>()?, page })
    }
}

impl Found {
    /// The first items of all parts, as far as none of them can lack one.
    pub(crate) fn merge(query: &Query, parts: Vec<Self>) -> Self {
        let in_order = |one: &Item, other: &Item| query.compare(&one.sort_key, &other.sort_key);
        let totals = parts.iter().map(|part| part.total);
        // All partitions of a topic have the same definitions. For parts of different topics, this is a lower bound.
        let mut total = if query.entity.is_deployed { totals.max().unwrap_or(0) } else { totals.sum() };
        let has_more = parts.iter().any(|part| part.has_more);
        let ends =
            parts.iter().filter(|part| part.is_truncated).filter_map(|part| part.items.last().cloned());
        let end = ends.min_by(in_order);
        let mut items: Vec<Item> = parts.into_iter().flat_map(|part| part.items).collect();
        items.sort_by(in_order);
        if query.entity.is_deployed {
            items.dedup_by(|later, kept| {
                let is_same = later.sort_key == kept.sort_key;
                // Quotes inside of texts are escaped, so only the field itself matches.
                if is_same && later.json.contains(r#""state":"DRAINING""#) {
                    std::mem::swap(later, kept);
                }
                is_same
            });
            total = total.max(items.len() as u64);
        }
        if let Some(end) = &end {
            items.truncate(items.partition_point(|item| in_order(item, end).is_le()));
        }
        items.truncate(query.page.offset() + query.page.limit);
        Self { items, total, has_more: has_more || total > SEARCH_COUNT_MAX, is_truncated: end.is_some() }
    }
}
