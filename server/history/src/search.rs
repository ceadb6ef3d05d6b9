//! Answers questions from the files of all partitions.
//!
//! Each file is asked the same; what they give is merged by the order that the question wants. All files of a partition
//! are read as of one moment.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{self, AtomicI64, AtomicU64};

use rusqlite::types::Value;
use rusqlite::{StatementStatus, params_from_iter};
use tidemill_core::time::Clock;

use crate::connections::Lent;
use crate::entity::PROCESS_INSTANCES;
use crate::files::{Day, Files};
use crate::limits::{SEARCH_ANSWER_BYTES_MAX, SEARCH_COUNT_MAX, SEARCH_TIME_MAX};
use crate::part::{Found, Item, Sums, add};
use crate::question::{
    self, Condition, Entity, Field, Kind, MANY, Order, Page, Question, Sql, Start, Test, Way, encode_cursor,
};
use crate::seen::Seen;
use crate::store::{Gate, is_damage};
use crate::tables::{index_of, state};
use crate::{SearchError, render};

/// Steps of SQLite between two looks at the clock.
const STEPS_BETWEEN_LOOKS: i32 = 10_000;
/// Looks at the clock while matches are counted: 300,000 steps take some 50 ms. Beyond, an answer says that there are more.
const COUNT_LOOKS_MAX: i64 = 30;
/// Memory for what was found: an answer of the longest kind with all that was passed over.
const FOUND_BYTES_MAX: usize = 4 * SEARCH_ANSWER_BYTES_MAX;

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
    looks_left: Arc<AtomicI64>,
    seen: Option<Seen>,
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.gate.connections.give_back(self.lent.take().expect("it is given back once"));
    }
}

