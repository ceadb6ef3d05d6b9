//! The index of spilled rows: the parts of each key range, the segments that contain them, and the files in use.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use tidemill_base::limits::BLOCK_BYTES;

use super::Registry;
use super::any_table::VISITED_IN_SLICE_MAX;
use super::cold::{BatchPart, SegmentId, SegmentRange, WantedRows, spill_address, split_address};
use super::key_range::{KeyRange, RangeSet};
use super::listed::{ListedSegment, put_segment};
use super::spilling::{rows_digest, tables_of};

/// The memory of an entry of `ColdSegments::by_range`, bytes. Its nodes are at least half full.
const ENTRY_BYTES: usize = 2 * size_of::<(KeyRange, SegmentId, u32)>();

/// Where the rows of a part are.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum PartState {
    /// On the disk alone.
    Cold,
    /// In memory as well, unchanged.
    Copied,
    /// In memory, and maybe changed since the open checkpoint began. It still has to list the part.
    Outdated,
    /// In memory, and maybe changed.
    Gone,
}

/// The rows of a range in a segment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Part {
    pub(super) range: KeyRange,
    /// The contribution of its rows to the digest of the state.
    pub(super) hash: u64,
    pub(super) offset: u32,
    pub(super) length: u32,
    /// The number of snapshots that had begun when its rows left memory.
    pub(super) cold_since: u32,
    /// The tables of its rows, by their places in [`super::Undo::spilling`].
    pub(super) tables: u16,
    pub(super) state: PartState,
}

impl Part {
    /// Describes a part of a batch that was written.
    pub(super) fn new<S: Registry + ?Sized>(
        owner: &S,
        part: &BatchPart,
        rows: &[u8],
        state: PartState,
    ) -> Self {
        let BatchPart { range, offset, length, .. } = *part;
        let hash = rows_digest(owner, rows).expect("the rows come from these tables");
        let (tables, cold_since) = (tables_of(&owner.undo().spilling, rows), owner.undo().snapshot_count());
        Self { range, hash, offset, length, cold_since, tables, state }
    }
}

#[derive(Default, Debug)]
pub(super) struct Segment {
    pub(super) start: u64,
    /// Empty once all parts are gone.
    pub(super) parts: Box<[Part]>,
    pub(super) length: u32,
    /// Parts that are not gone.
    live_count: u32,
    cold_count: u32,
    /// The bytes of parts that are cold or copied.
    live_bytes: u32,
}

impl Segment {
    /// The unused bytes of its last page.
    fn padding(&self) -> u32 {
        self.length.next_multiple_of(BLOCK_BYTES as u32) - self.length
    }
}

/// What reads the segments at the moment.
#[derive(Debug)]
struct OpenSnapshot {
    /// Those that it still has to get.
    awaited: Range<u32>,
    is_checkpoint: bool,
}

/// The segments of all tables of a state.
#[derive(Default, Debug)]
pub struct ColdSegments {
    segments: Vec<Segment>,
    /// The parts that are cold or copied.
    by_range: BTreeSet<(KeyRange, SegmentId, u32)>,
    /// The segments that have such parts.
    by_address: BTreeMap<u64, SegmentId>,
    /// The bytes that these parts and the padding of their segments occupy in each file.
    files: BTreeMap<u32, u64>,
    /// Unused elements of `segments`.
    free: VecDeque<SegmentId>,
    /// The bytes of parts that are cold or copied.
    live_bytes: u64,
    /// The memory of the parts of all segments.
    parts_bytes: usize,
    open: Option<OpenSnapshot>,
    snapshot_count: u32,
    /// The ranges that have a copied part. It has all of their rows that are in memory.
    copied: RangeSet,
    /// The bytes of copies that counted once and do not any more.
    outdated_bytes: u64,
    /// Ranges that have lost their copies since the tables were told last, which is once a turn.
    outdated: Vec<KeyRange>,
}

impl ColdSegments {
    pub(super) fn files(&self) -> &BTreeMap<u32, u64> {
        &self.files
    }

    /// The bytes of rows in the file that are what the tables have.
    pub(super) fn live_bytes(&self) -> u64 {
        self.live_bytes
    }

    pub(super) fn outdated_bytes(&self) -> u64 {
        self.outdated_bytes
    }

