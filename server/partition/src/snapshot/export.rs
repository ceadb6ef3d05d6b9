//! Presents a checkpoint and its spill files as one full snapshot, for sending it to another replica. Blocking.
//!
//! The bytes are generated on demand and need no disk space. Each item of the checkpoint becomes one block, so the
//! length is known without reading the spill files.

use std::collections::BTreeMap;

use tidemill_core::io::{BLOCK_BYTES, Files};

use super::backup::OpenSnapshot;
use super::block::{Kind, padded_bytes};
use super::encoder::Encoder;
use super::listing::{Listed, Listing};
use super::meta::SnapshotMeta;
use super::read::SnapshotError;

/// Bytes before the last read that are retained for retransmissions. This exceeds Raft's window. An earlier read
/// generates the file again from its start.
const REWIND_BYTES: u64 = if cfg!(test) { 4 << 10 } else { 2 << 20 };

/// A full snapshot that is generated while it is read.
pub(super) struct Export {
    source: OpenSnapshot,
    listing: Listing,
    encoder: Encoder,
    /// The length of the full snapshot.
    pub(super) length: u64,
}

impl Export {
    pub(super) fn new(files: &dyn Files, source: OpenSnapshot) -> Result<Self, SnapshotError> {
        let (mut listing, encoder) = start(files, &source)?;
        let mut length = encoder.length + BLOCK_BYTES as u64;
        while let Some(item) = listing.next(files)? {
            length += padded_bytes(match item {
                Listed::Rows(rows) => rows.len(),
                Listed::Segment(segment) => segment.row_bytes() as usize,
            }) as u64;
        }
        let (listing, encoder) = start(files, &source)?;
        Ok(Self { source, listing, encoder, length })
    }

    /// The offset of the first byte that is still in memory.
    fn retained_from(&self) -> u64 {
        self.encoder.length - self.encoder.output.len() as u64
    }

    /// Fills `buffer` with the bytes at `offset`.
    pub(super) fn read(
        &mut self,
        files: &dyn Files,
        offset: u64,
        buffer: &mut [u8],
    ) -> Result<(), SnapshotError> {
        let end = offset + buffer.len() as u64;
        assert!(end <= self.length, "Raft requests only bytes of the snapshot");
        if offset < self.retained_from() {
            (self.listing, self.encoder) = start(files, &self.source)?;
        }
        while self.encoder.length < end {
            while offset.min(self.encoder.length) - self.retained_from() >= 2 * REWIND_BYTES {
                self.encoder.output.drain(..REWIND_BYTES as usize);
            }
            match self.listing.next_rows(files, &self.source.spill)? {
                Some(rows) => self.encoder.put(Kind::Rows, &rows),
                None => self.encoder.finish(),
            }
            assert_eq!(
                self.encoder.is_finished,
                self.encoder.length == self.length,
                "the length was computed"
            );
        }
        buffer.copy_from_slice(
            &self.encoder.output[(offset - self.retained_from()) as usize..][..buffer.len()],
        );
        Ok(())
    }
}

fn start(files: &dyn Files, source: &OpenSnapshot) -> Result<(Listing, Encoder), SnapshotError> {
    let reading = source.reading(files)?;
    let full = SnapshotMeta { spill_files: BTreeMap::new(), ..reading.meta.clone() };
    Ok((Listing::new(reading), Encoder::new(source.identity, &full)))
}
