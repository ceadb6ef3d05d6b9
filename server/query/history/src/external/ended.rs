//! Reads finished instances in log order, for an exporter.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rusqlite::{Connection, OptionalExtension};
use tidemill_core::ids::PartitionId;
use tidemill_pages::Mount;
use tidemill_sinks::Failure;

use crate::History;
use crate::archive::{Chunk, POSITION, Segment, column_number};
use crate::files::Files;
use crate::gate::{Catalog, Databases, Gate};
use crate::row::Row;
use crate::settings::Mode;
use crate::tables::{BatchItem, TABLES, Table};
use crate::{database, list_items};

/// The rows and the text of one chunk of a large instance.
const CHUNK_ROWS: usize = 2048;
const CHUNK_TEXT_BYTES: usize = 256 << 10;

/// Describes which finished instances a history still has.
#[derive(Clone, Copy, Debug, Default)]
pub struct Retained {
    /// The position of the oldest archived row; `None` if the archive is empty.
    pub first_position: Option<i64>,
    /// Retention has removed the instances that finished before this position.
    pub expired_position: i64,
    /// Instances that started at this time or later are complete; 0 if all are.
    pub complete_since_ms: i64,
    /// Like `complete_since_ms`, but it accounts only for gaps and sampling, and not for retention.
    pub recorded_since_ms: i64,
}

/// The fields of a process definition that are exported with its instances.
#[derive(Clone, Debug, Default)]
pub struct ProcessInfo {
    /// The BPMN process id.
    pub id: String,
    /// The version.
    pub version: i64,
    /// The name; empty if it has none.
    pub name: String,
}

/// Reads the instances of one partition that had finished when the reader was created.
pub struct EndedReader {
    /// The state of the history at that time.
    pub retained: Retained,
    gate: Arc<Gate>,
    files: Files,
    /// Without its databases, because an old snapshot of `open.db` keeps disk space.
    catalog: Catalog,
    definitions: Connection,
}

fn not_ready() -> Failure {
    Failure::from("waiting for the history of the partition to become available")
}

fn failure(error: rusqlite::Error) -> Failure {
    Failure::new("cannot read the history", error)
}

/// Removes the rows of requesters, which an external store would present as items of batch operations.
fn exported(chunk: Chunk) -> Chunk {
    if TABLES[chunk.table].name != BatchItem::TABLE {
        return chunk;
    }
    let batches = chunk.integers(column_number(chunk.table, "batch").expect("a column of the table"));
    chunk.filtered(|row| batches[row] > 0)
}

impl History {
    /// Whether every finished instance is stored.
    pub fn is_full(&self) -> bool {
        self.policy().mode == Some(Mode::Full)
    }

    /// Starts to read the finished instances of a partition.
    ///
    /// # Errors
    /// The history is not open, it is being rebuilt or copied, or the disk failed.
    pub fn ended(&self, partition: PartitionId) -> Result<EndedReader, Failure> {
        let (_, gate) = self.only(&[partition]).gates().pop().ok_or_else(not_ready)?;
        let (files, mut catalog) = (self.settings.files(partition), gate.read().clone());
        let databases = catalog
            .databases
            .take()
            .filter(|_| !catalog.is_rebuilding && !gate.is_copying.load(Ordering::Acquire))
            .ok_or_else(not_ready)?;
        let definitions = Mount::new(databases.definitions).connect().map_err(failure)?;
        let retained = Retained {
            first_position: catalog.first_position(),
            expired_position: catalog.marks.expired_position,
            complete_since_ms: catalog.marks.complete_since_ms(),
            recorded_since_ms: catalog.marks.recorded_since_ms(),
        };
        Ok(EndedReader { retained, gate, files, catalog, definitions })
    }
}

impl EndedReader {
    /// Makes the store verify its files if the error reports corruption.
    fn failed(&self, error: rusqlite::Error) -> Failure {
        if database::is_corruption(&error) && !self.files.has_suspects() {
            self.gate.suspect();
        }
        failure(error)
    }

    /// The current `open.db`. A store that has failed goes back to its last checkpoint.
    fn running(&self) -> Result<Connection, Failure> {
        let Catalog { databases, marks, .. } = self.gate.read().clone();
        let Databases { running, .. } = databases
            .filter(|_| marks.place().next_position >= self.catalog.marks.place().next_position)
            .ok_or_else(not_ready)?;
        Mount::new(running).connect().and_then(|it| list_items::register(&it).map(|()| it)).map_err(failure)
    }

    /// Whether the history may have executed a deletion or a purge whose record follows this position.
    pub fn has_erased_after(&self, position: i64) -> bool {
        self.gate.erasure_position.load(Ordering::Acquire) > position
    }