/// Which files a question is about.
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
        seen: Option<&Seen>,
        clock: &Clock,
        steps: &Arc<AtomicU64>,
    ) -> Result<Vec<Self>, SearchError> {
        let end_ns = clock.monotonic_ns() + SEARCH_TIME_MAX.as_nanos() as u64;
        let looks_left = Arc::new(AtomicI64::new(i64::MAX));
        let _begun = gate.begin();
        let mut wanted = Vec::new();
        if !matches!(scope, Scope::Ended(_)) {
            wanted.push((files.running(), None));
        }
        if let Scope::Since(first) | Scope::Ended(first) = scope {
            let days = files.days()?.into_iter().filter(|day| *day >= first);
            wanted.extend(days.map(|day| (files.day(day), Some(day))));
        }
        let definitions = files.definitions();
        let open = |(path, day): (PathBuf, Option<Day>)| {
            let lent = gate.connections.take(&path, Some(&definitions), seen)?;
            let lent = Some(begin(lent, &["main", "d"], (clock, end_ns), &looks_left)?);
            let (steps, looks_left, seen) = (Arc::clone(steps), Arc::clone(&looks_left), seen.cloned());
            Ok(Self { lent, gate: Arc::clone(gate), day, steps, looks_left, seen })
        };
        wanted.into_iter().map(open).collect()
    }

    /// Opens a file that has nothing beside it, as of now.
    pub fn open_alone(path: &Path, gate: &Arc<Gate>, clock: &Clock) -> Result<Self, SearchError> {
        let end_ns = clock.monotonic_ns() + SEARCH_TIME_MAX.as_nanos() as u64;
        let _begun = gate.begin();
        let looks_left = Arc::new(AtomicI64::new(i64::MAX));
        let lent = gate.connections.take(path, None, None)?;
        let lent = Some(begin(lent, &["main"], (clock, end_ns), &looks_left)?);
        Ok(Self { lent, gate: Arc::clone(gate), day: None, steps: Arc::default(), looks_left, seen: None })
    }

    /// Whether all of it comes behind an item, in the order of a question.
    fn is_behind(&self, question: &Question, item: &Row) -> bool {
        let (Some(day), Some((field, _))) = (self.day, question.sort.first()) else { return false };
        let is_of_its_time = matches!(field.kind, Kind::Date) && !PLANNED.contains(&field.name);
        let is_newest_first = !orders(question)[0];
        is_of_its_time
            && is_newest_first
            && matches!(item.place[0], Value::Integer(time_ms) if time_ms >= day.end_ms())
    }

    /// Adds up the numbers of all rows by the names in front of them.
    pub fn add_up(&self, sql: &Sql, name_count: usize, sums: &mut Sums) -> Result<(), SearchError> {
        self.rows(sql, |row| {
            let names = (0..name_count).map(|at| row.get(at)).collect::<rusqlite::Result<Vec<String>>>()?;
            let columns = row.as_ref().column_count();
            // A sum over no rows is NULL.
            let number = |at| row.get::<_, Option<i64>>(at).map(Option::unwrap_or_default);
            let numbers = (name_count..columns).map(number).collect::<rusqlite::Result<Vec<i64>>>()?;
            add(sums, names, &numbers);
            Ok(true)
        })
    }

    /// Calls `take` with each row; it says whether to go on.
    pub fn rows(
        &self,
        sql: &Sql,
        mut take: impl FnMut(&rusqlite::Row<'_>) -> rusqlite::Result<bool>,
    ) -> Result<(), SearchError> {
        let text = self.seen.as_ref().map_or(Cow::Borrowed(&*sql.text), |seen| seen.rewritten(&sql.text));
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
    mut lent: Lent,
    databases: &[&str],
    (clock, end_ns): (&Clock, u64),
    looks_left: &Arc<AtomicI64>,
) -> rusqlite::Result<Lent> {
    let (clock, looks_left) = (clock.clone(), Arc::clone(looks_left));
    let is_late = move || {
        let is_last = looks_left.fetch_sub(1, atomic::Ordering::Relaxed) <= 0;
        is_last || clock.monotonic_ns() > end_ns
    };
    lent.connection.progress_handler(STEPS_BETWEEN_LOOKS, Some(is_late))?;
    lent.connection.execute_batch("BEGIN")?;
    for database in databases {
        let sql = format!("SELECT 1 FROM {database}.sqlite_schema LIMIT 1");
        lent.connection.prepare_cached(&sql)?.query_row([], |_| Ok(()))?;
    }
    Ok(lent)
}

/// A row that was found: the values that it is sorted by, its key last, and those that are shown.
struct Row {
    place: Vec<Value>,
    shown: Vec<Value>,
}

impl Row {
    fn byte_count(&self) -> usize {
        let text = |value: &Value| if let Value::Text(text) = value { text.len() } else { 0 };
        size_of::<Self>()
            + self
                .place
                .iter()
                .chain(&self.shown)
                .map(|value| size_of::<Value>() + text(value))
                .sum::<usize>()
    }
}

/// The first ones of all, in the order of the question.
struct Merged {
    found: Vec<Row>,
    /// So many are wanted; fewer once they take too much memory, which ends the page early.
    wanted: usize,
    bytes: usize,
    is_cut: bool,
}

impl Merged {
    fn insert(&mut self, at: usize, item: Row) {
        self.bytes += item.byte_count();
        self.found.insert(at, item);
        while self.found.len() > self.wanted || (self.bytes > FOUND_BYTES_MAX && self.found.len() > 1) {
            self.is_cut |= self.found.len() <= self.wanted;
            let gone = self.found.pop().expect("there is one");
            self.bytes -= gone.byte_count();
            self.wanted = self.wanted.min(self.found.len());
        }
    }
}

/// Whether only what runs can pass a test.
fn asks_for_running(entity: &Entity, field: &Field, test: &Test) -> bool {
    let runs = |state: &Value| matches!(state, Value::Integer(it) if entity.running_states.contains(it));
    match (field.sql, test) {
        ("t.state", Test::Compare("=", state)) => runs(state),
        ("t.state", Test::In(true, states)) => states.iter().all(runs),
        // What has ended has no element that runs, no open incident and no job that waits.
        ("e.state", Test::Compare("=", state)) => *state == Value::Integer(state::ACTIVE),
        ("i.message" | "i.message_hash", _) => true,
        (_, Test::Compare("=", Value::Integer(flag))) => *flag == 1 && field.is_of_running,
        _ => false,
    }
}

/// The files that a question needs.
pub fn scope(question: &Question) -> Scope {
    let all = match &question.filter {
        Condition::All(all) => &all[..],
        _ => &[],
    };
    let entity = question.entity;
    let is_of_running = |condition: &Condition| {
        let Condition::Is(field, test) = condition else { return false };
        asks_for_running(entity, field, test)
    };
    if entity.is_deployed || all.iter().any(is_of_running) {
        return Scope::Running;
    }
    let first_days = all.iter().filter_map(|condition| match condition {
        Condition::Is(field, Test::Compare(">" | ">=" | "=", Value::Integer(time_ms)))
            if matches!(field.kind, Kind::Date) && !PLANNED.contains(&field.name) =>
        {
            Some(Day::of(*time_ms))
        }
        _ => None,
    });
    let first = first_days.max().unwrap_or(Day::MIN);
    // Only instances themselves leave the running ones as soon as they end.
    let has_ended = |condition: &Condition| match condition {
        Condition::Is(field, Test::Compare("=", state)) => {
            field.sql == "t.state" && *state != Value::Integer(state::ACTIVE)
        }
        _ => false,
    };
    let is_instance = entity.name == PROCESS_INSTANCES.name;
    if is_instance && all.iter().any(has_ended) { Scope::Ended(first) } else { Scope::Since(first) }
}

/// Answers a question from these files alone: JSON with items and page.
pub fn search(question: &Question, readers: &[Reader]) -> Result<String, SearchError> {
    Ok(answer(question, vec![find(question, readers)?]))
}

/// The first items that these files have, from the start of the page on.
pub fn find(question: &Question, readers: &[Reader]) -> Result<Found, SearchError> {
    let Page { start, limit } = &question.page;
    let offset = if let Start::Offset(offset) = start { *offset } else { 0 };
    let wanted = offset + limit;
    let mut merged = Merged { found: Vec::new(), wanted, bytes: 0, is_cut: false };
    let mut looked = Vec::new();
    for reader in readers {
        let last = merged.found.get(merged.wanted.wrapping_sub(1));
        if last.is_some_and(|last| reader.is_behind(question, last)) {
            looked.push(Looked::default());
            continue;
        }
        let are_many = probe(question, reader)?;
        let (way, few) = way(question, reader, &are_many)?;
        let all = merge(question, &question::items(question, &way, &are_many, wanted), reader, &mut merged)?;
        let count = few.or(all.filter(|all| *all < wanted && matches!(start, Start::Offset(_))));
        looked.push(Looked { are_many: Some(are_many), count });
    }
    let Merged { found, is_cut, .. } = merged;
    let is_whole = !is_cut && found.len() < *limit && *start == Start::Offset(0);
    let (total, has_more) =
        if is_whole { (found.len() as u64, false) } else { total(question, readers, looked)? };
    let item = |Row { place, shown }| Item { place, json: render::item(question.entity, &shown) };
    Ok(Found { items: found.into_iter().map(item).collect(), total, has_more, is_cut })
}

/// What is known of a file once its items were taken.
#[derive(Default)]
struct Looked {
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
fn probe(question: &Question, reader: &Reader) -> Result<Vec<bool>, SearchError> {
    if question.entity.is_deployed {
        return Ok(Vec::new());
    }
    let probes = question::probes(&question.filter).into_iter();
    probes.map(|probe| Ok(count_up_to(reader, probe.sql, probe.many)? == probe.many)).collect()
}

/// How a file is gone through so that it costs little, however much is in it: rows that few conditions lead to are
/// found by these, and many are met soon in any order. Also says how many match, where these are few and were counted.
fn way(question: &Question, reader: &Reader, are_many: &[bool]) -> Result<(Way, Option<usize>), SearchError> {
    if question.entity.is_deployed {
        return Ok((Way::ByFilter, None));
    }
    let index = match question.sort.first() {
        None => None,
        Some((field, _)) => match index_of(question.entity.from, field.sql) {
            Some(index) => Some(index),
            None => return Ok((Way::ByFilter, None)),
        },
    };
    let count = count_up_to(reader, question::matching(question, are_many), MANY)?;
    Ok(if count == MANY { (Way::InOrder(index), None) } else { (Way::ByFilter, Some(count)) })
}

/// Adds what a file has to what was found in others, and keeps the first ones of all. Gives how many items it has, where
/// all were looked at.
fn merge(
    question: &Question,
    items: &Sql,
    reader: &Reader,
    merged: &mut Merged,
) -> Result<Option<usize>, SearchError> {
    let place_count = question.sort.len() + 1;
    let orders = orders(question);
    let in_order = |one: &Row, other: &Row| compare(&one.place, &other.place, &orders);
    let mut count = Some(0);
    reader.rows(items, |row| {
        let columns = row.as_ref().column_count();
        let value = |at: usize| row.get::<_, Value>(at);
        let place = (0..place_count).map(value).collect::<rusqlite::Result<_>>()?;
        let shown = (place_count..columns).map(value).collect::<rusqlite::Result<_>>()?;
        let item = Row { place, shown };
        // Files give their items in order: behind the last one that is wanted comes no other.
        let Merged { found, wanted, .. } = &*merged;
        let is_behind = found.len() >= *wanted && in_order(&item, &found[wanted - 1]) != Ordering::Less;
        let is_known = question.entity.is_deployed && found.iter().any(|other| other.place == item.place);
        if !is_behind && !is_known {
            let at = found.partition_point(|other| in_order(other, &item) == Ordering::Less);
            merged.insert(at, item);
        }
        count = count.filter(|_| !is_behind).map(|count| count + 1);
        Ok(!is_behind)
    })?;
    Ok(count)
}

/// Whether each value of a place is in ascending order, from the start of the page on.
fn orders(question: &Question) -> Vec<bool> {
    let is_reversed = matches!(question.page.start, Start::Before(_));
    let orders = question.sort.iter().map(|(_, order)| *order).chain([Order::Ascending]);
    orders.map(|order| (order == Order::Ascending) != is_reversed).collect()
}

fn compare(one: &[Value], other: &[Value], ascending: &[bool]) -> Ordering {
    let pairs = one.iter().zip(other).zip(ascending);
    let mut orders = pairs.map(|((one, other), is_ascending)| {
        let order = match (one, other) {
            (Value::Integer(one), Value::Integer(other)) => one.cmp(other),
            (Value::Text(one), Value::Text(other)) => one.as_bytes().cmp(other.as_bytes()),
            // Only a broker of another version sends other kinds.
            (one, _) => {
                if matches!(one, Value::Integer(_)) {
                    Ordering::Less
                } else {
                    Ordering::Greater
                }
            }
        };
        if *is_ascending { order } else { order.reverse() }
    });
    orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}

/// How many match in all, and whether there may be more: only so many are counted, and only for so long.
fn total(question: &Question, readers: &[Reader], looked: Vec<Looked>) -> Result<(u64, bool), SearchError> {
    let is_deployed = question.entity.is_deployed;
    if let Some(reader) = readers.first() {
        reader.looks_left.store(COUNT_LOOKS_MAX, atomic::Ordering::Relaxed);
    }
    let (mut count, mut keys) = (0, HashSet::new());
    if !is_deployed {
        count = looked.iter().filter_map(|looked| looked.count).sum::<usize>() as u64;
    }
    for (reader, Looked { are_many, .. }) in
        readers.iter().zip(looked).filter(|(_, looked)| is_deployed || looked.count.is_none())
    {
        if count >= SEARCH_COUNT_MAX {
            break;
        }
        let counted = are_many.map_or_else(|| probe(question, reader), Ok).and_then(|are_many| {
            reader.rows(&question::matching(question, &are_many), |row| {
                if is_deployed {
                    keys.insert(row.get::<_, i64>(0)?);
                } else {
                    count += 1;
                }
                Ok(count < SEARCH_COUNT_MAX)
            })
        });
        match counted {
            Err(SearchError::TooLong) => return Ok((count + keys.len() as u64, true)),
            counted => counted?,
        }
    }
    let count = count + keys.len() as u64;
    Ok((count, count >= SEARCH_COUNT_MAX))
}

/// The answer to a question, from what all brokers have found. A page that grows too long ends early, at the side that
/// its reader goes on from.
pub fn answer(question: &Question, parts: Vec<Found>) -> String {
    let (orders, is_deployed) = (orders(question), question.entity.is_deployed);
    let in_order = |one: &Item, other: &Item| compare(&one.place, &other.place, &orders);
    let has_more = parts.iter().any(|part| part.has_more);
    let totals = parts.iter().map(|part| part.total);
    // All partitions know the same definitions.
    let total = if is_deployed { totals.max().unwrap_or(0) } else { totals.sum() };
    let (total, has_more) = (total.min(SEARCH_COUNT_MAX), has_more || total > SEARCH_COUNT_MAX);
    // Behind the last item of a part that was cut others may be missing.
    let cut = parts.iter().filter(|part| part.is_cut).filter_map(|part| part.items.last().cloned());
    let end = cut.min_by(|one, other| in_order(one, other));
    let mut items: Vec<Item> = parts.into_iter().flat_map(|part| part.items).collect();
    items.sort_by(|one, other| in_order(one, other));
    if is_deployed {
        items.dedup_by(|one, other| one.place == other.place);
    }
    if let Some(end) = end {
        items.truncate(items.partition_point(|item| in_order(item, &end) != Ordering::Greater));
    }
    let offset = if let Start::Offset(offset) = question.page.start { offset } else { 0 };
    items.drain(..offset.min(items.len()));
    items.truncate(question.page.limit);

    let mut bytes = 0;
    let is_full = |item: &Item| {
        bytes += item.json.len();
        bytes > SEARCH_ANSWER_BYTES_MAX
    };
    let count = items.iter().position(is_full).map_or(items.len(), |last| last + 1);
    items.truncate(count);
    if matches!(question.page.start, Start::Before(_)) {
        items.reverse();
    }
    let cursor = |item: Option<&Item>| {
        item.map_or("null".to_owned(), |it| format!("\"{}\"", encode_cursor(&it.place)))
    };
    let (start, end) = (cursor(items.first()), cursor(items.last()));
    let items: Vec<String> = items.into_iter().map(|item| item.json).collect();
    format!(
        "{{\"items\":[{}],\"page\":{{\"totalItems\":{total},\"hasMoreTotalItems\":{has_more},\"startCursor\":{start},\
         \"endCursor\":{end}}}}}",
        items.join(",")
    )
}

/// Turns an error of the database into what a client hears.
impl From<rusqlite::Error> for SearchError {
    fn from(error: rusqlite::Error) -> Self {
        match error.sqlite_error_code() {
            Some(rusqlite::ErrorCode::OperationInterrupted) => Self::TooLong,
            _ if is_damage(&error) => Self::Damaged(error.to_string()),
            _ => Self::Failed(error.to_string()),
        }
    }
}
