//! Searches the instances that have expired here but are kept in an external store.
//!
//! A log position divides the work: the store is searched for instances that finished before it, and the archive has all
//! later ones. No instance is found twice. The store applies only a [`Selection`]. Its rows are copied into memory like
//! those of a block, where the query's own SQL decides which of them match.

use std::cell::{Cell, OnceCell};
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_search::{SearchError, Value};

use super::reader::Reader;
use super::sources::{Sources, View};
use super::sql::Sql;
use crate::archive::{POSITION, Selection, Values};
use crate::external::{Day, ExternalStore, Inventory, Scan, ScannedPartition, ScannedRows};
use crate::gate::{Catalog, Gate};

/// The cost of a page from the store and of each of its rows, in steps of SQLite that take about the same time.
const STEPS_PER_PAGE: i64 = 2_000;
const STEPS_PER_ROW: i64 = 40;
/// The number of days in one query, and in the first one of an ordered scan, which often fills the page.
pub(super) const DAYS_PER_QUERY: usize = 32;
const DAYS_IN_FIRST_QUERY: usize = 4;

/// One search's access to the expired instances of a partition.
pub struct Expired {
    store: Arc<dyn ExternalStore>,
    store_name: String,
    partition: PartitionId,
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

/// The name of a store, the stores of the broker, and a partition.
pub type External = (String, Arc<dyn ExternalStore>, PartitionId);

/// Retention moves its mark before it removes the segments, so both must be considered.
fn boundary(catalog: &Catalog) -> i64 {
    catalog.marks.expired_position.min(catalog.first_position().unwrap_or(i64::MAX))
}

impl Expired {
    pub(super) fn new((store_name, store, partition): External, gate: &Gate, catalog: &Catalog) -> Self {
        Self {
            store,
            store_name,
            partition,
            boundary: boundary(catalog),
            erasure_position: gate.erasure_position.load(Ordering::Acquire),
            inventory: OnceCell::new(),
            is_enabled: Cell::new(true),
            has_failed: Cell::new(false),
        }
    }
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

/// Splits days into the groups of a scan.
pub(super) fn groups(days: &[i64]) -> impl Iterator<Item = &[i64]> {
    let (first, rest) = days.split_at(days.len().min(DAYS_IN_FIRST_QUERY));
    std::iter::once(first).chain(rest.chunks(DAYS_PER_QUERY)).filter(|group| !group.is_empty())
}

/// The numbers of days in their order, without repetitions.
pub(super) fn numbers<'d>(days: impl IntoIterator<Item = &'d Day>) -> Vec<i64> {
    let mut seen = HashSet::new();
    days.into_iter().map(|day| day.number).filter(|number| seen.insert(*number)).collect()
}

/// A partition whose store may have selected instances.
struct Candidate<'v> {
    view: &'v View,
    expired: &'v Expired,
    selection: Selection,
    /// Newest first.
    days: Vec<&'v Day>,
}

/// Gets the rows of one partition in memory, and the cost of loading them.
type Take<'t> = dyn FnMut(&Reader, i64) -> Result<(), SearchError> + 't;

/// The partitions of a search that share a store. Each request covers all of them.
pub(super) struct Remote<'v> {
    candidates: Vec<Candidate<'v>>,
    /// The scanned table.
    table: usize,
}

/// The rows that a scan returns.
pub(super) struct Request<'r> {
    /// The tables that the statement reads.
    pub tables: &'r [usize],
    /// It applies in addition to the selection of each partition.
    pub selection: Selection,
    pub order: &'r [(usize, bool)],
    pub first_page_rows: usize,
}

