//! Reads snapshot format 2, which release 0.2 wrote. Each snapshot was appended to an earlier one as a *layer*.
//!
//! ```text
//! file    layer 1 | layer 2 | ... | layer n      the file is named after the entry of its last complete layer
//! layer   a block of kind `Layer` | segments | the blocks of a checkpoint
//! block   0 end of the layer u64   8 start of its checkpoint u64   24 bytes of the state u64   40 table count u64
//!         48 tables, as in a header   then a u64 for each listed segment: its offset in the file
//! ```

use std::ops::Range;

use tidemill_core::io::{AlignedBuffer, BLOCK_BYTES, File, Files, IoError};

use super::block::{BLOCK_HEADER_BYTES, BlockHeader, Kind, u64_at};
use super::meta::TABLE_BYTES;

const FIXED_BYTES: usize = 48;
/// No file is this long, and sums of such offsets do not overflow.
const OFFSET_MAX: u64 = 1 << 60;

/// The first block of a layer.
pub(super) struct Layer {
    /// The location of the checkpoint, with which the layer ends.
    pub(super) checkpoint: Range<u64>,
    pub(super) state_bytes: u64,
    /// The offset of each segment that the checkpoint lists.
    pub(super) offsets: Vec<u64>,
}

impl Layer {
    /// Decodes the body of the block. Returns `None` if it is malformed.
    pub(super) fn take(body: &[u8]) -> Option<Self> {
        let (fixed, rest) = body.split_at_checked(FIXED_BYTES)?;
        let table_count = usize::from(u16::try_from(u64_at(fixed, 40)).ok()?);
        let (offsets, left) = rest.get(table_count * TABLE_BYTES..)?.as_chunks();
        let offsets: Vec<u64> = offsets.iter().copied().map(u64::from_le_bytes).collect();
        let (start, end) = (u64_at(fixed, 8), u64_at(fixed, 0));
        let is_offset = |offset: &u64| *offset <= OFFSET_MAX && offset.is_multiple_of(BLOCK_BYTES as u64);
        let is_valid = left.is_empty() && start < end && offsets.iter().chain([&start, &end]).all(is_offset);
        is_valid.then_some(Self { checkpoint: start..end, state_bytes: u64_at(fixed, 24), offsets })
    }
}

/// The offset of the layer of entry `index`, or where the search stopped. `None` if the file has no layers.
pub(super) fn find(files: &dyn Files, file: &File, length: u64, index: u64) -> Result<Option<u64>, IoError> {
    let (mut page, mut start) = (AlignedBuffer::new(BLOCK_BYTES), 0);
    loop {
        let count = files.read_at(file, start, &mut page)?;
        let header = BlockHeader::decode(&page[..count]).filter(|header| header.kind == Kind::Layer);
        let Some(header) = header else { return Ok((start > 0).then_some(start)) };
        // Checksums are not verified here. A corrupt offset is detected when the target layer is verified.
        let end = u64_at(&page, BLOCK_HEADER_BYTES);
        if header.index == index || end <= start || end > length || !end.is_multiple_of(BLOCK_BYTES as u64) {
            return Ok(Some(start));
        }
        start = end;
    }
}
