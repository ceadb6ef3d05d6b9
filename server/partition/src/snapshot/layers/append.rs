//! Writes a layer from front to back.

use tidemill_core::io::{AlignedBuffer, File, Files};
use tidemill_core::limits::SNAPSHOT_SLICE_BYTES;
use tidemill_journal::Identity;

use super::Plan;
use crate::snapshot::assembly::{Progress, Trouble};
use crate::snapshot::block::{BlockHeader, Kind};
use crate::snapshot::listing::{Listed, Listing, Rows, SegmentReader};
use crate::snapshot::read::Blocks;

/// A layer that is being written.
pub(in crate::snapshot) struct Appending {
    pub(in crate::snapshot) plan: Plan,
    checkpoint: File,
    listing: Listing,
    /// The next segment of the listing.
    number: usize,
    rows: SegmentReader,
    buffer: AlignedBuffer,
    end: FileEnd,
}

struct FileEnd {
    file: File,
    offset: u64,
}

impl FileEnd {
    fn append(&mut self, files: &dyn Files, pages: &[u8]) -> Result<Progress, Trouble> {
        for piece in pages.chunks(SNAPSHOT_SLICE_BYTES) {
            files.write_at(&self.file, self.offset, piece).map_err(Trouble::target)?;
            self.offset += piece.len() as u64;
        }
        Ok(Progress::Block)
    }
}

impl Appending {
    /// Writes the first block of the layer into `file`.
    pub(in crate::snapshot) fn begin(
        files: &dyn Files,
        (checkpoint, rows): (Blocks, File),
        (file, identity): (File, Identity),
        plan: Plan,
    ) -> Result<Self, Trouble> {
        let source = checkpoint.file.clone();
        let listing = Listing::begin(files, checkpoint, Rows::Skipped).map_err(Trouble::source)?;
        let (mut body, mut block) = (Vec::new(), Vec::new());
        plan.layer.put(&mut body);
        let (index, length) = (listing.meta().index, body.len());
        BlockHeader { identity, kind: Kind::Layer, index, number: 0, length, before: 0 }
            .put(&body, &mut block);
        let mut buffer = AlignedBuffer::new(block.len().max(SNAPSHOT_SLICE_BYTES));
        buffer[..block.len()].copy_from_slice(&block);
        let mut end = FileEnd { file, offset: plan.start };
        end.append(files, &buffer[..block.len()])?;
        Ok(Self { plan, checkpoint: source, listing, number: 0, rows: SegmentReader::new(rows), buffer, end })
    }

    /// The layer is durable when this is done.
    pub(in crate::snapshot) fn advance(&mut self, files: &dyn Files) -> Result<Progress, Trouble> {
        if self.end.offset >= self.plan.layer.checkpoint.start {
            return self.copy_checkpoint(files);
        }
        let segment = match self.listing.next(files).map_err(Trouble::source)? {
            Listed::Rows(_) => return Ok(Progress::Block),
            Listed::Segment(segment) => segment,
            Listed::End => panic!("the checkpoint lists the segments that were planned"),
        };
        let place = self.plan.layer.places[self.number];
        self.number += 1;
        if segment.is_empty() || place < self.plan.start {
            return Ok(Progress::Little);
        }
        assert_eq!(place, self.end.offset, "new segments follow each other");
        self.end.append(files, self.rows.pages(files, &segment).map_err(Trouble::source)?)
    }

    fn copy_checkpoint(&mut self, files: &dyn Files) -> Result<Progress, Trouble> {
        let (place, offset) = (&self.plan.layer.checkpoint, self.end.offset);
        assert!(place.start <= offset && offset <= place.end, "the segments were written");
        if offset == place.end {
            return files.sync_data(&self.end.file).map(|()| Progress::Done).map_err(Trouble::target);
        }
        let piece = &mut self.buffer[..(place.end - offset).min(SNAPSHOT_SLICE_BYTES as u64) as usize];
        // The proof finds what is wrong with it.
        files.read_at(&self.checkpoint, offset - place.start, piece).map_err(Trouble::source)?;
        self.end.append(files, piece)
    }
}
