//! List searches: the first items in the requested order, and their total.
//!
//! Segments, blocks and pages are read in the order of the best item that their bounds allow. Once the page is full, those that
//! cannot improve it are only counted, within a budget.

use std::cell::LazyCell;
use std::cmp::Ordering;
use std::collections::HashSet;

use rusqlite::types::ValueRef;
use tidemill_search::entity::DRAINING;
use tidemill_search::limits::{SEARCH_COUNT_MAX, SEARCH_PAGE_BYTES_MAX};
use tidemill_search::{Found, Item, Page, Query, SearchError, Start, Value};

use super::exact::ExactFilter;
use super::expired::{DAYS_PER_QUERY, Remote, Request, groups, numbers};
use super::order::Order;
use super::parts::Part;
use super::pruning::Tier;
use super::reader::Reader;
use super::sources::{Sources, View, blocks};
use super::sql::{self, MANY, Plan, Sql};
use super::tasks::{self, Slice};
use super::ties::{self, Run};
use super::{pruning, render};
use crate::archive::{Bounds, Selection, Summary, Values};
use crate::external::Day;
use crate::row::Row as _;
use crate::tables::{Instance, TABLES, index_of};

/// The steps for counting matches, which take about 50 ms. After that, the response reports that there may be more.
const COUNT_STEPS_MAX: i64 = 400_000;
/// The step budget of an ordered scan, fixed and per requested item. Beyond it, the matches may be sorted instead.
const SCAN_STEPS: i64 = 100_000;
const SCAN_STEPS_PER_ITEM: i64 = 100;
/// The estimated steps to sort a match, beyond those to find it. A scan of counted matches gets no more than their sort.
const SORT_STEPS_PER_MATCH: i64 = 8;
/// The maximum number of matches that are sorted after an ordered scan has exceeded its budget.
const SORTED_COUNT_MAX: u64 = 50_000;
/// The number of days that one request to an external store counts.
const SAMPLED_DAYS_MAX: usize = 12 * DAYS_PER_QUERY;
/// The memory for the items that were found.
const FOUND_BYTES_MAX: usize = SEARCH_PAGE_BYTES_MAX;

/// A match: the values of the sort fields and of the key, and those of the returned fields.
struct Row {
    sort_key: Vec<Value>,
    values: Vec<Value>,
}

impl Row {
    fn byte_count(&self) -> usize {
        let text = |value: &Value| if let Value::Text(text) = value { text.len() } else { 0 };
        size_of::<Self>()
            + self
                .sort_key
                .iter()
                .chain(&self.values)
                .map(|value| size_of::<Value>() + text(value))
                .sum::<usize>()
    }
}

/// The first matches so far, in scan order.
struct Merged {
    found: Vec<Row>,
    /// The number of wanted matches. It falls when they take too much memory.
    wanted: usize,
    bytes: usize,
    is_truncated: bool,
}

impl Merged {
    fn insert(&mut self, at: usize, item: Row) {
        self.bytes += item.byte_count();
        self.found.insert(at, item);
        while self.found.len() > self.wanted || (self.bytes > FOUND_BYTES_MAX && self.found.len() > 1) {
            self.is_truncated |= self.found.len() <= self.wanted;
            let gone = self.found.pop().expect("there is one");
            self.bytes -= gone.byte_count();
            self.wanted = self.wanted.min(self.found.len());
        }
    }
}

