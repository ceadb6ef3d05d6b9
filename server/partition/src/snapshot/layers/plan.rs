//! Finds out which segments a file has already, and whether a layer is worth appending to it.

use tidemill_core::io::{BLOCK_BYTES, Files};
use tidemill_engine::StateCheck;

use super::comparison::{Change, Compared, Comparison};
use super::{Layer, rest};
use crate::snapshot::assembly::{Progress, Trouble};
use crate::snapshot::block::{BLOCK_BODY_BYTES_MAX, BLOCK_HEADER_BYTES};
use crate::snapshot::listing::{Listing, Rows};
use crate::snapshot::read::Blocks;

/// A file grows to so many percent of the state.
const GROWN_PERCENT_MAX: u64 = 200;
/// A new one has so many at most. Where segments are emptier, a file without layers is written, which has only rows.
const NEW_PERCENT_MAX: u64 = 125;
/// Either may be larger by so much, bytes.
const SPARE_BYTES: u64 = 16 << 20;

/// The layer that is to be written.
pub(in crate::snapshot) struct Plan {
    /// Where it starts: 0 in a new file.
    pub(in crate::snapshot) start: u64,
    pub(super) layer: Layer,
}

/// What a layer has to have of a segment.
struct Needed {
    /// Whole pages.
    bytes: u64,
    /// Where the layer before has them.
    place: Option<u64>,
}

/// The bytes that decide where a layer goes.
#[derive(Clone, Copy, Debug)]
struct Sizes {
    state: u64,
    /// Of the layer in a new file.
    alone: u64,
    /// Of the layer behind the one before.
    appended: u64,
}

impl Sizes {
    /// Where the layer starts, if a file that ends at `end` takes another one. `None`: the snapshot has no layers.
    fn start(self, end: Option<u64>) -> Option<u64> {
        let fits = |bytes: u64, percent: u64| bytes <= self.state / 100 * percent + SPARE_BYTES;
        let end =
            end.filter(|end| self.appended < self.alone && fits(end + self.appended, GROWN_PERCENT_MAX));
        end.or(fits(self.alone, NEW_PERCENT_MAX).then_some(0))
    }
}

/// Reads a checkpoint and the layer before.
pub(in crate::snapshot) struct Planning {
    comparison: Comparison,
    /// Where the layer before ends, and the layers up to there.
    base: Option<(u64, u64)>,
    /// The rows that the checkpoint has itself.
    rows: StateCheck,
    segments: Vec<Needed>,
    state_bytes: u64,
    superfluous_bytes: u64,
}

impl Planning {
    pub(in crate::snapshot) fn begin(
        files: &dyn Files,
        checkpoint: Blocks,
        base: Option<Blocks>,
    ) -> Result<Self, Trouble> {
        let listing = Listing::begin(files, checkpoint, Rows::Unpacked).map_err(Trouble::source)?;
        let layer = base.as_ref().and_then(|base| base.layer.as_ref());
        Ok(Self {
            base: layer.map(|layer| (layer.checkpoint.end, layer.count)),
            comparison: Comparison::begin(files, (listing, Trouble::source), base)?,
            rows: StateCheck::default(),
            segments: Vec::new(),
            state_bytes: 0,
            superfluous_bytes: 0,
        })
    }

    pub(in crate::snapshot) fn advance(&mut self, files: &dyn Files) -> Result<Progress, Trouble> {
        match self.comparison.next(files)? {
            Compared::Rows(rows) => {
                self.state_bytes += rows.len() as u64;
                self.rows.take(rows).map(|()| Progress::Block).map_err(Trouble::source)
            }
            Compared::Change(Change { segment, is_known, superfluous, former_place }) => {
                self.state_bytes += segment.row_bytes();
                self.superfluous_bytes += superfluous.row_bytes();
                let bytes = segment.span().end.next_multiple_of(BLOCK_BYTES) as u64;
                self.segments.push(Needed { bytes, place: is_known.then_some(former_place) });
                Ok(Progress::Little)
            }
            Compared::End => Ok(Progress::Done),
        }
    }

    /// The layer, in a file that gets `layers_max` at most. `None` if a file without layers is better.
    pub(in crate::snapshot) fn finish(self, layers_max: u64) -> Option<Plan> {
        let meta = self.comparison.listing.meta();
        assert!(meta.block_count > 0 && layers_max > 0, "the checkpoint was read, and layers are allowed");
        let sums = rest(&meta.tables, self.rows.sums());
        let body_bytes = Some(Layer::body_bytes(sums.len(), self.segments.len()));
        let body_bytes = body_bytes.filter(|bytes| *bytes <= BLOCK_BODY_BYTES_MAX)?;
        let block_bytes = (BLOCK_HEADER_BYTES + body_bytes).next_multiple_of(BLOCK_BYTES) as u64;
        let alone = block_bytes + self.segments.iter().map(|needed| needed.bytes).sum::<u64>() + meta.bytes;
        let known: u64 = self.segments.iter().filter_map(|needed| needed.place.and(Some(needed.bytes))).sum();
        let sizes = Sizes { state: self.state_bytes, alone, appended: alone - known };
        let base = self.base.filter(|(_, count)| *count < layers_max);
        let start = sizes.start(base.map(|(end, _)| end))?;
        let mut end = start + block_bytes;
        let place = |needed: &Needed| match needed.place.filter(|_| start > 0) {
            _ if needed.bytes == 0 => 0,
            Some(place) => place,
            None => {
                end += needed.bytes;
                end - needed.bytes
            }
        };
        let places = self.segments.iter().map(place).collect();
        let changed_bytes = self.base.map_or(u64::MAX, |_| sizes.appended + self.superfluous_bytes);
        let layer = Layer {
            checkpoint: end..end + meta.bytes,
            count: base.filter(|_| start > 0).map_or(1, |(_, count)| count + 1),
            state_bytes: sizes.state,
            changed_bytes: changed_bytes.min(sizes.state),
            sums,
            places,
        };
        Some(Plan { start, layer })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_grows_to_twice_the_state_and_begins_with_little_more_than_that() {
        const MB: u64 = 1_000_000;
        let start = |alone: u64, appended: u64, end: Option<u64>| {
            let sizes = Sizes { state: 1_000 * MB, alone: alone * MB, appended: appended * MB };
            sizes.start(end.map(|end| end * MB)).map(|start| start / MB)
        };
        assert_eq!(start(1_050, 1_050, None), Some(0));
        assert_eq!(start(1_050, 100, Some(1_900)), Some(1_900));
        assert_eq!(start(1_050, 100, Some(1_950)), Some(0), "too much of the file is superfluous");
        assert_eq!(start(1_050, 1_050, Some(500)), Some(0), "nothing of the file is of use");
        assert_eq!(start(1_500, 100, Some(1_600)), Some(1_600), "segments with gaps that are there already");
        assert_eq!(start(1_500, 500, Some(1_600)), None, "they are not written again");
    }
}
