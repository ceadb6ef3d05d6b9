//! The segments of the file of rows: which of them are free, and where the parts of a range are.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use super::ROW_BYTES_MAX;
use super::any_table::VISITED_IN_SLICE_MAX;
use super::cold::{BatchPart, SEGMENT_BYTES, SegmentId, SegmentRange, WantedRows};
use super::key_range::{KeyRange, RangeSet};
use super::listed::{ListedSegment, put_segment};
use super::spilling::part_hash;

/// Each class of segments is twice as large as the one before.
pub(super) const CLASS_COUNT: usize = 8;
/// Sparse segments are emptied when all of them waste so much more than they use, bytes.
const WASTED_BYTES_MAX: u64 = 16 << 20;
/// The memory of an entry of `ColdSegments::by_range`, bytes. Its nodes are at least half full.
const ENTRY_BYTES: usize = 2 * size_of::<(KeyRange, SegmentId, u32)>();

const _: () = assert!(
    SEGMENT_BYTES << (CLASS_COUNT - 1) > SEGMENT_BYTES + ROW_BYTES_MAX,
    "any row fits into a segment"
);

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
    /// Of a batch that was written.
    pub(super) fn new(part: &BatchPart, rows: &[u8], tables: u16, state: PartState, cold_since: u32) -> Self {
        let BatchPart { range, offset, length, .. } = *part;
        Self { range, hash: part_hash(rows), offset, length, cold_since, tables, state }
    }
}

#[derive(Debug)]
pub(super) struct Segment {
    start: u64,
    /// Empty when none of them counts.
    pub(super) parts: Box<[Part]>,
    pub(super) length: u32,
    /// Parts that are not gone.
    live_count: u32,
    cold_count: u32,
    /// The bytes of parts that are cold or copied.
    live_bytes: u32,
    pub(super) class: u8,
    /// Whether it is in the list of free segments of its class.
    is_listed: bool,
    is_being_written: bool,
    /// The numbers of checkpoints that list parts of it. Those count that are kept or under way.
    listed_by: [Option<u64>; 2],
}

/// Checkpoints are numbered, so that the end of one changes what all segments are needed for without a visit to each.
#[derive(Clone, Copy, Default, Debug)]
struct CheckpointNumbers {
    kept: u64,
    /// Of the last one that was kept or given up.
    ended: u64,
}

impl CheckpointNumbers {
    fn next(self) -> u64 {
        self.ended + 1
    }