impl Sources {
    /// The first matches of all partitions, from the start of the page on.
    pub fn find(&self, query: &Query) -> Result<Found, SearchError> {
        let (mut finder, mut segments) = (Finder::new(query, Order::new(query, &self.0)?), Vec::new());
        let scope = |view| Scope::new(query, view, Tier::Ended);
        let scopes = self.0.iter().map(scope).collect::<Result<Vec<_>, _>>()?;
        for scope @ Scope { view, selection, .. } in &scopes {
            // Instances leave `open.db` when they end, so searching it for ended ones would usually read all rows in vain.
            if let Some(slices) = tasks::slices(query, &view.running)? {
                finder.read_slices(&view.running, &slices)?;
            } else if !is_for_ended_instances(query) || has_ended_instances(&view.running)? {
                finder.read_file(&view.running, Some(view))?;
            }
            let recent = Scope::new(query, view, Tier::Recent)?;
            finder.read_parts(&recent, view.pages(Tier::Recent, &recent.selection), true)?;
            finder.read_parts(scope, view.pages(Tier::Ended, selection), true)?;
            segments.extend(
                view.segments(selection)?
                    .into_iter()
                    .map(|summary| (finder.order.best(&summary.bounds), scope, summary)),
            );
        }
        segments.sort_by(|one, other| query.compare(&one.0, &other.0));
        for (_, scope, summary) in segments {
            finder.read_segment(scope, summary)?;
        }
        let table = pruning::table_of(query.entity);
        for remote in
            self.remotes(scopes.iter().filter_map(|it| Some((it.view, it.selection.clone(), table?))))
        {
            finder.read_expired(&remote)?;
        }
        finder.finish()
    }

    /// Evaluates a query on these partitions only.
    pub(super) fn page(&self, query: &Query) -> Result<Page, SearchError> {
        Page::merge(query, vec![self.find(query)?])
    }
}

/// The first matches in one file.
pub fn find_in_file(query: &Query, reader: &Reader) -> Result<Found, SearchError> {
    let mut finder = Finder::new(query, Order::default());
    finder.read_file(reader, None)?;
    finder.finish()
}

fn cursor(query: &Query) -> Option<&[Value]> {
    if let Start::After(cursor) | Start::Before(cursor) = &query.page.start { Some(cursor) } else { None }
}

fn is_for_ended_instances(query: &Query) -> bool {
    let is_instance =
        pruning::table_of(query.entity).is_some_and(|table| TABLES[table].name == Instance::TABLE);
    let runs =
        |states: &[Value]| query.entity.running_states.iter().any(|it| states.contains(&Value::Integer(*it)));
    is_instance && query.filter.required_values("state").is_some_and(|states| !runs(states))
}

fn has_ended_instances(running: &Reader) -> Result<bool, SearchError> {
    let (count, _) =
        running.count(&Sql::new("SELECT 1 FROM main.instance WHERE ended > 0", []), 1, &mut { i64::MAX })?;
    Ok(count > 0)
}

/// A query's filter as it applies to one tier of a partition.
struct Scope<'v> {
    view: &'v View,
    selection: Selection,
    exact: Option<ExactFilter>,
}

impl<'v> Scope<'v> {
    fn new(query: &Query, view: &'v View, tier: Tier) -> Result<Self, SearchError> {
        Ok(Self {
            view,
            selection: pruning::of_query(query, view, tier)?,
            exact: ExactFilter::new(query, view)?,
        })
    }
}

struct Finder<'q> {
    query: &'q Query,
    merged: Merged,
    /// The statements for a block: its items, and one row for each match.
    of_block: [Sql; 2],
    /// The tables that they read.
    tables: Vec<usize>,
    order: Order,
    /// The rows that can still be on the page, and the last match when they were determined.
    improving: (Selection, Option<Vec<Value>>),
    total: u64,
    /// The keys of deployed resources, which several partitions have.
    keys: HashSet<i64>,
    count_steps_left: i64,
    /// Whether matches may not have been counted.
    has_more: bool,
}

impl<'q> Finder<'q> {
    fn new(query: &'q Query, order: Order) -> Self {
        let wanted = query.page.offset() + query.page.limit;
        let of_block = [sql::items(query, &Plan::ByFilter, &[], wanted), sql::matching(query, &[])];
        Self {
            query,
            merged: Merged { found: Vec::new(), wanted, bytes: 0, is_truncated: false },
            tables: of_block[0].tables(),
            of_block,
            improving: (order.beyond(cursor(query), true), None),
            order,
            total: 0,
            keys: HashSet::new(),
            count_steps_left: COUNT_STEPS_MAX,
            has_more: false,
        }
    }