    /// The number of snapshots and checkpoints that have begun.
    pub(super) fn snapshot_count(&self) -> u32 {
        self.snapshot_count
    }

    /// The memory for finding rows in the file, bytes.
    pub(super) fn memory_bytes(&self) -> usize {
        let segments = if self.by_range.is_empty() { 0 } else { self.segments.len() * size_of::<Segment>() };
        segments + self.parts_bytes + self.by_range.len() * ENTRY_BYTES
    }

    /// Registers a segment that is about to be written at the address `start`.
    pub(super) fn begin(&mut self, start: u64, length: usize) -> SegmentId {
        let can_reuse = self.free.front().is_some_and(|id| !self.is_awaited(*id));
        let id = self.free.pop_front_if(|_| can_reuse).unwrap_or_else(|| {
            self.segments.push(Segment::default());
            SegmentId(u32::try_from(self.segments.len() - 1).expect("a disk has fewer segments"))
        });
        let segment = &mut self.segments[id.0 as usize];
        assert!(segment.parts.is_empty(), "the segment is unused");
        (segment.start, segment.length) = (start, length as u32);
        id
    }

    /// The segment was written, and has these parts now. There are none if it was not written.
    pub(super) fn end(&mut self, id: SegmentId, parts: Vec<Part>) {
        let segment = &mut self.segments[id.0 as usize];
        assert!(segment.parts.is_empty(), "a segment is written once");
        if parts.is_empty() {
            return self.free.push_back(id);
        }
        for (number, part) in (0u32..).zip(&parts) {
            assert!(part.length > 0 && part.offset + part.length <= segment.length, "parts are within");
            assert!(self.by_range.insert((part.range, id, number)), "a part is written once");
            segment.live_bytes += part.length;
            if part.state == PartState::Copied {
                self.copied.insert(part.range);
            } else {
                segment.cold_count += 1;
            }
        }
        segment.live_count = parts.len() as u32;
        segment.parts = parts.into_boxed_slice();
        self.live_bytes += u64::from(segment.live_bytes);
        self.parts_bytes += size_of_val(&*segment.parts);
        assert!(self.by_address.insert(segment.start, id).is_none(), "segments are never overwritten");
        let (file, _) = split_address(segment.start);
        *self.files.entry(file).or_default() += u64::from(segment.live_bytes + segment.padding());
    }

    pub(super) fn range(&self, id: SegmentId) -> SegmentRange {
        let segment = &self.segments[id.0 as usize];
        SegmentRange { segment: id, start: segment.start, length: segment.length as usize }
    }

    fn part(&self, id: SegmentId, number: u32) -> &Part {
        &self.segments[id.0 as usize].parts[number as usize]
    }

    /// The cold and copied parts of a range.
    fn places_of(&self, range: KeyRange) -> impl Iterator<Item = (SegmentId, u32)> {
        let parts = self.by_range.range((range, SegmentId(0), 0)..=(range, SegmentId(u32::MAX), u32::MAX));
        parts.map(|(_, segment, number)| (*segment, *number))
    }

    /// The parts of a range that are cold.
    pub(super) fn of_range(&self, range: KeyRange) -> impl Iterator<Item = WantedRows> {
        let cold =
            self.places_of(range).filter(|(id, number)| self.part(*id, *number).state == PartState::Cold);
        cold.map(|(id, number)| self.wanted(id, number))
    }

    /// The parts of a segment that are cold.
    pub(super) fn of_segment(&self, id: SegmentId) -> impl Iterator<Item = WantedRows> {
        let parts = (0u32..).zip(&self.segments[id.0 as usize].parts);
        let cold = parts.filter(|(_, part)| part.state == PartState::Cold);
        cold.map(move |(number, _)| self.wanted(id, number))
    }

    fn wanted(&self, segment: SegmentId, number: u32) -> WantedRows {
        let Part { range, hash, offset, length, .. } = *self.part(segment, number);
        WantedRows { segment, offset, length, number, range, hash }
    }

