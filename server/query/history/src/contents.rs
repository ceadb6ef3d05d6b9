//! Dumps the history of a partition. Histories of the same log have the same contents.

use std::collections::BTreeMap;

use rusqlite::Connection;
use rusqlite::types::{Value, ValueRef};
use tidemill_core::ids::PartitionId;
use tidemill_pages::{Mount, Snapshot};

use crate::archive::{Chunk, Segment, Summary, manifest};
use crate::store::saved::{SAVED_TABLES, Saved, read_finished};
use crate::tables::{TABLES, Table, table_number};
use crate::{History, list_items};

/// A row: the process instance that it belongs to, or 0, and its values.
pub type ContentRow = (i64, String);

/// Sorted rows, by file and table. The archive counts as the file `ended`, and recent instances as rows of `open.db`.
pub type Contents = BTreeMap<String, Vec<ContentRow>>;

impl History {
    /// Everything that is stored of a partition, for comparisons in tests.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn contents(&self, partition: PartitionId) -> Result<Contents, Box<dyn std::error::Error>> {
        let (files, mut contents) = (self.settings.files(partition), Contents::new());
        for (file, path) in [("open.db", files.running()), ("definitions.db", files.definitions())] {
            let connection = Mount::new(Snapshot::open(&path)?).connect()?;
            list_items::register(&connection)?;
            let mut names = connection
                .prepare("SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite%'")?;
            for name in names.query_map([], |row| row.get::<_, String>(0))? {
                let name = name?;
                if !["age_slot", "list_item", "task_party", manifest::TABLE].contains(&name.as_str())
                    && !SAVED_TABLES.contains(&name.as_str())
                {
                    contents.insert(format!("{file}/{name}"), rows_of(&connection, &name)?);
                }
            }
        }
        let running = Mount::new(Snapshot::open(&files.running())?).connect()?;
        let (_, recent) = Saved::read(&running, 0)?;
        for (table, Table { name, columns, .. }) in TABLES.iter().enumerate() {
            let rows = contents.entry(format!("open.db/{name}")).or_default();
            for (key, document) in recent.documents() {
                rows.extend(
                    document
                        .rows(table)
                        .map(|row| (key, text_of((0..columns.len()).map(|column| row.cell(column))))),
                );
            }
        }
        let mut chunks = Chunk::of_all_tables();
        read_finished(&running)?
            .iter()
            .for_each(|(position, document)| document.append_to(*position, &mut chunks));
        for number in files.segments()? {
            let segment = Segment::open(&files, &Summary::read(&files, number)?, &[])?;
            for block in 0..segment.block_count {
                chunks.extend(segment.block(block)?.into_chunks()?);
            }
        }
        for chunk in chunks {
            let rows =
                chunk.owners().iter().enumerate().map(|(row, owner)| (*owner, text_of(chunk.cells(row))));
            contents.entry(format!("ended/{}", TABLES[chunk.table].name)).or_default().extend(rows);
        }
        contents.values_mut().for_each(|rows| rows.sort_unstable());
        Ok(contents)
    }
}

fn text_of<'a>(cells: impl Iterator<Item = ValueRef<'a>>) -> String {
    format!("{:?}", cells.map(Value::try_from).collect::<Vec<_>>())
}

fn rows_of(connection: &Connection, table: &str) -> rusqlite::Result<Vec<ContentRow>> {
    let all = || format!("SELECT * FROM {table}");
    let mut statement = connection
        .prepare(&table_number(table).map_or_else(all, |table| list_items::selection(&TABLES[table])))?;
    let owner = table_number(table).map(|table| statement.column_index(TABLES[table].owner)).transpose()?;
    let count = statement.column_count();
    let rows = statement.query_map([], |row| {
        Ok((
            owner.map_or(Ok(0), |owner| row.get(owner))?,
            text_of((0..count).map(|at| row.get_ref_unwrap(at))),
        ))
    });
    rows?.collect()
}
