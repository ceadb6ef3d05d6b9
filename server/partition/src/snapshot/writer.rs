//! Writes rows into the blocks of a snapshot file. Blocking.

use tidemill_core::io::{AlignedBuffer, BLOCK_BYTES, File, Files, IoError};
use tidemill_core::limits::SNAPSHOT_SLICE_BYTES;
use tidemill_engine::table::SnapshotRows;
use tidemill_journal::Identity;

use super::block::{BlockHeader, Kind, ROW_BYTES_USUAL};
use super::meta::{SnapshotMeta, Trailer};

/// A snapshot file that is written from front to back.
pub(super) struct BlockWriter {
    file: File,
    identity: Identity,
    index: u64,
    /// Rows that are not in a block yet.
    rows: Vec<u8>,
    block: Vec<u8>,
    /// The file may be written past the page cache.
    aligned: AlignedBuffer,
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
            rows: Vec::new(),
            block: Vec::new(),
            aligned: AlignedBuffer::new(SNAPSHOT_SLICE_BYTES),
            offset: 0,
            number: 0,
            before: 0,
            row_bytes: 0,
        };
        let mut head = Vec::new();
        meta.put(&mut head);
        writer.write(files, Kind::Head, &head)?;
        Ok(writer)
    }

    fn write(&mut self, files: &dyn Files, kind: Kind, body: &[u8]) -> Result<(), IoError> {
        let (identity, index, number, before) = (self.identity, self.index, self.number, self.before);
        assert_eq!(number == 0, kind == Kind::Head, "the head comes first");
        let header = BlockHeader { identity, kind, index, number, length: body.len(), before };
        self.block.clear();
        self.before = header.put(body, &mut self.block);
        for piece in self.block.chunks(SNAPSHOT_SLICE_BYTES) {
            self.aligned[..piece.len()].copy_from_slice(piece);
            files.write_at(&self.file, self.offset, &self.aligned[..piece.len()])?;
            self.offset += piece.len() as u64;
        }
        self.number += 1;
        Ok(())
    }

    /// Takes whole rows. What are no rows is found by the caller, who checks them.
    pub(super) fn rows(&mut self, files: &dyn Files, slice: &[u8]) -> Result<(), IoError> {
        let mut walk = SnapshotRows::new(slice);
        let (mut start, mut end) = (0, 0);
        while let Some(Ok(_)) = walk.next() {
            let has_rows = !self.rows.is_empty() || start < end;
            if has_rows && self.rows.len() + walk.offset() - start > ROW_BYTES_USUAL {
                self.rows.extend_from_slice(&slice[start..end]);
                self.write_rows(files)?;
                start = end;
            }
            end = walk.offset();
        }
        self.rows.extend_from_slice(&slice[start..end]);
        Ok(())
    }

    fn write_rows(&mut self, files: &dyn Files) -> Result<(), IoError> {
        let rows = std::mem::take(&mut self.rows);
        assert!(!rows.is_empty(), "a block has rows");
        self.row_bytes += rows.len() as u64;
        self.write(files, Kind::Rows, &rows)?;
        self.rows = rows;
        self.rows.clear();
        Ok(())
    }

    /// Writes the rest and flushes the file.
    pub(super) fn finish(mut self, files: &dyn Files) -> Result<(), IoError> {
        if !self.rows.is_empty() {
            self.write_rows(files)?;
        }
        let (block_count, bytes) = (self.number + 1, self.offset + BLOCK_BYTES as u64);
        let mut body = Vec::new();
        Trailer { block_count, bytes, row_bytes: self.row_bytes }.put(&mut body);
        self.write(files, Kind::Trailer, &body)?;
        assert_eq!(self.offset, bytes, "the trailer fills one page");
        files.sync_data(&self.file)
    }
}
