//! Record positions after a restore or a forced recovery. Sinks may have exported positions that the log no longer has, so
//! they jump to a value that follows from the wall clock, as keys do.

use tidemill_core::limits::{POSITION_JUMP_UNIT, POSITION_JUMP_UNITS_MAX};
use tidemill_record::{ClusterIntent, Intent, ValueType};

/// The time at which the clock-based position is 0: 2026-01-01T00:00:00Z, epoch ms. It grows by one unit per second, and
/// exceeds the largest jump in 2043.
const CLOCK_EPOCH_MS: i64 = 1_767_225_600_000;
/// The units that are skipped when the clock is unusable: more than a partition uses in an hour.
const FALLBACK_UNITS: i64 = 3600;

/// Whether positions may be skipped before a record of this kind.
#[inline]
pub fn is_recovery(value_type: ValueType, intent: Intent) -> bool {
    value_type == ValueType::Cluster && intent == ClusterIntent::Recover.into()
}

/// The number of positions to skip, which is more than lost entries may have used.
#[cold]
pub(crate) fn lost_positions(next_position: i64, now_ms: i64) -> i64 {
    let units = now_ms.saturating_sub(CLOCK_EPOCH_MS) / 1000 - next_position / POSITION_JUMP_UNIT;
    // An earlier jump has put the position up to two units ahead of the clock.
    let is_usable = (-2..POSITION_JUMP_UNITS_MAX).contains(&units);
    (if is_usable { units.max(0) + 1 } else { FALLBACK_UNITS }) * POSITION_JUMP_UNIT
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = 1_800_000_000_000;

    #[test]
    fn a_later_recovery_passes_an_earlier_one_from_any_state() {
        let after = |position: i64, now_ms: i64| position + lost_positions(position, now_ms);
        let first = after(500, NOW_MS);
        let one_minute_later = first + 60 * 3_000_000;
        for position in [1, 500, 9_000_000_000, first + 500] {
            assert!(after(position, NOW_MS + 60_000) > one_minute_later, "from {position}");
        }
    }

    #[test]
    fn an_unusable_clock_leaves_a_fixed_gap() {
        let units = |now_ms: i64| lost_positions(500, now_ms) / POSITION_JUMP_UNIT;
        assert_eq!([i64::MIN, 0, i64::MAX].map(units), [FALLBACK_UNITS; 3]);
    }
}
