//! One file of the archive: a SQLite database with blocks and their indexes.
//!
//! | table | content |
//! |---|---|
//! | `chunk` | the compressed rows of each table in each block |
//! | `bounds` | their [`Bounds`], and as block -1 those of the whole segment |
//! | `term` | the index from [terms](super::terms) to blocks |
//! | `instance` | a copy of the instances' own rows, so that lists of instances can use ordinary indexes |
//! | `rollup` | the [rollups](crate::analytics::rollup) for analytics |

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::Path;

use rusqlite::{Connection, OptionalExtension, params, params_from_iter};
use twox_hash::XxHash3_64;

use super::chunk::{Bounds, Chunk, POSITION, column_number};
use super::selection::Selection;
use super::terms;
use crate::analytics::rollup::Rollups;
use crate::database::{self, corruption};
use crate::row::{Row, existing_columns};
use crate::tables::{DecisionInstance, Instance, TABLES, table_number};

/// The version of the format.
const VERSION: i64 = 1;
/// The block number of the whole segment's bounds.
const WHOLE: i64 = -1;
/// The index of terms is sorted within runs of 2^6 blocks, so that a write changes only the pages of the last run.
pub const RUN_BITS: u32 = 6;
/// The key of a chunk has this many bits for its table.
const TABLE_BITS: u32 = 8;

/// The cached metadata of a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// Segments are numbered in the order in which they were written.
    pub number: i64,
    /// The bounds of each table.
    pub bounds: Vec<Bounds>,
}

impl Summary {
    /// Reads the summary of a file. Its copy of the instances gains the columns that were appended after it was written.
    pub fn read(number: i64, path: &Path) -> rusqlite::Result<Self> {
        let connection = database::open_existing(path)?;
        let bounds = match connection.query_row("PRAGMA user_version", [], |row| row.get(0))? {
            // A crash has interrupted its creation.
            0 => empty_bounds(),
            VERSION => {
                if existing_columns(&connection, Instance::TABLE)?.len() < Instance::COLUMNS.len() {
                    Instance::create(&connection)?;
                }
                Segment(&connection).bounds_of(WHOLE, 0..TABLES.len())?
            }
            version => {
                return Err(database::io_error(format!(
                    "{} has the unknown version {version}",
                    path.display()
                )));
            }
        };
        Ok(Self { number, bounds })
    }

    /// The lowest position in the log of any row.
    pub fn first_position(&self) -> Option<i64> {
        self.bounds.iter().filter_map(|bounds| bounds.range(POSITION)).map(|(first, _)| first).min()
    }

    /// The highest position in the log of any row.
    pub fn last_position(&self) -> Option<i64> {
        self.bounds.iter().filter_map(|bounds| bounds.range(POSITION)).map(|(_, last)| last).max()
    }

    /// The first and the last time at which an instance has ended or a decision was evaluated on its own.
    pub fn times(&self) -> Option<(i64, i64)> {
        let range = |table: &str, column: &str| {
            let table = table_number(table)?;
            self.bounds[table].range(column_number(table, column)?)
        };
        match (range(Instance::TABLE, "ended"), range(DecisionInstance::TABLE, "evaluated")) {
            (Some((first, last)), Some((_, evaluated))) => Some((first, last.max(evaluated))),
            (ended, evaluated) => ended.or(evaluated),
        }
    }

    /// Changes with every added or erased row. Replicas with equal segments have equal fingerprints.
    pub fn fingerprint(&self) -> u64 {
        let used = self.bounds.iter().filter(|bounds| bounds.row_count > 0);
        XxHash3_64::oneshot(&used.flat_map(Bounds::encode).collect::<Vec<u8>>())
    }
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

/// An open segment.
#[derive(Clone, Copy)]
pub struct Segment<'c>(pub &'c Connection);

/// A block whose chunks are read when they are needed.
pub struct Block<'c> {
    segment: Segment<'c>,
    number: i64,
    chunks: Vec<Option<Chunk>>,
}

