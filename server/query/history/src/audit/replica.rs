//! The tables with which brokers exchange audit entries.
//!
//! | table | content |
//! |---|---|
//! | `arrival` | the keys of all entries, numbered in the order in which they arrived here |
//! | `peer` | for each other broker, how far its arrivals have been merged. Broker -1 has the id of this file |

use super::{AuditCursor, AuditEntries};
use rusqlite::types::ValueRef;
use rusqlite::{Connection, OptionalExtension, params_from_iter};
use tidemill_search::Value;

use crate::row::Row;
use crate::tables::Change;

const OWN: i64 = -1;
/// The limits of one response.
const ENTRIES_MAX: usize = 2_000;
const BYTES_MAX: usize = 1 << 20;

/// Creates the tables, and numbers the entries that release 0.2 has written.
pub fn create(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch(&format!(
        "BEGIN;
         CREATE TABLE IF NOT EXISTS arrival (number INTEGER PRIMARY KEY AUTOINCREMENT, key INTEGER NOT NULL UNIQUE) STRICT;
         CREATE TABLE IF NOT EXISTS peer (broker INTEGER PRIMARY KEY, file INTEGER NOT NULL, arrival INTEGER NOT NULL) STRICT;
         INSERT OR IGNORE INTO peer VALUES ({OWN}, random(), 0);
         INSERT OR IGNORE INTO arrival (key) SELECT key FROM audit WHERE key > (SELECT ifnull(max(key), 0) FROM arrival);
         COMMIT"
    ))
}

/// Numbers a new entry.
pub fn note_arrival(connection: &Connection, key: ValueRef<'_>) -> rusqlite::Result<()> {
    connection.prepare_cached("INSERT OR REPLACE INTO arrival (key) VALUES (?)")?.execute([key]).map(drop)
}

/// The cursor of a broker.
pub fn cursor(connection: &Connection, broker: i64) -> rusqlite::Result<AuditCursor> {
    let mut statement = connection.prepare_cached("SELECT file, arrival FROM peer WHERE broker = ?")?;
    let cursor =
        statement.query_row([broker], |row| Ok(AuditCursor { file: row.get(0)?, arrival: row.get(1)? }));
    cursor.optional().map(Option::unwrap_or_default)
}

/// The entries after a peer's cursor; from the first one if the cursor belongs to another file.
pub fn entries_after(connection: &Connection, after: AuditCursor) -> rusqlite::Result<AuditEntries> {
    let file = cursor(connection, OWN)?.file;
    let last: i64 = connection
        .prepare_cached("SELECT ifnull(max(number), 0) FROM arrival")?
        .query_row([], |row| row.get(0))?;
    let arrival = if after.file == file && after.arrival <= last { after.arrival } else { 0 };
    let (mut entries, mut bytes) =
        (AuditEntries { cursor: AuditCursor { file, arrival }, ..AuditEntries::default() }, 0);
    let sql = "SELECT a.number, t.* FROM arrival a CROSS JOIN audit t ON t.key = a.key WHERE a.number > ? ORDER BY a.number";
    let mut statement = connection.prepare_cached(sql)?;
    let mut rows = statement.query([arrival])?;
    while let Some(row) = rows.next()? {
        entries.has_more = entries.rows.len() == ENTRIES_MAX || bytes > BYTES_MAX;
        if entries.has_more {
            break;
        }
        let value = |at| row.get(at).map(Value::Integer).or_else(|_| row.get(at).map(Value::Text));
        let values = (1..=Change::COLUMNS.len()).map(value).collect::<rusqlite::Result<Vec<_>>>()?;
        bytes += values.iter().filter_map(Value::as_text).map(str::len).sum::<usize>();
        entries.rows.push(values);
        entries.cursor.arrival = row.get(0)?;
    }
    Ok(entries)
}

/// Stores a peer's entries and cursor, and returns the number of new ones. It must be called in a transaction.
pub fn merge(connection: &Connection, broker: i64, entries: &AuditEntries) -> rusqlite::Result<u64> {
    let mut insertion = connection.prepare_cached(&Change::insertion().replacen("REPLACE", "IGNORE", 1))?;
    let mut count = 0;
    for row in &entries.rows {
        let cells =
            || row.iter().map(|it| it.as_integer().map_or_else(|| it.as_text().into(), ValueRef::Integer));
        if insertion.execute(params_from_iter(cells()))? > 0 {
            note_arrival(connection, cells().next().expect("the row was inserted"))?;
            count += 1;
        }
    }
    let AuditCursor { file, arrival } = entries.cursor;
    connection
        .prepare_cached("INSERT OR REPLACE INTO peer VALUES (?, ?, ?)")?
        .execute([broker, file, arrival])?;
    Ok(count)
}