    /// The sort key of the last match, once there are enough.
    fn last(&self) -> Option<&[Value]> {
        self.merged.found.get(self.merged.wanted.checked_sub(1)?).map(|row| &row.sort_key[..])
    }

    /// Whether rows within these bounds can be on the page.
    fn may_improve(&mut self, bounds: &[Bounds]) -> bool {
        if self.improving.1.as_deref() != self.last() {
            let both =
                vec![self.order.beyond(self.last(), false), self.order.beyond(cursor(self.query), true)];
            self.improving = (Selection::All(both), self.last().map(<[Value]>::to_vec));
        }
        self.improving.0.overlaps(bounds)
    }

    /// The selected rows that could be on the page at the last call of [`Self::may_improve`].
    fn narrowed(&self, scope: &Scope<'_>) -> Selection {
        Selection::All(vec![self.improving.0.clone(), scope.selection.clone()])
    }

    /// The rows whose first sort value is between the cursor and the last match. An external store can use an index for this.
    fn improving_range(&self) -> Selection {
        let integers = self.order.integers();
        let (Some(table), Some((column, ascends))) = (pruning::table_of(self.query.entity), integers.first())
        else {
            return Selection::EVERYTHING;
        };
        let [from, to] = [cursor(self.query), self.last()].map(|sort_key| sort_key?[0].as_integer());
        let (low, high) = if *ascends { (from, to) } else { (to, from) };
        Selection::Row(
            table,
            vec![(*column, Values::Range(low.unwrap_or(i64::MIN), high.unwrap_or(i64::MAX)))],
        )
    }

    /// Whether the next source is counted.
    fn counts(&mut self) -> bool {
        self.has_more |= self.count_steps_left <= 0 || self.total >= SEARCH_COUNT_MAX;
        !self.has_more
    }

    fn count(&mut self, reader: &Reader, sql: Option<&Sql>) -> Result<(), SearchError> {
        let sql = sql.unwrap_or(&self.of_block[1]);
        let (count, is_complete) =
            reader.count(sql, SEARCH_COUNT_MAX - self.total, &mut self.count_steps_left)?;
        self.total += count;
        self.has_more |= !is_complete;
        Ok(())
    }

    fn add_count(&mut self, count: u64) {
        self.total += count.min(SEARCH_COUNT_MAX.saturating_sub(self.total));
    }

    fn read_segment(&mut self, scope: &Scope<'_>, summary: &Summary) -> Result<(), SearchError> {
        let may_improve = self.may_improve(&summary.bounds);
        let exact = scope.exact.as_ref().filter(|_| !scope.view.may_hide(&summary.bounds));
        let count = exact.and_then(|exact| exact.count_of(&summary.bounds));
        count.into_iter().for_each(|count| self.add_count(count));
        // Opening thousands of small segments takes few steps, but a long time.
        self.has_more |= count.is_none() && !may_improve && scope.view.limits.is_half_over();
        let counts = count.is_none() && self.counts();
        if !counts && !may_improve {
            return Ok(());
        }
        scope.view.with_segment(summary, |segment| {
            let parts = if counts {
                blocks(segment, &scope.selection)
            } else {
                blocks(segment, &self.narrowed(scope))
            }?;
            self.read_parts(scope, parts.into_iter(), counts)
        })
    }

