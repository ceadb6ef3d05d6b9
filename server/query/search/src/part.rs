//! Partial results: one broker's share of a response. They are sent between brokers, so their JSON must not change.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Value;
use crate::limits::SEARCH_PART_BYTES_MAX;

/// One broker's share of a response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Part {
    /// The result of a list search.
    Found(Found),
    /// The entries of [`Aggregates`].
    #[serde(rename = "Sums")]
    Aggregates(Vec<(Vec<String>, Vec<i64>)>),
    /// The figures for the analytics of a process.
    Figures(Box<crate::analytics::Figures>),
}

impl Part {
    /// Drops the last items so that the part fits into a frame. Escaping them as JSON text adds up to a half.
    pub fn truncate_for_peer(&mut self) {
        let Self::Found(found) = self else { return };
        if let Some(end) = first_beyond(&found.items, SEARCH_PART_BYTES_MAX).filter(|end| *end > 0) {
            found.items.truncate(end);
            found.is_truncated = true;
        }
    }
}

/// The index of the first item that ends beyond `bytes_max`.
pub(crate) fn first_beyond(items: &[Item], bytes_max: usize) -> Option<usize> {
    let mut bytes = 0;
    items.iter().position(|item| {
        bytes += item.json.len();
        bytes > bytes_max
    })
}

/// The first items that match, in scan order.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Found {
    /// The items.
    pub items: Vec<Item>,
    /// The number of matches, as far as they were counted.
    pub total: u64,
    /// Whether there may be more than `total`.
    pub has_more: bool,
    /// Whether later items were dropped because of their size.
    #[serde(rename = "is_cut")]
    pub is_truncated: bool,
}

/// An item that matches.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Item {
    /// The values of the sort fields, then the item's key.
    #[serde(rename = "place")]
    pub sort_key: Vec<Value>,
    /// The item as clients see it.
    pub json: String,
}

/// Totals, grouped by names.
pub type Aggregates = BTreeMap<Vec<String>, Vec<i64>>;

/// Adds numbers to the group with these names.
pub fn add_to(aggregates: &mut Aggregates, names: Vec<String>, numbers: &[i64]) {
    let sums = aggregates.entry(names).or_insert_with(|| vec![0; numbers.len()]);
    sums.iter_mut().zip(numbers).for_each(|(sum, number)| *sum = sum.saturating_add(*number));
}

/// The groups of the expected shape. A broker of another release may have sent others.
pub fn rows_of<const NAMES: usize, const NUMBERS: usize>(
    aggregates: Aggregates,
) -> impl Iterator<Item = ([String; NAMES], [i64; NUMBERS])> {
    aggregates
        .into_iter()
        .filter_map(|(names, numbers)| Some((names.try_into().ok()?, numbers.try_into().ok()?)))
}
