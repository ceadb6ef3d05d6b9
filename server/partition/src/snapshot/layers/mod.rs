//! Snapshots in layers: a new one is appended to the file of an earlier one, and uses the segments that this has already.
//!
//! ```text
//! file    ┌─────────┬─────────┬ ─ ─ ┬─────────┐   the name of the file tells the entry of its last layer;
//!         │ layer 1 │ layer 2 │     │ layer n │   what follows that is half written, and does not count
//!         └─────────┴─────────┴ ─ ─ ┴─────────┘
//! layer   a block of kind `Layer` | copies of segments of the file of rows | a checkpoint, byte for byte
//! block   0 end of the layer u64   8 start of its checkpoint u64   16 layers so far u64   24 bytes of the state u64
//!         32 changed bytes u64   40 table count u64   48 tables, as in a head   then a u64 for each listed segment: its start
//! ```
//!
//! Places count from the start of the file, and are multiples of a page. Nothing is ever written before the end of the last
//! layer: an open file stays the snapshot that it was, and so does one whose next layer fails.
//!
//! `plan.rs` finds out what is new, `append.rs` writes that, and `proof.rs` reads it back.

mod append;
mod comparison;
#[cfg(test)]
mod faults;
mod plan;
mod proof;

use std::collections::BTreeMap;
use std::ops::Range;

use tidemill_core::io::{AlignedBuffer, BLOCK_BYTES, File, Files, IoError};
use tidemill_engine::table::TableDigest;

pub(super) use append::Appending;
pub(super) use plan::{Plan, Planning};
pub(super) use proof::Proof;

use super::block::{BLOCK_HEADER_BYTES, BlockHeader, Kind, u64_at};
use super::listing::{Listed, Listing, Rows, SegmentReader};
use super::meta::{SnapshotMeta, TABLE_BYTES, put_tables, take_tables};
use super::read::{Blocks, Sink, SnapshotError};

const FIXED_BYTES: usize = 48;
/// No file is so long, and sums of such places do not overflow.
const PLACE_MAX: u64 = 1 << 60;

/// The first block of a layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Layer {
    /// Where its checkpoint is. The layer ends with it.
    pub(super) checkpoint: Range<u64>,
    /// Layers of the file, up to this one.
    pub(super) count: u64,
    pub(super) state_bytes: u64,
    pub(super) changed_bytes: u64,
    /// What the rows in the listed segments add up to.
    sums: Vec<TableDigest>,
    /// Where each of those starts; 0 for an empty one.
    places: Vec<u64>,
}

impl Layer {
    /// The size of its body, with so many tables and segments.
    fn body_bytes(table_count: usize, segment_count: usize) -> usize {
        FIXED_BYTES + table_count * TABLE_BYTES + segment_count * size_of::<u64>()
    }

    fn put(&self, out: &mut Vec<u8>) {
        let Self { checkpoint, count, state_bytes, changed_bytes, sums, places } = self;
        let fixed =
            [checkpoint.end, checkpoint.start, *count, *state_bytes, *changed_bytes, sums.len() as u64];
        out.extend(fixed.iter().flat_map(|number| number.to_le_bytes()));
        put_tables(sums, out);
        out.extend(places.iter().flat_map(|place| place.to_le_bytes()));
    }

    /// Reads a body; `None` when it is none.
    pub(super) fn take(body: &[u8]) -> Option<Self> {
        let (fixed, rest) = body.split_at_checked(FIXED_BYTES)?;
        let table_count = usize::from(u16::try_from(u64_at(fixed, 40)).ok()?);
        let (tables, places) = rest.split_at_checked(table_count * TABLE_BYTES)?;
        let (places, left) = places.as_chunks();
        let layer = Self {
            checkpoint: u64_at(fixed, 8)..u64_at(fixed, 0),
            count: u64_at(fixed, 16),
            state_bytes: u64_at(fixed, 24),
            changed_bytes: u64_at(fixed, 32),
            sums: take_tables(tables)?,
            places: places.iter().copied().map(u64::from_le_bytes).collect(),
        };
        let Range { start, end } = layer.checkpoint;
        let is_place = |place: &u64| *place <= PLACE_MAX && place.is_multiple_of(BLOCK_BYTES as u64);
        let has_places = layer.places.iter().chain([&start, &end]).all(is_place);
        (left.is_empty() && has_places && start < end && layer.count > 0).then_some(layer)
    }

