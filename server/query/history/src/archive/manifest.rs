//! The manifest: a table of `open.db` with the summary of each segment that must exist.

use rusqlite::{Connection, Result};

use super::{Bounds, Summary, frame};
use crate::database::corruption;
use crate::tables::TABLES;

pub const TABLE: &str = "segment";

/// Creates an empty manifest, or empties the existing one.
pub fn reset(connection: &Connection) -> Result<()> {
    connection.execute_batch(
        "CREATE TABLE IF NOT EXISTS main.segment (number INTEGER PRIMARY KEY, summary BLOB NOT NULL) STRICT;
         DELETE FROM main.segment",
    )
}

/// The segments, oldest first.
pub fn read(connection: &Connection) -> Result<Vec<Summary>> {
    let decode = |row: &rusqlite::Row<'_>| {
        let mut summary: Summary = frame::decode_value(row.get_ref(0)?.as_blob().map_err(corruption)?)?;
        summary.bounds.resize(TABLES.len(), Bounds::default());
        Ok(summary)
    };
    connection.prepare("SELECT summary FROM main.segment ORDER BY number")?.query_map([], decode)?.collect()
}

/// Adds, replaces or removes a segment.
pub fn write(connection: &Connection, number: i64, summary: Option<&Summary>) -> Result<()> {
    let (Some(summary), mut bytes) = (summary, Vec::new()) else {
        return connection
            .prepare_cached("DELETE FROM main.segment WHERE number = ?")?
            .execute([number])
            .map(drop);
    };
    frame::put_value(summary, &mut bytes);
    connection
        .prepare_cached("INSERT OR REPLACE INTO main.segment VALUES (?, ?)")?
        .execute((number, bytes))
        .map(drop)
}
