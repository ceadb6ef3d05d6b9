//! Recovery at the start: scans the segments, distinguishes a torn tail from damage, and reports both.

mod analyze;
mod covered;
mod pieces;
mod rebuild;
mod repairable;
mod report;
mod run;
mod scan;

pub use analyze::LogPosition;
pub use rebuild::{Rebuild, Rebuilt};
pub use report::{DamageCause, DamagedRange, LostEnd, RecoveryReport, SegmentMark};
pub use run::{Recovered, RecoveredSegment, Spare};
pub(crate) use run::{clean_up, recover};
pub(crate) use scan::{block_header_at, scan_segment};

/// Scans arbitrary bytes as a segment, for the fuzzer. Returns the number of intact blocks.
pub fn scan_for_fuzzing(bytes: &[u8], generation: u64, identity: crate::layout::Identity) -> usize {
    scan_segment(bytes, generation, identity).blocks.len()
}

/// The file name of a segment.
pub(crate) fn segment_name(generation: u64) -> String {
    format!("{generation:016x}.segment")
}

/// The file name of a segment in preparation.
pub(crate) fn preparing_name(generation: u64) -> String {
    format!("preparing-{generation:016x}.tmp")
}

/// The file name of an old segment that waits to be recycled.
pub(crate) fn recycled_name(generation: u64) -> String {
    format!("recycled-{generation:016x}.tmp")
}

/// The generation in the name of a segment; `None` for other files.
pub(crate) fn generation_of(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".segment")?;
    (digits.len() == 16).then(|| u64::from_str_radix(digits, 16).ok()).flatten()
}
