//! Answers queries from the files of all partitions.
//!
//! Each file is asked the same; what they give is merged by the order that the query wants. All files of a partition
//! are read as of one moment.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{self, AtomicI64, AtomicU64};

use rusqlite::types::ValueRef;
use rusqlite::{StatementStatus, params_from_iter};
use tidemill_core::time::Clock;
use tidemill_search::Operator::{Eq, Ge, Gt};
use tidemill_search::entity::PROCESS_INSTANCES;
use tidemill_search::limits::{SEARCH_COUNT_MAX, SEARCH_RESPONSE_BYTES_MAX, SEARCH_TIME_MAX};
use tidemill_search::{
    Aggregates, Condition, Entity, Field, Found, Item, Kind, Page, PageRequest, Query, SearchError, Start,
    Test, Value, Visibility, add_to,
};

use crate::connections::Lent;
use crate::files::{Day, Files};
use crate::sql::{self, MANY, Plan, Sql};
use crate::store::{Gate, is_damage};
use crate::tables::{index_of, state};
use crate::{render, visibility};

/// Steps of SQLite between two looks at the clock.
const STEPS_PER_CHECK: i32 = 10_000;
/// Looks at the clock while matches are counted: 300,000 steps take some 50 ms. Beyond, an answer says that there are more.
const COUNT_CHECKS_MAX: i64 = 30;
/// Memory for what was found: an answer of the longest kind with all that was passed over.
const FOUND_BYTES_MAX: usize = 4 * SEARCH_RESPONSE_BYTES_MAX;

/// A file that is read as of one moment.
pub struct Reader {
    /// There until the end.
    lent: Option<Lent>,
    gate: Arc<Gate>,
    /// The day on which all of it has ended; `None` for what runs.
    day: Option<Day>,
    /// Steps that searches have taken.
    steps: Arc<AtomicU64>,
    /// Looks at the clock that are left to the whole search.
    checks_left: Arc<AtomicI64>,
    visibility: Option<Visibility>,
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.gate.connections.give_back(self.lent.take().expect("it is given back once"));
    }
}

/// Which files a query is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// What runs.
    Running,
    /// What runs, and what has ended since this day.
    Since(Day),
    /// What has ended since this day.
    Ended(Day),
}

impl Scope {
    /// What runs and what has ended.
    pub const ALL: Self = Self::Since(Day::MIN);
}

/// Dates that lie ahead of what they belong to. All others of a row are those of its day or earlier.
const PLANNED: [&str; 3] = ["dueDate", "followUpDate", "deadline"];

impl Reader {
    /// Opens the files of a partition, all as of now. Each ends what takes longer than a search may.
    pub fn open_all(
        files: &Files,
        gate: &Arc<Gate>,
        scope: Scope,
        visibility: Option<&Visibility>,
        clock: &Clock,
        steps: &Arc<AtomicU64>,
    ) -> Result<Vec<Self>, SearchError> {
        let end_ns = clock.monotonic_ns() + SEARCH_TIME_MAX.as_nanos() as u64;
        let checks_left = Arc::new(AtomicI64::new(i64::MAX));
        let _begun = gate.begin();
        let mut wanted = Vec::new();
        if !matches!(scope, Scope::Ended(_)) {
            wanted.push((files.running(), None));
        }
        if let Scope::Since(first) | Scope::Ended(first) = scope {
            let days = files.days().map_err(SearchError::storage)?.into_iter().filter(|day| *day >= first);
            wanted.extend(days.map(|day| (files.day(day), Some(day))));
        }
        let definitions = files.definitions();
        let open = |(path, day): (PathBuf, Option<Day>)| {
            let lent = gate.connections.take(&path, Some(&definitions), visibility);
            let lent = Some(
                begin(lent, &["main", "d"], (clock, end_ns), &checks_left)
                    .map_err(|error| search_error(&error))?,
            );
            let (steps, checks_left, visibility) =
                (Arc::clone(steps), Arc::clone(&checks_left), visibility.cloned());
            Ok(Self { lent, gate: Arc::clone(gate), day, steps, checks_left, visibility })
        };
        wanted.into_iter().map(open).collect()
    }

