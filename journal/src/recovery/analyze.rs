//! Distinguishes the torn tail of a crash from damage. It does no I/O.
//!
//! The segments are analyzed by generation. The `limit` of a segment is the lowest base of all later segments. Entries
//! above it are dead: they were truncated, or dropped by an earlier recovery. A missing entry up to the limit is
//! *damage* if a watermark in this or a later segment covers it. Otherwise the log ends before it. Watermarks of
//! earlier segments do not count, because they may refer to truncated entries.

use std::path::PathBuf;

use super::report::{DamageCause, DamagedRange, LostEnd};
use super::scan::SegmentScan;
use crate::layout::{BlockHeader, SegmentHeader};

/// A segment and its scan.
#[derive(Debug)]
pub(crate) struct ScannedSegment<'a> {
    pub(crate) path: PathBuf,
    pub(crate) scan: &'a SegmentScan,
}

/// A position in the log, after an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogPosition {
    /// Index of the entry.
    pub index: u64,
    /// Chain value of the entry; `None` where damage hides it.
    pub chain: Option<u64>,
    /// Term of the entry.
    pub term: u64,
    /// Position after the entry's last record.
    pub next_position: i64,
}

impl LogPosition {
    /// The position before the first entry of a segment.
    pub(super) fn before_segment(header: &SegmentHeader) -> Self {
        let (term, next_position) = (header.base_term, header.base_position);
        Self { index: header.base_index, chain: Some(header.base_chain), term, next_position }
    }

    /// The position after the last entry of a block.
    pub(super) fn after_block(header: &BlockHeader) -> Self {
        let (term, next_position) = (header.last_term, header.next_position);
        Self { index: header.last_index, chain: Some(header.chain_after), term, next_position }
    }
}

/// The result of the analysis.
#[derive(Debug)]
pub(crate) struct Analysis {
    /// The last intact entry to which the log is complete, apart from damage.
    pub(crate) last: LogPosition,
    pub(crate) damaged: Vec<DamagedRange>,
    pub(crate) torn_bytes: u64,
    pub(crate) maybe_acknowledged: Option<LostEnd>,
    pub(crate) watermark: u64,
    /// Last live index of each segment; lower than its first index when none of its entries is live.
    pub(crate) last_live: Vec<u64>,
}

struct Analyzer<'a> {
    segments: &'a [ScannedSegment<'a>],
    limits: Vec<u64>,
    watermarks: Vec<u64>,
    analysis: Analysis,
}

fn base_of(scan: &SegmentScan) -> Option<u64> {
    scan.header.map(|header| header.base_index)
}

fn watermark_of(scan: &SegmentScan) -> u64 {
    let blocks = scan.blocks.iter().map(|block| block.watermark);
    let gaps = scan.gaps.iter().map(|gap| gap.watermark);
    let header = scan.header.map_or(0, |header| header.watermark);
    blocks.chain(gaps).fold(header, u64::max)
}

