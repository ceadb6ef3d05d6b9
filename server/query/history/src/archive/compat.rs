//! The segments of releases 0.3 and 0.4, which are also written until an upgrade from them is finished. Each is a SQLite
//! database:
//!
//! | table | content |
//! |---|---|
//! | `chunk` | the rows of each table in each block, compressed with zlib |
//! | `bounds` | their [`Bounds`], and as block -1 those of the whole segment |
//! | `term` | the index from [terms](super::terms) to blocks |
//! | `instance` | a copy of the instances' own rows, which only those releases read |
//! | `rollup` | the [rollups](crate::analytics::rollup) of each run of blocks, and as run -1 those of a closed segment |

use std::cell::Cell;
use std::collections::{BTreeSet, HashSet};
use std::io::Read;
use std::ops::Range;
use std::path::Path;

use flate2::bufread::ZlibDecoder;
use libdeflater::{CompressionLvl, Compressor};
use rusqlite::{Connection, OptionalExtension, Result, params, params_from_iter};

use super::chunk::{Bounds, Chunk};
use super::frame::file_error;
use super::{Format, Segment, Summary, terms};
use crate::analytics::rollup::Rollups;
use crate::database::{self, corruption};
use crate::row::Row;
use crate::tables::{Instance, TABLES};

/// The size of a block: its rows, and its bytes in memory.
pub const BLOCK_SIZE: (usize, usize) = (2048, 512 << 10);
const PAGE_BYTES: u64 = 4096;
/// The version of the format.
const VERSION: i64 = 1;
/// The block or the run that stands for the whole segment.
pub const WHOLE: i64 = -1;
/// A run has 2^6 blocks. The index of terms is sorted within each run.
const RUN_BITS: u32 = 6;
/// The key of a chunk has this many bits for its table.
const TABLE_BITS: u32 = 8;
/// The subjects which show that a run has rollups, and that they include the digests, which release 0.4 did not build.
const COMPLETE: &str = "complete";
const HAS_DIGESTS: &str = "digested";

/// Compresses bytes in the zlib format, which includes a checksum.
fn compress(plain: &[u8]) -> Vec<u8> {
    // For a whole buffer, libdeflate's first level is faster than that of flate2, and its output is a quarter smaller.
    let mut compressor = Compressor::new(CompressionLvl::new(1).expect("the level is valid"));
    let mut stored = vec![0; compressor.zlib_compress_bound(plain.len())];
    let length = compressor.zlib_compress(plain, &mut stored).expect("the buffer has the maximal size");
    stored.truncate(length);
    stored
}

/// Reverses [`compress`].
fn decompress(stored: &[u8]) -> rusqlite::Result<Vec<u8>> {
    let mut plain = Vec::with_capacity(8 * stored.len());
    let read = ZlibDecoder::new(stored).read_to_end(&mut plain);
    read.map(|_| plain).map_err(|error| corruption(format!("cannot decompress an archived block: {error}")))
}

fn empty_bounds() -> Vec<Bounds> {
    vec![Bounds::default(); TABLES.len()]
}

fn term_key(block: i64, term: u32) -> i64 {
    (((block >> RUN_BITS) << u32::BITS | i64::from(term)) << RUN_BITS) | (block & ((1 << RUN_BITS) - 1))
}

fn chunk_key(block: i64, table: usize) -> i64 {
    block << TABLE_BITS | table as i64
}

fn encode(chunk: &Chunk) -> Vec<u8> {
    let mut plain = Vec::new();
    chunk.put_plain(&mut plain);
    compress(&plain)
}

fn decompress_cell(row: &rusqlite::Row<'_>) -> Result<Vec<u8>> {
    decompress(row.get_ref(0)?.as_blob().map_err(corruption)?)
}

/// Describes a file.
pub fn summary(number: i64, path: &Path) -> Result<Summary> {
    let file = LegacyFile::open(path)?;
    let (bounds, block_count) = match file.0.query_row("PRAGMA user_version", [], |row| row.get(0))? {
        // A crash has interrupted its creation.
        0 => (empty_bounds(), 0),
        VERSION => {
            let sql = "SELECT ifnull((max(key) >> ?) + 1, 0) FROM main.chunk";
            (file.bounds_of(WHOLE, 0..TABLES.len())?, file.0.query_row(sql, [TABLE_BITS], |row| row.get(0))?)
        }
        version => {
            return Err(database::io_error(format!("{} has the unknown version {version}", path.display())));
        }
    };
    drop(file);
    Ok(Summary {
        number,
        format: Format::Legacy,
        bounds,
        block_count,
        bytes: database::file_bytes(path),
        layout: None,
    })
}

