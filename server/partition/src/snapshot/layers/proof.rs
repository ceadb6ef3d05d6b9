//! Reads a new layer back. Its segments have to add up to what the tables had:
//!
//! ```text
//! sums of the layer - rows that it has added  =  sums of the layer before - rows that are superfluous now
//! ```
//!
//! So the other segments need not be read. A part of them is, in turn, or damage would go on from snapshot to snapshot.

use tidemill_core::io::Files;
use tidemill_engine::StateCheck;
use tidemill_engine::table::TableDigest;

use super::comparison::{Change, Compared, Comparison};
use super::{Layer, Plan, rest};
use crate::snapshot::assembly::{Progress, Trouble};
use crate::snapshot::listing::{Listing, Rows, SegmentReader};
use crate::snapshot::meta::SnapshotMeta;
use crate::snapshot::read::Blocks;

/// Each segment of a file is read once in so many layers.
const READ_AGAIN_LAYERS: u64 = 16;

/// A layer that is being read back.
pub(in crate::snapshot) struct Proof {
    comparison: Comparison,
    layer: Layer,
    /// The next segment of the comparison.
    number: usize,
    segments: SegmentReader,
    former_sums: Vec<TableDigest>,
    added: StateCheck,
    superfluous: StateCheck,
}

impl Proof {
    /// `written` reads the new layer, and `base` the one before it in the same file.
    pub(in crate::snapshot) fn begin(
        files: &dyn Files,
        Plan { start, layer }: Plan,
        written: Blocks,
        base: Option<Blocks>,
    ) -> Result<Self, Trouble> {
        assert_eq!(start > 0, base.is_some(), "only the first layer has none before it");
        if written.layer.as_ref() != Some(&layer) {
            return Err(Trouble::target("the first block of the layer differs from what was written"));
        }
        let segments = SegmentReader::new(written.file.clone());
        let former = base.as_ref().and_then(|base| base.layer.as_ref());
        let former_sums = former.map(|layer| layer.sums.clone()).unwrap_or_default();
        let listing = Listing::begin(files, written, Rows::Skipped).map_err(Trouble::target)?;
        let comparison = Comparison::begin(files, (listing, Trouble::target), base)?;
        let (added, superfluous) = (StateCheck::default(), StateCheck::default());
        Ok(Self { comparison, layer, number: 0, segments, former_sums, added, superfluous })
    }

    pub(in crate::snapshot) fn advance(&mut self, files: &dyn Files) -> Result<Progress, Trouble> {
        let Change { segment, is_known, superfluous, former_place } = match self.comparison.next(files)? {
            Compared::Rows(_) => return Ok(Progress::Block),
            Compared::Change(change) => change,
            Compared::End => return Ok(Progress::Done),
        };
        let place = self.layer.places[self.number];
        let has_turn = (self.number as u64 + self.layer.count).is_multiple_of(READ_AGAIN_LAYERS);
        self.number += 1;
        if !is_known {
            self.segments.rows_into(files, place, &segment, &mut self.added).map_err(Trouble::target)?;
        } else if has_turn {
            self.segments.rows(files, place, &segment).map_err(Trouble::base)?;
        }
        self.segments
            .rows_into(files, former_place, &superfluous, &mut self.superfluous)
            .map_err(Trouble::base)?;
        Ok(if is_known && !has_turn && superfluous.is_empty() { Progress::Little } else { Progress::Block })
    }

    /// What the layer is of, if its rows add up.
    pub(in crate::snapshot) fn finish(self) -> Result<SnapshotMeta, Trouble> {
        let meta = self.comparison.listing.meta();
        assert!(meta.block_count > 0, "all of the layer was read");
        let stayed = rest(&self.former_sums, self.superfluous.sums());
        match rest(&rest(&self.layer.sums, self.added.sums()), &stayed).first() {
            Some(TableDigest { table, .. }) => {
                Err(Trouble::Wrong(format!("it does not match the checksum of table {table}")))
            }
            None => Ok(meta.clone()),
        }
    }
}
