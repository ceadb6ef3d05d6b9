//! Searches the instances that have expired here but are kept in an external store.
//!
//! A log position divides the work: the store is searched for instances that finished before it, and the archive has all
//! later ones. No instance is found twice. The store applies only a [`Selection`]. Its rows are copied into memory like
//! those of a block, where the query's own SQL decides which of them match.

use std::cell::{Cell, OnceCell};
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};

use tidemill_search::{SearchError, Value};

use super::reader::Reader;
use super::sources::{Sources, View};
use super::sql::Sql;
use crate::archive::{POSITION, Selection, Values};
use crate::external::{Day, ExternalStore, Inventory, Scan};
use crate::gate::{Catalog, Gate};

/// The cost of a request to the store and of each of its rows, in steps of SQLite that take about the same time.
const STEPS_PER_PAGE: i64 = 2_000;
const STEPS_PER_ROW: i64 = 40;
/// The largest number of days in one scan.
const DAYS_PER_SCAN_MAX: usize = 32;

/// One search's access to the expired instances of a partition.
pub struct Expired {
    store: Arc<dyn ExternalStore>,
    partition: u32,
    /// The instances that finished before this position are read from the store.
    boundary: i64,
    /// The store must have executed the erasures up to this position.
    erasure_position: i64,
    /// It is requested when it is first needed.
    inventory: OnceCell<Result<Option<Inventory>, SearchError>>,
    is_enabled: Cell<bool>,
    /// Whether the search has needed the store, but could not read it.
    has_failed: Cell<bool>,
}

/// Retention moves its mark before it removes the segments, so both must be considered.
fn boundary(catalog: &Catalog) -> i64 {
    catalog.expired_position.min(catalog.first_position().unwrap_or(i64::MAX))
}

impl Expired {
    pub(super) fn new(store: Arc<dyn ExternalStore>, partition: u32, gate: &Gate, catalog: &Catalog) -> Self {
        Self {
            store,
            partition,
            boundary: boundary(catalog),
            erasure_position: gate.erasure_position.load(Ordering::Acquire),
            inventory: OnceCell::new(),
            is_enabled: Cell::new(true),
            has_failed: Cell::new(false),
        }
    }
}

/// A page of rows from the store, in memory.
pub(super) struct Loaded<'a> {
    pub reader: &'a Reader,
    /// All later rows of the scan have this start of a sort key, or a later one.
    pub sort_key: Vec<Value>,
    /// The cost of loading it.
    pub steps: i64,
}

/// Whether any finished instance can be selected.
fn is_satisfiable(selection: &Selection) -> bool {
    match selection {
        Selection::All(all) => all.iter().all(is_satisfiable),
        Selection::Any(any) => any.iter().any(is_satisfiable),
        Selection::Row(_, tests) => {
            !tests.iter().any(|(_, it)| matches!(it, Values::Integers(keys) if keys.is_empty()))
        }
    }
}