/// The blocks of each run.
pub fn runs(block_count: u32) -> impl Iterator<Item = Range<u32>> {
    (0..block_count).step_by(1 << RUN_BITS).map(move |first| first..block_count.min(first + (1 << RUN_BITS)))
}

/// A transaction on a segment, and the bytes that it has decoded.
pub struct LegacyFile(Connection, pub Cell<usize>);

impl LegacyFile {
    pub fn open(path: &Path) -> Result<Self> {
        // SQLite reads the rest of a partial page as zeros, unless its write-ahead log has the page.
        let length = path.metadata().map_err(file_error)?.len();
        if !length.is_multiple_of(PAGE_BYTES) && database::file_bytes(path) == length {
            return Err(corruption(format!("{} is truncated", path.display())));
        }
        let connection = database::open_existing(path)?;
        connection.execute_batch("BEGIN").map(|()| Self(connection, Cell::new(0)))
    }

    /// Opens or creates a file for changes.
    pub fn create(path: &Path) -> Result<Self> {
        let connection = database::open(path)?;
        connection.execute_batch(&format!(
            "BEGIN IMMEDIATE;
             CREATE TABLE IF NOT EXISTS chunk (key INTEGER PRIMARY KEY, data BLOB NOT NULL) STRICT;
             CREATE TABLE IF NOT EXISTS bounds (table_number INTEGER NOT NULL, block INTEGER NOT NULL, data BLOB NOT NULL,
                 PRIMARY KEY (table_number, block)) STRICT, WITHOUT ROWID;
             CREATE TABLE IF NOT EXISTS term (key INTEGER PRIMARY KEY) STRICT;
             CREATE TABLE IF NOT EXISTS rollup (run INTEGER NOT NULL, subject TEXT NOT NULL, definition INTEGER NOT NULL,
                 data BLOB NOT NULL, PRIMARY KEY (run, subject, definition)) STRICT;
             PRAGMA user_version = {VERSION};"
        ))?;
        Instance::create(&connection).map(|()| Self(connection, Cell::new(0)))
    }

    /// Makes the changes durable. The last connection to close removes the write-ahead log, if searches keep it for long.
    pub fn commit(self) -> Result<()> {
        self.0.pragma_query(None, "incremental_vacuum", |_| Ok(()))?;
        self.0.execute_batch("COMMIT; PRAGMA wal_checkpoint(TRUNCATE)")
    }

    pub fn chunk(&self, block: u32, table: usize) -> Result<Chunk> {
        let mut statement = self.0.prepare_cached("SELECT data FROM main.chunk WHERE key = ?")?;
        let Some(plain) =
            statement.query_row([chunk_key(block.into(), table)], decompress_cell).optional()?
        else {
            return Ok(Chunk::new(table));
        };
        self.1.update(|cost| cost + 2 * plain.len());
        let mut input = &plain[..];
        Chunk::take_plain(table, &mut input)
            .filter(|_| input.is_empty())
            .ok_or_else(|| corruption("an archived block is malformed"))
    }

    /// Calls `take` with the [targets](terms::target) of some terms.
    pub fn find(&self, block_count: u32, terms: &BTreeSet<u32>, mut take: impl FnMut(u32)) -> Result<()> {
        let mut statement = self.0.prepare_cached("SELECT key FROM main.term WHERE key BETWEEN ? AND ?")?;
        for (run, term) in
            runs(block_count).flat_map(|run| terms.iter().map(move |term| (run.clone(), *term)))
        {
            let range = [run.start, run.end - 1].map(|block| term_key(block.into(), term));
            for key in statement.query_map(range, |row| row.get::<_, i64>(0))? {
                take(terms::target(run.start + (key? - range[0]) as u32, None));
            }
        }
        Ok(())
    }

