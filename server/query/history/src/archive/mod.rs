//! The archive of ended instances.
//!
//! ```text
//! archive ─▶ segments: files, in the order in which instances ended ─▶ blocks ─▶ one compressed chunk per table
//! ```
//!
//! All rows of an instance are in one block. Only the last block of the last segment grows. Earlier segments change only
//! when data is erased or a rollup is added, and retention removes them whole.

mod chunk;
mod segment;
mod selection;
mod terms;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use rusqlite::Connection;

pub use chunk::{Bounds, Chunk, POSITION, column_number, compress, decompress};
pub use segment::{Block, RUN_BITS, Segment, Summary};
pub use selection::{Selection, Values};

use crate::analytics::rollup::Rollups;
use crate::database::{self, io_error};
use crate::document::Document;
use crate::files::Files;
use crate::limits::{BLOCK_ROWS, BLOCK_TEXT_BYTES};
use crate::tables::TABLES;

/// A segment has instances of one day, UTC.
pub const DAY_MS: i64 = 24 * 3600 * 1000;

/// The rows to erase.
pub enum Erasure {
    /// All rows of the selected instances.
    Instances(Selection),
    /// The rows that pass the tests themselves.
    Rows(Selection),
}

/// The writer of an archive.
pub struct Archive {
    files: Files,
    /// Oldest first. It includes changes that are not committed.
    segments: Vec<Arc<Summary>>,
    /// The number of the next segment.
    next_number: i64,
    tail: Option<Tail>,
    /// The size of the tail's page cache.
    cache_bytes: usize,
    /// The numbers of the first and the last segment, and the size of all before the last.
    earlier_bytes: Cell<Option<((i64, i64), u64)>>,
    /// The segment that was the last one at the previous commit. Searches read it, so its transaction waits for the next.
    closing: Option<Tail>,
    /// The segments in which rollups may be missing.
    without_rollups: BTreeSet<i64>,
}

/// The last segment, while it is open for writing.
struct Tail {
    path: PathBuf,
    connection: Connection,
    is_new: bool,
    day: Option<i64>,
    /// The size of the file when its last block was written.
    bytes: u64,
    number: i64,
    /// The block as it is stored; empty if it is new.
    stored: Vec<Chunk>,
    chunks: Vec<Chunk>,
    is_changed: bool,
    /// Whether a block was written since the last [`Archive::sync`].
    needs_sync: bool,
}

impl Archive {
    /// Opens the archive. `first_number` is the lowest number for a new segment.
    pub fn open(files: &Files, first_number: i64, cache_bytes: usize) -> rusqlite::Result<Self> {
        let segments: Vec<_> = summaries(files)?.into_iter().map(Arc::new).collect();
        let next_number = segments.last().map_or(0, |last| last.number + 1).max(first_number);
        Ok(Self {
            files: files.clone(),
            without_rollups: segments.iter().map(|segment| segment.number).collect(),
            cache_bytes,
            segments,
            next_number,
            tail: None,
            earlier_bytes: Cell::default(),
            closing: None,
        })
    }

    /// The segments, oldest first.
    pub fn segments(&self) -> &[Arc<Summary>] {
        &self.segments
    }

    /// The position in the log at which the newest rows were archived.
    pub fn last_position(&self) -> Option<i64> {
        self.segments.iter().filter_map(|segment| segment.last_position()).max()
    }

    /// The size of the files. Only the last one is measured each time.
    pub fn bytes(&self) -> u64 {
        let of = |segment: &Arc<Summary>| database::file_bytes(&self.files.segment(segment.number));
        let Some((last, earlier)) = self.segments.split_last() else { return 0 };
        let numbers = (self.segments[0].number, last.number);
        let known = self.earlier_bytes.get().filter(|(known, _)| *known == numbers);
        let bytes = known.map_or_else(|| earlier.iter().map(of).sum(), |(_, bytes)| bytes);
        self.earlier_bytes.set(Some((numbers, bytes)));
        bytes + of(last)
    }

