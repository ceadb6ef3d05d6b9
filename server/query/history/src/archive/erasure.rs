//! Removes rows from a segment. Readers hide them until then.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use rusqlite::Result;
use rusqlite::types::ValueRef;

use super::chunk::{Bounds, Column, Columns, POSITION};
use super::columns::{ColumnFile, put_chunk};
use super::frame::{self, Frames};
use super::large_values::{self, Reference};
use super::layout::{BlockHead, Head, Layout};
use super::{Block, Format, Segment, Selection, Summary, Values, Writer};
use crate::database::{corruption, io_error};
use crate::tables::{TABLES, VARIABLE_TABLE};

/// The rows to erase.
#[derive(Debug)]
pub struct Erasure {
    /// All rows of these instances.
    pub instances: Selection,
    /// The rows that pass these tests themselves.
    pub rows: Selection,
    /// Whether it changes the analytics of a definition that remains.
    pub changes_figures: bool,
}

impl Erasure {
    /// The rows that were archived at this position in the log or later.
    pub fn from_position(position: i64) -> Self {
        let later = (0..TABLES.len())
            .map(|table| Selection::Row(table, vec![(POSITION, Values::Range(position, i64::MAX))]));
        Self { instances: Selection::NOTHING, rows: Selection::Any(later.collect()), changes_figures: true }
    }

    pub fn overlaps(&self, bounds: &[Bounds]) -> bool {
        self.instances.overlaps(bounds) || self.rows.overlaps(bounds)
    }

    pub(super) fn tables(&self) -> BTreeSet<usize> {
        &self.instances.tables() | &self.rows.tables()
    }

    /// For each table of a block, whether each row remains; empty if all do.
    pub(super) fn remaining_rows(erasures: &[Arc<Self>], mut block: Block<'_>) -> Result<Vec<Vec<bool>>> {
        let (mut instances, mut has_rows) = (BTreeSet::new(), false);
        for erasure in erasures {
            instances
                .extend(erasure.instances.instances(&mut block)?.expect("an erasure names its instances"));
            has_rows |= erasure.rows.instances(&mut block)?.is_some_and(|owners| !owners.is_empty());
        }
        let of_table = |table| {
            let columns =
                erasures.iter().fold(Columns::owner(table), |all, it| all | it.rows.columns_of(table));
            let chunk = block.chunk(table, columns)?;
            let remains = |(row, owner)| {
                !instances.contains(owner) && !erasures.iter().any(|it| it.rows.has_row(chunk, row))
            };
            Ok(chunk.owners().iter().enumerate().map(remains).collect())
        };
        (0..TABLES.len()).filter(|_| has_rows || !instances.is_empty()).map(of_table).collect()
    }
}

/// The large values of the changed blocks to which no remaining row refers.
fn unused_values(old: &Segment, remaining: &Segment, changed: &[u32]) -> Result<BTreeSet<Reference>> {
    let (mut unused, columns) = (BTreeSet::new(), Columns::from_iter([large_values::value_column()]));
    for number in changed {
        unused.extend(large_values::references(old.block(*number)?.chunk(VARIABLE_TABLE, columns)?));
    }
    for number in unused.first().map_or(old.block_count, |first| first.0)..old.block_count {
        large_values::references(remaining.block(number)?.chunk(VARIABLE_TABLE, columns)?)
            .for_each(|it| _ = unused.remove(&it));
    }
    Ok(unused)
}

/// Encodes a block again. Unused values become empty, so that all references stay valid.
fn rewrite_block(
    mut block: Block<'_>,
    old: &[u8],
    head: &mut BlockHead,
    is_unused: impl Fn(u32, u32) -> bool,
) -> Result<Vec<u8>> {
    let mut body = Vec::new();
    head.chunks = (0..TABLES.len())
        .map(|table| Ok(put_chunk(block.chunk(table, Columns::ALL)?, &mut body)))
        .collect::<Result<_>>()?;
    for (page, extent) in (0..).zip(&mut head.pages) {
        let values = large_values::decode_page(&frame::decode(
            &old[extent.offset as usize..][..extent.length as usize],
        )?)?;
        let mut kept = Column::texts();
        (0..)
            .zip(values.iter())
            .for_each(|(at, value)| kept.push(if is_unused(page, at) { ValueRef::Text(b"") } else { value }));
        *extent = large_values::put_page(&kept, &mut body);
    }
    Ok(body)
}