    /// The bounds of some tables in a block. Those of the others are empty.
    pub fn bounds_of(&self, block: i64, tables: impl Iterator<Item = usize>) -> Result<Vec<Bounds>> {
        let mut statement =
            self.0.prepare_cached("SELECT data FROM main.bounds WHERE table_number = ? AND block = ?")?;
        let mut bounds = empty_bounds();
        for table in tables {
            let decode =
                |row: &rusqlite::Row<'_>| Bounds::decode(row.get_ref(0)?.as_blob().map_err(corruption)?);
            bounds[table] =
                statement.query_row([table as i64, block], decode).optional()?.unwrap_or_default();
        }
        Ok(bounds)
    }

    fn put_bounds(&self, block: i64, table: usize, bounds: &Bounds) -> Result<()> {
        if bounds.row_count == 0 {
            let sql = "DELETE FROM main.bounds WHERE table_number = ? AND block = ?";
            return self.0.prepare_cached(sql)?.execute([table as i64, block]).map(drop);
        }
        let mut statement = self.0.prepare_cached("INSERT OR REPLACE INTO main.bounds VALUES (?, ?, ?)")?;
        statement.execute(params![table as i64, block, bounds.encode()]).map(drop)
    }

    /// Replaces a block. `new` is `old` with rows added or rows removed; `old` may be empty if there was no block.
    fn write_block(&self, number: i64, old: &[Chunk], new: &[Chunk]) -> Result<()> {
        for chunk in
            new.iter().filter(|new| new.row_count() != old.get(new.table).map_or(0, Chunk::row_count))
        {
            self.0
                .prepare_cached("DELETE FROM main.rollup WHERE run IN (?, ?)")?
                .execute([WHOLE, number >> RUN_BITS])?;
            let key = chunk_key(number, chunk.table);
            if chunk.row_count() == 0 {
                self.0.prepare_cached("DELETE FROM main.chunk WHERE key = ?")?.execute([key])?;
            } else {
                self.0
                    .prepare_cached("INSERT OR REPLACE INTO main.chunk VALUES (?, ?)")?
                    .execute(params![key, encode(chunk)])?;
            }
            self.put_bounds(number, chunk.table, &chunk.bounds())?;
            if TABLES[chunk.table].name == Instance::TABLE {
                self.write_instances(old.get(chunk.table), chunk)?;
            }
        }
        let (old, new) = (terms::of_block(old), terms::of_block(new));
        let changes = [
            ("DELETE FROM main.term WHERE key = ?", &old, &new),
            ("INSERT INTO main.term VALUES (?)", &new, &old),
        ];
        for (sql, terms, others) in changes {
            let mut statement = self.0.prepare_cached(sql)?;
            for term in terms.iter().filter(|term| others.binary_search(term).is_err()) {
                statement.execute([term_key(number, *term)])?;
            }
        }
        Ok(())
    }

    fn write_instances(&self, old: Option<&Chunk>, new: &Chunk) -> Result<()> {
        let mut gone: HashSet<i64> = old.iter().flat_map(|old| old.owners()).copied().collect();
        // A statement that cannot fail halfway needs no statement journal, which would cost more than the row.
        let mut insertion = self.0.prepare_cached(&Instance::insertion().replacen("REPLACE", "IGNORE", 1))?;
        for (row, key) in new.owners().iter().enumerate() {
            if !gone.remove(key) {
                insertion.execute(params_from_iter(new.cells(row)))?;
            }
        }
        let mut deletion = self.0.prepare_cached("DELETE FROM main.instance WHERE key = ?")?;
        gone.into_iter().try_for_each(|key| deletion.execute([key]).map(drop))
    }

    /// Adds a block, and updates the summary.
    pub fn append(&self, summary: &mut Summary, chunks: &[Chunk]) -> Result<()> {
        self.write_block(summary.block_count.into(), &[], chunks)?;
        (summary.block_count, summary.bytes) = (summary.block_count + 1, database::used_bytes(&self.0)?);
        for (whole, chunk) in summary.bounds.iter_mut().zip(chunks) {
            whole.include(&chunk.bounds());
            self.put_bounds(WHOLE, chunk.table, whole)?;
        }
        Ok(())
    }

