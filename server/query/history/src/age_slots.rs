//! Rollups of the start times in `open.db`, so that a report need not read every running instance.
//!
//! A *series* is the running instances of a definition, or the active instances of one of its elements. A *slot* counts those
//! that started after the end of the previous slot, up to its own end. The store appends slots in the background, and triggers
//! keep them correct. The rows after the last slot, and those of a slot in which a range ends, are read from the index.

use rusqlite::{Connection, OptionalExtension, Result, params};
use tidemill_search::analytics::QUARTER_MS;

use crate::running_indexes::{ACTIVE_ELEMENTS, RUNNING_INSTANCES};
use crate::tables::BODY;

/// A definition and one of its elements. An empty ID stands for the process instances.
#[derive(Clone, Debug, Default)]
pub struct Series {
    pub definition: i64,
    pub element_id: String,
}

/// The start times in a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slot {
    /// The end of the range, inclusive.
    pub last_ms: i64,
    pub count: i64,
    /// The sum of the times from each start to the end of the range.
    pub age_ms: i64,
}

/// Creates the table, unless it exists.
pub fn create(connection: &Connection) -> Result<()> {
    connection.execute_batch(
        "CREATE TABLE IF NOT EXISTS main.age_slot (definition INTEGER NOT NULL, element_id TEXT NOT NULL,
           last_ms INTEGER NOT NULL, count INTEGER NOT NULL, age_ms INTEGER NOT NULL,
           PRIMARY KEY (definition, element_id, last_ms)) STRICT, WITHOUT ROWID;
         PRAGMA recursive_triggers = ON",
    )
}

/// Triggers slow down every write, so they are created with the first slot. The rows that `INSERT OR REPLACE` removes fire
/// them only with the pragma in [`create`], which earlier releases do not set.
fn create_triggers(connection: &Connection) -> Result<()> {
    let is_active = format!("@.state = 0 AND @.element_type <> {BODY} AND @.element_id <> ''");
    for (table, element_id, is_counted, columns) in [
        ("instance", "''", "@.ended = 0", "ended"),
        ("element", "@.element_id", &is_active, "element_id, element_type, state"),
    ] {
        let series = format!("definition = @.definition AND element_id = {element_id}");
        let slot = format!(
            "{series} AND last_ms = (SELECT min(last_ms) FROM age_slot WHERE {series} AND last_ms >= @.started)"
        );
        let change = |sign: char| {
            format!(
                "UPDATE age_slot SET count = count {sign} 1, age_ms = age_ms {sign} (last_ms - @.started) WHERE {slot};"
            )
        };
        let (add, remove) =
            (change('+'), change('-') + &format!("DELETE FROM age_slot WHERE {slot} AND count = 0;"));
        let update = format!("UPDATE OF definition, started, {columns}");
        for (name, event, row, body) in [
            ("inserted", "AFTER INSERT".to_owned(), "NEW", &add),
            ("deleted", "AFTER DELETE".to_owned(), "OLD", &remove),
            ("updating", format!("BEFORE {update}"), "OLD", &remove),
            ("updated", format!("AFTER {update}"), "NEW", &add),
        ] {
            let sql = format!(
                "CREATE TRIGGER IF NOT EXISTS main.{table}_{name} {event} ON {table}
                 WHEN {is_counted} AND @.started > 0 BEGIN {body} END"
            );
            connection.execute_batch(&sql.replace('@', row))?;
        }
    }
    Ok(())
}

impl Series {
    /// The next series with at least this many running rows, in memory or stored.
    pub fn next(&self, connection: &Connection, count_min: i64) -> Result<Option<Self>> {
        let sql = "SELECT definition, element_id FROM main.now WHERE (definition, element_id) > (?, ?) AND running >= ? LIMIT 1";
        let read = |row: &rusqlite::Row<'_>| Ok(Self { definition: row.get(0)?, element_id: row.get(1)? });
        connection
            .prepare_cached(sql)?
            .query_row((self.definition, &self.element_id, count_min), read)
            .optional()
    }

