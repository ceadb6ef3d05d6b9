//! The list of segments in a checkpoint.
//!
//! ```text
//! segment   address u64 | length u32 | part count u32 | parts
//! part      range i64 | hash u64 | offset u32 | length u32 | tables u16     tables: bits, in the order of the sums
//! ```

use std::ops::Range;

use super::ROW_BYTES_MAX;
use super::checkpoint::take;
use super::key_range::KeyRange;
use super::segments::{Part, PartState, Segment};

/// Appends a segment, unless all of its parts are gone.
pub(super) fn put_segment(segment: &Segment, out: &mut Vec<u8>) {
    if segment.parts.is_empty() {
        return;
    }
    let parts = || segment.parts.iter().filter(|part| part.state != PartState::Gone);
    out.extend_from_slice(&segment.start.to_le_bytes());
    out.extend_from_slice(&segment.length.to_le_bytes());
    out.extend_from_slice(&(parts().count() as u32).to_le_bytes());
    for part in parts() {
        part.range.put(out);
        out.extend_from_slice(&part.hash.to_le_bytes());
        out.extend_from_slice(&part.offset.to_le_bytes());
        out.extend_from_slice(&part.length.to_le_bytes());
        out.extend_from_slice(&part.tables.to_le_bytes());
    }
}

/// A segment and its parts, as a checkpoint lists them.
#[derive(Default, Debug)]
pub struct ListedSegment {
    pub(super) start: u64,
    pub(super) length: u32,
    pub(super) parts: Vec<Part>,
}

impl ListedSegment {
    /// Decodes a segment from the front of `bytes`. Returns `None` if it is malformed.
    pub fn take(bytes: &mut &[u8]) -> Option<Self> {
        Self::take_at(u64::from_le_bytes(take(bytes)?), bytes)
    }

    pub(super) fn take_at(start: u64, bytes: &mut &[u8]) -> Option<Self> {
        let length = u32::from_le_bytes(take(bytes)?);
        let count = u32::from_le_bytes(take(bytes)?);
        let parts = (0..count).map(|_| take_part(bytes, length)).collect::<Option<_>>()?;
        let segment = Self { start, length, parts };
        (length as usize <= 2 * ROW_BYTES_MAX && segment.row_bytes() <= u64::from(length)).then_some(segment)
    }

    /// The address of the segment.
    pub fn start(&self) -> u64 {
        self.start
    }

    /// Its bytes from the first part to the last one.
    pub fn span(&self) -> Range<usize> {
        let start = self.parts.iter().map(|part| part.offset).min();
        let end = self.parts.iter().map(|part| part.offset + part.length).max();
        start.unwrap_or(0) as usize..end.unwrap_or(0) as usize
    }

    /// The size of its parts, bytes.
    pub fn row_bytes(&self) -> u64 {
        self.parts.iter().map(|part| u64::from(part.length)).sum()
    }

    /// The location within the segment and the hash of each part.
    pub fn parts(&self) -> impl Iterator<Item = (Range<usize>, u64)> {
        self.parts.iter().map(|part| (part.offset as usize..(part.offset + part.length) as usize, part.hash))
    }
}

/// A part of a segment of `segment_bytes`.
fn take_part(bytes: &mut &[u8], segment_bytes: u32) -> Option<Part> {
    let part = Part {
        range: KeyRange::take(take(bytes)?),
        hash: u64::from_le_bytes(take(bytes)?),
        offset: u32::from_le_bytes(take(bytes)?),
        length: u32::from_le_bytes(take(bytes)?),
        tables: u16::from_le_bytes(take(bytes)?),
        cold_since: 0,
        state: PartState::Cold,
    };
    let end = part.offset.checked_add(part.length)?;
    (part.length > 0 && end <= segment_bytes).then_some(part)
}