impl<'v> Remote<'v> {
    /// The days of each partition that may have selected instances.
    pub(super) fn days(&self) -> impl Iterator<Item = &'v Day> {
        self.candidates.iter().flat_map(|candidate| candidate.days.iter().copied())
    }

    /// Whether the search has used half of its time.
    pub(super) fn is_late(&self) -> bool {
        self.candidates[0].view.limits.is_half_over()
    }

    /// Returns `None` if the store has failed, or if no partition has a day for which `is_needed` holds.
    fn scan_of<'r>(
        &self,
        request: &Request<'r>,
        is_needed: impl Fn(&Day) -> bool,
    ) -> Result<Option<Scan<'r>>, SearchError> {
        let mut partitions = Vec::new();
        for Candidate { view, expired, selection, days } in &self.candidates {
            if expired.has_failed.get() || !days.iter().any(|day| is_needed(day)) {
                continue;
            }
            view.limits.charge(0)?;
            let (mut excluded, sql) =
                (Vec::new(), Sql::new("SELECT key FROM main.instance WHERE ended > 0", []));
            view.running.rows(&sql, |row| row.get(0).map(|key| excluded.push(key)).map(|()| true))?;
            let selection = Selection::All(vec![request.selection.clone(), selection.clone()]);
            partitions.push(ScannedPartition {
                partition: expired.partition,
                before_position: expired.boundary,
                excluded,
                selection,
            });
        }
        let (table, &Request { tables, order, first_page_rows, .. }) = (self.table, request);
        let related = tables.iter().copied().filter(|other| *other != table).collect();
        Ok((!partitions.is_empty()).then_some(Scan { partitions, table, related, order, first_page_rows }))
    }

    /// An unavailable store only makes the search incomplete.
    fn tolerate<T>(&self, result: Result<T, SearchError>) -> Result<Option<T>, SearchError> {
        if matches!(result, Err(SearchError::Unavailable(_))) {
            self.candidates.iter().for_each(|candidate| candidate.expired.has_failed.set(true));
            return Ok(None);
        }
        result.map(Some)
    }

    fn load(&self, rows: &ScannedRows, take: &mut Take<'_>) -> Result<(), SearchError> {
        for Candidate { view, expired, .. } in &self.candidates {
            let Some(chunks) = rows.get(&expired.partition) else { continue };
            let steps = STEPS_PER_PAGE
                + STEPS_PER_ROW * chunks.iter().map(|chunk| chunk.row_count() as i64).sum::<i64>();
            view.limits.charge(steps.unsigned_abs())?;
            take(view.load_chunks(chunks)?, steps)?;
        }
        Ok(())
    }

    /// Loads some rows of each group of days with one request. Returns the days whose rows were not all loaded.
    pub(super) fn sample(
        &self,
        request: &Request<'_>,
        days: &[i64],
        take: &mut Take<'_>,
    ) -> Result<Vec<i64>, SearchError> {
        let Some(scan) = self.scan_of(request, |day| days.contains(&day.number))? else {
            return Ok(Vec::new());
        };
        let groups: Vec<Vec<i64>> = days.chunks(DAYS_PER_QUERY).map(<[i64]>::to_vec).collect();
        let Some(sample) = self.tolerate(self.candidates[0].expired.store.sample(&scan, &groups))? else {
            return Ok(Vec::new());
        };
        self.load(&sample.chunks, take)?;
        Ok(groups
            .into_iter()
            .zip(sample.is_complete)
            .filter(|(_, is_complete)| !is_complete)
            .flat_map(|(days, _)| days)
            .collect())
    }

    /// Loads the rows of some of [`Self::days`], page by page. After each page, `continues` gets the start of a
    /// sort key that no later row precedes.
    pub(super) fn scan<S>(
        &self,
        request: &Request<'_>,
        days: &[&Day],
        state: &mut S,
        mut take: impl FnMut(&mut S, &Reader) -> Result<(), SearchError>,
        continues: impl Fn(&S, &[Value]) -> bool,
    ) -> Result<(), SearchError> {
        let Some(scan) = self.scan_of(request, |day| days.iter().any(|it| std::ptr::eq(*it, day)))? else {
            return Ok(());
        };
        let result =
            self.candidates[0].expired.store.scan(&scan, &numbers(days.iter().copied()), &mut |page| {
                self.load(&page.chunks, &mut |reader, _| take(state, reader))?;
                Ok(continues(state, &Vec::from_iter(page.sort_key.into_iter().map(Value::Integer))))
            });
        self.tolerate(result).map(drop)
    }
}