    /// Whether a part is still cold. Its place may have another one by now.
    pub(super) fn has(&self, wanted: &WantedRows) -> bool {
        let segment = self.segments.get(wanted.segment.0 as usize);
        let part = segment.and_then(|segment| segment.parts.get(wanted.number as usize));
        part.is_some_and(|part| {
            (part.state, part.range, part.hash, part.offset, part.length)
                == (PartState::Cold, wanted.range, wanted.hash, wanted.offset, wanted.length)
        })
    }

    /// The rows of a part are back in memory. Returns whether they were the last cold ones of their range.
    pub(super) fn release(&mut self, wanted: &WantedRows) -> bool {
        assert!(self.has(wanted), "a part comes back once");
        self.leave(wanted.segment, wanted.number);
        self.of_range(wanted.range).next().is_none()
    }

    /// A part is not any more what the tables have.
    fn leave(&mut self, id: SegmentId, number: u32) {
        let is_listed_later = self.is_awaited(id) && self.is_for_checkpoint();
        let segment = &mut self.segments[id.0 as usize];
        let part = &mut segment.parts[number as usize];
        assert!(self.by_range.remove(&(part.range, id, number)), "it is cold or copied");
        if part.state == PartState::Cold {
            segment.cold_count -= 1;
        }
        segment.live_bytes -= part.length;
        self.live_bytes -= u64::from(part.length);
        part.state = PartState::Outdated;
        let (file, _) = split_address(segment.start);
        let used = self.files.get_mut(&file).expect("the file of a live part is in use");
        *used -= u64::from(part.length);
        if segment.live_bytes == 0 {
            *used -= u64::from(segment.padding());
            self.by_address.remove(&segment.start);
        }
        if *used == 0 {
            self.files.remove(&file);
        }
        if !is_listed_later {
            self.forget_part(id, number);
        }
    }

    /// Nothing needs an outdated part any more.
    fn forget_part(&mut self, id: SegmentId, number: u32) {
        let segment = &mut self.segments[id.0 as usize];
        let part = &mut segment.parts[number as usize];
        assert_eq!(part.state, PartState::Outdated, "its rows are in memory");
        part.state = PartState::Gone;
        segment.live_count -= 1;
        if segment.live_count == 0 {
            self.parts_bytes -= size_of_val(&*segment.parts);
            segment.parts = Box::default();
            self.free.push_back(id);
        }
    }

    /// The first segment of a file that is still in use.
    pub(super) fn first_in_file(&self, file: u32) -> Option<SegmentId> {
        self.by_address
            .range(spill_address(file, 0)..=spill_address(file, u32::MAX))
            .next()
            .map(|(_, id)| *id)
    }
}

/// Rows that are in memory and on the disk.
impl ColdSegments {
    #[inline]
    pub(super) fn is_copied(&self, range: KeyRange) -> bool {
        self.copied.contains(range)
    }

    /// The ranges all of whose rows in memory are also on the disk.
    pub(super) fn copied(&self) -> &RangeSet {
        &self.copied
    }

    /// The copy of a range, if it has one.
    fn copy_of(&self, range: KeyRange) -> Option<(SegmentId, u32)> {
        self.places_of(range).find(|(id, number)| self.part(*id, *number).state == PartState::Copied)
    }

    /// Rows of this range are about to change.
    #[cold]
    #[inline(never)]
    pub(super) fn outdate(&mut self, range: KeyRange) {
        let (id, number) = self.copy_of(range).expect("a copied range has a copy");
        self.outdated_bytes += u64::from(self.part(id, number).length);
        self.leave(id, number);
        self.copied.remove(range);
        self.outdated.push(range);
        assert!(self.copy_of(range).is_none(), "a range has one copy");
    }

    /// Takes one of the ranges that have lost their copies.
    pub(super) fn take_outdated(&mut self) -> Option<KeyRange> {
        self.outdated.pop()
    }

    /// The copies in a segment do not count any more.
    pub(super) fn outdate_segment(&mut self, id: SegmentId) {
        let parts = self.segments[id.0 as usize].parts.iter();
        let copied = parts.filter(|part| part.state == PartState::Copied).map(|part| part.range);
        let copied: Vec<KeyRange> = copied.collect();
        copied.into_iter().for_each(|range| self.outdate(range));
    }

