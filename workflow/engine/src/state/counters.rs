//! Counters of keys, positions and time. A replay of the log restores them.

use super::{NumberRow, State};

/// The number of a counter in its table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Counter {
    /// The last generated key, without the partition id.
    Key = 1,
    /// The position of the last record.
    Position = 2,
    /// The timestamp of the last entry.
    Timestamp = 3,
    /// The number of changes of the cluster, on partition 1.
    Cluster = 4,
    /// The key of the last change of the clock.
    Clock = 5,
    /// The key of the last purge.
    Purge = 8,
    /// The number of changes to the stages of topics, on partition 1.
    TopicStages = 12,
    /// The revision of the metadata store, on partition 1.
    Metadata = 20,
    /// 1 once a scan for dead ends that earlier releases have left is recorded as complete.
    DeadEndScan = 21,
    /// The key of the last change of the job policies.
    JobPolicies = 22,
    /// The position of the last event that has set the time back.
    Rewind = 23,
    /// The position at which the last repair after such an event has ended.
    RewindRepair = 24,
}

/// The row of the time at which the clock is pinned. It is missing while the clock runs.
const PINNED_TIME: u8 = 6;
/// The row of the time by which the clock is ahead. It is missing while the clock is pinned or shows the machine's time.
const CLOCK_OFFSET: u8 = 7;

/// What the clock of the engine shows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ShownTime {
    /// The machine's time.
    Machine,
    /// The machine's time and so many ms more.
    Ahead(i64),
    /// Always this time, epoch ms.
    Pinned(i64),
}

impl ShownTime {
    /// The time that the clock shows while the machine's is `machine_ms`.
    pub fn at(self, machine_ms: i64) -> i64 {
        match self {
            Self::Machine => machine_ms,
            Self::Ahead(offset_ms) => machine_ms.saturating_add(offset_ms),
            Self::Pinned(time_ms) => time_ms,
        }
    }

    /// The machine's time at which a running clock shows `shown_ms`.
    pub fn reached_at(self, shown_ms: i64) -> i64 {
        if let Self::Ahead(offset_ms) = self { shown_ms.saturating_sub(offset_ms) } else { shown_ms }
    }
}

/// Whether a period with this end and length starts in the future, because the time was set back. A length of 0 is unknown.
pub fn starts_later(end_ms: i64, length_ms: i64, now_ms: i64) -> bool {
    length_ms > 0 && end_ms.saturating_sub(length_ms) > now_ms
}

impl State {
    /// What the clock shows.
    pub fn shown_time(&self) -> ShownTime {
        let number = |row: u8| self.counters.row::<NumberRow>(&row).map(|row| row.number);
        let pinned = number(PINNED_TIME).map(ShownTime::Pinned);
        pinned.or_else(|| number(CLOCK_OFFSET).map(ShownTime::Ahead)).unwrap_or(ShownTime::Machine)
    }

    /// The time at which the clock is pinned, epoch ms. `None` while it runs.
    pub fn pinned_time_ms(&self) -> Option<i64> {
        if let ShownTime::Pinned(time_ms) = self.shown_time() { Some(time_ms) } else { None }
    }

    /// Changes what the clock shows.
    pub fn show_time(&mut self, shown: ShownTime) {
        self.counters.remove(&mut self.undo, &PINNED_TIME);
        self.counters.remove(&mut self.undo, &CLOCK_OFFSET);
        let (row, number) = match shown {
            ShownTime::Machine => return,
            ShownTime::Ahead(offset_ms) => (CLOCK_OFFSET, offset_ms),
            ShownTime::Pinned(time_ms) => (PINNED_TIME, time_ms),
        };
        self.counters.put(&mut self.undo, row, &NumberRow { number });
    }

    /// The value of a counter. It starts at 0.
    pub fn counter(&self, counter: Counter) -> i64 {
        self.counters.row::<NumberRow>(&(counter as u8)).map_or(0, |row| row.number)
    }

    /// Sets a counter. Only undo can decrease it.
    pub fn set_counter(&mut self, counter: Counter, number: i64) {
        self.advance_counter(counter, self.counter(counter), number);
    }

    /// Sets a counter whose value `before` is known.
    pub fn advance_counter(&mut self, counter: Counter, before: i64, number: i64) {
        assert!(number >= before, "counter {counter:?} falls from {before} to {number}");
        // A counter of 0 has no row, so that equal states have equal digests.
        if number > before {
            self.counters.put(&mut self.undo, counter as u8, &NumberRow { number });
        }
    }
}