    /// Opens a file that has nothing beside it, as of now.
    pub fn open_alone(path: &Path, gate: &Arc<Gate>, clock: &Clock) -> Result<Self, SearchError> {
        let end_ns = clock.monotonic_ns() + SEARCH_TIME_MAX.as_nanos() as u64;
        let _begun = gate.begin();
        let checks_left = Arc::new(AtomicI64::new(i64::MAX));
        let lent = gate.connections.take(path, None, None);
        let lent = Some(
            begin(lent, &["main"], (clock, end_ns), &checks_left).map_err(|error| search_error(&error))?,
        );
        Ok(Self {
            lent,
            gate: Arc::clone(gate),
            day: None,
            steps: Arc::default(),
            checks_left,
            visibility: None,
        })
    }

    /// Whether all of it comes behind an item, in the order of a query.
    fn is_after(&self, query: &Query, item: &Row) -> bool {
        let (Some(day), Some((field, _))) = (self.day, query.sort.first()) else { return false };
        let is_of_its_time = matches!(field.kind, Kind::Date) && !PLANNED.contains(&field.name);
        let is_newest_first = query.scan_directions().next() == Some(false);
        is_of_its_time
            && is_newest_first
            && matches!(item.sort_key[0], Value::Integer(time_ms) if time_ms >= day.end_ms())
    }

    /// Adds up the numbers of all rows by the names in front of them.
    pub fn add_up(&self, sql: &Sql, name_count: usize, sums: &mut Aggregates) -> Result<(), SearchError> {
        self.rows(sql, |row| {
            let names = (0..name_count).map(|at| row.get(at)).collect::<rusqlite::Result<Vec<String>>>()?;
            let columns = row.as_ref().column_count();
            // A sum over no rows is NULL.
            let number = |at| row.get::<_, Option<i64>>(at).map(Option::unwrap_or_default);
            let numbers = (name_count..columns).map(number).collect::<rusqlite::Result<Vec<i64>>>()?;
            add_to(sums, names, &numbers);
            Ok(true)
        })
    }