    /// Adds an instance that has ended at this position and time. A new segment starts with each day, and after
    /// `segment_bytes`.
    pub fn append(
        &mut self,
        document: &Document,
        position: i64,
        time_ms: i64,
        segment_bytes: u64,
    ) -> rusqlite::Result<()> {
        let day = time_ms.div_euclid(DAY_MS);
        self.open_tail()?;
        if self.tail.as_ref().is_some_and(Tail::is_block_full) {
            self.write_block()?;
            self.tail.as_mut().expect("it was there").next_block()?;
        }
        if self
            .tail
            .as_ref()
            .is_none_or(|tail| tail.day.is_some_and(|own| own != day) || tail.bytes >= segment_bytes)
        {
            self.next_segment()?;
        }
        let tail = self.tail.as_mut().expect("a segment is open");
        document.append_to(position, &mut tail.chunks);
        (tail.day, tail.is_changed) = (Some(day), true);
        Ok(())
    }

    fn open_tail(&mut self) -> rusqlite::Result<()> {
        if self.tail.is_none()
            && let Some(last) = self.segments.last()
        {
            self.tail = Some(Tail::open(&self.files, last, false, self.cache_bytes)?);
        }
        Ok(())
    }

    /// Makes the next [`Self::sync`] include the commits of an earlier writer.
    pub fn request_sync(&mut self) -> rusqlite::Result<()> {
        self.open_tail()?;
        self.tail.iter_mut().for_each(|tail| tail.needs_sync = true);
        Ok(())
    }

    fn write_block(&mut self) -> rusqlite::Result<()> {
        let Some(tail) = self.tail.as_mut().filter(|tail| tail.is_changed) else { return Ok(()) };
        if tail.connection.is_autocommit() {
            tail.connection.execute_batch("BEGIN")?;
        }
        let segment = Segment(&tail.connection);
        segment.write_block(tail.number, &tail.stored, &tail.chunks)?;
        let summary = Arc::make_mut(self.segments.last_mut().expect("the tail is a segment"));
        if tail.stored.is_empty() && tail.number > 0 && tail.number.trailing_zeros() >= RUN_BITS {
            self.without_rollups.insert(summary.number);
        }
        for (whole, chunk) in summary.bounds.iter_mut().zip(&tail.chunks) {
            whole.include(&chunk.bounds());
            whole.row_count -= tail.stored.get(chunk.table).map_or(0, Chunk::row_count) as i64;
        }
        (tail.is_changed, tail.needs_sync) = (false, true);
        segment.write_summary(summary)
    }

    fn next_segment(&mut self) -> rusqlite::Result<()> {
        self.write_block()?;
        self.without_rollups.extend(self.segments.last().map(|closed| closed.number));
        match self.tail.take() {
            Some(tail) if tail.is_new => tail.close()?,
            Some(tail) => self.closing = Some(tail),
            None => {}
        }
        let summary = Summary { number: self.next_number, bounds: vec![Bounds::default(); TABLES.len()] };
        self.tail = Some(Tail::open(&self.files, &summary, true, self.cache_bytes)?);
        self.segments.push(Arc::new(summary));
        self.next_number += 1;
        self.files.sync().map_err(io_error)
    }

    /// Does the slow part of a commit, which searches do not see yet.
    pub fn prepare(&mut self) -> rusqlite::Result<()> {
        if self.tail.as_ref().is_some_and(|tail| tail.is_changed) {
            self.write_block()?;
            let tail = self.tail.as_mut().expect("it was there");
            // A full block can be large, and is not needed again.
            if tail.is_block_full() {
                return tail.next_block();
            }
            tail.stored.clone_from(&tail.chunks);
        }
        Ok(())
    }

    /// Makes everything that was appended visible. It is durable after [`Self::sync`].
    pub fn commit(&mut self) -> rusqlite::Result<()> {
        self.prepare()?;
        self.closing.take().map_or(Ok(()), Tail::close)?;
        let Some(tail) = &mut self.tail else { return Ok(()) };
        tail.is_new = false;
        commit(&tail.connection)
    }

