//! The rows of one instance, in memory.

use std::collections::BTreeMap;

use rusqlite::Connection;
use rusqlite::types::ValueRef;
use tidemill_record::JobIntent;

use crate::archive::{Chunk, DAY_MS, POSITION, value_column};
use crate::draft::{KeyMap, insert_rows};
use crate::row::{Cells, Row};
use crate::tables::*;
use crate::with_instance_rows;

/// Adds the rows that a statement returns for an instance, and sorts by key. Rows that are already there are newer.
fn add_stored<T: Row>(
    rows: &mut Vec<T>,
    connection: &Connection,
    sql: &str,
    instance: i64,
) -> rusqlite::Result<()> {
    for row in connection.prepare_cached(sql)?.query_map([instance], T::take)? {
        rows.push(row?);
    }
    rows.sort_by_key(T::key);
    rows.dedup_by_key(|row| row.key());
    Ok(())
}

/// Adds or replaces rows. Returns the memory of the replaced ones.
fn merge_rows<T: Row>(rows: &mut Vec<T>, newer: Vec<T>) -> usize {
    if rows.is_empty() {
        *rows = newer;
        return 0;
    }
    let mut replaced_bytes = 0;
    for row in newer {
        match rows.binary_search_by_key(&row.key(), T::key) {
            Ok(at) => replaced_bytes += std::mem::replace(&mut rows[at], row).memory_bytes(),
            Err(at) => rows.insert(at, row),
        }
    }
    replaced_bytes
}

macro_rules! document {
    ($($rows:ident: $row:ident),+) => {
        /// Rows of one instance: all of them, or the changed ones. Each table is sorted by key.
        #[derive(Clone, Debug, Default)]
        pub struct Document {
            $(pub $rows: Vec<$row>,)+
        }

        impl Document {
            /// Adds the stored rows of an instance. `statements` select them, one for each of the [`TABLES`].
            pub fn load(&mut self, connection: &Connection, statements: &[String], instance: i64) -> rusqlite::Result<()> {
                let mut statements = statements.iter();
                $(add_stored(&mut self.$rows, connection, statements.next().expect("one for each table"), instance)?;)+
                Ok(())
            }

            /// Inserts the rows of several instances into the tables of running instances.
            pub fn store(documents: &[Self], connection: &Connection) -> rusqlite::Result<()> {
                $(insert_rows(documents.iter().flat_map(|document| &document.$rows).collect(), connection, 0)?;)+
                Ok(())
            }

            /// Adds or replaces rows. Returns the memory of the replaced ones.
            pub fn merge(&mut self, newer: Self) -> usize {
                0 $(+ merge_rows(&mut self.$rows, newer.$rows))+
            }

            /// The size of the rows in memory.
            pub fn memory_bytes(&self) -> usize {
                0 $(+ self.$rows.iter().map(Row::memory_bytes).sum::<usize>())+
            }

            fn row(&self, table: usize, at: usize) -> Option<&dyn Cells> {
                let mut numbers = 0..;
                $(if numbers.next() == Some(table) {
                    return self.$rows.get(at).map(|row| row as &dyn Cells);
                })+
                None
            }

            /// The number of rows.
            pub fn row_count(&self) -> usize {
                0 $(+ self.$rows.len())+
            }

            fn append_without_variables(&self, position: i64, chunks: &mut [Chunk]) {
                let mut chunks = chunks.iter_mut();
                $(if let Some(chunk) = chunks.next().filter(|chunk| chunk.table != VARIABLE_TABLE) {
                    self.$rows.iter().for_each(|row| chunk.push(position, row.cells()));
                })+
            }

            /// Reverses [`Self::append_to`]. Returns the documents by their position.
            pub fn from_chunks(chunks: &[Chunk]) -> rusqlite::Result<BTreeMap<i64, Box<Self>>> {
                let (mut chunks, mut documents) = (chunks.iter(), BTreeMap::<i64, Box<Self>>::new());
                $(
                    let chunk = chunks.next().expect("one for each table");
                    let mut numbers = 0..;
                    for positions in chunk.integers(POSITION).chunk_by(PartialEq::eq) {
                        let rows = &mut documents.entry(positions[0]).or_default().$rows;
                        rows.reserve_exact(positions.len());
                        for row in numbers.by_ref().take(positions.len()) {
                            rows.push($row::from_cells(chunk.cells(row))?);
                        }
                    }
                )+
                Ok(documents)
            }
        }
    };
}
with_instance_rows!(document);

impl Document {
    /// Appends the rows to the chunks of a block.
    pub fn append_to(&self, position: i64, chunks: &mut [Chunk]) {
        self.append_with(position, chunks, |_| None);
    }

    /// Like [`Self::append_to`], but `replace` can substitute the value of each variable.
    pub fn append_with(
        &self,
        position: i64,
        chunks: &mut [Chunk],
        mut replace: impl FnMut(&[u8]) -> Option<Vec<u8>>,
    ) {
        self.append_without_variables(position, chunks);
        let value_column = value_column();
        for variable in &self.variables {
            let replacement = replace(variable.value.as_bytes());
            let cell = |(column, cell)| {
                replacement.as_deref().filter(|_| column == value_column).map_or(cell, ValueRef::Text)
            };
            chunks[VARIABLE_TABLE].push(position, (1..).zip(variable.cells()).map(cell));
        }
    }

    /// Removes the steps that have no end, although the instance has finished.
    pub fn remove_open_steps(&mut self) {
        let job_ends =
            [JobIntent::Completed, JobIntent::Canceled, JobIntent::ErrorThrown].map(|it| it as i64);
        self.elements.retain(|it| it.state != state::ACTIVE);
        self.incidents.retain(|it| it.state != incident_state::ACTIVE);
        self.jobs.retain(|it| job_ends.contains(&it.state));
        self.user_tasks.retain(|it| matches!(it.state, task_state::COMPLETED | task_state::CANCELED));
    }

    /// When the instance has finished, or the decision was evaluated on its own.
    pub fn ended_ms(&self) -> i64 {
        self.instances
            .first()
            .map(|it| it.ended)
            .or(self.decisions.first().map(|it| it.evaluated))
            .unwrap_or(0)
    }

    /// The day of that time.
    pub fn day(&self) -> i64 {
        self.ended_ms().div_euclid(DAY_MS)
    }

    /// The rows of one of the [`TABLES`].
    pub fn rows(&self, table: usize) -> impl Iterator<Item = &dyn Cells> {
        (0..).map_while(move |at| self.row(table, at))
    }
}

/// Documents by the key of their instance.
pub type Documents = KeyMap<Box<Document>>;

/// A row of a document, which later events can find by its key.
pub trait Changeable: Row {
    /// The rows of this type.
    fn of(document: &Document) -> &[Self];
}

macro_rules! changeable {
    ($($rows:ident: $row:ident),+) => {
        $(impl Changeable for $row {
            fn of(document: &Document) -> &[Self] {
                &document.$rows
            }
        })+
    };
}
with_instance_rows!(changeable);
