//! The clock. No other module asks the operating system for the time.
//!
//! *Monotonic* nanoseconds since the creation of the clock are for deadlines, timeouts and latencies. *Wall*
//! milliseconds are the engine's time. Operators may change the wall clock. In the simulator both come from a
//! [`SimulatedTime`].
//!
//! All clones of a clock show the same time. In a cluster, a wall clock that leaves the [`TrustedRange`] is replaced with
//! the time of the other brokers.

use super::Timestamp;
use super::steady::JUMP_MS_MIN;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// A clock.
#[derive(Debug, Clone)]
pub struct Clock {
    source: Source,
    trusted: Arc<SharedRange>,
    /// The offset of [`Self::steady_wall`] from the monotonic clock, ms.
    steady_offset_ms: Arc<AtomicI64>,
}

/// The plausible wall times, as offsets from the monotonic clock in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TrustedRange {
    /// The earliest one.
    pub min_ms: i64,
    /// The latest one.
    pub max_ms: i64,
    /// The offset that replaces one outside the range.
    pub substitute_ms: i64,
}

/// A [`TrustedRange`]. A reader may combine the fields of two consecutive ones, each of which is plausible.
#[derive(Debug, Default)]
struct SharedRange {
    is_set: AtomicBool,
    min_ms: AtomicI64,
    max_ms: AtomicI64,
    substitute_ms: AtomicI64,
}

#[derive(Debug, Clone)]
enum Source {
    System { born: Instant },
    Simulated(Arc<Simulated>),
}

#[derive(Debug, Default)]
struct Simulated {
    monotonic_ns: AtomicU64,
    wall_ms: AtomicI64,
}

/// Both times, read together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// Wall time.
    pub wall: Timestamp,
    /// Nanoseconds since the creation of the clock.
    pub monotonic_ns: u64,
}

impl Now {
    pub(super) fn monotonic_ms(self) -> i64 {
        (self.monotonic_ns / 1_000_000) as i64
    }

    /// The offset of the wall clock from the monotonic one, ms. Only a step of the wall clock changes it.
    pub fn offset_ms(self) -> i64 {
        self.wall.ms().saturating_sub(self.monotonic_ms())
    }
}

/// Advances a simulated clock.
#[derive(Debug, Clone)]
pub struct SimulatedTime {
    time: Arc<Simulated>,
}

impl Clock {
    /// The machine's clock.
    pub fn system() -> Self {
        Self::of(Source::System { born: Instant::now() })
    }

    fn of(source: Source) -> Self {
        Self { source, trusted: Arc::default(), steady_offset_ms: Arc::new(AtomicI64::new(i64::MAX)) }
    }

    /// A simulated clock that starts at `wall` and 0 ns.
    pub fn simulated(wall: Timestamp) -> (Self, SimulatedTime) {
        let time =
            Arc::new(Simulated { monotonic_ns: AtomicU64::new(0), wall_ms: AtomicI64::new(wall.ms()) });
        (Self::of(Source::Simulated(time.clone())), SimulatedTime { time })
    }

    /// Wall time.
    pub fn wall(&self) -> Timestamp {
        if self.trusted.is_set.load(Ordering::Acquire) { self.now().wall } else { self.machine_wall() }
    }

    /// The wall time for decisions that cannot be undone, such as deleting what has expired. It ignores a forward jump until
    /// [`Self::set_steady_wall`] has confirmed it.
    pub fn steady_wall(&self) -> Timestamp {
        let now = self.now();
        let steady_ms = now.monotonic_ms().saturating_add(self.steady_offset_ms.load(Ordering::Relaxed));
        if now.wall.ms().saturating_sub(steady_ms) > JUMP_MS_MIN { Timestamp(steady_ms) } else { now.wall }
    }

    /// Sets the time that [`Self::steady_wall`] of this clock and its clones has at `now`.
    pub fn set_steady_wall(&self, wall: Timestamp, now: Now) {
        self.steady_offset_ms.store(wall.ms().saturating_sub(now.monotonic_ms()), Ordering::Relaxed);
    }

    /// Limits the wall time of this clock and its clones. `None` trusts the machine.
    pub fn set_trusted_range(&self, range: Option<TrustedRange>) {
        if let Some(TrustedRange { min_ms, max_ms, substitute_ms }) = range {
            assert!((min_ms..=max_ms).contains(&substitute_ms), "the substitute is plausible");
            self.trusted.substitute_ms.store(substitute_ms, Ordering::Relaxed);
            self.trusted.min_ms.store(min_ms, Ordering::Relaxed);
            self.trusted.max_ms.store(max_ms, Ordering::Relaxed);
        }
        self.trusted.is_set.store(range.is_some(), Ordering::Release);
    }