    /// Makes all commits durable.
    pub fn sync(&mut self) -> rusqlite::Result<()> {
        let Some(tail) = self.tail.as_mut().filter(|tail| tail.needs_sync) else { return Ok(()) };
        tail.needs_sync = false;
        database::sync(&tail.path)
    }

    /// Whether [`Self::build_rollup`] has work to do.
    pub fn needs_rollups(&self) -> bool {
        !self.without_rollups.is_empty()
    }

    /// Builds one missing rollup, or finds that a segment has all of them. All changes must be committed.
    pub fn build_rollup(&mut self, definitions: &Connection) -> rusqlite::Result<()> {
        let Some(number) = self.without_rollups.pop_last() else { return Ok(()) };
        let Ok(at) = self.segments.binary_search_by_key(&number, |segment| segment.number) else {
            return Ok(());
        };
        let is_closed = at + 1 < self.segments.len();
        let is_built = match self.tail.as_ref().filter(|_| !is_closed) {
            Some(tail) => Rollups(&tail.connection).build_next(false, definitions)?,
            None => {
                self.earlier_bytes.set(None);
                let connection = database::open_existing(&self.files.segment(number))?;
                // A page that is split must not keep a copy of values that are erased later.
                connection.execute_batch("PRAGMA secure_delete = ON")?;
                Rollups(&connection).build_next(is_closed, definitions)?
            }
        };
        self.without_rollups.extend(is_built.then_some(number));
        Ok(())
    }

    /// Closes the file that is written. All changes must be durable.
    fn close_tail(&mut self) {
        self.earlier_bytes.set(None);
        let tail = self.tail.take();
        assert!(
            tail.is_none_or(|tail| !tail.is_changed && !tail.needs_sync && tail.connection.is_autocommit()),
            "changes are durable"
        );
    }

    /// Removes rows, and overwrites them on disk. Returns `false` if a search has kept an old version in a write-ahead
    /// log; then the call must be repeated.
    pub fn erase(&mut self, erasure: &Erasure, is_repeated: bool) -> rusqlite::Result<bool> {
        self.close_tail();
        let (Erasure::Instances(selection) | Erasure::Rows(selection)) = erasure;
        let mut is_complete = true;
        for summary in &mut self.segments {
            if !is_repeated && !selection.overlaps(&summary.bounds) {
                continue;
            }
            let connection = database::open(&self.files.segment(summary.number))?;
            let (segment, transaction) = (Segment(&connection), connection.unchecked_transaction()?);
            Rollups(&connection).create()?;
            let mut is_changed = false;
            for number in segment.candidates(selection)?.into_keys() {
                is_changed |= erase_in_block(segment, number, erasure)?;
            }
            if is_changed {
                self.without_rollups.insert(summary.number);
                Arc::make_mut(summary).bounds = segment.combined_bounds()?;
                segment.write_summary(summary)?;
            }
            transaction.commit()?;
            if is_changed || is_repeated {
                database::shrink(&connection, 0)?;
                is_complete &= database::empty_log(&connection)?;
            }
        }
        Ok(is_complete)
    }

    /// Removes the rows that were archived at this position in the log or later.
    pub fn truncate(&mut self, position: i64) -> rusqlite::Result<()> {
        self.close_tail();
        let is_later = |bounds: &Bounds| bounds.range(POSITION).is_none_or(|(first, _)| first >= position);
        // A segment without rows was being created, or all of it was erased.
        while let Some(last) = self.segments.pop_if(|last| last.bounds.iter().all(is_later)) {
            database::remove(&self.files.segment(last.number)).map_err(io_error)?;
            self.next_number = last.number;
        }
        let later = (0..TABLES.len())
            .map(|table| Selection::Row(table, vec![(POSITION, Values::Range(position, i64::MAX))]));
        self.erase(&Erasure::Rows(Selection::Any(later.collect())), false).map(drop)
    }

    /// Removes the oldest segment.
    pub fn remove_oldest(&mut self) -> rusqlite::Result<()> {
        if self.segments.len() == 1 {
            self.close_tail();
        }
        database::remove(&self.files.segment(self.segments.remove(0).number)).map_err(io_error)
    }

