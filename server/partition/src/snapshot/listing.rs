//! Reads the rows of a checkpoint or layer, and the rows in the segments that it lists. Blocking.

use std::collections::VecDeque;

use tidemill_core::io::{AlignedBuffer, BLOCK_BYTES, File, Files};
use tidemill_engine::StateCheck;
use tidemill_engine::table::{ListedSegment, LoadError, SEGMENT_BYTES, format_2_hash, unpack_rows};

use super::meta::SnapshotMeta;
use super::read::{Reader, Sink, SnapshotError};
use crate::spill::{READ_ATTEMPTS, SpillFiles};

/// An item of a checkpoint.
pub(super) enum Listed {
    /// Rows of the checkpoint itself, unpacked.
    Rows(Vec<u8>),
    Segment(ListedSegment),
}

/// A checkpoint that is read one block at a time.
pub(super) struct Listing {
    reading: Reader,
    decoded: Decoded,
    segments: SegmentReader,
}

/// The remaining items of the last block.
struct Decoded {
    items: VecDeque<Listed>,
    /// The offsets of the remaining segments of a layer.
    offsets: Option<std::vec::IntoIter<u64>>,
}

impl Sink for Decoded {
    fn rows(&mut self, slice: &[u8]) -> Result<(), LoadError> {
        let mut rows = Vec::with_capacity(slice.len());
        unpack_rows(slice, &mut rows).map(|()| self.items.push_back(Listed::Rows(rows)))
    }

    fn sums(&mut self, _body: &[u8]) -> Result<(), LoadError> {
        Ok(())
    }

    fn parts(&mut self, mut body: &[u8]) -> Result<(), LoadError> {
        while !body.is_empty() {
            let segment = match &mut self.offsets {
                Some(offsets) => {
                    offsets.next().and_then(|start| ListedSegment::take_format_2(start, &mut body))
                }
                None => ListedSegment::take(&mut body),
            };
            let segment = segment.ok_or(LoadError::Malformed { offset: 0 })?;
            self.items.extend((segment.row_bytes() > 0).then_some(Listed::Segment(segment)));
        }
        Ok(())
    }
}

impl Listing {
    pub(super) fn new(reading: Reader) -> Self {
        let offsets = reading.blocks.layer.as_ref().map(|layer| layer.offsets.clone().into_iter());
        let segments = SegmentReader { is_format_2: offsets.is_some(), ..SegmentReader::new() };
        Self { reading, decoded: Decoded { items: VecDeque::new(), offsets }, segments }
    }

    pub(super) fn into_meta(self) -> SnapshotMeta {
        self.reading.meta
    }

    /// The next item, or `None` at the end of an intact file.
    pub(super) fn next(&mut self, files: &dyn Files) -> Result<Option<Listed>, SnapshotError> {
        while self.decoded.items.is_empty() && self.reading.step(files, &mut self.decoded)? {}
        Ok(self.decoded.items.pop_front())
    }

    /// The rows of the next item, or `None` at the end of an intact file.
    pub(super) fn next_rows(
        &mut self,
        files: &dyn Files,
        spill: &SpillFiles,
    ) -> Result<Option<Vec<u8>>, SnapshotError> {
        let segment = match self.next(files)? {
            None => return Ok(None),
            Some(Listed::Rows(rows)) => return Ok(Some(rows)),
            Some(Listed::Segment(segment)) => segment,
        };
        let blocks = &self.reading.blocks;
        let (copies, offset) = match blocks.layer {
            Some(_) => (std::slice::from_ref(&blocks.file), segment.start()),
            None => spill.locate(segment.start()),
        };
        let rows = self.segments.read(files, copies, offset, &segment);
        rows.map(Some).ok_or_else(|| corrupt_segment(copies.first().unwrap_or(&blocks.file), offset))
    }
}

/// The error for a segment whose rows cannot be read from any copy.
pub(super) fn corrupt_segment(file: &File, offset: u64) -> SnapshotError {
    let what = "the rows of a segment are unreadable or do not match their hash";
    SnapshotError::Corrupt { path: file.path().to_owned(), offset, what }
}

/// Reads and verifies segments.
pub(super) struct SegmentReader {
    buffer: AlignedBuffer,
    check: StateCheck,
    is_format_2: bool,
}

impl SegmentReader {
    pub(super) fn new() -> Self {
        Self { buffer: AlignedBuffer::new(SEGMENT_BYTES), check: StateCheck::default(), is_format_2: false }
    }

    /// The rows of the segment at `offset`. Each part comes from the first copy in which it is intact. Returns `None`
    /// if a part has no such copy.
    pub(super) fn read(
        &mut self,
        files: &dyn Files,
        copies: &[File],
        offset: u64,
        segment: &ListedSegment,
    ) -> Option<Vec<u8>> {
        let span = segment.span();
        let pages = span.start - span.start % BLOCK_BYTES..span.end.next_multiple_of(BLOCK_BYTES);
        if self.buffer.len() < pages.end {
            self.buffer = AlignedBuffer::new(pages.end);
        }
        let (mut rows, mut missing) = (Vec::with_capacity(span.len()), Vec::new());
        for (source, hash) in segment.parts() {
            missing.push((rows.len(), source.clone(), hash));
            rows.resize(rows.len() + source.len(), 0);
        }
        for copy in copies.iter().cycle().take(READ_ATTEMPTS) {
            let count = files.read_at(copy, offset + pages.start as u64, &mut self.buffer[pages.clone()]);
            let read = &self.buffer[..pages.start + count.unwrap_or(0)];
            missing.retain(|(target, source, hash)| {
                let part = read.get(source.clone()).filter(|part| self.hash(part) == Some(*hash));
                part.map(|part| rows[*target..][..part.len()].copy_from_slice(part)).is_none()
            });
            if missing.is_empty() {
                return Some(rows);
            }
        }
        None
    }

    fn hash(&self, rows: &[u8]) -> Option<u64> {
        if self.is_format_2 { Some(format_2_hash(rows)) } else { self.check.part_hash(rows) }
    }
}