impl View {
    /// The partition, if the search has missed expired instances. That also happens if retention has run in the meantime.
    fn incomplete_partition(&self) -> Option<PartitionId> {
        let expired = self.expired.as_ref()?;
        let has_moved = boundary(&self.gate.read()) > expired.boundary;
        (expired.has_failed.get() || (has_moved && expired.is_enabled.get())).then_some(expired.partition)
    }
}

impl Sources {
    /// The first call for a store reads the inventories of all its partitions.
    fn inventory<'a>(&self, expired: &'a Expired) -> &'a Result<Option<Inventory>, SearchError> {
        if expired.inventory.get().is_none() {
            let all = self.0.iter().filter_map(|view| view.expired.as_ref());
            let all: Vec<&Expired> =
                all.filter(|it| it.store_name == expired.store_name && it.boundary > 0).collect();
            let inventories = match self.0[0].limits.charge(0) {
                Ok(()) => expired
                    .store
                    .inventories(&Vec::from_iter(all.iter().map(|it| (it.partition, it.erasure_position)))),
                Err(error) => all.iter().map(|_| Err(error.clone())).collect(),
            };
            all.iter().zip(inventories).for_each(|(it, inventory)| drop(it.inventory.set(inventory)));
        }
        expired.inventory.get().expect("it is requested only for a partition with expired instances")
    }

    /// The stores that may have selected instances. Each view is given with its selection and the table to scan.
    pub(super) fn remotes<'v>(
        &self,
        views: impl Iterator<Item = (&'v View, Selection, usize)>,
    ) -> Vec<Remote<'v>> {
        let mut stores = BTreeMap::<(&str, usize), Vec<Candidate<'v>>>::new();
        for (view, selection, table) in views {
            let is_needed =
                |it: &&Expired| it.is_enabled.get() && it.boundary > 0 && is_satisfiable(&selection);
            let Some(expired) = view.expired.as_ref().filter(is_needed) else { continue };
            let Ok(inventory) = self.inventory(expired) else {
                expired.has_failed.set(true);
                continue;
            };
            let has_expired = |day: &Day| {
                day.bounds
                    .iter()
                    .filter_map(|it| it.range(POSITION))
                    .any(|(first, _)| first < expired.boundary)
            };
            let days = inventory.iter().flat_map(|inventory| inventory.days.iter().rev());
            let days: Vec<&Day> =
                days.filter(|day| has_expired(day) && selection.overlaps(&day.bounds)).collect();
            if !days.is_empty() {
                stores.entry((&expired.store_name, table)).or_default().push(Candidate {
                    view,
                    expired,
                    selection,
                    days,
                });
            }
        }
        stores.into_iter().map(|((_, table), candidates)| Remote { candidates, table }).collect()
    }

    /// The time from which the store is complete, if it has everything before the boundary.
    fn external_since_ms(&self, view: &View) -> Option<i64> {
        let expired = view
            .expired
            .as_ref()
            .filter(|it| it.is_enabled.get() && it.boundary > 0 && !it.has_failed.get())?;
        let cache = || locked(&view.gate.external_since);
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
    pub fn incomplete(&self) -> Vec<PartitionId> {
        self.0.iter().filter_map(View::incomplete_partition).collect()
    }

    /// The time from which a partition is complete together with its external store; `None` if no store extends it.
    pub fn extended_since_ms(&self, partition: PartitionId) -> Option<i64> {
        let view =
            self.0.iter().find(|view| view.expired.as_ref().is_some_and(|it| it.partition == partition))?;
        let since_ms = self.external_since_ms(view)?;
        Some(since_ms.max(view.gate.read().marks.recorded_since_ms()))
    }
}
