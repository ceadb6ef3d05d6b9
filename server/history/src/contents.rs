//! All that the files of a partition hold: histories of the same log hold the same.

use std::collections::BTreeMap;

use rusqlite::Connection;
use rusqlite::types::Value;

use crate::History;
use crate::store::OWNERS;

/// A row: the process instance that it belongs to, 0 for none, and its values.
pub type ContentRow = (i64, String);

/// Rows in order, by file and table.
pub type Contents = BTreeMap<String, Vec<ContentRow>>;

impl History {
    /// What is stored of a partition, for whoever compares it with another history.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn contents(&self, partition: u32) -> Result<Contents, Box<dyn std::error::Error>> {
        let mut contents = Contents::new();
        for entry in std::fs::read_dir(self.settings.partition_folder(partition))? {
            let path = entry?.path();
            if path.extension().is_none_or(|extension| extension != "db") {
                continue;
            }
            let connection = Connection::open(&path)?;
            let names = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite%'";
            let mut names = connection.prepare(names)?;
            let names = names.query_map([], |row| row.get(0))?.collect::<rusqlite::Result<Vec<String>>>()?;
            for name in names {
                let rows = rows_of(&connection, &name)?;
                contents.insert(format!("{}/{name}", path.file_name().unwrap_or_default().display()), rows);
            }
        }
        Ok(contents)
    }
}

fn rows_of(connection: &Connection, table: &str) -> rusqlite::Result<Vec<ContentRow>> {
    let mut statement = connection.prepare(&format!("SELECT * FROM {table}"))?;
    let owner = OWNERS.iter().find(|(name, _)| *name == table);
    let owner = owner.map(|(_, column)| statement.column_index(column)).transpose()?;
    let count = statement.column_count();
    let rows = statement.query_map([], |row| {
        let values = (0..count).map(|at| row.get::<_, Value>(at)).collect::<rusqlite::Result<Vec<_>>>()?;
        let instance = owner.map_or(Ok(0), |owner| row.get(owner))?;
        Ok((instance, format!("{values:?}")))
    })?;
    let mut rows = rows.collect::<rusqlite::Result<Vec<_>>>()?;
    rows.sort_unstable();
    Ok(rows)
}
