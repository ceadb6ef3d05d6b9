//! Writes rows into the blocks of a snapshot file. Blocking.

use tidemill_core::io::{AlignedBuffer, BLOCK_BYTES, File, Files, IoError};
use tidemill_core::limits::SNAPSHOT_SLICE_BYTES;
use tidemill_engine::table::SnapshotRows;
use tidemill_journal::Identity;

use super::block::{BLOCK_HEADER_BYTES, BlockHeader, Kind, ROW_BYTES_USUAL};
use super::meta::{SnapshotMeta, Trailer};

/// A snapshot file that is written from front to back.
pub(super) struct BlockWriter {
    file: File,
    identity: Identity,
    index: u64,
    /// The next block. The file may be written past the page cache.
    block: AlignedBuffer,
    /// The bytes of its body so far.
    length: usize,
    offset: u64,
    number: u64,
    before: u64,
    row_bytes: u64,
}

impl BlockWriter {
    /// Begins the snapshot that `meta` describes in an empty file.
    pub(super) fn begin(
        files: &dyn Files,
        file: File,
        identity: Identity,
        meta: &SnapshotMeta,
    ) -> Result<Self, IoError> {
        let mut writer = Self {
            file,
            identity,
            index: meta.index,
            block: AlignedBuffer::new(SNAPSHOT_SLICE_BYTES),
            length: 0,
            offset: 0,
            number: 0,
            before: 0,
            row_bytes: 0,
        };
        let mut head = Vec::new();
        meta.put(&mut head);
        writer.append(&head);
        writer.write(files, Kind::Head)?;
        Ok(writer)
    }

    /// Adds to the body of the next block.
    fn append(&mut self, bytes: &[u8]) {
        let start = BLOCK_HEADER_BYTES + self.length;
        if start + bytes.len() > self.block.len() {
            assert_eq!(self.length, 0, "what is larger than usual has a block of its own");
            self.block = AlignedBuffer::new((start + bytes.len()).next_multiple_of(BLOCK_BYTES));
        }
        self.block[start..][..bytes.len()].copy_from_slice(bytes);
        self.length += bytes.len();
    }

    /// Ends the block.
    fn write(&mut self, files: &dyn Files, kind: Kind) -> Result<(), IoError> {
        let (identity, index, number, before) = (self.identity, self.index, self.number, self.before);
        assert_eq!(number == 0, kind == Kind::Head, "the head comes first");
        assert!(self.length > 0, "a block has a body");
        let length = std::mem::take(&mut self.length);
        let header = BlockHeader { identity, kind, index, number, length, before };
        let block = &mut self.block[..header.padded_bytes()];
        self.before = header.put_around(block);
        for piece in block.chunks(SNAPSHOT_SLICE_BYTES) {
            files.write_at(&self.file, self.offset, piece)?;
            self.offset += piece.len() as u64;
        }
        self.number += 1;
        self.row_bytes += if kind == Kind::Rows { length as u64 } else { 0 };
        Ok(())
    }

    /// Takes whole rows. What are no rows is found by the caller, who checks them.
    pub(super) fn rows(&mut self, files: &dyn Files, slice: &[u8]) -> Result<(), IoError> {
        if self.length + slice.len() <= ROW_BYTES_USUAL {
            self.append(slice);
            return Ok(());
        }
        let (mut walk, mut start) = (SnapshotRows::new(slice), 0);
        while let Some(Ok(_)) = walk.next() {
            let row = &slice[start..walk.offset()];
            if self.length > 0 && self.length + row.len() > ROW_BYTES_USUAL {
                self.write(files, Kind::Rows)?;
            }
            self.append(row);
            start = walk.offset();
        }
        Ok(())
    }

    /// Writes the rest and flushes the file.
    pub(super) fn finish(mut self, files: &dyn Files) -> Result<(), IoError> {
        if self.length > 0 {
            self.write(files, Kind::Rows)?;
        }
        let (block_count, bytes) = (self.number + 1, self.offset + BLOCK_BYTES as u64);
        let mut body = Vec::new();
        Trailer { block_count, bytes, row_bytes: self.row_bytes }.put(&mut body);
        self.append(&body);
        self.write(files, Kind::Trailer)?;
        assert_eq!(self.offset, bytes, "the trailer fills one page");
        files.sync_data(&self.file)
    }
}