    fn read_parts<'p>(
        &mut self,
        scope: &Scope<'_>,
        parts: impl Iterator<Item = (Part<'p>, Vec<Bounds>)>,
        may_count: bool,
    ) -> Result<(), SearchError> {
        let mut order: Vec<_> =
            parts.map(|(part, bounds)| (self.order.best(&bounds), part, bounds)).collect();
        order.sort_by(|one, other| self.query.compare(&one.0, &other.0));
        let needed = LazyCell::new({
            let (query, statements) = (self.query, self.of_block.clone());
            move || statements.map(|sql| pruning::needed_rows(query, &sql, &scope.selection))
        });
        for (_, part, bounds) in order {
            let (mut counts, may_improve) = (may_count && self.counts(), self.may_improve(&bounds));
            if let Some(exact) = scope.exact.as_ref().filter(|_| counts) {
                let count = || scope.view.count(part, exact, &mut self.count_steps_left);
                let count = exact
                    .count_of(&bounds)
                    .filter(|_| scope.view.catalog.erasures.is_empty())
                    .map_or_else(count, Ok)?;
                self.add_count(count);
                counts = false;
            }
            let reader = match (counts, may_improve) {
                (false, false) => None,
                (true, _) => scope.view.load(
                    part,
                    &scope.selection,
                    &needed[usize::from(!may_improve)],
                    &mut self.count_steps_left,
                )?,
                (false, true) => {
                    let (selection, mut needed) = (self.narrowed(scope), needed[0].clone());
                    let is_own = |table| {
                        Some(table) == pruning::table_of(self.query.entity)
                            && self.of_block[0].read_count(table) == 1
                    };
                    needed
                        .iter_mut()
                        .filter(|it| is_own(it.0))
                        .for_each(|(table, _, tests)| *tests = selection.of_table(*table));
                    scope.view.load(part, &selection, &needed, &mut self.count_steps_left)?
                }
            };
            let Some(reader) = reader else { continue };
            if may_improve {
                merge(self.query, &self.of_block[0], reader, &mut self.merged)?;
            }
            if counts {
                self.count(reader, None)?;
            }
        }
        Ok(())
    }

    /// Searches an external store with few requests. A sample of all days counts the matches, and usually has all of them. If
    /// it does not, the store sorts the days that can still improve the page, in the order of their best item.
    fn read_expired(&mut self, remote: &Remote<'_>) -> Result<(), SearchError> {
        let (tables, order) = (self.tables.clone(), self.order.integers());
        let mut days: Vec<_> = remote.days().map(|day| (self.order.best(&day.bounds), day)).collect();
        days.sort_by(|one, other| self.query.compare(&one.0, &other.0));
        let days: Vec<&Day> = days.into_iter().map(|(_, day)| day).collect();
        let request = |selection, order, first_page_rows| Request {
            tables: &tables,
            selection,
            order,
            first_page_rows,
        };
        for round in numbers(days.iter().copied()).chunks(SAMPLED_DAYS_MAX) {
            let unread = match self.counts() && !remote.is_late() {
                false => round.to_vec(),
                true => {
                    remote.sample(&request(Selection::EVERYTHING, &[], 0), round, &mut |reader, steps| {
                        merge(self.query, &self.of_block[0], reader, &mut self.merged)?;
                        // The size of a sample bounds the work.
                        self.total += reader
                            .count(&self.of_block[1], SEARCH_COUNT_MAX.saturating_sub(self.total), &mut {
                                i64::MAX
                            })?
                            .0;
                        self.count_steps_left -= steps;
                        Ok(())
                    })?
                }
            };
            self.has_more |= !unread.is_empty();
            for group in groups(&unread) {
                let is_needed = |day: &&Day| {
                    group.contains(&day.number) && (order.is_empty() || self.may_improve(&day.bounds))
                };
                let needed = Vec::from_iter(days.iter().copied().filter(is_needed));
                remote.scan(
                    &request(self.improving_range(), &order, self.merged.wanted + 1),
                    &needed,
                    self,
                    |finder, reader| merge(finder.query, &finder.of_block[0], reader, &mut finder.merged),
                    |finder, sort_key| {
                        finder.last().is_none_or(|last| finder.query.compare(sort_key, last).is_le())
                    },
                )?;
            }
        }
        Ok(())
    }