    fn need(self, segment: &Segment) -> bool {
        [self.kept, self.next()].iter().any(|number| segment.listed_by.contains(&Some(*number)))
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
    free: [VecDeque<u32>; CLASS_COUNT],
    /// While the file is read by a checkpoint's places: how many of the free segments were free before.
    free_before: Option<[usize; CLASS_COUNT]>,
    /// Segments that only a checkpoint needs.
    emptied: Vec<SegmentId>,
    checkpoints: CheckpointNumbers,
    file_bytes: u64,
    cold_bytes: u64,
    /// The bytes of parts that are cold or copied.
    live_bytes: u64,
    /// The size of the segments that have such parts.
    used_bytes: u64,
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

pub(super) const fn class_bytes(class: usize) -> usize {
    SEGMENT_BYTES << class
}

impl ColdSegments {
    /// Whether there are cold rows.
    #[inline]
    pub(super) fn has_rows(&self) -> bool {
        self.cold_bytes > 0
    }

    /// The size of the file, bytes.
    pub(super) fn file_bytes(&self) -> u64 {
        self.file_bytes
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

    /// A segment for so many bytes.
    pub(super) fn begin(&mut self, length: usize) -> SegmentRange {
        let class = (0..CLASS_COUNT).find(|class| class_bytes(*class) >= length).expect("rows are bounded");
        let number = self.take_free(class).unwrap_or_else(|| self.add_segment(class as u8));
        let segment = &mut self.segments[number as usize];
        assert!(segment.live_count == 0 && !segment.is_listed, "a segment is written when it is free");
        assert!(!self.checkpoints.need(segment), "no checkpoint needs it");
        segment.length = length as u32;
        segment.is_being_written = true;
        self.range(SegmentId(number))
    }

    /// Adds a segment at the end of the file.
    fn add_segment(&mut self, class: u8) -> u32 {
        let (start, bytes) = (self.file_bytes, class_bytes(usize::from(class)));
        self.file_bytes += bytes as u64;
        self.segments.push(Segment {
            start,
            parts: Box::default(),
            length: 0,
            live_count: 0,
            cold_count: 0,
            live_bytes: 0,
            class,
            is_listed: false,
            is_being_written: false,
            listed_by: [None; 2],
        });
        u32::try_from(self.segments.len() - 1).expect("a disk has fewer segments")
    }

    fn take_free(&mut self, class: usize) -> Option<u32> {
        let number =
            self.free[class].front().copied().filter(|number| !self.is_awaited(SegmentId(*number)))?;
        if let Some(counts) = &mut self.free_before {
            counts[class] = counts[class].checked_sub(1)?;
        }
        self.free[class].pop_front();
        self.segments[number as usize].is_listed = false;
        Some(number)
    }

    /// The segment was written, and has these parts now. There are none if it was not written.
    pub(super) fn end(&mut self, id: SegmentId, parts: Vec<Part>) {
        let segment = &mut self.segments[id.0 as usize];
        assert!(segment.live_count == 0 && segment.parts.is_empty(), "a segment is written when it is free");
        segment.is_being_written = false;
        self.fill(id, parts);
        self.list_if_free(id);
    }

    fn fill(&mut self, id: SegmentId, parts: Vec<Part>) {
        if parts.is_empty() {
            return;
        }
        let segment = &mut self.segments[id.0 as usize];
        for (number, part) in (0u32..).zip(&parts) {
            assert!(part.length > 0 && part.offset + part.length <= segment.length, "parts are within");
            assert!(self.by_range.insert((part.range, id, number)), "a part is written once");
            segment.live_bytes += part.length;
            if part.state == PartState::Copied {
                self.copied.insert(part.range);
            } else {
                segment.cold_count += 1;
                self.cold_bytes += u64::from(part.length);
            }
        }
        segment.live_count = parts.len() as u32;
        segment.parts = parts.into_boxed_slice();
        self.live_bytes += u64::from(segment.live_bytes);
        self.used_bytes += class_bytes(usize::from(segment.class)) as u64;
        self.parts_bytes += size_of_val(&*segment.parts);
    }

    /// A segment that nothing needs can be written.
    fn list_if_free(&mut self, SegmentId(number): SegmentId) {
        let segment = &mut self.segments[number as usize];
        if segment.live_count > 0 {
            return;
        }
        assert!(!segment.is_being_written && !segment.is_listed, "a segment becomes empty once");
        if self.checkpoints.need(segment) {
            self.emptied.push(SegmentId(number));
        } else {
            segment.is_listed = true;
            self.free[usize::from(segment.class)].push_back(number);
        }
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
            self.cold_bytes -= u64::from(part.length);
        }
        segment.live_bytes -= part.length;
        self.live_bytes -= u64::from(part.length);
        part.state = PartState::Outdated;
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
            self.used_bytes -= class_bytes(usize::from(segment.class)) as u64;
            self.list_if_free(id);
        }
    }

    /// The segment with the least rows, if all of them together waste too much.
    pub(super) fn sparse(&self) -> Option<SegmentRange> {
        if self.open.is_some() || self.used_bytes <= 2 * self.live_bytes + WASTED_BYTES_MAX {
            return None;
        }
        let used = (0u32..).zip(&self.segments).filter(|(_, segment)| segment.live_count > 0);
        let sparse = used.min_by_key(|(_, segment)| segment.live_bytes >> segment.class);
        sparse.map(|(number, _)| self.range(SegmentId(number)))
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
        self.cold_bytes += u64::from(part.length);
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
            let segment = &mut self.segments[number as usize];
            put_segment(segment, out);
            let kept = Some(self.checkpoints.kept).filter(|kept| segment.listed_by.contains(&Some(*kept)));
            segment.listed_by = [kept, (segment.live_count > 0).then(|| self.checkpoints.next())];
            self.forget_outdated(SegmentId(number));
            if out.len() >= bytes {
                return false;
            }
        }
        false
    }

