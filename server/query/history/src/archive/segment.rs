//! Reads the blocks of a segment, without the rows that are waiting for their erasure.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use roaring::RoaringBitmap;
use rusqlite::Result;

use super::chunk::{Bounds, Chunk, Columns, POSITION};
use super::columns::ColumnFile;
use super::layout::Layout;
use super::{Erasure, Selection, Summary, large_values, terms};
use crate::analytics::rollup::Rollups;
use crate::files::Files;
use crate::tables::{TABLES, VARIABLE_TABLE};

/// An open segment.
pub struct Segment {
    file: ColumnFile,
    pub block_count: u32,
    bounds: Vec<Bounds>,
    /// The pending erasures that may affect the segment.
    erasures: Vec<Arc<Erasure>>,
}

/// A block whose columns are read when they are needed.
pub struct Block<'s> {
    segment: &'s Segment,
    number: u32,
    chunks: Vec<Option<(Chunk, Columns)>>,
    /// For each table, whether each row is visible; empty if all are.
    visible: Vec<Vec<bool>>,
}

impl Segment {
    pub fn open(files: &Files, summary: &Summary, erasures: &[Arc<Erasure>]) -> Result<Self> {
        let file = match &summary.layout {
            Some(layout) => ColumnFile::growing(Arc::clone(layout)),
            None => ColumnFile::sealed(&summary.path(files))?,
        };
        let erasures = erasures.iter().filter(|it| it.overlaps(&summary.bounds)).cloned().collect();
        Ok(Self { block_count: file.block_count(), file, bounds: summary.bounds.clone(), erasures })
    }

    pub(super) fn of_layout(layout: &Layout) -> Self {
        let file = ColumnFile::growing(Arc::new(layout.clone()));
        Self { file, block_count: layout.block_count(), bounds: layout.bounds(), erasures: Vec::new() }
    }

    /// Reads all of a segment.
    pub fn verify(files: &Files, summary: &Summary) -> Result<()> {
        Self::open(files, summary, &[])?.file.verify()
    }

    /// The work since the last call, in decoded bytes.
    pub fn take_cost(&self) -> usize {
        self.file.frames.cost.take()
    }

    /// The bounds of some tables in a block. Those of the others are empty.
    pub fn bounds_of(&self, block: u32, tables: impl IntoIterator<Item = usize>) -> Result<Vec<Bounds>> {
        let mut bounds = vec![Bounds::default(); TABLES.len()];
        for table in tables {
            bounds[table].clone_from(&self.file.stored(block, table)?.bounds);
        }
        Ok(bounds)
    }

    fn find(&self, terms: &BTreeSet<u32>) -> Result<RoaringBitmap> {
        let mut found = RoaringBitmap::new();
        self.file.find(terms, |target| terms::insert_target(target, &mut found))?;
        Ok(found)
    }

    /// The blocks that may contain selected instances, with the bounds of the tables that the selection tests.
    pub fn candidates(&self, selection: &Selection) -> Result<Vec<(u32, Vec<Bounds>)>> {
        let (found, tables) =
            (selection.look_up(&self.bounds, &|terms| self.find(terms))?, selection.tables());
        let mut blocks = Vec::new();
        for number in (0..self.block_count)
            .filter(|number| found.as_ref().is_none_or(|it| terms::has_block(it, *number)))
        {
            let bounds = self.bounds_of(number, tables.iter().copied())?;
            blocks.extend(selection.overlaps(&bounds).then_some((number, bounds)));
        }
        Ok(blocks)
    }

    /// The blocks that can have rows from this position on.
    pub fn blocks_from(&self, position: i64) -> Result<Range<u32>> {
        let (mut low, mut high) = (0_u32, self.block_count);
        while low < high {
            let middle = low.midpoint(high);
            // An erased block says nothing about its neighbors, so it counts as a later one.
            match self
                .bounds_of(middle, 0..TABLES.len())?
                .iter()
                .filter_map(|it| it.range(POSITION))
                .map(|(_, last)| last)
                .max()
            {
                Some(last) if last < position => low = middle + 1,
                _ => high = middle,
            }
        }
        Ok(low..self.block_count)
    }

    /// Whether the bounds and the rollups of these blocks may include hidden rows.
    pub fn may_hide(&self, blocks: Range<u32>) -> Result<bool> {
        for erasure in &self.erasures {
            for number in blocks.clone() {
                if erasure.overlaps(&self.bounds_of(number, erasure.tables())?) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    pub fn block(&self, number: u32) -> Result<Block<'_>> {
        let new = |visible| Block { segment: self, number, chunks: vec![None; TABLES.len()], visible };
        if !self.may_hide(number..number + 1)? {
            return Ok(new(Vec::new()));
        }
        Erasure::remaining_rows(&self.erasures, new(Vec::new())).map(new)
    }

    /// The ranges of blocks that may have rollups.
    pub fn runs(&self) -> Vec<Range<u32>> {
        self.file.runs().iter().map(|(blocks, _)| blocks.clone()).collect()
    }

    /// The rollups of one of the [runs](Self::runs), or of the whole segment.
    pub fn rollups(&self, run: Option<usize>) -> Result<Option<Rollups<'_>>> {
        let section = run.map_or_else(|| self.file.footer()?.whole, |run| Some(self.file.runs()[run].1));
        section.map(|section| section.rollups(&self.file.frames)).transpose()
    }

    /// Reads the large values to which a chunk refers.
    pub fn resolve(&self, mut chunk: Chunk) -> Result<Chunk> {
        if chunk.table == VARIABLE_TABLE {
            let column = &mut chunk.columns[large_values::value_column()];
            *column = self.file.resolve(column)?;
        }
        Ok(chunk)
    }
}

impl Block<'_> {
    /// The rows of a table, with at least these columns. Large values must be [resolved](Segment::resolve).
    pub fn chunk(&mut self, table: usize, columns: Columns) -> Result<&Chunk> {
        let slot = &mut self.chunks[table];
        let missing = slot.as_ref().map_or(columns, |(_, loaded)| columns.without(*loaded));
        if slot.is_none() || missing != Columns::NONE {
            let (mut chunk, mut loaded) = (self.segment.file.chunk(self.number, table, missing)?, missing);
            if let Some(visible) = self.visible.get(table) {
                chunk = chunk.filtered(|row| visible[row]);
            }
            if let Some((earlier, known)) = slot.take() {
                earlier
                    .columns
                    .into_iter()
                    .enumerate()
                    .filter(|(at, _)| known.has(*at))
                    .for_each(|(at, it)| chunk.columns[at] = it);
                loaded = loaded | known;
            }
            *slot = Some((chunk, loaded));
        }
        Ok(&slot.as_ref().expect("it was just read").0)
    }

    pub(super) fn has_hidden_rows(&self) -> bool {
        !self.visible.is_empty()
    }

    /// The complete rows of all tables.
    pub fn into_chunks(mut self) -> Result<Vec<Chunk>> {
        (0..TABLES.len()).try_for_each(|table| self.chunk(table, Columns::ALL).map(drop))?;
        self.chunks.into_iter().flatten().map(|(chunk, _)| self.segment.resolve(chunk)).collect()
    }
}