impl Block<'_> {
    /// The rows of a table.
    pub fn chunk(&mut self, table: usize) -> rusqlite::Result<&Chunk> {
        if self.chunks[table].is_none() {
            let mut statement = self.segment.0.prepare_cached("SELECT data FROM main.chunk WHERE key = ?")?;
            let decode = |row: &rusqlite::Row<'_>| {
                Chunk::decode(table, row.get_ref(0)?.as_blob().map_err(corruption)?)
            };
            let chunk = statement.query_row([chunk_key(self.number, table)], decode).optional()?;
            self.chunks[table] = Some(chunk.unwrap_or_else(|| Chunk::new(table)));
        }
        Ok(self.chunks[table].as_ref().expect("it was just read"))
    }

    /// The rows of all tables.
    pub fn into_chunks(mut self) -> rusqlite::Result<Vec<Chunk>> {
        (0..TABLES.len()).try_for_each(|table| self.chunk(table).map(drop))?;
        Ok(self.chunks.into_iter().flatten().collect())
    }
}

impl<'c> Segment<'c> {
    /// Creates the tables, unless they exist.
    pub fn create(self) -> rusqlite::Result<()> {
        Instance::create(self.0)?;
        Rollups(self.0).create()?;
        self.0.execute_batch(&format!(
            "CREATE TABLE IF NOT EXISTS chunk (key INTEGER PRIMARY KEY, data BLOB NOT NULL) STRICT;
             CREATE TABLE IF NOT EXISTS bounds (table_number INTEGER NOT NULL, block INTEGER NOT NULL, data BLOB NOT NULL,
               PRIMARY KEY (table_number, block)) STRICT, WITHOUT ROWID;
             CREATE TABLE IF NOT EXISTS term (key INTEGER PRIMARY KEY) STRICT;
             PRAGMA user_version = {VERSION};"
        ))
    }

    /// The number of the last block that has rows; 0 for an empty segment.
    pub fn last_block(self) -> rusqlite::Result<i64> {
        let mut statement = self.0.prepare_cached("SELECT ifnull(max(key), 0) FROM main.chunk")?;
        statement.query_row([], |row| row.get::<_, i64>(0)).map(|key| key >> TABLE_BITS)
    }

    /// The numbers of the blocks that can have rows from this position on.
    pub fn blocks_from(self, position: i64) -> rusqlite::Result<std::ops::RangeInclusive<i64>> {
        let last = self.last_block()?;
        let (mut low, mut high) = (0_i64, last);
        while low < high {
            let middle = low.midpoint(high);
            let bounds = self.bounds_of(middle, 0..TABLES.len())?;
            // An erased block says nothing about its neighbors, so it counts as a later one.
            match bounds.iter().filter_map(|it| it.range(POSITION)).map(|(_, last)| last).max() {
                Some(last) if last < position => low = middle + 1,
                _ => high = middle,
            }
        }
        Ok(low..=last)
    }