    /// The checkpoint that has listed all segments takes the place of the one before, or is given up.
    pub(super) fn end_checkpoint(&mut self, is_kept: bool) {
        assert!(!self.is_for_checkpoint(), "its list is complete, or it was dropped");
        let ended = self.checkpoints.next();
        self.checkpoints =
            CheckpointNumbers { kept: if is_kept { ended } else { self.checkpoints.kept }, ended };
        std::mem::take(&mut self.emptied).into_iter().for_each(|id| self.list_if_free(id));
    }

    /// The segments that the last checkpoint needs stay as they are, whatever later ones need. Or that has ended.
    pub(super) fn hold_checkpoint(&mut self, is_held: bool) {
        assert!(!is_held || self.free_before.is_none(), "one checkpoint is held at a time");
        self.free_before = is_held.then(|| self.free.each_ref().map(VecDeque::len));
    }

    /// The next segment of the file that a checkpoint lists.
    pub(super) fn load_segment(&mut self, listed: ListedSegment) {
        let ListedSegment { start, class, length, parts } = listed;
        let id = SegmentId(self.add_segment(class));
        let segment = &mut self.segments[id.0 as usize];
        assert_eq!(segment.start, start, "segments are listed in their order");
        (segment.length, segment.listed_by[0]) =
            (length, (!parts.is_empty()).then_some(self.checkpoints.kept));
        self.fill(id, parts);
        self.list_if_free(id);
    }

    /// Where the last segment ends that has rows.
    pub(super) fn last_end(&self) -> u64 {
        let last = self.segments.iter().rfind(|segment| segment.live_count > 0);
        last.map_or(0, |segment| segment.start + u64::from(segment.length))
    }

    /// All parts, in the order of their ranges.
    pub(super) fn sorted_parts(&self) -> impl Iterator<Item = &Part> {
        self.by_range.iter().map(|(_, id, number)| self.part(*id, *number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes a segment with a copy of one range.
    fn write(segments: &mut ColdSegments, number: i64) -> u32 {
        let id = segments.begin(10).segment;
        let part = BatchPart {
            range: KeyRange::of(number << 10),
            offset: 0,
            length: 10,
            idle_since: 0,
            is_whole: true,
            cold_count: 0,
        };
        segments.end(id, vec![Part::new(&part, &[0; 10], 1, PartState::Copied, 0)]);
        id.0
    }

    fn list(segments: &mut ColdSegments) {
        segments.begin_snapshot(true);
        assert!(segments.list_slice(usize::MAX, &mut Vec::new()));
        segments.end_snapshot();
    }

    fn checkpoint(segments: &mut ColdSegments) {
        list(segments);
        segments.end_checkpoint(true);
    }

    #[test]
    fn a_checkpoint_that_is_given_up_frees_its_own_segments_and_not_those_of_the_kept_one() {
        let mut segments = ColdSegments::default();
        assert_eq!(write(&mut segments, 1), 0);
        checkpoint(&mut segments);
        assert_eq!(write(&mut segments, 2), 1);
        for _ in 0..2 {
            list(&mut segments);
            segments.end_checkpoint(false);
        }
        list(&mut segments);
        [1, 2].into_iter().for_each(|number| segments.outdate(KeyRange::of(number << 10)));
        assert_eq!(write(&mut segments, 3), 2, "both are needed");
        segments.end_checkpoint(false);
        assert_eq!([4, 5].map(|number| write(&mut segments, number)), [1, 3]);
        checkpoint(&mut segments);
        assert_eq!(write(&mut segments, 6), 0);
    }

    #[test]
    fn segments_of_a_held_checkpoint_are_not_written_after_a_later_one() {
        let mut segments = ColdSegments::default();
        assert_eq!([1, 2].map(|number| write(&mut segments, number)), [0, 1]);
        segments.outdate(KeyRange::of(1 << 10));
        checkpoint(&mut segments);
        segments.hold_checkpoint(true);
        segments.outdate(KeyRange::of(2 << 10));
        checkpoint(&mut segments);
        assert_eq!(
            [3, 4].map(|number| write(&mut segments, number)),
            [0, 2],
            "only the first one was free before"
        );
        segments.hold_checkpoint(false);
        assert_eq!(write(&mut segments, 5), 1);
    }
}