    /// Replaces blocks by what `remaining` shows of them.
    pub fn replace(&self, blocks: &[u32], remaining: &Segment) -> Result<()> {
        for number in blocks {
            let old =
                (0..TABLES.len()).map(|table| self.chunk(*number, table)).collect::<Result<Vec<_>>>()?;
            self.write_block((*number).into(), &old, &remaining.block(*number)?.into_chunks()?)?;
        }
        let mut whole = empty_bounds();
        for number in 0..remaining.block_count {
            whole
                .iter_mut()
                .zip(self.bounds_of(number.into(), 0..TABLES.len())?)
                .for_each(|(whole, part)| whole.include(&part));
        }
        whole.iter().enumerate().try_for_each(|(table, bounds)| self.put_bounds(WHOLE, table, bounds))
    }

    fn rollup_keys(&self, run: i64, subject: &str) -> Result<Vec<i64>> {
        if !self.0.table_exists(None, "rollup")? {
            return Ok(Vec::new());
        }
        let mut statement =
            self.0.prepare_cached("SELECT definition FROM main.rollup WHERE run = ? AND subject = ?")?;
        statement.query_map(params![run, subject], |row| row.get(0))?.collect()
    }

    /// Returns `None` if a run has no rollups, or if they include blocks beyond `block_count`.
    pub fn rollups(&self, run: i64, block_count: u32) -> Result<Option<Rollups<'_>>> {
        let end = if run == WHOLE { i64::MAX } else { chunk_key((run + 1) << RUN_BITS, 0) };
        let mut later = self.0.prepare_cached("SELECT 1 FROM main.chunk WHERE key >= ? AND key < ?")?;
        if self.rollup_keys(run, COMPLETE)?.is_empty()
            || later.exists([chunk_key(block_count.into(), 0), end])?
        {
            return Ok(None);
        }
        let read = move |subject: &str, definition: i64| {
            let sql = "SELECT data FROM main.rollup WHERE run = ? AND subject = ? AND definition = ?";
            self.0
                .prepare_cached(sql)?
                .query_row(params![run, subject, definition], decompress_cell)
                .optional()
        };
        Ok(Some(Rollups { definitions: self.rollup_keys(run, Rollups::FIGURES)?, read: Box::new(read) }))
    }

    /// The first run without rollups. The last run of a segment that is not closed gets none.
    pub fn missing_rollups(&self, block_count: u32, is_closed: bool) -> Result<Option<i64>> {
        let count = runs(block_count).count() as i64;
        for run in (0..count - i64::from(!is_closed)).chain((is_closed && count > 1).then_some(WHOLE)) {
            if self.rollup_keys(run, HAS_DIGESTS)?.is_empty() {
                return Ok(Some(run));
            }
        }
        Ok(None)
    }

    /// Builds the rollups of a run from a reader of the same file.
    pub fn build_rollups(&self, run: i64, segment: &Segment, definitions: &Connection) -> Result<()> {
        self.0.execute("DELETE FROM main.rollup WHERE run = ?", [run])?;
        let mut statement = self.0.prepare("INSERT INTO main.rollup VALUES (?, ?, ?, ?)")?;
        let mut put = |subject: &str, definition: i64, json: &[u8]| {
            statement.execute(params![run, subject, definition, compress(json)]).map(drop)
        };
        let runs = segment.runs();
        if run == WHOLE {
            let parts = (0..runs.len())
                .map(|run| segment.rollups(Some(run))?.ok_or_else(|| corruption("a rollup is missing")));
            Rollups::merge(&parts.collect::<Result<Vec<_>>>()?, &mut put)?;
        } else {
            Rollups::build(segment, runs[run as usize].clone(), definitions, &mut put)?;
        }
        [COMPLETE, HAS_DIGESTS].into_iter().try_for_each(|subject| put(subject, 0, b"null"))
    }

    /// Reads every block, and discards corrupt rollups. SQLite's own check does not cover their content.
    pub fn verify(path: &Path, block_count: u32) -> Result<()> {
        if path.metadata().map_err(file_error)?.len() == 0 || !database::is_intact(path)? {
            return Err(corruption(format!("{} is corrupt", path.display())));
        }
        let file = Self::create(path)?;
        for block in 0..block_count {
            file.bounds_of(block.into(), 0..TABLES.len())?;
            (0..TABLES.len()).try_for_each(|table| file.chunk(block, table).map(drop))?;
        }
        if file
            .0
            .prepare("SELECT data FROM main.rollup")?
            .query_map([], decompress_cell)?
            .any(|row| row.is_err())
        {
            file.0.execute_batch("DELETE FROM main.rollup")?;
        }
        file.commit()
    }
}
