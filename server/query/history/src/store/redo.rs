//! The redo log: two tables of `open.db` from which a restart restores the state that is not durable elsewhere.
//!
//! | table | an entry has | it is deleted |
//! |---|---|---|
//! | `redo_recent` | the changes of one write to the [recent instances](crate::recent) | when all of them have left |
//! | `redo_archive` | the instances that one write has archived without a sync | at the next sync |
//!
//! An entry has an uncompressed chunk for each table. The position column groups the rows into documents: it has the key of
//! the instance in `redo_recent`, and the position of its end in `redo_archive`.

use std::collections::{BTreeMap, VecDeque};

use rusqlite::{Connection, params};

use crate::archive::Chunk;
use crate::database::corruption;
use crate::document::Document;
use crate::recent::{Recent, Update};
use crate::tables::TABLES;

/// The tables.
pub const REDO_TABLES: [&str; 2] = ["redo_recent", "redo_archive"];

/// Creates the tables, unless they exist.
pub fn create(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch(
        "CREATE TABLE IF NOT EXISTS main.redo_recent (number INTEGER PRIMARY KEY, removed BLOB NOT NULL,
           chunks BLOB NOT NULL) STRICT;
         CREATE TABLE IF NOT EXISTS main.redo_archive (number INTEGER PRIMARY KEY, chunks BLOB NOT NULL) STRICT",
    )
}

fn encode(chunks: &[Chunk]) -> Vec<u8> {
    let mut bytes = Vec::new();
    chunks.iter().for_each(|chunk| chunk.put_plain(&mut bytes));
    bytes
}

/// Tables that were added after the entry was written are empty.
fn decode(mut bytes: &[u8]) -> rusqlite::Result<BTreeMap<i64, Document>> {
    let chunk =
        |table| if bytes.is_empty() { Some(Chunk::new(table)) } else { Chunk::take_plain(table, &mut bytes) };
    let chunks = (0..TABLES.len()).map(chunk).collect::<Option<Vec<Chunk>>>().filter(|_| bytes.is_empty());
    Document::from_chunks(
        &chunks.ok_or_else(|| corruption("an entry of the history's redo log is malformed"))?,
    )
}

/// Adds the rows that were archived without a sync.
pub fn append_archived(connection: &Connection, chunks: &[Chunk]) -> rusqlite::Result<()> {
    if chunks.iter().any(|chunk| chunk.row_count() > 0) {
        connection
            .prepare_cached("INSERT INTO main.redo_archive (chunks) VALUES (?)")?
            .execute([encode(chunks)])?;
    }
    Ok(())
}

/// The instances that the archive may have lost, by the position of their end.
pub fn read_archived(connection: &Connection) -> rusqlite::Result<BTreeMap<i64, Document>> {
    let (mut statement, mut documents) =
        (connection.prepare("SELECT chunks FROM main.redo_archive")?, BTreeMap::new());
    let mut rows = statement.query([])?;
    while let Some(row) = rows.next()? {
        documents.append(&mut decode(row.get_ref(0)?.as_blob()?)?);
    }
    Ok(documents)
}

/// Removes the entries of the archive, which must be synced before the transaction commits.
pub fn clear_archived(connection: &Connection) -> rusqlite::Result<()> {
    connection.prepare_cached("DELETE FROM main.redo_archive WHERE number > 0")?.execute([]).map(drop)
}

#[derive(Debug)]
struct Entry {
    number: i64,
    /// The size of all earlier entries, including deleted ones.
    offset: usize,
    /// The lowest key of an instance that has rows in it.
    first_instance: i64,
}

/// The writer of the table `redo_recent`.
#[derive(Debug, Default)]
pub struct RecentLog {
    entries: VecDeque<Entry>,
    /// The number of the newest entry.
    pub last_number: i64,
    /// The size of all entries, including deleted ones.
    end: usize,
}

impl RecentLog {
    /// Restores the recent instances.
    pub fn read(connection: &Connection, now_ns: u64) -> rusqlite::Result<(Self, Recent)> {
        let (mut log, mut recent) = (Self::default(), Recent::default());
        let mut statement =
            connection.prepare("SELECT number, removed, chunks FROM main.redo_recent ORDER BY number")?;
        let mut rows = statement.query([])?;
        while let Some(row) = rows.next()? {
            let (number, (removed, rest), chunks) =
                (row.get(0)?, row.get_ref(1)?.as_blob()?.as_chunks(), row.get_ref(2)?.as_blob()?);
            if !rest.is_empty() {
                return Err(corruption("an entry of the history's redo log has a truncated key"));
            }
            let documents = decode(chunks)?;
            log.note(number, chunks.len(), documents.keys().next().copied());
            let changed = documents.into_iter().map(|(key, document)| (key, Box::new(document))).collect();
            let removed = removed.iter().copied().map(i64::from_le_bytes).collect();
            recent.apply(Update { changed, removed, restarted_log: None }, number, now_ns);
        }
        if let Some((key, _)) = recent.documents().find(|(_, document)| document.instances.is_empty()) {
            return Err(corruption(format!("the history's redo log has only some rows of instance {key}")));
        }
        Ok((log, recent))
    }

    fn note(&mut self, number: i64, bytes: usize, first_instance: Option<i64>) {
        self.entries.push_back(Entry {
            number,
            offset: self.end,
            first_instance: first_instance.unwrap_or(i64::MAX),
        });
        (self.last_number, self.end) = (number, self.end + bytes);
    }

    /// Adds an entry. The documents must be sorted by key.
    pub fn append(
        &mut self,
        connection: &Connection,
        changed: &[(i64, &Document)],
        removed: &[i64],
    ) -> rusqlite::Result<()> {
        if changed.is_empty() && removed.is_empty() {
            return Ok(());
        }
        let mut chunks = Chunk::of_all_tables();
        changed.iter().for_each(|(key, document)| document.append_to(*key, &mut chunks));
        let (chunks, removed) =
            (encode(&chunks), removed.iter().flat_map(|key| key.to_le_bytes()).collect::<Vec<u8>>());
        self.note(self.last_number + 1, chunks.len(), changed.first().map(|(key, _)| *key));
        let mut insertion = connection.prepare_cached("INSERT INTO main.redo_recent VALUES (?, ?, ?)")?;
        insertion.execute(params![self.last_number, removed, chunks]).map(drop)
    }

    /// Deletes the entries before this one.
    pub fn truncate(&mut self, connection: &Connection, number: i64) -> rusqlite::Result<()> {
        let count = self.entries.partition_point(|entry| entry.number < number);
        if self.entries.drain(..count).count() > 0 {
            connection.prepare_cached("DELETE FROM main.redo_recent WHERE number < ?")?.execute([number])?;
        }
        Ok(())
    }

    /// The size of the entries from this one on.
    pub fn bytes_from(&self, number: i64) -> usize {
        let at = self.entries.partition_point(|entry| entry.number < number);
        self.entries.get(at).map_or(0, |entry| self.end - entry.offset)
    }

    /// Whether an entry may have rows of this instance.
    pub fn may_have(&self, instance: i64) -> bool {
        self.entries.iter().any(|entry| entry.first_instance <= instance)
    }
}