    /// The SQL after `FROM`, with two parameters.
    fn rows(&self) -> &'static str {
        if self.element_id.is_empty() { RUNNING_INSTANCES } else { ACTIVE_ELEMENTS }
    }

    /// The start time of the row that follows `skipped` others after a time.
    pub fn start_after(&self, connection: &Connection, time_ms: i64, skipped: i64) -> Result<Option<i64>> {
        let sql = format!(
            "SELECT started FROM {} AND started > ?3 ORDER BY started LIMIT 1 OFFSET ?4",
            self.rows()
        );
        let parameters = params![self.definition, self.element_id, time_ms, skipped];
        connection.prepare_cached(&sql)?.query_row(parameters, |row| row.get(0)).optional()
    }

    /// Counts the rows of the index that started after the first time, up to the second.
    pub fn count(&self, connection: &Connection, after_ms: i64, last_ms: i64) -> Result<Slot> {
        let sql = format!(
            "SELECT count(*), ifnull(sum(?4 - started), 0) FROM {} AND started > ?3 AND started <= ?4",
            self.rows()
        );
        let read = |row: &rusqlite::Row<'_>| Ok(Slot { last_ms, count: row.get(0)?, age_ms: row.get(1)? });
        connection
            .prepare_cached(&sql)?
            .query_row(params![self.definition, self.element_id, after_ms, last_ms], read)
    }

    /// Like [`Self::count`], but it uses the slots that are within the range. `after_ms` must not be negative.
    pub fn sum(&self, connection: &Connection, after_ms: i64, last_ms: i64) -> Result<Slot> {
        let sql = "SELECT last_ms, count, age_ms FROM main.age_slot
                   WHERE definition = ? AND element_id = ? AND last_ms BETWEEN ? AND ?";
        let mut statement = connection.prepare_cached(sql)?;
        let read = |row: &rusqlite::Row<'_>| {
            Ok(Slot { last_ms: row.get(0)?, count: row.get(1)?, age_ms: row.get(2)? })
        };
        let mut slots =
            statement.query_map(params![self.definition, self.element_id, after_ms, last_ms], read)?;
        // The first slot starts before the range.
        let first_end_ms = slots.next().transpose()?.map_or(last_ms, |slot| slot.last_ms);
        let sum = slots.try_fold(self.count(connection, after_ms, first_end_ms)?, |sum, slot| {
            slot.map(|it| sum.and(it))
        })?;
        if sum.last_ms == last_ms {
            Ok(sum)
        } else {
            self.count(connection, sum.last_ms, last_ms).map(|it| sum.and(it))
        }
    }

    /// Appends a slot, if `size` rows after the last one have started by `until_ms`. Returns whether there were as many.
    pub fn append_slot(&self, connection: &Connection, size: i64, until_ms: i64) -> Result<bool> {
        let sql = "SELECT ifnull(max(last_ms), 0) FROM main.age_slot WHERE definition = ? AND element_id = ?";
        let after_ms = connection
            .prepare_cached(sql)?
            .query_row((self.definition, &self.element_id), |row| row.get(0))?;
        let Some(full_ms) = self.start_after(connection, after_ms, size - 1)?.filter(|it| *it <= until_ms)
        else {
            return Ok(false);
        };
        if after_ms == 0 {
            create_triggers(connection)?;
        }
        // Reports count each quarter hour separately.
        let first_ms = self.start_after(connection, after_ms, 0)?.expect("a later row was found");
        let Slot { last_ms, count, age_ms } =
            self.count(connection, after_ms, full_ms.min(quarter_end(first_ms)))?;
        connection
            .prepare_cached("INSERT INTO main.age_slot VALUES (?, ?, ?, ?, ?)")?
            .execute(params![self.definition, self.element_id, last_ms, count, age_ms])
            .map(|_| true)
    }
}

impl Slot {
    /// Adds the range that follows.
    fn and(self, next: Self) -> Self {
        let aged_ms = self.age_ms.saturating_add(self.count.saturating_mul(next.last_ms - self.last_ms));
        Self { count: self.count + next.count, age_ms: aged_ms.saturating_add(next.age_ms), ..next }
    }
}

/// The last millisecond of a time's quarter hour.
pub fn quarter_end(time_ms: i64) -> i64 {
    time_ms + (QUARTER_MS - 1 - time_ms.rem_euclid(QUARTER_MS))
}
