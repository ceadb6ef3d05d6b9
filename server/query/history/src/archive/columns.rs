//! Reads a segment with the current [layout](super::layout).

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::collections::hash_map::{Entry, HashMap};
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use rusqlite::Result;

use super::chunk::{Chunk, Column, Columns};
use super::frame::{self, Extent, Frames};
use super::layout::{Footer, Layout, Section, StoredChunk};
use super::{index, large_values, terms};
use crate::database::corruption;
use crate::tables::TABLES;

/// A table that was added after the segment was written.
static EMPTY: LazyLock<StoredChunk> = LazyLock::new(StoredChunk::default);

pub struct ColumnFile {
    pub frames: Frames,
    directory: Directory,
}

enum Directory {
    Growing(Arc<Layout>),
    /// The chunks of each table are listed when they are first needed.
    Sealed(Box<Footer>, Vec<OnceCell<Vec<StoredChunk>>>),
}

/// Appends a frame for each column.
pub fn put_chunk(chunk: &Chunk, body: &mut Vec<u8>) -> StoredChunk {
    if chunk.row_count() == 0 {
        return StoredChunk::default();
    }
    let (bounds, offset, mut plain) = (chunk.bounds(), body.len() as u64, Vec::new());
    let put = |(number, column): (usize, &Column)| {
        if column.text_bytes() == 0 && bounds.range(number).is_some_and(|(low, high)| low == high) {
            return 0;
        }
        plain.clear();
        column.put_plain(&mut plain);
        u32::try_from(frame::put(&plain, body).length).expect("the size of a block is limited")
    };
    StoredChunk { lengths: chunk.columns.iter().enumerate().map(put).collect(), bounds, offset }
}

fn malformed() -> rusqlite::Error {
    corruption("an archived block is malformed")
}

impl ColumnFile {
    pub fn growing(layout: Arc<Layout>) -> Self {
        Self { frames: layout.frames(), directory: Directory::Growing(layout) }
    }

    pub fn sealed(path: &Path) -> Result<Self> {
        let frames = Frames::open(path)?;
        Ok(Self {
            directory: Directory::Sealed(Footer::read(&frames)?.into(), vec![OnceCell::new(); TABLES.len()]),
            frames,
        })
    }

    pub fn footer(&self) -> Option<&Footer> {
        if let Directory::Sealed(footer, _) = &self.directory { Some(footer) } else { None }
    }

    pub fn block_count(&self) -> u32 {
        match &self.directory {
            Directory::Growing(layout) => layout.block_count(),
            Directory::Sealed(footer, _) => footer.blocks.len() as u32,
        }
    }

    pub fn runs(&self) -> &[(Range<u32>, Section)] {
        match &self.directory {
            Directory::Growing(layout) => &layout.runs,
            Directory::Sealed(footer, _) => &footer.runs,
        }
    }

    fn section(&self, block: u32) -> Result<Section> {
        match &self.directory {
            Directory::Growing(layout) => layout.blocks.get(block as usize).map(|block| block.section),
            Directory::Sealed(footer, _) => footer.blocks.get(block as usize).copied(),
        }
        .ok_or_else(malformed)
    }

    pub fn stored(&self, block: u32, table: usize) -> Result<&StoredChunk> {
        let chunk = match &self.directory {
            Directory::Growing(layout) => layout.blocks[block as usize].head.chunks.get(table),
            Directory::Sealed(footer, lists) => {
                if let (None, Some(extent)) = (lists[table].get(), footer.directories.get(table)) {
                    drop(lists[table].set(self.frames.value(*extent)?));
                }
                lists[table].get().and_then(|list| list.get(block as usize))
            }
        };
        Ok(chunk.unwrap_or(&EMPTY))
    }

    /// Reads some columns of a table. The others stay empty.
    pub fn chunk(&self, block: u32, table: usize, columns: Columns) -> Result<Chunk> {
        let StoredChunk { bounds, offset, lengths } = self.stored(block, table)?;
        let (mut chunk, mut offset) = (Chunk::new(table), self.section(block)?.body.offset + offset);
        chunk.row_count = bounds.row_count as usize;
        for (number, column) in chunk.columns.iter_mut().enumerate() {
            let length = lengths.get(number).copied().unwrap_or(0).into();
            if columns.has(number) && length == 0 {
                column.fill(chunk.row_count, bounds.range(number).unwrap_or_default().0);
            } else if columns.has(number) {
                column
                    .take_plain(chunk.row_count, &mut &self.frames.read(Extent { offset, length })?[..])
                    .ok_or_else(malformed)?;
            }
            offset += length;
        }
        Ok(chunk)
    }

    /// Replaces the references in a column by their values.
    pub fn resolve(&self, column: &Column) -> Result<Column> {
        let (mut resolved, mut pages) = (Column::texts(), HashMap::new());
        for cell in column.iter() {
            let Some((block, page, at)) = large_values::reference_of(cell) else {
                resolved.push(cell);
                continue;
            };
            let values: &Column = match pages.entry((block, page)) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => {
                    let section = self.section(block)?;
                    let extent =
                        *section.block_head(&self.frames)?.pages.get(page as usize).ok_or_else(malformed)?;
                    entry.insert(large_values::decode_page(
                        &self.frames.read(extent.after(section.body.offset))?,
                    )?)
                }
            };
            resolved
                .push(((at as usize) < values.len()).then(|| values.get(at as usize)).ok_or_else(malformed)?);
        }
        Ok(resolved)
    }

    /// Calls `take` with the [targets](terms::target) of some terms.
    pub fn find(&self, terms: &BTreeSet<u32>, mut take: impl FnMut(u32)) -> Result<()> {
        let layout = match &self.directory {
            Directory::Growing(layout) => layout,
            Directory::Sealed(footer, _) => return footer.index.find(&self.frames, terms, take),
        };
        for (number, block) in (0..).zip(&layout.blocks) {
            match block.postings.get() {
                Some(all) => terms
                    .iter()
                    .flat_map(|it| index::within(all, &(*it..=*it)))
                    .for_each(|it| take(*it as u32)),
                None => take(terms::target(number, None)),
            }
        }
        Ok(())
    }

    /// Computes the postings that a growing segment does not have yet.
    pub fn index_blocks(&self) -> Result<()> {
        let Directory::Growing(layout) = &self.directory else { return Ok(()) };
        for (number, block) in (0..).zip(&layout.blocks).filter(|(_, block)| block.postings.get().is_none()) {
            let chunks =
                (0..TABLES.len()).map(|table| self.chunk(number, table, terms::indexed_columns(table)));
            drop(block.postings.set(terms::postings(number, &chunks.collect::<Result<Vec<_>>>()?)));
        }
        Ok(())
    }

    /// Checks every byte that can be read.
    pub fn verify(&self) -> Result<()> {
        for block in 0..self.block_count() {
            self.section(block)?.read(&self.frames)?;
            (0..TABLES.len()).try_for_each(|table| self.stored(block, table).map(drop))?;
        }
        let mut rollups = self
            .runs()
            .iter()
            .map(|(_, section)| *section)
            .chain(self.footer().and_then(|footer| footer.whole));
        rollups.try_for_each(|section| section.read(&self.frames).map(drop))?;
        self.footer().map_or(Ok(()), |footer| footer.index.scan(&self.frames, &(0..=u32::MAX), drop))
    }
}