    /// The machine's wall time, even if it is outside the trusted range.
    pub fn machine_wall(&self) -> Timestamp {
        match &self.source {
            Source::System { .. } => Timestamp(epoch_ms(SystemTime::now())),
            Source::Simulated(time) => Timestamp(time.wall_ms.load(Ordering::Acquire)),
        }
    }

    /// Nanoseconds since the creation of the clock. Never goes back.
    #[inline]
    pub fn monotonic_ns(&self) -> u64 {
        match &self.source {
            // 584 years fit in 64 bits.
            Source::System { born } => born.elapsed().as_nanos() as u64,
            Source::Simulated(time) => time.monotonic_ns.load(Ordering::Acquire),
        }
    }

    /// Both times.
    pub fn now(&self) -> Now {
        let (mut wall, monotonic_ns, trusted) = (self.machine_wall(), self.monotonic_ns(), &*self.trusted);
        if trusted.is_set.load(Ordering::Acquire) {
            let monotonic_ms = (monotonic_ns / 1_000_000) as i64;
            let range = trusted.min_ms.load(Ordering::Relaxed)..=trusted.max_ms.load(Ordering::Relaxed);
            if !range.contains(&wall.ms().saturating_sub(monotonic_ms)) {
                wall = Timestamp(monotonic_ms.saturating_add(trusted.substitute_ms.load(Ordering::Relaxed)));
            }
        }
        Now { wall, monotonic_ns }
    }

    /// The monotonic time at which the wall clock will show `due`, if the wall clock is not set meanwhile.
    pub fn monotonic_ns_at(&self, due: Timestamp) -> u64 {
        let now = self.now();
        if due <= now.wall {
            return now.monotonic_ns;
        }
        let wait_ms = due.ms_since(now.wall) as u64;
        now.monotonic_ns.saturating_add(wait_ms.saturating_mul(1_000_000))
    }
}

/// Milliseconds since 1970; negative for a clock that is set to an earlier date.
fn epoch_ms(time: SystemTime) -> i64 {
    let saturate = |ms: u128| i64::try_from(ms).unwrap_or(i64::MAX);
    match time.duration_since(UNIX_EPOCH) {
        Ok(since) => saturate(since.as_millis()),
        Err(before) => -saturate(before.duration().as_millis()),
    }
}

impl SimulatedTime {
    /// Advances both clocks. The wall clock moves in whole milliseconds.
    pub fn advance_ns(&self, ns: u64) {
        let before = self.time.monotonic_ns.fetch_add(ns, Ordering::AcqRel);
        let passed_ms = (before + ns) / 1_000_000 - before / 1_000_000;
        self.time.wall_ms.fetch_add(passed_ms as i64, Ordering::AcqRel);
    }

    /// Shifts the wall clock forward or backward. The monotonic clock stays unchanged.
    pub fn jump_wall_ms(&self, ms: i64) {
        self.time.wall_ms.fetch_add(ms, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_system_clock_runs() {
        let clock = Clock::system();
        let first = clock.now();
        let second = clock.now();
        assert!(second.monotonic_ns >= first.monotonic_ns);
        assert!(first.wall > Timestamp(1_600_000_000_000), "{}", first.wall);
    }

    #[test]
    fn simulated_time_moves_both_clocks() {
        let (clock, time) = Clock::simulated(Timestamp(1000));
        time.advance_ns(1_500_000);
        assert_eq!(clock.now(), Now { wall: Timestamp(1001), monotonic_ns: 1_500_000 });
        time.advance_ns(500_000);
        assert_eq!(clock.now(), Now { wall: Timestamp(1002), monotonic_ns: 2_000_000 });
        time.jump_wall_ms(-5000);
        assert_eq!(clock.now(), Now { wall: Timestamp(-3998), monotonic_ns: 2_000_000 });
    }

    #[test]
    fn wall_deadlines_become_monotonic_ones() {
        let (clock, time) = Clock::simulated(Timestamp(1000));
        time.advance_ns(7_000_000);
        let check = |due: i64, expected: u64| assert_eq!(clock.monotonic_ns_at(Timestamp(due)), expected);
        check(900, 7_000_000);
        check(1010, 10_000_000);
        check(i64::MAX, u64::MAX);
        check(1007, 7_000_000);
    }
}
