//! The copies that a checkpoint keeps of the instances in memory. Each is a row of `open.db`:
//!
//! | Table | `number` | Instance |
//! |---|---|---|
//! | `redo_recent` | its key | A [recent](crate::recent) one |
//! | `redo_archive` | the position of its end | One in the tail of the archive |
//!
//! A row has a chunk for each table, with `number` in the position column. The rows of release 0.4 are a redo log: each has
//! the changes of several instances, and they are read once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rusqlite::{Connection, Result};

use crate::archive::{Chunk, frame};
use crate::database::corruption;
use crate::document::Document;
use crate::recent::{Page, Recent, Update};

pub const SAVED_TABLES: [&str; 2] = ["redo_recent", "redo_archive"];
/// The first byte of a compressed row. It would be a negative number of rows in any other.
const COMPRESSED: u8 = 1;
const COMPRESSED_BYTES_MIN: usize = 2048;

/// Creates the tables, unless they exist.
pub fn create(connection: &Connection) -> Result<()> {
    connection.execute_batch(
        "CREATE TABLE IF NOT EXISTS main.redo_recent (number INTEGER PRIMARY KEY, removed BLOB NOT NULL,
           chunks BLOB NOT NULL) STRICT;
         CREATE TABLE IF NOT EXISTS main.redo_archive (number INTEGER PRIMARY KEY, chunks BLOB NOT NULL) STRICT",
    )
}

/// `chunks` is a buffer with all tables. Those that were added after the row was written are empty.
fn decode(mut bytes: &[u8], chunks: &mut [Chunk]) -> Result<BTreeMap<i64, Box<Document>>> {
    if let Some(compressed) = bytes.strip_prefix(&[COMPRESSED]) {
        return decode(&frame::decode(compressed)?, chunks);
    }
    chunks.iter_mut().for_each(Chunk::clear);
    let is_valid =
        chunks.iter_mut().all(|chunk| bytes.is_empty() || chunk.replace_plain(&mut bytes).is_some());
    if !is_valid || !bytes.is_empty() {
        return Err(corruption("a saved instance is malformed"));
    }
    Document::from_chunks(chunks)
}

/// The finished instances, by the position of their end.
pub fn read_finished(connection: &Connection) -> Result<BTreeMap<i64, Document>> {
    let (mut statement, mut documents) =
        (connection.prepare("SELECT chunks FROM main.redo_archive")?, BTreeMap::new());
    let (mut rows, mut chunks) = (statement.query([])?, Chunk::of_all_tables());
    while let Some(row) = rows.next()? {
        documents.extend(
            decode(row.get_ref(0)?.as_blob()?, &mut chunks)?
                .into_iter()
                .map(|(position, it)| (position, *it)),
        );
    }
    Ok(documents)
}

/// The differences between the tables and the memory.
#[derive(Default)]
pub struct Saved {
    /// The recent instances whose rows are missing or outdated.
    changed: BTreeSet<i64>,
    /// The rows of `redo_recent` that may exist and are not needed.
    removed: Vec<i64>,
    /// No row of `redo_recent` has a higher number.
    key_max: i64,
    /// The rows of the tail up to this position are current.
    pub tail_position: i64,
    scratch: Vec<Chunk>,
}

impl Saved {
    /// Restores the recent instances.
    pub fn read(connection: &Connection, now_ns: u64) -> Result<(Self, Recent)> {
        let (mut saved, mut recent, mut is_redo_log) = (Self::default(), Recent::default(), false);
        let mut statement =
            connection.prepare("SELECT number, removed, chunks FROM main.redo_recent ORDER BY number")?;
        let (mut rows, mut chunks) = (statement.query([])?, Chunk::of_all_tables());
        while let Some(row) = rows.next()? {
            let (number, (removed, [])) = (row.get(0)?, row.get_ref(1)?.as_blob()?.as_chunks()) else {
                return Err(corruption("an entry of the history's redo log has a truncated key"));
            };
            let documents = decode(row.get_ref(2)?.as_blob()?, &mut chunks)?;
            is_redo_log |= !removed.is_empty() || documents.keys().ne([&number]);
            saved.removed.push(number);
            saved.key_max = number;
            let changed = documents.into_iter().collect();
            recent.apply(
                Update { changed, removed: removed.iter().copied().map(i64::from_le_bytes).collect() },
                now_ns,
            );
        }
        if let Some((key, _)) = recent.documents().find(|(_, document)| document.instances.is_empty()) {
            return Err(corruption(format!("the history has saved only some rows of instance {key}")));
        }
        if is_redo_log {
            saved.changed = recent.documents().map(|(key, _)| key).collect();
        } else {
            saved.removed = Vec::new();
        }
        Ok((saved, recent))
    }

    pub fn note(&mut self, update: &Update) {
        update.removed.iter().for_each(|key| _ = self.changed.remove(key));
        self.removed.extend(update.removed.iter().filter(|key| **key <= self.key_max));
        self.changed.extend(update.changed.keys());
    }

    /// The number of rows that [`Self::save_next`] has to change.
    pub fn pending_count(&self) -> usize {
        self.changed.len() + self.removed.len()
    }

    fn encode(&mut self, number: i64, document: &Document) -> Vec<u8> {
        if self.scratch.is_empty() {
            self.scratch = Chunk::of_all_tables();
        }
        let (mut plain, mut compressed) = (Vec::new(), vec![COMPRESSED]);
        document.append_to(number, &mut self.scratch);
        self.scratch.iter().for_each(|chunk| chunk.put_plain(&mut plain));
        self.scratch.iter_mut().for_each(Chunk::clear);
        if plain.len() < COMPRESSED_BYTES_MIN {
            return plain;
        }
        frame::put(&plain, &mut compressed);
        compressed
    }

    /// Changes one row, and returns the size of its instance. Deletions come first, so that their pages are reused.
    pub fn save_next(&mut self, connection: &Connection, recent: &Recent) -> Result<usize> {
        if let Some(number) = self.removed.pop() {
            return connection
                .prepare_cached("DELETE FROM main.redo_recent WHERE number = ?")?
                .execute([number])
                .map(|_| 0);
        }
        let Some(key) = self.changed.pop_first() else { return Ok(0) };
        let (document, residence) =
            recent.document(key).zip(recent.residence(key)).expect("a changed instance is recent");
        self.save(connection, key, document).map(|()| residence.bytes)
    }

    pub fn save(&mut self, connection: &Connection, key: i64, document: &Document) -> Result<()> {
        self.key_max = self.key_max.max(key);
        let mut statement =
            connection.prepare_cached("INSERT OR REPLACE INTO main.redo_recent VALUES (?, x'', ?)")?;
        statement.execute((key, self.encode(key, document))).map(drop)
    }

    pub fn save_tail(&mut self, connection: &Connection, tail: &[Arc<Page>]) -> Result<()> {
        let documents = || tail.iter().flat_map(|page| page.documents());
        let (first, last) =
            (documents().next().map_or(i64::MAX, |(position, _)| position), self.tail_position);
        connection
            .prepare_cached("DELETE FROM main.redo_archive WHERE number < ? OR number > ?")?
            .execute([first, last])?;
        let mut statement = connection.prepare_cached("INSERT INTO main.redo_archive VALUES (?, ?)")?;
        for (position, document) in documents().filter(|(position, _)| *position > last) {
            statement.execute((position, self.encode(position, document)))?;
            self.tail_position = position;
        }
        self.scratch = Vec::new();
        Ok(())
    }
}
