//! Copies all rows of a checkpoint into a snapshot without layers. Blocking.

use tidemill_core::io::{File, Files};
use tidemill_journal::Identity;

use super::assembly::{Progress, Trouble};
use super::listing::{Listed, Listing, Rows, SegmentReader};
use super::read::Blocks;
use super::writer::BlockWriter;

/// A file that is being written.
pub(super) struct Copying {
    listing: Listing,
    rows: SegmentReader,
    writer: BlockWriter,
}

impl Copying {
    /// Writes the head into `file`, which is empty.
    pub(super) fn begin(
        files: &dyn Files,
        (checkpoint, rows): (Blocks, File),
        (file, identity): (File, Identity),
    ) -> Result<Self, Trouble> {
        let listing = Listing::begin(files, checkpoint, Rows::Unpacked).map_err(Trouble::source)?;
        let writer = BlockWriter::begin(files, file, identity, listing.meta()).map_err(Trouble::target)?;
        Ok(Self { listing, rows: SegmentReader::new(rows), writer })
    }

    pub(super) fn advance(&mut self, files: &dyn Files) -> Result<Progress, Trouble> {
        let slices = match self.listing.next(files).map_err(Trouble::source)? {
            Listed::Rows(rows) => vec![rows],
            Listed::Segment(segment) if segment.is_empty() => return Ok(Progress::Little),
            Listed::Segment(segment) => {
                self.rows.rows(files, segment.start(), &segment).map_err(Trouble::source)?
            }
            Listed::End => return Ok(Progress::Done),
        };
        slices.into_iter().try_for_each(|rows| self.writer.rows(files, rows)).map_err(Trouble::target)?;
        Ok(Progress::Block)
    }

    /// Writes the rest and flushes the file.
    pub(super) fn finish(self, files: &dyn Files) -> Result<(), Trouble> {
        self.writer.finish(files).map_err(Trouble::target)
    }
}
