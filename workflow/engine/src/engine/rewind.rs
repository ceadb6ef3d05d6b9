//! The time of a partition never goes back by itself, so it stands still after a leader's clock was ahead. CLOCK RESET sets
//! it back to the machine's time.

use tidemill_base::level::Level;
use tidemill_record::{ClockIntent, Intent, ValueType};

use super::Engine;
use super::transit::Transit;
use crate::log::Log;
use crate::state::{Counter, ShownTime};

/// A smaller lead is the normal difference between two clocks, ms.
const LEAD_MS_MIN: i64 = 1_000;

/// Whether this is the command whose timestamp may be earlier than that of the previous entry.
pub(super) fn is_reset(value_type: ValueType, intent: Intent) -> bool {
    value_type == ValueType::Clock && intent == ClockIntent::Reset.into()
}

impl Engine {
    /// The latest time in the log, epoch ms; `None` while a test controls the clock.
    pub fn log_time_ms(&self) -> Option<i64> {
        (self.state.shown_time() == ShownTime::Machine).then(|| self.state.counter(Counter::Timestamp))
    }

    /// Gives the current entry the machine's time, if the log is ahead of it.
    #[cold]
    pub(super) fn rewind(&mut self, now_ms: i64, log: &mut Log<'_, '_>) {
        let is_ahead = now_ms > 0 && log.timestamp.saturating_sub(now_ms) >= LEAD_MS_MIN;
        if self.level < Level::RELEASE_0_5 || self.was_changed || !is_ahead {
            return;
        }
        (log.timestamp, self.wall_clock_ms) = (now_ms, now_ms);
        (self.growth_at_ms, self.upkeep_at_ms, self.permits_resent_ms) = (0, 0, 0);
        self.transit.checked_until_ms = Transit::UNKNOWN.checked_until_ms;
    }
}