/// For each segment, combines the `value` of all later segments (and of itself, with `inclusive`).
fn fold_later(
    segments: &[ScannedSegment<'_>],
    start: u64,
    inclusive: bool,
    value: impl Fn(&SegmentScan) -> Option<u64>,
    combine: impl Fn(u64, u64) -> u64,
) -> Vec<u64> {
    let mut result = vec![start; segments.len()];
    let mut running = start;
    for (slot, segment) in result.iter_mut().zip(segments).rev() {
        let next = value(segment.scan).map_or(running, |value| combine(running, value));
        *slot = if inclusive { next } else { running };
        running = next;
    }
    result
}

/// Analyzes the segments of a log that starts at `start`.
pub(crate) fn analyze(segments: &[ScannedSegment<'_>], start: LogPosition) -> Analysis {
    let limits = fold_later(segments, u64::MAX, false, base_of, u64::min);
    let watermarks = fold_later(segments, 0, true, |scan| Some(watermark_of(scan)), u64::max);
    let watermark = watermarks.first().copied().unwrap_or(0);
    let analysis = Analysis {
        last: start,
        damaged: Vec::new(),
        torn_bytes: 0,
        maybe_acknowledged: None,
        watermark,
        last_live: vec![0; segments.len()],
    };
    let mut analyzer = Analyzer { segments, limits, watermarks, analysis };
    let ended_at = (0..segments.len()).find(|at| !analyzer.segment(*at));
    if let Some(at) = ended_at.or(segments.len().checked_sub(1)) {
        analyzer.drop_from(at);
    }
    let last = analyzer.analysis.last.index;
    for (live, limit) in analyzer.analysis.last_live.iter_mut().zip(&analyzer.limits) {
        *live = (*live).min(*limit).min(last);
    }
    analyzer.analysis
}

impl Analyzer<'_> {
    /// Analyzes one segment; `false` when the log ends in it although bytes or segments follow.
    fn segment(&mut self, at: usize) -> bool {
        let scan = self.segments[at].scan;
        let limit = self.limits[at];
        let first_block = scan.blocks.first().map(|block| block.first_index);
        let base = base_of(scan).or(first_block.map(|first| first - 1));
        if base.is_none_or(|base| base > limit) {
            // No entry of the segment is live: all of them were truncated or dropped.
            return true;
        }
        match scan.header {
            Some(header) if header.base_index > self.analysis.last.index => {
                // The end of an earlier segment is missing.
                let owner = at.saturating_sub(1);
                if !self.missing(owner, usize::MAX, header.base_index) {
                    return false;
                }
                self.analysis.last = LogPosition::before_segment(&header);
            }
            Some(header) => {
                let same = header.base_index == self.analysis.last.index;
                let chain = self.analysis.last.chain;
                if same && chain.is_some_and(|chain| chain != header.base_chain) {
                    let index = header.base_index;
                    if !self.record(at, 0, 4096, (index, index), DamageCause::Chain) {
                        return false;
                    }
                }
                self.analysis.last = LogPosition::before_segment(&header);
            }
            None => {
                let first = first_block.expect("a segment without header and blocks was skipped above");
                let next = self.analysis.last.index + 1;
                let range = if first > next { (next, first - 1) } else { (first, first) };
                if !self.record(at, 0, 4096, range, DamageCause::SegmentHeader) {
                    return false;
                }
                self.analysis.last = LogPosition { index: first - 1, chain: None, ..self.analysis.last };
            }
        }
        self.analysis.last_live[at] = self.analysis.last.index;
        for block in &scan.blocks {
            if block.first_index > limit {
                break;
            }
            let next = self.analysis.last.index + 1;
            if block.first_index > next {
                if !self.missing(at, block.offset as usize, block.first_index - 1) {
                    return false;
                }
            } else if block.first_index < next
                || self.analysis.last.chain.is_some_and(|chain| chain != block.chain_before)
            {
                let (offset, bytes) = (block.offset, u64::from(block.length));
                let range = (block.first_index, block.last_index);
                if !self.record(at, offset, bytes, range, DamageCause::Chain) {
                    return false;
                }
            }
            self.analysis.last = LogPosition::after_block(block);
            self.analysis.last_live[at] = block.last_index;
        }
        if self.analysis.last.index < limit { self.tail(at) } else { true }
    }

    /// Handles broken blocks with intact headers after the last intact block.
    fn tail(&mut self, at: usize) -> bool {
        for gap in &self.segments[at].scan.gaps {
            let next = self.analysis.last.index + 1;
            let Some((first, last)) = gap.indices else { continue };
            if last < next || first > self.limits[at] {
                continue;
            }
            // Entries before this block are missing as well.
            if first > next && !self.missing(at, gap.offset, first - 1) {
                return false;
            }
            let (offset, bytes) = (gap.offset as u64, gap.bytes as u64);
            // Entries above the limit are dead.
            let last = last.min(self.limits[at]);
            if !self.record(at, offset, bytes, (next.max(first), last), gap.cause) {
                return false;
            }
            self.analysis.last = LogPosition { index: last, chain: None, ..self.analysis.last };
        }
        true
    }

    /// Records that the entries from the next one up to `last` are missing before offset `end` of segment `at`.
    fn missing(&mut self, at: usize, end: usize, last: u64) -> bool {
        let first = self.analysis.last.index + 1;
        let scan = self.segments[at].scan;
        let start = scan
            .blocks
            .iter()
            .filter(|block| block.last_index < first && (block.offset as usize) < end)
            .map(|block| block.offset as usize + block.length as usize)
            .max()
            .unwrap_or(4096);
        let in_range = |gap: &&super::scan::Gap| gap.offset >= start && gap.offset < end;
        let cause = scan
            .gaps
            .iter()
            .filter(in_range)
            .map(|gap| gap.cause)
            .find(|cause| *cause != DamageCause::Missing)
            .unwrap_or(DamageCause::Missing);
        let gap_end = scan.gaps.iter().filter(in_range).map(|gap| gap.offset + gap.bytes).max();
        let end = if end == usize::MAX { gap_end.unwrap_or(start) } else { end };
        self.record(at, start as u64, (end - start.min(end)) as u64, (first, last), cause)
    }

    /// Records an unreadable range. Returns `true` when a watermark covers it, so that it is damage. Otherwise the log
    /// ends before it.
    fn record(&mut self, at: usize, offset: u64, bytes: u64, range: (u64, u64), cause: DamageCause) -> bool {
        assert!(range.0 <= range.1, "range of indices {range:?}");
        if self.watermarks[at] < range.0 {
            return false;
        }
        let segment = self.segments[at].path.clone();
        let (first_index, last_index) = range;
        self.analysis.last_live[at] = self.analysis.last_live[at].max(last_index);
        self.analysis.damaged.push(DamagedRange { segment, offset, bytes, first_index, last_index, cause });
        true
    }

    /// Ends the log and counts what is dropped, in segment `at` and all later ones.
    fn drop_from(&mut self, at: usize) {
        let last = self.analysis.last.index;
        // Find the last entry of the latest term. Truncated entries may follow it, but they have earlier terms.
        let mut highest: Option<(u64, u64)> = None;
        let mut note = |index: u64, term: u64| {
            highest = highest.max((index > last).then_some((term, index)));
        };
        for segment in &self.segments[at..] {
            for block in &segment.scan.blocks {
                if block.last_index > last {
                    self.analysis.torn_bytes += u64::from(block.length);
                }
                note(block.last_index, block.last_term);
            }
            for gap in segment.scan.gaps.iter().filter(|gap| gap.cause == DamageCause::Checksum) {
                self.analysis.torn_bytes += gap.bytes as u64;
                gap.indices.into_iter().for_each(|(_, index)| note(index, gap.last_term));
            }
        }
        self.analysis.maybe_acknowledged = highest.map(|(term, last_index)| LostEnd {
            first_index: last + 1,
            last_index,
            last_term: Some(term),
        });
    }
}