    /// Searches the tasks of some parties. Each slice is read in the requested order until it cannot improve the page.
    fn read_slices(&mut self, reader: &Reader, slices: &[Slice]) -> Result<(), SearchError> {
        let items = sql::items(self.query, &Plan::InOrder(None), &[], self.merged.wanted);
        let (mut keys, mut has_page) = (HashSet::<i64>::new(), false);
        for slice in slices {
            let restricted = slice.restrict(&items);
            // A slice has to be sorted for any but the usual orders. If it is large, a scan of all tasks finds the page sooner.
            if !has_page && !self.merge_within(SCAN_STEPS, reader, &restricted)? {
                has_page = self.merge_within(SCAN_STEPS, reader, &tasks::scan_in_order(&items))?;
                if !has_page {
                    merge(self.query, &restricted, reader, &mut self.merged)?;
                }
            }
            if !self.counts() {
                continue;
            }
            let take = |row: &rusqlite::Row<'_>| {
                self.total += u64::from(keys.insert(row.get(0)?));
                Ok(self.total < SEARCH_COUNT_MAX)
            };
            match reader.limited(self.count_steps_left, || reader.rows(&slice.keys(&self.of_block[1]), take))
            {
                Err(SearchError::TimedOut) => self.has_more = true,
                steps => self.count_steps_left -= steps?,
            }
        }
        Ok(())
    }

    /// Searches a database that may be large, by its indexes.
    fn read_file(&mut self, reader: &Reader, view: Option<&View>) -> Result<(), SearchError> {
        let query = self.query;
        if query.entity.is_deployed {
            merge(query, &self.of_block[0], reader, &mut self.merged)?;
            reader
                .rows(&self.of_block[1], |row| row.get(0).map(|key| self.keys.insert(key)).map(|_| true))?;
            self.total = self.keys.len() as u64;
            return Ok(());
        }
        let has_many =
            |sql: &Sql, many: usize| reader.count(sql, many as u64, &mut { i64::MAX }).and_then(complete);
        let probes = sql::probes(&query.filter).into_iter();
        let are_many = probes.map(|probe| Ok(has_many(&probe.sql, probe.many)? == probe.many as u64));
        let are_many = are_many.collect::<Result<Vec<bool>, SearchError>>()?;
        let matching = sql::matching(query, &are_many);
        // A few matches are found by the filter and then sorted. Many are met soon in any order.
        let (count, wanted) = (has_many(&matching, MANY)?, self.merged.wanted);
        let items = |plan: &Plan| sql::items(query, plan, &are_many, wanted);
        if count < MANY as u64 {
            self.total += count;
            return if count == 0 {
                Ok(())
            } else {
                merge(query, &items(&Plan::ByFilter), reader, &mut self.merged)
            };
        }
        let (total, steps_left) = (self.total, self.count_steps_left);
        if self.counts() {
            self.count(reader, Some(&matching))?;
        }
        let sort_steps = (!self.has_more && self.total < SEARCH_COUNT_MAX)
            .then(|| steps_left - self.count_steps_left + SORT_STEPS_PER_MATCH * (self.total - total) as i64);
        let runs = view.map(|view| ties::runs(query, view, &self.order)).transpose()?.flatten();
        let first =
            query.sort.first().map(|(field, _)| field.sort_source()).filter(|source| source != "t.key");
        match (runs, first.map(|source| index_of(query.entity.from, &source))) {
            (Some(runs), _) => self.merge_runs(reader, &runs, &items, (&matching, sort_steps)),
            (None, Some(None)) => merge(query, &items(&Plan::Automatic), reader, &mut self.merged),
            (None, index) => {
                let whole = Run { plan: Plan::InOrder(index.flatten()), sort_key: Vec::new() };
                self.merge_runs(reader, &[whole], &items, (&matching, sort_steps))
            }
        }
    }

    /// Scans in order. If that finds too little, the matches are far from the start, and are sorted unless they are very many.
    /// `sort_steps` is the cost of that, if all matches have been counted.
    fn merge_runs(
        &mut self,
        reader: &Reader,
        runs: &[Run],
        items: &dyn Fn(&Plan) -> Sql,
        (matching, sort_steps): (&Sql, Option<i64>),
    ) -> Result<(), SearchError> {
        let (query, mut are_very_many) = (self.query, false);
        let steps = SCAN_STEPS.min(sort_steps.unwrap_or(i64::MAX));
        for Run { plan, sort_key } in runs {
            let is_beside_page = cursor(query).is_some_and(|cursor| query.compare(sort_key, cursor).is_lt())
                || self.last().is_some_and(|last| query.compare(sort_key, last).is_gt());
            if is_beside_page || !are_very_many && self.merge_within(steps, reader, &items(plan))? {
                continue;
            }
            let count = || reader.count(matching, SORTED_COUNT_MAX, &mut { COUNT_STEPS_MAX });
            if sort_steps.is_some() || !are_very_many && matches!(count()?, (..SORTED_COUNT_MAX, true)) {
                return merge(query, &items(&Plan::ByFilter), reader, &mut self.merged);
            }
            are_very_many = true;
            merge(query, &items(plan), reader, &mut self.merged)?;
        }
        Ok(())
    }

    /// Returns whether the statement has ended within these steps, and those for its items.
    fn merge_within(&mut self, steps: i64, reader: &Reader, items: &Sql) -> Result<bool, SearchError> {
        let steps = steps + SCAN_STEPS_PER_ITEM * self.merged.wanted as i64;
        match reader.limited(steps, || merge(self.query, items, reader, &mut self.merged)) {
            Err(SearchError::TimedOut) => Ok(false),
            result => result.map(|()| true),
        }
    }

    fn finish(self) -> Result<Found, SearchError> {
        let Merged { found, is_truncated, wanted, .. } = self.merged;
        let has_all =
            !is_truncated && found.len() < wanted && matches!(self.query.page.start, Start::Offset(_));
        let has_more = !has_all && (self.has_more || self.total >= SEARCH_COUNT_MAX);
        let total = self.total.max(found.len() as u64);
        let item =
            |Row { sort_key, values }| Ok(Item { sort_key, json: render::item(self.query.entity, &values)? });
        Ok(Found {
            items: found.into_iter().map(item).collect::<Result<_, _>>()?,
            total,
            has_more,
            is_truncated,
        })
    }
}