    /// A block, which need not exist.
    pub fn block(self, number: i64) -> Block<'c> {
        Block { segment: self, number, chunks: vec![None; TABLES.len()] }
    }

    /// The blocks that have any of the terms.
    pub fn blocks_with(self, terms: &BTreeSet<u32>) -> rusqlite::Result<HashSet<i64>> {
        let mut statement = self.0.prepare_cached("SELECT key FROM main.term WHERE key BETWEEN ? AND ?")?;
        let (mut blocks, last_of_run) = (HashSet::new(), (1 << RUN_BITS) - 1);
        for first in (0..=self.last_block()?).step_by(1 << RUN_BITS) {
            for term in terms {
                let range = [term_key(first, *term), term_key(first + last_of_run, *term)];
                for key in statement.query_map(range, |row| row.get::<_, i64>(0))? {
                    blocks.insert(first + (key? & last_of_run));
                }
            }
        }
        Ok(blocks)
    }

    /// The blocks that may contain selected instances, with the bounds of the tables that the selection tests.
    pub fn candidates(self, selection: &Selection) -> rusqlite::Result<BTreeMap<i64, Vec<Bounds>>> {
        let (tables, mut blocks) = (selection.tables(), BTreeMap::new());
        match selection.blocks(&self)? {
            Some(numbers) => {
                for number in numbers {
                    blocks.insert(number, self.bounds_of(number, tables.iter().copied())?);
                }
            }
            None => {
                blocks.extend((0..=self.last_block()?).map(|number| (number, empty_bounds())));
                for table in tables {
                    self.each_bounds(table, |number, bounds| {
                        blocks.entry(number).or_insert_with(empty_bounds)[table] = bounds
                    })?;
                }
            }
        }
        blocks.retain(|_, bounds| selection.overlaps(bounds));
        Ok(blocks)
    }

    fn each_bounds(self, table: usize, mut take: impl FnMut(i64, Bounds)) -> rusqlite::Result<()> {
        let mut statement = self
            .0
            .prepare_cached("SELECT block, data FROM main.bounds WHERE table_number = ? AND block >= 0")?;
        let mut rows = statement.query([table as i64])?;
        while let Some(row) = rows.next()? {
            take(row.get(0)?, Bounds::decode(row.get_ref(1)?.as_blob().map_err(corruption)?)?);
        }
        Ok(())
    }

    /// The bounds of some tables in a block. Those of the others are empty.
    pub fn bounds_of(self, block: i64, tables: impl Iterator<Item = usize>) -> rusqlite::Result<Vec<Bounds>> {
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

    fn put_bounds(self, block: i64, table: usize, bounds: &Bounds) -> rusqlite::Result<()> {
        if bounds.row_count == 0 {
            let sql = "DELETE FROM main.bounds WHERE table_number = ? AND block = ?";
            return self.0.prepare_cached(sql)?.execute([table as i64, block]).map(drop);
        }
        let mut statement = self.0.prepare_cached("INSERT OR REPLACE INTO main.bounds VALUES (?, ?, ?)")?;
        statement.execute(params![table as i64, block, bounds.encode()]).map(drop)
    }

    /// Replaces a block. `new` is `old` with rows added or rows removed; `old` may be empty if there was no block.
    pub fn write_block(self, number: i64, old: &[Chunk], new: &[Chunk]) -> rusqlite::Result<()> {
        for chunk in
            new.iter().filter(|new| new.row_count() != old.get(new.table).map_or(0, Chunk::row_count))
        {
            Rollups(self.0).invalidate(number)?;
            let key = chunk_key(number, chunk.table);
            if chunk.row_count() == 0 {
                self.0.prepare_cached("DELETE FROM main.chunk WHERE key = ?")?.execute([key])?;
            } else {
                self.0
                    .prepare_cached("INSERT OR REPLACE INTO main.chunk VALUES (?, ?)")?
                    .execute(params![key, chunk.encode()])?;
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

    fn write_instances(self, old: Option<&Chunk>, new: &Chunk) -> rusqlite::Result<()> {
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

    /// Computes the bounds of the segment from those of its blocks.
    pub fn combined_bounds(self) -> rusqlite::Result<Vec<Bounds>> {
        let mut all = empty_bounds();
        for (table, whole) in all.iter_mut().enumerate() {
            self.each_bounds(table, |_, bounds| whole.include(&bounds))?;
        }
        Ok(all)
    }

    /// Stores the bounds of the segment.
    pub fn write_summary(self, summary: &Summary) -> rusqlite::Result<()> {
        summary
            .bounds
            .iter()
            .enumerate()
            .try_for_each(|(table, bounds)| self.put_bounds(WHOLE, table, bounds))
    }

    /// Reads every block, and discards corrupt rollups. SQLite's own check does not cover their content.
    pub fn verify(self) -> rusqlite::Result<()> {
        Rollups(self.0).discard_corrupt()?;
        self.combined_bounds()?;
        (0..=self.last_block()?).try_for_each(|number| self.block(number).into_chunks().map(drop))
    }
}
