//! The extent of a replica's history. It decides whether one history may replace another.

use serde::{Deserialize, Serialize};
use tidemill_sinks::SinkPosition;

use crate::holes::Holes;
use crate::store::marks::Marks;

/// The extent of a replica's history. It is sent between brokers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The history has the log up to here.
    pub place: SinkPosition,
    /// The last position that it may have missed; 0 for none.
    pub gap_end: i64,
    /// Instances that started at this time or later are complete.
    pub complete_since_ms: i64,
    /// A gap may have removed the instances that ended before this time; 0 if only retention has.
    pub starts_ms: i64,
    /// The missing position ranges up to `gap_end`; empty if they are unknown. Release 0.4 omits this field.
    #[serde(default)]
    holes: Holes,
    /// Retention has removed the instances that ended before this position. Release 0.4 omits it.
    #[serde(default)]
    expired_position: i64,
    /// Whether its segments have none of the rows that the log has deleted up to `place`. Release 0.4 omits it.
    #[serde(default)]
    pub(crate) is_erased: bool,
}

impl Status {
    /// `first_ms` is when the oldest archived instance finished.
    pub(crate) fn of(marks: &Marks, first_ms: Option<i64>) -> Self {
        let complete_since_ms =
            if marks.known_since == Some(0) { i64::MAX } else { marks.complete_since_ms() };
        let starts_ms =
            if marks.gap_end == 0 || marks.expired_until > 0 { 0 } else { first_ms.unwrap_or(i64::MAX) };
        let Marks { gap_end, expired_position, .. } = *marks;
        Self {
            place: marks.place(),
            gap_end,
            complete_since_ms,
            starts_ms,
            holes: marks.holes.clone(),
            expired_position,
            is_erased: false,
        }
    }

    /// Notes whether segments still wait for an erasure. A history with a gap in the log may have missed one.
    pub(crate) fn with_erasures(self, marks: &Marks, are_pending: bool) -> Self {
        Self { is_erased: !are_pending && marks.known_since.is_none(), ..self }
    }

    /// Whether it has all instances that ended in a range of positions.
    pub(crate) fn has_range(&self, (first, last): (i64, i64)) -> bool {
        self.expired_position <= first
            && self.possible_holes().ranges().iter().all(|(from, to)| *to < first || last < *from)
    }

    fn has_unknown_holes(&self) -> bool {
        self.gap_end > 0 && self.holes.ranges().is_empty()
    }

    /// The positions that it may have lost.
    fn possible_holes(&self) -> Holes {
        if self.has_unknown_holes() { Holes::up_to(self.gap_end) } else { self.holes.clone() }
    }

    /// Whether it has lost nothing that the other one has.
    pub(crate) fn preserves(&self, other: &Self) -> bool {
        // Release 0.4 has only these bounds.
        if self.has_unknown_holes() && other.has_unknown_holes() {
            return self.gap_end <= other.gap_end && self.starts_ms <= other.starts_ms;
        }
        other.holes.clone().with(1, other.expired_position - 1).include(&self.possible_holes())
    }

    /// Whether it has something that the other one may have lost.
    pub(crate) fn adds_to(&self, other: &Self) -> bool {
        !self.possible_holes().include(&other.possible_holes())
            || self.has_unknown_holes() && self.starts_ms < other.starts_ms
    }

    /// Whether it has read as far as the other one, and has lost nothing that the other one has.
    pub fn covers(&self, other: &Self) -> bool {
        self.place.index >= other.place.index && self.preserves(other)
    }
}
