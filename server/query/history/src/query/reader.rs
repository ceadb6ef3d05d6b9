//! Runs SQL on one database, within the limits of a search.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};

use rusqlite::{Connection, StatementStatus, params_from_iter};
use tidemill_core::time::Clock;
use tidemill_search::limits::SEARCH_TIME_MAX;
use tidemill_search::{SearchError, Visibility};

use super::connections::{Lent, Main, Target};
use super::sql::Sql;
use super::visibility;
use crate::database::is_corruption;
use crate::gate::{Databases, Gate};
use crate::list_items;

/// Steps of SQLite between two checks of the limits.
const STEPS_PER_CHECK: i64 = 1_000;

/// The limits of one search.
pub struct Limits {
    pub(super) clock: Clock,
    deadline_ns: u64,
    /// The steps that the current statement may still take.
    steps_left: AtomicI64,
    /// The steps of all searches.
    total_steps: Arc<AtomicU64>,
    pub(super) visibility: Option<Visibility>,
}

impl Limits {
    /// The limits of a search that starts now.
    pub fn new(clock: &Clock, total_steps: &Arc<AtomicU64>, visibility: Option<Visibility>) -> Arc<Self> {
        let deadline_ns = clock.monotonic_ns() + SEARCH_TIME_MAX.as_nanos() as u64;
        let (steps_left, total_steps) = (AtomicI64::new(i64::MAX), Arc::clone(total_steps));
        Arc::new(Self { clock: clock.clone(), deadline_ns, steps_left, total_steps, visibility })
    }

    /// Whether half of the time has passed.
    pub(super) fn is_half_over(&self) -> bool {
        self.clock.monotonic_ns() + SEARCH_TIME_MAX.as_nanos() as u64 / 2 > self.deadline_ns
    }

    /// Accounts for work outside of SQLite, and fails after the deadline.
    pub(super) fn charge(&self, steps: u64) -> Result<(), SearchError> {
        self.total_steps.fetch_add(steps, Relaxed);
        if self.clock.monotonic_ns() > self.deadline_ns { Err(SearchError::TimedOut) } else { Ok(()) }
    }
}

/// A read transaction on a database.
pub struct Reader {
    /// `None` only while it is dropped.
    lent: Option<Lent>,
    gate: Arc<Gate>,
    pub(super) limits: Arc<Limits>,
    /// Whether the values of variables must be combined with their changed items.
    pub(super) has_list_items: bool,
    /// The engine's time at the start of the search.
    pub(super) now_ms: i64,
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.gate.connections.give_back(self.lent.take().expect("it is returned once"));
    }
}

impl Reader {
    /// Opens a file that has no definitions.
    pub fn open_alone(
        path: &std::path::Path,
        gate: &Arc<Gate>,
        limits: &Arc<Limits>,
    ) -> Result<Self, SearchError> {
        let _catalog = gate.read();
        Self::open(Target { main: Main::File(path.to_owned()), ..Target::default() }, None, gate, limits)
            .map_err(search_error)
    }

    pub(super) fn open(
        target: Target,
        databases: Option<&Databases>,
        gate: &Arc<Gate>,
        limits: &Arc<Limits>,
    ) -> rusqlite::Result<Self> {
        let (mut lent, own) = (gate.connections.take(target, databases)?, Arc::clone(limits));
        let is_exceeded =
            move || own.steps_left.fetch_sub(STEPS_PER_CHECK, Relaxed) <= 0 || own.charge(0).is_err();
        lent.connection.progress_handler(STEPS_PER_CHECK as i32, Some(is_exceeded))?;
        lent.connection.prepare_cached("BEGIN")?.execute([])?;
        // The first read fixes the transaction's snapshot.
        lent.connection
            .prepare_cached("SELECT 1 FROM main.sqlite_schema LIMIT 1")?
            .query_row([], |_| Ok(()))?;
        Ok(Self {
            lent: Some(lent),
            gate: Arc::clone(gate),
            limits: Arc::clone(limits),
            has_list_items: false,
            now_ms: 0,
        })
    }

    pub(super) fn connection(&self) -> &Connection {
        &self.lent.as_ref().expect("it is not dropped").connection
    }

    /// Calls `take` with each row, until it returns `false`. Returns the steps that this took.
    pub(super) fn rows(
        &self,
        sql: &Sql,
        mut take: impl FnMut(&rusqlite::Row<'_>) -> rusqlite::Result<bool>,
    ) -> Result<i64, SearchError> {
        let rewritten = |visibility| visibility::rewritten(visibility, &sql.text);
        let mut text = self.limits.visibility.as_ref().map_or(Cow::Borrowed(&*sql.text), rewritten);
        for alias in ["t", "v"].into_iter().filter(|_| self.has_list_items) {
            text = text.replace(&format!("{alias}.value"), &list_items::current_value(alias)).into();
        }
        self.lent.as_ref().expect("it is not dropped").session.reset(Some(&self.limits), self.now_ms);
        let mut run = || {
            let mut statement = self.connection().prepare_cached(&text)?;
            let mut rows = statement.query(params_from_iter(&sql.parameters))?;
            while let Some(row) = rows.next()?
                && take(row)?
            {}
            drop(rows);
            Ok(i64::from(statement.reset_status(StatementStatus::VmStep)))
        };
        let steps = run().map_err(search_error)?;
        self.limits.total_steps.fetch_add(steps.unsigned_abs(), Relaxed);
        Ok(steps)
    }

    /// Statements in `run` time out after this many steps.
    pub(super) fn limited<T>(&self, steps: i64, run: impl FnOnce() -> T) -> T {
        self.limits.steps_left.store(steps, Relaxed);
        let result = run();
        self.limits.steps_left.store(i64::MAX, Relaxed);
        result
    }

    /// Counts rows up to `limit`, and subtracts the steps from `budget`. The flag is false if the budget did not suffice.
    pub(super) fn count(&self, sql: &Sql, limit: u64, budget: &mut i64) -> Result<(u64, bool), SearchError> {
        let mut count = 0;
        let take = |_: &rusqlite::Row<'_>| {
            count += 1;
            Ok(count < limit)
        };
        let steps = self.limited(*budget, || self.rows(sql, take));
        match steps {
            Ok(steps) => *budget -= steps,
            Err(SearchError::TimedOut) => *budget = 0,
            Err(error) => return Err(error),
        }
        Ok((count, steps.is_ok()))
    }
}

/// Classifies an error of the database.
pub(super) fn search_error(error: rusqlite::Error) -> SearchError {
    match error.sqlite_error_code() {
        Some(rusqlite::ErrorCode::OperationInterrupted) => SearchError::TimedOut,
        _ if is_corruption(&error) => SearchError::Corrupt(error.to_string()),
        _ => SearchError::storage(error),
    }
}