    /// Calls `take` with each row; it says whether to go on.
    pub fn rows(
        &self,
        sql: &Sql,
        take: impl FnMut(&rusqlite::Row<'_>) -> rusqlite::Result<bool>,
    ) -> Result<(), SearchError> {
        self.run(sql, take).map_err(|error| search_error(&error))
    }

    fn run(
        &self,
        sql: &Sql,
        mut take: impl FnMut(&rusqlite::Row<'_>) -> rusqlite::Result<bool>,
    ) -> rusqlite::Result<()> {
        let text = self
            .visibility
            .as_ref()
            .map_or(Cow::Borrowed(&*sql.text), |visibility| visibility::rewritten(visibility, &sql.text));
        let connection = &self.lent.as_ref().expect("it is there until the end").connection;
        let mut statement = connection.prepare_cached(&text)?;
        let mut rows = statement.query(params_from_iter(&sql.parameters))?;
        while let Some(row) = rows.next()? {
            if !take(row)? {
                break;
            }
        }
        drop(rows);
        let steps = u64::try_from(statement.reset_status(StatementStatus::VmStep)).unwrap_or(0);
        self.steps.fetch_add(steps, atomic::Ordering::Relaxed);
        Ok(())
    }
}

/// Begins to read these databases of a connection. It ends what takes longer than a search may.
fn begin(
    lent: rusqlite::Result<Lent>,
    databases: &[&str],
    (clock, end_ns): (&Clock, u64),
    checks_left: &Arc<AtomicI64>,
) -> rusqlite::Result<Lent> {
    let (mut lent, clock, checks_left) = (lent?, clock.clone(), Arc::clone(checks_left));
    let is_late = move || {
        let is_last = checks_left.fetch_sub(1, atomic::Ordering::Relaxed) <= 0;
        is_last || clock.monotonic_ns() > end_ns
    };
    lent.connection.progress_handler(STEPS_PER_CHECK, Some(is_late))?;
    lent.connection.execute_batch("BEGIN")?;
    for database in databases {
        let sql = format!("SELECT 1 FROM {database}.sqlite_schema LIMIT 1");
        lent.connection.prepare_cached(&sql)?.query_row([], |_| Ok(()))?;
    }
    Ok(lent)
}

/// A row that was found: the values that it is sorted by, its key last, and those that are values.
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

/// The first ones of all, in the order of the query.
struct Merged {
    found: Vec<Row>,
    /// So many are wanted; fewer once they take too much memory, which ends the page early.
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

/// Whether only what runs can pass a test.
fn requires_running(entity: &Entity, field: &Field, test: &Test) -> bool {
    let runs = |state: &Value| matches!(state, Value::Integer(it) if entity.running_states.contains(it));
    match (field.source, test) {
        ("t.state", Test::Compare(Eq, state)) => runs(state),
        ("t.state", Test::In(true, states)) => states.iter().all(runs),
        // What has ended has no element that runs, no open incident and no job that waits.
        ("e.state", Test::Compare(Eq, state)) => *state == Value::Integer(state::ACTIVE),
        ("i.message" | "i.message_hash", _) => true,
        (_, Test::Compare(Eq, Value::Integer(flag))) => *flag == 1 && field.is_of_running,
        _ => false,
    }
}

/// The files that a query needs.
pub fn scope(query: &Query) -> Scope {
    let all = query.filter.conjuncts();
    let entity = query.entity;
    let is_of_running = |condition: &Condition| {
        let Condition::Is(field, test) = condition else { return false };
        requires_running(entity, field, test)
    };
    if entity.is_deployed || all.iter().any(is_of_running) {
        return Scope::Running;
    }
    let first_days = all.iter().filter_map(|condition| match condition {
        Condition::Is(field, Test::Compare(Gt | Ge | Eq, Value::Integer(time_ms)))
            if matches!(field.kind, Kind::Date) && !PLANNED.contains(&field.name) =>
        {
            Some(Day::of(*time_ms))
        }
        _ => None,
    });
    let first = first_days.max().unwrap_or(Day::MIN);
    // Only instances themselves leave the running ones as soon as they end.
    let has_ended = |condition: &Condition| match condition {
        Condition::Is(field, Test::Compare(Eq, state)) => {
            field.source == "t.state" && *state != Value::Integer(state::ACTIVE)
        }
        _ => false,
    };
    let is_instance = entity.name == PROCESS_INSTANCES.name;
    if is_instance && all.iter().any(has_ended) { Scope::Ended(first) } else { Scope::Since(first) }
}

/// Evaluates a query on these files only.
pub fn search(query: &Query, readers: &[Reader]) -> Result<Page, SearchError> {
    Page::merge(query, vec![find(query, readers)?])
}

/// The first items that these files have, from the start of the page on.
pub fn find(query: &Query, readers: &[Reader]) -> Result<Found, SearchError> {
    let PageRequest { start, limit } = &query.page;
    let wanted = query.page.offset() + limit;
    let mut merged = Merged { found: Vec::new(), wanted, bytes: 0, is_truncated: false };
    let mut scanned = Vec::new();
    for reader in readers {
        let last = merged.found.get(merged.wanted.wrapping_sub(1));
        if last.is_some_and(|last| reader.is_after(query, last)) {
            scanned.push(Scanned::default());
            continue;
        }
        let are_many = probe(query, reader)?;
        let (plan, few) = plan(query, reader, &are_many)?;
        let all = merge(query, &sql::items(query, &plan, &are_many, wanted), reader, &mut merged)?;
        let count = few.or(all.filter(|all| *all < wanted && matches!(start, Start::Offset(_))));
        scanned.push(Scanned { are_many: Some(are_many), count });
    }
    let Merged { found, is_truncated, .. } = merged;
    let is_whole = !is_truncated && found.len() < *limit && *start == Start::Offset(0);
    let (total, has_more) =
        if is_whole { (found.len() as u64, false) } else { total(query, readers, scanned)? };
    let item = |Row { sort_key, values }| Ok(Item { sort_key, json: render::item(query.entity, &values)? });
    Ok(Found { items: found.into_iter().map(item).collect::<Result<_, _>>()?, total, has_more, is_truncated })
}

/// What is known of a file once its items were taken.
#[derive(Default)]
struct Scanned {
    /// What [`probe`] has found.
    are_many: Option<Vec<bool>>,
    /// How many items match.
    count: Option<usize>,
}

/// The first of a file's matches, up to so many.
fn count_up_to(reader: &Reader, mut sql: Sql, limit: usize) -> Result<usize, SearchError> {
    sql.text.push_str(&format!(" LIMIT {limit}"));
    let mut count = 0;
    reader.rows(&sql, |_| {
        count += 1;
        Ok(true)
    })?;
    Ok(count)
}

/// Which parts of the filter have many matches in a file.
fn probe(query: &Query, reader: &Reader) -> Result<Vec<bool>, SearchError> {
    if query.entity.is_deployed {
        return Ok(Vec::new());
    }
    let probes = sql::probes(&query.filter).into_iter();
    probes.map(|probe| Ok(count_up_to(reader, probe.sql, probe.many)? == probe.many)).collect()
}

/// How a file is gone through so that it costs little, however much is in it: rows that few conditions lead to are
/// found by these, and many are met soon in any order. Also says how many match, where these are few and were counted.
fn plan(query: &Query, reader: &Reader, are_many: &[bool]) -> Result<(Plan, Option<usize>), SearchError> {
    if query.entity.is_deployed {
        return Ok((Plan::ByFilter, None));
    }
    let index = match query.sort.first() {
        None => None,
        Some((field, _)) => match index_of(query.entity.from, field.source) {
            Some(index) => Some(index),
            None => return Ok((Plan::ByFilter, None)),
        },
    };
    let count = count_up_to(reader, sql::matching(query, are_many), MANY)?;
    Ok(if count == MANY { (Plan::InOrder(index), None) } else { (Plan::ByFilter, Some(count)) })
}

/// Adds what a file has to what was found in others, and keeps the first ones of all. Gives how many items it has, where
/// all were looked at.
fn merge(
    query: &Query,
    items: &Sql,
    reader: &Reader,
    merged: &mut Merged,
) -> Result<Option<usize>, SearchError> {
    let key_length = query.sort.len() + 1;
    let in_order = |one: &Row, other: &Row| query.compare(&one.sort_key, &other.sort_key);
    let mut count = Some(0);
    reader.rows(items, |row| {
        let columns = row.as_ref().column_count();
        let value = |at: usize| match row.get_ref(at)? {
            ValueRef::Integer(number) => Ok(Value::Integer(number)),
            _ => row.get(at).map(Value::Text),
        };
        let sort_key = (0..key_length).map(value).collect::<rusqlite::Result<_>>()?;
        let values = (key_length..columns).map(value).collect::<rusqlite::Result<_>>()?;
        let item = Row { sort_key, values };
        // Files give their items in order: behind the last one that is wanted comes no other.
        let Merged { found, wanted, .. } = &*merged;
        let is_after = found.len() >= *wanted && in_order(&item, &found[wanted - 1]) != Ordering::Less;
        let is_known = query.entity.is_deployed && found.iter().any(|other| other.sort_key == item.sort_key);
        if !is_after && !is_known {
            let at = found.partition_point(|other| in_order(other, &item) == Ordering::Less);
            merged.insert(at, item);
        }
        count = count.filter(|_| !is_after).map(|count| count + 1);
        Ok(!is_after)
    })?;
    Ok(count)
}

/// How many match in all, and whether there may be more: only so many are counted, and only for so long.
fn total(query: &Query, readers: &[Reader], scanned: Vec<Scanned>) -> Result<(u64, bool), SearchError> {
    let is_deployed = query.entity.is_deployed;
    if let Some(reader) = readers.first() {
        reader.checks_left.store(COUNT_CHECKS_MAX, atomic::Ordering::Relaxed);
    }
    let (mut count, mut keys) = (0, HashSet::new());
    if !is_deployed {
        count = scanned.iter().filter_map(|scanned| scanned.count).sum::<usize>() as u64;
    }
    for (reader, Scanned { are_many, .. }) in
        readers.iter().zip(scanned).filter(|(_, scanned)| is_deployed || scanned.count.is_none())
    {
        if count >= SEARCH_COUNT_MAX {
            break;
        }
        let counted = are_many.map_or_else(|| probe(query, reader), Ok).and_then(|are_many| {
            reader.rows(&sql::matching(query, &are_many), |row| {
                if is_deployed {
                    keys.insert(row.get::<_, i64>(0)?);
                } else {
                    count += 1;
                }
                Ok(count < SEARCH_COUNT_MAX)
            })
        });
        match counted {
            Err(SearchError::TimedOut) => return Ok((count + keys.len() as u64, true)),
            counted => counted?,
        }
    }
    let count = count + keys.len() as u64;
    Ok((count, count >= SEARCH_COUNT_MAX))
}

/// Classifies an error of the database.
fn search_error(error: &rusqlite::Error) -> SearchError {
    match error.sqlite_error_code() {
        Some(rusqlite::ErrorCode::OperationInterrupted) => SearchError::TimedOut,
        _ if is_damage(error) => SearchError::Corrupt(error.to_string()),
        _ => SearchError::storage(error),
    }
}
