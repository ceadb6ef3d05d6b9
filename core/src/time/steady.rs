//! Decides when a wall clock that has jumped ahead can be trusted again.

use super::Now;

/// A larger change of the wall clock against the monotonic one is a jump, ms.
pub(super) const JUMP_MS_MIN: i64 = 5_000;
/// A clock that has not jumped for this long is trusted, ms.
const STEADY_MS_MAX: i64 = 900_000;

/// Follows a forward jump of the wall clock only when the new time has lasted. All offsets are from the monotonic clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct SteadyClock {
    trusted_offset_ms: Option<i64>,
    /// The offset at the last reading, and the monotonic time since which it has not jumped.
    last: Option<(i64, i64)>,
}

impl SteadyClock {
    /// A clock that trusts `wall_ms` as the present time. The default one trusts nothing at first.
    pub fn trusting(wall_ms: i64, now: Now) -> Self {
        Self { trusted_offset_ms: Some(wall_ms - now.monotonic_ms()), last: None }
    }

    /// The latest time that has certainly passed, epoch ms. A new offset is trusted after `period_ms`, at most 15 minutes.
    pub fn read(&mut self, now: Now, period_ms: i64) -> Option<i64> {
        let (monotonic_ms, is_near) =
            (now.monotonic_ms(), |one: i64, other: i64| (one - other).abs() <= JUMP_MS_MIN);
        let offset_ms = now.offset_ms();
        let since_ms =
            self.last.filter(|(before_ms, _)| is_near(offset_ms, *before_ms)).map_or(monotonic_ms, |it| it.1);
        self.last = Some((offset_ms, since_ms));
        if monotonic_ms - since_ms >= period_ms.min(STEADY_MS_MAX)
            || self.trusted_offset_ms.is_some_and(|it| is_near(offset_ms, it))
        {
            self.trusted_offset_ms = Some(offset_ms);
        }
        self.trusted_offset_ms.map(|trusted_ms| monotonic_ms + trusted_ms.min(offset_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::{Clock, Timestamp};

    #[test]
    fn a_start_or_a_forward_jump_is_trusted_only_when_it_has_lasted() {
        let ((clock, time), mut steady) = (Clock::simulated(Timestamp(0)), SteadyClock::default());
        let mut after = |seconds: u64, jump_seconds: i64, period_ms| {
            time.advance_ns(seconds * 1_000_000_000);
            time.jump_wall_ms(jump_seconds * 1_000);
            steady.read(clock.now(), period_ms).map(|ms| ms / 1_000)
        };
        assert_eq!([after(0, 0, 60_000), after(59, 0, 60_000), after(1, 1, 60_000)], [None, None, Some(61)]);
        assert_eq!(
            [after(1, 7_200, 60_000), after(10, 0, 60_000), after(1, -7_200, 60_000)],
            [62, 72, 73].map(Some)
        );
        assert_eq!([after(0, -50, 60_000), after(0, 50, 60_000)], [23, 73].map(Some));
        assert_eq!(
            [after(0, 7_200, i64::MAX), after(899, 0, i64::MAX), after(1, 0, i64::MAX)],
            [73, 972, 8_173].map(Some)
        );
    }
}
