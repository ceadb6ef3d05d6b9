//! Reads a segment in pieces, so that a scan needs little memory however large the segment is.

use std::ops::Range;
use std::path::Path;

use tidemill_core::io::{AlignedBuffer, BLOCK_BYTES, File, Files, OpenOptions};

/// The size of a read. Only a block that is longer needs a larger one.
const PIECE_BYTES: usize = 2 << 20;

/// The bytes of a segment.
pub(super) trait Content {
    fn length(&self) -> usize;

    /// The bytes of a range that starts at a page and is within the segment; `None` if they cannot be read.
    fn get(&mut self, range: Range<usize>) -> Option<&[u8]>;
}

impl Content for &[u8] {
    fn length(&self) -> usize {
        self.len()
    }

    fn get(&mut self, range: Range<usize>) -> Option<&[u8]> {
        Some(&self[range])
    }
}

/// A file that is read without the page cache. That is faster than a mapping, whose pages the kernel has to allocate.
pub(super) struct Pieces<'f> {
    files: &'f dyn Files,
    file: File,
    length: usize,
    buffer: AlignedBuffer,
    /// The part of the file that is in the buffer.
    held: Range<usize>,
}

impl<'f> Pieces<'f> {
    /// Returns `None` if the file cannot be read in this way.
    pub(super) fn open(files: &'f dyn Files, path: &Path, length: u64) -> Option<Self> {
        let length = usize::try_from(length).ok().filter(|it| *it > 0 && it.is_multiple_of(BLOCK_BYTES))?;
        let file = files.open(path, OpenOptions { direct: true, ..OpenOptions::default() }).ok()?;
        Some(Self { files, file, length, buffer: AlignedBuffer::new(PIECE_BYTES.min(length)), held: 0..0 })
    }
}

impl Content for Pieces<'_> {
    fn length(&self) -> usize {
        self.length
    }

    fn get(&mut self, range: Range<usize>) -> Option<&[u8]> {
        if range.start < self.held.start || range.end > self.held.end {
            if range.len() > self.buffer.len() {
                self.buffer = AlignedBuffer::new(range.len());
            }
            let count = self.buffer.len().min(self.length - range.start);
            let read = self.files.read_at(&self.file, range.start as u64, &mut self.buffer[..count]);
            self.held = range.start..range.start + read.ok().filter(|read| *read == count)?;
        }
        Some(&self.buffer[range.start - self.held.start..][..range.len()])
    }
}
