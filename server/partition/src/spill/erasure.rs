//! Rewrites all spill files after a deletion of history, because their obsolete rows may have the deleted values.

use tidemill_engine::Spilling;

use super::SpillFiles;

/// The pause after a pass is this many times its duration, so that frequent deletions share their rewrites.
const PAUSE_FACTOR: u64 = 100;
const PAUSE_NS_MIN: u64 = 10_000_000_000;

/// The schedule of the passes.
#[derive(Debug, Default)]
pub(super) struct Erasure {
    /// The last file of the current pass, and the time of its start.
    pass: Option<(u32, u64)>,
    not_before_ns: u64,
}

impl Erasure {
    /// The next file to compact. No write may be in progress.
    pub(super) fn next_file(
        &mut self,
        files: &mut SpillFiles,
        spilling: &mut Spilling<'_>,
        now_ns: u64,
    ) -> Option<u32> {
        if self.pass.is_none() && now_ns >= self.not_before_ns && spilling.take_erasure() {
            self.pass = files.by_number.last_key_value().map(|(number, _)| (*number, now_ns));
            files.tail = None;
        }
        let (last, began_ns) = self.pass?;
        let next = spilling.used_files().range(..=last).next().map(|(number, _)| *number);
        if next.is_none() {
            let pause_ns = (now_ns - began_ns).saturating_mul(PAUSE_FACTOR).max(PAUSE_NS_MIN);
            (self.pass, self.not_before_ns) = (None, now_ns.saturating_add(pause_ns));
        }
        next
    }
}
