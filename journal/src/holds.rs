//! Retention for consumers of the log, such as sinks: a hold protects segments from compaction.
//!
//! Each hold has the next index that its consumer needs, and a maximum length of retained log. Beyond this length the
//! journal deletes segments even if the consumer needs them. A strict hold always keeps them. Beyond its length the
//! partition refuses new work instead. Its consumer can also set a position in the log beyond which that happens.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};

use tidemill_core::background::locked;

use crate::shared::JournalHandle;

#[derive(Debug)]
struct Hold {
    next_index: AtomicU64,
    /// The next entry that the consumer will read; 0 unless it follows the end of the log.
    unread: AtomicU64,
    bytes_max: u64,
    is_strict: AtomicBool,
    /// New work is refused while the log is written beyond this position.
    admitted: AtomicI64,
    /// The number of records by which the consumer may lag. See [`LogHold::limit_lag`].
    lag_max: AtomicI64,
    is_recovering: AtomicBool,
}

/// Keeps segments for one consumer until it is dropped.
#[derive(Debug)]
pub struct LogHold {
    journal: JournalHandle,
    hold: Arc<Hold>,
    is_exceeded: AtomicBool,
}

impl LogHold {
    pub(crate) fn new(journal: JournalHandle, next_index: u64, bytes_max: u64, is_strict: bool) -> Self {
        let hold = Arc::new(Hold {
            next_index: next_index.into(),
            unread: 0.into(),
            bytes_max,
            is_strict: is_strict.into(),
            admitted: i64::MAX.into(),
            lag_max: 1.into(),
            is_recovering: false.into(),
        });
        let mut holds = journal.shared.holds.lock();
        holds.retain(|other| other.strong_count() > 0);
        holds.push(Arc::downgrade(&hold));
        drop(holds);
        journal.shared.holds.change(|_| hold.is_recovering.store(is_strict, Ordering::Relaxed));
        Self { journal, hold, is_exceeded: false.into() }
    }

    /// Releases the entries before `next_index`.
    pub fn move_to(&self, next_index: u64) {
        self.hold.next_index.store(next_index, Ordering::Release);
    }

    /// The consumer will soon read on from this entry. While that is near the end of the log, new entries stay in memory for it.
    pub fn read_on_from(&self, index: u64) {
        assert!(index >= 1, "indices count from 1");
        self.hold.unread.store(index, Ordering::Relaxed);
    }

    /// The consumer does not read the log for now, so new entries need not stay in memory for it.
    pub fn stop_reading(&self) {
        self.hold.unread.store(0, Ordering::Relaxed);
    }

    /// Returns the length of the log that the consumer has not read yet. Call this regularly: it also checks the limit
    /// of a strict hold.
    pub fn check(&self) -> u64 {
        let next_index = self.hold.next_index.load(Ordering::Acquire);
        let is_behind = next_index <= self.journal.readable_index();
        let bytes = if is_behind { self.journal.bytes_from(next_index) } else { 0 };
        // A consumer can hold log that it has read already.
        let unread = self.hold.unread.load(Ordering::Relaxed).max(next_index);
        let is_long = bytes > self.hold.bytes_max && self.journal.bytes_from(unread) > self.hold.bytes_max;
        self.set_exceeded(self.hold.is_strict.load(Ordering::Relaxed) && is_long);
        bytes
    }

    /// Makes the hold strict or not.
    pub fn set_strict(&self, is_strict: bool) {
        self.hold.is_strict.store(is_strict, Ordering::Relaxed);
        if !is_strict {
            self.admit_up_to(i64::MAX);
        }
        self.check();
    }

    /// Makes the partition refuse new work while its log is written beyond this position.
    pub fn admit_up_to(&self, position: i64) {
        if self.hold.admitted.load(Ordering::Relaxed) != position {
            self.journal.shared.holds.change(|_| self.hold.admitted.store(position, Ordering::Relaxed));
        }
    }

    /// Sets the distance before the admitted position at which the consumer has no lag.
    pub fn limit_lag(&self, record_count: i64) {
        assert!(record_count > 0, "a consumer may lag");
        self.hold.lag_max.store(record_count, Ordering::Relaxed);
    }

    /// Sets whether the consumer is restoring entries that it has missed. A strict one counts as doing so until the first
    /// call, and while it needs entries before the start of the log.
    pub fn set_recovering(&self, is_recovering: bool) {
        let lacks_entries = || self.hold.next_index.load(Ordering::Acquire) < self.journal.first_index();
        let is_recovering = is_recovering || (self.hold.is_strict.load(Ordering::Relaxed) && lacks_entries());
        if self.hold.is_recovering.load(Ordering::Relaxed) != is_recovering {
            self.journal
                .shared
                .holds
                .change(|_| self.hold.is_recovering.store(is_recovering, Ordering::Relaxed));
        }
    }

    /// Whether the partition refuses new work because of this hold.
    pub fn applies_backpressure(&self) -> bool {
        self.is_exceeded.load(Ordering::Acquire)
            || self.journal.record_count_from(self.hold.admitted.load(Ordering::Relaxed)) > 0
    }

