//! Positions and gaps in the log of a partition.

use serde::{Deserialize, Serialize};
use tidemill_core::limits::POSITION_JUMP_UNIT;

/// A sink's position in the log, identified by the last entry that it has consumed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkPosition {
    /// The entry's index; 0 before the first one.
    pub index: u64,
    /// Position of the next record.
    pub next_position: i64,
    /// The entry's chain value, which is used to detect a diverged log; `None` after a gap.
    pub chain: Option<u64>,
}

impl SinkPosition {
    /// The position before the first entry.
    pub const START: Self = Self { index: 0, next_position: 1, chain: None };
}

/// A range of records that a sink has missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// Position of the first missed record.
    pub first_position: i64,
    /// Position of the last missed record.
    pub last_position: i64,
}

impl Gap {
    /// The number of positions in the gap.
    pub fn record_count(&self) -> u64 {
        u64::try_from(self.last_position - self.first_position + 1).unwrap_or(0)
    }
}

/// The number of records in `entry_count` entries that span `position_count` positions. If a recovery has skipped most
/// of these positions, it is only a lower bound.
pub(crate) fn records_in(position_count: u64, entry_count: u64) -> u64 {
    let unit = POSITION_JUMP_UNIT.unsigned_abs();
    // No entry has room for this many records.
    let has_jump = position_count >= unit && position_count / entry_count.max(1) > unit / 8;
    if has_jump { position_count % unit } else { position_count }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jump_is_not_counted_as_records() {
        assert_eq!(records_in(50_000_000, 1_000_000), 50_000_000);
        assert_eq!(records_in(30_000_000 * POSITION_JUMP_UNIT as u64 + 700, 100), 700);
        assert_eq!(records_in(5, 0), 5);
    }
}
