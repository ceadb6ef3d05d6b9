//! The long values of variables, which are stored apart from their column in compressed *pages*.
//!
//! The column has a reference instead. A call activity copies its caller's variables and finishes shortly before it, so a value
//! that one of the last blocks of the segment has is not stored again.

use std::collections::{HashMap, VecDeque};

use rusqlite::Result;
use rusqlite::types::ValueRef;

use super::chunk::{Chunk, Column, column_number};
use super::frame::{self, Extent};
use crate::database::corruption;
use crate::limits::GROUP_VALUE_BYTES_MAX;
use crate::tables::VARIABLE_TABLE;

/// Longer values are stored apart.
const INLINE_BYTES_MAX: usize = 256;
const _: () = assert!(GROUP_VALUE_BYTES_MAX <= INLINE_BYTES_MAX, "analytics do not read large values");
/// The number of earlier blocks whose values are reused.
const REUSED_BLOCKS: usize = 3;
/// The first byte of a reference. UTF-8 does not have it.
const MARKER: u8 = 0xff;

/// A block, one of its pages, and a value in that.
pub type Reference = (u32, u32, u32);

/// The number of the column with the values of variables.
pub fn value_column() -> usize {
    column_number(VARIABLE_TABLE, "value").expect("variables have values")
}

/// Returns `None` for a value that is in its column.
pub fn reference_of(cell: ValueRef<'_>) -> Option<Reference> {
    postcard::from_bytes(cell.as_bytes().ok()?.strip_prefix(&[MARKER])?).ok()
}

/// The references in a chunk of variables.
pub fn references(chunk: &Chunk) -> impl Iterator<Item = Reference> {
    chunk.columns[value_column()].iter().filter_map(reference_of)
}

pub fn put_page(page: &Column, body: &mut Vec<u8>) -> Extent {
    let mut plain = (page.len() as u32).to_le_bytes().to_vec();
    page.put_plain(&mut plain);
    frame::put(&plain, body)
}

pub fn decode_page(plain: &[u8]) -> Result<Column> {
    let mut page = Column::texts();
    let read = plain
        .split_first_chunk()
        .and_then(|(count, mut rest)| page.take_plain(u32::from_le_bytes(*count) as usize, &mut rest));
    read.map(|()| page).ok_or_else(|| corruption("a page of values is malformed"))
}

/// The values of one block.
#[derive(Default)]
struct BlockValues {
    pages: Vec<Column>,
    by_hash: HashMap<u64, Reference>,
}

/// The values of the last blocks of the segment that is being written, newest first.
#[derive(Default)]
pub struct KnownValues(VecDeque<BlockValues>);

impl KnownValues {
    /// Starts the next block.
    pub fn next_block(&mut self) {
        self.0.truncate(REUSED_BLOCKS);
        self.0.push_front(BlockValues::default());
    }

    /// Adds a value to the current block. Returns the cell that replaces it, if it is large.
    pub fn store(&mut self, value: &[u8], block: u32, page_bytes: usize) -> Option<Vec<u8>> {
        if value.len() <= INLINE_BYTES_MAX {
            return None;
        }
        let (hash, cell) = (twox_hash::XxHash3_64::oneshot(value), ValueRef::Text(value));
        let known = self.0.iter().find_map(|BlockValues { pages, by_hash }| {
            by_hash
                .get(&hash)
                .copied()
                .filter(|(_, page, at)| pages[*page as usize].get(*at as usize) == cell)
        });
        let reference = known.unwrap_or_else(|| {
            let BlockValues { pages, by_hash } = &mut self.0[0];
            if pages.last().is_none_or(|page| page.text_bytes() + value.len() > page_bytes) {
                pages.push(Column::Texts(Vec::with_capacity(page_bytes), Vec::new()));
            }
            let page = pages.len() - 1;
            let reference = (block, page as u32, pages[page].len() as u32);
            pages[page].push(cell);
            by_hash.insert(hash, reference);
            reference
        });
        Some(postcard::to_vec(&(MARKER, reference)).expect("numbers are plain data"))
    }

    /// Appends the pages of the current block.
    pub fn put_pages(&mut self, body: &mut Vec<u8>, kept_bytes_max: usize) -> Vec<Extent> {
        let extents = self.0[0].pages.iter().map(|page| put_page(page, body)).collect();
        if self.0[0].pages.iter().map(Column::text_bytes).sum::<usize>() > kept_bytes_max {
            self.0.pop_front();
        }
        extents
    }
}