    /// Where the segment starts that the checkpoint lists as this one, from 0.
    fn place(&self, file: &File, number: usize) -> Result<u64, SnapshotError> {
        self.places.get(number).copied().ok_or_else(|| SnapshotError::Damaged {
            path: file.path().to_owned(),
            offset: self.checkpoint.start,
            what: "a segment has no offset",
        })
    }
}

/// Where the layer of entry `index` starts, or else the search for it has ended. `None` if the file has no layers.
pub(super) fn find(files: &dyn Files, file: &File, length: u64, index: u64) -> Result<Option<u64>, IoError> {
    let (mut page, mut start) = (AlignedBuffer::new(BLOCK_BYTES), 0);
    loop {
        let count = files.read_at(file, start, &mut page)?;
        let header = BlockHeader::decode(&page[..count]).filter(|header| header.kind == Kind::Layer);
        let Some(header) = header else { return Ok((start > 0).then_some(start)) };
        // Checksums are not looked at: a wrong step does not lead to the layer, whose own is.
        let end = u64_at(&page, BLOCK_HEADER_BYTES);
        if header.index == index || end <= start || end > length || !end.is_multiple_of(BLOCK_BYTES as u64) {
            return Ok(Some(start));
        }
        start = end;
    }
}

/// Hands all rows of a layer to `sink`, as a file without layers has them.
pub(super) fn read_all(
    files: &dyn Files,
    blocks: Blocks,
    sink: &mut dyn Sink,
) -> Result<SnapshotMeta, SnapshotError> {
    let (file, layer) = (blocks.file.clone(), blocks.layer.clone().expect("the file has layers"));
    let (mut listing, mut number) = (Listing::begin(files, blocks, Rows::Unpacked)?, 0);
    let mut segments = SegmentReader::new(file.clone());
    sink.begin(layer.state_bytes);
    loop {
        match listing.next(files)? {
            Listed::Rows(rows) => {
                sink.rows(rows)
                    .map_err(|error| SnapshotError::Load { path: file.path().to_owned(), error })?;
            }
            Listed::Segment(segment) => {
                segments.rows_into(files, layer.place(&file, number)?, &segment, sink)?;
                number += 1;
            }
            Listed::End => return Ok(listing.meta().clone()),
        }
    }
}

/// What is left of the sums of `whole` without those of `part`. Tables of which nothing is left are not named.
fn rest(whole: &[TableDigest], part: &[TableDigest]) -> Vec<TableDigest> {
    let mut left: BTreeMap<u16, TableDigest> = whole.iter().map(|sum| (sum.table, *sum)).collect();
    for TableDigest { table, row_count, total } in part.iter().copied() {
        let sum = left.entry(table).or_insert(TableDigest { table, ..TableDigest::default() });
        (sum.row_count, sum.total) = (sum.row_count.wrapping_sub(row_count), sum.total.wrapping_sub(total));
    }
    left.into_values().filter(|sum| (sum.row_count, sum.total) != (0, 0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sum(table: u16, row_count: u64, total: u64) -> TableDigest {
        TableDigest { table, row_count, total }
    }

    #[test]
    fn only_a_sound_body_is_a_layer() {
        let layer = Layer {
            checkpoint: 8_192..20_480,
            count: 2,
            state_bytes: 900,
            changed_bytes: 70,
            sums: vec![sum(3, 5, 77)],
            places: vec![0, 4_096],
        };
        let body_of = |layer: &Layer| {
            let mut body = Vec::new();
            layer.put(&mut body);
            body
        };
        let body = body_of(&layer);
        assert_eq!((body.len(), Layer::take(&body)), (Layer::body_bytes(1, 2), Some(layer.clone())));
        for length in [0, 47, 71, 73, 87] {
            assert_eq!(Layer::take(&body[..length]), None, "{length} bytes");
        }
        for wrong in [
            Layer { checkpoint: 8_192..8_192, ..layer.clone() },
            Layer { checkpoint: 8_000..20_480, ..layer.clone() },
            Layer { places: vec![u64::MAX - 4_095], ..layer.clone() },
            Layer { count: 0, ..layer },
        ] {
            assert_eq!(Layer::take(&body_of(&wrong)), None, "{wrong:?}");
        }
    }

    #[test]
    fn the_rest_names_each_table_that_differs() {
        let whole = [sum(1, 2, 10), sum(2, 1, 5), sum(3, 1, 5)];
        let left = rest(&whole, &[sum(1, 2, 10), sum(2, 1, 6), sum(4, 1, 1), sum(5, 0, 0)]);
        assert_eq!(left, [sum(2, 0, u64::MAX), sum(3, 1, 5), sum(4, u64::MAX, u64::MAX)]);
    }
}
