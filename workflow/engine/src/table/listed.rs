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
#[derive(Default, Debug)]
pub struct ListedSegment {
    pub(super) start: u64,
    pub(super) class: u8,
    pub(super) length: u32,
    pub(super) parts: Vec<Part>,
}

impl ListedSegment {
    /// Where it starts in the file of rows.
    pub fn start(&self) -> u64 {
        self.start
    }

    /// Whether the checkpoint needs nothing of it.
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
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

    /// Takes the parts of `later` away, if it has all of them: the same rows at the same places. Returns whether it has.
    pub fn take_away(&mut self, later: &Self) -> bool {
        let facts = |part: &Part| (part.range, part.hash, part.offset, part.length);
        let mut wanted = later.parts.iter().map(facts).peekable();
        let rest =
            self.parts.iter().filter(|part| wanted.next_if_eq(&facts(part)).is_none()).copied().collect();
        let has_all = wanted.peek().is_none();
        if has_all {
            self.parts = rest;
        }
        has_all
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Parts of 100 bytes, each given by its number in the segment and its hash.
    fn segment(parts: &[(u32, u64)]) -> ListedSegment {
        let part = |(number, hash): &(u32, u64)| Part {
            range: KeyRange::of(i64::from(*number) << 10),
            hash: *hash,
            offset: number * 100,
            length: 100,
            tables: 1,
            cold_since: 0,
            state: PartState::Cold,
        };
        ListedSegment { parts: parts.iter().map(part).collect(), ..ListedSegment::default() }
    }

    #[test]
    fn parts_are_taken_away_only_if_all_of_them_are_the_same() {
        let left_by = |later: &[(u32, u64)]| {
            let mut earlier = segment(&[(0, 7), (1, 8), (2, 9), (3, 7)]);
            (earlier.take_away(&segment(later)), earlier.span(), earlier.row_bytes())
        };
        assert_eq!(left_by(&[(0, 7), (1, 8), (2, 9), (3, 7)]), (true, 0..0, 0));
        assert_eq!(left_by(&[(0, 7), (2, 9)]), (true, 100..400, 200));
        assert_eq!(left_by(&[]), (true, 0..400, 400));
        assert_eq!(left_by(&[(0, 7), (2, 1)]), (false, 0..400, 400), "other rows at the same place");
        assert_eq!(left_by(&[(3, 7), (4, 7)]), (false, 0..400, 400), "one more part");
    }
}