/// Splits days into groups of growing size. The first days often fill a page, and the rest should take few requests.
pub(super) fn groups<'a>(mut days: &'a [&'a Day]) -> impl Iterator<Item = &'a [&'a Day]> {
    let mut size = 1_usize;
    std::iter::from_fn(move || {
        let (group, rest) = days.split_at(size.min(days.len()));
        (days, size) = (rest, (size * 2).min(DAYS_PER_SCAN_MAX));
        (!group.is_empty()).then_some(group)
    })
}

impl View {
    fn inventory<'a>(&self, expired: &'a Expired) -> &'a Result<Option<Inventory>, SearchError> {
        expired.inventory.get_or_init(|| {
            self.limits.charge(0)?;
            expired.store.inventory(expired.partition, expired.erasure_position)
        })
    }

    /// The days in the store that may have selected instances, newest first.
    pub(super) fn expired_days(&self, selection: &Selection) -> Vec<&Day> {
        let is_needed = |it: &&Expired| it.is_enabled.get() && it.boundary > 0 && is_satisfiable(selection);
        let Some(expired) = self.expired.as_ref().filter(is_needed) else { return Vec::new() };
        let Ok(inventory) = self.inventory(expired) else {
            expired.has_failed.set(true);
            return Vec::new();
        };
        let has_expired = |day: &Day| {
            day.bounds.iter().filter_map(|it| it.range(POSITION)).any(|(first, _)| first < expired.boundary)
        };
        let days = inventory.iter().flat_map(|inventory| inventory.days.iter().rev());
        days.filter(|day| has_expired(day) && selection.overlaps(&day.bounds)).collect()
    }

    /// Loads the selected rows of `table` page by page, with the rows of their instances in the other `tables`. Returns
    /// `false` if `take` has stopped the scan.
    pub(super) fn scan_expired(
        &self,
        days: &[&Day],
        (table, tables): (usize, &[usize]),
        selection: &Selection,
        order: &[(usize, bool)],
        take: &mut dyn FnMut(Loaded<'_>) -> Result<bool, SearchError>,
    ) -> Result<bool, SearchError> {
        let Some(expired) = self.expired.as_ref().filter(|it| !it.has_failed.get()) else { return Ok(true) };
        self.limits.charge(0)?;
        let mut large: Vec<i64> = Vec::new();
        let sql = Sql::new("SELECT key FROM main.instance WHERE ended > 0", []);
        self.running.rows(&sql, |row| row.get(0).map(|key| large.push(key)).map(|()| true))?;
        let scan = Scan {
            partition: expired.partition,
            days: days.iter().map(|day| day.number).collect(),
            before_position: expired.boundary,
            excluded: large,
            table,
            related: tables.iter().copied().filter(|other| *other != table).collect(),
            selection,
            order,
        };
        let mut is_complete = true;
        let result = expired.store.scan(&scan, &mut |page| {
            let row_count: usize = page.chunks.iter().map(|chunk| chunk.row_count()).sum();
            let steps = STEPS_PER_PAGE + STEPS_PER_ROW * row_count as i64;
            self.limits.charge(steps.unsigned_abs())?;
            let sort_key = page.sort_key.iter().copied().map(Value::Integer).collect();
            is_complete = take(Loaded { reader: self.load_chunks(&page.chunks)?, sort_key, steps })?;
            Ok(is_complete)
        });
        match result {
            Err(SearchError::Unavailable(_)) => expired.has_failed.set(true),
            result => result?,
        }
        Ok(is_complete)
    }

    /// The partition, if the search has missed expired instances. That also happens if retention has run in the meantime.
    fn incomplete_partition(&self) -> Option<u32> {
        let expired = self.expired.as_ref()?;
        let has_moved = boundary(&self.gate.read()) > expired.boundary;
        (expired.has_failed.get() || (has_moved && expired.is_enabled.get())).then_some(expired.partition)
    }

    /// The time from which the store is complete, if it has everything before the boundary.
    fn external_since_ms(&self) -> Option<i64> {
        let expired = self.expired.as_ref().filter(|it| it.boundary > 0 && !it.has_failed.get())?;
        let cache = || self.gate.external_since.lock().unwrap_or_else(PoisonError::into_inner);
        // A search that has not needed the store does not contact it just for this value.
        let cached = *cache();
        if let Some((boundary, since_ms)) = cached
            && boundary == expired.boundary
            && expired.inventory.get().is_none()
        {
            return Some(since_ms);
        }
        let inventory = self.inventory(expired).as_ref().ok()?.as_ref();
        let since_ms =
            inventory.filter(|it| it.next_position >= expired.boundary).map(|it| it.complete_since_ms);
        *cache() = since_ms.map(|since_ms| (expired.boundary, since_ms));
        since_ms
    }
}

impl Sources {
    /// Whether an external store has instances that have expired here.
    pub(super) fn has_expired(&self) -> bool {
        self.0.iter().any(|view| view.expired.as_ref().is_some_and(|expired| expired.boundary > 0))
    }

    /// Sets whether the following queries read the external store.
    pub(super) fn include_expired(&self, is_enabled: bool) {
        self.0
            .iter()
            .filter_map(|view| view.expired.as_ref())
            .for_each(|expired| expired.is_enabled.set(is_enabled));
    }

    /// The partitions whose expired instances were needed, but could not be read.
    pub fn incomplete(&self) -> Vec<u32> {
        self.0.iter().filter_map(View::incomplete_partition).collect()
    }

    /// The time from which a partition is complete together with its external store; `None` if no store extends it.
    pub fn extended_since_ms(&self, partition: u32) -> Option<i64> {
        let view =
            self.0.iter().find(|view| view.expired.as_ref().is_some_and(|it| it.partition == partition))?;
        let since_ms = view.external_since_ms()?;
        Some(since_ms.max(view.gate.read().recorded_since_ms))
    }
}
