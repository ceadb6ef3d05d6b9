//! How a checkpoint lists the segments of the file of rows, and the parts in them.
//!
//! ```text
//! segment   class u8 | length u32 | part count u32 | parts                  all segments, in their order in the file
//! part      range i64 | hash u64 | offset u32 | length u32 | tables u16     tables: bits, in the order of the sums
//! ```

use std::ops::Range;

use super::checkpoint::take;
use super::cold::DamagedRows;
use super::key_range::KeyRange;
use super::segments::{CLASS_COUNT, Part, PartState, Segment, class_bytes};
use super::spilling::checked_rows;

/// Appends a segment with the parts that count.
pub(super) fn put_segment(segment: &Segment, out: &mut Vec<u8>) {
    let parts = || segment.parts.iter().filter(|part| part.state != PartState::Gone);
    out.push(segment.class);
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
#[derive(Debug)]
pub struct ListedSegment {
    pub(super) start: u64,
    pub(super) class: u8,
    pub(super) length: u32,
    pub(super) parts: Vec<Part>,
}

impl ListedSegment {
    /// Where it is in the file. `None` if the checkpoint needs nothing of it.
    pub fn place(&self) -> Option<Range<u64>> {
        (!self.parts.is_empty()).then(|| self.start..self.start + u64::from(self.length))
    }

    /// The rows of each part, out of the bytes of the segment.
    pub fn rows<'a>(&self, segment: &'a [u8]) -> impl Iterator<Item = Result<&'a [u8], DamagedRows>> {
        self.parts.iter().map(move |part| checked_rows(segment, part.offset, part.length, part.hash))
    }
}

/// Reads the list of a checkpoint, one segment after the other.
#[derive(Default, Debug)]
pub struct ListedSegments {
    /// Where the next one starts in the file.
    start: u64,
}

impl ListedSegments {
    /// Takes the next one from the front of `bytes`. `None` if it is malformed.
    pub fn take(&mut self, bytes: &mut &[u8]) -> Option<ListedSegment> {
        let [class] = take(bytes)?;
        let length = u32::from_le_bytes(take(bytes)?);
        let count = u32::from_le_bytes(take(bytes)?);
        let room = (usize::from(class) < CLASS_COUNT).then(|| class_bytes(usize::from(class)));
        let room = room.filter(|room| length as usize <= *room)?;
        let parts = (0..count).map(|_| take_part(bytes, length)).collect::<Option<_>>()?;
        let start = self.start;
        self.start += room as u64;
        Some(ListedSegment { start, class, length, parts })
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