    fn set_exceeded(&self, is_exceeded: bool) {
        let exceeded = &self.journal.shared.holds.exceeded;
        match (self.is_exceeded.swap(is_exceeded, Ordering::AcqRel), is_exceeded) {
            (false, true) => exceeded.fetch_add(1, Ordering::AcqRel),
            (true, false) => exceeded.fetch_sub(1, Ordering::AcqRel),
            _ => 0,
        };
    }
}

impl Drop for LogHold {
    fn drop(&mut self) {
        self.set_strict(false);
        self.set_recovering(false);
    }
}

/// All holds on one log.
#[derive(Debug)]
pub(crate) struct Holds {
    all: Mutex<Vec<Weak<Hold>>>,
    /// Number of strict holds that exceed their limit.
    exceeded: AtomicUsize,
    /// The lowest position up to which the holds admit new work.
    admitted: AtomicI64,
    /// The lag limit of the hold with that position.
    lag_max: AtomicI64,
    pub(crate) is_any_recovering: AtomicBool,
    /// The positions of the last entry with a jump that was appended since the log was opened.
    jump: Mutex<Range<i64>>,
}

impl Default for Holds {
    fn default() -> Self {
        Self {
            all: Mutex::default(),
            exceeded: 0.into(),
            admitted: i64::MAX.into(),
            lag_max: 1.into(),
            is_any_recovering: false.into(),
            jump: Mutex::default(),
        }
    }
}

impl Holds {
    fn lock(&self) -> std::sync::MutexGuard<'_, Vec<Weak<Hold>>> {
        locked(&self.all)
    }

    /// Whether a hold protects the segment that ends with `last_index`. `bytes` is the length of the log from there on.
    pub(crate) fn protects(&self, last_index: u64, bytes: u64) -> bool {
        self.lock().iter().filter_map(Weak::upgrade).any(|hold| {
            let is_needed = hold.next_index.load(Ordering::Acquire) <= last_index;
            is_needed && (hold.is_strict.load(Ordering::Relaxed) || bytes <= hold.bytes_max)
        })
    }

    /// The first entry that a strict hold needs.
    pub(crate) fn first_needed(&self) -> Option<u64> {
        let holds = self.lock();
        let strict = holds.iter().filter_map(Weak::upgrade).filter(|it| it.is_strict.load(Ordering::Relaxed));
        strict.map(|hold| hold.next_index.load(Ordering::Acquire)).min()
    }

    /// The first entry from `index` on that a consumer will read on from.
    pub(crate) fn first_unread(&self, index: u64) -> Option<u64> {
        let holds = self.lock();
        let unread = holds.iter().filter_map(Weak::upgrade).map(|hold| hold.unread.load(Ordering::Relaxed));
        unread.filter(|unread| *unread >= index.max(1)).min()
    }

    /// The log restarts after a snapshot, so all its followers will miss entries.
    pub(crate) fn note_gap(&self) {
        self.change(|holds| {
            for hold in holds.iter().filter(|hold| hold.is_strict.load(Ordering::Relaxed)) {
                hold.is_recovering.store(true, Ordering::Relaxed);
            }
        });
    }

    /// Changes holds, and updates the summaries that the partition reads without a lock.
    fn change(&self, change: impl FnOnce(&[Arc<Hold>])) {
        let locked = self.lock();
        let holds: Vec<Arc<Hold>> = locked.iter().filter_map(Weak::upgrade).collect();
        change(&holds);
        let limits = holds
            .iter()
            .map(|hold| (hold.admitted.load(Ordering::Relaxed), hold.lag_max.load(Ordering::Relaxed)));
        let (admitted, lag_max) = limits.min().unwrap_or((i64::MAX, 1));
        self.admitted.store(admitted, Ordering::Relaxed);
        self.lag_max.store(lag_max, Ordering::Relaxed);
        self.is_any_recovering
            .store(holds.iter().any(|hold| hold.is_recovering.load(Ordering::Relaxed)), Ordering::Relaxed);
    }

    pub(crate) fn is_any_exceeded(&self, written_position: i64) -> bool {
        self.exceeded.load(Ordering::Relaxed) > 0
            || self.record_count(self.admitted.load(Ordering::Relaxed)..written_position) > 0
    }

    /// The lag of the slowest consumer as a fraction of its limit.
    pub(crate) fn lag(&self, written_position: i64) -> f64 {
        let lag_max = self.lag_max.load(Ordering::Relaxed);
        self.record_count(self.admitted.load(Ordering::Relaxed) - lag_max..written_position) as f64
            / lag_max as f64
    }

    #[cold]
    pub(crate) fn note_jump(&self, positions: Range<i64>) {
        *locked(&self.jump) = positions;
    }

    /// The number of records at these positions. A start within a jump counts as that far beyond the jump, so that a limit
    /// which was set before the jump still admits the same number of records.
    #[inline]
    pub(crate) fn record_count(&self, positions: Range<i64>) -> i64 {
        if positions.is_empty() {
            return 0;
        }
        let jump = locked(&self.jump);
        let has_jump = positions.start < jump.end && jump.end <= positions.end;
        (positions.end - positions.start - if has_jump { jump.end - jump.start } else { 0 }).max(0)
    }
}