    /// Calls `take` with the archived rows in a range of positions: one block at a time, as one chunk per table.
    ///
    /// # Errors
    /// `take` failed, a segment has expired in the meantime, or the disk failed.
    pub fn scan(
        &self,
        positions: Range<i64>,
        take: &mut dyn FnMut(Vec<Chunk>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        if self.catalog.marks.place().next_position < positions.end {
            return Err(not_ready());
        }
        for summary in self.catalog.segments.iter() {
            let range = summary.first_position().zip(summary.last_position());
            if range.is_none_or(|(first, last)| last < positions.start || first >= positions.end) {
                continue;
            }
            let (path, open) =
                (summary.path(&self.files), || Segment::open(&self.files, summary, &self.catalog.erasures));
            for number in self
                .files
                .watch(&path, open().and_then(|it| it.blocks_from(positions.start)))
                .map_err(failure)?
            {
                // The file is closed before `take` runs, so a slow target does not delay an erasure.
                let chunks = self
                    .files
                    .watch(&path, open().and_then(|it| it.block(number)?.into_chunks()))
                    .map_err(failure)?;
                let first = chunks.iter().filter_map(|chunk| chunk.integers(POSITION).first()).min();
                if first.is_some_and(|first| *first >= positions.end) {
                    break;
                }
                let selected = |chunk: Chunk| match chunk.integers(POSITION) {
                    all if all.iter().all(|position| positions.contains(position)) => chunk,
                    all => chunk.filtered(|row| positions.contains(&all[row])),
                };
                take(chunks.into_iter().map(selected).map(exported).collect())?;
            }
        }
        for page in &self.catalog.tail {
            let (mut chunks, selected) = (
                Chunk::of_all_tables(),
                page.documents().filter(|(position, _)| positions.contains(position)),
            );
            selected.for_each(|(position, document)| document.append_to(position, &mut chunks));
            take(chunks.into_iter().map(exported).collect())?;
        }
        Ok(())
    }

    /// The key, the definition and the end time of each finished instance that is too large for the archive.
    ///
    /// # Errors
    /// The disk failed.
    pub fn large_instances(&self) -> Result<Vec<[i64; 3]>, Failure> {
        let sql = "SELECT key, definition, ended FROM main.instance
                   WHERE ended > 0 AND definition NOT IN (SELECT key FROM main.erased_resource)";
        let running = self.running()?;
        let read = || -> rusqlite::Result<Vec<[i64; 3]>> {
            running.prepare(sql)?.query_map([], |row| Ok([row.get(0)?, row.get(1)?, row.get(2)?]))?.collect()
        };
        read().map_err(|error| self.failed(error))
    }

    /// Calls `take` with the rows of a large instance, in chunks of a bounded size.
    ///
    /// # Errors
    /// `take` or the disk failed.
    pub fn scan_large(
        &self,
        key: i64,
        take: &mut dyn FnMut(Chunk) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let failed = |error| self.failed(error);
        let running = self.running()?;
        for (table, schema @ Table { owner, columns, .. }) in TABLES.iter().enumerate() {
            let sql = format!("{} WHERE t.{owner} = ?", list_items::selection(schema));
            let mut statement = running.prepare(&sql).map_err(failed)?;
            let (mut rows, mut chunk) = (statement.query([key]).map_err(failed)?, Chunk::new(table));
            while let Some(row) = rows.next().map_err(failed)? {
                chunk.push(0, (0..columns.len()).map(|column| row.get_ref_unwrap(column)));
                if chunk.row_count() >= CHUNK_ROWS || chunk.text_bytes() >= CHUNK_TEXT_BYTES {
                    take(exported(std::mem::replace(&mut chunk, Chunk::new(table))))?;
                }
            }
            take(exported(chunk))?;
        }
        Ok(())
    }

    /// A process definition. Its fields are empty if it is unknown.
    ///
    /// # Errors
    /// The disk failed.
    pub fn process(&self, key: i64) -> Result<ProcessInfo, Failure> {
        let sql = "SELECT process_id, version, name FROM process WHERE key = ?";
        let read = |row: &rusqlite::Row<'_>| {
            Ok(ProcessInfo { id: row.get(0)?, version: row.get(1)?, name: row.get(2)? })
        };
        let found = self.definitions.query_row(sql, [key], read).optional();
        found.map(Option::unwrap_or_default).map_err(|error| self.failed(error))
    }

    /// The key of the requirements graph that contains a decision; 0 if it is unknown.
    ///
    /// # Errors
    /// The disk failed.
    pub fn requirements_of(&self, decision: i64) -> Result<i64, Failure> {
        let sql = "SELECT requirements FROM decision WHERE key = ?";
        let found = self.definitions.query_row(sql, [decision], |row| row.get(0)).optional();
        found.map(Option::unwrap_or_default).map_err(|error| self.failed(error))
    }
}
