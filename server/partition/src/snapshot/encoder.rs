//! Encodes the blocks of a snapshot file in order.

use tidemill_core::io::BLOCK_BYTES;
use tidemill_engine::table::SnapshotRows;
use tidemill_journal::Identity;

use super::block::{BlockHeader, Kind};
use super::meta::{SnapshotMeta, Trailer};

/// A snapshot file that is being encoded.
pub(super) struct Encoder {
    /// The end of the file so far. The caller removes whole pages from the front once it has written them.
    pub(super) output: Vec<u8>,
    /// The length of the file so far.
    pub(super) length: u64,
    pub(super) is_finished: bool,
    next: BlockHeader,
    row_bytes: u64,
}

impl Encoder {
    /// Starts the file that `meta` describes.
    pub(super) fn new(identity: Identity, meta: &SnapshotMeta) -> Self {
        let next =
            BlockHeader { identity, kind: Kind::Head, index: meta.index, number: 0, length: 0, previous: 0 };
        let mut encoder = Self { output: Vec::new(), length: 0, is_finished: false, next, row_bytes: 0 };
        if meta.is_checkpoint() {
            encoder.put(Kind::Files, &meta.encode_files());
        }
        let mut body = Vec::new();
        meta.put(&mut body);
        encoder.put(Kind::Head, &body);
        encoder
    }

    /// Appends a block.
    pub(super) fn put(&mut self, kind: Kind, body: &[u8]) {
        assert!(!self.is_finished, "the trailer is the last block");
        let header = BlockHeader { kind, length: body.len(), ..self.next };
        (self.next.previous, self.next.number) = (header.put(body, &mut self.output), header.number + 1);
        self.length += header.padded_bytes() as u64;
        self.row_bytes += if kind == Kind::Rows { body.len() as u64 } else { 0 };
    }

    /// Appends the trailer.
    pub(super) fn finish(&mut self) {
        let (bytes, mut body) = (self.length + BLOCK_BYTES as u64, Vec::new());
        Trailer { block_count: self.next.number + 1, bytes, row_bytes: self.row_bytes }.put(&mut body);
        self.put(Kind::Trailer, &body);
        self.is_finished = true;
        assert_eq!(self.length, bytes, "the trailer fills one page");
    }
}

/// The size of the leading rows that fit in `block_bytes`. The first row always fits, unless it is malformed.
pub(super) fn first_rows(rows: &[u8], block_bytes: usize) -> usize {
    let (mut walk, mut end) = (SnapshotRows::new(rows), 0);
    while matches!(walk.next(), Some(Ok(_))) && (end == 0 || walk.offset() <= block_bytes) {
        end = walk.offset();
    }
    end
}
