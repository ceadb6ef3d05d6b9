//! Retention for consumers of the log, such as sinks: a hold protects segments from compaction.
//!
//! Each hold has the next index that its consumer needs, and a maximum length of retained log. Beyond this length the
//! journal deletes segments even if the consumer needs them. A strict hold always keeps them. Beyond its length the
//! partition refuses new commands instead.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use crate::shared::JournalHandle;

#[derive(Debug)]
struct Hold {
    next_index: AtomicU64,
    /// The next entry that the consumer will read; 0 unless it follows the end of the log.
    unread: AtomicU64,
    bytes_max: u64,
    is_strict: bool,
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
        let hold = Arc::new(Hold { next_index: next_index.into(), unread: 0.into(), bytes_max, is_strict });
        let mut holds = journal.shared.holds.lock();
        holds.retain(|other| other.strong_count() > 0);
        holds.push(Arc::downgrade(&hold));
        drop(holds);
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

    /// Returns the length of the log that the consumer has not read yet. Call this regularly: it also checks the limit
    /// of a strict hold.
    pub fn check(&self) -> u64 {
        let next_index = self.hold.next_index.load(Ordering::Acquire);
        let is_behind = next_index <= self.journal.readable_index();
        let bytes = if is_behind { self.journal.bytes_from(next_index) } else { 0 };
        self.set_exceeded(self.hold.is_strict && bytes > self.hold.bytes_max);
        bytes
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
        self.set_exceeded(false);
    }
}

/// All holds on one log.
#[derive(Debug, Default)]
pub(crate) struct Holds {
    all: Mutex<Vec<Weak<Hold>>>,
    /// Number of strict holds that exceed their limit.
    exceeded: AtomicUsize,
}

impl Holds {
    fn lock(&self) -> std::sync::MutexGuard<'_, Vec<Weak<Hold>>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a hold protects the segment that ends with `last_index`. `bytes` is the length of the log from there on.
    pub(crate) fn protects(&self, last_index: u64, bytes: u64) -> bool {
        self.lock().iter().filter_map(Weak::upgrade).any(|hold| {
            let is_needed = hold.next_index.load(Ordering::Acquire) <= last_index;
            is_needed && (hold.is_strict || bytes <= hold.bytes_max)
        })
    }

    /// The first entry from `index` on that a consumer will read on from.
    pub(crate) fn first_unread(&self, index: u64) -> Option<u64> {
        let holds = self.lock();
        let unread = holds.iter().filter_map(Weak::upgrade).map(|hold| hold.unread.load(Ordering::Relaxed));
        unread.filter(|unread| *unread >= index.max(1)).min()
    }

    pub(crate) fn is_any_exceeded(&self) -> bool {
        self.exceeded.load(Ordering::Relaxed) > 0
    }
}
