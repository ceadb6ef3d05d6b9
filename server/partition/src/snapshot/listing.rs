//! Reads the rows of a checkpoint, and those in the segments that it lists. Blocking.

use std::collections::VecDeque;
use std::ops::Range;

use tidemill_core::io::{AlignedBuffer, BLOCK_BYTES, File, Files, IoError};
use tidemill_engine::table::{ListedSegment, ListedSegments, LoadError, SEGMENT_BYTES, unpack_rows};

use super::meta::SnapshotMeta;
use super::read::{Blocks, Reading, Sink, SnapshotError};

/// What comes next in a checkpoint.
pub(super) enum Listed<'a> {
    /// A block was read, which has these rows or none.
    Rows(&'a [u8]),
    Segment(ListedSegment),
    /// All of it was read, and is sound.
    End,
}

/// Whether the rows in the blocks of a checkpoint are wanted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rows {
    Unpacked,
    Skipped,
}

/// A checkpoint that is read one block at a time.
pub(super) struct Listing {
    reading: Reading,
    found: Found,
}

/// What the last block has brought.
struct Found {
    rows: Option<Vec<u8>>,
    listed: ListedSegments,
    segments: VecDeque<ListedSegment>,
}

impl Sink for Found {
    fn rows(&mut self, slice: &[u8]) -> Result<(), LoadError> {
        self.rows.as_mut().map_or(Ok(()), |rows| unpack_rows(slice, rows))
    }

    fn sums(&mut self, _body: &[u8]) -> Result<(), LoadError> {
        Ok(())
    }

    fn parts(&mut self, mut body: &[u8]) -> Result<(), LoadError> {
        assert!(self.segments.is_empty(), "the segments before were taken");
        while !body.is_empty() {
            self.segments.push_back(self.listed.take(&mut body).ok_or(LoadError::Malformed { offset: 0 })?);
        }
        Ok(())
    }
}

impl Listing {
    /// Reads the head.
    pub(super) fn begin(files: &dyn Files, blocks: Blocks, rows: Rows) -> Result<Self, SnapshotError> {
        let rows = (rows == Rows::Unpacked).then(Vec::new);
        let found = Found { rows, listed: ListedSegments::default(), segments: VecDeque::new() };
        Ok(Self { reading: Reading::begin(files, blocks)?, found })
    }

    pub(super) fn meta(&self) -> &SnapshotMeta {
        &self.reading.meta
    }

    /// Reads one block at most.
    pub(super) fn next(&mut self, files: &dyn Files) -> Result<Listed<'_>, SnapshotError> {
        if let Some(segment) = self.found.segments.pop_front() {
            return Ok(Listed::Segment(segment));
        }
        self.found.rows.iter_mut().for_each(Vec::clear);
        let has_ended = self.meta().block_count > 0 || !self.reading.step(files, &mut self.found)?;
        Ok(if has_ended { Listed::End } else { Listed::Rows(self.found.rows.as_deref().unwrap_or_default()) })
    }
}

/// Reads segments out of the file of rows, or out of a snapshot that has copies of them.
pub(super) struct SegmentReader {
    file: File,
    buffer: AlignedBuffer,
}

impl SegmentReader {
    pub(super) fn new(file: File) -> Self {
        Self { file, buffer: AlignedBuffer::new(SEGMENT_BYTES) }
    }

    /// Reads the pages with these bytes of the segment at `start` to their place in the buffer. Returns where they end.
    fn fill(&mut self, files: &dyn Files, start: u64, bytes: Range<usize>) -> Result<usize, IoError> {
        let pages = bytes.start - bytes.start % BLOCK_BYTES..bytes.end.next_multiple_of(BLOCK_BYTES);
        assert!(!pages.is_empty(), "an empty segment is not read");
        if self.buffer.len() < pages.end {
            self.buffer = AlignedBuffer::new(pages.end);
        }
        let count = files.read_at(&self.file, start + pages.start as u64, &mut self.buffer[pages.clone()])?;
        self.buffer[pages.start + count..pages.end].fill(0);
        Ok(pages.end)
    }

    /// The rows of each part in what was read.
    fn checked(&self, start: u64, segment: &ListedSegment) -> Result<Vec<&[u8]>, SnapshotError> {
        segment.rows(&self.buffer).collect::<Result<_, _>>().map_err(|_| SnapshotError::Damaged {
            path: self.file.path().to_owned(),
            offset: start,
            what: "the rows of a segment do not match their hash",
        })
    }

    /// The rows of each part of the segment at `start`.
    pub(super) fn rows(
        &mut self,
        files: &dyn Files,
        start: u64,
        segment: &ListedSegment,
    ) -> Result<Vec<&[u8]>, SnapshotError> {
        if !segment.is_empty() {
            self.fill(files, start, segment.span())?;
        }
        self.checked(start, segment)
    }

    /// Hands those rows to `sink`.
    pub(super) fn rows_into(
        &mut self,
        files: &dyn Files,
        start: u64,
        segment: &ListedSegment,
        sink: &mut dyn Sink,
    ) -> Result<(), SnapshotError> {
        let taken = self.rows(files, start, segment)?.into_iter().try_for_each(|rows| sink.rows(rows));
        taken.map_err(|error| SnapshotError::Load { path: self.file.path().to_owned(), error })
    }

    /// The pages of a segment in the file of rows, up to its last part.
    pub(super) fn pages(
        &mut self,
        files: &dyn Files,
        segment: &ListedSegment,
    ) -> Result<&[u8], SnapshotError> {
        let end = self.fill(files, segment.start(), 0..segment.span().end)?;
        self.checked(segment.start(), segment)?;
        Ok(&self.buffer[..end])
    }
}
