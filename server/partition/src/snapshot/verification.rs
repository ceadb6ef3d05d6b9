//! Flushes the spill files of a new checkpoint and verifies it. Blocking.
//!
//! The hash of a part is the contribution of its rows to the digest of the state. The hashes of all parts and of the
//! checkpoint's own rows must therefore add up to the digests in its header. New segments are read back from both
//! copies, and older ones are scrubbed in rotation.

use std::collections::BTreeMap;

use tidemill_core::io::Files;
use tidemill_engine::StateCheck;
use tidemill_engine::table::{ListedSegment, SEGMENT_BYTES, TableDigest, split_address};

use super::listing::{Listed, Listing, SegmentReader, corrupt_segment};
use super::meta::SnapshotMeta;
use super::read::{Reader, SnapshotError};
use crate::spill::{Health, SpillFile};

/// Every segment is read once in this many checkpoints.
const SCRUB_PERIOD: u64 = 128;

/// The verification of one checkpoint.
pub(super) struct Verification {
    /// The files that the checkpoint refers to. Their health is updated.
    pub(super) files: BTreeMap<u32, SpillFile>,
    /// The length up to which each file is known to be durable and was verified.
    pub(super) verified: BTreeMap<u32, u32>,
    /// Selects the older segments that are scrubbed. It advances by one with each checkpoint.
    pub(super) round: u64,
}

impl Verification {
    pub(super) fn run(&mut self, files: &dyn Files, reading: Reader) -> Result<SnapshotMeta, SnapshotError> {
        let path = reading.blocks.path.clone();
        self.flush(files)?;
        files.sync_directory(reading.blocks.directory())?;
        let (mut listing, mut reader) = (Listing::new(reading), SegmentReader::new());
        let (mut own, mut spilled) = (StateCheck::default(), 0u64);
        while let Some(item) = listing.next(files)? {
            match item {
                Listed::Rows(rows) => {
                    own.take(&rows).map_err(|error| SnapshotError::Load { path: path.clone(), error })?
                }
                Listed::Segment(segment) => {
                    spilled = segment.parts().fold(spilled, |sum, (_, hash)| sum.wrapping_add(hash));
                    self.check_segment(files, &mut reader, &segment)?;
                }
            }
        }
        let total =
            |tables: &[TableDigest]| tables.iter().fold(0u64, |sum, table| sum.wrapping_add(table.total));
        let meta = listing.into_meta();
        if total(own.sums()).wrapping_add(spilled) == total(&meta.tables) {
            Ok(meta)
        } else {
            Err(SnapshotError::StateDigest { path })
        }
    }

    fn flush(&mut self, files: &dyn Files) -> Result<(), SnapshotError> {
        for (number, file) in &mut self.files {
            let has_grown = self.verified.get(number) != Some(&file.length);
            for copy in file.copies.iter().filter(|copy| has_grown && copy.options().write) {
                // A retry could succeed although the kernel has dropped the pages.
                files.sync_data(copy).inspect_err(|_| file.health = Health::Unusable)?;
            }
        }
        Ok(())
    }

    fn check_segment(
        &mut self,
        files: &dyn Files,
        reader: &mut SegmentReader,
        segment: &ListedSegment,
    ) -> Result<(), SnapshotError> {
        let (number, offset) = split_address(segment.start());
        let file = self.files.get_mut(&number).filter(|file| offset < file.length);
        let file = file.expect("a checkpoint lists only segments that were written before it began");
        let is_new = self.verified.get(&number).is_none_or(|length| offset >= *length);
        let offset = u64::from(offset);
        let slot = u64::from(number) + offset / SEGMENT_BYTES as u64;
        if !is_new && !(slot + self.round).is_multiple_of(SCRUB_PERIOD) {
            return Ok(());
        }
        if file.copies.chunks(1).all(|copy| reader.read(files, copy, offset, segment).is_some()) {
            return Ok(());
        }
        let is_readable = reader.read(files, &file.copies, offset, segment).is_some();
        file.health = if is_readable { Health::Degraded } else { Health::Unusable };
        if is_readable { Ok(()) } else { Err(corrupt_segment(&file.copies[0], offset)) }
    }
}