    /// The rows of a copied range, which have this hash, have left memory.
    pub(super) fn let_go(&mut self, range: KeyRange, hash: u64) {
        let (id, number) = self.copy_of(range).expect("a copied range has a copy");
        self.copied.remove(range);
        let cold_since = self.snapshot_count;
        let segment = &mut self.segments[id.0 as usize];
        let part = &mut segment.parts[number as usize];
        assert_eq!(part.hash, hash, "the copy is what was in memory");
        (part.state, part.cold_since) = (PartState::Cold, cold_since);
        segment.cold_count += 1;
    }
}

/// Snapshots and checkpoints.
impl ColdSegments {
    /// A snapshot begins: it gets the rows that are cold. Or a checkpoint, which lists all parts.
    pub(super) fn begin_snapshot(&mut self, is_checkpoint: bool) {
        assert!(self.open.is_none(), "one snapshot at a time");
        self.snapshot_count += 1;
        self.open = Some(OpenSnapshot { awaited: 0..self.segments.len() as u32, is_checkpoint });
    }

    /// The snapshot is read, or was dropped.
    pub(super) fn end_snapshot(&mut self) {
        let Some(OpenSnapshot { awaited, is_checkpoint }) = self.open.take() else { return };
        if is_checkpoint {
            awaited.for_each(|number| self.forget_outdated(SegmentId(number)));
        }
    }

    fn forget_outdated(&mut self, id: SegmentId) {
        for number in 0..self.segments[id.0 as usize].parts.len() {
            // The last one takes all parts with it.
            let part = self.segments[id.0 as usize].parts.get(number);
            if part.is_some_and(|part| part.state == PartState::Outdated) {
                self.forget_part(id, number as u32);
            }
        }
    }

    pub(super) fn is_for_checkpoint(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.is_checkpoint)
    }

    /// Whether the open snapshot still has to get the parts of this segment.
    pub(super) fn is_awaited(&self, SegmentId(number): SegmentId) -> bool {
        self.open.as_ref().is_some_and(|open| open.awaited.contains(&number))
    }

    /// Whether the open snapshot will get the rows of this part from its segment.
    pub(super) fn is_owed(&self, wanted: &WantedRows) -> bool {
        let was_cold = self.part(wanted.segment, wanted.number).cold_since < self.snapshot_count;
        self.is_awaited(wanted.segment) && !self.is_for_checkpoint() && was_cold
    }

    /// The next segment that the open snapshot needs.
    pub(super) fn next_in_snapshot(&mut self) -> Option<SegmentRange> {
        let open = self.open.as_mut().filter(|open| !open.is_checkpoint)?;
        let next = open.awaited.clone().find(|number| self.segments[*number as usize].cold_count > 0);
        open.awaited.start = next.unwrap_or(open.awaited.end);
        next.map(|number| self.range(SegmentId(number)))
    }

    /// The open snapshot has got this segment.
    pub(super) fn passed_in_snapshot(&mut self, id: SegmentId) {
        let open = self.open.as_mut().expect("a snapshot reads segments");
        assert_eq!(open.awaited.start, id.0, "segments are read in order");
        open.awaited.start += 1;
    }

    /// Appends the parts of the next segments as they were when the open checkpoint began, until `out` has `bytes`. Returns
    /// true after the last one.
    pub(super) fn list_slice(&mut self, bytes: usize, out: &mut Vec<u8>) -> bool {
        for _ in 0..VISITED_IN_SLICE_MAX {
            let open = self.open.as_mut().filter(|open| open.is_checkpoint).expect("a checkpoint is open");
            let Some(number) = open.awaited.next() else { return true };
            put_segment(&self.segments[number as usize], out);
            self.forget_outdated(SegmentId(number));
            if out.len() >= bytes {
                return false;
            }
        }
        false
    }

    /// Adds a segment that a checkpoint lists. Returns `None` if its address is already in use.
    pub(super) fn load_segment(
        &mut self,
        ListedSegment { start, length, parts }: ListedSegment,
    ) -> Option<()> {
        (!self.by_address.contains_key(&start)).then(|| {
            let id = self.begin(start, length as usize);
            self.end(id, parts);
        })
    }

    /// All parts, in the order of their ranges.
    pub(super) fn sorted_parts(&self) -> impl Iterator<Item = &Part> {
        self.by_range.iter().map(|(_, id, number)| self.part(*id, *number))
    }
}
