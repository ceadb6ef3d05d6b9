//! Decides whether other replicas can repair the damage. An intact entry must follow each damaged range, because it
//! contains the chain value of the last missing entry. Damage at the end of the log is truncated, and the entries may
//! have been acknowledged. This module does no I/O.

use super::analyze::{Analysis, LogPosition, ScannedSegment};
use super::report::{DamagedRange, LostEnd};
use crate::options::Options;

/// Maximum number of damaged ranges in a log that can be repaired.
const RANGE_COUNT_MAX: usize = 64;
/// Maximum number of entries in these ranges. They stay in memory until their segments are rebuilt.
const ENTRY_COUNT_MAX: u64 = 65_536;

/// Returns the analysis after adjusting it for a repair, or the damage when it cannot be repaired.
pub(super) fn repairable(
    mut analysis: Analysis,
    segments: &[ScannedSegment<'_>],
    start: LogPosition,
    options: &Options,
) -> Result<Analysis, Vec<DamagedRange>> {
    if !options.repairable {
        return Err(analysis.damaged);
    }
    let found = analysis.damaged.clone();
    cut_end(&mut analysis, segments, start);
    join(&mut analysis.damaged);
    let ranges = &analysis.damaged;
    let ascending = ranges.windows(2).all(|pair| pair[0].last_index < pair[1].first_index);
    let before_end = ranges.last().is_none_or(|range| range.last_index < analysis.last.index);
    let entry_count: u64 = ranges.iter().map(|range| range.last_index - range.first_index + 1).sum();
    let sound = ascending
        && before_end
        && analysis.last.chain.is_some()
        && ranges.len() <= RANGE_COUNT_MAX
        && entry_count <= ENTRY_COUNT_MAX;
    if sound { Ok(analysis) } else { Err(found) }
}

/// Truncates the log to the last entry without damage directly after it.
fn cut_end(analysis: &mut Analysis, segments: &[ScannedSegment<'_>], start: LogPosition) {
    let ends_damaged = |analysis: &Analysis| {
        analysis.damaged.last().is_some_and(|range| range.last_index == analysis.last.index)
    };
    while analysis.last.chain.is_none() || ends_damaged(analysis) {
        let Some(range) = analysis.damaged.pop_if(|range| range.last_index == analysis.last.index) else {
            return;
        };
        let end = range.first_index - 1;
        let behind = analysis.maybe_acknowledged.filter(|lost| lost.last_index > range.last_index);
        let (last_index, last_term) =
            behind.map_or((range.last_index, None), |lost| (lost.last_index, lost.last_term));
        analysis.maybe_acknowledged = Some(LostEnd { first_index: end + 1, last_index, last_term });
        let hidden = LogPosition { index: end, chain: None, ..analysis.last };
        analysis.last = position_at(end, segments, start).unwrap_or(hidden);
        if analysis.last.chain.is_none()
            && analysis.damaged.last().is_none_or(|range| range.last_index != end)
        {
            return;
        }
    }
    let last = analysis.last.index;
    for live in &mut analysis.last_live {
        *live = (*live).min(last);
    }
}

/// The position after an intact block that ends at `index`, or the base of a segment or of the log.
fn position_at(index: u64, segments: &[ScannedSegment<'_>], start: LogPosition) -> Option<LogPosition> {
    let of_block = segments
        .iter()
        .rev()
        .flat_map(|segment| &segment.scan.blocks)
        .find(|block| block.last_index == index);
    let of_segment = || {
        segments
            .iter()
            .rev()
            .filter_map(|segment| segment.scan.header)
            .find(|header| header.base_index == index)
    };
    of_block
        .map(LogPosition::after_block)
        .or_else(|| of_segment().as_ref().map(LogPosition::before_segment))
        .or((index == start.index).then_some(start))
}

/// Joins ranges without an intact entry between them.
fn join(ranges: &mut Vec<DamagedRange>) {
    let mut joined: Vec<DamagedRange> = Vec::with_capacity(ranges.len());
    for range in ranges.drain(..) {
        match joined.last_mut().filter(|before| before.last_index + 1 == range.first_index) {
            Some(before) => before.last_index = range.last_index,
            None => joined.push(range),
        }
    }
    *ranges = joined;
}
