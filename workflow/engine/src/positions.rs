//! Record positions after a restore or a forced recovery. Sinks may have exported positions that the log no longer has, so
//! they jump to a value that follows from the wall clock, as keys do.
//!
//! Invariant: no position is ahead of the clock-based one. A jump consists of whole units, so it ends up to one unit below
//! that position. A recovery therefore waits for [`RECOVERY_DELAY_NS`], in which the clock advances by one unit.

use tidemill_base::limits::{POSITION_JUMP_UNIT, POSITION_JUMP_UNITS_MAX};
pub use tidemill_record::value::is_recovery;

/// How long a replica waits before it recovers a partition: one second, and a margin for the resolution of the clock.
pub const RECOVERY_DELAY_NS: u64 = 1_010_000_000;
/// The time at which the clock-based position is 0: 2026-01-01T00:00:00Z, epoch ms. It grows by one unit per second, and
/// exceeds the largest jump in 2043.
const CLOCK_EPOCH_MS: i64 = 1_767_225_600_000;
/// The units that are skipped when the clock is unusable: more than a partition uses in an hour.
const FALLBACK_UNITS: i64 = 3600;

/// The number of positions to skip in order to pass all that were used until one second ago.
#[cold]
pub(crate) fn lost_positions(next_position: i64, now_ms: i64) -> i64 {
    let elapsed_ms = i128::from(now_ms) - i128::from(CLOCK_EPOCH_MS);
    let unit = i128::from(POSITION_JUMP_UNIT);
    let units = i64::try_from((elapsed_ms * unit / 1000 - i128::from(next_position)).div_euclid(unit)).ok();
    units.filter(|units| (0..=POSITION_JUMP_UNITS_MAX).contains(units)).unwrap_or(FALLBACK_UNITS)
        * POSITION_JUMP_UNIT
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = 1_800_000_000_000;
    const DELAY_MS: i64 = (RECOVERY_DELAY_NS / 1_000_000) as i64;

    /// The first position of a recovery that starts at `start_ms`.
    fn recovered(position: i64, start_ms: i64) -> i64 {
        position + lost_positions(position, start_ms + DELAY_MS)
    }

    #[test]
    fn a_later_recovery_passes_an_earlier_one_from_any_state() {
        let states = [1, 500, POSITION_JUMP_UNIT / 2, POSITION_JUMP_UNIT - 1, 9_000_000_000];
        for (start_ms, state) in (NOW_MS..NOW_MS + 1000).step_by(37).flat_map(|ms| states.map(|it| (ms, it)))
        {
            let first = recovered(state, start_ms);
            // The first one serves for this long, with 4,000 records per millisecond.
            for served_ms in [0, 1, 300, 999, 60_000] {
                let last = first + served_ms * 4_000;
                for other in states.into_iter().chain([first, last]) {
                    let second = recovered(other, start_ms + DELAY_MS + served_ms);
                    assert!(
                        second > last,
                        "from {state} at {start_ms}, and from {other} {served_ms} ms later"
                    );
                }
            }
        }
    }

    #[test]
    fn an_unusable_clock_leaves_a_fixed_gap() {
        let units = |now_ms: i64| lost_positions(500, now_ms) / POSITION_JUMP_UNIT;
        assert_eq!([i64::MIN, 0, i64::MAX].map(units), [FALLBACK_UNITS; 3]);
    }
}