    /// The keys of a table's rows that are among `keys`.
    pub fn existing(&self, table: usize, keys: Values) -> rusqlite::Result<Vec<i64>> {
        let column = column_number(table, "key").expect("rows have keys");
        let (selection, mut found) = (Selection::Row(table, vec![(column, keys)]), Vec::new());
        for summary in self.segments.iter().filter(|summary| selection.overlaps(&summary.bounds)) {
            let connection = database::open_existing(&self.files.segment(summary.number))?;
            for number in Segment(&connection).candidates(&selection)?.into_keys() {
                let mut block = Segment(&connection).block(number);
                let chunk = block.chunk(table)?;
                found.extend(
                    (0..chunk.row_count())
                        .filter(|row| selection.has_row(chunk, *row))
                        .map(|row| chunk.integers(column)[row]),
                );
            }
        }
        Ok(found)
    }
}

/// Reads the summaries of all segments in a directory, oldest first.
pub fn summaries(files: &Files) -> rusqlite::Result<Vec<Summary>> {
    let numbers = files.segments().map_err(io_error)?;
    numbers.into_iter().map(|number| Summary::read(number, &files.segment(number))).collect()
}

/// Returns whether the block had any of the rows.
fn erase_in_block(segment: Segment<'_>, number: i64, erasure: &Erasure) -> rusqlite::Result<bool> {
    let mut block = segment.block(number);
    let instances = match erasure {
        Erasure::Instances(selection) => {
            selection.instances(&mut block)?.expect("an erasure names its instances")
        }
        Erasure::Rows(_) => std::collections::HashSet::new(),
    };
    let remaining = |chunk: &Chunk| {
        let owners = chunk.owners();
        chunk.filtered(|row| match erasure {
            Erasure::Instances(_) => !instances.contains(&owners[row]),
            Erasure::Rows(selection) => !selection.has_row(chunk, row),
        })
    };
    let old = block.into_chunks()?;
    let new: Vec<Chunk> = old.iter().map(remaining).collect();
    segment.write_block(number, &old, &new).map(|()| old != new)
}

fn commit(connection: &Connection) -> rusqlite::Result<()> {
    if connection.is_autocommit() { Ok(()) } else { connection.execute_batch("COMMIT") }
}

impl Tail {
    /// Commits the last changes of a segment. Searches may keep it open, and with it the write-ahead log.
    fn close(self) -> rusqlite::Result<()> {
        commit(&self.connection)?;
        database::sync(&self.path)?;
        database::empty_log(&self.connection).map(drop)
    }

    fn open(files: &Files, summary: &Summary, is_new: bool, cache_bytes: usize) -> rusqlite::Result<Self> {
        let path = files.segment(summary.number);
        let connection = database::open(&path)?;
        database::limit_cache(&connection, cache_bytes)?;
        let (segment, transaction) = (Segment(&connection), connection.unchecked_transaction()?);
        segment.create()?;
        let number = segment.last_block()?;
        let (stored, bytes) = (segment.block(number).into_chunks()?, database::used_bytes(&connection)?);
        transaction.commit()?;
        database::defer_syncs(&connection)?;
        let day = summary.times().map(|(_, last_ms)| last_ms.div_euclid(DAY_MS));
        let chunks = stored.clone();
        Ok(Self {
            path,
            connection,
            is_new,
            day,
            bytes,
            number,
            chunks,
            stored,
            is_changed: false,
            needs_sync: false,
        })
    }

    fn is_block_full(&self) -> bool {
        self.chunks.iter().map(Chunk::row_count).sum::<usize>() >= BLOCK_ROWS
            || self.chunks.iter().map(Chunk::text_bytes).sum::<usize>() >= BLOCK_TEXT_BYTES
    }

    fn next_block(&mut self) -> rusqlite::Result<()> {
        assert!(!self.is_changed, "the block is written");
        (self.number, self.stored, self.chunks) = (self.number + 1, Vec::new(), Chunk::of_all_tables());
        self.bytes = database::used_bytes(&self.connection)?;
        Ok(())
    }
}
