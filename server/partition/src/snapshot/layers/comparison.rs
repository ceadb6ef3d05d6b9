//! Reads a checkpoint beside that of the layer before. Both list the segments of the file of rows in their order.

use tidemill_core::io::{File, Files};
use tidemill_engine::table::ListedSegment;

use super::Layer;
use crate::snapshot::assembly::Trouble;
use crate::snapshot::listing::{Listed, Listing, Rows};
use crate::snapshot::read::{Blocks, SnapshotError};

/// A segment of the file of rows, now and in the layer before.
#[derive(Default)]
pub(super) struct Change {
    /// What it has now.
    pub(super) segment: ListedSegment,
    /// Whether the layer before has all of that.
    pub(super) is_known: bool,
    /// What that layer has of it, and is not needed any more.
    pub(super) superfluous: ListedSegment,
    /// Where that layer has it.
    pub(super) former_place: u64,
}

/// What comes next.
pub(super) enum Compared<'a> {
    /// A block was read, which has these rows of the new checkpoint or none.
    Rows(&'a [u8]),
    /// Of the next segment that one of the two lists.
    Change(Change),
    End,
}

/// The layer before, while it lists segments.
struct Former {
    file: File,
    layer: Layer,
    listing: Listing,
    number: usize,
}

/// Two checkpoints that are read one block at a time.
pub(super) struct Comparison {
    pub(super) listing: Listing,
    /// Tells whose fault it is when `listing` cannot be read.
    blame: fn(SnapshotError) -> Trouble,
    former: Option<Former>,
    /// What the layer before has of the next segment.
    next: Option<Change>,
}

impl Comparison {
    /// Compares a checkpoint with the layer that `base` reads, or with nothing.
    pub(super) fn begin(
        files: &dyn Files,
        (listing, blame): (Listing, fn(SnapshotError) -> Trouble),
        base: Option<Blocks>,
    ) -> Result<Self, Trouble> {
        let former = |blocks: Blocks| {
            let (file, layer) = (blocks.file.clone(), blocks.layer.clone().expect("a base has layers"));
            Listing::begin(files, blocks, Rows::Skipped).map(|listing| Former {
                file,
                layer,
                listing,
                number: 0,
            })
        };
        let former = base.map(former).transpose().map_err(Trouble::base)?;
        Ok(Self { listing, blame, former, next: None })
    }

    /// Reads one block of each at most.
    pub(super) fn next(&mut self, files: &dyn Files) -> Result<Compared<'_>, Trouble> {
        if let Some(former) = self.former.as_mut().filter(|_| self.next.is_none()) {
            match former.listing.next(files).map_err(Trouble::base)? {
                Listed::Rows(_) => return Ok(Compared::Rows(&[])),
                Listed::Segment(superfluous) => {
                    let former_place =
                        former.layer.place(&former.file, former.number).map_err(Trouble::base)?;
                    self.next = Some(Change { superfluous, former_place, ..Change::default() });
                    former.number += 1;
                }
                Listed::End => self.former = None,
            }
        }
        Ok(match self.listing.next(files).map_err(self.blame)? {
            Listed::Rows(rows) => Compared::Rows(rows),
            Listed::Segment(segment) => {
                let mut change = self.next.take().unwrap_or_default();
                change.is_known = change.superfluous.take_away(&segment);
                Compared::Change(Change { segment, ..change })
            }
            Listed::End => match self.next.take() {
                Some(change) => Compared::Change(Change { is_known: true, ..change }),
                None => Compared::End,
            },
        })
    }
}