impl Writer {
    /// Durably removes rows from a segment, and returns its new summary.
    pub fn erase(&self, summary: &Summary, erasure: &Arc<Erasure>) -> Result<Summary> {
        let (remaining, mut changed) =
            (Segment::open(&self.files, summary, std::slice::from_ref(erasure))?, Vec::new());
        for (number, _) in
            [remaining.candidates(&erasure.instances)?, remaining.candidates(&erasure.rows)?].concat()
        {
            if !changed.contains(&number) && remaining.block(number)?.has_hidden_rows() {
                changed.push(number);
            }
        }
        if !changed.is_empty() {
            let scan = || Layout::scan(&Frames::open(&summary.path(&self.files))?, remaining.block_count);
            return self.rewrite(
                summary,
                &summary.layout.as_deref().cloned().map_or_else(scan, Ok)?,
                &remaining,
                &changed,
            );
        } else if summary.format == Format::Growing {
            return Ok(summary.clone());
        }
        // An erasure that a crash has interrupted may have changed the file.
        Summary::read(&self.files, summary.number)
    }

    /// Rebuilds the footer and the rollups of a corrupt segment, if all of its blocks are intact.
    pub fn salvage(&self, summary: &Summary) -> Result<Summary> {
        let mut old = Layout::scan(&Frames::open(&summary.path(&self.files))?, summary.block_count)?;
        if old.bounds() != summary.bounds {
            return Err(corruption("blocks are missing"));
        }
        old.runs.clear();
        self.rewrite(summary, &old, &Segment::of_layout(&old), &[])
    }

    /// Replaces a file. The new one has the same blocks, so it also satisfies an earlier manifest.
    fn rewrite(
        &self,
        summary: &Summary,
        old: &Layout,
        remaining: &Segment,
        changed: &[u32],
    ) -> Result<Summary> {
        if old.block_count() != remaining.block_count {
            return Err(corruption("the head of a block is corrupt"));
        }
        let (unused, frames) = (unused_values(&Segment::of_layout(old), remaining, changed)?, old.frames());
        let temporary = self.files.temporary();
        let mut new = Layout::create(&temporary)?;
        for (number, block) in (0..).zip(&old.blocks) {
            let (mut body, mut head) = (block.section.read(&frames)?.0, block.head.clone());
            if changed.contains(&number) || unused.range((number, 0, 0)..(number + 1, 0, 0)).next().is_some()
            {
                body = rewrite_block(remaining.block(number)?, &body, &mut head, |page, at| {
                    unused.contains(&(number, page, at))
                })?;
            }
            new.append_section(body, Head::Block(head))?;
            if let Some(postings) = block.postings.get().filter(|_| !changed.contains(&number)) {
                new.blocks[number as usize].postings.get_or_init(|| postings.clone());
            }
            match old.runs.iter().find(|(blocks, _)| blocks.end == number + 1) {
                Some((blocks, _)) if changed.iter().any(|it| blocks.contains(it)) => {
                    self.append_run(&mut new, blocks.clone())?
                }
                Some((_, section)) => {
                    section.read(&frames).and_then(|(body, head)| new.append_section(body, head))?
                }
                None => {}
            }
        }
        let replacement = if summary.format == Format::Sealed {
            self.seal(summary.number, new)?
        } else {
            ColumnFile::growing(Arc::new(new.clone())).index_blocks()?;
            new.file.sync_data().map_err(io_error)?;
            Summary::growing(summary.number, new)
        };
        self.install(&temporary, replacement)
    }

    /// Durably makes a flushed file that of a segment.
    pub(super) fn install(&self, file: &Path, summary: Summary) -> Result<Summary> {
        std::fs::rename(file, summary.path(&self.files))
            .and_then(|()| self.files.sync())
            .map_err(io_error)?;
        Ok(summary)
    }
}
