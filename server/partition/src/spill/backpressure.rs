//! Backpressure on large reads, for work that loads rows faster than they are evicted.
//!
//! Eviction stops while some work has repeatedly missed rows, so that this work can finish. Several such commands would
//! together load any amount. Above a limit they therefore finish one at a time, and eviction catches up in between.

use super::waiting::{WaiterId, WaitingWork};

/// Which large reads may start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Backpressure {
    /// All of them.
    #[default]
    Off,
    /// Only this waiter's reads may start. Eviction is suspended.
    Finishing(WaiterId),
    /// None. Rows are evicted even if waiting work needs them.
    Evicting,
}

impl Backpressure {
    /// The next state. `can_evict` is false while eviction fails or finds no rows.
    pub(super) fn next(self, is_over_limit: bool, can_evict: bool, waiting: &WaitingWork) -> Self {
        match self {
            _ if !is_over_limit => Self::Off,
            Self::Finishing(id) if waiting.is_unfinished(id) => self,
            Self::Finishing(_) | Self::Evicting if can_evict => Self::Evicting,
            _ => waiting.oldest().map_or(Self::Off, Self::Finishing),
        }
    }

    /// Whether a large read for the work with this number may start.
    pub(super) fn admits(self, number: u64, waiting: &WaitingWork) -> bool {
        match self {
            Self::Off => true,
            Self::Finishing(id) => waiting.id_of(number) == Some(id),
            Self::Evicting => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Work;
    use super::*;

    #[test]
    fn over_the_limit_work_finishes_one_at_a_time_with_eviction_in_between() {
        let mut waiting = WaitingWork::default();
        let (first, own) = (waiting.add(Work::Prefetch), waiting.add(Work::Own));
        waiting.expect_reads(own, 1);
        let mut state = Backpressure::Off;
        let mut admitted = |is_over_limit, can_evict, waiting: &WaitingWork, numbers: [u64; 2]| {
            state = state.next(is_over_limit, can_evict, waiting);
            numbers.map(|number| state.admits(number, waiting))
        };
        assert_eq!(admitted(false, true, &waiting, [first, own]), [true, true]);
        assert_eq!(admitted(true, true, &waiting, [first, own]), [true, false]);
        assert_eq!(admitted(true, true, &waiting, [first, own]), [true, false]);
        waiting.done(first);
        let second = waiting.add(Work::Prefetch);
        assert_eq!(admitted(true, true, &waiting, [own, second]), [false, false]);
        assert_eq!(admitted(true, false, &waiting, [own, second]), [true, false], "eviction has stalled");
        waiting.on_read(own);
        let own = waiting.add(Work::Own);
        assert_eq!(admitted(true, true, &waiting, [own, second]), [true, false], "it misses more rows");
        waiting.note_own_progress();
        assert_eq!(admitted(true, true, &waiting, [own, second]), [false, false]);
    }
}