fn complete((count, is_complete): (u64, bool)) -> Result<u64, SearchError> {
    if is_complete { Ok(count) } else { Err(SearchError::TimedOut) }
}

/// Adds the items of a database to those of the others, and keeps the first ones.
fn merge(query: &Query, items: &Sql, reader: &Reader, merged: &mut Merged) -> Result<(), SearchError> {
    let key_length = query.sort.len() + 1;
    let read = |row: &rusqlite::Row<'_>, columns: std::ops::Range<usize>| {
        let value = |at: usize| match row.get_ref(at)? {
            ValueRef::Integer(number) => Ok(Value::Integer(number)),
            _ => row.get(at).map(Value::Text),
        };
        columns.map(value).collect::<rusqlite::Result<Vec<Value>>>()
    };
    // A definition drains while it does so on any partition.
    let mut returned =
        query.entity.fields.iter().filter(|field| field.is_returned && !field.source.is_empty());
    let draining_state = returned.position(|field| query.entity.is_deployed && field.name == "state");
    let take = |row: &rusqlite::Row<'_>| {
        let sort_key = read(row, 0..key_length)?;
        let at =
            merged.found.partition_point(|other| query.compare(&other.sort_key, &sort_key) == Ordering::Less);
        // Items arrive in order, so no later one can be on the page either.
        if at >= merged.wanted {
            return Ok(false);
        }
        // All partitions have the same deployed resources, and a second plan finds the items of the first one again.
        if merged.found.get(at).is_none_or(|other| other.sort_key != sort_key) {
            merged.insert(at, Row { sort_key, values: read(row, key_length..row.as_ref().column_count())? });
        } else if let Some(state) = draining_state {
            let values = read(row, key_length..row.as_ref().column_count())?;
            if values[state] == Value::Integer(DRAINING) {
                merged.found[at].values = values;
            }
        }
        Ok(true)
    };
    reader.rows(items, take).map(drop)
}
